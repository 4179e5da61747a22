"""Checks for kinds that a result depends on, but that the input lacks."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, workload_key
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.diagnosis.findings.attach_limits import stays_within_known_limits
from kschedctl.diagnosis.findings.export_breadth import is_broad_export
from kschedctl.diagnosis.findings.finding import ChangeableAnswer, Excuse, Finding, Prominence, Weight, unknown_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.required_kinds import Reading, readings_of
from kschedctl.diagnosis.findings.subjects import NO_NODES, AppliedObjects, ClusterInput, CreatedPods
from kschedctl.diagnosis.findings.unread_kinds import Gaps, UnreadKind, unread_versions
from kschedctl.diagnosis.findings.wording import (
    EXPORT_STEP,
    GRANT_ACCESS,
    NEW_SNAPSHOT,
    PRINT_ROLE,
    export_command,
    listed,
)
from kschedctl.objects.apps import DaemonSet, Deployment, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.core import (
    LimitRange,
    Namespace,
    PodDisruptionBudget,
    PriorityClass,
    ResourceQuota,
    RuntimeClass,
)
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.storage import CsiDriver, CsiNode, PersistentVolumeClaim
from kschedctl.objects.text.phrases import as_sentence, format_names
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject, VerticalPodAutoscaler
from kschedctl.simulation.stages import Stage
from kschedctl.sources.snapshots.missing_kinds import NODES_FORBIDDEN, UNAVAILABLE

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
    "The input files have no objects of a kind that the result depends on. A note if they show that none can decide.",
    "the input lacks a kind that matters",
    EXPORT_STEP,
    prominence=Prominence.GENERAL,
    excuse=Excuse.GAP_IN_TEST,
)
KIND_MISSING = register(
    "kind-missing",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A kind that the result depends on could not be read from the cluster.",
    "some kinds could not be read",
    EXPORT_STEP,
    excuse=Excuse.GAP_IN_TEST,
)
KIND_NOT_STORED = register(
    "kind-not-stored",
    Stage.CREATE,
    Weight.UNKNOWN,
    "The snapshot is from a release that did not store a kind that the result depends on.",
    "the snapshot is from an earlier kschedctl",
    "Take a new snapshot, and run this again on it",
    excuse=Excuse.GAP_IN_TEST,
)
VERSION_NOT_READ = register(
    "version-not-read",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Objects in an unsupported API version were ignored.",
    "some objects were ignored",
    "Write or export those objects in a supported API version, and run this again",
    excuse=Excuse.SHARED,
)
NOT_JUDGED = register(
    "not-judged",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A pod cannot be evaluated, because objects that it needs could not be read.",
    "some pods cannot be evaluated",
    EXPORT_STEP,
    excuse=Excuse.GAP_IN_TEST,
)

_SILENT_IF_ABSENT: Final[frozenset[type[TopLevel]]] = frozenset(
    {
        *(Namespace, CsiNode, ResourceSlice, PodDisruptionBudget),
        *(ReplicationController, ReplicaSet, StatefulSet, DaemonSet),
    }
)
"""Kinds whose absence nothing else shows. A missing PVC, for example, appears in the scheduler's message."""
_CHECKED_WITHOUT_NODES: Final = {
    Pod: "validation",
    ResourceQuota: "quotas",
    LimitRange: "LimitRanges",
    PersistentVolumeClaim: "references to PVCs and other objects",
}
"""The checks that work within one namespace, by the kind that each needs."""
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
        if kind.type not in affects_verdict:
            continue
        message = f"the cluster input has no {kind.kind}, so {kind.if_missing.replace('assuming', 'this assumes')}"
        decides = affects_verdict[kind.type] and not _cannot_decide(kind.type, created)
        can_change: ChangeableAnswer = "yes" if _only_restricts(kind.type, created) else "both"
        finding = KIND_ABSENT.finding(message, weight=unknown_if(decides), can_change=can_change)
        if _is_known_to_have_none(kind.type, created.cluster):
            yield finding
        elif created.cluster.is_handwritten:
            step = f"Add any {kind.kind} to the cluster input. If there is none, use --allow-caveat {KIND_ABSENT.id}"
            yield replace(finding, next_step=step)
        else:
            evidence = f"The real cluster may have {kind.kind} objects that were not exported."
            yield replace(finding, evidence=(evidence,), commands=(export_command(kind.plural),))


def _cannot_decide(kind: type[TopLevel], created: CreatedPods) -> bool:
    if kind is CsiNode:  # every real node has one
        return stays_within_known_limits(created)
    return _is_known_to_have_none(kind, created.cluster)


def _is_known_to_have_none(kind: type[TopLevel], cluster: ClusterInput) -> bool:
    """A handwritten cluster has the objects that its author wants, and a broad export has asked for them."""
    if kind not in (PodDisruptionBudget, DaemonSet) or not (cluster.is_handwritten or is_broad_export(cluster)):
        return False
    return kind is not DaemonSet or not any(type(obj) is Pod and is_daemon_set_pod(obj) for obj in cluster.objects)


def _only_restricts(kind: type[TopLevel], created: CreatedPods) -> bool:
    """Return whether no object of a kind could turn a failure into a pass."""
    if kind is CsiNode:
        scheduler = created.cluster.scheduler
        drivers = created.session.cluster.objects.all(CsiDriver).values()
        requires_driver = scheduler.version.facts.every_csi_driver_must_be_present or any(
            driver.spec.prevent_pod_scheduling_if_missing for driver in drivers
        )
        return not (requires_driver and scheduler.gates.enabled("VolumeLimitScaling"))
    # PDBs also choose the victims of a preemption.
    return kind is DaemonSet or (kind is PodDisruptionBudget and not created.effects.preempts)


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
    cluster = created.cluster
    for finding in gap_findings(gaps, readings, changes=created.effects.changes):
        # The role that allows listing the Nodes allows these too, so one doubt is enough.
        yield replace(finding, weight=Weight.NOTE) if cluster.forbids_nodes else finding
    causes = {pod: cause for pod, cause in created.unevaluated.items() if cause != cluster.why_no_nodes}
    yield from unevaluated_findings(causes, cluster.gaps)
    if len(causes) < len(created.unevaluated) or _single_pods_lack_nodes(created):
        yield unread_nodes_finding(cluster)


def _single_pods_lack_nodes(created: CreatedPods) -> bool:
    """Return whether pods that are evaluated alone need the Nodes. A gated or refused pod does not get that far."""
    if created.simulator or created.is_trial or not created.cluster.lacks_nodes(created.session):
        return False
    return any(not record.pod.spec.scheduling_gates for record in created.pods)


def unread_nodes_finding(cluster: ClusterInput) -> Finding:
    """Say that no pod can be placed, what was checked all the same, and how to get the Nodes."""
    if not cluster.forbids_nodes:
        return NOT_JUDGED.finding(f"{NO_NODES}, so no pod can be evaluated", commands=[export_command("nodes")])
    checked = ", ".join(words for kind, words in _CHECKED_WITHOUT_NODES.items() if kind not in cluster.gaps)
    evidence = [f"Only the checks that need no nodes were made: {checked}."]
    return NOT_JUDGED.finding(NODES_FORBIDDEN, evidence=evidence, next_step=GRANT_ACCESS, commands=[PRINT_ROLE])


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
        step, commands = _step_for_gaps(same_reason_gaps)
        yield KIND_MISSING.finding(_describe_gaps(same_reason_gaps), weight=weight, next_step=step, commands=commands)
    for gap in relevant_gaps:
        if gap.text:
            yield VERSION_NOT_READ.finding(gap.text, weight=unknown_if(affects_verdict[gap.kind.type]))


def _describe_gaps(gaps: Sequence[UnreadKind]) -> Wording:
    """Describe kinds that are missing for one reason, grouped by their effect."""
    resources_by_effect = group_pairs((gap.weakens, gap.kind.resource) for gap in gaps)
    message = f"{listed(gap.kind.resource for gap in gaps)} could not be read ({gaps[0].reason})"
    if len(gaps) == 1:
        return Wording(message, (as_sentence(gaps[0].weakens),))
    effects = (f"Without {', '.join(resources)}, {effect}." for effect, resources in resources_by_effect.items())
    return Wording(message, tuple(effects))


def _step_for_gaps(gaps: Collection[UnreadKind]) -> tuple[str, list[str]]:
    """Return how to get the kinds that were not read. An export would fail for a user who may not list them."""
    if any(gap.reason == "Forbidden" for gap in gaps):
        return GRANT_ACCESS, [PRINT_ROLE]
    if resources := [gap.kind.resource for gap in gaps if not gap.text and gap.reason != "OtherVersion"]:
        return EXPORT_STEP, [export_command(*resources)]
    return VERSION_NOT_READ.next_step if gaps else EXPORT_STEP, []


def unevaluated_findings(cause_by_pod: Mapping[str, str], gaps: Gaps | None = None) -> Iterator[Finding]:
    """Yield one finding per cause, given the cause for each pod."""
    pods_by_cause = group_pairs((cause, pod_name) for pod_name, cause in cause_by_pod.items())
    for cause, pod_names in pods_by_cause.items():
        step, commands = _step_for_gaps((gaps or {}).values())
        evidence = f"So {format_names(pod_names, _MAX_NAMES)} cannot be evaluated."
        yield NOT_JUDGED.finding(cause, evidence=[evidence], next_step=step, commands=commands)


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
            "the snapshot is from an earlier kschedctl, which left out objects that matter here",
            evidence=[f"It did not store {', '.join(kind_names)} objects, so the cluster may have some."],
            commands=[NEW_SNAPSHOT],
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
