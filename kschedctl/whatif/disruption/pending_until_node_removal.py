"""Find pods that stay pending until a drained node is deleted, because it still counts as a spread domain."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.cycle.evaluation import evaluate_filters
from kschedctl.control_plane.scheduler.plugins.spread_constraints import DO_NOT_SCHEDULE
from kschedctl.objects.pod import Pod
from kschedctl.simulation.nodes.lifecycle import remove_nodes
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
    with drain_result.simulator.fork() as forked_simulator:
        api_state = forked_simulator.api_state
        drained_nodes = set(drain_result.nodes)
        tracked_by_key = api_state.tracked_by_key
        forked_pods = {pod.key: tracked_by_key[pod.key] for pod in pending_pods if pod.key in tracked_by_key}
        api_state.watch.created = list(forked_pods.values())
        forked_simulator.make_loop = SinglePassLoop
        for pod in api_state.pods_on(drain_result.nodes):
            api_state.delete_pod(pod)
        remove_nodes(api_state, [node for node in api_state.nodes if node.name in drained_nodes])
        forked_simulator.settle()
    fits_by_class: dict[int, bool] = {}
    unblocked_pods = []
    for tracked_pod in pending_pods:
        if (
            tracked_pod.record is not None
            and tracked_pod.key in forked_pods
            and (node := forked_pods[tracked_pod.key].node) is not None
        ):
            pod_class = tracked_pod.record.pod_class
            if pod_class.index not in fits_by_class or pod_class.has_own_claims:
                fits_by_class[pod_class.index] = _fits_when_honoring_taints(drain_result.session, tracked_pod.record)
            unblocked_pods.append(
                PendingUntilNodeRemoval(
                    tracked_pod.name, node, _required_spread_keys(tracked_pod.pod), fits_by_class[pod_class.index]
                )
            )
    return unblocked_pods


def _required_spread_keys(pod: Pod) -> tuple[str, ...]:
    constraints = pod.spec.topology_spread_constraints
    return tuple(
        dict.fromkeys(
            constraint.topology_key for constraint in constraints if constraint.when_unsatisfiable == DO_NOT_SCHEDULE
        )
    )


def _fits_when_honoring_taints(session: Session, pod_record: PodRecord) -> bool:
    """Return whether a pending pod is schedulable with `nodeTaintsPolicy: Honor` on its spread constraints."""
    pod = pod_record.pod
    constraints = tuple(
        replace(constraint, node_taints_policy="Honor") for constraint in pod.spec.topology_spread_constraints
    )
    with session.cluster.fork():
        remove_existing_pod(session, pod_record)
        changed_record = session.cluster.add_pod(
            replace(pod, spec=replace(pod.spec, topology_spread_constraints=constraints))
        )
        framework = session.scheduler.framework(pod.spec.scheduler_name)
        if framework is None or session.scheduler.extenders.is_enabled:
            return session.scheduler.decide(changed_record, session.cluster).outcome is Outcome.SCHEDULED
        # Which node it would get does not matter.
        return bool(evaluate_filters(framework, changed_record, session.cluster, None).feasible_mask.any())
