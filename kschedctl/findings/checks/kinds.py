"""Checks for kinds that a result depends on, but that the input lacks."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

from kschedctl.findings.finding import Finding, Weight, unknown_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.required_kinds import Reading, readings_of
from kschedctl.findings.subjects import NO_NODES, AppliedObjects, CreatedPods
from kschedctl.findings.unread_kinds import Gaps, UnreadKind, unread_versions
from kschedctl.objects.apps import DaemonSet, Deployment, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.core import Namespace, PodDisruptionBudget, PriorityClass, ResourceQuota, RuntimeClass
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject, VerticalPodAutoscaler
from kschedctl.simulation.stages import Stage
from kschedctl.sources.missing_kinds import UNAVAILABLE
from kschedctl.workloads import WORKLOAD_TYPES, workload_key

PDB_STATUS_MISSING = register(
    "pdb-status-missing",
    Stage.SCHEDULE,
    Weight.NOTE,
    "A PDB has no status, which preemption reads. It is computed for a handwritten cluster, or else allows nothing.",
)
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
    "Take a new snapshot with kschedctl snapshot take -o FILE",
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
    "Add the missing kinds to the input: export them with kubectl get -A -o yaml, and pass that file with -c too",
)

_SILENT_IF_ABSENT: Final[frozenset[type[TopLevel]]] = frozenset(
    {
        *(Namespace, CsiNode, ResourceSlice, PodDisruptionBudget),
        *(ReplicationController, ReplicaSet, StatefulSet, DaemonSet),
    }
)
"""Kinds whose absence nothing else shows. A missing PVC, for example, appears in the scheduler's message."""
_MAX_NAMES: Final = 4


def _dependencies(created: CreatedPods, kinds: Collection[type[TopLevel]]) -> list[Reading]:
    return readings_of(created.pods, created.session.scheduler, created.session.cluster, kinds, created.effects)


def _affects_verdict_by_kind(dependencies: Iterable[Reading]) -> dict[type[TopLevel], bool]:
    """Return whether each kind could change the verdict."""
    affects_verdict: dict[type[TopLevel], bool] = {}
    for dependency in dependencies:
        affects_verdict[dependency.kind] = affects_verdict.get(dependency.kind, False) or dependency.decides
    return affects_verdict


@runs_on(CreatedPods)
def absent_kinds(created: CreatedPods) -> Iterator[Finding]:
    """Report the kinds that plain files have no objects of. Unlike a snapshot, they cannot say if there are any."""
    absent_types = _SILENT_IF_ABSENT.intersection(created.cluster.absent)
    affects_verdict = _affects_verdict_by_kind(_dependencies(created, absent_types))
    for kind in KINDS:
        if kind.type in affects_verdict:
            message = f"no {kind.kind} in the input (kubectl get {kind.plural} -A): {kind.if_missing}"
            yield KIND_ABSENT.finding(message, weight=unknown_if(affects_verdict[kind.type]))


@runs_on(CreatedPods)
def absent_pdb_statuses(created: CreatedPods) -> Iterator[Finding]:
    """Report the PDBs without a status, which is all that kube-scheduler reads when it chooses victims."""
    pdbs = created.session.cluster.objects.all(PodDisruptionBudget).values() if created.effects.preempts else ()
    if names := sorted(pdb.full_name for pdb in pdbs if not pdb.status.is_reported):
        yield PDB_STATUS_MISSING.finding(f"no status for PDB {format_names(names)}; assuming disruptionsAllowed: 0")


@runs_on(CreatedPods)
def unreadable_kinds(created: CreatedPods) -> Iterator[Finding]:
    """Report the kinds that could not be read, and the pods that cannot be evaluated without them."""
    # `failed_lists` reports the others.
    gaps = {kind: gap for kind, gap in created.cluster.gaps.items() if gap.reason != UNAVAILABLE}
    readings = [*_dependencies(created, gaps), *_blocking_kinds(created), *_unlisted_classes(created)]
    yield from gap_findings(gaps, readings, changes=created.effects.changes)
    yield from unevaluated_findings(created.unevaluated)
    if not (created.simulator or created.is_trial) and created.cluster.lacks_nodes(created.session):
        yield NOT_JUDGED.finding(f"no pod can be evaluated: {NO_NODES}")


def _blocking_kinds(created: CreatedPods) -> Iterator[Reading]:
    """Yield the kinds that can stop an operation, and that many clusters have no objects of."""
    if any(not record.pod.metadata.creation_timestamp for record in created.pods):
        yield Reading(ResourceQuota, True)
    if created.effects.evicts:
        yield Reading(PodDisruptionBudget, True)


def _unlisted_classes(created: CreatedPods) -> Iterator[Reading]:
    """Yield the classes that new pods name, if they are forbidden. A running pod outlives a change to its class."""
    failed = {kind for kind, gap in created.cluster.gaps.items() if gap.reason == "Forbidden"}
    specs = [
        record.pod.spec for record in (created.pods if failed else ()) if not record.pod.metadata.creation_timestamp
    ]
    if RuntimeClass in failed and any(spec.runtime_class_name for spec in specs):
        yield Reading(RuntimeClass, True)
    names = filter(None, (spec.priority_class_name for spec in specs))
    if PriorityClass in failed and not all(name.startswith("system-") for name in names):
        yield Reading(PriorityClass, True)


def gap_findings(gaps: Gaps, dependencies: Iterable[Reading], *, changes: bool = False) -> Iterator[Finding]:
    """Yield one finding per reason. All workload kinds matter if existing workloads or their pods `changes`."""
    workload_readings = (Reading(kind, True) for kind in WORKLOAD_TYPES if changes)
    affects_verdict = _affects_verdict_by_kind([*dependencies, *workload_readings])
    relevant_gaps = [gaps[kind.type] for kind in KINDS if kind.type in affects_verdict and kind.type in gaps]
    for reason in dict.fromkeys(gap.reason for gap in relevant_gaps if not gap.text):
        same_reason_gaps = [gap for gap in relevant_gaps if gap.reason == reason and not gap.text]
        weight = unknown_if(any(affects_verdict[gap.kind.type] for gap in same_reason_gaps))
        yield KIND_MISSING.finding(_describe_gaps(same_reason_gaps), weight=weight)
    for gap in relevant_gaps:
        if gap.text:
            yield VERSION_NOT_READ.finding(gap.text, weight=unknown_if(affects_verdict[gap.kind.type]))


def _describe_gaps(gaps: Sequence[UnreadKind]) -> str:
    """Describe kinds that are missing for one reason, grouped by their effect."""
    resources_by_effect = group_pairs((gap.weakens, gap.kind.resource) for gap in gaps)
    if len(resources_by_effect) == 1:
        ((effect, resources),) = resources_by_effect.items()
        return f"{format_names(resources, len(resources))} could not be read ({gaps[0].reason}): {effect}"
    effects_text = "; ".join(
        f"{format_names(resource_names, len(resource_names))}: {effect}"
        for effect, resource_names in resources_by_effect.items()
    )
    return f"{len(gaps)} kinds could not be read ({gaps[0].reason}). {effects_text}"


def unevaluated_findings(cause_by_pod: Mapping[str, str]) -> Iterator[Finding]:
    """Yield one finding per cause, given the cause for each pod."""
    pods_by_cause = group_pairs((cause, pod_name) for pod_name, cause in cause_by_pod.items())
    for cause, pod_names in pods_by_cause.items():
        yield NOT_JUDGED.finding(f"{format_names(pod_names, _MAX_NAMES)} cannot be evaluated: {cause}")


@runs_on(CreatedPods)
def unstored_kinds(created: CreatedPods) -> Iterator[Finding]:
    """Report the kinds that an earlier release left out of its snapshots, if the result depends on them."""
    if not (unstored_types := created.cluster.unstored):
        return
    affects_verdict = _affects_verdict_by_kind(
        [*_dependencies(created, unstored_types), *_blocking_kinds(created), *_autoscaler_kinds(created)]
    )
    if kind_names := [kind.kind for kind in KINDS if kind.type in unstored_types and affects_verdict.get(kind.type)]:
        yield KIND_NOT_STORED.finding(
            f"the snapshot is from a kschedctl release that did not store {format_names(kind_names, len(kind_names))} "
            "objects, so the cluster may have some; take a new snapshot"
        )


def _autoscaler_kinds(created: CreatedPods) -> Iterator[Reading]:
    """Yield the kinds that could set the replicas or requests of a workload that already runs."""
    existing_keys = {workload_key(obj) for obj in created.cluster.objects if isinstance(obj, Deployment | StatefulSet)}
    if any(workload_key(obj) in existing_keys for obj in created.manifests):
        for kind in (HorizontalPodAutoscaler, ScaledObject, VerticalPodAutoscaler):
            yield Reading(kind, True)


@runs_on(AppliedObjects)
def unsupported_versions(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report each relevant kind that the manifests use in an unsupported API version."""
    for _, message in unread_versions(manifests.release.skipped_counts):
        yield VERSION_NOT_READ.finding(message)
