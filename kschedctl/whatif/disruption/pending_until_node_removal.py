"""Find pods that stay pending until a drained node is deleted, because it still counts as a spread domain."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.simulation.nodes import remove_nodes
from kschedctl.simulation.scheduler.immediate import SinglePassLoop
from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.evaluation.evaluate_pod import remove_existing_pod


class PendingUntilNodeRemoval(Struct, frozen=True):
    """A pod that is unschedulable as long as the drained nodes exist.

    Attributes:
        pod: Its `namespace/name`.
        node: The node that it is scheduled on after they are deleted.
        topology_keys: The topology keys of its DoNotSchedule constraints.
        fits_when_honoring_taints: Whether `nodeTaintsPolicy: Honor` would let it be scheduled right away.
    """

    pod: str
    node: str
    topology_keys: tuple[str, ...]
    fits_when_honoring_taints: bool


def find_pending_until_node_removal(drain_result: DrainSimulation) -> list[PendingUntilNodeRemoval]:
    """Return the pending pods with hard spread constraints that fit once the drained nodes are deleted."""
    pending_pods = [
        tracked_pod
        for tracked_pod in drain_result.pending
        if tracked_pod.record is not None and _required_spread_keys(tracked_pod.pod)
    ]
    if not pending_pods:
        return []
    with drain_result.simulator.fork() as fork:
        forked_pods = {
            t.key: fork.api_state.tracked_by_key[t.key]
            for t in pending_pods
            if t.key in fork.api_state.tracked_by_key
        }
        fork.api_state.watch.created, fork.make_loop = list(forked_pods.values()), SinglePassLoop
        for pod in fork.api_state.pods_on(drain_result.nodes):
            fork.api_state.delete_pod(pod)
        remove_nodes(
            fork.api_state, [node for node in fork.api_state.nodes if node.name in drain_result.nodes]
        )
        fork.settle()
    fits_by_class: dict[int, bool] = {}
    scheduled = []
    for tracked_pod in pending_pods:
        if (
            tracked_pod.record is not None
            and tracked_pod.key in forked_pods
            and (node := forked_pods[tracked_pod.key].node) is not None
        ):
            pod_class = tracked_pod.record.pod_class
            if pod_class.index not in fits_by_class or pod_class.has_own_claims:
                fits_by_class[pod_class.index] = _fits_when_honoring_taints(
                    drain_result.session, tracked_pod.record
                )
            scheduled.append(
                PendingUntilNodeRemoval(
                    tracked_pod.name,
                    node,
                    _required_spread_keys(tracked_pod.pod),
                    fits_by_class[pod_class.index],
                )
            )
    return scheduled


def _required_spread_keys(pod: Pod | None) -> tuple[str, ...]:
    constraints = () if pod is None else pod.spec.topology_spread_constraints
    return tuple(
        dict.fromkeys(c.topology_key for c in constraints if c.when_unsatisfiable == DO_NOT_SCHEDULE)
    )


def _fits_when_honoring_taints(session: Session, record: PodRecord) -> bool:
    """Return whether a pending pod is schedulable with `nodeTaintsPolicy: Honor` on its spread constraints."""
    pod, undo_mark = record.pod, session.cluster.mark()
    constraints = tuple(replace(c, node_taints_policy="Honor") for c in pod.spec.topology_spread_constraints)
    remove_existing_pod(session, record)
    changed_record = session.cluster.add_pod(
        replace(pod, spec=replace(pod.spec, topology_spread_constraints=constraints))
    )
    outcome = session.scheduler.decide(changed_record, session.cluster).outcome
    session.cluster.undo_to(undo_mark)
    return outcome is Outcome.SCHEDULED
