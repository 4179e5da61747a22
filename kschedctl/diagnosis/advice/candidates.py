"""Propose untested fixes for an unschedulable pod, by combining the candidates for each filter that fails.

A pod fits on a node only if every filter passes. So nodes are grouped by the filters that reject them, and a candidate
for a group has one fix for each of those filters. For nodes that are tainted and also full, "Tolerate the taint" is
combined with "Lower the cpu request", and with "Evict pod batch-1". Other candidates, such as adding a node, belong to
no group. Nodes are identified by their row in the scheduler's node table.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import chain, islice
from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.diagnosis.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.diagnosis.causes.nodes.idle_node_fixes import idle_node_fixes
from kschedctl.diagnosis.causes.nodes.node_affinity_fixes import node_affinity_fixes
from kschedctl.diagnosis.causes.nodes.taint_fixes import node_name_fixes, taint_fixes, uncordon_fixes
from kschedctl.diagnosis.causes.pods.host_port_fixes import host_port_fixes
from kschedctl.diagnosis.causes.pods.pod_affinity_fixes import pod_affinity_fixes
from kschedctl.diagnosis.causes.pods.pod_setting_fixes import priority_fixes, profile_fixes, scheduling_gate_fixes
from kschedctl.diagnosis.causes.pods.spread_fixes import spread_fixes
from kschedctl.diagnosis.causes.pools.larger_node_fixes import larger_node_fixes
from kschedctl.diagnosis.causes.pools.new_node_fixes import new_node_fixes
from kschedctl.diagnosis.causes.resources.device_fixes import device_fixes
from kschedctl.diagnosis.causes.resources.eviction_fixes import eviction_fixes
from kschedctl.diagnosis.causes.resources.request_fixes import resource_fixes
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps, edits_of, pod_patches
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.costs import COSTS, cheapest_first
from kschedctl.diagnosis.causes.steps.description import highest_risk
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.diagnosis.causes.volumes.attach_limit_fixes import attach_limit_fixes
from kschedctl.diagnosis.causes.volumes.pvc_fixes import pvc_fixes
from kschedctl.objects.patches.json_patch import check_path

_FixGenerator = Callable[[FixContext, Ints], Iterator[CandidateSteps]]


def _as_single_steps(fix_generator: Callable[[FixContext, Ints], Iterator[CandidateStep]]) -> _FixGenerator:
    """Adapt a generator of single steps, so that it yields each step as a candidate of its own."""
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
_MAX_NODE_GROUPS_FOR_EVICTIONS: Final = 64
_MAX_CANDIDATES_PER_FILTER: Final = 48
_MAX_COMBINATIONS: Final = 60
"""How many combinations are proposed for one group of nodes."""
_MAX_RAW_COMBINATIONS: Final = 4 * _MAX_COMBINATIONS
"""How many combinations are examined for that, since some turn out to be for different nodes."""


class CandidateGenerator:
    """Generates untested candidates for a pod. None patches the `closed_nodes`, which the user drains or cordons."""

    def __init__(
        self,
        context: FixContext,
        costs: Mapping[str, float] = COSTS,
        closed_nodes: frozenset[str] = frozenset(),
        *,
        limits: SearchLimits = DEFAULT_LIMITS,
    ) -> None:
        self._limits = limits
        self._context = context
        self._costs = costs
        self._closed_nodes = closed_nodes

    def for_any_node(self) -> Iterator[CandidateSteps]:
        """Yield candidates that may let the pod fit somewhere. A gated pod gets only those for its gates."""
        if self._context.record.pod.spec.scheduling_gates:
            yield from ((step,) for step in scheduling_gate_fixes(self._context))
            return
        yield from self._distinct_and_allowed(self._all_candidates())

    def for_node(self, node_row: int) -> Iterator[CandidateSteps]:
        """Yield candidates that may let the pod fit on one given node."""
        rejected_by_plugin = self._context.rejected_by_plugin
        failed_plugins = frozenset(name for name, rejected in rejected_by_plugin.items() if rejected[node_row])
        candidates = self._candidates_for_nodes(failed_plugins, np.array([node_row]))
        yield from self._distinct_and_allowed(islice(candidates, _MAX_COMBINATIONS))

    def of_kinds(self, kinds: Collection[FixKind]) -> Iterator[CandidateSteps]:
        """Yield the candidates of a last resort, which has only some kinds of step. Its new nodes are larger ones."""
        if FixKind.NEW_NODE in kinds:
            return ((step,) for step in larger_node_fixes(self._context, self._closed_nodes))
        candidates = (steps for steps in self._node_group_candidates() if all(step.kind in kinds for step in steps))
        return self._distinct_and_allowed(candidates)

    def _distinct_and_allowed(self, candidates: Iterator[CandidateSteps]) -> Iterator[CandidateSteps]:
        """Drop the candidates that repeat the instructions of an earlier one, or that patch a closed node."""
        seen_instructions: set[tuple[str, ...]] = set()
        for steps in candidates:
            instructions = tuple(step.text for step in steps)
            if instructions not in seen_instructions and not self._patches_closed_node(steps):
                seen_instructions.add(instructions)
                yield steps

    def _patches_closed_node(self, steps: CandidateSteps) -> bool:
        """Return whether a candidate changes a node that the user is taking out of service, as an uncordon would."""
        targets = [edit.target for edit in edits_of(steps) if isinstance(edit, ObjectPatch)]
        return any(target.kind == "Node" and target.name in self._closed_nodes for target in targets)

    def _all_candidates(self) -> Iterator[CandidateSteps]:
        """Yield corrections of typos, candidates for the most promising groups of nodes, and then general ones."""
        context = self._context
        typo_corrections = context.typo_steps()
        for correction in typo_corrections:
            yield (correction,)
        if typo_corrections:
            yield typo_corrections  # The pod may fit only once all typos are corrected.
        yield from self._node_group_candidates()
        general_steps = chain(
            idle_node_fixes(context),
            new_node_fixes(context, self._closed_nodes),
            priority_fixes(context),
            profile_fixes(context),
        )
        for step in general_steps:
            yield (step,)

    def _node_group_candidates(self) -> Iterator[CandidateSteps]:
        """Yield candidates for the groups of nodes that fail the fewest filters."""
        context = self._context
        node_groups = list(islice(context.nodes_by_failed_filters(), _MAX_NODE_GROUPS_FOR_EVICTIONS))
        for plugin_names, node_rows in node_groups[:_MAX_NODE_GROUPS]:
            yield from islice(self._candidates_for_nodes(plugin_names, node_rows), _MAX_COMBINATIONS)
        # The other groups fail more filters, but one eviction can satisfy all filters that depend on other pods.
        for plugin_names, node_rows in node_groups[_MAX_NODE_GROUPS:]:
            if plugin_names <= context.pod_dependent_plugins:
                yield from self._eviction_candidates(plugin_names, node_rows, max_candidates=6)
                break

    def _candidates_for_nodes(self, plugin_names: frozenset[str], node_rows: Ints) -> Iterator[CandidateSteps]:
        """Yield combinations that address all the named filters, for nodes that fail exactly those filters.

        A filter that depends on other pods, such as NodeResourcesFit, can be satisfied by a change of settings or by
        evicting pods. The combinations that change settings come first.
        """
        pod_dependent_plugins = sorted(plugin_names & self._context.pod_dependent_plugins)
        node_generators = _generators_for(plugin_names - self._context.pod_dependent_plugins)
        pod_generators = [
            generator for generator in _generators_for(pod_dependent_plugins) if generator not in node_generators
        ]
        # A strategy is several lists of candidates, and a combination takes one candidate from each list.
        strategies = [self._candidates_per_generator([*pod_generators, *node_generators], node_rows)]
        if pod_dependent_plugins:
            evictions = self._eviction_candidates(pod_dependent_plugins, node_rows, max_candidates=10)
            strategies.append([evictions, *self._candidates_per_generator(node_generators, node_rows)])
        for candidate_lists in strategies:
            for steps in islice(cheapest_first(candidate_lists, self._costs), _MAX_RAW_COMBINATIONS):
                if steps and not _are_for_different_nodes(steps):
                    yield _distinct_with_pod_patches_first(steps)

    def _eviction_candidates(
        self, plugin_names: Collection[str], node_rows: Ints, max_candidates: int
    ) -> list[CandidateSteps]:
        """Return candidates that satisfy the named filters by getting other pods off the nodes."""
        steps = eviction_fixes(
            self._context,
            node_rows,
            plugin_names,
            allow_evictions=self._limits.allow_evictions,
            allow_scale_down=self._limits.allow_disruptive,
        )
        return [(step,) for step in islice(steps, max_candidates)]

    def _can_patch(self, steps: CandidateSteps) -> bool:
        """Return whether the pod has the fields that some steps edit. Admission may have added a rule."""
        try:
            for patch in pod_patches(steps):
                added_paths: tuple[str, ...] = ()
                for operation in patch:
                    if not operation["path"].startswith(added_paths):
                        check_path(self._context.document, operation, is_complete=False)
                    added_paths += (f"{operation['path']}/",)
        except LookupError:
            return False
        return True

    def _candidates_per_generator(
        self, generators: Collection[_FixGenerator], node_rows: Ints
    ) -> list[list[CandidateSteps]]:
        """Return one list of candidates for each generator, without disruptive ones unless the limits allow them."""
        candidate_lists = []
        for generator in generators:
            candidates = list(
                islice(filter(self._can_patch, generator(self._context, node_rows)), _MAX_CANDIDATES_PER_FILTER)
            )
            if not self._limits.allow_disruptive:
                candidates = [steps for steps in candidates if steps and highest_risk(steps) < Risk.DISRUPTIVE]
            if generator is attach_limit_fixes and pvc_fixes in generators:
                candidates.append(())  # A change of the PVC may also avoid the attach limit, which then needs no step.
            candidate_lists.append(candidates)
        return candidate_lists


def _generators_for(plugin_names: Collection[str]) -> list[_FixGenerator]:
    """Return the generators for some filter plugins, each once, since the volume plugins share a generator."""
    return list(dict.fromkeys(_GENERATOR_BY_PLUGIN.get(plugin, _no_fixes) for plugin in sorted(plugin_names)))


def _no_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Stand in for the generator of an unknown plugin. With no candidates for it, its nodes get no combinations."""
    return iter(())


def _are_for_different_nodes(steps: CandidateSteps) -> bool:
    """Return whether steps cannot add up to one feasible node, as with uncordoning n1 and labeling n2."""
    return len({step.node_row for step in steps if step.node_row is not None}) > 1


def _distinct_with_pod_patches_first(steps: CandidateSteps) -> CandidateSteps:
    """Drop the steps that two generators have both proposed, and put the edits of the pod before all others."""
    step_by_text = {step.text: step for step in steps}
    return tuple(sorted(step_by_text.values(), key=lambda step: not step.patches_pod))
