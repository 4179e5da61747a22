"""Kinds that could not be read, and the pods whose result depends on them.

If a pod is unschedulable only because such objects are missing, the result is unknown rather than no.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, Protocol

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.required_kinds import Effects, Reading, readings_of
from kschedctl.objects.core import PriorityClass, RuntimeClass
from kschedctl.objects.kinds import KINDS, Kind, kind_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode
from kschedctl.sources.snapshots.snapshot import Header

_MAX_NAMES: Final = 3
WAITING_CODES: Final = (BlockCode.EARLIER_REPLICA, BlockCode.HELM_HOOK, BlockCode.SYNC_WAVE)


class UnreadKind(Struct, frozen=True):
    """A kind whose objects are missing, entirely or in part.

    Attributes:
        kind: The kind.
        reason: A short cause such as `Forbidden`; empty if `text` is set.
        weakens: The effect on results.
        text: A complete message that replaces the standard one.
        detail: The message in the snapshot's header, such as the served versions.
    """

    kind: Kind
    reason: str
    weakens: str = ""
    text: str = ""
    detail: str = ""


Gaps = Mapping[type[TopLevel], UnreadKind]


def gaps_of(
    headers: Iterable[Header], skipped_counts: Mapping[tuple[str, str], int]
) -> dict[type[TopLevel], UnreadKind]:
    """Return the kinds that the headers list as missing or that were skipped for their API version."""
    kind_by_resource = {kind.resource: kind for kind in KINDS}
    gaps = {}
    for missing in (missing for header in headers for missing in header.missing if missing.weakens):
        kind = kind_by_resource.get(missing.resource)
        if kind is not None:
            gaps[kind.type] = UnreadKind(kind, missing.reason, missing.weakens, detail=missing.message)
    for kind, gap_message in unread_versions(skipped_counts):
        gaps.setdefault(kind.type, UnreadKind(kind, "", text=gap_message))
    return gaps


def unread_versions(skipped_counts: Mapping[tuple[str, str], int]) -> Iterator[tuple[Kind, str]]:
    """Yield each relevant kind that was skipped for its API version, with a message."""
    for (api_version, kind_name), object_count in sorted(skipped_counts.items()):
        if (kind := kind_of(api_version, kind_name)) is not None and kind.is_in_group_of(api_version):
            supported = ", ".join(kind.api_versions)
            yield (
                kind,
                f"this result ignores {object_count} {kind_name} in version {api_version}, because kschedctl "
                f"reads only {supported}",
            )


class FilterFailure(Protocol):
    """A plugin's rejection of a node."""

    @property
    def plugin(self) -> str | None:
        """The plugin."""

    @property
    def reasons(self) -> Sequence[str]:
        """Its reasons."""


class NodeResult(Protocol):
    """The filter results of one node."""

    @property
    def feasible(self) -> bool:
        """Whether every filter accepts the node."""

    @property
    def status(self) -> FilterFailure | None:
        """The failure that kube-scheduler reports."""

    @property
    def all_failures(self) -> Sequence[FilterFailure]:
        """Every failure, if all filters were run."""


def unevaluated_pods(gaps: Gaps, session: Session, tracked_pods: Iterable[TrackedPod]) -> dict[str, str]:
    """Map each pending pod whose result depends on the gaps to the cause."""
    if not gaps:
        return {}
    cause_by_pod = {pod.name: _unevaluated_cause(pod, gaps, session) for pod in tracked_pods if pod.pending}
    return {pod_name: cause for pod_name, cause in cause_by_pod.items() if cause is not None}


def pods_that_need_nodes(unscheduled: Sequence[TrackedPod], stalled: Iterable[WorkloadKey]) -> list[TrackedPod]:
    """Return the pods that may fail only because the Nodes are unknown. The rollouts of `stalled` do not finish.

    Without Nodes, no pod starts or ends. So later replicas and later steps of a release wait forever, and old pods
    and Jobs keep the quota that they would have freed.
    """
    unplaced = [pod for pod in unscheduled if pod.outcome is Outcome.UNSCHEDULABLE or pod.kubelet_rejection]
    workloads = {pod.workload for pod in unplaced}
    jobs = (key for key in workloads if key.kind in ("Job", "CronJob"))
    namespaces_with_held_quota = {key.namespace for key in (*workloads.intersection(stalled), *jobs)}

    def waits_for_unplaced(pod: TrackedPod) -> bool:
        code = pod.reason.code if pod.reason else ""
        return code in WAITING_CODES or (code == BlockCode.QUOTA and pod.pod.namespace in namespaces_with_held_quota)

    return [*unplaced, *filter(waits_for_unplaced, unscheduled)] if unplaced else []


def _unevaluated_cause(tracked_pod: TrackedPod, gaps: Gaps, session: Session) -> str | None:
    if tracked_pod.record is None:
        return why_rejected(gaps, tracked_pod.pod)
    cause = why_inspected(gaps, session, [tracked_pod.record], tracked_pod.inspected)
    return cause or uncollected_claim(gaps, session, tracked_pod.pod)


def uncollected_claim(gaps: Gaps, session: Session, pod: Pod) -> str | None:
    """Return the cause if a pod's PVC was not collected. No filter runs without it."""
    if PersistentVolumeClaim not in gaps:
        return None
    names = pod.spec.claim_names
    has_all = all(session.cluster.objects.find(PersistentVolumeClaim, name, pod.namespace) for name in names)
    return None if has_all else _describe_cause(gaps, [PersistentVolumeClaim])


def why_inspected(gaps: Gaps, session: Session, pods: Sequence[PodRecord], pod_inspection: Any) -> str | None:
    """Like `why_unschedulable`, for what a simulation's `inspect` callback returned."""
    if getattr(pod_inspection, "outcome", None) != Outcome.UNSCHEDULABLE.value:
        return None
    return why_unschedulable(gaps, session, pods, lambda: pod_inspection.nodes)


def why_unschedulable(
    gaps: Gaps, session: Session, pods: Sequence[PodRecord], nodes: Callable[[], Iterable[NodeResult]]
) -> str | None:
    """Return the cause if missing kinds are all that keeps an unschedulable pod off some node, or None."""
    dependencies = readings_of(pods, session.scheduler, session.cluster, gaps, Effects())
    return why_filtered(gaps, dependencies, nodes()) if dependencies else None


def why_filtered(gaps: Gaps, dependencies: Iterable[Reading], nodes: Iterable[NodeResult]) -> str | None:
    """Like `why_unschedulable`, given the kinds that the pod depends on."""
    missing_readings = [dependency for dependency in dependencies if dependency.kind in gaps and dependency.refusals]
    blamed = frozenset().union(*(dependency.refusals for dependency in missing_readings))
    if not blamed or not any(_is_rejected_only_by(blamed, node) for node in nodes if not node.feasible):
        return None
    return _describe_cause(gaps, [dependency.kind for dependency in missing_readings])


def _is_rejected_only_by(blamed: frozenset[str], node: NodeResult) -> bool:
    """Whether nothing else rejects the node."""
    failures = node.all_failures or ([node.status] if node.status else [])
    return all(failure.plugin in blamed or blamed.issuperset(failure.reasons) for failure in failures)


def why_rejected(gaps: Gaps, pod: Pod) -> str | None:
    """Return the cause if the pod names a PriorityClass or RuntimeClass that could not be read, or None."""
    class_name_by_kind: dict[type[TopLevel], str | None] = {
        PriorityClass: pod.spec.priority_class_name,
        RuntimeClass: pod.spec.runtime_class_name,
    }
    unread_kinds = [kind for kind, class_name in class_name_by_kind.items() if class_name and kind in gaps]
    return _describe_cause(gaps, unread_kinds) or None


def _describe_cause(gaps: Gaps, kinds: Iterable[type[TopLevel]]) -> str:
    resources_by_reason: dict[str, list[str]] = {}
    gap_messages = []
    for gap in (gaps[kind] for kind in dict.fromkeys(kinds)):
        if gap.text:
            gap_messages.append(gap.text)
        else:
            resources_by_reason.setdefault(gap.reason, []).append(gap.kind.resource)
    cause_texts = (
        f"{format_names(resource_names, _MAX_NAMES)} could not be read ({reason})"
        for reason, resource_names in resources_by_reason.items()
    )
    return "; ".join([*cause_texts, *gap_messages])
