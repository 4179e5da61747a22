"""The runner: PreFilter and Filter of one profile, over real or hypothetical rows."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
from msgspec import Struct, field

from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.node_rows import HypotheticalRows, Rows
from kschedctl.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.scheduler.framework.filter_phase import FilterPhase, NominatedPodRejections
from kschedctl.scheduler.framework.nominated_pods import NominatedPods, find_nominated_pods
from kschedctl.scheduler.framework.plugin import MISSING_STATE, AnyPlugin, PluginContext
from kschedctl.scheduler.framework.plugin_spec import Reads
from kschedctl.scheduler.framework.status import Code, Status
from kschedctl.scheduler.framework.verdicts import Verdicts
from kschedctl.scheduler.framework.versions import GroupCycle

if TYPE_CHECKING:
    from kschedctl.scheduler.cache.pod_table import PodRecord
    from kschedctl.scheduler.cache.state import ClusterState
    from kschedctl.scheduler.framework.configuration.profile import Profile
    from kschedctl.scheduler.framework.versions import FeatureGates, Version


class PreFilterPhase(Struct):
    """The combined PreFilter result for one pod.

    Attributes:
        states: The state of each plugin whose PreFilter ran, by name.
        skipped: Plugins whose Filter is skipped for this pod.
        status: The pod's rejection or error, if any.
        nodes: The only nodes to evaluate, or None for all.
        narrowed_by: The plugins that restricted the node set.
    """

    states: dict[str, Any] = field(default_factory=dict)
    skipped: set[str] = field(default_factory=set)
    status: Status | None = None
    nodes: frozenset[str] | None = None
    narrowed_by: set[str] = field(default_factory=set)


class Framework:
    """Runs the plugins of one profile and merges their results.

    Args:
        profile: Ordered plugins, weights and arguments.
        registry: The available plugins by name.
        version: The kube-scheduler version to follow.
        gates: Its feature gates.

    Attributes:
        preempts_pod_groups: Whether preemption applies group rules to victims that belong to pod groups.
        can_reuse_failures: Whether a failure can be reused for equivalent pods while the cluster is
            unchanged. False if an out-of-tree plugin declares `Reads.ANYTHING`.
        post_filter_reads_more_fields: Whether PostFilter may read pod fields that the filters do not.
        has_only_in_tree_plugins: Whether all plugins are in-tree.
        queues_resizes: Whether bound pods with a deferred resize enter the scheduling queue.
    """

    def __init__(
        self,
        profile: Profile,
        registry: Mapping[str, type[AnyPlugin]],
        version: Version,
        gates: FeatureGates,
    ) -> None:
        self.profile = profile
        self.version = version
        self.preempts_pod_groups = gates.group_cycle is GroupCycle.OF_GROUPS
        self._resize_preemption_enabled = gates.enabled("InPlacePodVerticalScalingSchedulerPreemption")
        names = dict.fromkeys(name for point in ExtensionPoint for name in profile.plugins(point))
        self._plugins = {
            name: _class_to_instantiate(registry[name])(
                PluginContext(version.facts, gates, profile.args(name), profile.enabled_points(name))
            )
            for name in names
            if name in registry
        }
        self.can_reuse_failures = not any(
            plugin.spec.reads is Reads.ANYTHING and _is_out_of_tree(type(plugin)) for plugin in self.plugins
        )
        self.has_only_in_tree_plugins = not any(_is_out_of_tree(type(plugin)) for plugin in self.plugins)
        self._plugins_by_point = {point: self._collect_plugins(point) for point in ExtensionPoint}
        self.post_filter_reads_more_fields = self.preempts_pod_groups or any(
            _is_out_of_tree(type(plugin)) for plugin in self.plugins_at(ExtensionPoint.POST_FILTER)
        )
        self._pre_filter_plugin_names = {plugin.name for plugin in self.plugins_at(ExtensionPoint.PRE_FILTER)}
        self._evaluates_resizes = self._resize_preemption_enabled and version.facts.resizes_are_queued
        points = profile.enabled_points("DeferredPodScheduling")
        self.queues_resizes = self._evaluates_resizes and points >= {
            ExtensionPoint.FILTER,
            ExtensionPoint.BIND,
        }

    def is_resize(self, pod: PodRecord) -> bool:
        """Return whether a cycle for this pod evaluates a deferred resize on its node instead of placing it."""
        return self._evaluates_resizes and pod.pod.is_resize_deferred

    def _collect_plugins(self, point: ExtensionPoint) -> tuple[AnyPlugin, ...]:
        return tuple(self._plugins[n] for n in self.profile.plugins(point) if n in self._plugins)

    def plugins_at(self, point: ExtensionPoint) -> tuple[AnyPlugin, ...]:
        """Return the plugins of an extension point, in order."""
        return self._plugins_by_point[point]

    @property
    def plugins(self) -> Iterable[AnyPlugin]:
        """All plugins of the profile."""
        return self._plugins.values()

    def plugin(self, name: str) -> AnyPlugin:
        """Return a plugin of the profile by name."""
        return self._plugins[name]

    def has_plugin(self, name: str) -> bool:
        """Return whether the profile has a plugin at any of its points."""
        return name in self._plugins

    def runs_plugin_at(self, name: str, point: ExtensionPoint) -> bool:
        """Return whether the profile has a plugin at an extension point."""
        return name in self.profile.plugins(point)

    def pre_enqueue(self, pod: PodRecord, cluster: ClusterState) -> str | None:
        """Return the text of the first plugin that keeps the pod out of the queue."""
        for plugin in self.plugins_at(ExtensionPoint.PRE_ENQUEUE):
            if text := plugin.pre_enqueue(pod, cluster):
                return text
        return None

    def run_pre_filter_plugins(self, pod: PodRecord, cluster: ClusterState) -> PreFilterPhase:
        """Run every plugin's PreFilter and merge the results (upstream `RunPreFilterPlugins`)."""
        phase = PreFilterPhase()
        is_deferred_resize = self._resize_preemption_enabled and pod.pod.is_resize_deferred
        if is_deferred_resize and self._evaluates_resizes:
            phase.skipped = {plugin.name for plugin in self.plugins if not plugin.spec.judges_deferred_pods}
        for plugin in self.plugins_at(ExtensionPoint.PRE_FILTER):
            if is_deferred_resize and not plugin.spec.judges_deferred_pods:
                phase.states[plugin.name] = None
                phase.skipped.add(plugin.name)
                continue
            result = plugin.pre_filter(pod, cluster)
            phase.states[plugin.name] = result.state
            if result.status is not None:
                status = Status(result.status.code, result.status.reasons, plugin.name)
                if status.code is Code.ERROR:
                    text = f'running PreFilter plugin "{plugin.name}": {status.message}'
                    phase.status = Status(Code.ERROR, (text,), plugin.name)
                    return phase
                phase.status = status
                # After plain Unschedulable, upstream goes on: preemption needs every plugin's state.
                if status.code is Code.UNRESOLVABLE:
                    return phase
                continue
            if result.skip:
                phase.skipped.add(plugin.name)
                continue
            if result.nodes is not None:
                phase.narrowed_by.add(plugin.name)
                phase.nodes = result.nodes if phase.nodes is None else phase.nodes & result.nodes
                if not phase.nodes:
                    phase.status = Status(Code.UNRESOLVABLE, (_no_nodes_left_message(phase.narrowed_by),))
                    return phase
        return phase

    def run_filter_plugins(
        self,
        pod: PodRecord,
        phase: PreFilterPhase,
        rows: Rows,
        *,
        row_mask: Mask | None = None,
        run_all: bool = False,
        skip_node_filters: bool = False,
    ) -> FilterPhase:
        """Run the Filter plugins.

        Args:
            pod: The pod being scheduled.
            phase: The PreFilter result.
            rows: Real or hypothetical rows.
            row_mask: bool (R,), the rows to evaluate, or None for all.
            run_all: Run every plugin on every row, for reports, instead of stopping at a row's first failure.
            skip_node_filters: Skip node-only filters, because the rows passed them before pods were added or removed.
        """
        undecided = np.ones(len(rows), bool) if row_mask is None else row_mask.copy()
        result = FilterPhase(rows, undecided.copy())
        for plugin in self.plugins_at(ExtensionPoint.FILTER):
            if plugin.name in phase.skipped or (skip_node_filters and plugin.spec.reads is Reads.NODES):
                continue
            rows.wanted = row_mask if run_all else undecided
            rows.undecided = undecided
            if self.can_run_filter(plugin):
                verdicts = plugin.filter(self.filter_state(plugin, pod, phase, rows.cluster), rows)
            else:  # enabling Filter does not enable PreFilter
                text = plugin.spec.filter_state_missing or ""
                verdicts = Verdicts.reject(np.ones(len(rows), bool), Code.ERROR, text)
            if verdicts.codes is not None:
                result.merge(plugin, verdicts, undecided)
                if not run_all and not np.count_nonzero(undecided):
                    break
        return result

    def filter_cache_key(
        self, pod: PodRecord, phase: PreFilterPhase, cluster: ClusterState, reads: Collection[Reads]
    ) -> Hashable | None:
        """Return a key of the pod's active filters and states. Pods with equal keys get equal verdicts.

        `reads` lists what those filters may depend on. If it omits NODES, node-only filters are left out of
        the key.

        Returns:
            None if a filter depends on anything else or has an unhashable state.
        """
        key_parts: list[Hashable] = [self, pod.priority]
        for plugin in self.plugins_at(ExtensionPoint.FILTER):
            plugin_reads = plugin.spec.reads
            if plugin.name in phase.skipped or (plugin_reads is Reads.NODES and plugin_reads not in reads):
                continue
            if plugin_reads not in reads or not self.can_run_filter(plugin):
                return None
            key_parts += (plugin, self.filter_state(plugin, pod, phase, cluster))
        key = tuple(key_parts)
        try:
            hash(key)
        except TypeError:
            return None
        return key

    def can_run_filter(self, plugin: AnyPlugin) -> bool:
        """Return whether Filter can work: its PreFilter is in the profile, or not needed."""
        return plugin.name in self._pre_filter_plugin_names or plugin.spec.filter_state_missing is None

    def filter_state(
        self, plugin: AnyPlugin, pod: PodRecord, phase: PreFilterPhase, cluster: ClusterState
    ) -> Any:
        """Return the state for Filter; made here for a plugin that has no PreFilter in the profile."""
        if plugin.name not in phase.states:
            phase.states[plugin.name] = plugin.pre_filter(pod, cluster).state
        return phase.states[plugin.name]

    def hypothetical_rows(
        self, phase: PreFilterPhase, cluster: ClusterState, index: Ints
    ) -> HypotheticalRows:
        """Return the rows for what-ifs, with the row states of the plugins that have hooks and were not skipped."""
        rows = HypotheticalRows(cluster, index)
        for plugin in self._plugins_with_row_state(phase):
            rows.row_states[plugin.name] = plugin.row_state(phase.states[plugin.name], rows)
        return rows

    def add_or_remove_pods(
        self, phase: PreFilterPhase, rows: HypotheticalRows, pods: Ints, sign: int
    ) -> None:
        """Add (+1) or remove (-1) one pod per row, int64 (R,), -1 for none: columns first, then the hooks.

        If `has_additive_row_states` is true, a `sign` above 1 adds that many copies.
        """
        rows.change(pods, sign)
        for plugin in self._plugins_with_row_state(phase):
            plugin.change(phase.states[plugin.name], rows.row_states[plugin.name], rows, pods, sign)

    def has_additive_row_states(self, phase: PreFilterPhase) -> bool:
        """Return whether all row states are sums over pods, so that n copies can be added in one step."""
        return all(
            plugin.spec.reads is Reads.PODS and not _is_out_of_tree(type(plugin))
            for plugin in self._plugins_with_row_state(phase)
        )

    def tracks_pod_changes(self, plugin: AnyPlugin, phase: PreFilterPhase) -> bool:
        """Return whether a plugin tracks the pods added to and removed from hypothetical rows."""
        return plugin in self._plugins_with_row_state(phase)

    def _plugins_with_row_state(self, phase: PreFilterPhase) -> list[AnyPlugin]:
        return [
            plugin
            for plugin in self.plugins_at(ExtensionPoint.PRE_FILTER)
            if plugin.spec.has_row_state and plugin.name in phase.states and plugin.name not in phase.skipped
        ]

    def run_filter_plugins_with_nominated_pods(
        self,
        pod: PodRecord,
        phase: PreFilterPhase,
        rows: Rows,
        *,
        row_mask: Mask | None = None,
        run_all: bool = False,
    ) -> FilterPhase:
        """Filter with and without nominated pods (upstream `RunFilterPluginsWithNominatedPods`).

        A row with nominated pods of equal or higher priority must pass both. Other rows need only the plain
        pass.
        """
        result = self.run_filter_plugins(pod, phase, rows, row_mask=row_mask, run_all=run_all)
        rejections = self.nominated_pod_rejections(pod, phase, rows, row_mask=row_mask)
        if rejections is not None:
            result.apply_nominated_rejections(rejections)
        return result

    def nominated_pod_rejections(
        self, pod: PodRecord, phase: PreFilterPhase, rows: Rows, *, row_mask: Mask | None = None
    ) -> NominatedPodRejections | None:
        """Return the rows that reject the pod once their nominated pods are added, or None if there are none.

        `row_mask`, bool (R,), restricts the rows to evaluate.
        """
        if not rows.cluster.nominations or not len(nominated := find_nominated_pods(pod, rows, row_mask)):
            return None
        if isinstance(rows, HypotheticalRows):
            nominated_rows = rows.take(nominated.positions)
        else:
            nominated_rows = self.hypothetical_rows(phase, rows.cluster, rows.index[nominated.positions])
        self._add_nominated_pods(phase, nominated_rows, nominated)
        filters = self.run_filter_plugins(pod, phase, nominated_rows)
        rejected = np.flatnonzero(filters.codes)
        return (
            NominatedPodRejections(nominated.positions[rejected], filters, rejected, nominated.pods)
            if len(rejected)
            else None
        )

    def append_rows_with_nominated_pods(
        self, pod: PodRecord, phase: PreFilterPhase, rows: HypotheticalRows
    ) -> tuple[HypotheticalRows, Ints]:
        """Append a copy of each row that has rivals, with the rivals added.

        One filter run then covers both passes: a row is feasible if it and its copy both pass.

        Returns:
            The extended rows, and the position of each copy's original, int64 (k,).
        """
        nominated = find_nominated_pods(pod, rows)
        extended_rows = rows.take(np.append(np.arange(len(rows)), nominated.positions))
        self._add_nominated_pods(phase, extended_rows, nominated)
        return extended_rows, nominated.positions

    def _add_nominated_pods(
        self, phase: PreFilterPhase, rows: HypotheticalRows, nominated: NominatedPods
    ) -> None:
        """Add the nominated pods to the last `len(nominated)` rows."""
        no_pods = np.full(len(rows) - len(nominated), -1, np.int64)
        for pods in nominated.pods:
            self.add_or_remove_pods(phase, rows, np.append(no_pods, pods), 1)
        rows.pod_count[len(no_pods) :] += nominated.in_flight_counts


def _class_to_instantiate(plugin: type[AnyPlugin]) -> type[AnyPlugin]:
    """Return the class to instantiate, wrapped with `guarded_plugin_class` if the plugin is out-of-tree."""
    if not _is_out_of_tree(plugin):
        return plugin
    from kschedctl.scheduler.framework.plugin_guard import guarded_plugin_class

    return guarded_plugin_class(plugin)


def _is_out_of_tree(plugin: type[AnyPlugin]) -> bool:
    return not plugin.__module__.startswith("kschedctl.")


def _no_nodes_left_message(narrowed_by: set[str]) -> str:
    if len(narrowed_by) == 1:
        return f"node(s) didn't satisfy plugin {next(iter(narrowed_by))}"
    return f"node(s) didn't satisfy plugin(s) [{' '.join(sorted(narrowed_by))}] simultaneously"


def state_or_missing(phase: PreFilterPhase, name: str) -> Any:
    """Return the PreFilter state of a plugin, or MISSING if its PreFilter was not run."""
    return phase.states.get(name, MISSING_STATE)
