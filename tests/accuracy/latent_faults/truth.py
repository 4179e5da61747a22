"""Derive from a record the risks that really happened.

A record has a `seed`, its `kind`, the `victim`, the `edits` that inject the fault, and `clusters`: `faulty` and its
`healthy` twin, or `tight`. Each has a `snapshot`, the `workloads` at that time, and `experiments` that start from it.
An experiment has an `outcome`, and some have a second one in `repeat`.
"""

from collections.abc import Iterator
from dataclasses import dataclass

EVENTS = ("now", "pod-deletion", "rollout", "node-loss", "zone-loss", "drain")


@dataclass(frozen=True)
class Trial:
    """What one experiment did to one workload."""

    workload: str  # as NAMESPACE/KIND/NAME
    event: str
    target: str | None  # the pod, node or zone
    effect: str | None  # None if the workload was not harmed
    running: int  # at the end


def trials(cluster: dict) -> Iterator[Trial]:
    for name, state in cluster["workloads"].items():
        yield Trial(name, "now", None, "stuck" if _is_stuck(state) else None, len(state["pods"]))
    for experiment in cluster["experiments"]:
        yield from trials_of(experiment, experiment["outcome"], cluster["workloads"])


def trials_of(experiment: dict, outcome: dict, workloads: dict) -> Iterator[Trial]:
    """Yield a trial for each workload that an experiment put to the test."""
    event = experiment["event"]
    # kubectl evicts nothing from a node that has a pod without a controller.
    names = [experiment["workload"]] if "workload" in experiment else outcome.get("unmanaged", workloads)
    for name in names:
        if event == "drain" or not _is_stuck(workloads[name]):
            effect = _effect(experiment, outcome, name, workloads[name])
            yield Trial(name, event, experiment.get("target"), effect, outcome["running"].get(name, 0))


def bystanders(experiment: dict, workloads: dict) -> list[str]:
    """Return the workloads that lost pods to the pod deletion or rollout of another one."""
    if "workload" not in experiment:
        return []
    running = experiment["outcome"]["running"]
    others = [name for name in workloads if name != experiment["workload"]]
    return [name for name in others if running.get(name, 0) < len(workloads[name]["pods"])]


def outages(cluster: dict) -> list[Trial]:
    """Return the trials that left a workload stuck or down, unless that is by design.

    By design, a pod without a controller is not replaced, and a StatefulSet with one replica needs its zone.
    """

    def is_by_design(trial):
        is_single = "/StatefulSet/" in trial.workload and cluster["workloads"][trial.workload]["desired"] == 1
        return "/Pod/" in trial.workload or (is_single and trial.event == "zone-loss")

    return [trial for trial in trials(cluster) if trial.effect in ("stuck", "down") and not is_by_design(trial)]


def _is_stuck(state):
    return len(state["pods"]) < state["desired"]


def _effect(experiment, outcome, name, state):
    event = experiment["event"]
    running = outcome["running"].get(name, 0)
    former = len(state["pods"])
    if event == "drain":
        is_blocker = name in outcome.get("refused", ()) or name in outcome.get("unmanaged", ())
        return "blocks-maintenance" if is_blocker or running < former else None
    lost = sum(node in experiment.get("nodes", ()) for node in state["pods"].values())
    if "/DaemonSet/" in name:  # only the remaining nodes need its pods
        former = former - lost
        lost = 0
    if running < former or not outcome.get("finished", True):
        return "degraded" if running else "down"
    return "interrupted" if 0 < lost == former else None
