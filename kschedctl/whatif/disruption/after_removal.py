"""Find pods that stay pending until a drained node is deleted, because it still counts as a spread domain."""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.pod import Pod
from kschedctl.plugins.spread_constraints import HARD
from kschedctl.scheduling.decision import Outcome
from kschedctl.simulation.nodes import remove_nodes
from kschedctl.simulation.scheduler.immediate import SinglePassLoop
from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.drain import DrainPlan
from kschedctl.whatif.evaluation.explain import take_out


class AfterRemoval(Struct, frozen=True):
    """A pod that is unschedulable as long as the drained nodes exist.

    Attributes:
        pod: Its `namespace/name`.
        node: The node that it is scheduled on after they are deleted.
        keys: The topology keys of its DoNotSchedule constraints.
        honored: Whether `nodeTaintsPolicy: Honor` would let it be scheduled right away.
    """

    pod: str
    node: str
    keys: tuple[str, ...]
    honored: bool


def after_removal(plan: DrainPlan) -> list[AfterRemoval]:
    """Return the pending pods with hard spread constraints that fit once the drained nodes are deleted."""
    waiting = [task for task in plan.pending if task.record is not None and _hard_keys(task.pod)]
    if not waiting:
        return []
    with plan.simulator.fork() as fork:
        copies = {t.key: fork.world.task_of[t.key] for t in waiting if t.key in fork.world.task_of}
        fork.world.watch.created, fork.make_loop = list(copies.values()), SinglePassLoop
        for pod in fork.world.pods_on(plan.nodes):
            fork.world.delete_pod(pod)
        remove_nodes(fork.world, [node for node in fork.world.nodes if node.name in plan.nodes])
        fork.settle()
    honored: dict[int, bool] = {}
    scheduled = []
    for task in waiting:
        if task.record is not None and task.key in copies and (node := copies[task.key].node) is not None:
            pod_class = task.record.pod_class
            if pod_class.index not in honored or pod_class.has_own_claims:
                honored[pod_class.index] = _fits_with_honor(plan.session, task.record)
            scheduled.append(AfterRemoval(task.name, node, _hard_keys(task.pod), honored[pod_class.index]))
    return scheduled


def _hard_keys(pod: Pod | None) -> tuple[str, ...]:
    constraints = () if pod is None else pod.spec.topology_spread_constraints
    return tuple(dict.fromkeys(c.topology_key for c in constraints if c.when_unsatisfiable == HARD))


def _fits_with_honor(session: Session, record: PodRecord) -> bool:
    """Return whether a pending pod is schedulable with `nodeTaintsPolicy: Honor` on its spread constraints."""
    pod, start = record.pod, session.cluster.mark()
    constraints = tuple(replace(c, node_taints_policy="Honor") for c in pod.spec.topology_spread_constraints)
    take_out(session, record)
    changed = session.cluster.add_pod(
        replace(pod, spec=replace(pod.spec, topology_spread_constraints=constraints))
    )
    outcome = session.scheduler.decide(changed, session.cluster).outcome
    session.cluster.undo_to(start)
    return outcome is Outcome.SCHEDULED
