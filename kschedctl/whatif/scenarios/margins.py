"""Find the safety margins that a change loses although no expectation asks for them."""

from __future__ import annotations

from collections.abc import Iterator, Set
from itertools import filterfalse
from typing import Final, Literal

from msgspec import Struct

from kschedctl.objects.apps import CronJob
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.operator_updates import earlier_pods
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.reach import reached_nodes
from kschedctl.whatif.risks.contest import Contest
from kschedctl.whatif.risks.disruption import Disruption, FailureUnit, failure_domains, pending_first
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.scenarios.baseline import by_workload
from kschedctl.whatif.scenarios.impact import Impact
from kschedctl.whatif.scenarios.loss_obstacles import LossObstacle, loss_obstacle
from kschedctl.whatif.scenarios.loss_trials import Exposure, LossTrials
from kschedctl.whatif.scenarios.values import Expectations
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.controllers import is_daemon_set_pod

MAX_PODS: Final = 3_000
"""Each kind of failure reschedules every pod once, so larger clusters must ask for it with `survives`."""


class LostMargin(Struct, frozen=True):
    """A disruption that the cluster handled before a change.

    `about` is the object to look at. For a loss, the message consists of the failed `domain` and its `effect`.
    """

    kind: Literal["drain", "node", "zone"]
    message: str
    about: WorkloadKey
    domain: str = ""
    effect: str = ""


def lost_margins(impact: Impact, expectations: Expectations) -> Iterator[LostMargin]:
    """Yield the margins that the change loses, except those that the expectations check."""
    if expectations.drainable is None and impact.after.api_state.all(PodDisruptionBudget):
        blocked_after = _blocked_evictions(impact.after)
        blocked_before = _blocked_evictions(impact.before) if blocked_after else {}
        for pdb_key, reason in blocked_after.items():
            if pdb_key not in blocked_before:
                yield LostMargin(
                    "drain", f"PodDisruptionBudget {pdb_key.full_name} now blocks node drains: {reason}", pdb_key
                )
    if impact.may_need_more and not is_too_large(impact.after):
        reached = _reached_by(impact)
        if not expectations.survives_zones:
            yield from _lost_tolerance(impact, FailureUnit.ZONES, reached)
        if not expectations.survives_nodes:
            yield from _lost_tolerance(impact, FailureUnit.NODES, reached)


def _reached_by(impact: Impact) -> set[str]:
    """Objects other than workloads, such as a PriorityClass, can concern any pod."""
    sides = (impact.before.simulator, impact.after.simulator)
    if impact.other_objects or impact.has_other_nodes:
        return {node.name for side in sides for node in side.api_state.nodes}
    return reached_nodes(*sides, {change.workload for change in impact.workloads})


def is_too_large(result: SimulationResult | Simulator) -> bool:
    """Return whether node and zone failures are left out."""
    return int(result.session.cluster.usage.pod_count.sum()) > MAX_PODS


def _blocked_evictions(result: SimulationResult) -> dict[WorkloadKey, str]:
    """Return the PDBs that stop the drain of a node, and why."""
    keys = {pdb.full_name: workload_key(pdb) for pdb in result.api_state.all(PodDisruptionBudget)}
    reasons: dict[WorkloadKey, str] = {}
    guarded_nodes = dict(_guarded_nodes(result.api_state))
    for node in dict.fromkeys(guarded_nodes.values()):
        with Disruption(DisruptionKind.DRAIN, (node,)).trial(result.simulator) as drain_result:
            assert isinstance(drain_result, DrainSimulation)
            blocking = drain_result.blocking_pdbs
        for pdb in (pdb for pdb in blocking if pdb.pdb_name in guarded_nodes):
            names = format_names([other.pdb_name for other in blocking if set(other.pods) & set(pdb.pods)])
            overlap = f"the Eviction API rejects pods that several PDBs select ({names})"
            reasons.setdefault(keys[pdb.pdb_name], overlap if pdb.overlaps_other_pdbs else pdb.status_text)
    return reasons


def _guarded_nodes(api_state: ApiState) -> Iterator[tuple[str, str]]:
    """Yield each PDB that refuses an eviction now, with a node. A lack of capacity is the margin of a lost node."""
    budgets = DisruptionBudgets(api_state)
    for pdb in budgets.all:
        for pod in filter(pdb.selects, api_state.candidate_pods(pdb.source.namespace, pdb.selector).values()):
            if api_state.find(Node, pod.spec.node_name) and not is_daemon_set_pod(pod) and budgets.refusing(pod):
                yield pdb.source.full_name, pod.spec.node_name
                break


def _lost_tolerance(impact: Impact, unit: FailureUnit, reached: Set[str]) -> Iterator[LostMargin]:
    """Yield the first loss that hits a workload which no such loss hit before the change."""
    sides = (impact.before.simulator, impact.after.simulator)
    if any(len(failure_domains(side, unit)) < 2 for side in sides):
        return
    before, after = (LossTrials(side, unit, reached) for side in sides)
    for domain in filterfalse(after.is_proven_safe, after.domains):
        with after.trial(domain) as trial:
            obstacles = _newly_hit(impact, trial, domain, before)
        workloads = sorted(obstacles, key=lambda key: (key not in impact.retried, key))
        if workloads and impact.retried.isdisjoint(workloads) and not before.is_proven_safe(domain):
            # Only timing may have spared these bystanders before the change, and hit them after it.
            lucky = before.in_another_order(domain, set(workloads), are_short=True)
            unlucky = after.in_another_order(domain, lucky, are_short=False)
            workloads = [key for key in workloads if key not in unlucky]
        if workloads:
            kind: Literal["node", "zone"] = "zone" if unit is FailureUnit.ZONES else "node"
            obstacle = obstacles[workloads[0]]
            names = format_names([key.full_name for key in workloads if obstacles[key] == obstacle], 3)
            subject = "the new pods" if impact.added.issuperset(workloads) else "pods"
            effect = f"{subject} of {names} {obstacle.text}"
            yield LostMargin(kind, f"If {kind} {domain} fails, {effect}", workloads[0], domain, effect)
            return


def _newly_hit(
    impact: Impact, trial: SimulationResult, domain: str, before: LossTrials
) -> dict[WorkloadKey, LossObstacle]:
    """Return the workloads that a loss after the change leaves short of pods, unless they had no margin before."""
    pods = {key: own[0] for key, own in by_workload(pending_first(trial.unscheduled)).items()}
    lacked_pods = {pod.workload for pod in impact.before.tasks if pod.pending}
    lacked_pods |= {pod.workload for pod in impact.after.not_created}
    added = (pods.keys() & impact.added) - lacked_pods
    # The manifest of an unchanged CronJob starts a run, which the cluster without the change only lacks for now.
    unchanged_runs = {workload_key(obj) for obj in impact.after.spec.manifests if isinstance(obj, CronJob)}
    unchanged_runs -= {change.workload for change in impact.workloads}
    hit = pods.keys() - lacked_pods - added - unchanged_runs
    contest = Contest(trial)
    for exposure in before.known_exposures:
        hit -= _without_margin(hit, exposure, contest, impact)
    for exposure in before.exposures(domain, frozenset(hit)) if hit else ():
        hit -= _without_margin(hit, exposure, contest, impact)
        if not hit:
            break
    obstacles = {key: loss_obstacle(pods[key], trial) for key in hit | added}
    # A new workload that is tied to its node or zone, as by a volume, never had that margin.
    return {key: obstacle for key, obstacle in obstacles.items() if obstacle.is_capacity or key not in added}


def _without_margin(hit: Set[WorkloadKey], before: Exposure, after: Contest, impact: Impact) -> set[WorkloadKey]:
    """Return the workloads that were hit before too, and those for which timing decides both before and after."""
    exposed = set(before.short)
    # The manifest of an operator's resource gives its name to the pods of that operator's workloads.
    api_state = impact.before.api_state
    for key, pods in earlier_pods(api_state.loaded, impact.after.spec.manifests).items():
        if any(api_state.ownership.top_owner(pod) in before.short for pod in pods):
            exposed.add(key)
    for key in (hit & before.at_stake) - exposed:
        if (stake := after.stakes.get(key)) and stake.most >= stake.wanted:
            exposed.add(key)
    return exposed
