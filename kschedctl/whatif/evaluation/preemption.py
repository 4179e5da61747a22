"""Analyze a preemption decision: PDB charges, rejected nodes and what happens to the victims."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from enum import StrEnum

import numpy as np
from msgspec import Struct

from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.status import Code, Detail, Status
from kschedctl.framework.versions import Facts
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.preemption.budgets import budget_charges
from kschedctl.preemption.importance import Victims, by_importance, ranked
from kschedctl.preemption.victims import lower_pods
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.scheduling.group_answer import GroupAnswer
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.cascade import Cascade, cascade


class Hindrance(StrEnum):
    """Why a node is not a preemption candidate."""

    NOT_HELPFUL = "NotHelpful"
    """Evicting pods cannot resolve the filter failure."""
    NO_VICTIMS = "NoVictims"
    """It has no lower-priority pods."""
    STILL_UNFIT = "StillUnfit"
    """The pod does not fit even without the lower-priority pods."""
    UNFIT_BY_EVICTION = "UnfitByEviction"
    """Removing the lower-priority pods causes a new failure, because the pod depends on one of them."""


class Obstacle(Struct, frozen=True):
    """A node that is not a preemption candidate.

    Attributes:
        row: The node.
        hindrance: The reason.
        status: kube-scheduler's status from the preemption dry run, or from filtering if there was none.
        details: The objects and numbers behind the status.
        lower: The number of lower-priority pods on the node.
    """

    row: int
    hindrance: Hindrance
    status: Status
    details: tuple[Detail, ...]
    lower: int


class Charge(Struct, frozen=True):
    """The effect of one eviction on one PDB.

    Attributes:
        budget: The PDB.
        number: The eviction's position among those charged to the PDB on this node, starting at 1. It is 0 if
            the pod is already in `status.disruptedPods`.
        broken: Whether that exceeds the allowed disruptions.
    """

    budget: PodDisruptionBudget
    number: int
    broken: bool


class PreemptionStudy(Struct, frozen=True):
    """The analysis of a preemption decision.

    Attributes:
        decision: The decision, with its candidate nodes.
        charges: The PDB charges by victim ID on the nominated node. For a group, they cover the victims on
            all nodes, most important first.
        obstacles: The nodes that are not candidates, in row order. Empty if preemption was not attempted.
        cascade: What happens to the victims, or None if no node is nominated.
    """

    decision: Decision
    charges: Mapping[int, tuple[Charge, ...]]
    obstacles: tuple[Obstacle, ...]
    cascade: Cascade | None

    @property
    def of_group(self) -> bool:
        """Whether the victims are preempted for a whole pod group."""
        return self.decision.group is not None and self.decision.group.evicts


def study(session: Session, decision: Decision) -> PreemptionStudy:
    """Analyze a decision. The cluster must not have changed since, and is left unchanged."""
    found = decision.preemption
    if decision.group is not None and (found is None or decision.group.evicts):
        return PreemptionStudy(decision, _costs_of_group(decision, decision.group), (), None)
    if found is None or decision.outcome is not Outcome.UNSCHEDULABLE or not found.eligible:
        return PreemptionStudy(decision, {}, (), None)
    return PreemptionStudy(
        decision,
        {} if found.nominated is None else budget_costs(decision, found.nominated),
        obstacles(decision),
        None if found.nominated is None else cascade(session, decision),
    )


def budget_costs(decision: Decision, row: int) -> dict[int, tuple[Charge, ...]]:
    """Return the PDB charges for each potential victim on a node. Upstream also charges reprieved pods."""
    cluster, framework = decision.cluster, decision.framework
    assert framework is not None
    facts = framework.version.facts
    victims = by_importance(cluster, lower_pods(cluster, decision.pod, np.array([row])), facts)
    return _costs(cluster, victims, facts)


def _costs_of_group(decision: Decision, group: GroupAnswer) -> dict[int, tuple[Charge, ...]]:
    """Return the PDB charges for a group's victims on all nodes."""
    if decision.framework is None or not group.victims:
        return {}
    names, cluster, facts = set(group.victims), decision.cluster, decision.framework.version.facts
    pods = [
        pod.id for pod in cluster.pods.records if pod.full_name in names and cluster.pods.node[pod.id] >= 0
    ]
    victims = by_importance(cluster, ranked(np.array(pods), np.zeros(len(pods), np.int64)), facts)
    costs = _costs(cluster, victims, facts)
    return {pod: costs.get(pod, ()) for pod in victims.pods.tolist()}


def _costs(cluster: ClusterState, victims: Victims, facts: Facts) -> dict[int, tuple[Charge, ...]]:
    found: dict[int, list[Charge]] = defaultdict(list)
    charges = budget_charges(cluster, victims, facts)
    pods = victims.pods[charges.victim].tolist()
    columns = charges.number.tolist(), charges.used.tolist(), charges.broken.tolist()
    for pod, number, used, broken in zip(pods, *columns, strict=True):
        found[pod].append(Charge(charges.budgets[number], used, broken))
    return {pod: tuple(listed) for pod, listed in found.items()}


def obstacles(decision: Decision) -> tuple[Obstacle, ...]:
    """Explain each node that is not a preemption candidate."""
    preemption, nodes = decision.preemption, decision.cluster.nodes
    assert preemption is not None
    unfit = {obstacle.row: obstacle for obstacle in _unfit_without_victims(decision, preemption.failed)}
    result = []
    for row in [nodes.row_of[decision.pod.pod.node_name]] if decision.is_resize else range(nodes.count):
        status = preemption.failed.get(row)
        if status is not None and (status.plugin or status.code is not Code.ERROR):
            result.append(unfit.get(row) or Obstacle(row, Hindrance.NO_VICTIMS, status, (), 0))
        elif row not in preemption.candidates:
            status = decision.status_of(row)
            if status is not None and status.code is Code.UNRESOLVABLE:
                details = tuple(
                    detail for detail in decision.details_of(row) if detail.plugin == status.plugin
                )
                result.append(Obstacle(row, Hindrance.NOT_HELPFUL, status, details, 0))
    return tuple(result)


def _unfit_without_victims(decision: Decision, failed: Mapping[int, Status]) -> Iterator[Obstacle]:
    """Explain the nodes that a plugin rejected in the dry run, by filtering them without lower-priority pods."""
    framework, phase, cluster = decision.framework, decision.phase, decision.cluster
    index = np.array(sorted(row for row, status in failed.items() if status.plugin), np.int64)
    if not len(index) or framework is None or phase is None:
        return
    before = framework.run_filters(decision.pod, phase, Rows(cluster, index), every=True)
    rejected = {plugin.name: v.codes for plugin, v in before.verdicts if v.codes is not None}
    victims = lower_pods(cluster, decision.pod, index)
    emptied = framework.hypothetical(phase, cluster, index)
    for pods in victims.by_rank(len(index)):
        framework.change(phase, emptied, pods, -1)
    after = framework.run_filters(decision.pod, phase, emptied)
    lower = np.bincount(victims.rows, minlength=len(index)).tolist()
    for at, row in enumerate(index.tolist()):
        status, hindrance, details = failed[row], Hindrance.STILL_UNFIT, list[Detail]()
        for plugin, verdicts in after.verdicts:
            if plugin.name == status.plugin and verdicts.codes is not None and verdicts.codes[at]:
                if plugin.name not in rejected or not rejected[plugin.name][at]:
                    hindrance = Hindrance.UNFIT_BY_EVICTION
                # Only node-local plugins give details for hypothetical nodes. One without state has failed.
                if not plugin.spec.has_row_state and plugin.name in phase.states:
                    details += plugin.details(phase.states[plugin.name], emptied, at)
        yield Obstacle(row, hindrance, status, tuple(details), lower[at])
