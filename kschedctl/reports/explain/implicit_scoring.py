"""Notes on scoring effects that are not visible in the pod spec."""

from __future__ import annotations

from collections.abc import Iterator
from types import MappingProxyType
from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.resource_index import CPU, MEMORY
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.framework.configuration import PodTopologySpreadArgs
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import (
    LEAST_ALLOCATED,
    MOST_ALLOCATED,
    SYSTEM_DEFAULTING,
    NodeAffinityArgs,
    NodeResourcesFitArgs,
)
from kschedctl.control_plane.scheduler.framework.scoring import MAX_NODE_SCORE, ScoreColumn
from kschedctl.control_plane.scheduler.plugins.explanations.node_labels import format_node_selector_terms
from kschedctl.control_plane.scheduler.plugins.image_locality import ImageLocality, normalized_image_name
from kschedctl.control_plane.scheduler.plugins.node_affinity import NodeAffinity
from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.control_plane.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kschedctl.objects.selectors import parse_node_selector
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.text.units import format_resource_amount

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
    score_columns = () if decision.scores is None else decision.scores.columns
    return next((score_column for score_column in score_columns if score_column.plugin == plugin), None)


def _plugin_args(decision: Decision, plugin: str) -> object:
    assert decision.framework is not None
    return decision.framework.profile.args(plugin)


def _default_spread_notes(decision: Decision) -> Iterator[str]:
    """Note default topology spread constraints if they affect the scores."""
    plugin_name = PodTopologySpread.spec.name
    plugin_args = _plugin_args(decision, plugin_name)
    score_column = _score_column(decision, plugin_name)
    if (
        decision.pod.pod.spec.topology_spread_constraints
        or not isinstance(plugin_args, PodTopologySpreadArgs)
        or plugin_args.defaulting_type != SYSTEM_DEFAULTING
        or score_column is None
        or not np.ptp(score_column.weighted)
    ):
        return
    yield (
        "The pod has no topologySpreadConstraints, so the cluster defaults apply: prefer to spread the "
        "pods of its Services and controller across nodes and zones"
    )


def _added_affinity_notes(decision: Decision) -> Iterator[str]:
    """Note the profile's addedAffinity."""
    plugin_args = _plugin_args(decision, NodeAffinity.spec.name)
    added_affinity = plugin_args.added_affinity if isinstance(plugin_args, NodeAffinityArgs) else None
    if added_affinity is None:
        return
    nodes = decision.cluster.nodes
    if added_affinity.required is not None:
        filtered_count = int((~nodes.match_terms(parse_node_selector(added_affinity.required))).sum())
        if filtered_count:
            required_text = format_node_selector_terms(added_affinity.required.node_selector_terms)
            yield (
                f"The scheduler profile's addedAffinity requires {required_text}, "
                f"which filters out {filtered_count} of "
                f"{nodes.count} nodes"
            )
    for term in added_affinity.preferred if decision.scores is not None else ():
        preferred_text = format_node_selector_terms((term.preference,))
        yield f"The scheduler profile's addedAffinity prefers nodes with {preferred_text} (weight {term.weight})"


def _assumed_request_notes(decision: Decision) -> Iterator[str]:
    """Note if the default requests assumed for scoring decided the winner."""
    plugin_name = NodeResourcesFit.spec.name
    score_phase = decision.scores
    score_column = _score_column(decision, plugin_name)
    plugin_args = _plugin_args(decision, plugin_name)
    if (
        score_phase is None
        or score_column is None
        or decision.unknown_nodes
        or not isinstance(plugin_args, NodeResourcesFitArgs)
    ):
        return
    strategy_sign = _STRATEGY_SIGNS.get(plugin_args.scoring_strategy.type)
    if strategy_sign is None or len(score_phase.feasible) < 2:
        return
    selected = int(np.flatnonzero(score_phase.feasible == decision.selected)[0])
    runner_up = int(
        next(position for position in np.argsort(-score_phase.totals, kind="stable") if position != selected)
    )
    rows = score_phase.feasible[[selected, runner_up]]
    usage = decision.cluster.usage
    allocatable = decision.cluster.nodes.allocatable
    assumed_requests = np.maximum(usage.non_zero - usage.requested[:, _DEFAULTED_RESOURCES], 0)[rows]
    fractions = (assumed_requests / np.maximum(allocatable[rows][:, _DEFAULTED_RESOURCES], 1)).mean(axis=1)
    score_effect = strategy_sign * float(fractions[1] - fractions[0]) * MAX_NODE_SCORE * score_column.weight
    score_lead = int(score_phase.totals[selected] - score_phase.totals[runner_up])
    if 0 < score_lead < score_effect + score_column.weight:  # scores are cut to whole numbers
        fuller_index = int(fractions.argmax())
        pods = decision.cluster.pods
        pod_classes = decision.cluster.pods.classes
        pods_without_requests = []
        for pod in usage.pods[rows[fuller_index]]:
            pod_class = pods.pod_class[pod]
            if (pod_classes.non_zero[pod_class] > pod_classes.requests[pod_class, _DEFAULTED_RESOURCES]).any():
                pods_without_requests.append(pods.records[pod].full_name)
        yield (
            f"{decision.node_names[int(rows[fuller_index])]} scores as fuller than "
            "kubectl describe node shows, which decided "
            "this choice. It runs containers without requests (in "
            f"{format_names(sorted(pods_without_requests), 2)}), and "
            "kube-scheduler counts each as 100m cpu and 200Mi: "
            f"{_cpu_and_memory_text(assumed_requests[fuller_index].tolist())} in total. "
            "This is normal and needs no action"
        )


def _cpu_and_memory_text(amounts: list[int]) -> str:
    cpu, memory = amounts
    cpu_text = f"{format_resource_amount('cpu', cpu)} cpu" if cpu else ""
    memory_text = format_resource_amount("memory", memory) if memory else ""
    return " and ".join(filter(None, (cpu_text, memory_text))) or "nothing"


def _image_locality_notes(decision: Decision) -> Iterator[str]:
    """Note a cached image that is too small or too rare to score."""
    score_column = _score_column(decision, ImageLocality.spec.name)
    if score_column is None or score_column.weighted.any():
        return
    node_images = decision.cluster.nodes.images
    spec = decision.pod.pod.spec
    image_names = {container.image for container in spec.all_containers if container.image}
    cached_images = sorted(image for image in image_names if normalized_image_name(image) in node_images)
    if cached_images:
        yield (
            f"Image {format_names(cached_images, _MAX_NAMES)} is cached but "
            "scores 0: its size, times the share of nodes "
            "that have it, is below the threshold"
        )


def _unscored_resource_notes(decision: Decision) -> Iterator[str]:
    """Note a scoring strategy that covers none of the pod's requests."""
    plugin_name = NodeResourcesFit.spec.name
    plugin_args = _plugin_args(decision, plugin_name)
    score_column = _score_column(decision, plugin_name)
    if score_column is None or len(score_column.weighted) < 2 or score_column.weighted.any():
        return
    if not isinstance(plugin_args, NodeResourcesFitArgs):
        return
    scored_resources = [resource.name for resource in plugin_args.scoring_strategy.resources]
    if scored_resources and not any(resource in decision.pod.pod_class.requests for resource in scored_resources):
        resources_text = format_names(scored_resources, _MAX_NAMES)
        yield f"{plugin_name} scores all nodes 0: the pod requests none of the scored resources ({resources_text})"
