"""Find which pending pods each group could help, and whether the group may grow."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.autoscaling.cluster_autoscaler.balancing import EmptyNode, GroupSize
from kschedctl.autoscaling.cluster_autoscaler.discovery import NOT_READY
from kschedctl.autoscaling.cluster_autoscaler.estimator import spread_keys
from kschedctl.autoscaling.cluster_autoscaler.groups import AutoscaledGroup, ClusterAutoscaler, zone_of
from kschedctl.autoscaling.cluster_autoscaler.limits import ClusterLimit, too_many_unready
from kschedctl.autoscaling.cluster_autoscaler.trial import TrialCluster
from kschedctl.autoscaling.results import AutoscalerName, NewNode, NoNodeCode, NoNodeReason, PoolLimit
from kschedctl.autoscaling.settings import Autoscaling
from kschedctl.cluster.pods import PodRecord
from kschedctl.framework.status import Status
from kschedctl.objects.units import amount_text
from kschedctl.objects.well_known import HOSTNAME

_NOT_TRIGGERED: Final = "pod didn't trigger scale-up: "
_NODE_LIMIT: Final = "max total nodes in cluster reached"


class TemplateFit(Struct, frozen=True, dict=True):
    """A template, and its filter result for each class of pending pods."""

    template: NewNode
    empty: EmptyNode
    rejections: Sequence[Status | None]

    @cached_property
    def accepted(self) -> frozenset[int]:
        """The indexes of the classes that fit."""
        return frozenset(index for index, status in enumerate(self.rejections) if status is None)


class GroupCandidate(Struct, frozen=True, eq=False, dict=True):
    """A group in one round.

    Attributes:
        group: The group.
        size: Its current and maximum size.
        zones: Its number of nodes in each zone.
        fits: The result for each of its zones that has not failed.
        skipped: Why it cannot grow.
    """

    group: AutoscaledGroup
    size: GroupSize
    zones: Counter[str]
    fits: Sequence[TemplateFit]
    skipped: NoNodeReason | None

    @cached_property
    def best(self) -> TemplateFit:
        """The zone that accepts the most classes, and among those the one with the fewest nodes."""
        return min(self.fits, key=lambda fit: (-len(fit.accepted), self.zones[fit.template.zone]))

    @property
    def upcoming(self) -> int:
        """The nodes that the real autoscaler has requested and the simulation has not added yet."""
        return max(self.group.upcoming - max(self.size.size - self.group.loaded_size, 0), 0)

    def filter_reasons(self, pod_class: int) -> list[str]:
        """Return the filter messages for a class that fits in none of the zones."""
        statuses = [status for fit in self.fits if (status := fit.rejections[pod_class]) is not None]
        reasons = dict.fromkeys(reason for status in statuses for reason in status.reasons)
        return list(reasons) if len(statuses) == len(self.fits) else []

    def reason(self, pod_class: int) -> NoNodeReason:
        """Return why a class gets no node. Unlike upstream, name a limit only if the pods would otherwise fit."""
        if self.skipped is not None and not self.filter_reasons(pod_class):
            return self.skipped
        message = ", ".join(self.filter_reasons(pod_class))
        return no_node(self.group.name, NoNodeCode.INCOMPATIBLE, message and f"{message}, even on a new node")


def no_node(group: str, code: NoNodeCode, message: str, *limits: PoolLimit) -> NoNodeReason:
    """Return one of Cluster Autoscaler's reasons."""
    return NoNodeReason(AutoscalerName.CLUSTER_AUTOSCALER, group, code, message, limits)


def reasons_for(candidates: Sequence[GroupCandidate], pod_class: int) -> tuple[NoNodeReason, ...]:
    """Return why each group adds no node for a class, with the event if all reasons are known."""
    skipped = [candidate.skipped for candidate in candidates if candidate.skipped]
    if any(reason.message == _NODE_LIMIT for reason in skipped):
        event = _NOT_TRIGGERED + _NODE_LIMIT
    elif all(candidate.fits for candidate in candidates):
        rejected = [c.filter_reasons(pod_class) for c in candidates if not c.skipped]
        event = not_triggered_message([*rejected, *([reason.message] for reason in skipped)])
    else:
        event = ""
    return tuple(replace(candidate.reason(pod_class), event=event) for candidate in candidates)


def not_triggered_message(reasons_by_group: Iterable[Sequence[str]]) -> str:
    """Return the message of the NotTriggerScaleUp event, whose numbers count groups."""
    counts = Counter(reason for reasons in reasons_by_group for reason in reasons)
    return _NOT_TRIGGERED + ", ".join(f"{n} {text}" for text, n in sorted(counts.items()))


def group_candidates(
    autoscaler: ClusterAutoscaler,
    settings: Autoscaling,
    trial: TrialCluster,
    samples: Sequence[PodRecord],
    limits: Sequence[ClusterLimit],
) -> list[GroupCandidate]:
    """Try one pod of each class on an empty node of each group."""
    members = autoscaler.membership.members(trial.cluster.nodes_by_addition())
    templates = [
        template
        for group in autoscaler.groups.values()
        for template in group.templates
        if not settings.has_failed(template.node.metadata.labels)
    ]
    # An empty node affects another only by adding a spread domain, so those in the same domains are tried together.
    keys = sorted({key for pod in samples for key in spread_keys(pod)} - {HOSTNAME})
    batches: dict[tuple[str | None, ...], list[NewNode]] = {}
    for template in templates:
        batches.setdefault(tuple(map(template.node.metadata.labels.get, keys)), []).append(template)
    fits = [fit for batch in batches.values() for fit in _fits(trial, batch, samples)]
    candidates = []
    for name, group in autoscaler.groups.items():
        size = GroupSize(len(members[name]) + group.unseen, settings.max_sizes.get(name, group.max_size))
        own = [fit for fit in fits if fit.template.pool == name]
        unhealthy = NOT_READY if too_many_unready(autoscaler.flags, members[name]) else ""
        skipped = _why_skipped(group, size, own, limits, group.unavailable or unhealthy)
        candidates.append(GroupCandidate(group, size, Counter(map(zone_of, members[name])), own, skipped))
    return candidates


def _fits(
    trial: TrialCluster, templates: Sequence[NewNode], samples: Sequence[PodRecord]
) -> list[TemplateFit]:
    with trial.fork():
        names = trial.add_nodes(templates)
        by_node = zip(*(trial.rejections(pod, names) for pod in samples), strict=True)
        return [
            TemplateFit(template, EmptyNode(template.node, trial.free(name)), rejections)
            for template, name, rejections in zip(templates, names, by_node, strict=True)
        ]


def _why_skipped(
    group: AutoscaledGroup,
    size: GroupSize,
    fits: Sequence[TemplateFit],
    limits: Sequence[ClusterLimit],
    unavailable: str,
) -> NoNodeReason | None:
    if group.templates and not fits:
        return no_node(group.name, NoNodeCode.UNAVAILABLE, "its nodes would be in a failed zone or domain")
    if unavailable:
        return no_node(group.name, NoNodeCode.UNAVAILABLE, unavailable)
    if size.size >= size.maximum:
        code = NoNodeCode.LIMIT if fits else NoNodeCode.UNAVAILABLE
        own = PoolLimit("nodes", str(size.maximum), str(size.size))
        return no_node(group.name, code, "max node group size reached", own)
    if not fits:
        return no_node(group.name, NoNodeCode.UNKNOWN, "no node to copy; describe one with --node-groups")
    reached = [
        PoolLimit(r := limit.resource, amount_text(r, limit.maximum), amount_text(r, limit.used), True)
        for limit in limits
        if not all(limit.cap(1, fit.template.node) for fit in fits)
    ]
    resources = [limit.resource for limit in reached]
    message = f'exceeded quota: "cluster-wide", resources: {", ".join(resources)}'
    message = _NODE_LIMIT if "nodes" in resources else message
    return no_node(group.name, NoNodeCode.LIMIT, message, *reached) if reached else None
