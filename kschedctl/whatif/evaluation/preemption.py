"""Analyze a preemption decision: PDB charges, rejected nodes and what happens to the victims."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterator, Mapping
from enum import StrEnum

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.group_summary import GroupSummary
from kschedctl.control_plane.scheduler.framework.status import Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior
from kschedctl.control_plane.scheduler.preemption.pdb_violations import count_pdb_disruptions
from kschedctl.control_plane.scheduler.preemption.select_victims import lower_priority_pods
from kschedctl.control_plane.scheduler.preemption.victim_order import (
    PotentialVictims,
    ranked_victims,
    sort_by_importance,
)
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.preemption_cascade import PreemptionCascade, simulate_cascade


class NonCandidateReason(StrEnum):
    """Why a node is not a preemption candidate."""

    NOT_HELPFUL = "NotHelpful"
    """Evicting pods cannot resolve the filter failure."""
    NO_VICTIMS = "NoVictims"
    """It has no lower-priority pods."""
    STILL_UNFIT = "StillUnfit"
    """The pod does not fit even without the lower-priority pods."""
    UNFIT_BY_EVICTION = "UnfitByEviction"
    """Removing the lower-priority pods causes a new failure, because the pod depends on one of them."""


class NonCandidateNode(Struct, frozen=True):
    """A node that is not a preemption candidate.

    Attributes:
        row: The node.
        reason: The reason.
        status: kube-scheduler's status from the preemption dry run, or from filtering if there was none.
        details: The objects and numbers behind the status.
        lower_priority_count: The number of lower-priority pods on the node.
    """

    row: int
    reason: NonCandidateReason
    status: Status
    details: tuple[Detail, ...]
    lower_priority_count: int


class PdbCharge(Struct, frozen=True):
    """The effect of one eviction on one PDB.

    Attributes:
        pdb: The PDB.
        eviction_number: The eviction's position among those charged to the PDB on this node, starting at 1. It is 0 if
            the pod is already in `status.disruptedPods`.
        violates_pdb: Whether that exceeds the allowed disruptions.
    """

    pdb: PodDisruptionBudget
    eviction_number: int
    violates_pdb: bool


class PreemptionAnalysis(Struct, frozen=True):
    """The analysis of a preemption decision.

    Attributes:
        decision: The decision, with its candidate nodes.
        pdb_charges: The PDB charges by victim ID on the nominated node. For a group, they cover the victims on
            all nodes, most important first.
        non_candidates: The nodes that are not candidates, in row order. Empty if preemption was not attempted.
        cascade: What happens to the victims, or None if no node is nominated.
    """

    decision: Decision
    pdb_charges: Mapping[int, tuple[PdbCharge, ...]]
    non_candidates: tuple[NonCandidateNode, ...]
    cascade: PreemptionCascade | None

    @property
    def is_for_pod_group(self) -> bool:
        """Whether the victims are preempted for a whole pod group."""
        return self.decision.group is not None and self.decision.group.evicts


def analyze_preemption(session: Session, decision: Decision) -> PreemptionAnalysis:
    """Analyze a decision. The cluster must not have changed since, and is left unchanged."""
    preemption = decision.preemption
    if decision.group is not None and (preemption is None or decision.group.evicts):
        return PreemptionAnalysis(decision, _pdb_charges_for_group(decision, decision.group), (), None)
    if preemption is None or decision.outcome is not Outcome.UNSCHEDULABLE or not preemption.eligible:
        return PreemptionAnalysis(decision, {}, (), None)
    return PreemptionAnalysis(
        decision,
        {} if preemption.nominated is None else pdb_charges_on_node(decision, preemption.nominated),
        non_candidate_nodes(decision),
        None if preemption.nominated is None else simulate_cascade(session, decision),
    )


def pdb_charges_on_node(decision: Decision, node_row: int) -> dict[int, tuple[PdbCharge, ...]]:
    """Return the PDB charges for each potential victim on a node. Upstream also charges reprieved pods."""
    cluster = decision.cluster
    framework = decision.framework
    assert framework is not None
    version_facts = framework.version.facts
    victims = lower_priority_pods(cluster, decision.pod, np.array([node_row]))
    return _pdb_charges(cluster, sort_by_importance(cluster, victims, version_facts), version_facts)


def _pdb_charges_for_group(decision: Decision, group: GroupSummary) -> dict[int, tuple[PdbCharge, ...]]:
    """Return the PDB charges for a group's victims on all nodes."""
    if decision.framework is None or not group.victims:
        return {}
    return pdb_charges_for(decision.cluster, set(group.victims), decision.framework.version.facts)


def pdb_charges_for(
    cluster: ClusterState, victim_names: Container[str], version_facts: VersionBehavior
) -> dict[int, tuple[PdbCharge, ...]]:
    """Return the PDB charges for victims on any nodes, by their ID and most important first."""
    pods = [pod.id for pod in cluster.pods.records if pod.full_name in victim_names and cluster.pods.node[pod.id] >= 0]
    victims = sort_by_importance(
        cluster, ranked_victims(np.array(pods, np.int64), np.zeros(len(pods), np.int64)), version_facts
    )
    pdb_charges = _pdb_charges(cluster, victims, version_facts)
    return {pod: pdb_charges.get(pod, ()) for pod in victims.pods.tolist()}


def _pdb_charges(
    cluster: ClusterState, victims: PotentialVictims, version_facts: VersionBehavior
) -> dict[int, tuple[PdbCharge, ...]]:
    charges_by_pod: dict[int, list[PdbCharge]] = defaultdict(list)
    charges = count_pdb_disruptions(cluster, victims, version_facts)
    pods = victims.pods[charges.victim_index].tolist()
    charge_columns = (charges.pdb_index.tolist(), charges.disruptions_used.tolist(), charges.is_violation.tolist())
    for pod, pdb_index, eviction_number, violates_pdb in zip(pods, *charge_columns, strict=True):
        charges_by_pod[pod].append(PdbCharge(charges.pdbs[pdb_index], eviction_number, violates_pdb))
    return {pod: tuple(pod_charges) for pod, pod_charges in charges_by_pod.items()}


def non_candidate_nodes(decision: Decision) -> tuple[NonCandidateNode, ...]:
    """Explain each node that is not a preemption candidate."""
    preemption = decision.preemption
    nodes = decision.cluster.nodes
    assert preemption is not None
    unfit_by_row = {node.row: node for node in _unfit_without_victims(decision, preemption.failed)}
    non_candidates = []
    for row in [nodes.row_of[decision.pod.pod.node_name]] if decision.is_resize else range(nodes.count):
        status = preemption.failed.get(row)
        if status is not None and (status.plugin or status.code is not Code.ERROR):
            non_candidates.append(
                unfit_by_row.get(row) or NonCandidateNode(row, NonCandidateReason.NO_VICTIMS, status, (), 0)
            )
        elif row not in preemption.candidates:
            status = decision.row_status(row)
            if status is not None and status.code is Code.UNRESOLVABLE:
                details = tuple(detail for detail in decision.row_details(row) if detail.plugin == status.plugin)
                non_candidates.append(NonCandidateNode(row, NonCandidateReason.NOT_HELPFUL, status, details, 0))
    return tuple(non_candidates)


def _unfit_without_victims(decision: Decision, status_by_row: Mapping[int, Status]) -> Iterator[NonCandidateNode]:
    """Explain the nodes that a plugin rejected in the dry run, by filtering them without lower-priority pods."""
    framework = decision.framework
    pre_filter_phase = decision.pre_filter_phase
    cluster = decision.cluster
    row_indexes = np.array(sorted(node_row for node_row, status in status_by_row.items() if status.plugin), np.int64)
    if not len(row_indexes) or framework is None or pre_filter_phase is None:
        return
    filters_with_victims = framework.run_filter_plugins(
        decision.pod, pre_filter_phase, Rows(cluster, row_indexes), run_all=True
    )
    initial_codes_by_plugin = {
        plugin.name: plugin_verdicts.codes
        for plugin, plugin_verdicts in filters_with_victims.verdicts
        if plugin_verdicts.codes is not None
    }
    victims = lower_priority_pods(cluster, decision.pod, row_indexes)
    rows_without_victims = framework.hypothetical_rows(pre_filter_phase, cluster, row_indexes)
    for pods in victims.by_rank(len(row_indexes)):
        framework.add_or_remove_pods(pre_filter_phase, rows_without_victims, pods, -1)
    filters_without_victims = framework.run_filter_plugins(decision.pod, pre_filter_phase, rows_without_victims)
    lower_priority_counts = np.bincount(victims.rows, minlength=len(row_indexes)).tolist()
    for row_position, node_row in enumerate(row_indexes.tolist()):
        status = status_by_row[node_row]
        reason = NonCandidateReason.STILL_UNFIT
        failure_details = list[Detail]()
        for plugin, verdicts in filters_without_victims.verdicts:
            if plugin.name == status.plugin and verdicts.codes is not None and verdicts.codes[row_position]:
                if (
                    plugin.name not in initial_codes_by_plugin
                    or not initial_codes_by_plugin[plugin.name][row_position]
                ):
                    reason = NonCandidateReason.UNFIT_BY_EVICTION
                # Only node-local plugins give details for hypothetical nodes. One without state has failed.
                if not plugin.spec.has_row_state and plugin.name in pre_filter_phase.states:
                    failure_details += plugin.details(
                        pre_filter_phase.states[plugin.name], rows_without_victims, row_position
                    )
        yield NonCandidateNode(node_row, reason, status, tuple(failure_details), lower_priority_counts[row_position])
