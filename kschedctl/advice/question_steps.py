"""The steps that change quotas, nodes, pools and rollouts for the simulations of a question that fail."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace as replace_change
from difflib import get_close_matches
from math import ceil
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.question import Failures
from kschedctl.advice.trials import RUNS_FOR_ORDERS, Trials
from kschedctl.autoscaling.results import AutoscalerName, pool_title
from kschedctl.autoscaling.settings import AutoscalingSettings
from kschedctl.causes.pools.lost_groups import nodes_of_failing_groups, retired_pools
from kschedctl.causes.rollouts import without_surge
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import HOST_PORT_MOVES, FixKind, Risk, StepLoss
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.apps import DaemonSet, Deployment
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.json_patch import add_op
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.objects.node_pools import node_pool, pool_or_instance_type
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import host_ports
from kschedctl.objects.units import format_quantity
from kschedctl.objects.well_known import CORDON_TAINT, ZONE
from kschedctl.scheduler.volumes.pod_volumes import WAIT_FOR_FIRST_CONSUMER
from kschedctl.simulation.controllers.deployment import resolve_fenceposts
from kschedctl.simulation.launch_failures import node_pool_failures
from kschedctl.simulation.nodes import lasting_taints
from kschedctl.simulation.records import loaded_records
from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes, SetPoolLimit
from kschedctl.whatif.changes.changes import AddNode, Change, Cordon, Delete
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import Utilization
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from kschedctl.whatif.node_planning.own_node_types import own_node_types, selectable_zones
from kschedctl.whatif.node_planning.requirements import PlanRequirements
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.scale_up.pool_limits import RaisedLimit, raise_limits
from kschedctl.whatif.scenarios.headroom import missing_capacity
from kschedctl.whatif.simulate import SimulationSpec
from kschedctl.workloads import WorkloadKey, replica_count
from kschedctl.workloads.controllers import is_daemon_set_pod
from kschedctl.workloads.daemon_set_update import update_limits
from kschedctl.workloads.pod_template import template_path

_MAX_MIXES: Final = 12
_MIN_SIMILARITY: Final = 0.5
MAX_WORKLOADS: Final = 3
"""With more failing workloads, a shared cause is likelier than a fault in each."""
_CONTROLLER_KINDS: Final = ("Deployment", "ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet")
"""A Job is left out, because a deleted pod counts against its `backoffLimit`."""


def stale_pod_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Delete the pending pods whose LimitRanges or RuntimeClass the question changes."""
    before = failures.session.admission.context
    after = failures.results[0].session.admission.context

    def is_stale(pod: Pod) -> bool:
        name = pod.spec.runtime_class_name or ""
        old, new = (
            (context.limit_ranges.get(pod.namespace), context.runtime_classes.get(name)) for context in (before, after)
        )
        return old != new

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
    """Let the scheduler choose the zones of new volumes, if their StorageClasses choose them by chance."""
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
            ),
        )


def autoscaler_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Count the nodes that an autoscaler adds, or else raise the limits that stop it."""
    if not (failures.workloads and any(result.session.has_autoscaler for result in failures.results)):
        return
    session = failures.session
    simulation, result = failures.failing[0]

    def rerun(settings: AutoscalingSettings) -> ScaleUpOutcome:
        trials.spend(1)
        return ScaleUpOutcome.from_simulation(
            simulation.question.run(session.with_autoscaling(settings), trials.question.options, failures.spec)
        )

    if not session.autoscaling.enabled:
        result = trials.result(
            simulation.question, (*failures.steps, ChangeStep(FixKind.AUTOSCALE, changes=(CountNewNodes(),)))
        )
    outcome = ScaleUpOutcome.from_simulation(result)
    if raised := raise_limits(replace(session.autoscaling, enabled=True), outcome, rerun):
        limits_by_pool = group_pairs(((limit.autoscaler, limit.pool), limit) for limit in raised[0])
        steps = tuple(_pool_limit_step(limits, failures.steps) for limits in limits_by_pool.values())
        note = f"That adds the cost of {plural(len(raised[1].scale_up.nodes), 'node')}."
        if not session.autoscaling.enabled:
            steps = (*steps[:-1], replace(steps[-1], changes=(*steps[-1].changes, CountNewNodes())))
        yield tuple(replace(step, consequence=note) for step in steps)
    failing_pools = node_pool_failures(loaded_records(session.autoscaling.loaded))
    if not session.autoscaling.enabled and any(node.pool not in failing_pools for node in outcome.scale_up.nodes):
        yield (autoscale_step(outcome),)


def autoscale_step(outcome: ScaleUpOutcome) -> ChangeStep:
    """Return the step that counts the nodes of a scale-up."""
    autoscalers = " and ".join(sorted({new_node.autoscaler for new_node in outcome.scale_up.nodes}))
    step = ChangeStep(
        FixKind.AUTOSCALE, f"Let {autoscalers} add nodes", changes=(CountNewNodes(),), subject="autoscale"
    )
    note = "Some of its settings are not simulated. Pass --autoscale to count the nodes."
    return replace(step, risk=Risk.TRADE_OFF, consequence=note) if outcome.scale_up.unmodeled else step


def _pool_limit_step(limits: Sequence[RaisedLimit], earlier: Steps) -> ChangeStep:
    """Return the step that raises the limits of one pool. Only a NodePool has several."""
    first = limits[0]
    values = {raised.limit.resource: raised.new_value for raised in limits}
    text = f"Raise {first.description}"
    subject = " ".join([first.pool, *values])
    if any(step.subject == subject for step in earlier):  # the old value is that step's, and not the cluster's
        text = f"Raise {first.title} to {format_quantity(first.limit.resource, first.new_value)}"
    if limits[1:]:
        amounts = " and ".join(f"{format_quantity(name, value)} {name}" for name, value in values.items())
        text = f"Raise the limits of {pool_title(first.autoscaler, first.pool)} to {amounts}"
    change: Change = (
        JsonPatch(f"NodePool/{first.pool}", tuple(add_op(values[name], "spec", "limits", name) for name in values))
        if first.autoscaler is AutoscalerName.KARPENTER
        else SetPoolLimit(first.pool, int(first.new_value))
    )
    return ChangeStep(FixKind.POOL_LIMIT, text, changes=(change,), subject=subject)


def uncordon_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Uncordon the healthy nodes that are empty or that the pods ran on, before any are bought."""
    cluster = failures.session.cluster
    gone = failures.closed_nodes
    retired = retired_pools(cluster.nodes.objects)
    former_nodes = {pod.running_on for pod in failures.pods}
    idle = [
        node.name
        for row, node in enumerate(cluster.nodes.objects)
        if node.spec.unschedulable and node.name not in gone and node_pool(node) not in retired
        if all(taint.key == CORDON_TAINT or taint in lasting_taints(node) for taint in node.spec.taints)
        if node.name in former_nodes
        or all(is_daemon_set_pod(cluster.pods.records[pod].pod) for pod in cluster.usage.pods[row])
    ]
    if not idle or failures.are_misconfigured:
        return
    all_idle = ChangeStep(FixKind.UNCORDON, changes=tuple(Cordon(name, cordoned=False) for name in idle))
    result = trials.result(failures.failing[0][0].question, (*failures.steps, all_idle))
    if used := sorted({pod.node for pod in result.tasks if pod.node in idle and not is_daemon_set_pod(pod.pod)}):
        yield (
            ChangeStep(
                FixKind.UNCORDON,
                f"Uncordon {format_names(used)}"
                if len(used) < 3
                else f"Uncordon {len(used)}{' empty' * former_nodes.isdisjoint(used)} nodes ({format_names(used, 2)})",
                changes=tuple(Cordon(name, cordoned=False) for name in used),
            ),
        )


def pool_selector_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Point the workloads that select a pool which is being emptied at another pool, the most similar name first."""
    if (old_pool := failures.emptied(node_pool)) is None:
        return
    selections = {
        key: label
        for key, (_, pod) in failures.workloads.items()
        for label, value in (pod.pod.spec.node_selector or {}).items()
        if value == old_pool and key.kind != "Pod" and failures.definitions.has(Reference(*key))
    }
    pools = {pool for node in failures.session.cluster.nodes.objects if (pool := node_pool(node))} - {old_pool}
    for pool in get_close_matches(old_pool, sorted(pools), 2, _MIN_SIMILARITY) if selections else ():
        changes = tuple(
            JsonPatch(
                Reference(*key).path,
                (add_op(pool, *template_path(key.kind), "spec", "nodeSelector", label),),
            )
            for key, label in selections.items()
        )
        names = format_names(sorted(key.in_words for key in selections))
        text = f"Change the nodeSelector from {old_pool} to {pool} in {names} before draining"
        step = ChangeStep(
            FixKind.SELECTOR_RELAX, text, changes=changes, risk=Risk.TRADE_OFF, consequence="the pods move permanently"
        )
        yield (replace(step, workloads=frozenset(selections)),)


def deadlock_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Try `surge_steps` before new nodes, which would only be needed during rollouts, unless it causes an outage."""
    return (steps for steps in surge_steps(trials, failures) if not steps[0].loss)


def surge_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Make the stuck Deployments and DaemonSets delete an old pod before they create a new one."""
    workloads = {
        rollout.workload: workload
        for _, result in failures.failing
        for rollout in result.stuck_rollouts
        if isinstance(workload := result.api_state.ownership.workload(rollout.workload), Deployment | DaemonSet)
        and _surges(workload)
    }
    groups = [list(workloads), *([key] for key in workloads if 1 < len(workloads) <= MAX_WORKLOADS)]
    for keys in filter(None, groups):
        single_replicas = format_names([key.in_words for key in keys if replica_count(workloads[key]) == 1])
        patches = (without_surge(Reference(*key)) for key in keys)
        replica_text = f"the only replica of {single_replicas}" if keys[1:] else "its only replica"
        yield (
            ChangeStep(
                FixKind.ROLLOUT,
                f"Set maxSurge: 0 and maxUnavailable: 1 in {format_names([key.in_words for key in keys], 2)}",
                changes=tuple(JsonPatch(patch.target.path, patch.operations) for patch in patches),
                consequence=single_replicas and f"{replica_text} is down during rollouts",
                loss=StepLoss.OUTAGE if single_replicas else None,
                workloads=frozenset(keys),
            ),
        )


def _surges(workload: Deployment | DaemonSet) -> bool:
    if isinstance(workload, DaemonSet):
        return bool(update_limits(workload, 1).surge)
    return bool(resolve_fenceposts(workload, replica_count(workload) or 0)[0])


def node_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Add the fewest nodes of the types that the question adds, or else of the cluster's own, as `plan` does."""
    nodes = failures.session.cluster.nodes.objects
    yield from _fewest_nodes(trials, failures, _planned_types(trials.question.spec))
    node_types = _node_types(failures, nodes)
    yield from _fewest_nodes(trials, failures, node_types)
    # A pool may lack just the zone that a volume or a spread constraint needs.
    zones = tuple(sorted(selectable_zones(nodes) - failures.closed_zones))
    if zones and any(node_type.zones and node_type.zones != zones for node_type in node_types):
        yield from _fewest_nodes(trials, failures, [replace(node_type, zones=zones) for node_type in node_types])


def _planned_types(spec: SimulationSpec) -> list[NodeType]:
    """Return the named types of the nodes that a question adds, such as those of a plan."""
    node_types: dict[str, NodeType] = {}
    for addition in (
        change for change in spec.changes if isinstance(change, AddNode) and change.name and not change.csi_node
    ):
        zone = addition.labels.get(ZONE, "")
        name = addition.name.removesuffix(f"-{zone}")
        zones = {*(node_types[name].zones if name in node_types else ()), zone} - {""}
        node_types[name] = NodeType(name, addition.like, addition.template, zones=tuple(sorted(zones)))
    return list(node_types.values())


def _fewest_nodes(trials: Trials, failures: Failures, node_types: Sequence[NodeType]) -> Iterator[Steps]:
    from kschedctl.whatif.node_planning.cheapest_mix import find_cheapest_mix

    failing = [(simulation, result) for simulation, result in failures.failing if simulation.headroom is None]
    max_mixes = min(_MAX_MIXES, (trials.runs_left - 1) // max(1, len(failing)))
    if failures.are_misconfigured or not node_types or max_mixes < 2:
        return
    requirements = PlanRequirements(
        failures.spec,
        node_types,
        max_trials=max_mixes,
        must_schedule=lambda pod: failing[0][0].counts(pod) and pod.workload not in trials.question.misconfigured,
        questions=[simulation.question for simulation, _ in failing],
        first_results=[result for _, result in failing],
        # Nodes that just suffice in one order of events would fail in the next one.
        keeps_margin=all(simulation.unordered for simulation, _ in failing),
    )
    plan = find_cheapest_mix(failures.session, trials.question.options, requirements)
    trials.spend((plan.trials - 1) * len(failing))
    additions = [
        (node_types[column.node_type_index], column.zone, count)
        for column, count in zip(plan.columns, plan.mix, strict=True)
        if count
    ]
    if additions:
        yield (_without_spare_nodes(trials, failures, additions),)


def _without_spare_nodes(
    trials: Trials, failures: Failures, additions: Sequence[tuple[NodeType, str, int]]
) -> ChangeStep:
    """Return the step that adds nodes. A plan does not foresee that a rollout then frees those of its old pods."""
    step = _add_nodes_step(failures, additions)
    if not any(_has_several_revisions(key, failures) for key in failures.workloads):
        return step
    *fewer, (node_type, zone, count) = additions
    if count > 1:
        fewer.append((node_type, zone, count - 1))
    if not fewer or trials.runs_left <= RUNS_FOR_ORDERS:
        return step
    trial = trials.attempt(failures.simulations, (*failures.steps, _add_nodes_step(failures, fewer)))
    return step if trial is None or trial.any_left else _without_spare_nodes(trials, failures, fewer)


def _has_several_revisions(key: WorkloadKey, failures: Failures) -> bool:
    owners = (pod.metadata.controller for pod in failures.definitions.cluster.descendant_pods(key))
    return key.kind == "Deployment" and len({owner.name for owner in owners if owner}) > 1


def headroom_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Add nodes of the most common type until enough capacity is free."""
    for simulation, result in failures.failing if not failures.pods else ():
        if (headroom := simulation.headroom) is None:
            continue
        loaded_nodes = failures.session.cluster.nodes.objects
        selected = {node.name for node in find_nodes(result.api_state, headroom.nodes or "*")}
        usage = Utilization.from_cluster(failures.session.cluster)
        for node_type in _node_types(failures, [node for node in loaded_nodes if node.name in selected])[:1]:
            if (node_usage := usage.total({node_type.like}).get(headroom.resource)) and node_usage.allocatable:
                count = ceil(missing_capacity(headroom, result) / node_usage.allocatable)
                zones = node_type.zones or ("",)
                counts = Counter(zones[index % len(zones)] for index in range(count))
                yield (_add_nodes_step(failures, [(node_type, zone, count) for zone, count in counts.items()]),)


def _node_types(failures: Failures, nodes: Sequence[Node]) -> list[NodeType]:
    """Return the types that can be added by hand, outside a zone or pool that fails or is being emptied."""
    if failures.session.has_autoscaler:  # Karpenter decides how many nodes its pools have
        nodes = [node for node in nodes if NODE_POOL not in node.metadata.labels]
    failing = nodes_of_failing_groups(failures.session)
    nodes = [node for node in nodes if node.name not in failing]
    closed_pools = {*retired_pools(failures.session.cluster.nodes.objects), failures.emptied(node_pool)} - {None}
    nodes = [node for node in nodes if node_pool(node) not in closed_pools]
    replaced = {change.pool for change in failures.spec.changes if isinstance(change, ReplacePool)}
    nodes = [node for node in nodes if pool_or_instance_type(node) not in replaced]
    nodes = [node for node in nodes if node.metadata.labels.get(ZONE) not in failures.closed_zones]
    node_types = own_node_types(nodes, (pod.pod for pod in failures.pods), may_waste_devices=not failures.pods).shapes
    # Pods that a drain or a failure displaces go back to their own pool if they can.
    origins = {pod.running_on for pod in failures.pods}
    origin_pools = {node_pool(node) for node in failures.session.cluster.nodes.objects if node.name in origins}
    likes = {node.name for node in nodes if len(origin_pools) == 1 and node_pool(node) in origin_pools}
    added = {change.like for change in failures.spec.changes if isinstance(change, AddNode)}
    return sorted(node_types, key=lambda node_type: (node_type.like not in added, node_type.like not in likes))


def _add_nodes_step(failures: Failures, additions: Iterable[tuple[NodeType, str, int]]) -> ChangeStep:
    stuck = {rollout.workload for _, result in failures.failing for rollout in result.stuck_rollouts}
    moves_port = any(pod.workload in stuck and host_ports(pod.pod.spec) for pod in failures.pods)
    return ChangeStep(
        FixKind.NEW_NODE,
        risk=Risk.TRADE_OFF if moves_port else None,
        consequence=HOST_PORT_MOVES if moves_port else "",
        changes=tuple(
            replace_change(_like_node_in(zone, node_type, failures).add_nodes_change(zone, count), first=True)
            for node_type, zone, count in additions
        ),
    )


def _like_node_in(zone: str, node_type: NodeType, failures: Failures) -> NodeType:
    """Base a type on an equal node of the zone. Without a pool, the instruction names the node to copy."""
    nodes = failures.definitions.cluster.nodes
    model = next((node for node in nodes if node.name == node_type.like), None)
    if model is None or node_pool(model) or model.metadata.labels.get(ZONE, "") == zone:
        return node_type
    pods = [pod.pod for _, pod in failures.workloads.values()]
    for node in nodes:
        if node.metadata.labels.get(ZONE) == zone and node.status.allocatable == model.status.allocatable:
            kinds = own_node_types([model, node], pods).shapes
            if len(kinds) == 1 and zone in kinds[0].zones:
                return replace(node_type, like=node.name)
    return node_type
