"""Checks for a node pool that moves to another node type or size."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from kschedctl.control_plane.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.uneven_labels import required_labels, uneven_labels
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.findings.checks.disruption_budgets import unknown_scales
from kschedctl.diagnosis.findings.checks.drains import DRAIN_BLOCKED_BY_PDB, DRAIN_NEEDS_FLAG, HOST_PATH_DATA
from kschedctl.diagnosis.findings.checks.orders import ORDER_DEPENDENT
from kschedctl.diagnosis.findings.checks.upgrades import (
    TIED_TO_DELETED_NODE,
    UPGRADE_LOSES_LABELS,
    UPGRADE_ZONES_ASSUMED,
    needs_zone,
    only_set_by_kubectl,
)
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if, unknown_if
from kschedctl.diagnosis.findings.lost_taints import lost_taints
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import CheckedScenario, SettledCluster
from kschedctl.diagnosis.findings.wording import listed, titles_of
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.reporting.wording import quotation
from kschedctl.objects.text.phrases import as_sentence, format_names
from kschedctl.simulation.stages import Stage

if TYPE_CHECKING:
    from kschedctl.simulation.state.api_state import ApiState
    from kschedctl.simulation.state.pool_move import PoolMove
    from kschedctl.whatif.node_planning.replacement_check import ReplacementCheck

ALLOCATABLE_ESTIMATED = register(
    "allocatable-estimated",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The allocatable resources of a pool's new node type are estimated. A note if the result holds within about 5%.",
    "the size of the new nodes is an estimate",
    "Start one node of that type and take a new snapshot, or put its status.allocatable in a catalogue",
    excuse=Excuse.SHARED,
)
ARCHITECTURE_CHANGED = register(
    "architecture-changed",
    Stage.START,
    Weight.UNKNOWN,
    "A replaced pool puts pods on a CPU architecture on which their workload does not run yet.",
    "images may not support the new architecture",
    "Check with docker manifest inspect that each image is built for that architecture",
    excuse=Excuse.SHARED,
)
POOL_BREAKS_RESTART = register(
    "pool-breaks-restart",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "After a pool's replacement, a workload can no longer restart, roll out or start its next run. "
    "Uncertain if that depends on an estimate or an autoscaler, or if it is scaled to zero.",
    "new pods of {} would have no node",
    "Compare other node types and counts",
    excuse=Excuse.SHARED,
)
POOL_AUTOSCALED = register(
    "pool-autoscaled",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "An autoscaler manages a replaced pool, and its settings still describe the old one.",
    "an autoscaler manages the pool",
    "Change the pool's node type and size limits in the autoscaler's settings too",
    excuse=Excuse.SHARED,
)
POOL_RUNS_CONTROL_PLANE = register(
    "pool-runs-control-plane",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A replaced pool runs the control plane. Its pods are counted, but the move of etcd is not simulated.",
    "the move of the control plane is not simulated",
    "Back up etcd, and join each new control plane node before you remove an old one",
    excuse=Excuse.SHARED,
)
POOL_LIMITS_SCALING = register(
    "pool-limits-scaling",
    Stage.SCHEDULE,
    Weight.NOTE,
    "Workloads fit at the maximum of their HPAs only before a pool's replacement.",
    "{} no longer fits at the HPA maximum",
)

_CAPACITY_RULES: Final = ("headroom", "survives", "drainable", "upgradable", "growth", "no-preemption")


@runs_on(SettledCluster)
def replaced_pools(settled: SettledCluster) -> Iterator[Finding]:
    """Check each move, and then the cluster that they leave."""
    if (check := settled.replacement) is None:
        return
    api_state = settled.result.api_state
    for move in api_state.pool_moves:
        yield from _blocked_evictions(move, check, is_plan=settled.known_replacement is not None)
        yield from unknown_scales(api_state, move.pods)
        yield from _lost_labels(move, settled)
        yield from lost_taints(UPGRADE_LOSES_LABELS, api_state, move.removed, move.pods if move.added else ())
        yield from _lost_zones(move, api_state)
        yield from _new_architecture(move, api_state)
        yield from _moved_control_plane(move)
        yield from _autoscaler_settings(move, settled, check.before.api_state)
    yield from _lost_data(check)
    yield from _assumed_labels(check)
    if check.is_estimated:
        yield _estimate_finding(api_state, _estimate_doubt(check, tries_failures=settled.is_preparation))
    if check.move_problem is None:
        yield from _later_failures(check.before_outages())


@runs_on(CheckedScenario)
def expectations_near_estimate(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report an expectation about spare capacity whose result differs within the range of an estimate."""
    result = scenario.result
    is_estimated = any(move.estimates for move in result.api_state.pool_moves)
    if not (is_estimated and any(outcome.rule in _CAPACITY_RULES for outcome in scenario.outcomes)):
        return
    from kschedctl.whatif.node_planning.replacement_check import ReplacementCheck
    from kschedctl.whatif.scenarios.context import ScenarioInputs
    from kschedctl.whatif.scenarios.expectations import NO_MANIFESTS, check_expectations

    def failed_rules(trial: ReplacementCheck) -> set[str]:
        inputs = ScenarioInputs(result.base_session, result.session.scheduler.options, trial.spec)
        outcomes = check_expectations(scenario.expectations, trial.result, result.spec.release or NO_MANIFESTS, inputs)
        return {outcome.rule for outcome in outcomes if not outcome.passed and outcome.rule in _CAPACITY_RULES}

    check = ReplacementCheck.of(result)
    if rules := sorted(failed_rules(check.at("low")) ^ failed_rules(check.at("high"))):
        yield _estimate_finding(
            result.api_state, f"The expectation {format_names(rules)} is met in only a part of that range"
        )


def _blocked_evictions(move: PoolMove, check: ReplacementCheck, *, is_plan: bool) -> Iterator[Finding]:
    """Report what stops the drains. A plan fails for its pending pods, so a PDB that waits for them adds nothing."""
    is_explained = is_plan and check.move_problem is not None and bool(check.move_problem.pods)
    for keys, refusals in group_pairs(
        (tuple(map(workload_key, refusal.pdbs)), refusal) for refusal in move.refused
    ).items():
        status = refusals[0].status
        if status or not (is_explained or check.fits_only_if_larger):
            yield DRAIN_BLOCKED_BY_PDB.finding(
                f"{titles_of(keys)} blocks the replacement of pool {move.pool}",
                keys,
                evidence=[as_sentence(status or "It waits for a pending pod")],
                settings=[Setting(object=named(pdb), path="/spec") for pdb in refusals[0].pdbs if status],
                blocks=dict.fromkeys(refusal.workload for refusal in refusals if status),
                next_step="" if status else POOL_BREAKS_RESTART.next_step,
                command=() if status else ("plan", "--replace-pool", move.pool),
            )
    if pods := list(map(workload_key, move.bare_pods)):
        yield DRAIN_NEEDS_FLAG.finding(
            f"no controller would recreate {titles_of(pods)}, so kubectl drain needs --force",
            pods,
            blocks=pods,
            next_step="Let these pods finish, or give them a controller, before you replace the pool",
        )


def _lost_data(check: ReplacementCheck) -> Iterator[Finding]:
    if volumes := check.lost_volumes:
        yield TIED_TO_DELETED_NODE.finding(
            f"the data of the bound PersistentVolume {format_names(volumes)} is deleted with the pool's old nodes",
            (WorkloadKey("PersistentVolume", "", volume) for volume in volumes),
        )
    if workloads := check.lost_host_data:
        message = f"any hostPath data of {titles_of(workloads)} is deleted with the pool's old nodes"
        yield HOST_PATH_DATA.finding(message, workloads, weight=Weight.UNKNOWN)


def _lost_labels(move: PoolMove, settled: SettledCluster) -> Iterator[Finding]:
    nodes = {node.name: node for node in move.removed if move.added}
    uneven_keys = uneven_labels(move.members)
    displaced = (task for task in settled.result.pending if task.running_on in nodes)
    pairs = (
        (key, task.workload)
        for task in displaced
        for key in sorted(required_labels(task.pod.spec, nodes[task.running_on], uneven_keys))
    )
    for key, workloads in group_pairs(dict.fromkeys(pairs)).items():
        message = f"new nodes do not inherit the label {key}, because it differs within pool {move.pool}"
        yield UPGRADE_LOSES_LABELS.finding(
            message,
            workloads,
            evidence=[f"Pods of {titles_of(workloads)} require it."],
            next_step=f"Set the label {key} in the settings of the new pool",
        )


def _assumed_labels(check: ReplacementCheck) -> Iterator[Finding]:
    for key, workloads in check.on_kubectl_labels.items():
        yield only_set_by_kubectl("the new nodes", [key], workloads)
    for key, workloads in check.on_assumed_labels.items():
        yield UPGRADE_LOSES_LABELS.finding(
            f"the new node type may have another value for the label {key}",
            workloads,
            evidence=[f"Pods of {titles_of(workloads)} select nodes by it, and the old value was assumed."],
            next_step=f"Set {key} under node.metadata.labels in the catalogue's entry for that type",
            weight=Weight.UNKNOWN,
        )


def _lost_zones(move: PoolMove, api_state: ApiState) -> Iterator[Finding]:
    """With fewer nodes than zones, the simulation picks the zones that suit the pods."""
    nodes = {node.name: node for node in move.members}
    if not move.added or len(move.nodes) >= len({zone_from_labels(node.metadata.labels) for node in move.members}):
        return
    pods = (pod for pod in move.pods if needs_zone(pod, nodes[pod.spec.node_name], api_state.loaded))
    if workloads := sorted(set(map(api_state.workload_of, pods))):
        yield UPGRADE_ZONES_ASSUMED.finding(
            f"pool {move.pool} has fewer nodes than zones, so it may have none in the zone of {titles_of(workloads)}",
            workloads,
        )


def _new_architecture(move: PoolMove, api_state: ApiState) -> Iterator[Finding]:
    from kschedctl.whatif.changes.pool_types import architecture

    if not (move.added and move.changes_type):
        return
    new = architecture(move.added[0].metadata.labels)
    if all(architecture(node.metadata.labels) == new for node in move.members):
        return
    loaded = api_state.loaded
    peers = (node.name for node in loaded.nodes if architecture(node.metadata.labels) == new)
    proven = {loaded.workload_of(pod) for pod in loaded.pods_on(peers) if is_ready(pod)}
    pods = [*move.pods, *api_state.pods_on(node.name for node in move.added)]
    workloads = sorted(set(map(api_state.workload_of, pods)) - proven)
    if workloads or not move.pods:  # an idle pool has yet to show its workloads
        subject = titles_of(workloads) if workloads else "its workloads"
        yield ARCHITECTURE_CHANGED.finding(
            f"pool {move.pool} moves to {new}, which the images of its pods may not support",
            workloads,
            evidence=[f"No ready pod shows that {subject} can run on {new}."],
        )


def _moved_control_plane(move: PoolMove) -> Iterator[Finding]:
    if names := [node.name for node in move.removed if not CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels)]:
        yield POOL_RUNS_CONTROL_PLANE.finding(
            f"moving the control plane off {format_names(names, 1)} is not simulated"
        )


def _is_autoscaled(move: PoolMove, before: ApiState) -> bool:
    from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules

    return ScaleDownRules(before).is_autoscaled(move.members[0])


def _autoscaler_settings(move: PoolMove, settled: SettledCluster, before: ApiState) -> Iterator[Finding]:
    from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules

    if not (move.added or move.removed):
        return
    if NODE_POOL in move.members[0].metadata.labels:
        yield POOL_AUTOSCALED.finding(
            f"Karpenter chooses the types and the number of nodes in pool {move.pool}",
            next_step="Patch the requirements of its NodePool, and simulate that with drain",
        )
    elif move.added and (maximum := ScaleDownRules(before).max_size(move.members)) and len(move.nodes) > maximum:
        yield POOL_AUTOSCALED.finding(
            f"{len(move.nodes)} nodes exceed Cluster Autoscaler's maximum of {maximum} for pool {move.pool}",
            next_step=f"First raise the maximum size of pool {move.pool} to at least {len(move.nodes)} nodes",
        )
    elif move.changes_type and _is_autoscaled(move, before):
        yield POOL_AUTOSCALED.finding(
            f"Cluster Autoscaler is simulated with the old node type and size limits of pool {move.pool}",
            weight=unknown_if(settled.is_preparation or before.autoscaling.enabled),
        )
    elif not move.changes_type:
        rules = ScaleDownRules(before)
        names = [node.name for node in move.removed]
        if not all(rules.keeps_minimum_sizes(name, names[:index]) for index, name in enumerate(names)):
            yield POOL_AUTOSCALED.finding(f"pool {move.pool} would be below a minimum size of Cluster Autoscaler")


def _estimate_doubt(check: ReplacementCheck, *, tries_failures: bool) -> str:
    from kschedctl.whatif.risks.disruption import FailureUnit
    from kschedctl.whatif.risks.new_risks import worst_losses

    if check.problem is not None:
        return "The pods fit only at the high end" if check.fits_only_if_larger or not check.at("high").problem else ""
    if problem := check.at("low").problem:
        return f"At the low end, {problem.text}"
    for unit in FailureUnit if tries_failures else ():
        exposed = worst_losses(check.at("low").result.simulator, unit).keys()
        if workloads := sorted(exposed - worst_losses(check.at("high").result.simulator, unit).keys()):
            return f"That decides whether {titles_of(workloads)} can survive the loss of a {unit.singular}"
    return ""


def _estimate_finding(api_state: ApiState, doubt: str) -> Finding:
    moves = [move for move in api_state.pool_moves if move.estimates]
    evidence = []
    for move in moves:
        ranges = ", ".join(f"{name} {amounts.low} to {amounts.high}" for name, amounts in move.estimates.items())
        evidence.append(f"A node of {move.pool} has {ranges}.")
    return ALLOCATABLE_ESTIMATED.finding(
        f"the allocatable resources of the new nodes in pool {listed(move.pool for move in moves)} are estimated",
        evidence=[*evidence, as_sentence(doubt)],
        weight=unknown_if(bool(doubt)),
    )


def _later_failures(check: ReplacementCheck) -> Iterator[Finding]:
    moves = check.result.api_state.pool_moves
    command = ("plan", "--replace-pool", moves[0].pool)
    problem = check.problem_in_any_order
    if problem is not None and problem.restart is not None and check.fails_in_every_order:
        may_grow = any(move.changes_type and _is_autoscaled(move, check.before.api_state) for move in moves)
        is_proven = not may_grow and check.at("high").fails_in_every_order
        yield POOL_BREAKS_RESTART.finding(
            f"after the pool is replaced, {problem.text}",
            [problem.restart.workload],
            evidence=[
                *quotation("kube-scheduler would report", problem.restart.message),
                "Only the existing nodes count here. The autoscaler may add more." if may_grow else "",
            ],
            weight=blocker_if(is_proven),
            blocks=[problem.restart.workload] if is_proven else [],
            command=command,
        )
    elif problem is not None:
        yield ORDER_DEPENDENT.finding(
            f"depending on the order in which the nodes are drained, {problem.text}",
            next_step=POOL_BREAKS_RESTART.next_step,
            command=command,
        )
    elif workloads := check.stranded_at_zero:
        message = (
            f"after the pool is replaced, a replica of {titles_of(workloads)}, now scaled to zero, would have no node"
        )
        yield POOL_BREAKS_RESTART.finding(message, workloads, weight=Weight.UNKNOWN, command=command)
    if workloads := check.short_at_maximum:
        message = f"with all HPAs at their maximum, {titles_of(workloads)} would now lack pods"
        yield POOL_LIMITS_SCALING.finding(message, workloads, evidence=["--replicas max shows why."])
