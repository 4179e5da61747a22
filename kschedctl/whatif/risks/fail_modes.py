"""Find a loss that a cluster survives if the failed Node objects are deleted, but not if they stay unreachable."""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterator

from msgspec.structs import replace

from kschedctl.control_plane.admission.quota import STORED_PODS
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.nodes.lifecycle import UNREACHABLE_NO_EXECUTE, tolerates_forever
from kschedctl.simulation.scheduler.loop import ReportingOptions
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import fatal_again
from kschedctl.whatif.risks.loss_simulator import possible_losses


def fatal_only_if_unreachable(
    settled: Simulator,
    tolerance: FailureTolerance,
    *,
    is_survived: bool = False,
    workloads: Container[WorkloadKey] | None = None,
) -> FatalFailure | None:
    """Return the first such loss.

    Pass `is_survived` if every loss is known to be survived with the Node objects deleted. With `workloads`, only
    those count, each by itself.
    """
    for loss in _sensitive_losses(settled, tolerance, workloads):
        with settled.fork() as fork:
            fork.reporting = ReportingOptions(settled.reporting.inspect)
            unscheduled = loss.disruption(FailMode.UNREACHABLE).simulate(fork).unscheduled
            selected = [pod for pod in unscheduled if workloads is None or pod.workload in workloads]
            pending = tolerance.counted(loss.with_pending(selected, fork.api_state)).pending
            fork.explain(pending[:1] if workloads is None else pending)
        if (
            pending
            and not is_survived
            and (gone := fatal_again(loss, settled, replace(tolerance, mode=FailMode.GONE)))
        ):
            if workloads is None:
                return None  # the answer is no in any case
            pending = tuple(pod for pod in pending if pod.workload not in gone.workloads)
        if pending:
            return replace(loss, pending=pending)
    return None


def _sensitive_losses(
    settled: Simulator, tolerance: FailureTolerance, workloads: Container[WorkloadKey] | None
) -> Iterator[FatalFailure]:
    """Yield the losses that displace a kind of pod for which the modes can differ. One node stands for its kinds."""
    cluster = settled.session.cluster
    label_counts = Counter(label for node in settled.api_state.nodes for label in node.metadata.labels.items())
    for unit, count in tolerance.counts:
        tried = set[tuple[int, int]]()
        for loss in possible_losses(settled, unit, count, tolerance.unreached):
            rows = [cluster.nodes.row_of[node] for node in loss.nodes]
            pods = [cluster.pods.records[pod_id] for row in rows for pod_id in cluster.usage.pods[row]]
            # Under count/pods, it also matters how many stay.
            stored = Counter(pod.namespace for pod in pods if _counts_stored_pods(settled, pod.namespace))
            lost_labels = Counter(
                label for row in rows for label in cluster.nodes.objects[row].metadata.labels.items()
            )
            lost_domains = {label[0] for label, lost in lost_labels.items() if lost == label_counts[label]}
            sensitive = {
                (pod.pod_class.index, stored[pod.namespace])
                for pod in pods
                if _may_depend_on_mode(settled, pod, lost_domains)
                if workloads is None or root_owner(pod.pod, cluster.objects) in workloads
            }
            if sensitive and not (unit is FailureUnit.NODES and sensitive <= tried):
                tried |= sensitive
                yield loss


def _may_depend_on_mode(simulator: Simulator, pod: PodRecord, lost_domains: Container[str]) -> bool:
    """Return whether a pod that stays terminating, or a node that stays, can keep this pod from being replaced.

    `lost_domains` are the label keys of which the failed nodes have a value that no other node has.
    """
    spec = pod.pod_class.spec
    controller = pod.pod_class.controller
    if controller is None or controller.kind in ("DaemonSet", "Node"):
        return False
    affinities = (spec.affinity.pod_affinity, spec.affinity.pod_anti_affinity) if spec.affinity else ()
    return bool(
        controller.kind != "ReplicaSet"
        or tolerates_forever(spec, UNREACHABLE_NO_EXECUTE)
        or spec.resource_claims
        or spec.pod_group
        or bool(spec.claim_names)
        or any(affinity and affinity.required for affinity in affinities)
        or any(
            constraint.when_unsatisfiable == "DoNotSchedule" and constraint.topology_key in lost_domains
            for constraint in spec.topology_spread_constraints
        )
        or simulator.session.autoscaling.covers_losses
        or _counts_stored_pods(simulator, pod.namespace)
    )


def _counts_stored_pods(simulator: Simulator, namespace: str) -> bool:
    return any(STORED_PODS in quota.spec.hard for quota in simulator.session.quotas.quotas_in(namespace))
