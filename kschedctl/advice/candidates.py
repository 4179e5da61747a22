"""Combine the candidates for each failed filter into candidates for the pod."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import islice
from typing import Final

import numpy as np

from kschedctl.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.causes.nodes.idle_node_fixes import idle_node_fixes
from kschedctl.causes.nodes.node_affinity_fixes import node_affinity_fixes
from kschedctl.causes.nodes.taint_fixes import node_name_fixes, taint_fixes, uncordon_fixes
from kschedctl.causes.pods.host_port_fixes import host_port_fixes
from kschedctl.causes.pods.pod_affinity_fixes import pod_affinity_fixes
from kschedctl.causes.pods.pod_setting_fixes import priority_fixes, profile_fixes, scheduling_gate_fixes
from kschedctl.causes.pods.spread_fixes import spread_fixes
from kschedctl.causes.pools.new_node_fixes import new_node_fixes
from kschedctl.causes.resources.device_fixes import device_fixes
from kschedctl.causes.resources.eviction_fixes import eviction_fixes
from kschedctl.causes.resources.request_fixes import resource_fixes
from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.costs import COSTS, cheapest_first
from kschedctl.causes.steps.edits import ObjectPatch, PodPatch
from kschedctl.causes.steps.kinds import Risk
from kschedctl.causes.steps.step import highest_risk
from kschedctl.causes.volumes.attach_limit_fixes import attach_limit_fixes
from kschedctl.causes.volumes.pvc_fixes import pvc_fixes
from kschedctl.scheduler.cache.arrays import Ints

_FixGenerator = Callable[[FixContext, Ints], Iterator[CandidateSteps]]


def _as_single_steps(fix_generator: Callable[[FixContext, Ints], Iterator[CandidateStep]]) -> _FixGenerator:
    """Wrap a generator of single changes."""
    return lambda context, node_rows: ((step,) for step in fix_generator(context, node_rows))


_GENERATOR_BY_PLUGIN: Final[Mapping[str, _FixGenerator]] = {
    "NodeName": _as_single_steps(node_name_fixes),
    "NodeUnschedulable": uncordon_fixes,
    "TaintToleration": taint_fixes,
    "NodeAffinity": node_affinity_fixes,
    "NodeResourcesFit": resource_fixes,
    "NodePorts": _as_single_steps(host_port_fixes),
    "PodTopologySpread": _as_single_steps(spread_fixes),
    "InterPodAffinity": pod_affinity_fixes,
    "VolumeBinding": pvc_fixes,
    "VolumeZone": pvc_fixes,
    "VolumeRestrictions": pvc_fixes,
    "NodeVolumeLimits": attach_limit_fixes,
    "DynamicResources": _as_single_steps(device_fixes),
}
"""The candidate generator for each filter plugin, apart from evictions."""

_MAX_NODE_GROUPS: Final = 6
_MAX_CANDIDATES: Final = 48
"""Candidates per filter."""
_MAX_COMBINATIONS: Final = 60
"""Combinations per group of nodes that fail the same filters."""
_MAX_RAW_COMBINATIONS: Final = 4 * _MAX_COMBINATIONS
"""The same limit before inconsistent combinations are dropped."""


class CandidateGenerator:
    """Generates unverified candidates for a pod. None of them reopens a `closed_nodes` node."""

    def __init__(
        self,
        context: FixContext,
        costs: Mapping[str, float] = COSTS,
        closed_nodes: frozenset[str] = frozenset(),
        *,
        limits: SearchLimits = DEFAULT_LIMITS,
    ) -> None:
        self._limits = limits
        self._fix_context = context
        self._cost_by_fix_kind = costs
        self._closed_nodes = closed_nodes

    def for_any_node(self) -> Iterator[CandidateSteps]:
        """Yield candidates for any node."""
        if self._fix_context.record.pod.spec.scheduling_gates:
            yield from ((step,) for step in scheduling_gate_fixes(self._fix_context))
            return
        yield from self._distinct_allowed_fixes(self._all_candidates())

    def for_node(self, node_row: int) -> Iterator[CandidateSteps]:
        """Yield candidates for one node."""
        failed_plugins = [
            plugin_name
            for plugin_name, rejected_mask in self._fix_context.rejected_by_plugin.items()
            if rejected_mask[node_row]
        ]
        candidates = islice(
            self._candidates_for_nodes(frozenset(failed_plugins), np.array([node_row])), _MAX_COMBINATIONS
        )
        yield from self._distinct_allowed_fixes(candidates)

    def _distinct_allowed_fixes(self, candidates: Iterator[CandidateSteps]) -> Iterator[CandidateSteps]:
        """Drop duplicates, and candidates that reopen a closed node."""
        seen_step_texts: set[tuple[str, ...]] = set()
        for fix_steps in candidates:
            step_texts = tuple(step.text for step in fix_steps)
            patched_objects = (
                edit.target for step in fix_steps for edit in step.edits if isinstance(edit, ObjectPatch)
            )
            if step_texts not in seen_step_texts and not any(
                patched_object.kind == "Node" and patched_object.name in self._closed_nodes
                for patched_object in patched_objects
            ):
                seen_step_texts.add(step_texts)
                yield fix_steps

    def _all_candidates(self) -> Iterator[CandidateSteps]:
        context = self._fix_context
        yield from filter(None, [*((step,) for step in context.typo_steps()), context.typo_steps()])
        node_groups = list(islice(context.nodes_by_failed_filters(), 64))
        for plugin_names, node_rows in node_groups[:_MAX_NODE_GROUPS]:
            yield from islice(self._candidates_for_nodes(plugin_names, node_rows), _MAX_COMBINATIONS)
        for plugin_names, node_rows in node_groups[_MAX_NODE_GROUPS:]:
            if plugin_names <= context.pod_dependent_plugins:
                yield from self._eviction_candidates(plugin_names, node_rows, 6)
                break
        for candidates in (
            idle_node_fixes(context),
            new_node_fixes(context, self._closed_nodes),
            priority_fixes(context),
            profile_fixes(context),
        ):
            yield from ((step,) for step in candidates)

    def _candidates_for_nodes(self, plugin_names: frozenset[str], node_rows: Ints) -> Iterator[CandidateSteps]:
        """Yield candidates for nodes that fail exactly these filters, cheapest first."""
        node_generators = _generators_for(plugin_names - self._fix_context.pod_dependent_plugins)
        pod_plugins = sorted(plugin_names & self._fix_context.pod_dependent_plugins)
        pod_generators = [
            fix_generator for fix_generator in _generators_for(pod_plugins) if fix_generator not in node_generators
        ]
        strategies = [self._candidates_per_filter([*pod_generators, *node_generators], node_rows)]
        if pod_plugins:
            strategies.append(
                [
                    self._eviction_candidates(pod_plugins, node_rows, 10),
                    *self._candidates_per_filter(node_generators, node_rows),
                ]
            )
        for strategy in strategies:
            for fix_steps in islice(cheapest_first(strategy, self._cost_by_fix_kind), _MAX_RAW_COMBINATIONS):
                if (combined_steps := _consistent_steps(fix_steps)) is not None:
                    yield combined_steps

    def _eviction_candidates(
        self, plugin_names: Collection[str], node_rows: Ints, max_fixes: int
    ) -> list[CandidateSteps]:
        fix_steps = eviction_fixes(
            self._fix_context,
            node_rows,
            plugin_names,
            allow_evictions=self._limits.allow_evictions,
            allow_scale_down=self._limits.allow_disruptive,
        )
        return [(step,) for step in islice(fix_steps, max_fixes)]

    def _candidates_per_filter(
        self, generators: Collection[_FixGenerator], node_rows: Ints
    ) -> list[list[CandidateSteps]]:
        """List the candidates per filter. A PVC change may also resolve an attach limit."""
        candidates_by_generator = {
            fix_generator: list(islice(fix_generator(self._fix_context, node_rows), _MAX_CANDIDATES))
            for fix_generator in generators
        }
        if not self._limits.allow_disruptive:
            candidates_by_generator = {
                fix_generator: [
                    candidate
                    for candidate in generator_candidates
                    if candidate and highest_risk(candidate) < Risk.DISRUPTIVE
                ]
                for fix_generator, generator_candidates in candidates_by_generator.items()
            }
        if pvc_fixes in candidates_by_generator and attach_limit_fixes in candidates_by_generator:
            candidates_by_generator[attach_limit_fixes].append(())
        return list(candidates_by_generator.values())


def _generators_for(plugin_names: Collection[str]) -> list[_FixGenerator]:
    """Return the distinct generators for some plugins."""
    return list(dict.fromkeys(_GENERATOR_BY_PLUGIN.get(plugin, _no_fixes) for plugin in sorted(plugin_names)))


def _no_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Yield no candidates for an unknown plugin."""
    return iter(())


def _consistent_steps(fix_steps: CandidateSteps) -> CandidateSteps | None:
    """Deduplicate a combination, or return None if its changes target different nodes."""
    node_rows = {step.node_row for step in fix_steps if step.node_row is not None}
    if len(node_rows) > 1 or not fix_steps:
        return None
    step_by_text = {step.text: step for step in fix_steps}
    return tuple(
        sorted(step_by_text.values(), key=lambda step: not any(isinstance(edit, PodPatch) for edit in step.edits))
    )
