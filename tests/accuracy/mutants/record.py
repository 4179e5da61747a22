"""Build a base cluster on a real control plane, and pack the valid mutants that turn a yes into a no."""

import argparse
import gc
import os
import re
import signal
import sys
import tempfile
from pathlib import Path

import yaml

from tests.accuracy.faults.record import find_binaries
from tests.accuracy.mutants import records
from tests.accuracy.mutants.base_cluster import CUSTOM_VERSIONS, FLAGS, BaseCluster
from tests.accuracy.mutants.mutations import mutants
from tests.accuracy.mutants.patches import key, patched
from tests.accuracy.mutants.questions import QUESTIONS, ask_verdict, inputs
from tests.support.control_plane import ControlPlane

_UNREALISTIC = re.compile(r"volumeBindingMode|instance-type|allocatable/.*:larger")
"""These block no real cluster: the binder takes a matching PV at once, and Karpenter knows its instance types."""
_ERROR_STATUSES = range(400, 600)


def _valid_mutants(cluster, base, others):
    """Yield the mutants that the API server accepts, and whose field the snapshot keeps."""
    written = {key(item): item for item in others + base["release"]}
    stored = {key(item): item for item in base["cluster"]["items"] + base["release"]}
    for mutant in mutants(written.values()):
        name = mutant["objects"][0]
        is_workload = written[name] in base["release"]
        try:
            item = patched(written[name], [mutant["step"]])
            patched(stored[name], [mutant["step"]])
        except LookupError:
            continue
        if item is None:
            is_valid = not is_workload and written[name]["kind"] not in ("Node", "Namespace")
        elif item["kind"] in CUSTOM_VERSIONS:
            is_valid = _is_well_formed(base, mutant)
        else:
            is_valid = _is_accepted(cluster, item, is_workload)
        if is_valid:
            yield mutant


def _is_well_formed(base, mutant):
    """Let kschedctl validate a custom resource, because no CRDs are installed."""
    if mutant["id"].endswith("/name:delete"):
        return False
    report = ask_verdict(inputs(base, mutant, "gate"))
    return report["verdict"] != "error" and "object-malformed" not in str(report)


def _is_accepted(cluster, item, is_workload):
    path = cluster.create_path(item)
    response = cluster.plane.request("POST", f"{path}?dryRun=All&fieldValidation=Strict", item, allow=_ERROR_STATUSES)
    if response.status_code == 409 and is_workload:  # valid, but the field may be immutable
        path += f"/{item['metadata']['name']}"
        response = cluster.plane.request("PUT", f"{path}?dryRun=All", item, allow=_ERROR_STATUSES)
    return response.status_code in (200, 201, 409) or "ValidatingAdmissionPolicy '" in response.text


class _Screen:
    """Finds the questions that pass on the healthy base and fail on a mutant."""

    def __init__(self, base):
        self._base = base
        self._workloads = list(map(key, base["release"]))
        report = ask_verdict(inputs(base, None, "gate"))
        if report["verdict"] != "yes":
            details = report["stderr"] or report["blocked"] or report["findings"]
            raise SystemExit(f"the release must pass on the healthy cluster: {details}")
        self._passing = {("gate", None)} | {
            (question, workload)
            for question in QUESTIONS
            for workload in self._workloads
            if ask_verdict(inputs(base, None, question, workload))["verdict"] == "yes"
        }

    def failing_questions(self, mutant):
        """Return a blocked workload by question."""
        target = mutant["objects"][0]
        if mutant["id"].startswith("PodDisruptionBudget"):
            namespace = target.partition("/")[0]
            trials = [("drain", workload) for workload in self._workloads if workload.startswith(f"{namespace}/")]
        elif target in self._workloads:
            trials = [
                (name, workload)
                for workload in self._blocked(mutant, "gate", target)[-1:]
                for name in ("gate", "explain")
            ]
        else:
            trials = [(name, workload) for workload in self._blocked(mutant, "gate", None)[-1:] for name in QUESTIONS]
        return {
            question: workload
            for question, workload in trials
            if (question, workload) == ("gate", target) or workload in self._blocked(mutant, question, workload)
        }

    def _blocked(self, mutant, question, workload):
        if (question, workload) not in self._passing:
            return []
        report = ask_verdict(inputs(self._base, mutant, question, workload), "--no-learn-mutations")
        if report["verdict"] == "error":
            print("no answer:", mutant["id"], question, workload, report["stderr"], file=sys.stderr)
        return [name for entry in report["blocked"] if (name := key(entry["workload"])) in self._workloads]


def _blocking_mutants(base, candidates):
    """Return the first mutant of each id that blocks a workload, with the questions that show it."""
    screen = _Screen(base)
    by_id = {}
    for mutant in candidates:
        if mutant["id"] in by_id or _UNREALISTIC.search(mutant["id"]):
            continue
        if questions := screen.failing_questions(mutant):
            by_id[mutant["id"]] = mutant | {"questions": questions}
    return list(by_id.values())


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.mutants.record", description=__doc__)
    parser.add_argument("base", type=Path, help="NAME.yaml; the mutants are written to NAME.json.xz")
    path = parser.parse_args().base
    if not path.is_file():
        parser.error(f"{path} not found")
    if not ((binaries := find_binaries()) / "kube-apiserver").exists():
        parser.error(f"kube-apiserver not found in {binaries}; run .ci/e2e to install it, or set E2E_BINARIES")
    for number in (signal.SIGTERM, signal.SIGHUP):  # these must stop the servers too
        signal.signal(number, signal.default_int_handler)
    entries = yaml.safe_load(path.read_text())
    with tempfile.TemporaryDirectory() as logs, ControlPlane(binaries, Path(logs), FLAGS) as plane:
        cluster = BaseCluster(plane)
        base, others = cluster.build(entries)
        candidates = list(_valid_mutants(cluster, base, others))
    base["mutants"] = _blocking_mutants(base, candidates)
    records.write(path.with_suffix(".json.xz"), base)
    print(f"{len(base['mutants'])} of {len(candidates)} valid mutants block a workload")


if __name__ == "__main__":
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    gc.set_threshold(100_000, 10, 100)
    main()
