"""Released functions of `kschedctl.whatif` that are now methods of the simulation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Protocol

from msgspec.structs import replace

from kschedctl.objects.apps import DaemonSet, StatefulSet
from kschedctl.objects.core import PodDisruptionBudget, PodDisruptionBudgetStatus
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.tolerations import tolerates
from kschedctl.observer import SILENT, Observer
from kschedctl.parallel import IN_PROCESS, Workers
from kschedctl.simulation import replicas
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.daemon_set import DaemonSetController
from kschedctl.simulation.controllers.workloads import WorkloadController
from kschedctl.simulation.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.nodes import remove_nodes
from kschedctl.simulation.pvc_binding import sync_unbound_claim
from kschedctl.simulation.replicas import create_missing_pods, delete_surplus_pods
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.stateful_set_pods import StatefulSetPods
from kschedctl.simulation.tracked_pod import PodOrigin, TrackedPod
from kschedctl.whatif.changes.changes import Change, Delete
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import LossJudge
from kschedctl.workloads import Expansion, Workload
from kschedctl.workloads.daemon_set import daemon_pod_spec, should_run_on


def apply_changes(world: ApiState, changes: Iterable[Change]) -> None:
    """Apply changes in order, and reconcile DaemonSet pods."""
    for change in changes:
        change.apply(world)
    follow_nodes(world)


def follow_nodes(world: ApiState) -> None:
    """Reconcile DaemonSet pods."""
    DaemonSetController().reconcile(world)


def create_deployed(world: ApiState, most: int | None = None) -> None:
    """Request the pods of applied and scaled workloads."""
    world.max_equivalent_pods = most
    WorkloadController().reconcile(world)


def fatal_losses(
    unit: FailureUnit,
    session: Session,
    workload_of: object,
    at_once: int,
    observer: Observer = SILENT,
    losses: object = None,
    workers: Workers = IN_PROCESS,
) -> Iterator[FatalFailure]:
    """Yield the failures that a cluster does not survive."""
    survival = FailureTolerance(nodes=at_once) if unit is FailureUnit.NODES else FailureTolerance(zones=at_once)
    return LossJudge(Simulator.attach(session), survival.mode, observer).failures(survival, workers)


def why_of(task: TrackedPod) -> str:
    """Return why a pod has no node."""
    return task.waits_for or task.cause


def lose_contact(world: ApiState, nodes: list[Node]) -> None:
    """Make nodes unreachable."""
    remove_nodes(world, nodes, FailMode.UNREACHABLE)


def delete_pod(world: ApiState, pod: Pod) -> None:
    """Delete a pod and let its controller replace it."""
    Delete(f"{pod.namespace}/pod/{pod.name}").apply(world)


def create(world: ApiState, workload: Workload, expansion: Expansion, *, batch: object = None) -> None:
    """Request the pods of a workload, and create what they need."""
    replicas.create_expansion(world, workload, expansion)


def put_created(world: ApiState, obj: TopLevel) -> None:
    """Create an object that pods depend on."""
    world.create(obj)


def ready_claim(world: ApiState, claim: PersistentVolumeClaim) -> tuple[TopLevel, ...]:
    """Return a new PVC after admission, preceded by its volume if that is provisioned immediately."""
    admitted, volume = sync_unbound_claim(world, claim)
    return (admitted,) if volume is None else (volume, admitted)


def settled_objects(world: ApiState, cluster: object) -> list[TopLevel]:
    """Return the objects at the end of a simulation, without unbound pods."""
    world.commit_claims()
    return [
        obj for obj in world.objects_except(world.uncreated_pods) if not isinstance(obj, Pod) or obj.spec.node_name
    ]


def with_new_status(objects: Sequence[TopLevel]) -> list[TopLevel]:
    """Return the objects with each PDB's status computed from its pods."""
    world = ApiState(objects)
    for pdb in world.all(PodDisruptionBudget):
        world.put(replace(pdb, status=PodDisruptionBudgetStatus()))
    for budget in DisruptionBudgets(world).all:
        world.put(replace(budget.source, status=budget.status()))
    return world.objects


class Simulated(Protocol):
    """The result of a simulation or a drain."""

    session: Session
    tasks: Sequence[TrackedPod]
    group_messages: Mapping[tuple[str, str], str] | None


def is_beyond_budgets(pod: Pod) -> bool:
    """Return whether the eviction API ignores PDBs for a pod."""
    return pod.is_terminating or pod.status.phase in ("Pending", "Succeeded", "Failed")


def too_few(unit: FailureUnit, session: Session, at_once: int) -> str:
    """Return why that many nodes or zones cannot fail at once, or an empty string if they can."""
    nodes = [session.cluster.nodes.objects[row] for row in session.cluster.present.order.tolist()]
    zones = {node.metadata.first_label(ZONE_KEYS) for node in nodes} - {None}
    count = len(zones if unit is FailureUnit.ZONES else nodes)
    return "" if count >= max(at_once, 1) else f"too few {unit} to lose {at_once}: the cluster has {count}"


fatal_node_losses = partial(fatal_losses, FailureUnit.NODES)
fatal_zone_losses = partial(fatal_losses, FailureUnit.ZONES)
too_few_nodes = partial(too_few, FailureUnit.NODES)
too_few_zones = partial(too_few, FailureUnit.ZONES)


def wants_daemon(world: ApiState, pod: Pod, node: Node) -> bool:
    """Return whether a pod's DaemonSet targets a node. One that is not in the input is assumed to."""
    owner = pod.metadata.controller
    daemon_set = world.find(DaemonSet, owner.name, pod.namespace) if owner else None
    return daemon_set is None or should_run_on(daemon_pod_spec(daemon_set), node)


def stays(pod: Pod, taint: Taint) -> bool:
    """Return whether a running pod can stay on a tainted node indefinitely."""
    first = next((toleration for toleration in pod.spec.tolerations if tolerates(toleration, taint)), None)
    return taint.effect != "NoExecute" or (first is not None and first.toleration_seconds is None)


def place_of_coming_pod(world: ApiState, reference: str) -> int | None:
    """Return the index of `[NAMESPACE/]pod/NAME` among the new pods in `world.tasks`, or None."""
    namespace, kind, name = ("", "", *reference.split("/"))[-3:]
    keys = [task.key for task in world.tracked_pods if task.origin in (PodOrigin.NEW, PodOrigin.DAEMON)]
    key = (namespace or "default", name)
    return keys.index(key) if key in keys and find_kind(kind) == find_kind("pod") else None


def resize(world: ApiState, workload: Workload) -> None:
    """Delete or request pods to match a workload's replica count."""
    delete_surplus_pods(world, workload)
    create_missing_pods(world, workload, None)


def condemned_pods(api_state: ApiState, stateful_set: StatefulSet) -> list[Pod]:
    """Return the replicas that a StatefulSet has yet to delete."""
    return StatefulSetPods(api_state, stateful_set).condemned
