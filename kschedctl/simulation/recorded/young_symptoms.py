"""Recognize the symptoms that usually pass by themselves, while they are too young to tell.

A readiness probe fails for some seconds under load, the kubelet retries a throttled pull, and a new node waits for
its agents. A crash or a missing image does not pass, and so counts at once.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.control_plane.workloads.readiness import is_ready, unready_since
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import lenient_selector
from kschedctl.objects.text.phrases import duration_phrase
from kschedctl.objects.well_known import UNREACHABLE_TAINT
from kschedctl.products.start_failures import is_throttled_pull
from kschedctl.simulation.recorded.records import RETRY_GRACE, SILENT_GRACE, Records


class YoungSymptom(NamedTuple):
    """What is wrong with a pod, such as `has not been ready`, and for how many seconds."""

    state: str
    age: float

    @property
    def predicate(self) -> str:
        """The words that follow the pod's name in a sentence."""
        return f"{self.state} for {duration_phrase(self.age)}"


def young_symptom(records: Records, pod: Pod) -> YoungSymptom | None:
    """Return the symptom of a bound pod that is not ready, if it may still pass."""
    if is_ready(pod) or pod.is_terminating or pod.is_terminal or not records.time.is_known:
        return None
    node = records.store.find(Node, pod.spec.node_name)
    if node is None or node.is_down or not (state := _passing_state(records, pod)):
        return None
    workload = records.store.ownership.workload(records.store.workload_of(pod))
    if workload is not None and records.condition(workload, "Progressing", "False"):
        return None  # its own deadline has passed
    age = records.age(unready_since(pod) or _budget_blocked_since(records, pod), *_start_times(pod))
    return YoungSymptom(state, age) if age is not None and age <= RETRY_GRACE else None


def are_recovering(records: Records, pods: Sequence[Pod]) -> bool:
    """Return whether some pods are taken to become ready soon, so that their symptoms are only worth a note."""
    return bool(pods) and all(young_symptom(records, pod) and not _is_part_of_outage(records, pod) for pod in pods)


def _is_part_of_outage(records: Records, pod: Pod) -> bool:
    """Return whether a pod's workload has been unavailable for longer, or all its replicas have lost readiness."""
    key = records.store.workload_of(pod)
    workload = records.store.ownership.workload(key)
    unavailable = records.condition(workload, "Available", "False") if workload is not None else None
    if unavailable is not None and records.is_older(RETRY_GRACE, unavailable.time):
        return True
    replicas = records.store.descendant_pods(key)
    return pod.status.phase == "Running" and len(replicas) > 1 and not any(map(is_ready, replicas))


def _passing_state(records: Records, pod: Pod) -> str:
    if failures := records.container_failures(pod):
        is_throttled = all(is_throttled_pull(failure.reason, failure.message) for failure in failures)
        return "has had its image pull throttled" if is_throttled else ""
    # A pod that runs to completion is not ready once its first container has finished.
    is_service = pod.spec.restart_policy not in ("Never", "OnFailure")
    return "has not been ready" if pod.status.phase == "Running" and is_service else ""


def _start_times(pod: Pod) -> tuple[str | None, ...]:
    return pod.metadata.creation_timestamp, pod.status.start_time


def _budget_blocked_since(records: Records, pod: Pod) -> str | None:
    """Return when a running pod's PDB began to block. Snapshots before 0.12.0 have no closer time."""
    for pdb in records.store.all(PodDisruptionBudget) if pod.status.phase == "Running" else ():
        if pdb.namespace == pod.namespace and lenient_selector(pdb.spec.selector).matches(pod.metadata.labels):
            blocked = records.condition(pdb, "DisruptionAllowed", "False")
            return blocked.time if blocked else None
    return None


def is_starting(node: Node, records: Records) -> bool:
    """Return whether a node's fault may only mean that the node is new and its agents do not run yet."""
    age = records.age(node.metadata.creation_timestamp)
    if not records.time.is_known or age is None or age > SILENT_GRACE:
        return False
    if any(taint.key == UNREACHABLE_TAINT or taint.key.endswith("-pressure") for taint in node.spec.taints):
        return False
    # A node that has received a workload's pod was ready before.
    return not any(map(is_recreated, records.store.pods_on([node.name])))
