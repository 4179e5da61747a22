"""The state shared by the steps of a pod group's scheduling cycle."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property, partial
from typing import Any

import numpy as np
import numpy.typing as npt
from msgspec import Struct, field

from kschedctl.cluster.group_members import GroupKey, GroupMembers
from kschedctl.cluster.journal import Mark
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.placement import GroupScope
from kschedctl.framework.runtime import Framework
from kschedctl.framework.versions import Facts, GroupCycle
from kschedctl.gangs.decision import GroupCondition
from kschedctl.gangs.group import Group
from kschedctl.gangs.status import UNSCHEDULABLE
from kschedctl.objects.groups import PodGroup
from kschedctl.plugins.gang_scheduling import GangScheduling
from kschedctl.scheduling.cycle import Scheduler
from kschedctl.scheduling.decision import Decision

Inspect = Callable[[Decision], Any]


class GroupContext(Struct, frozen=True, eq=False, dict=True):
    """The context of one pod group cycle.

    Attributes:
        scheduler: The configuration and its options.
        framework: The profile of the group's pods.
        cluster: The cluster. Each step undoes its own changes.
        conditions: The group conditions written by earlier cycles.
        inspect: Called with the decision for each unschedulable member, before the cluster changes.
        node_ranks: Returns the rank of each node for the next member, int64 (N,). Set only during preemption.
    """

    scheduler: Scheduler
    framework: Framework
    cluster: ClusterState
    conditions: Mapping[GroupKey, GroupCondition] = field(default_factory=dict)
    inspect: Inspect | None = None
    node_ranks: Callable[[], npt.NDArray[np.int64]] | None = None

    def condition(self, group: PodGroup) -> GroupCondition | None:
        """Return a group's current scheduling condition, from an earlier cycle or from its status."""
        written = self.conditions.get((group.namespace, group.name))
        if written is not None:
            return written
        stated = next((c for c in group.status.conditions if c.type == self.facts.group_condition), None)
        return None if stated is None else GroupCondition(stated.status, stated.reason, stated.message)

    @property
    def facts(self) -> Facts:
        """Version-specific behavior."""
        return self.scheduler.configuration.version.facts

    def enabled(self, gate: str) -> bool:
        """Return whether a feature gate is on."""
        return self.scheduler.configuration.gates.enabled(gate)

    @property
    def may_preempt(self) -> bool:
        """Whether preemption is enabled for pod groups."""
        return self.scheduler.options.preemption

    @property
    def gangs(self) -> bool:
        """Whether the profile enables GangScheduling, which enforces minCount."""
        if ExtensionPoint.PLACEMENT_FEASIBLE in self.facts.unknown_points:
            return self.framework.has(GangScheduling.spec.name)
        return self.framework.runs(GangScheduling.spec.name, ExtensionPoint.PLACEMENT_FEASIBLE)

    @property
    def failure_prefix(self) -> str:
        """The text that precedes the reasons of a group that does not fit."""
        return "" if self.facts.groups.failures_name_the_parent else UNSCHEDULABLE

    @property
    def tests_feasibility(self) -> bool:
        """Whether a group fails as soon as minCount is unreachable, and preempts as a unit (1.37)."""
        return self.facts.group_cycle is GroupCycle.OF_GROUPS

    @property
    def by_placement(self) -> bool:
        """Whether groups are tried in one topology domain at a time."""
        return self.enabled("TopologyAwareWorkloadScheduling")

    def scheduled(self, group: GroupKey) -> int:
        """Return how many members are on a node, in this trial or before."""
        return len(GroupMembers.of(self.cluster).scheduled(group))

    def scope_of(self, group: Group) -> GroupScope:
        """Return the view of a group that plugins receive."""
        records, members = self.cluster.pods.records, GroupMembers.of(self.cluster)
        scheduled = [records[pod] for leaf in group.leaves() for pod in members.scheduled(leaf.key)]
        claims = group.spec_of.spec.resource_claims if isinstance(group.spec_of, PodGroup) else ()
        return GroupScope(group.key, group.topology_key, scheduled, group.is_composite, claims)

    def node_name(self, row: int) -> str:
        """Return the name of a node."""
        return self.cluster.nodes.names[row]

    def take_back(self, mark: Mark) -> None:
        """Undo all changes since `mark`, except the start index of the next node search."""
        start = self.cluster.next_start
        self.cluster.undo_to(mark)
        self.cluster.advance_start(start - self.cluster.next_start)

    def overlook(self, pod: PodRecord) -> None:
        """Hide a newly placed member's affinity terms if its node is not in `listed`, as 1.36 does."""
        terms, unlisted = pod.pod_class.terms, self.cluster.unlisted
        row = int(self.cluster.pods.node[pod.id])
        for has, listed, overlooked in (
            (terms.has_affinity, self.listed[0], unlisted.terms),
            (bool(terms.required_anti), self.listed[1], unlisted.anti),
        ):
            if has and row not in listed:
                overlooked.add(pod.id)
                self.cluster.journal.record(partial(overlooked.discard, pod.id))

    def note_lists(self) -> None:
        """Capture `listed` before any member is placed."""
        _ = self.listed

    @cached_property
    def listed(self) -> tuple[frozenset[int], frozenset[int]]:
        """The rows with affinity pods and the rows with required anti-affinity pods, at the start of the cycle."""
        table = self.cluster.pods
        found: tuple[set[int], set[int]] = (set(), set())
        wanted = {
            pod_class.index: bool(pod_class.terms.required_anti) for pod_class in table.classes.with_affinity
        }
        for pod in np.flatnonzero((table.node >= 0) & np.isin(table.pod_class, list(wanted))).tolist():
            row = int(table.node[pod])
            found[0].add(row)
            if wanted[int(table.pod_class[pod])]:
                found[1].add(row)
        return frozenset(found[0]), frozenset(found[1])

    @contextmanager
    def in_flight(self, pods: Iterable[PodRecord]) -> Iterator[None]:
        """Mark pods as in flight for the duration of a cycle."""
        self.cluster.in_flight = frozenset(pod.id for pod in pods)
        try:
            yield
        finally:
            self.cluster.in_flight = frozenset()

    @contextmanager
    def trial(self, *, searches: bool = True) -> Iterator[None]:
        """Undo all changes on exit. With `searches`, keep the advanced start index of the node search."""
        mark = self.cluster.mark()
        try:
            yield
        finally:
            if searches:
                self.take_back(mark)
            else:
                self.cluster.undo_to(mark)
