"""One run: a seed chooses a cluster, its damage, a command line and an output format."""

import copy
import warnings
from collections.abc import Sequence
from dataclasses import dataclass
from random import Random

from kschedctl.errors import SuggestionWarning
from tests.fuzz import program
from tests.fuzz.damage.clusters import Intact, damaged
from tests.fuzz.seeds import Data
from tests.support import manifests as m
from tests.support import own_formats
from tests.support.input_files import write_files

QUESTIONS = (
    "explain",
    "explain {workload}",
    "explain {workload} --node {node}",
    "explain node/{node}",
    "explain -f edited.json",
    "explain --since intact.json",
    "check",
    "check --since intact.json",
    "simulate -f edited.json",
    "simulate --remove-node {node}",
    "simulate -f edited.json --queue replay",
    "drain {node}",
    "drain {node} --replace",
    "capacity",
    "capacity {workload} --target 8",
    "gate -f edited.json",
    "gate disruptions.json",
    "plan -f edited.json --trials 2",
    "plan --shrink --trials 1",
    "preempt -f edited.json",
    "sweep losses.json --jobs 1",
    "compare --to-cluster intact.json",
    "snapshot info cluster.json",
    "snapshot diff intact.json cluster.json",
    "snapshot convert cluster.json --redact names -o redacted.json",
)
"""Consecutive seeds take these in turn."""
_OUTPUTS = ("table", "table", "wide", "json", "markdown", "html")


@dataclass(frozen=True)
class Run:
    """What a seed has led to. `problems` are the violated invariants, such as an internal error."""

    cluster: str
    losses: list[str]
    arguments: list[str]
    done: program.Done
    problems: list[str]

    def __str__(self) -> str:
        command = " ".join(["kschedctl", *self.arguments])
        return "\n".join([command, self.cluster, *self.losses, *self.problems, self.done.err])


def run_seed(seed: int, groups: Sequence[Sequence[Intact]]) -> Run:
    """Run a command on a damaged cluster of one of the groups. Its files go to the current directory."""
    rng = Random(seed)
    intact = rng.choice(rng.choice(groups))
    cluster, losses = damaged(intact.document, rng)
    write_files(**intact.files | {"cluster": cluster, "intact": intact.document})
    if intact.arguments and rng.random() < 0.5:
        arguments = list(intact.arguments)
    else:
        arguments = _prepare_question(QUESTIONS[seed % len(QUESTIONS)], intact.document, cluster, rng)
    output = "table"
    if arguments[0] != "snapshot":
        output = rng.choice(_OUTPUTS)
        arguments += ["-o", output, "--orders", "2"]
    with warnings.catch_warnings():
        warnings.simplefilter("error", SuggestionWarning)  # so that --debug prints the traceback of its cause
        done = program.run([*arguments, "--debug"])
    problems = program.violations(done, output)
    if "internal error" in done.out:  # a sweep reports it for the scenario
        problems.append("the report has an internal error")
    return Run(intact.name, losses, arguments, done, problems)


def _prepare_question(question: str, intact: Data, cluster: Data, rng: Random) -> list[str]:
    """Write the files that a question needs, and return its arguments."""
    node = rng.choice(_of_kinds(cluster, "Node") or [m.node("a1")])["metadata"]["name"]
    workloads = _of_kinds(intact, "Deployment", "StatefulSet", "DaemonSet")
    workload = rng.choice(workloads or [m.deployment("web", 2, m.pod_spec(500))])
    edited = _edited(workload, rng)
    write_files(
        edited=edited,
        disruptions=own_formats.scenario(rng.choice([{"survives": {"nodes": 1}}, {"drainable": "*"}])),
        losses=own_formats.VERSION | {"kind": "Sweep", "axes": [{"loseNodes": node}]},
    )
    target = "{namespace}/{kind}/{name}".format(kind=edited["kind"], **edited["metadata"])
    arguments = question.format(node=node, workload=target if workloads else "edited.json").split()
    if arguments[0] == "snapshot":
        return arguments
    autoscales = _of_kinds(cluster, "NodePool") and rng.random() < 0.5
    return [*arguments, "-c", "cluster.json", *(["--autoscale"] if autoscales else [])]


def _of_kinds(cluster: Data, *kinds: str) -> list[Data]:
    return [obj for obj in cluster["items"] if obj["kind"] in kinds]


def _edited(workload: Data, rng: Random) -> Data:
    """Return a manifest that rolls out a workload with another cpu request, which may not fit."""
    spec = copy.deepcopy(workload["spec"])
    for container in spec.get("template", {}).get("spec", {}).get("containers", ()):
        container["resources"] = {"requests": {"cpu": rng.choice(["100m", "1500m", "6"])}}
    metadata = workload["metadata"]
    return m.manifest("apps/v1", workload["kind"], metadata["name"], metadata.get("namespace", "default"), spec=spec)
