"""Build the scheduler, cluster and pod summaries that reports start with."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import get_args

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.control_plane.workloads import Workload, replica_count
from kschedctl.control_plane.workloads.job import concurrent_pods
from kschedctl.control_plane.workloads.workload import key_of, user_facing_key
from kschedctl.diagnosis.findings.acceptance import LOSSES, Target, acceptance_of
from kschedctl.diagnosis.findings.finding import Finding, Prominence, Weight
from kschedctl.errors import Place
from kschedctl.objects.apps import Job, ReplicaSet
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.model import (
    Caveat,
    ClusterSummary,
    PodSummary,
    SchedulerSummary,
    SourcePlace,
    StageName,
    WeightName,
    WorkloadSummary,
)
from kschedctl.sources.operators.embedded_template import embedded_template_path


def scheduler_summary(
    configuration: SchedulerConfiguration, options: SchedulingOptions, profile: str | None
) -> SchedulerSummary:
    """Summarize the scheduler and the profile used."""
    return SchedulerSummary(
        version=str(configuration.version),
        profile=profile,
        configuration=configuration.origin,
        options={"tieBreak": str(options.tie_break), "sampling": str(options.sampling), "seed": options.seed},
        feature_gates=configuration.gates.changed,
    )


def cluster_summary(
    cluster: ClusterState,
    source: Sequence[str],
    caveats: Sequence[Caveat],
    taken_at: str | None = None,
    changes: Sequence[str] = (),
) -> ClusterSummary:
    """Summarize the cluster's current state."""
    bound_count = int((cluster.pods.node >= 0).sum())
    return ClusterSummary(
        source=list(source),
        taken_at=taken_at,
        nodes=cluster.nodes.count,
        pods=bound_count,
        pending=len(cluster.pods) - bound_count,
        caveats=list(caveats),
        changes=list(changes),
    )


def caveat_of(finding: Finding, allowed_caveat_ids: Collection[str] = ()) -> Caveat:
    """Convert a finding, given the values of `--allow-caveat`."""
    is_note = finding.weight is Weight.NOTE
    note_step = finding.next_step if finding.check.weight is Weight.NOTE else ""  # not if evidence made it a note
    caveat = Caveat(
        code=finding.check.id,
        message=finding.full_message,
        reason=finding.message,
        evidence=list(finding.diagnosis or finding.evidence),
        commands=list(finding.commands),
        asides=list(finding.asides),
        alternative=finding.alternative or finding.check.alternative,
        follows_state=finding.follows_state,
        proposals=[] if is_note and finding.check.weight is not Weight.NOTE else list(finding.proposals),
        asks_for_edit=finding.check.asks_for_edit,
        weight=finding.weight.value,
        can_change=finding.can_change,
        nothing_evaluated=finding.nothing_evaluated,
        narrower_id=finding.check.narrower_id,
        stage=finding.check.stage.value,
        objects=[
            NamedObject(kind=kind, namespace=namespace or None, name=name) for kind, namespace, name in finding.objects
        ],
        workloads=list(map(str, finding.blocks)),
        source=source_place(finding.source_location),
        summary=finding.summary,
        next_step=note_step if is_note else finding.next_step or finding.check.next_step,
        next_step_tested=finding.is_step_tested,
        settings=list(finding.settings),
    )
    return with_acceptance(caveat, allowed_caveat_ids, finding.skipped)


def with_acceptance(caveat: Caveat, allowed: Collection[str], skipped: Sequence[Target] = ()) -> Caveat:
    """Apply the values of `--allow-caveat`. Only its id accepts a blocker that the simulation must go on past."""
    ids = list(filter(None, (caveat.narrower_id, caveat.code)))
    targets = skipped or [Target(obj.kind, obj.namespace or "", obj.name) for obj in caveat.objects]
    is_by_object = caveat.weight == "unknown" or caveat.code in LOSSES
    acceptance = acceptance_of(ids, targets if is_by_object else (), allowed, by_kind=bool(skipped))
    values = acceptance.values if caveat.may_change_answer else []
    return replace(caveat, accepted=acceptance.is_accepted, allow_values=values)


def with_caveats(cluster: ClusterSummary, *caveats: Caveat | None) -> ClusterSummary:
    """Return the summary with more caveats, the gravest first. Of those with the same text, the gravest stays."""
    unique_caveats: dict[tuple[str, str], Caveat] = {}
    for caveat in sorted(filter(None, (*cluster.caveats, *caveats)), key=_rank):
        unique_caveats.setdefault((caveat.code, caveat.message), caveat)
    return replace(cluster, caveats=list(unique_caveats.values()))


def _rank(caveat: Caveat) -> tuple[int, bool, int]:
    """Order by weight, and blockers by stage, since the earliest one is the cause."""
    leads = caveat.voids_pass or caveat.prominence is Prominence.REQUESTED
    stage_index = get_args(StageName).index(caveat.stage) if caveat.blocks else -leads
    return get_args(WeightName).index(caveat.weight), caveat.accepted, stage_index


def pod_summary(
    namespace: str,
    name: str,
    *,
    priority: int | None = None,
    location: Place | None = None,
    running_on: str | None = None,
    workload: WorkloadSummary | None = None,
    equal_pods: Sequence[str] = (),
) -> PodSummary:
    """Summarize the evaluated pod."""
    return PodSummary(
        namespace=namespace,
        name=name,
        priority=priority,
        source=source_place(location),
        running_on=running_on,
        workload=workload,
        equal_pods=list(equal_pods),
    )


def workload_summary(workload: Workload, *, from_cluster: bool) -> WorkloadSummary:
    """Summarize the workload whose replica is evaluated.

    A workload of the cluster stands for itself. But a ReplicaSet is a mere revision of its custom resource, and
    Kueue holds a suspended Job under its owner's name.
    """
    is_part = isinstance(workload, ReplicaSet) or (isinstance(workload, Job) and workload.spec.suspend)
    is_own = from_cluster and not is_part and embedded_template_path(workload) is None
    workload_key = key_of(workload) if is_own else user_facing_key(workload)
    role = workload.name.removeprefix(f"{workload_key.name}-")
    return WorkloadSummary(
        kind=workload_key.kind,
        namespace=workload_key.namespace,
        name=workload_key.name,
        pods=concurrent_pods(workload) if isinstance(workload, Job) else replica_count(workload),
        from_cluster=from_cluster,
        role="" if role in (workload.name, workload_key.kind.lower()) else role,
    )


def source_place(location: Place | None) -> SourcePlace | None:
    """Convert an optional source location."""
    return None if location is None else SourcePlace.of(location)
