"""Find which pending pods each group could help, and whether the group may grow."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property, partial
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.cluster_autoscaler.balancing import GroupSize, TemplateNodeInfo
from kschedctl.control_plane.autoscaling.cluster_autoscaler.cluster_snapshot import ClusterSnapshot
from kschedctl.control_plane.autoscaling.cluster_autoscaler.discovery import NOT_READY
from kschedctl.control_plane.autoscaling.cluster_autoscaler.limits import ClusterLimit, NodeCensus
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import AutoscaledGroup, ClusterAutoscaler
from kschedctl.control_plane.autoscaling.cluster_autoscaler.spare_nodes import spread_keys
from kschedctl.control_plane.autoscaling.cluster_autoscaler.template_memory import TemplateMemory
from kschedctl.control_plane.autoscaling.daemon_overhead import overhead_shortage
from kschedctl.control_plane.autoscaling.results import (
    AutoscalerName,
    NewNode,
    NoScaleUpCode,
    NoScaleUpReason,
    PoolLimit,
)
from kschedctl.control_plane.autoscaling.settings import AutoscalingSettings
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.plugins.node_affinity import REASON_POD_AFFINITY_MISMATCH
from kschedctl.control_plane.scheduler.plugins.reason_causes import reason_cause
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.nodes.node_group_members import GKE_POOL
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import EPHEMERAL_STORAGE
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.objects.text.phrases import join_with_or
from kschedctl.objects.text.units import format_resource_amount
from kschedctl.objects.well_known import HOSTNAME

_NOT_TRIGGERED_PREFIX: Final = "pod didn't trigger scale-up: "
_DECLARE_LABELS: Final = (
    "If the pod is meant for the empty node group {}, add those labels to its template{}. "
    "Otherwise, correct the pod's selector"
)
_AWS_LABEL_TAG: Final = " (on AWS, as the tag k8s.io/cluster-autoscaler/node-template/label/KEY=VALUE)"
_OTHER_CLOUDS: Final = ("cloud.google.com/", "kubernetes.azure.com/")
"""The prefixes of node labels that show that a group is not on AWS."""
_DECLARE_RESOURCE: Final = (
    "Declare a node's allocatable {resource} in the template of node group {group} (on AWS, as the tag "
    "k8s.io/cluster-autoscaler/node-template/resources/{resource}) and in --node-groups"
)
_MAX_NODES_MESSAGE: Final = "max total nodes in cluster reached"
_UNEXPLAINED: Final = Status(Code.UNSCHEDULABLE, ())


class TemplateFit(Struct, frozen=True, dict=True):
    """A template, and its filter result for each class of pending pods."""

    template: NewNode
    node_info: TemplateNodeInfo
    rejections: Sequence[Status | None]
    overheads: Sequence[str]
    """For each class, the DaemonSet pods that leave too little for it, if any."""
    requests: Sequence[Mapping[str, int]]
    """What each class requests."""
    specs: Sequence[PodSpec]
    """The spec of a pod of each class."""

    def shortages(self, pod_class: int) -> tuple[tuple[str, int], ...]:
        """Return each resource of which the node has too little for a class, with the amount that is free."""
        free = self.node_info.free
        requests = self.requests[pod_class].items()
        return tuple((name, max(free.get(name, 0), 0)) for name, amount in requests if amount > free.get(name, 0))

    @cached_property
    def schedulable_classes(self) -> frozenset[int]:
        """The indexes of the classes that fit."""
        return frozenset(index for index, status in enumerate(self.rejections) if status is None)


def _selection_name(spec: PodSpec) -> str:
    """Name the fields by which a pod selects nodes. A scheduler profile can add a node affinity to any pod."""
    if not spec.node_selector:
        return "node affinity"
    return "nodeSelector" if required_node_affinity(spec) is None else "nodeSelector and node affinity"


class GroupCandidate(Struct, frozen=True, eq=False, dict=True):
    """A group in one round.

    Attributes:
        group: The group.
        size: Its current and maximum size.
        nodes_per_zone: Its number of nodes in each zone.
        zone_fits: The result for each of its zones that has not failed.
        skip_reason: Why it cannot grow.
    """

    group: AutoscaledGroup
    size: GroupSize
    nodes_per_zone: Counter[str]
    zone_fits: Sequence[TemplateFit]
    skip_reason: NoScaleUpReason | None

    @cached_property
    def chooses_zone(self) -> bool:
        """Whether the autoscaler decides where a node starts. GKE has a group for each zone of a pool."""
        return len(self.zone_fits) < 2 or GKE_POOL in self.zone_fits[0].template.node.metadata.labels

    @cached_property
    def known_fits(self) -> Sequence[TemplateFit]:
        """The zones that the autoscaler may take for the group's: those of its members, or else the first."""
        if self.chooses_zone:
            return self.zone_fits
        zones = self.group.sampled_zones.union(self.nodes_per_zone)
        return [fit for fit in self.zone_fits if fit.template.zone in zones] or self.zone_fits[:1]

    @cached_property
    def best_fit(self) -> TemplateFit:
        """The known zone that accepts the most classes, and among those the one with the fewest nodes."""
        return min(
            self.known_fits, key=lambda fit: (-len(fit.schedulable_classes), self.nodes_per_zone[fit.template.zone])
        )

    @property
    def upcoming_nodes(self) -> int:
        """The nodes that the real autoscaler has requested and the simulation has not added yet."""
        return max(self.group.upcoming_nodes - max(self.size.size - self.group.loaded_size, 0), 0)

    def filter_reasons(self, pod_class: int) -> list[str]:
        """Return the filter messages for a class that fits in none of the known zones."""
        statuses = [status for fit in self.known_fits if (status := fit.rejections[pod_class]) is not None]
        reasons = dict.fromkeys(reason for status in statuses for reason in status.reasons)
        return list(reasons) if len(statuses) == len(self.known_fits) else []

    def _lacks_only_labels(self, pod_class: int) -> bool:
        """Return whether an empty, dedicated group rejects a class by its labels. Taints are checked before those."""
        return (
            not self.group.loaded_size
            and self.filter_reasons(pod_class) == [REASON_POD_AFFINITY_MISMATCH]
            and any(taint.effect == "NoSchedule" for taint in self.best_fit.template.node.spec.taints)
        )

    def _undeclared_resource(self, pod_class: int) -> str:
        """Return the only resource that an empty group's template lacks for a class, if real nodes should have it.

        Every node has ephemeral-storage, and a taint that is named after a resource marks the nodes with it.
        """
        if self.group.loaded_size or not (reasons := self.filter_reasons(pod_class)):
            return ""
        node = self.best_fit.template.node
        expected = {EPHEMERAL_STORAGE, *(taint.key for taint in node.spec.taints)}.difference(node.status.allocatable)
        cause, *others = map(reason_cause, reasons)
        is_undeclared = cause.code == CauseCode.INSUFFICIENT_RESOURCE and cause.key in expected
        return cause.key if is_undeclared and not others else ""

    def _mismatch(self, pod_class: int) -> str:
        """Say how a new node would differ from what a class selects or tolerates, if that is the only obstacle."""
        reasons = self.filter_reasons(pod_class)
        if reasons == [REASON_POD_AFFINITY_MISMATCH]:
            return f"not match the pod's {_selection_name(self.best_fit.specs[pod_class])}"
        if [reason_cause(reason).code for reason in reasons] != [CauseCode.UNTOLERATED_TAINT]:
            return ""
        tolerations = self.best_fit.specs[pod_class].tolerations
        taints = (taint for taint in self.best_fit.template.node.spec.taints if taint.is_hard)
        taint = next((taint for taint in taints if not is_tolerated(tolerations, taint, allow_comparison=True)), None)
        return f"have the untolerated taint {taint}" if taint else ""

    def no_scale_up_reason(self, pod_class: int) -> NoScaleUpReason:
        """Return why a class gets no node. Unlike upstream, name a limit only if the pods would otherwise fit."""
        filter_reasons = self.filter_reasons(pod_class)
        fix = ""
        clause = ""
        labels: tuple[tuple[str, str], ...] = ()
        if self.skip_reason is not None and not filter_reasons:
            return self.skip_reason
        message = ", ".join(filter_reasons)
        is_short = any(reason_cause(reason).code == CauseCode.INSUFFICIENT_RESOURCE for reason in filter_reasons)
        if message and any(pod_class in fit.schedulable_classes for fit in self.zone_fits):
            zones = join_with_or([fit.template.zone for fit in self.known_fits])
            message += f", because the autoscaler expects a new node in {zones}; use one node group per zone"
            fix = f"Split node group {self.group.name} into one group per zone"
            clause = f"the autoscaler expects its next node in {zones}, where the pod cannot run"
        elif self._lacks_only_labels(pod_class):
            message = "its template lacks the labels that the pod selects, although the pod tolerates its taints"
            labels = tuple(self.best_fit.template.node.metadata.labels.items())
            is_other_cloud = any(key.startswith(_OTHER_CLOUDS) for key, _ in labels)
            fix = _DECLARE_LABELS.format(self.group.name, "" if is_other_cloud else _AWS_LABEL_TAG)
        elif resource := self._undeclared_resource(pod_class):
            message = f"it is empty, and its template declares no {resource}"
            fix = _DECLARE_RESOURCE.format(resource=resource, group=self.group.name)
        elif mismatch := self._mismatch(pod_class):
            message = f"a new node would {mismatch}"
            clause = "the pod would not fit on a new one"
        elif message:
            message += ", even on a new node"
            overhead = next((fit.overheads[pod_class] for fit in self.known_fits if fit.overheads), "")
            message += f", because {overhead}" if overhead and is_short else ""
            clause = overhead or "the pod would not fit on a new one"
        reason = replace(no_scale_up_reason(self.group.name, NoScaleUpCode.INCOMPATIBLE, message), clause=clause)
        # NodeResourcesFit runs after the filters for taints and labels.
        is_too_small = is_short and not fix
        shortages = min((fit.shortages(pod_class) for fit in self.known_fits), key=len) if is_too_small else ()
        return replace(reason, fix=fix, is_too_small=is_too_small, shortages=shortages, template_labels=labels)


def no_scale_up_reason(group: str, code: NoScaleUpCode, message: str, *limits: PoolLimit) -> NoScaleUpReason:
    """Return one of Cluster Autoscaler's reasons."""
    return NoScaleUpReason(AutoscalerName.CLUSTER_AUTOSCALER, group, code, message, limits)


def no_scale_up_reasons(candidates: Sequence[GroupCandidate], pod_class: int) -> tuple[NoScaleUpReason, ...]:
    """Return why each group adds no node for a class, with the event if all reasons are known."""
    skip_reasons = [candidate.skip_reason for candidate in candidates if candidate.skip_reason]
    if any(reason.message == _MAX_NODES_MESSAGE for reason in skip_reasons):
        event_message = _NOT_TRIGGERED_PREFIX + _MAX_NODES_MESSAGE
    elif all(candidate.zone_fits for candidate in candidates):
        filter_reasons = [candidate.filter_reasons(pod_class) for candidate in candidates if not candidate.skip_reason]
        event_message = not_triggered_message([*filter_reasons, *([reason.message] for reason in skip_reasons)])
    else:
        event_message = ""
    return tuple(replace(candidate.no_scale_up_reason(pod_class), event=event_message) for candidate in candidates)


def not_triggered_message(reasons_by_group: Iterable[Sequence[str]]) -> str:
    """Return the message of the NotTriggerScaleUp event, whose numbers count groups."""
    reason_counts = Counter(reason for reasons in reasons_by_group for reason in reasons)
    return _NOT_TRIGGERED_PREFIX + ", ".join(f"{count} {text}" for text, count in sorted(reason_counts.items()))


def group_candidates(
    autoscaler: ClusterAutoscaler,
    settings: AutoscalingSettings,
    snapshot: ClusterSnapshot,
    sample_pods: Sequence[PodRecord],
    census: NodeCensus,
    *,
    with_reasons: bool = True,
) -> list[GroupCandidate]:
    """Try one pod of each class on an empty node of each group. Without reasons, a rejection has no text."""
    templates = [
        template
        for group in autoscaler.groups.values()
        for template in group.templates
        if not settings.is_in_failed_domain(template.node.metadata.labels)
    ]
    template_fits = _remembered_fits(snapshot, templates, sample_pods, with_reasons=with_reasons)
    candidates = []
    for name, group in autoscaler.groups.items():
        nodes_per_zone = census.nodes_per_zone[name]
        node_count = nodes_per_zone.total() + group.instances_without_node
        group_size = GroupSize(node_count, settings.max_sizes.get(name, group.max_size))
        group_fits = [fit for fit in template_fits if fit.template.pool == name]
        unavailable_reason = group.unavailable_reason or (NOT_READY if name in census.unhealthy_groups else "")
        skip_reason = _skip_reason(group, group_size, group_fits, census.limits, unavailable_reason)
        candidates.append(GroupCandidate(group, group_size, nodes_per_zone, group_fits, skip_reason))
    return candidates


def _by_spread_domain(templates: Sequence[NewNode], sample_pods: Sequence[PodRecord]) -> Iterable[list[NewNode]]:
    """An empty node affects another only by adding a spread domain, so those in the same ones are tried together."""
    keys = sorted({key for pod in sample_pods for key in spread_keys(pod)} - {HOSTNAME})
    return group_pairs((tuple(map(new.node.metadata.labels.get, keys)), new) for new in templates).values()


def _remembered_fits(
    snapshot: ClusterSnapshot, templates: Sequence[NewNode], sample_pods: Sequence[PodRecord], *, with_reasons: bool
) -> list[TemplateFit]:
    """Try the pods on the templates, except for those whose results the snapshot's memory has."""
    fits = []
    for batch in _by_spread_domain(templates, sample_pods):
        if snapshot.memory and any((new.pool, new.zone) not in snapshot.memory.node_infos for new in batch):
            _learn_templates(snapshot, snapshot.memory, batch)
        remembered = snapshot.memory and _fits_with_memory(
            snapshot, snapshot.memory, batch, sample_pods, with_reasons=with_reasons
        )
        fits += remembered or _template_fits(snapshot, batch, sample_pods, with_reasons=with_reasons)
    return fits


def _learn_templates(snapshot: ClusterSnapshot, memory: TemplateMemory, templates: Sequence[NewNode]) -> None:
    """Only the pods that start on a new node show whether the memory applies."""
    with snapshot.fork():
        for new, name in zip(templates, snapshot.add_nodes(templates), strict=True):
            memory.node_infos[new.pool, new.zone] = TemplateNodeInfo(new.node, snapshot.free_resources(name))


def _fits_with_memory(
    snapshot: ClusterSnapshot,
    memory: TemplateMemory,
    templates: Sequence[NewNode],
    sample_pods: Sequence[PodRecord],
    *,
    with_reasons: bool,
) -> list[TemplateFit] | None:
    keys = {pod.id: memory.keys(pod, templates, snapshot.cluster) or [] for pod in sample_pods}
    if not (with_reasons or all(keys.values())):
        return None  # reasons that cannot be remembered would slow down each later round
    results = {pod_id: [memory.results[key] for key in own if key in memory.results] for pod_id, own in keys.items()}
    if unknown := [pod for pod in sample_pods if len(results[pod.id]) < len(templates)]:
        fits = _template_fits(snapshot, templates, unknown, with_reasons=True)
        for index, pod in enumerate(unknown):
            results[pod.id] = [(fit.rejections[index], fit.overheads[index]) for fit in fits]
            memory.results.update(zip(keys[pod.id], results[pod.id], strict=False))
    requests = [pod.pod_class.requests for pod in sample_pods]
    specs = [pod.pod.spec for pod in sample_pods]
    return [
        TemplateFit(
            template,
            memory.node_infos[template.pool, template.zone],
            [rejection for rejection, _ in own],
            [overhead for _, overhead in own],
            requests,
            specs,
        )
        for template, *own in zip(templates, *results.values(), strict=True)
    ]


def _template_fits(
    snapshot: ClusterSnapshot, templates: Sequence[NewNode], sample_pods: Sequence[PodRecord], *, with_reasons: bool
) -> list[TemplateFit]:
    with snapshot.fork():
        node_names = snapshot.add_nodes(templates)
        rejections_by_pod = (
            snapshot.filter_statuses(pod, node_names)
            if with_reasons
            else [None if fits else _UNEXPLAINED for fits in snapshot.fits(pod, node_names)]
            for pod in sample_pods
        )
        rejections_by_node = zip(*rejections_by_pod, strict=True)
        return [
            TemplateFit(
                template,
                TemplateNodeInfo(template.node, snapshot.free_resources(name)),
                rejections,
                [
                    overhead_shortage(snapshot.cluster, name, pod.pod_class.requests)
                    for pod in sample_pods
                    if with_reasons
                ],
                [pod.pod_class.requests for pod in sample_pods],
                [pod.pod.spec for pod in sample_pods],
            )
            for template, name, rejections in zip(templates, node_names, rejections_by_node, strict=True)
        ]


def _skip_reason(
    group: AutoscaledGroup,
    group_size: GroupSize,
    template_fits: Sequence[TemplateFit],
    limits: Sequence[ClusterLimit],
    unavailable_reason: str,
) -> NoScaleUpReason | None:
    reason = partial(no_scale_up_reason, group.name)
    if group.templates and not template_fits:
        return reason(NoScaleUpCode.UNAVAILABLE, "its nodes would be in a failed zone or domain")
    if unavailable_reason:
        backoff = group.backoff and replace(group.backoff, has_template=bool(template_fits))
        return replace(
            reason(NoScaleUpCode.UNAVAILABLE, unavailable_reason),
            clause=f"it is {unavailable_reason}",
            backoff=backoff,
        )
    if group_size.size >= group_size.maximum:
        code = NoScaleUpCode.LIMIT if template_fits else NoScaleUpCode.UNAVAILABLE
        size_today = group.loaded_size if group.loaded_size < group_size.maximum else None
        size_limit = PoolLimit("nodes", str(group_size.maximum), str(group_size.size), size_today=size_today)
        return reason(code, "max node group size reached", size_limit)
    if not template_fits:
        return reason(NoScaleUpCode.UNKNOWN, "it has no node to copy (describe one with --node-groups)")
    reached_limits = []
    for limit in limits:
        if not all(limit.cap_node_count(1, fit.template.node) for fit in template_fits):
            maximum, used = (format_resource_amount(limit.resource, amount) for amount in (limit.maximum, limit.used))
            reached_limits.append(PoolLimit(limit.resource, maximum, used, cluster_wide=True))
    limited_resources = [limit.resource for limit in reached_limits]
    message = f'exceeded quota: "cluster-wide", resources: {", ".join(limited_resources)}'
    message = _MAX_NODES_MESSAGE if "nodes" in limited_resources else message
    return reason(NoScaleUpCode.LIMIT, message, *reached_limits) if reached_limits else None
