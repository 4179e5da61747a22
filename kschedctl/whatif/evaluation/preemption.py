"""Analyze a preemption decision: PDB charges, rejected nodes and what happens to the victims."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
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
    preemption, cluster = decision.preemption, decision.cluster
    assert preemption is not None
    emptied = _when_emptied(decision, [row for row, status in preemption.failed.items() if status.plugin])
    found = []
    for row in (
        [cluster.nodes.row_of[decision.pod.pod.node_name]]
        if decision.is_resize
        else range(cluster.nodes.count)
    ):
        tried = preemption.failed.get(row)
        if tried is not None and (tried.plugin or tried.code is not Code.ERROR):
            known = emptied.get(row)
            if known is None:
                found.append(Obstacle(row, Hindrance.NO_VICTIMS, tried, (), 0))
                continue
            hurts = tried.plugin in known.passed_before
            hindrance = Hindrance.UNFIT_BY_EVICTION if hurts else Hindrance.STILL_UNFIT
            found.append(Obstacle(row, hindrance, tried, _of(tried, known.details), known.lower))
        elif row not in preemption.candidates:
            status = decision.status_of(row)
            if status is not None and status.code is Code.UNRESOLVABLE:
                details = _of(status, decision.details_of(row))
                found.append(Obstacle(row, Hindrance.NOT_HELPFUL, status, details, 0))
    return tuple(found)


def _of(status: Status, details: Sequence[Detail]) -> tuple[Detail, ...]:
    return tuple(detail for detail in details if detail.plugin == status.plugin)


class _Emptied(Struct, frozen=True):
    """The filter result for a node without its lower-priority pods.

    Attributes:
        details: Failure details from node-local plugins. Other plugins give details only for real nodes.
        passed_before: The plugins that fail only after those pods are removed.
        lower: The number of removed pods.
    """

    details: tuple[Detail, ...]
    passed_before: frozenset[str]
    lower: int


def _when_emptied(decision: Decision, rows: Sequence[int]) -> dict[int, _Emptied]:
    """Filter some nodes again without their lower-priority pods."""
    framework, phase, cluster = decision.framework, decision.phase, decision.cluster
    if not rows or framework is None or phase is None:
        return {}
    index = np.array(sorted(rows), np.int64)
    before = framework.run_filters(decision.pod, phase, Rows(cluster, index), every=True)
    rejected = {plugin.name: v.codes for plugin, v in before.verdicts if v.codes is not None}
    victims = lower_pods(cluster, decision.pod, index)
    world = framework.hypothetical(phase, cluster, index)
    for pods in victims.by_rank(len(index)):
        framework.change(phase, world, pods, -1)
    filters = framework.run_filters(decision.pod, phase, world)
    lower = np.bincount(victims.rows, minlength=len(index)).tolist()
    found = {}
    for at, row in enumerate(index.tolist()):
        here = [plugin for plugin, v in filters.verdicts if v.codes is not None and v.codes[at]]
        found[row] = _Emptied(
            tuple(
                detail
                for plugin in here
                # a plugin without state has failed
                if not plugin.spec.has_row_state and plugin.name in phase.states
                for detail in plugin.details(phase.states[plugin.name], world, at)
            ),
            frozenset(p.name for p in here if p.name not in rejected or not rejected[p.name][at]),
            lower[at],
        )
    return found
