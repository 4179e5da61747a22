"""Notes on scoring effects that are not visible in the pod spec."""

from __future__ import annotations

from collections.abc import Iterator
from types import MappingProxyType
from typing import Final

import numpy as np

from kschedctl.objects.phrases import format_names
from kschedctl.objects.selectors import parse_node_selector
from kschedctl.objects.units import format_resource_amount
from kschedctl.scheduler.cache.resource_index import CPU, MEMORY
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.configuration import PodTopologySpreadArgs
from kschedctl.scheduler.framework.configuration.plugin_args import (
    LEAST_ALLOCATED,
    MOST_ALLOCATED,
    SYSTEM_DEFAULTING,
    NodeAffinityArgs,
    NodeResourcesFitArgs,
)
from kschedctl.scheduler.framework.scoring import MAX_NODE_SCORE, ScoreColumn
from kschedctl.scheduler.plugins.explanations.node_labels import format_node_selector_terms
from kschedctl.scheduler.plugins.image_locality import ImageLocality
from kschedctl.scheduler.plugins.node_affinity import NodeAffinity
from kschedctl.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.scheduler.plugins.pod_topology_spread import PodTopologySpread

_MAX_NAMES: Final = 3
_DEFAULTED_RESOURCES: Final = [CPU, MEMORY]
_STRATEGY_SIGNS: Final = MappingProxyType({LEAST_ALLOCATED: 1, MOST_ALLOCATED: -1})
"""+1 if higher utilization lowers a strategy's score, -1 if it raises it."""


def implicit_scoring_notes(decision: Decision) -> Iterator[str]:
    """Yield the notes for a scheduled pod."""
    yield from _default_spread_notes(decision)
    yield from _added_affinity_notes(decision)
    yield from _assumed_request_notes(decision)
    yield from _image_locality_notes(decision)
    yield from _unscored_resource_notes(decision)


def _score_column(decision: Decision, plugin: str) -> ScoreColumn | None:
    columns = () if decision.scores is None else decision.scores.columns
    return next((column for column in columns if column.plugin == plugin), None)


def _plugin_args(decision: Decision, plugin: str) -> object:
    assert decision.framework is not None
    return decision.framework.profile.args(plugin)


def _default_spread_notes(decision: Decision) -> Iterator[str]:
    """Note default topology spread constraints if they affect the scores."""
    name = PodTopologySpread.spec.name
    args, column = _plugin_args(decision, name), _score_column(decision, name)
    if (
        decision.pod.pod.spec.topology_spread_constraints
        or not isinstance(args, PodTopologySpreadArgs)
        or args.defaulting_type != SYSTEM_DEFAULTING
        or column is None
        or not np.ptp(column.weighted)
    ):
        return
    yield (
        "The pod has no topologySpreadConstraints, so the cluster defaults apply: prefer to spread the "
        "pods of its Services and controller across nodes and zones"
    )


def _added_affinity_notes(decision: Decision) -> Iterator[str]:
    """Note the profile's addedAffinity."""
    args = _plugin_args(decision, NodeAffinity.spec.name)
    added = args.added_affinity if isinstance(args, NodeAffinityArgs) else None
    if added is None:
        return
    nodes = decision.cluster.nodes
    if added.required is not None:
        filtered_count = int((~nodes.match_terms(parse_node_selector(added.required))).sum())
        if filtered_count:
            required_text = format_node_selector_terms(added.required.node_selector_terms)
            yield (
                f"The scheduler profile's addedAffinity requires {required_text}, "
                f"which filters out {filtered_count} of "
                f"{nodes.count} nodes"
            )
    for preferred_term in added.preferred if decision.scores is not None else ():
        yield (
            "The scheduler profile's addedAffinity prefers nodes with "
            f"{format_node_selector_terms((preferred_term.preference,))} "
            f"(weight {preferred_term.weight})"
        )


def _assumed_request_notes(decision: Decision) -> Iterator[str]:
    """Note if the default requests assumed for scoring decided the winner."""
    name = NodeResourcesFit.spec.name
    phase, column, args = decision.scores, _score_column(decision, name), _plugin_args(decision, name)
    if (
        phase is None
        or column is None
        or decision.unknown_nodes
        or not isinstance(args, NodeResourcesFitArgs)
    ):
        return
    sign = _STRATEGY_SIGNS.get(args.scoring_strategy.type)
    if sign is None or len(phase.feasible) < 2:
        return
    chosen = int(np.flatnonzero(phase.feasible == decision.selected)[0])
    runner_up = int(
        next(position for position in np.argsort(-phase.totals, kind="stable") if position != chosen)
    )
    rows = phase.feasible[[chosen, runner_up]]
    usage, allocatable = decision.cluster.usage, decision.cluster.nodes.allocatable
    assumed = np.maximum(usage.non_zero - usage.requested[:, _DEFAULTED_RESOURCES], 0)[rows]
    shares = (assumed / np.maximum(allocatable[rows][:, _DEFAULTED_RESOURCES], 1)).mean(axis=1)
    score_effect = sign * float(shares[1] - shares[0]) * MAX_NODE_SCORE * column.weight
    score_lead = int(phase.totals[chosen] - phase.totals[runner_up])
    if 0 < score_lead < score_effect + column.weight:  # scores are cut to whole numbers
        fuller_index = int(shares.argmax())
        pods, classes = decision.cluster.pods, decision.cluster.pods.classes
        names = [
            pods.records[pod].full_name
            for pod in usage.pods[rows[fuller_index]]
            if (
                classes.non_zero[pods.pod_class[pod]]
                > classes.requests[pods.pod_class[pod], _DEFAULTED_RESOURCES]
            ).any()
        ]
        yield (
            f"{decision.node_names[int(rows[fuller_index])]} scores as fuller than "
            "kubectl describe node shows, which decided "
            f"this choice. It runs containers without requests (in {format_names(sorted(names), 2)}), and "
            "kube-scheduler counts each as 0.1 cpu and 200Mi: "
            f"{_cpu_and_memory_text(assumed[fuller_index].tolist())} in total. "
            "This is normal and needs no action"
        )


def _cpu_and_memory_text(amounts: list[int]) -> str:
    cpu, memory = amounts
    parts = [f"{format_resource_amount('cpu', cpu)} cpu"] * bool(cpu) + [
        format_resource_amount("memory", memory)
    ] * bool(memory)
    return " and ".join(parts) or "nothing"


def _image_locality_notes(decision: Decision) -> Iterator[str]:
    """Note a cached image that is too small or too rare to score."""
    column = _score_column(decision, ImageLocality.spec.name)
    if column is None or column.weighted.any():
        return
    node_images = decision.cluster.nodes.images
    spec = decision.pod.pod.spec
    names = {c.image for c in (*spec.init_containers, *spec.containers) if c.image}
    cached_images = sorted(name for name in names if _with_default_tag(name) in node_images)
    if cached_images:
        yield (
            f"Image {format_names(cached_images, _MAX_NAMES)} is cached but "
            "scores 0: its size, times the share of nodes "
            "that have it, is below the threshold"
        )


def _with_default_tag(image: str) -> str:
    return image if ":" in image.rpartition("/")[2] else f"{image}:latest"


def _unscored_resource_notes(decision: Decision) -> Iterator[str]:
    """Note a scoring strategy that covers none of the pod's requests."""
    name = NodeResourcesFit.spec.name
    args, column = _plugin_args(decision, name), _score_column(decision, name)
    if column is None or len(column.weighted) < 2 or column.weighted.any():
        return
    if not isinstance(args, NodeResourcesFitArgs):
        return
    scored = [resource.name for resource in args.scoring_strategy.resources]
    if scored and not any(resource in decision.pod.pod_class.requests for resource in scored):
        resources_text = format_names(scored, _MAX_NAMES)
        yield f"{name} scores all nodes 0: the pod requests none of the scored resources ({resources_text})"
