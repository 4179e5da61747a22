"""Summarize what a snapshot or another input contains and lacks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Annotated, Literal

from msgspec import field
from msgspec.structs import replace

from kschedctl.objects.kinds import STORED_KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import ZERO
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.objects.usage import sample_timestamp
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.model import API_VERSION
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.snapshots.capacity_totals import allocatable_total, requested_total
from kschedctl.sources.snapshots.snapshot import Header, MissingKind, PolicyRule


class SnapshotOrigin(ReportObject, frozen=True):
    """Where and when a snapshot was taken. Unknown values are null."""

    taken_at: Annotated[str | None, doc("When the snapshot was taken (RFC 3339).")]
    taken_by: Annotated[str | None, doc("Program and version.")]
    server: Annotated[str | None, doc("URL of the API server.")]
    context: Annotated[str | None, doc("The kubeconfig context.")]
    files: Annotated[list[str], doc("Files that it was converted from.")]
    kubernetes_version: Annotated[str | None, doc("Version of the API server.")]
    redacted: Annotated[list[str], doc("The redactions that were applied.")]
    resource_versions: Annotated[dict[str, str], doc("resourceVersion of each list.")]


class KindCount(ReportObject, frozen=True):
    """The number of objects of one kind."""

    resource: Annotated[str, doc("`plural.group`.")]
    count: Annotated[int, doc("Number of objects.")]


class PodCounts(ReportObject, frozen=True):
    """Pod counts by scheduling state."""

    on_nodes: Annotated[int, doc("On a node and not finished.")]
    pending: Annotated[int, doc("Not bound to a node.")]
    finished: Annotated[int, doc("Succeeded or Failed; the scheduler ignores these pods.")]


class ResourceTotal(ReportObject, frozen=True):
    """Cluster-wide totals for one resource."""

    resource: Annotated[str, doc("Name of the resource.")]
    allocatable: Annotated[str, doc("Total allocatable on all nodes.")]
    requested: Annotated[str, doc("Total requested by bound pods.")]


class AccessRule(ReportObject, frozen=True):
    """The RBAC rule required to list a kind."""

    api_groups: Annotated[list[str], doc("API groups.")]
    resources: Annotated[list[str], doc("Resources.")]
    verbs: Annotated[list[str], doc("Verbs.")]
    resource_names: Annotated[list[str], doc("The only objects that are read. Empty means all.")] = []


class Gap(ReportObject, frozen=True):
    """A kind that could not be read."""

    resource: Annotated[str, doc("`plural.group`.")]
    reason: Annotated[str, doc("`Forbidden`, `NotServed`, `NotCollected`, `OtherVersion` or `Unavailable`.")]
    message: Annotated[str | None, doc("The API server's message.")]
    weakens: Annotated[str | None, doc("The effect on results, or null if there is none.")]
    rule: Annotated[AccessRule | None, doc("The required RBAC rule.")]


class NoteReport(ReportObject, frozen=True):
    """A note about how the input was collected."""

    code: Annotated[str, doc("Short name, stable for scripts.")]
    text: Annotated[str, doc("The message.")]


class SelfCheck(ReportObject, frozen=True):
    """How the simulated reasons for pending pods compare with their PodScheduled messages."""

    compared: Annotated[int, doc("Number of pending pods that have such a message.")]
    same: Annotated[int, doc("How many of them get the same reasons, ignoring node counts.")]
    different: Annotated[list[str], doc("The others, as `namespace/name`.")]


class SampledPods(ReportObject, frozen=True):
    """The pods whose usage is known from the metrics API."""

    pods: Annotated[int, doc("Number of running pods that have a sample.")]
    sampled_at: Annotated[str, doc("The time of the oldest sample (RFC 3339).")]


class SnapshotInfo(ReportObject, frozen=True, kw_only=True):
    """The result of `snapshot info`."""

    api_version: Annotated[Literal["kschedctl.dev/v1alpha1"], doc("Version of this report.")] = API_VERSION
    kind: Annotated[Literal["SnapshotInfo"], doc("Kind of this report.")] = "SnapshotInfo"
    source: Annotated[list[str], doc("The inputs, as given.")]
    snapshots: Annotated[list[SnapshotOrigin], doc("The snapshots among the inputs.")]
    objects: Annotated[list[KindCount], doc("Object counts, omitting kinds with no objects.")]
    pods: Annotated[PodCounts, doc("Pod counts.")]
    resources: Annotated[list[ResourceTotal], doc("Cluster-wide resource totals.")]
    missing: Annotated[list[Gap], doc("Kinds that could not be read.")]
    notes: Annotated[list[NoteReport], doc("Notes about how the inputs were collected.")]
    rooms: Annotated[list[NodeRoom], doc("Capacity and usage per node; omitted with -q.")] = field(
        default_factory=list
    )
    self_check: Annotated[SelfCheck | None, doc("Null if no pending pod could be compared.")] = None
    unstored: Annotated[
        list[str], doc("Kinds that the release that wrote a snapshot did not store, as `plural.group`.")
    ] = []
    usage: Annotated[SampledPods | None, doc("Null if no pod has a sample.")] = None

    def brief(self) -> SnapshotInfo:
        """Return a copy without per-node details."""
        return replace(self, rooms=[])


def snapshot_info(loaded_objects: LoadedObjects, source: Sequence[str]) -> SnapshotInfo:
    """Build the `snapshot info` report."""
    return SnapshotInfo(
        source=list(source),
        snapshots=[snapshot_origin(header) for header in loaded_objects.snapshots],
        objects=_kind_counts(loaded_objects.objects),
        pods=_pod_counts(loaded_objects.objects),
        resources=_resource_totals(loaded_objects.objects),
        missing=[_missing_kind_report(missing) for header in loaded_objects.headers for missing in header.missing],
        notes=[
            NoteReport(code=note.code, text=note.text) for header in loaded_objects.headers for note in header.notes
        ],
        unstored=[kind.resource for kind in STORED_KINDS if kind.type in loaded_objects.unstored],
        usage=_sampled_pods(loaded_objects),
    )


def _sampled_pods(loaded_objects: LoadedObjects) -> SampledPods | None:
    times = [sample.time for _, sample in loaded_objects.usage.matched(loaded_objects.objects)]
    return SampledPods(pods=len(times), sampled_at=sample_timestamp(min(times))) if times else None


def snapshot_origin(header: Header) -> SnapshotOrigin:
    """Where and when a snapshot was taken."""
    return SnapshotOrigin(
        taken_at=header.taken_at or None,
        taken_by=header.taken_by or None,
        server=header.origin.server or None,
        context=header.origin.context or None,
        files=list(header.origin.files),
        kubernetes_version=header.kubernetes_version or None,
        redacted=list(header.redacted),
        resource_versions=header.resource_versions,
    )


def _kind_counts(objects: Sequence[TopLevel]) -> list[KindCount]:
    counts = Counter(type(api_object) for api_object in objects)
    return [KindCount(resource=kind.resource, count=counts[kind.type]) for kind in STORED_KINDS if counts[kind.type]]


def _pod_counts(objects: Sequence[TopLevel]) -> PodCounts:
    pods = [api_object for api_object in objects if isinstance(api_object, Pod)]
    active_pods = [pod for pod in pods if not pod.is_terminal]
    bound_pod_count = sum(bool(pod.spec.node_name) for pod in active_pods)
    return PodCounts(
        on_nodes=bound_pod_count, pending=len(active_pods) - bound_pod_count, finished=len(pods) - len(active_pods)
    )


def _resource_totals(objects: Sequence[TopLevel]) -> list[ResourceTotal]:
    allocatable = allocatable_total(objects)
    requested = requested_total(objects)
    return [
        ResourceTotal(
            resource=name, allocatable=str(allocatable.get(name, ZERO)), requested=str(requested.get(name, ZERO))
        )
        for name in sorted({*allocatable, *requested})
    ]


def _missing_kind_report(missing: MissingKind) -> Gap:
    return Gap(
        resource=missing.resource,
        reason=missing.reason,
        message=missing.message or None,
        weakens=missing.weakens or None,
        rule=None if missing.rule is None else _access_rule(missing.rule),
    )


def _access_rule(rule: PolicyRule) -> AccessRule:
    return AccessRule(
        api_groups=list(rule.api_groups),
        resources=list(rule.resources),
        verbs=list(rule.verbs),
        resource_names=list(rule.resource_names),
    )
