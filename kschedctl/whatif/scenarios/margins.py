"""Find the safety margins that a change loses although no expectation asks for them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, Literal

from msgspec import Struct

from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names
from kschedctl.scheduler.plugins.node_resources_fit import TOO_MANY_PODS
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.operator_updates import earlier_pods
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.orders import DEFAULT_ORDERS
from kschedctl.whatif.risks.disruption import Disruption, FailureUnit, failure_domains
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.new_risks import lost_pods
from kschedctl.whatif.scenarios.baseline import cause_of
from kschedctl.whatif.scenarios.impact import Impact
from kschedctl.whatif.scenarios.values import Expectations
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.controllers import is_daemon_set_pod

MAX_PODS: Final = 3_000
"""Each kind of failure reschedules every pod once, so larger clusters must ask for it with `survives`."""


class LostMargin(Struct, frozen=True):
    """A disruption that the cluster handled before a change. `about` is the object to look at."""

    kind: Literal["drain", "node", "zone"]
    message: str
    about: WorkloadKey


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
        if not expectations.survives_zones:
            yield from _lost_tolerance(impact, FailureUnit.ZONES)
        if not expectations.survives_nodes:
            yield from _lost_tolerance(impact, FailureUnit.NODES)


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


def _lost_tolerance(impact: Impact, unit: FailureUnit) -> Iterator[LostMargin]:
    if any(len(failure_domains(side.simulator, unit)) < 2 for side in (impact.before, impact.after)):
        return
    if not (after := lost_pods(impact.after.simulator, unit)):
        return
    before = lost_pods(impact.before.simulator, unit)
    # A new workload that is tied to its node or zone, as by a volume, never had that margin.
    added = {
        change.workload
        for change in impact.workloads
        if change.before is None
        and change.workload in after
        and not _lacks_only_capacity(after[change.workload][0].pods[0])
    }
    pending = {pod.workload for pod in impact.before.tasks if pod.pending}  # nor did one that lacked pods anyway
    pending |= {pod.workload for pod in impact.after.not_created}
    # The manifest of an operator's resource gives its name to the pods of that operator's workloads.
    ownership = impact.before.api_state.ownership
    exposed = {ownership.top_owner(losses[0].pods[0].pod) for losses in before.values()}.union(before)
    for key, pods in earlier_pods(impact.before.api_state.loaded, impact.after.spec.manifests).items():
        if any(ownership.top_owner(pod) in exposed for pod in pods):
            exposed.add(key)
    workloads = sorted(after.keys() - exposed - added - pending)
    if bystanders := [key for key in workloads if key not in impact.retried]:
        unlucky = _decided_by_order(impact, after[bystanders[0]][0].domain).intersection(bystanders)
        workloads = [key for key in workloads if key not in unlucky]
    if not workloads:
        return
    domain = after[workloads[0]][0].domain
    kind: Literal["node", "zone"] = "zone" if unit is FailureUnit.ZONES else "node"
    names = format_names([workload.full_name for workload in workloads], 3)
    outcome = _outcome_text(after[workloads[0]][0].pods[0], had_losses=bool(before))
    yield LostMargin(kind, f"If {kind} {domain} fails, pods of {names} {outcome}", workloads[0])


def _outcome_text(pod: TrackedPod, *, had_losses: bool) -> str:
    """Say what happens to a replacement pod. One that admission refuses is never pending."""
    reason = pod.reason
    if reason and reason.stage is Stage.CREATE and reason.blocker and reason.blocker.kind != "Pod":
        return f"are no longer replaced, because of {reason.blocker.in_words}"
    state = "now stay pending too" if had_losses else "now stay pending"
    return f"{state} ({cause_of(pod)})"


def _decided_by_order(impact: Impact, domain: str) -> set[WorkloadKey]:
    """Return the workloads that can fail after a loss without the change, and can survive it with the change."""
    may_fail_before = set[WorkloadKey]().union(*_pending_by_order(impact.before, domain))
    if not may_fail_before:
        return set()
    return may_fail_before - set.intersection(*_pending_by_order(impact.after, domain))


def _pending_by_order(result: SimulationResult, domain: str) -> list[set[WorkloadKey]]:
    """Return the workloads that the loss of a node or zone leaves short of pods, in each other order of events."""
    loss = Disruption.loss_of([domain], result.api_state, FailMode.GONE)
    workloads = []
    for seed in range(1, result.session.scheduler.options.orders or DEFAULT_ORDERS):
        with result.simulator.fork() as fork:
            fork.api_state.order = EventOrder(seed)
            workloads.append({pod.workload for pod in loss.simulate(fork).unscheduled})
    return workloads


def _lacks_only_capacity(pod: TrackedPod) -> bool:
    """Return whether capacity is short, and no node or volume affinity would rule out the other nodes anyway."""
    reasons = pod.event_reasons  # kube-scheduler's own, since these trials inspect no decision
    is_short = any(reason == TOO_MANY_PODS or reason.startswith("Insufficient ") for reason in reasons)
    return is_short and not any("affinity" in reason for reason in reasons)
