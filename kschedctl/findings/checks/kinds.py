"""Checks for kinds that a result depends on, but that the input lacks."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

from kschedctl.findings.finding import Finding, Weight, unknown_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.required_kinds import Reading, readings_of
from kschedctl.findings.subjects import (
    AppliedObjects,
    CreatedPods,
)
from kschedctl.findings.unread_kinds import Gaps, UnreadKind, unread_versions
from kschedctl.objects.apps import DaemonSet, Deployment, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.core import Namespace, PodDisruptionBudget, ResourceQuota
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.kinds import KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.workload_autoscalers import (
    HorizontalPodAutoscaler,
    ScaledObject,
    VerticalPodAutoscaler,
)
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WORKLOAD_TYPES, workload_key

KIND_ABSENT = register(
    "kind-absent",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The input files have no objects of a kind that the result depends on.",
    "the input lacks a kind that matters",
)
KIND_MISSING = register(
    "kind-missing",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A kind that the result depends on could not be read from the cluster.",
    "some kinds could not be read",
)
KIND_NOT_STORED = register(
    "kind-not-stored",
    Stage.CREATE,
    Weight.UNKNOWN,
    "The snapshot is from a release that did not store a kind that the result depends on.",
    "the snapshot is from an earlier kschedctl",
    "Take a new snapshot with kschedctl snapshot",
)
VERSION_NOT_READ = register(
    "version-not-read",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Objects in an unsupported API version were ignored.",
    "some objects were ignored",
)
NOT_JUDGED = register(
    "not-judged",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A pod cannot be evaluated, because objects that it needs could not be read.",
    "some pods cannot be evaluated",
)

_SILENT_IF_ABSENT: Final[frozenset[type[TopLevel]]] = frozenset(
    {
        *(Namespace, CsiNode, ResourceSlice, PodDisruptionBudget),
        *(ReplicationController, ReplicaSet, StatefulSet, DaemonSet),
    }
)
"""Kinds whose absence nothing else shows. A missing PVC, for example, appears in the scheduler's message."""
_MAX_NAMES: Final = 4


def _readings(new: CreatedPods, kinds: Collection[type[TopLevel]]) -> list[Reading]:
    return readings_of(new.pods, new.session.scheduler, new.session.cluster, kinds, new.effects)


def _deciding(readings: Iterable[Reading]) -> dict[type[TopLevel], bool]:
    """Return whether each kind could change the verdict."""
    decides: dict[type[TopLevel], bool] = {}
    for reading in readings:
        decides[reading.kind] = decides.get(reading.kind, False) or reading.decides
    return decides


@runs_on(CreatedPods)
def absent_kinds(new: CreatedPods) -> Iterator[Finding]:
    """Report the kinds that plain files have no objects of. Unlike a snapshot, they cannot say if there are any."""
    decides = _deciding(_readings(new, _SILENT_IF_ABSENT.intersection(new.cluster.absent)))
    for kind in KINDS:
        if kind.type in decides:
            message = f"no {kind.kind} in the input (kubectl get {kind.plural} -A): {kind.if_missing}"
            yield KIND_ABSENT.finding(message, weight=unknown_if(decides[kind.type]))


@runs_on(CreatedPods)
def unreadable_kinds(new: CreatedPods) -> Iterator[Finding]:
    """Report the kinds that could not be read, and the pods that cannot be evaluated without them."""
    gaps = new.cluster.gaps
    yield from gap_findings(gaps, [*_readings(new, gaps), *_blocking_kinds(new)], changes=new.effects.changes)
    yield from unevaluated_findings(new.unevaluated)


def _blocking_kinds(new: CreatedPods) -> Iterator[Reading]:
    """Yield the kinds that can stop an operation, and that many clusters have no objects of."""
    if any(not record.pod.metadata.creation_timestamp for record in new.pods):
        yield Reading(ResourceQuota, True)
    if new.effects.evicts:
        yield Reading(PodDisruptionBudget, True)


def gap_findings(gaps: Gaps, readings: Iterable[Reading], *, changes: bool = False) -> Iterator[Finding]:
    """Yield one finding per reason. All workload kinds matter if existing workloads or their pods `changes`."""
    decides = _deciding([*readings, *(Reading(kind, True) for kind in WORKLOAD_TYPES if changes)])
    relevant = [gaps[kind.type] for kind in KINDS if kind.type in decides and kind.type in gaps]
    for reason in dict.fromkeys(gap.reason for gap in relevant if not gap.text):
        same = [gap for gap in relevant if gap.reason == reason and not gap.text]
        weight = unknown_if(any(decides[gap.kind.type] for gap in same))
        yield KIND_MISSING.finding(_describe_gaps(same), weight=weight)
    for gap in relevant:
        if gap.text:
            yield VERSION_NOT_READ.finding(gap.text, weight=unknown_if(decides[gap.kind.type]))


def _describe_gaps(gaps: Sequence[UnreadKind]) -> str:
    """Describe kinds that are missing for one reason, grouped by their effect."""
    by_effect: dict[str, list[str]] = {}
    for gap in gaps:
        by_effect.setdefault(gap.weakens, []).append(gap.kind.resource)
    if len(by_effect) == 1:
        ((effect, resources),) = by_effect.items()
        return f"{format_names(resources, len(resources))} could not be read ({gaps[0].reason}): {effect}"
    effects = "; ".join(f"{format_names(names, len(names))}: {effect}" for effect, names in by_effect.items())
    return f"{len(gaps)} kinds could not be read ({gaps[0].reason}). {effects}"


def unevaluated_findings(causes: Mapping[str, str]) -> Iterator[Finding]:
    """Yield one finding per cause, given the cause for each pod."""
    by_cause: dict[str, list[str]] = {}
    for name, cause in causes.items():
        by_cause.setdefault(cause, []).append(name)
    for cause, names in by_cause.items():
        yield NOT_JUDGED.finding(f"{format_names(names, _MAX_NAMES)} cannot be evaluated: {cause}")


@runs_on(CreatedPods)
def unstored_kinds(new: CreatedPods) -> Iterator[Finding]:
    """Report the kinds that an earlier release left out of its snapshots, if the result depends on them."""
    if not (unstored := new.cluster.unstored):
        return
    decides = _deciding([*_readings(new, unstored), *_blocking_kinds(new), *_autoscaler_kinds(new)])
    if names := [kind.kind for kind in KINDS if kind.type in unstored and decides.get(kind.type)]:
        yield KIND_NOT_STORED.finding(
            f"the snapshot is from a kschedctl release that did not store {format_names(names, len(names))} objects, "
            "so the cluster may have some; take a new snapshot"
        )


def _autoscaler_kinds(new: CreatedPods) -> Iterator[Reading]:
    """Yield the kinds that could set the replicas or requests of a workload that already runs."""
    existing = {workload_key(obj) for obj in new.cluster.objects if isinstance(obj, Deployment | StatefulSet)}
    if any(workload_key(obj) in existing for obj in new.manifests):
        for kind in (HorizontalPodAutoscaler, ScaledObject, VerticalPodAutoscaler):
            yield Reading(kind, True)


@runs_on(AppliedObjects)
def unsupported_versions(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report each relevant kind that the manifests use in an unsupported API version."""
    for _, message in unread_versions(manifests.release.skipped_counts):
        yield VERSION_NOT_READ.finding(message)
