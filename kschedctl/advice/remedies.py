"""Combine the candidates for each failed filter into candidates for the pod."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import islice
from typing import Final

import numpy as np

from kschedctl.advice.costs import COSTS, cheapest_first
from kschedctl.advice.measure import Measure, Measures, ObjectPatch, PodPatch, risk_of
from kschedctl.advice.obstacles.attach_limits import attach_limits
from kschedctl.advice.obstacles.claims import claims
from kschedctl.advice.obstacles.departures import departures
from kschedctl.advice.obstacles.devices import devices
from kschedctl.advice.obstacles.host_ports import host_ports
from kschedctl.advice.obstacles.more_nodes import new_nodes
from kschedctl.advice.obstacles.node_affinity import node_affinity
from kschedctl.advice.obstacles.nodes import node_name, taints, uncordoning
from kschedctl.advice.obstacles.pod_affinity import pod_affinity
from kschedctl.advice.obstacles.resources import requests
from kschedctl.advice.obstacles.spread import spread
from kschedctl.advice.obstacles.whole import gates, priorities, profiles
from kschedctl.advice.risk import Risk
from kschedctl.advice.situation import Ints, Situation

_Remedy = Callable[[Situation, Ints], Iterator[Measures]]


def _alone(remedy: Callable[[Situation, Ints], Iterator[Measure]]) -> _Remedy:
    """Wrap a generator of single changes."""
    return lambda situation, rows: ((change,) for change in remedy(situation, rows))


_REMEDIES: Final[Mapping[str, _Remedy]] = {
    "NodeName": _alone(node_name),
    "NodeUnschedulable": uncordoning,
    "TaintToleration": taints,
    "NodeAffinity": node_affinity,
    "NodeResourcesFit": requests,
    "NodePorts": _alone(host_ports),
    "PodTopologySpread": _alone(spread),
    "InterPodAffinity": pod_affinity,
    "VolumeBinding": claims,
    "VolumeZone": claims,
    "VolumeRestrictions": claims,
    "NodeVolumeLimits": attach_limits,
    "DynamicResources": _alone(devices),
}
"""The candidate generator for each filter plugin, apart from evictions."""

_MAX_NODE_GROUPS: Final = 6
_MAX_CANDIDATES: Final = 48
"""Candidates per filter."""
_MAX_COMBINATIONS: Final = 60
"""Combinations per group of nodes that fail the same filters."""
_MAX_RAW_COMBINATIONS: Final = 4 * _MAX_COMBINATIONS
"""The same limit before inconsistent combinations are dropped."""


class Remedies:
    """Generates unverified candidates for a pod. None of them reopens a `closed` node."""

    def __init__(
        self,
        situation: Situation,
        costs: Mapping[str, float] = COSTS,
        closed: frozenset[str] = frozenset(),
        *,
        disruptive: bool = False,
    ) -> None:
        self._disruptive = disruptive
        self._situation, self._costs, self._closed = situation, costs, closed

    def anywhere(self) -> Iterator[Measures]:
        """Yield candidates for any node."""
        if self._situation.record.pod.spec.scheduling_gates:
            yield from ((change,) for change in gates(self._situation))
            return
        yield from self._distinct_allowed(self._anywhere())

    def on(self, row: int) -> Iterator[Measures]:
        """Yield candidates for one node."""
        refusing = [name for name, mask in self._situation.refusals.items() if mask[row]]
        candidates = islice(self._for_nodes(frozenset(refusing), np.array([row])), _MAX_COMBINATIONS)
        yield from self._distinct_allowed(candidates)

    def _distinct_allowed(self, candidates: Iterator[Measures]) -> Iterator[Measures]:
        """Drop duplicates, and candidates that reopen a closed node."""
        seen: set[tuple[str, ...]] = set()
        for changes in candidates:
            key = tuple(change.text for change in changes)
            targets = (e.target for change in changes for e in change.edits if isinstance(e, ObjectPatch))
            if key not in seen and not any(t.kind == "Node" and t.name in self._closed for t in targets):
                seen.add(key)
                yield changes

    def _anywhere(self) -> Iterator[Measures]:
        situation = self._situation
        kinds = list(islice(situation.obstacles(), 64))
        for plugins, rows in kinds[:_MAX_NODE_GROUPS]:
            yield from islice(self._for_nodes(plugins, rows), _MAX_COMBINATIONS)
        for plugins, rows in kinds[_MAX_NODE_GROUPS:]:
            if plugins <= situation.refusing_for_pods:
                yield from self._evictions(plugins, rows, 6)
                break
        for candidates in (new_nodes(situation, self._closed), priorities(situation), profiles(situation)):
            yield from ((change,) for change in candidates)

    def _for_nodes(self, plugins: frozenset[str], rows: Ints) -> Iterator[Measures]:
        """Yield candidates for nodes that fail exactly these filters, cheapest first."""
        others = _remedies(plugins - self._situation.refusing_for_pods)
        by_pods = sorted(plugins & self._situation.refusing_for_pods)
        more = [remedy for remedy in _remedies(by_pods) if remedy not in others]
        ways = [self._parts([*more, *others], rows)]
        if by_pods:
            ways.append([self._evictions(by_pods, rows, 10), *self._parts(others, rows)])
        for way in ways:
            for changes in islice(cheapest_first(way, self._costs), _MAX_RAW_COMBINATIONS):
                if (together := _consistent(changes)) is not None:
                    yield together

    def _evictions(self, plugins: Collection[str], rows: Ints, limit: int) -> list[Measures]:
        changes = departures(self._situation, rows, plugins, scaling=self._disruptive)
        return [(change,) for change in islice(changes, limit)]

    def _parts(self, remedies: Collection[_Remedy], rows: Ints) -> list[list[Measures]]:
        """List the candidates per filter. A PVC change may also resolve an attach limit."""
        parts = {remedy: list(islice(remedy(self._situation, rows), _MAX_CANDIDATES)) for remedy in remedies}
        if not self._disruptive:
            parts = {
                remedy: [c for c in part if c and risk_of(c) < Risk.DISRUPTIVE]
                for remedy, part in parts.items()
            }
        if claims in parts and attach_limits in parts:
            parts[attach_limits].append(())
        return list(parts.values())


def _remedies(plugins: Collection[str]) -> list[_Remedy]:
    """Return the distinct generators for some plugins."""
    return list(dict.fromkeys(_REMEDIES.get(plugin, _nothing) for plugin in sorted(plugins)))


def _nothing(situation: Situation, rows: Ints) -> Iterator[Measures]:
    """Yield no candidates for an unknown plugin."""
    return iter(())


def _consistent(changes: Measures) -> Measures | None:
    """Deduplicate a combination, or return None if its changes target different nodes."""
    rows = {change.row for change in changes if change.row is not None}
    if len(rows) > 1 or not changes:
        return None
    unique = {change.text: change for change in changes}
    return tuple(sorted(unique.values(), key=lambda c: not any(isinstance(e, PodPatch) for e in c.edits)))
