"""Combine the candidates for each failed filter into candidates for the pod."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import islice
from typing import Final

import numpy as np

from kschedctl.advice.costs import COSTS, cheapest_first
from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_generators.attach_limits import attach_limit_fixes
from kschedctl.advice.fix_generators.devices import device_fixes
from kschedctl.advice.fix_generators.evictions import eviction_fixes
from kschedctl.advice.fix_generators.host_ports import host_port_fixes
from kschedctl.advice.fix_generators.new_nodes import new_node_fixes
from kschedctl.advice.fix_generators.node_affinity import node_affinity_fixes
from kschedctl.advice.fix_generators.pod_affinity import pod_affinity_fixes
from kschedctl.advice.fix_generators.pod_settings import priority_fixes, profile_fixes, scheduling_gate_fixes
from kschedctl.advice.fix_generators.pvcs import pvc_fixes
from kschedctl.advice.fix_generators.resources import resource_fixes
from kschedctl.advice.fix_generators.taints import node_name_fixes, taint_fixes, uncordon_fixes
from kschedctl.advice.fix_generators.topology_spread import spread_fixes
from kschedctl.advice.fix_step import FixStep, FixSteps, ObjectPatch, PodPatch, highest_risk
from kschedctl.advice.risk import Risk
from kschedctl.scheduler.cache.arrays import Ints

_FixGenerator = Callable[[FixContext, Ints], Iterator[FixSteps]]


def _as_single_steps(generator: Callable[[FixContext, Ints], Iterator[FixStep]]) -> _FixGenerator:
    """Wrap a generator of single changes."""
    return lambda context, rows: ((step,) for step in generator(context, rows))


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
        disruptive: bool = False,
    ) -> None:
        self._allow_disruptive = disruptive
        self._context, self._costs, self._closed_nodes = context, costs, closed_nodes

    def for_any_node(self) -> Iterator[FixSteps]:
        """Yield candidates for any node."""
        if self._context.record.pod.spec.scheduling_gates:
            yield from ((step,) for step in scheduling_gate_fixes(self._context))
            return
        yield from self._distinct_allowed(self._all_candidates())

    def for_node(self, row: int) -> Iterator[FixSteps]:
        """Yield candidates for one node."""
        failed_plugins = [name for name, mask in self._context.rejected_by_plugin.items() if mask[row]]
        candidates = islice(self._for_nodes(frozenset(failed_plugins), np.array([row])), _MAX_COMBINATIONS)
        yield from self._distinct_allowed(candidates)

    def _distinct_allowed(self, candidates: Iterator[FixSteps]) -> Iterator[FixSteps]:
        """Drop duplicates, and candidates that reopen a closed node."""
        seen: set[tuple[str, ...]] = set()
        for steps in candidates:
            key = tuple(step.text for step in steps)
            targets = (e.target for step in steps for e in step.edits if isinstance(e, ObjectPatch))
            if key not in seen and not any(
                t.kind == "Node" and t.name in self._closed_nodes for t in targets
            ):
                seen.add(key)
                yield steps

    def _all_candidates(self) -> Iterator[FixSteps]:
        context = self._context
        node_groups = list(islice(context.nodes_by_failed_filters(), 64))
        for plugins, rows in node_groups[:_MAX_NODE_GROUPS]:
            yield from islice(self._for_nodes(plugins, rows), _MAX_COMBINATIONS)
        for plugins, rows in node_groups[_MAX_NODE_GROUPS:]:
            if plugins <= context.pod_dependent_plugins:
                yield from self._evictions(plugins, rows, 6)
                break
        for candidates in (
            new_node_fixes(context, self._closed_nodes),
            priority_fixes(context),
            profile_fixes(context),
        ):
            yield from ((step,) for step in candidates)

    def _for_nodes(self, plugins: frozenset[str], rows: Ints) -> Iterator[FixSteps]:
        """Yield candidates for nodes that fail exactly these filters, cheapest first."""
        node_generators = _generators_for(plugins - self._context.pod_dependent_plugins)
        pod_plugins = sorted(plugins & self._context.pod_dependent_plugins)
        pod_generators = [
            generator for generator in _generators_for(pod_plugins) if generator not in node_generators
        ]
        strategies = [self._candidates_per_filter([*pod_generators, *node_generators], rows)]
        if pod_plugins:
            strategies.append(
                [self._evictions(pod_plugins, rows, 10), *self._candidates_per_filter(node_generators, rows)]
            )
        for strategy in strategies:
            for steps in islice(cheapest_first(strategy, self._costs), _MAX_RAW_COMBINATIONS):
                if (combined := _consistent_steps(steps)) is not None:
                    yield combined

    def _evictions(self, plugins: Collection[str], rows: Ints, limit: int) -> list[FixSteps]:
        steps = eviction_fixes(self._context, rows, plugins, allow_scale_down=self._allow_disruptive)
        return [(step,) for step in islice(steps, limit)]

    def _candidates_per_filter(
        self, generators: Collection[_FixGenerator], rows: Ints
    ) -> list[list[FixSteps]]:
        """List the candidates per filter. A PVC change may also resolve an attach limit."""
        parts = {
            generator: list(islice(generator(self._context, rows), _MAX_CANDIDATES))
            for generator in generators
        }
        if not self._allow_disruptive:
            parts = {
                generator: [c for c in part if c and highest_risk(c) < Risk.DISRUPTIVE]
                for generator, part in parts.items()
            }
        if pvc_fixes in parts and attach_limit_fixes in parts:
            parts[attach_limit_fixes].append(())
        return list(parts.values())


def _generators_for(plugins: Collection[str]) -> list[_FixGenerator]:
    """Return the distinct generators for some plugins."""
    return list(dict.fromkeys(_GENERATOR_BY_PLUGIN.get(plugin, _no_fixes) for plugin in sorted(plugins)))


def _no_fixes(context: FixContext, rows: Ints) -> Iterator[FixSteps]:
    """Yield no candidates for an unknown plugin."""
    return iter(())


def _consistent_steps(steps: FixSteps) -> FixSteps | None:
    """Deduplicate a combination, or return None if its changes target different nodes."""
    rows = {step.node_row for step in steps if step.node_row is not None}
    if len(rows) > 1 or not steps:
        return None
    unique = {step.text: step for step in steps}
    return tuple(sorted(unique.values(), key=lambda c: not any(isinstance(e, PodPatch) for e in c.edits)))
