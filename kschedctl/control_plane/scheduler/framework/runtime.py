"""The runner: PreFilter and Filter of one profile, over real or hypothetical rows."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import HypotheticalRows, Rows
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.filter_phase import FilterPhase, NominatedPodRejections
from kschedctl.control_plane.scheduler.framework.nominated_pods import NominatedPods, find_nominated_pods
from kschedctl.control_plane.scheduler.framework.plugin import MISSING_STATE, AnyPlugin, PluginContext
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.control_plane.scheduler.framework.versions import GroupCycle

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.control_plane.scheduler.cache.state import ClusterState
    from kschedctl.control_plane.scheduler.framework.configuration.profile import Profile
    from kschedctl.control_plane.scheduler.framework.versions import FeatureGates, Version


class PreFilterPhase(Struct):
    """The combined PreFilter result for one pod.

    Attributes:
        states: The state of each plugin whose PreFilter ran, by name.
        skipped: Plugins whose Filter is skipped for this pod.
        status: The pod's rejection or error, if any.
        nodes: The only nodes to evaluate, or None for all.
        narrowed_by: The plugins that restricted the node set.
        skipped_for_good: The skipped plugins that set `PreFilterResult.for_good`.
    """

    states: dict[str, Any] = field(default_factory=dict)
    skipped: set[str] = field(default_factory=set)
    status: Status | None = None
    nodes: frozenset[str] | None = None
    narrowed_by: set[str] = field(default_factory=set)
    skipped_for_good: tuple[str, ...] = ()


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
        self, profile: Profile, registry: Mapping[str, type[AnyPlugin]], version: Version, gates: FeatureGates
    ) -> None:
        self.profile = profile
        self.version = version
        self.preempts_pod_groups = gates.group_cycle is GroupCycle.OF_GROUPS
        self._resize_preemption_enabled = gates.enabled("InPlacePodVerticalScalingSchedulerPreemption")
        plugin_names = dict.fromkeys(plugin_name for point in ExtensionPoint for plugin_name in profile.plugins(point))
        self._plugins = {
            plugin_name: _class_to_instantiate(registry[plugin_name])(
                PluginContext(version.facts, gates, profile.args(plugin_name), profile.enabled_points(plugin_name))
            )
            for plugin_name in plugin_names
            if plugin_name in registry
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
        resize_points = profile.enabled_points("DeferredPodScheduling")
        self.queues_resizes = self._evaluates_resizes and resize_points >= {ExtensionPoint.FILTER, ExtensionPoint.BIND}

    def is_resize(self, pod: PodRecord) -> bool:
        """Return whether a cycle for this pod evaluates a deferred resize on its node instead of placing it."""
        return self._evaluates_resizes and pod.pod.is_resize_deferred

    def _collect_plugins(self, point: ExtensionPoint) -> tuple[AnyPlugin, ...]:
        return tuple(self._plugins[name] for name in self.profile.plugins(point) if name in self._plugins)

    def plugins_at(self, point: ExtensionPoint) -> tuple[AnyPlugin, ...]:
        """Return the plugins of an extension point, in order."""
        return self._plugins_by_point[point]

    @property
    def plugins(self) -> Iterable[AnyPlugin]:
        """All plugins of the profile."""
        return self._plugins.values()

    def plugin(self, plugin_name: str) -> AnyPlugin:
        """Return a plugin of the profile by name."""
        return self._plugins[plugin_name]

    def has_plugin(self, plugin_name: str) -> bool:
        """Return whether the profile has a plugin at any of its points."""
        return plugin_name in self._plugins

    def runs_plugin_at(self, plugin_name: str, point: ExtensionPoint) -> bool:
        """Return whether the profile has a plugin at an extension point."""
        return plugin_name in self.profile.plugins(point)

    def pre_enqueue(self, pod: PodRecord, cluster: ClusterState) -> str | None:
        """Return the text of the first plugin that keeps the pod out of the queue."""
        for plugin in self.plugins_at(ExtensionPoint.PRE_ENQUEUE):
            if status_message := plugin.pre_enqueue(pod, cluster):
                return status_message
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
            if (status := result.status) is not None:
                if status.code is Code.ERROR:
                    status_message = f'running PreFilter plugin "{plugin.name}": {status.message}'
                    phase.status = Status(Code.ERROR, (status_message,), plugin.name)
                    return phase
                phase.status = Status(status.code, status.reasons, plugin.name)
                # After plain Unschedulable, upstream goes on: preemption needs every plugin's state.
                if status.code is Code.UNRESOLVABLE:
                    return phase
            elif result.skip:
                phase.skipped.add(plugin.name)
                if result.for_good:
                    phase.skipped_for_good += (plugin.name,)
            elif result.nodes is not None:
                phase.narrowed_by.add(plugin.name)
                phase.nodes = result.nodes if phase.nodes is None else phase.nodes & result.nodes
                if not phase.nodes:
                    phase.status = Status(Code.UNRESOLVABLE, (_no_nodes_left_message(phase.narrowed_by),))
                    return phase
        return phase

    def run_filter_plugins(
        self,
        pod: PodRecord,
        pre_filter_phase: PreFilterPhase,
        rows: Rows,
        *,
        row_mask: Mask | None = None,
        run_all: bool = False,
        skip_node_filters: bool = False,
    ) -> FilterPhase:
        """Run the Filter plugins.

        Args:
            pod: The pod being scheduled.
            pre_filter_phase: The PreFilter result.
            rows: Real or hypothetical rows.
            row_mask: bool (R,), the rows to evaluate, or None for all.
            run_all: Run every plugin on every row, for reports, instead of stopping at a row's first failure.
            skip_node_filters: Skip node-only filters, because the rows passed them before pods were added or removed.
        """
        undecided_rows = np.ones(len(rows), bool) if row_mask is None else row_mask.copy()
        filter_phase = FilterPhase(rows, undecided_rows.copy())
        skipped = pre_filter_phase.skipped
        plugins = [plugin for plugin in self.plugins_at(ExtensionPoint.FILTER) if plugin.name not in skipped]
        if skip_node_filters:
            plugins = [plugin for plugin in plugins if plugin.spec.reads is not Reads.NODES]
        filter_phase.has_every_failure = run_all or self.has_only_in_tree_plugins
        for plugin in plugins:
            if plugin.spec.reads is Reads.ANYTHING:  # it may skip the rows that are not wanted
                filter_phase.has_every_failure = run_all
            rows.wanted = row_mask if run_all else undecided_rows
            rows.undecided = undecided_rows
            if self.can_run_filter(plugin):
                verdicts = plugin.filter(self.filter_state(plugin, pod, pre_filter_phase, rows.cluster), rows)
            else:  # enabling Filter does not enable PreFilter
                status_message = plugin.spec.filter_state_missing or ""
                verdicts = Verdicts.reject(np.ones(len(rows), bool), Code.ERROR, status_message)
            if verdicts.codes is not None:
                filter_phase.merge(plugin, verdicts, undecided_rows)
                if not run_all and not np.count_nonzero(undecided_rows):
                    filter_phase.has_every_failure &= plugin is plugins[-1]
                    break
        return filter_phase

    def filter_cache_key(
        self, pod: PodRecord, pre_filter_phase: PreFilterPhase, cluster: ClusterState, reads: Collection[Reads]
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
            if plugin.name in pre_filter_phase.skipped or (plugin_reads is Reads.NODES and plugin_reads not in reads):
                continue
            if plugin_reads not in reads or not self.can_run_filter(plugin):
                return None
            key_parts += (plugin, self.filter_state(plugin, pod, pre_filter_phase, cluster))
        cache_key = tuple(key_parts)
        try:
            hash(cache_key)
        except TypeError:
            return None
        return cache_key

    def can_run_filter(self, plugin: AnyPlugin) -> bool:
        """Return whether Filter can work: its PreFilter is in the profile, or not needed."""
        return plugin.name in self._pre_filter_plugin_names or plugin.spec.filter_state_missing is None

    def filter_state(
        self, plugin: AnyPlugin, pod: PodRecord, pre_filter_phase: PreFilterPhase, cluster: ClusterState
    ) -> Any:
        """Return the state for Filter; made here for a plugin that has no PreFilter in the profile."""
        if plugin.name not in pre_filter_phase.states:
            pre_filter_phase.states[plugin.name] = plugin.pre_filter(pod, cluster).state
        return pre_filter_phase.states[plugin.name]

    def hypothetical_rows(
        self, pre_filter_phase: PreFilterPhase, cluster: ClusterState, node_rows: Ints
    ) -> HypotheticalRows:
        """Return the rows for what-ifs, with the row states of the plugins that have hooks and were not skipped."""
        rows = HypotheticalRows(cluster, node_rows)
        for plugin in self._plugins_with_row_state(pre_filter_phase):
            rows.row_states[plugin.name] = plugin.row_state(pre_filter_phase.states[plugin.name], rows)
        return rows

    def add_or_remove_pods(
        self, pre_filter_phase: PreFilterPhase, rows: HypotheticalRows, pods: Ints, sign: int
    ) -> None:
        """Add (+1) or remove (-1) one pod per row, int64 (R,), -1 for none: columns first, then the hooks.

        If `has_additive_row_states` is true, a `sign` above 1 adds that many copies.
        """
        rows.change(pods, sign)
        for plugin in self._plugins_with_row_state(pre_filter_phase):
            plugin.change(pre_filter_phase.states[plugin.name], rows.row_states[plugin.name], rows, pods, sign)

    def has_additive_row_states(self, pre_filter_phase: PreFilterPhase) -> bool:
        """Return whether all row states are sums over pods, so that n copies can be added in one step."""
        plugins = self._plugins_with_row_state(pre_filter_phase)
        return all(plugin.spec.reads is Reads.PODS and not _is_out_of_tree(type(plugin)) for plugin in plugins)

    def tracks_pod_changes(self, plugin: AnyPlugin, pre_filter_phase: PreFilterPhase) -> bool:
        """Return whether a plugin tracks the pods added to and removed from hypothetical rows."""
        return plugin in self._plugins_with_row_state(pre_filter_phase)

    def _plugins_with_row_state(self, phase: PreFilterPhase) -> list[AnyPlugin]:
        plugins = (plugin for plugin in self.plugins_at(ExtensionPoint.PRE_FILTER) if plugin.spec.has_row_state)
        return [plugin for plugin in plugins if plugin.name in phase.states and plugin.name not in phase.skipped]

    def run_filter_plugins_with_nominated_pods(
        self,
        pod: PodRecord,
        pre_filter_phase: PreFilterPhase,
        rows: Rows,
        *,
        row_mask: Mask | None = None,
        run_all: bool = False,
    ) -> FilterPhase:
        """Filter with and without nominated pods (upstream `RunFilterPluginsWithNominatedPods`).

        A row with nominated pods of equal or higher priority must pass both. Other rows need only the plain
        pass.
        """
        filter_phase = self.run_filter_plugins(pod, pre_filter_phase, rows, row_mask=row_mask, run_all=run_all)
        rejections = self.nominated_pod_rejections(pod, pre_filter_phase, rows, row_mask=row_mask)
        if rejections is not None:
            filter_phase.apply_nominated_rejections(rejections)
        return filter_phase

    def nominated_pod_rejections(
        self, pod: PodRecord, pre_filter_phase: PreFilterPhase, rows: Rows, *, row_mask: Mask | None = None
    ) -> NominatedPodRejections | None:
        """Return the rows that reject the pod once their nominated pods are added, or None if there are none.

        `row_mask`, bool (R,), restricts the rows to evaluate.
        """
        if not rows.cluster.nominations or not len(nominated_pods := find_nominated_pods(pod, rows, row_mask)):
            return None
        positions = nominated_pods.positions
        if isinstance(rows, HypotheticalRows):
            nominated_rows = rows.take(positions)
        else:
            nominated_rows = self.hypothetical_rows(pre_filter_phase, rows.cluster, rows.index[positions])
        self._add_nominated_pods(pre_filter_phase, nominated_rows, nominated_pods)
        filters = self.run_filter_plugins(pod, pre_filter_phase, nominated_rows)
        if not len(rejected := np.flatnonzero(filters.codes)):
            return None
        return NominatedPodRejections(positions[rejected], filters, rejected, nominated_pods.pods)

    def append_rows_with_nominated_pods(
        self, pod: PodRecord, pre_filter_phase: PreFilterPhase, rows: HypotheticalRows
    ) -> tuple[HypotheticalRows, Ints]:
        """Append a copy of each row that has rivals, with the rivals added.

        One filter run then covers both passes: a row is feasible if it and its copy both pass.

        Returns:
            The extended rows, and the position of each copy's original, int64 (k,).
        """
        nominated_pods = find_nominated_pods(pod, rows)
        extended_rows = rows.take(np.append(np.arange(len(rows)), nominated_pods.positions))
        self._add_nominated_pods(pre_filter_phase, extended_rows, nominated_pods)
        return extended_rows, nominated_pods.positions

    def _add_nominated_pods(
        self, pre_filter_phase: PreFilterPhase, rows: HypotheticalRows, nominated_pods: NominatedPods
    ) -> None:
        """Add the nominated pods to the last `len(nominated)` rows."""
        no_pods = np.full(len(rows) - len(nominated_pods), -1, np.int64)
        for pods in nominated_pods.pods:
            self.add_or_remove_pods(pre_filter_phase, rows, np.append(no_pods, pods), 1)
        rows.pod_count[len(no_pods) :] += nominated_pods.in_flight_counts


def _class_to_instantiate(plugin: type[AnyPlugin]) -> type[AnyPlugin]:
    """Return the class to instantiate, wrapped with `guarded_plugin_class` if the plugin is out-of-tree."""
    if not _is_out_of_tree(plugin):
        return plugin
    from kschedctl.control_plane.scheduler.framework.plugin_guard import guarded_plugin_class

    return guarded_plugin_class(plugin)


def _is_out_of_tree(plugin: type[AnyPlugin]) -> bool:
    return not plugin.__module__.startswith("kschedctl.")


def _no_nodes_left_message(narrowed_by: set[str]) -> str:
    if len(narrowed_by) == 1:
        return f"node(s) didn't satisfy plugin {next(iter(narrowed_by))}"
    return f"node(s) didn't satisfy plugin(s) [{' '.join(sorted(narrowed_by))}] simultaneously"


def state_or_missing(pre_filter_phase: PreFilterPhase, plugin_name: str) -> Any:
    """Return the PreFilter state of a plugin, or MISSING if its PreFilter was not run."""
    return pre_filter_phase.states.get(plugin_name, MISSING_STATE)
