"""Builders for pod groups, and a helper that runs them through the scheduling queue."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.cycle.options import Sampling, TieBreak
from kschedctl.control_plane.scheduler.framework.versions import Version
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.gangs.decision import GroupDecision, MemberDecision
from kschedctl.control_plane.scheduler.gangs.queue_run import QueueRun
from tests.support.builders import Data, enter, pod, session

API = {"1.36": "scheduling.k8s.io/v1alpha2", "1.37": "scheduling.k8s.io/v1beta1"}
GATES = {
    "1.36": {"GenericWorkload": True, "GangScheduling": True},
    "1.37": {"GenericWorkload": True},
}


def group(
    name: str,
    min_count: int | None = None,
    *,
    key: str = "",
    parent: str = "",
    version: str = "1.36",
    **spec: Any,
) -> Data:
    """Build a PodGroup. `min_count` makes it a gang, and `key` confines it to one topology domain."""
    policy: Data = {"basic": {}} if min_count is None else {"gang": {"minCount": min_count}}
    return {
        "apiVersion": API[version],
        "kind": "PodGroup",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"schedulingPolicy": policy} | _common(key, parent) | spec,
    }


def composite(name: str, min_groups: int | None = None, *, key: str = "", parent: str = "", **spec: Any) -> Data:
    """Build a CompositePodGroup. `min_groups` and `key` work as in `group`, but apply to child groups."""
    policy: Data = {"basic": {}} if min_groups is None else {"gang": {"minGroupCount": min_groups}}
    return {
        "apiVersion": "scheduling.k8s.io/v1alpha3",
        "kind": "CompositePodGroup",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"schedulingPolicy": policy} | _common(key, parent) | spec,
    }


def _common(key: str, parent: str) -> Data:
    constraints = {"schedulingConstraints": {"topology": [{"key": key}]}} if key else {}
    return constraints | ({"parentCompositePodGroupName": parent} if parent else {})


def members(of: str, count: int, **spec: Any) -> list[Data]:
    """Build the pods of a group, named `g-0`, `g-1` and so on."""
    return [pod(f"{of}-{i}", schedulingGroup={"podGroupName": of}, **spec) for i in range(count)]


def play(
    objects: Iterable[Data],
    pods: Iterable[Data],
    *,
    version: Version = V1_36,
    gates: Mapping[str, bool] | None = None,
    config: Data | None = None,
) -> list[str]:
    """Run the queue and return one line per scheduling cycle, in order."""
    loaded = session(
        *objects,
        version=version,
        gates=GATES[version.minor] | dict(gates or {}),
        config=config,
        tie_break=TieBreak.UPSTREAM,
        sampling=Sampling.UPSTREAM,
        score_single=False,
    )
    run = QueueRun(loaded.scheduler, loaded.cluster)
    for data in pods:
        run.add(enter(loaded, data))
    lines = []
    while (entity := run.pop()) is not None:
        decision = run.decide(entity)
        lines.append(_line(decision))
        run.settle(decision)
    return lines


def _line(decision: Decision | GroupDecision) -> str:
    if isinstance(decision, Decision):
        return f"{decision.pod.name}: {decision.selected_node or decision.event}"
    names = decision.cluster.nodes.names
    records = decision.cluster.pods.records
    members = [_member(member, names) for member in decision.members()]
    victims = sorted(records[pod].name for pod in decision.victims)
    evicts = f" evicts {' '.join(victims)}" if victims else ""
    message = f" ({decision.root_verdict.message})" if decision.root_verdict.message else ""
    return f"{decision.root.key[1]}: {decision.root_verdict.outcome}{message}{evicts}; {', '.join(members)}"


def _member(member: MemberDecision, names: list[str]) -> str:
    if member.selected_row is not None:
        return f"{member.pod.name} {names[member.selected_row]}"
    return f"{member.pod.name} -" + (f" to {member.nomination}" if member.nomination else "")
