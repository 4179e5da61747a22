"""Recognize bound pods that take unusually long without any recorded failure, and word what the input suggests.

For example, a pod that stays in ContainerCreating while its peers run on other nodes points to its node.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.volumes.unscheduled_claims import pvc_names
from kschedctl.control_plane.workloads import replica_count
from kschedctl.control_plane.workloads.readiness import is_ready, revision_of, unready_since
from kschedctl.control_plane.workloads.stateful_set import creates_in_order
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.wording import Wording, describe_command, quotation
from kschedctl.objects.text.phrases import duration_phrase
from kschedctl.simulation.recorded.records import SLOW_GRACE, Record, Records
from kschedctl.simulation.recorded.start_wording import start_wording
from kschedctl.simulation.recorded.young_symptoms import young_symptom

_BEFORE_CONTAINERS: Final = ("ContainerCreating", "Pending")


def slow_pod_wording(records: Records, pod: Pod) -> Wording | None:
    """Word a pod on a working node that is no longer young and not ready, or whose pull is throttled for now."""
    node = records.store.find(Node, pod.spec.node_name)
    if not pod.spec.node_name or is_ready(pod) or pod.is_terminating or (node is not None and node.is_down):
        return None
    if (record := records.slow_start(pod)) is not None:
        return unstarted_wording(records, pod, record)
    symptom = young_symptom(records, pod)
    if symptom and (record := records.start_failure(pod)):
        evidence = quotation("The kubelet reports", record.text)
        advice = "Wait two minutes for the kubelet's next attempts, and run this again"
        return Wording(f"pod {pod.name} {symptom.predicate}", evidence, advice, (describe_command(*key_of(pod)),))
    age = records.age(pod.status.start_time or pod.metadata.creation_timestamp) or 0
    # A pod that runs to completion is not ready once its first container has finished.
    if pod.status.phase != "Running" or age <= SLOW_GRACE or pod.spec.restart_policy in ("Never", "OnFailure"):
        return None
    reason = f"pod {pod.name} started {duration_phrase(age)} ago, and is not ready"
    if (unready_for := symptom.age if symptom else records.age(unready_since(pod))) is not None:
        reason = f"pod {pod.name} has not been ready for {duration_phrase(unready_for)}"
    wording = replace(unready_pod_wording(records, pod), reason=reason)
    if _holds_back_all_peers(records, pod):
        order = "With podManagementPolicy: OrderedReady, the other replicas wait for it."
        return replace(wording, evidence=(order, *wording.evidence))
    return wording


def unstarted_wording(records: Records, pod: Pod, record: Record) -> Wording:
    """Word why a bound pod does not run. Name its node as the suspect if its peers run only on others."""
    # Without an Event, a volume is a likelier cause than the node.
    if record.reason not in _BEFORE_CONTAINERS or any(pvc_names(pod)) or not _runs_only_elsewhere(records, pod):
        return start_wording(pod, record)
    name = pod.spec.node_name
    return Wording(
        f"its pod hangs in {record.reason} on node {name}",
        (f"Pod {pod.name} {record.message}, while its peers run on other nodes.",),
        f"Check the kubelet, container runtime, CNI and image pulls on {name}. If it is broken, repair or remove it",
        (describe_command(*key_of(pod)), describe_command("Node", "", name)),
    )


def unready_pod_wording(records: Records, pod: Pod) -> Wording:
    """Return the evidence and the advice for a pod that runs, but is not ready."""
    warnings = (event for event in records.of_bound_pod(pod) if event.is_warning)
    latest = max(warnings, key=lambda warning: warning.seconds or 0, default=None)
    evidence = quotation("Its latest warning is", latest.text if latest else "")
    advice = f"Find out why {pod.name} is not ready"
    if _holds_back_all_peers(records, pod):
        advice += (
            ". If it needs its peers for a quorum, recreate the StatefulSet with podManagementPolicy: Parallel "
            "(delete it with --cascade=orphan)"
        )
    return Wording("", evidence, advice, (describe_command(*key_of(pod)),))


def _runs_only_elsewhere(records: Records, pod: Pod) -> bool:
    nodes = records.nodes_by_ready_revision.get(revision_of(pod), ())
    return bool(nodes) and pod.spec.node_name not in nodes


def _holds_back_all_peers(records: Records, pod: Pod) -> bool:
    owner = records.owner(pod)
    if not isinstance(owner, StatefulSet) or not creates_in_order(owner) or pod.status.phase != "Running":
        return False
    pods = records.store.pods_of(owner)
    return len(pods) < (replica_count(owner) or 0) and not any(map(is_ready, pods))
