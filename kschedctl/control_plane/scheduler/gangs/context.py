"""The state shared by the steps of a pod group's scheduling cycle."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cached_property, partial
from typing import Any

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupKey, GroupMembers
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cache.undo_journal import Mark
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.placement import PodGroupInfo
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.versions import GroupCycle, VersionBehavior
from kschedctl.control_plane.scheduler.gangs.decision import GroupCondition
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.status import GROUP_UNSCHEDULABLE_MESSAGE
from kschedctl.control_plane.scheduler.plugins.gang_scheduling import GangScheduling
from kschedctl.objects.pod_groups import PodGroup

DecisionInspector = Callable[[Decision], Any]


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
    inspect: DecisionInspector | None = None
    node_ranks: Callable[[], Ints] | None = None

    def condition(self, group: PodGroup) -> GroupCondition | None:
        """Return a group's current scheduling condition, from an earlier cycle or from its status."""
        cycle_condition = self.conditions.get((group.namespace, group.name))
        if cycle_condition is not None:
            return cycle_condition
        for stored in group.status.conditions:
            if stored.type == self.facts.group_condition:
                return GroupCondition(stored.status, stored.reason, stored.message)
        return None

    @property
    def facts(self) -> VersionBehavior:
        """Version-specific behavior."""
        return self.scheduler.configuration.version.facts

    def is_gate_enabled(self, gate: str) -> bool:
        """Return whether a feature gate is on."""
        return self.scheduler.configuration.gates.enabled(gate)

    @property
    def may_preempt(self) -> bool:
        """Whether preemption is enabled for pod groups."""
        return self.scheduler.options.preemption

    @property
    def enforces_min_count(self) -> bool:
        """Whether the profile enables GangScheduling, which enforces minCount."""
        if ExtensionPoint.PLACEMENT_FEASIBLE in self.facts.unknown_points:
            return self.framework.has_plugin(GangScheduling.spec.name)
        return self.framework.runs_plugin_at(GangScheduling.spec.name, ExtensionPoint.PLACEMENT_FEASIBLE)

    @property
    def failure_prefix(self) -> str:
        """The text that precedes the reasons of a group that does not fit."""
        return "" if self.facts.groups.failure_messages_name_parent else GROUP_UNSCHEDULABLE_MESSAGE

    @property
    def checks_feasibility(self) -> bool:
        """Whether a group fails as soon as minCount is unreachable, and preempts as a unit (1.37)."""
        return self.facts.group_cycle is GroupCycle.OF_GROUPS

    @property
    def is_topology_aware(self) -> bool:
        """Whether groups are tried in one topology domain at a time."""
        return self.is_gate_enabled("TopologyAwareWorkloadScheduling")

    def scheduled_count(self, group: GroupKey) -> int:
        """Return how many members are on a node, in this trial or before."""
        return len(GroupMembers.for_cluster(self.cluster).scheduled_pod_ids(group))

    def pod_group_info(self, group: QueuedGroup) -> PodGroupInfo:
        """Return the view of a group that plugins receive."""
        records = self.cluster.pods.records
        members = GroupMembers.for_cluster(self.cluster)
        scheduled_pods = [records[pod] for leaf in group.leaves() for pod in members.scheduled_pod_ids(leaf.key)]
        claims = group.api_object.spec.resource_claims if isinstance(group.api_object, PodGroup) else ()
        return PodGroupInfo(group.key, group.topology_key, scheduled_pods, group.is_composite, claims)

    def node_name(self, row: int) -> str:
        """Return the name of a node."""
        return self.cluster.nodes.names[row]

    def undo_keeping_search_start(self, undo_mark: Mark) -> None:
        """Undo all changes since `undo_mark`, except the start index of the next node search."""
        search_start = self.cluster.next_start
        self.cluster.undo_to(undo_mark)
        self.cluster.advance_start(search_start - self.cluster.next_start)

    def hide_affinity_terms(self, pod: PodRecord) -> None:
        """Hide a newly placed member's affinity terms if its node is not in `known_rows`, as 1.36 does."""
        affinity_terms = pod.pod_class.terms
        unlisted_pods = self.cluster.unlisted
        row = int(self.cluster.pods.node[pod.id])
        for has_terms, known_rows, hidden_pod_ids in (
            (affinity_terms.has_affinity, self.affinity_rows[0], unlisted_pods.with_affinity),
            (bool(affinity_terms.required_anti), self.affinity_rows[1], unlisted_pods.with_required_anti_affinity),
        ):
            if has_terms and row not in known_rows:
                hidden_pod_ids.add(pod.id)
                self.cluster.journal.record(partial(hidden_pod_ids.discard, pod.id))

    def capture_affinity_rows(self) -> None:
        """Capture `affinity_rows` before any member is placed."""
        _ = self.affinity_rows

    @cached_property
    def affinity_rows(self) -> tuple[frozenset[int], frozenset[int]]:
        """The rows with affinity pods and the rows with required anti-affinity pods, at the start of the cycle."""
        pod_table = self.cluster.pods
        rows: tuple[set[int], set[int]] = (set(), set())
        affinity_classes = pod_table.classes.with_affinity
        has_anti_by_class = {pod_class.index: bool(pod_class.terms.required_anti) for pod_class in affinity_classes}
        has_affinity = np.isin(pod_table.pod_class, list(has_anti_by_class))
        for pod in np.flatnonzero((pod_table.node >= 0) & has_affinity).tolist():
            row = int(pod_table.node[pod])
            rows[0].add(row)
            if has_anti_by_class[int(pod_table.pod_class[pod])]:
                rows[1].add(row)
        return frozenset(rows[0]), frozenset(rows[1])

    @contextmanager
    def in_flight(self, pods: Iterable[PodRecord]) -> Iterator[None]:
        """Mark pods as in flight for the duration of a cycle."""
        self.cluster.in_flight = frozenset(pod.id for pod in pods)
        try:
            yield
        finally:
            self.cluster.in_flight = frozenset()

    @contextmanager
    def trial(self, *, keep_search_start: bool = True) -> Iterator[None]:
        """Undo all changes on exit. With `keep_search_start`, keep the advanced start index of the node search."""
        undo_mark = self.cluster.mark()
        try:
            yield
        finally:
            if keep_search_start:
                self.undo_keeping_search_start(undo_mark)
            else:
                self.cluster.undo_to(undo_mark)
