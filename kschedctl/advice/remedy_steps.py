"""The changes from which a remedy is built. Each generator proposes them for the parts of a question that fail."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace as replace_change
from difflib import get_close_matches
from itertools import groupby
from math import ceil
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.fix_step import ObjectPatch, Reference
from kschedctl.advice.lost_groups import retired_pools
from kschedctl.advice.pdb_fixes import pdb_fixes
from kschedctl.advice.remedy_parts import Failures, RemedyStep
from kschedctl.advice.risk import HOST_PORT_MOVES, RISK_BY_KIND, Risk
from kschedctl.advice.workload_changes import for_same_setting
from kschedctl.autoscaling.results import AutoscalerName
from kschedctl.autoscaling.settings import AutoscalingSettings
from kschedctl.objects.apps import DaemonSet, Deployment
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.json_patch import add_op
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod_requests import host_ports
from kschedctl.objects.units import format_quantity
from kschedctl.objects.well_known import CORDON_TAINT, ZONE
from kschedctl.simulation.controllers.deployment import resolve_fenceposts
from kschedctl.simulation.nodes import lasting_taints
from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes, SetPoolLimit
from kschedctl.whatif.changes.changes import AddNode, Change, Cordon
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.changes.utilization import Utilization
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from kschedctl.whatif.node_planning.own_node_types import own_node_types, selectable_zones
from kschedctl.whatif.node_planning.requirements import PlanRequirements
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.scale_up.pool_limits import RaisedLimit, raise_limits
from kschedctl.whatif.scenarios.headroom import missing_capacity
from kschedctl.workloads import WorkloadKey, replica_count
from kschedctl.workloads.controllers import is_daemon_set_pod
from kschedctl.workloads.daemon_set_update import update_limits
from kschedctl.workloads.pod_template import template_path

_MAX_WORKLOADS: Final = 3
"""With more failing workloads, a shared cause is likelier than a fault in each."""
_MAX_MIXES: Final = 12
_MIN_SIMILARITY: Final = 0.5
_CAPACITY_KINDS: Final = frozenset({"new-node", "request", "move", "evict", "priority", "scale-down", "uncordon"})
"""Fixes that make up for missing capacity."""
_DISPLACING_KINDS: Final = frozenset({"move", "evict", "priority", "scale-down"})


def pdb_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Unblock the PDBs that allow no eviction although their pods would fit elsewhere."""
    steps: dict[str, list[RemedyStep]] = {}
    for _, result in failures.failing:
        for fix in pdb_fixes(result, result.drain_options) if isinstance(result, DrainSimulation) else ():
            edits = (edit for edit in fix.change.edits if isinstance(edit, ObjectPatch))
            notes = (
                fix.change.note or RISK_BY_KIND[fix.change.kind][1],
                fix.managed_by and f"change it in {fix.managed_by}",
            )
            step = RemedyStep(
                fix.change.kind,
                fix.change.text,
                tuple(JsonPatch(edit.target.path, edit.operations) for edit in edits),
                subject=f"PodDisruptionBudget {fix.pdb}",
                consequence="; ".join(filter(None, notes)),
                scaled=fix.scaled,
            )
            steps.setdefault(fix.pdb, []).append(step)
    if steps:
        yield tuple(pdb_steps[0] for pdb_steps in steps.values())
    if len(steps) == 1:
        yield from ((step,) for pdb_steps in steps.values() for step in pdb_steps[1:2])


def quota_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Raise the quotas that reject pods to what those pods need."""
    steps: dict[str, RemedyStep] = {}
    for part, result in failures.failing:
        blocked_workloads = {pod.workload for pod in result.unscheduled if pod.blocked_by_quota and part.counts(pod)}
        pods = [
            (pod.record.pod, 1 + pod.extra_copies)
            for pod in result.unscheduled
            if pod.not_created and pod.workload in blocked_workloads and pod.record is not None
        ]
        for quota, limits in groupby(result.session.quotas.exceeded_limits(pods), lambda exceeded: exceeded[0]):
            needed = {limit.name: str(limit.used + limit.requested) for _, limit in limits}
            steps.setdefault(quota.full_name, _quota_step(failures, quota, needed))
    if steps:
        yield tuple(steps.values())


def _quota_step(failures: Failures, quota: ResourceQuota, needed: Mapping[str, str]) -> RemedyStep:
    """Describe all limits that differ from the user's quota, since earlier steps may have raised some."""
    release, cluster = failures.definitions.release, failures.definitions.cluster
    inputs = (*release.objects, *cluster.all(ResourceQuota), quota)
    old = next(obj for obj in inputs if isinstance(obj, ResourceQuota) and obj.full_name == quota.full_name).spec.hard
    hard = {name: value for name, value in {**quota.spec.hard, **needed}.items() if value != old.get(name)}
    target = Reference("ResourceQuota", quota.namespace, quota.name)
    operations = tuple(add_op(value, "spec", "hard", name) for name, value in hard.items())
    limits_text = " and ".join(
        f"{name}: {format_quantity(name, value)} (now {format_quantity(name, old.get(name, 0))})"
        for name, value in hard.items()
    )
    return RemedyStep(
        "quota",
        f"Raise ResourceQuota {quota.full_name} to at least {limits_text}",
        (JsonPatch(target.path, operations),),
        subject=f"ResourceQuota {quota.full_name}",
    )


def autoscaler_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Count the nodes that an autoscaler adds, or else raise the limits that stop it."""
    if not (failures.workloads and any(result.session.has_autoscaler for result in failures.results)):
        return
    session, (part, result) = failures.session, failures.failing[0]

    def rerun(settings: AutoscalingSettings) -> ScaleUpOutcome:
        failures.spend(1)
        return ScaleUpOutcome.from_simulation(
            part.question.run(session.with_autoscaling(settings), failures.options, failures.spec)
        )

    settings = replace(session.autoscaling, enabled=True)
    outcome = ScaleUpOutcome.from_simulation(result) if session.autoscaling.enabled else rerun(settings)
    if raised := raise_limits(settings, outcome, rerun):
        steps = tuple(map(_pool_limit_step, raised[0]))
        if not session.autoscaling.enabled:
            note = f"{RISK_BY_KIND['pool-limit'][1]}; use --autoscale to count the new nodes"
            steps = tuple(replace(step, changes=(*step.changes, CountNewNodes()), consequence=note) for step in steps)
        yield steps
    if outcome.scale_up.nodes and not session.autoscaling.enabled:
        autoscalers = " and ".join(sorted({new_node.autoscaler for new_node in outcome.scale_up.nodes}))
        step = RemedyStep("autoscale", f"Let {autoscalers} add nodes", (CountNewNodes(),), subject="autoscale")
        if outcome.scale_up.unmodeled:
            note = "check the caveats first; use --autoscale to count the nodes"
            step = replace(step, risk=Risk.TRADE_OFF, consequence=note)
        yield (step,)


def _pool_limit_step(limit: RaisedLimit) -> RemedyStep:
    change: Change = (
        JsonPatch(f"NodePool/{limit.pool}", (add_op(limit.new_value, "spec", "limits", limit.limit.resource),))
        if limit.autoscaler is AutoscalerName.KARPENTER
        else SetPoolLimit(limit.pool, int(limit.new_value))
    )
    return RemedyStep("pool-limit", f"Raise {limit.description}", (change,), f"{limit.pool} {limit.limit.resource}")


def workload_repairs(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Apply the best fix for each cause, if it corrects the workloads instead of making up for missing capacity."""
    workarounds = _CAPACITY_KINDS | ({"rollout"} if len(failures.workloads) > 1 else set())
    are_few = len(failures.workloads) <= _MAX_WORKLOADS
    for keys in failures.workloads_by_cause[:_MAX_WORKLOADS]:
        for key in keys if are_few else dict.fromkeys([keys[0], keys[-1]]):
            for step in failures.workload_fixes(*failures.workloads[key])[:1]:
                if step.kind not in workarounds:
                    yield from _for_cause(step, key, keys, failures, alone=are_few)


def workload_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Apply any fix for one of the first workloads. Those that evict or preempt pods come last."""
    for key, (result, pod) in list(failures.workloads.items())[-_MAX_WORKLOADS:]:
        steps = [step for step in failures.workload_fixes(result, pod) if step.kind != "new-node"]
        steps.sort(key=lambda step: step.kind in _DISPLACING_KINDS)
        keys = next(keys for keys in failures.workloads_by_cause if key in keys)
        for step in steps:
            yield from _for_cause(step, key, [] if step.kind in _CAPACITY_KINDS else keys, failures, alone=True)


def _for_cause(
    step: RemedyStep, key: WorkloadKey, keys: Sequence[WorkloadKey], failures: Failures, *, alone: bool
) -> Iterator[tuple[RemedyStep, ...]]:
    """Yield a workload's fix for all `keys` that have the same setting, and then perhaps for it alone."""
    step = replace(step, workloads=frozenset([key]))
    if shared_step := for_same_setting(step, key, keys, failures):
        yield (shared_step,)
    if alone:
        yield (step,)


def uncordon_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Uncordon the healthy, empty nodes that the pods would use, before any are bought."""
    cluster, gone = failures.session.cluster, failures.closed_nodes
    retired = retired_pools(cluster.nodes.objects)
    idle = [
        node.name
        for row, node in enumerate(cluster.nodes.objects)
        if node.spec.unschedulable and node.name not in gone and node_pool(node) not in retired
        if all(taint.key == CORDON_TAINT or taint in lasting_taints(node) for taint in node.spec.taints)
        if all(is_daemon_set_pod(cluster.pods.records[pod].pod) for pod in cluster.usage.pods[row])
    ]
    if not idle or all(key in failures.misconfigured for key in failures.workloads):
        return
    part, _ = failures.failing[0]
    changes = [*failures.spec.changes, *(Cordon(name, cordoned=False) for name in idle)]
    failures.spend(1)
    result = part.question.run(failures.session, failures.options, replace(failures.spec, changes=changes))
    if used := sorted({pod.node for pod in result.tasks if pod.node in idle and not is_daemon_set_pod(pod.pod)}):
        yield (
            RemedyStep(
                "uncordon",
                f"Uncordon {format_names(used)}"
                if len(used) < 3
                else f"Uncordon {len(used)} empty nodes ({format_names(used, 2)})",
                tuple(Cordon(name, cordoned=False) for name in used),
                consequence="first make sure that their maintenance is over",
            ),
        )


def pool_selector_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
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
        names = format_names(sorted(map(str, selections)))
        text = f"Change the nodeSelector from {old_pool} to {pool} in {names} before draining"
        step = RemedyStep(
            "selector-relax", text, changes, risk=Risk.TRADE_OFF, consequence="the pods move permanently"
        )
        yield (replace(step, workloads=frozenset(selections)),)


def deadlock_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Try `surge_steps` before new nodes, which would only be needed during rollouts, unless it causes an outage."""
    return (steps for steps in surge_steps(failures) if not steps[0].consequence)


def surge_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Make the stuck Deployments and DaemonSets delete an old pod before they create a new one."""
    workloads = {
        rollout.workload: workload
        for _, result in failures.failing
        for rollout in result.stuck_rollouts
        if isinstance(workload := result.api_state.ownership.workload(rollout.workload), Deployment | DaemonSet)
        and _surges(workload)
    }
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
    groups = [list(workloads), *([key] for key in workloads if 1 < len(workloads) <= _MAX_WORKLOADS)]
    for keys in filter(None, groups):
        single_replicas = format_names([str(key) for key in keys if replica_count(workloads[key]) == 1])
        replica_text = f"the only replica of {single_replicas}" if keys[1:] else "its only replica"
        yield (
            RemedyStep(
                "rollout",
                f"Set maxSurge: 0 and maxUnavailable: 1 in {format_names(list(map(str, keys)))}",
                tuple(
                    JsonPatch(
                        Reference(*key).path,
                        (add_op(strategy, "spec", "updateStrategy" if key.kind == "DaemonSet" else "strategy"),),
                    )
                    for key in keys
                ),
                consequence=single_replicas and f"{replica_text} stops first, which causes an outage",
                workloads=frozenset(keys),
            ),
        )


def _surges(workload: Deployment | DaemonSet) -> bool:
    if isinstance(workload, DaemonSet):
        return bool(update_limits(workload, 1).surge)
    return bool(resolve_fenceposts(workload, replica_count(workload) or 0)[0])


def nodes_may_help(failures: Failures) -> bool:
    """Return False if many workloads fail, and no new node helps the one that stands for their main cause."""
    if len(failures.workloads) <= _MAX_WORKLOADS:
        return True
    steps = failures.workload_fixes(*failures.workloads[failures.workloads_by_cause[0][0]])
    return any(step.kind == "new-node" for step in steps)


def node_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Add the fewest nodes of the cluster's own types, as `plan` does."""
    nodes = failures.session.cluster.nodes.objects
    node_types = _node_types(failures, nodes)
    yield from _fewest_nodes(failures, node_types)
    # A pool may lack just the zone that a volume or a spread constraint needs.
    zones = tuple(sorted(selectable_zones(nodes) - failures.closed_zones))
    if zones and any(node_type.zones and node_type.zones != zones for node_type in node_types):
        yield from _fewest_nodes(failures, [replace(node_type, zones=zones) for node_type in node_types])


def _fewest_nodes(failures: Failures, node_types: Sequence[NodeType]) -> Iterator[tuple[RemedyStep, ...]]:
    from kschedctl.whatif.node_planning.cheapest_mix import find_cheapest_mix

    failing = [(part, result) for part, result in failures.failing if part.headroom is None]
    max_mixes = min(_MAX_MIXES, (failures.max_runs - 1) // max(1, len(failing)))
    if all(key in failures.misconfigured for key in failures.workloads) or not node_types or max_mixes < 2:
        return
    requirements = PlanRequirements(
        failures.spec,
        node_types,
        max_trials=max_mixes,
        must_schedule=lambda pod: failing[0][0].counts(pod) and pod.workload not in failures.misconfigured,
        questions=[part.question for part, _ in failing],
        first_results=[result for _, result in failing],
        # Nodes that just suffice in one order of events would fail in the next one.
        keeps_margin=all(part.unordered for part, _ in failing),
    )
    plan = find_cheapest_mix(failures.session, failures.options, requirements)
    failures.spend((plan.trials - 1) * len(failing))
    additions = [
        (node_types[column.node_type_index], column.zone, count)
        for column, count in zip(plan.columns, plan.mix, strict=True)
        if count
    ]
    if additions:
        yield (_add_nodes_step(failures, additions),)


def headroom_steps(failures: Failures) -> Iterator[tuple[RemedyStep, ...]]:
    """Add nodes of the most common type until enough capacity is free."""
    for part, result in failures.failing if not failures.pods else ():
        if (headroom := part.headroom) is None:
            continue
        loaded_nodes = failures.session.cluster.nodes.objects
        selected = {node.name for node in find_nodes(result.api_state, headroom.nodes or "*")}
        usage = Utilization.from_cluster(failures.session.cluster)
        for node_type in _node_types(failures, [node for node in loaded_nodes if node.name in selected])[:1]:
            if (node_usage := usage.total({node_type.like}).get(headroom.resource)) and node_usage.allocatable:
                count, zones = (
                    ceil(missing_capacity(headroom, result) / node_usage.allocatable),
                    node_type.zones or ("",),
                )
                counts = Counter(zones[index % len(zones)] for index in range(count))
                yield (_add_nodes_step(failures, [(node_type, zone, n) for zone, n in counts.items()]),)


def _node_types(failures: Failures, nodes: Sequence[Node]) -> list[NodeType]:
    """Return the types that can be added by hand, outside a zone or pool that is being emptied."""
    if failures.session.has_autoscaler:  # Karpenter decides how many nodes its pools have
        nodes = [node for node in nodes if NODE_POOL not in node.metadata.labels]
    closed_pools = {*retired_pools(failures.session.cluster.nodes.objects), failures.emptied(node_pool)} - {None}
    nodes = [node for node in nodes if node_pool(node) not in closed_pools]
    nodes = [node for node in nodes if node.metadata.labels.get(ZONE) not in failures.closed_zones]
    node_types = own_node_types(nodes, (pod.pod for pod in failures.pods), may_waste_devices=not failures.pods).shapes
    # Pods that a drain or a failure displaces go back to their own pool if they can.
    origins = {pod.running_on for pod in failures.pods}
    origin_pools = {node_pool(node) for node in failures.session.cluster.nodes.objects if node.name in origins}
    likes = {node.name for node in nodes if len(origin_pools) == 1 and node_pool(node) in origin_pools}
    added = {change.like for change in failures.spec.changes if isinstance(change, AddNode)}
    return sorted(node_types, key=lambda node_type: (node_type.like not in added, node_type.like not in likes))


def _add_nodes_step(failures: Failures, additions: Iterable[tuple[NodeType, str, int]]) -> RemedyStep:
    stuck = {rollout.workload for _, result in failures.failing for rollout in result.stuck_rollouts}
    moves_port = any(pod.workload in stuck and host_ports(pod.pod.spec) for pod in failures.pods)
    return RemedyStep(
        "new-node",
        risk=Risk.TRADE_OFF if moves_port else None,
        consequence=HOST_PORT_MOVES if moves_port else "",
        changes=tuple(
            replace_change(node_type.add_nodes_change(zone, count), first=True) for node_type, zone, count in additions
        ),
    )
