"""Build the inputs of a question about a mutant, and ask kschedctl."""

import contextlib
import json
import tempfile
from pathlib import Path
from typing import NamedTuple

from tests.accuracy.mutants.patches import key, patched
from tests.support import cli
from tests.support.manifests import as_list

QUESTIONS = ("gate", "explain", "drain", "check")
FIX_FILE = "fix.yaml"

_ACCEPTED_RISKS = "/metadata/annotations/kschedctl.dev~1accept-risks"


class Inputs(NamedTuple):
    command: list[str]
    cluster: dict
    release: list[dict]

    def write(self, directory: Path) -> None:
        (directory / "cluster.json").write_text(json.dumps(self.cluster))
        (directory / "release.json").write_text(json.dumps(as_list(self.release)))


def inputs(base: dict, mutant: dict | None, question: str, workload: str | None = None) -> Inputs:
    """Mutate a workload in the release, and anything else in the cluster.

    Without a mutant, the inputs are healthy. Without a workload, `gate` simulates the whole release.
    """
    items = base["cluster"]["items"]
    pods = base["cluster"]["pods"]
    release = [item for item in base["release"] if workload in (None, key(item))]
    if mutant and mutant["objects"][0] in map(key, base["release"]):
        release = list(mutated(release, mutant))
    elif mutant:
        items = list(mutated(items, mutant))
    namespace, _, name = (workload or "//").split("/")
    own_pods = [pod for pod in pods if pod["name"].startswith(f"{name}-")]
    if question == "gate":
        command = ["gate" if workload else "simulate", "-f", "release.json", "--autoscale"]
    elif question == "explain":
        # A fresh installation, so that neither pods nor an earlier revision give the fault away.
        command = ["explain", workload, "--autoscale"]
        pods = [pod for pod in pods if pod not in own_pods]
        prefixes = (workload, f"{namespace}/ReplicaSet/{name}-")
        items = [item for item in items if not key(item).startswith(prefixes)] + release
    elif question == "drain":
        command = ["drain", *sorted(pod["nodeName"] for pod in own_pods)[-1:], "--autoscale"]
    else:
        command = ["check", "-n", namespace, "--fail-on", "degraded", "--allow-caveat", "autoscaler-not-modeled"]
        items = [_with_accepted_risks(item, workload) for item in items]
    cluster = base["cluster"] | {"items": items, "pods": pods}
    return Inputs([*command, "-c", "cluster.json"], cluster, release if question == "gate" else [])


def mutated(items: list[dict], mutant: dict):
    """Yield the objects after the mutation, with the statuses that controllers would write next."""
    for original in items:
        if key(original) not in mutant["objects"]:
            yield original
        elif item := patched(original, [mutant["step"]]):
            if item["kind"] == "ResourceQuota":
                hard = item["spec"].get("hard", {})
                item["status"] = {"hard": hard, "used": {name: item["status"]["used"].get(name, "0") for name in hard}}
            elif item["kind"] == "PodDisruptionBudget":
                del item["status"]
            yield item


def _with_accepted_risks(item, workload):
    """Let only the restart and rollout of one workload count."""
    if item["kind"] not in ("Deployment", "StatefulSet", "DaemonSet"):
        return item
    risks = "node-loss,zone-loss,drain" if key(item) == workload else "all"
    return patched(item, [{"op": "add", "path": _ACCEPTED_RISKS, "value": risks}])


def ask_report(given: Inputs, *flags: str, files: dict[str, str] | None = None) -> dict:
    """Return the report, with `stderr` and the `savedFix` added. `files` has the text of further inputs by name."""
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        given.write(Path())
        for name, text in {FIX_FILE: "", **(files or {})}.items():
            Path(name).write_text(text)
        result = cli.run(*given.command, *flags, "-o", "json", exit_codes=range(256))
        extras = {"stderr": result.stderr, "savedFix": Path(FIX_FILE).read_text()}
    return {"verdict": "error", "blocked": [], "fixes": [], **json.loads(result.stdout or "{}"), **extras}


def ask_verdict(given: Inputs, *flags: str, files: dict[str, str] | None = None) -> dict:
    """Ask without the search for fixes, and in one order of events."""
    orders = () if given.command[0] == "explain" else ("--orders", "1")
    return ask_report(given, "--no-fixes", *orders, *flags, files=files)
