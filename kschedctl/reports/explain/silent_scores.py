"""Notes on scoring effects that are not visible in the pod spec."""

from __future__ import annotations

from collections.abc import Iterator
from types import MappingProxyType
from typing import Final

import numpy as np

from kschedctl.cluster.resources import CPU, MEMORY
from kschedctl.framework.configuration import PodTopologySpreadArgs
from kschedctl.framework.configuration.args import (
    LEAST_ALLOCATED,
    MOST_ALLOCATED,
    SYSTEM_DEFAULTING,
    NodeAffinityArgs,
    NodeResourcesFitArgs,
)
from kschedctl.framework.scoring import MAX_SCORE, ScoreColumn
from kschedctl.objects.phrases import names_text
from kschedctl.objects.selectors import parse_node_selector
from kschedctl.objects.units import amount_text
from kschedctl.plugins.explanations.node_labels import terms_text
from kschedctl.plugins.image_locality import ImageLocality
from kschedctl.plugins.node_affinity import NodeAffinity
from kschedctl.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.plugins.pod_topology_spread import PodTopologySpread
from kschedctl.scheduling.decision import Decision

_MOST: Final = 3
_ASSUMED: Final = [CPU, MEMORY]
_BY_USE: Final = MappingProxyType({LEAST_ALLOCATED: 1, MOST_ALLOCATED: -1})
"""+1 if higher utilization lowers a strategy's score, -1 if it raises it."""


def silent_scores(decision: Decision) -> Iterator[str]:
    """Yield the notes for a scheduled pod."""
    yield from _default_spread(decision)
    yield from _added_affinity(decision)
    yield from _assumed_requests(decision)
    yield from _images(decision)
    yield from _unscored(decision)


def _column(decision: Decision, plugin: str) -> ScoreColumn | None:
    columns = () if decision.scores is None else decision.scores.columns
    return next((column for column in columns if column.plugin == plugin), None)


def _args(decision: Decision, plugin: str) -> object:
    assert decision.framework is not None
    return decision.framework.profile.args(plugin)


def _default_spread(decision: Decision) -> Iterator[str]:
    """Note default topology spread constraints if they affect the scores."""
    name = PodTopologySpread.spec.name
    args, column = _args(decision, name), _column(decision, name)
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


def _added_affinity(decision: Decision) -> Iterator[str]:
    """Note the profile's addedAffinity."""
    args = _args(decision, NodeAffinity.spec.name)
    added = args.added_affinity if isinstance(args, NodeAffinityArgs) else None
    if added is None:
        return
    nodes = decision.cluster.nodes
    if added.required is not None:
        closed = int((~nodes.mask_of_terms(parse_node_selector(added.required))).sum())
        if closed:
            wanted = terms_text(added.required.node_selector_terms)
            yield (
                f"The scheduler profile's addedAffinity requires {wanted}, which filters out {closed} of "
                f"{nodes.count} nodes"
            )
    for wish in added.preferred if decision.scores is not None else ():
        yield (
            f"The scheduler profile's addedAffinity prefers nodes with {terms_text((wish.preference,))} "
            f"(weight {wish.weight})"
        )


def _assumed_requests(decision: Decision) -> Iterator[str]:
    """Note if the default requests assumed for scoring decided the winner."""
    name = NodeResourcesFit.spec.name
    phase, column, args = decision.scores, _column(decision, name), _args(decision, name)
    if phase is None or column is None or decision.made_up or not isinstance(args, NodeResourcesFitArgs):
        return
    sign = _BY_USE.get(args.scoring_strategy.type)
    if sign is None or len(phase.feasible) < 2:
        return
    chosen = int(np.flatnonzero(phase.feasible == decision.selected)[0])
    rival = int(next(place for place in np.argsort(-phase.totals, kind="stable") if place != chosen))
    rows = phase.feasible[[chosen, rival]]
    usage, allocatable = decision.cluster.usage, decision.cluster.nodes.allocatable
    assumed = np.maximum(usage.non_zero - usage.requested[:, _ASSUMED], 0)[rows]
    shares = (assumed / np.maximum(allocatable[rows][:, _ASSUMED], 1)).mean(axis=1)
    points = sign * float(shares[1] - shares[0]) * MAX_SCORE * column.weight
    lead = int(phase.totals[chosen] - phase.totals[rival])
    if 0 < lead < points + column.weight:  # scores are cut to whole numbers
        fuller = int(shares.argmax())
        pods, classes = decision.cluster.pods, decision.cluster.pods.classes
        names = [
            pods.records[pod].full_name
            for pod in usage.pods[rows[fuller]]
            if (classes.non_zero[pods.pod_class[pod]] > classes.requests[pods.pod_class[pod], _ASSUMED]).any()
        ]
        yield (
            f"{decision.names[int(rows[fuller])]} scores as fuller than kubectl describe node shows, which decided "
            f"this choice. It runs containers without requests (in {names_text(sorted(names), 2)}), and "
            f"kube-scheduler counts each as 0.1 cpu and 200Mi: {_together(assumed[fuller].tolist())} in total. "
            "This is normal and needs no action"
        )


def _together(amounts: list[int]) -> str:
    cpu, memory = amounts
    parts = [f"{amount_text('cpu', cpu)} cpu"] * bool(cpu) + [amount_text("memory", memory)] * bool(memory)
    return " and ".join(parts) or "nothing"


def _images(decision: Decision) -> Iterator[str]:
    """Note a cached image that is too small or too rare to score."""
    column = _column(decision, ImageLocality.spec.name)
    if column is None or column.weighted.any():
        return
    spread = decision.cluster.nodes.images
    spec = decision.pod.pod.spec
    names = {c.image for c in (*spec.init_containers, *spec.containers) if c.image}
    there = sorted(name for name in names if _normalized(name) in spread)
    if there:
        yield (
            f"Image {names_text(there, _MOST)} is cached but scores 0: its size, times the share of nodes "
            "that have it, is below the threshold"
        )


def _normalized(image: str) -> str:
    return image if ":" in image.rpartition("/")[2] else f"{image}:latest"


def _unscored(decision: Decision) -> Iterator[str]:
    """Note a scoring strategy that covers none of the pod's requests."""
    name = NodeResourcesFit.spec.name
    args, column = _args(decision, name), _column(decision, name)
    if column is None or len(column.weighted) < 2 or column.weighted.any():
        return
    if not isinstance(args, NodeResourcesFitArgs):
        return
    scored = [resource.name for resource in args.scoring_strategy.resources]
    if scored and not any(resource in decision.pod.pod_class.requests for resource in scored):
        listed = names_text(scored, _MOST)
        yield f"{name} scores all nodes 0: the pod requests none of the scored resources ({listed})"
