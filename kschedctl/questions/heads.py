"""Build a report's header: the scheduler, the cluster and the caveats."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec.structs import replace

from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.apps import Deployment
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import names_text
from kschedctl.objects.template_digest import ROLLED_KINDS, UNKNOWN
from kschedctl.questions.cluster import Cluster
from kschedctl.reports.caveats.alpha_features import alpha_object_caveats
from kschedctl.reports.caveats.autoscalers import autoscaler_caveats
from kschedctl.reports.caveats.cluster import (
    custom_pods_caveat,
    foreign_kinds_caveat,
    left_out_caveat,
    unknown_fields_caveat,
    unread_versions_caveats,
)
from kschedctl.reports.caveats.controllers import unfinished_workload_caveats
from kschedctl.reports.caveats.custom_resources import custom_field_caveats
from kschedctl.reports.caveats.drains import bypassed_budget_caveats, quota_delay_caveats
from kschedctl.reports.caveats.groups import pod_groups_caveat, release_groups_caveats
from kschedctl.reports.caveats.helm_hooks import unphased_hooks_caveat
from kschedctl.reports.caveats.jobs import failed_job_caveats, job_pod_counts
from kschedctl.reports.caveats.kinds_read import Effects, readings_of
from kschedctl.reports.caveats.missing_kinds import (
    why_not_judged,
    why_refusal_not_judged,
)
from kschedctl.reports.caveats.node_pools import missing_node_pools_caveat
from kschedctl.reports.caveats.not_judged import not_judged_caveats
from kschedctl.reports.caveats.rejections import ManifestRejections
from kschedctl.reports.caveats.resizes import without_resize_caveat
from kschedctl.reports.explain.build import ReportHead
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.model import Caveat
from kschedctl.reports.scale_up.build import with_counted_nodes
from kschedctl.reports.simulate.inspection import Inspection
from kschedctl.reports.summaries import with_caveats
from kschedctl.scheduling.decision import Outcome
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Task
from kschedctl.whatif.changes.change_text import text_of
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult, simulate
from kschedctl.workloads import key_of
from kschedctl.workloads.replicated import with_changed_template


def head_of(cluster: Cluster, release: Release | None = None) -> ReportHead:
    """Return the header for a cluster as loaded, with caveats about the manifests."""
    pending = [record.full_name for record in cluster.session.pending() if not record.pod.is_terminating]
    summary = replace(cluster.summary, already_pending=pending)
    if release is not None:
        summary = with_caveats(
            summary,
            *unread_versions_caveats(release.skipped),
            foreign_kinds_caveat(release.skipped),
            custom_pods_caveat(release),
            *alpha_object_caveats(release.objects),
            *custom_field_caveats(release, cluster.objects),
            *(ManifestRejections(release.objects, cluster.objects).all() if release.objects else ()),
            left_out_caveat(release.left_out),
            unknown_fields_caveat(release.unknown),
            *release_groups_caveats(release.objects, cluster.objects, cluster.scheduler.gates),
        )
    return ReportHead(cluster.scheduler_summary(None), summary)


def with_caveats_of_pods(
    head: ReportHead,
    cluster: Cluster,
    session: Session,
    pods: Sequence[PodRecord],
    effects: Effects,
    *,
    groups: bool = False,
    manifests: Sequence[TopLevel] = (),
    simulator: Simulator | None = None,
) -> ReportHead:
    """Add the caveats that apply to some pods. `groups` means that group scheduling was simulated."""
    caveats = cluster.pod_caveats(session, pods, effects, manifests, simulator)
    aside = None if groups else pod_groups_caveat((r.pod for r in pods), cluster.scheduler.gates)
    return replace(head, cluster=with_caveats(head.cluster, *caveats, aside))


def unjudged(cluster: Cluster, session: Session, tasks: Iterable[Task]) -> dict[str, str]:
    """Map each pending pod that could not be fully evaluated to the reason."""
    whys = {task.name: _why_not_judged(task, cluster, session) for task in tasks if task.pending}
    return {name: why for name, why in whys.items() if why is not None}


def with_caveats_of_run(
    head: ReportHead,
    cluster: Cluster,
    run: SimulationResult,
    effects: Effects,
    whys: Mapping[str, str] | None = None,
) -> ReportHead:
    """Add the caveats of a finished simulation.

    Args:
        head: The report's header.
        cluster: The cluster as loaded.
        run: The simulation's result.
        effects: What the simulation did, which determines the kinds that matter.
        whys: The result of `unjudged`, or None to compute it.
    """
    if whys is None:
        whys = unjudged(cluster, run.session, run.unscheduled)
    pods = [task.record for task in run.tasks if task.record is not None]
    groups = run.group_messages is not None
    if run.simulator.informer.resizing or not run.session.deferred_resizes:
        head = replace(head, cluster=without_resize_caveat(head.cluster))
    rejected = [task.pod for task in run.tasks if task.outcome is Outcome.INVALID]
    of_rejected = cluster.version_caveats((), rejected=rejected) if rejected else []
    head = with_caveats_of_pods(
        head,
        cluster,
        run.session,
        pods,
        effects,
        groups=groups,
        manifests=run.plan.manifests,
        simulator=run.simulator,
    )
    summary = replace(
        head.cluster, already_pending=[t.name for t in run.tasks if t.was_pending and not t.placed]
    )
    if run.world.autoscaling.enabled:
        summary = with_counted_nodes(summary, ScaleUpOutcome.of(run), run.session)
    return replace(
        head,
        cluster=with_caveats(
            summary,
            *not_judged_caveats(whys),
            *(caveat for caveat in of_rejected if caveat.may_change_answer),
            *bypassed_budget_caveats(run.world),
            *quota_delay_caveats(run),
            *autoscaler_caveats(run.world, run.plan.changes, cluster.gaps),
            missing_node_pools_caveat(run.session, cluster.gaps) if run.pending else None,
            _rollout_caveat(cluster, run),
            *unfinished_workload_caveats(run),
            *failed_job_caveats(
                run.session.cluster, job_pod_counts(t.pod for t in run.tasks if t.running_on)
            ),
            unphased_hooks_caveat(run.plan, cluster.objects),
        ),
    )


def _rollout_caveat(cluster: Cluster, run: SimulationResult) -> Caveat | None:
    """Simulate the rollouts that the input can neither confirm nor rule out, and name those that would be stuck."""
    unknown = set(run.world.maybe_changed)
    if not unknown:
        return None
    manifests = [
        with_changed_template(obj) if isinstance(obj, ROLLED_KINDS) and key_of(obj) in unknown else obj
        for obj in run.plan.manifests
    ]
    rolled = simulate(cluster.session, run.session.scheduler.options, replace(run.plan, manifests=manifests))
    if not (stuck := [str(update.workload) for update in rolled.stuck if update.workload in unknown]):
        return None
    # With a digest, only the template of an earlier ReplicaSet can be unknown.
    live = (obj for obj in run.world.loaded.all(Deployment) if str(key_of(obj)) in stuck)
    if sum(obj.spec.template.kschedctl_digest not in ("", UNKNOWN) for obj in live) == len(stuck):
        doubt = "exactly matches the earlier revision; if it does, this is a rollback that keeps its pods"
    else:
        doubt = "changed; take a new snapshot without --redact"
    message = (
        f"a rollout of {names_text(stuck)} would get stuck, and the cluster input does not show whether the pod "
        f"template {doubt}"
    )
    return Caveat(code="rollout-may-be-stuck", message=message, may_change_answer=True)


def _why_not_judged(task: Task, cluster: Cluster, session: Session) -> str | None:
    """Explain why unreadable kinds make a pending pod's result uncertain, or return None."""
    if not cluster.gaps:
        return None
    if task.record is None:
        return why_refusal_not_judged(cluster.gaps, task.pod)
    return why_unfit([task.record], task.inspected, cluster, session)


def why_unfit(pods: Sequence[PodRecord], inspected: object, cluster: Cluster, session: Session) -> str | None:
    """Explain why unreadable kinds make an unschedulable result uncertain, or return None."""
    if (
        not isinstance(inspected, Explanation | Inspection)
        or inspected.outcome != Outcome.UNSCHEDULABLE.value
    ):
        return None
    readings = readings_of(pods, session.scheduler, session.cluster, cluster.gaps, Effects())
    return why_not_judged(cluster.gaps, readings, inspected.nodes)


def adds_nodes(changes: Sequence[Change]) -> bool:
    """Return whether a change adds nodes from a template. A copied node inherits its CSI drivers and devices."""
    return any(isinstance(change, AddNode) and not change.like for change in changes)


def texts_of(changes: Sequence[Change], change_texts: Sequence[str] | None) -> Sequence[str]:
    """Return the caller's descriptions of the changes, or generate them."""
    return [text_of(change) for change in changes] if change_texts is None else change_texts
