"""Propose changes to autoscalers, cordons, rollouts and other settings that may make failed simulations pass.

Each `*_steps` function looks for one kind of problem in the `failures`, and yields alternative proposals, or nothing
if that problem is absent. A proposal is a tuple of steps to make together. For example, if a drain leaves pods pending
while the empty node n6 is cordoned, `uncordon_steps` yields "Uncordon n6". The caller tests each proposal in a trial,
which is a rerun of the user's simulation. Adding nodes by hand is in `new_node_steps.py`.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.results import AutoscalerName, pool_title
from kschedctl.control_plane.autoscaling.settings import AutoscalingSettings
from kschedctl.control_plane.scheduler.volumes.pod_volumes import WAIT_FOR_FIRST_CONSUMER
from kschedctl.control_plane.workloads import WorkloadKey, replica_count
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.daemon_set_update import update_limits
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.advice.control_plane import spared_nodes
from kschedctl.diagnosis.advice.losses import added_losses
from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.causes.changes.rollouts import without_surge
from kschedctl.diagnosis.causes.lost_groups import retired_pools
from kschedctl.diagnosis.causes.stages.quota_demand import surge_limits
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps, changes_of
from kschedctl.diagnosis.causes.steps.suspect import SuspectField
from kschedctl.objects.apps import DaemonSet, Deployment
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.objects.text.units import format_quantity
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.simulation.nodes.lifecycle import lasting_taints
from kschedctl.simulation.recorded.launch_failures import node_pool_failures
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes, SetPoolLimit
from kschedctl.whatif.changes.changes import Change, Cordon, Delete
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.scale_up.pool_limits import RaisedLimit, raise_limits

_MIN_SIMILARITY: Final = 0.5
MAX_WORKLOADS: Final = 3
"""With more failing workloads, a shared cause is likelier than a fault in each."""
_CONTROLLER_KINDS: Final = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet")
"""A Job is left out, because a deleted pod counts against its `backoffLimit`."""


def stale_pod_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose to delete the pending pods that were admitted before a change to their LimitRanges or RuntimeClass."""
    before = failures.session.admission.context
    after = failures.results[0].session.admission.context

    def is_stale(pod: Pod) -> bool:
        if before.limit_ranges.get(pod.namespace) != after.limit_ranges.get(pod.namespace):
            return True
        runtime_class = pod.spec.runtime_class_name or ""
        return before.runtime_classes.get(runtime_class) != after.runtime_classes.get(runtime_class)

    pods = (pod for pod in failures.pods if pod.was_pending and pod.workload.kind in _CONTROLLER_KINDS)
    if stale := {pod.key: pod for pod in pods if is_stale(pod.pod)}:
        workloads = format_names(sorted({pod.workload.in_words for pod in stale.values()}))
        text = f"Delete the {plural(len(stale), 'pending pod')} of {workloads} after the change"
        changes = tuple(Delete(f"{namespace}/Pod/{name}") for namespace, name in stale)
        yield (
            ChangeStep(
                FixKind.MOVE, f"{text}, because admission applies it only to new pods", changes=changes, risk=Risk.SAFE
            ),
        )


def binding_mode_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose WaitForFirstConsumer for StorageClasses that may create a volume in a zone where its pod cannot run."""
    open_classes = (name for _, result in failures.failing for name in result.api_state.immediate_volumes.open_classes)
    targets = [Reference("StorageClass", "", name) for name in dict.fromkeys(open_classes)]
    if targets and all(map(failures.definitions.has, targets)):
        names = format_names([target.name for target in targets])
        operations = (add_op(WAIT_FOR_FIRST_CONSUMER, "volumeBindingMode"),)
        yield (
            ChangeStep(
                FixKind.STORAGE_CLASS,
                f"Replace StorageClass {names} with one that has volumeBindingMode: {WAIT_FOR_FIRST_CONSUMER}",
                changes=tuple(JsonPatch(target.path, operations) for target in targets),
                consequence="its PVCs stay pending until a pod uses them",
                evidence=tuple(SuspectField(target.key, "/volumeBindingMode") for target in targets),
            ),
        )


def autoscaler_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose to raise the pool limits that stop a node autoscaler, and then to simply let the autoscaler add nodes.

    If the simulation that failed ignores the nodes that an autoscaler would add, the change `CountNewNodes` makes
    them count.
    """
    if not (failures.workloads and any(result.session.has_autoscaler for result in failures.results)):
        return
    session = failures.session
    simulation, result = failures.failing[0]
    counts_new_nodes = result.api_state.autoscaling.enabled
    settings_with_nodes = session.autoscaling if counts_new_nodes else session.autoscaling.requested()

    def rerun(settings: AutoscalingSettings) -> ScaleUpOutcome:
        trials.spend(1)
        return ScaleUpOutcome.from_simulation(
            simulation.question.run(session.with_autoscaling(settings), trials.question.options, failures.spec)
        )

    if not counts_new_nodes:
        result = trials.result(
            simulation.question, (*failures.steps, ChangeStep(FixKind.AUTOSCALE, changes=(CountNewNodes(),)))
        )
    outcome = ScaleUpOutcome.from_simulation(result)
    if raised := raise_limits(settings_with_nodes, outcome, rerun):
        raised_limits, raised_outcome = raised
        limits_by_pool = group_pairs(((limit.autoscaler, limit.pool), limit) for limit in raised_limits)
        steps = tuple(_pool_limit_step(limits, failures.steps) for limits in limits_by_pool.values())
        note = f"That adds the cost of {plural(len(raised_outcome.scale_up.nodes), 'node')}."
        if not counts_new_nodes:
            steps = (*steps[:-1], replace(steps[-1], changes=(*steps[-1].changes, CountNewNodes())))
        yield tuple(replace(step, consequence=note) for step in steps)
    failing_pools = node_pool_failures(loaded_records(session.autoscaling.loaded))
    if not counts_new_nodes and any(node.pool not in failing_pools for node in outcome.scale_up.nodes):
        yield (autoscale_step(outcome),)


def autoscale_step(outcome: ScaleUpOutcome) -> ChangeStep:
    """Return the step that counts the nodes of a scale-up."""
    autoscalers = " and ".join(sorted({new_node.autoscaler for new_node in outcome.scale_up.nodes}))
    step = ChangeStep(
        FixKind.AUTOSCALE, f"Let {autoscalers} add nodes", changes=(CountNewNodes(),), subject="autoscale"
    )
    note = "Some of its settings are not simulated. To count those nodes, run this again with --autoscale."
    return replace(step, risk=Risk.TRADE_OFF, consequence=note) if outcome.scale_up.unmodeled else step


def _pool_limit_step(limits: Sequence[RaisedLimit], earlier: Steps) -> ChangeStep:
    """Return the step that raises the limits of one pool. Only a Karpenter NodePool has several limits."""
    first = limits[0]
    values = {raised.limit.resource: raised.new_value for raised in limits}
    text = f"Raise {first.description}"
    subject = " ".join([first.pool, *values])
    if any(step.subject == subject for step in earlier):  # Omit the old value, which an earlier step has set.
        text = f"Raise {first.title} to {format_quantity(first.limit.resource, first.new_value)}"
    if len(limits) > 1:
        amounts = " and ".join(f"{format_quantity(name, value)} {name}" for name, value in values.items())
        text = f"Raise the limits of {pool_title(first.autoscaler, first.pool)} to {amounts}"
    change: Change = (
        JsonPatch(f"NodePool/{first.pool}", tuple(add_op(values[name], "spec", "limits", name) for name in values))
        if first.autoscaler is AutoscalerName.KARPENTER
        else SetPoolLimit(first.pool, int(first.new_value))
    )
    return ChangeStep(FixKind.POOL_LIMIT, text, changes=(change,), subject=subject)


def uncordon_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose to uncordon spare nodes, which is cheaper than adding nodes.

    A trial uncordons all spare nodes, and the step names only the nodes that receive a pod in that trial.
    """
    former_nodes = {pod.running_on for pod in failures.pods}
    spare_nodes = _spare_cordoned_nodes(failures, former_nodes)
    if not spare_nodes or (failures.workloads and failures.are_misconfigured):
        return
    # The user's changes come before those of a fix, and may have removed a node. So may the loss itself.
    simulation, failed_result = failures.failing[0]
    spare_nodes = [name for name in spare_nodes if failed_result.session.cluster.row_of(name) is not None]
    if not spare_nodes:
        return
    uncordon_all = ChangeStep(FixKind.UNCORDON, changes=tuple(Cordon(name, cordoned=False) for name in spare_nodes))
    result = trials.result(simulation.question, (*failures.steps, uncordon_all))
    used_nodes = sorted(
        {pod.node for pod in result.tasks if pod.node in spare_nodes and not is_daemon_set_pod(pod.pod)}
    )
    if not used_nodes:
        return
    if len(used_nodes) < 3:
        text = f"Uncordon {format_names(used_nodes)}"
    else:
        noun = "empty nodes" if former_nodes.isdisjoint(used_nodes) else "nodes"
        text = f"Uncordon {len(used_nodes)} {noun} ({format_names(used_nodes, 2)})"
    order = "First stop any drain there, or let its maintenance end." if _is_drain_deadlock(failures) else ""
    changes = tuple(Cordon(name, cordoned=False) for name in used_nodes)
    yield (ChangeStep(FixKind.UNCORDON, text, changes=changes, consequence=order),)


def _is_drain_deadlock(failures: Failures) -> bool:
    """Return whether a drain waits for pending pods. If they need a node that another drain has, that must stop."""
    return any(isinstance(result, DrainSimulation) and result.awaited_pods for _, result in failures.failing)


def _spare_cordoned_nodes(failures: Failures, former_nodes: Container[str | None]) -> list[str]:
    """Return the healthy cordoned nodes that run only DaemonSet pods, or that the pending pods formerly ran on.

    The nodes that the user is draining, and the nodes of a pool that is being retired, must stay cordoned.
    """
    cluster = failures.session.cluster
    closed_nodes = failures.closed_nodes
    for pod in failures.pods[:1]:
        closed_nodes = closed_nodes | spared_nodes(pod.pod, pod.workload, failures.definitions.cluster)
    retired = retired_pools(cluster.nodes.objects)
    is_deadlock = _is_drain_deadlock(failures)
    names = []
    for row, node in enumerate(cluster.nodes.objects):
        if not node.spec.unschedulable or node.name in closed_nodes or node_pool(node) in retired:
            continue
        is_healthy = all(taint.key == CORDON_TAINT or taint in lasting_taints(node) for taint in node.spec.taints)
        pods = (cluster.pods.records[pod_id].pod for pod_id in cluster.usage.pods[row])
        if is_healthy and (is_deadlock or node.name in former_nodes or all(map(is_daemon_set_pod, pods))):
            names.append(node.name)
    return names


def pool_selector_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Point the workloads that select a pool which is being emptied at another pool, the most similar name first."""
    if (old_pool := failures.evacuated_group(node_pool)) is None:
        return
    pool_label_by_workload = {
        key: label
        for key, (_, pod) in failures.workloads.items()
        for label, value in (pod.pod.spec.node_selector or {}).items()
        if value == old_pool and key.kind != "Pod" and failures.definitions.has(Reference(*key))
    }
    pools = {pool for node in failures.session.cluster.nodes.objects if (pool := node_pool(node))} - {old_pool}
    if not pool_label_by_workload:
        return
    for pool in get_close_matches(old_pool, sorted(pools), n=2, cutoff=_MIN_SIMILARITY):
        changes = tuple(
            JsonPatch(
                Reference(*key).path,
                (add_op(pool, *template_path(key.kind), "spec", "nodeSelector", label),),
            )
            for key, label in pool_label_by_workload.items()
        )
        names = format_names(sorted(key.in_words for key in pool_label_by_workload))
        text = f"Change the nodeSelector from {old_pool} to {pool} in {names} before draining"
        step = ChangeStep(
            FixKind.SELECTOR_RELAX, text, changes=changes, risk=Risk.TRADE_OFF, consequence="the pods move permanently"
        )
        yield (replace(step, workloads=frozenset(pool_label_by_workload)),)


def deadlock_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Yield only the proposals of `surge_steps` that cause no outage.

    The search tries these before new nodes, because such nodes would only be needed during rollouts.
    """
    for steps in surge_steps(trials, failures):
        if not added_losses(failures.steps, changes_of(steps), failures.definitions):
            yield steps


def surge_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Make the stuck Deployments and DaemonSets delete an old pod before they create a new one."""
    workloads: dict[WorkloadKey, Deployment | DaemonSet] = {}
    for _, result in failures.failing:
        for rollout in result.stuck_rollouts:
            workload = result.api_state.ownership.workload(rollout.workload)
            if isinstance(workload, Deployment | DaemonSet) and surges(workload):
                workloads[rollout.workload] = workload
    if not workloads:
        return
    # The first proposal changes all the workloads. If there are few, each is then proposed alone.
    groups = [list(workloads)]
    if 1 < len(workloads) <= MAX_WORKLOADS:
        groups += [[key] for key in workloads]
    for keys in groups:
        yield (step_without_surge({key: workloads[key] for key in keys}),)


def step_without_surge(workloads: Mapping[WorkloadKey, Deployment | DaemonSet]) -> ChangeStep:
    """Return the step that makes some workloads delete an old pod before they create a new one."""
    single_replicas = format_names([key.in_words for key, each in workloads.items() if replica_count(each) == 1])
    patches = (without_surge(Reference(*key)) for key in workloads)
    replica_text = f"the only replica of {single_replicas}" if len(workloads) > 1 else "its only replica"
    return ChangeStep(
        FixKind.ROLLOUT,
        f"Set maxSurge: 0 and maxUnavailable: 1 in {format_names([key.in_words for key in workloads], 2)}",
        changes=tuple(JsonPatch(patch.target.path, patch.operations) for patch in patches),
        consequence=single_replicas and f"{replica_text} is down during rollouts",
        workloads=frozenset(workloads),
    )


def surges(workload: Deployment | DaemonSet) -> bool:
    """Return whether a workload's maxSurge lets a rollout create a new pod before an old one is gone."""
    if isinstance(workload, DaemonSet):
        return bool(update_limits(workload, 1).surge)
    return bool(surge_limits(workload)[0])
