"""Pass a workload that has its pods and could replace them, although one more pod would not fit."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.quota import missing_required_resources
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.workloads import Workload, WorkloadKey
from kschedctl.errors import UnrecordedCallError
from kschedctl.objects.apps import CronJob, Job, StatefulSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import parse_quantity
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.free_capacity.eligible_nodes import eligible_nodes
from kschedctl.reports.model import Caveat
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.pods.pod_start import MULTI_ATTACH_RULE
from kschedctl.simulation.stages import BlockCode
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from kschedctl.whatif.missing_pods import desired_count
from kschedctl.whatif.pod_distribution import bound_pods

_HEADROOM_BLOCKERS: Final = {BlockCode.UNSCHEDULABLE, BlockCode.QUOTA, MULTI_ATTACH_RULE}
"""What can stop a pod merely because it is one too many."""


class Replacements(Struct, frozen=True):
    """Whether a workload could replace its pods, given that one more pod fails.

    Attributes:
        succeed: Whether that pod fails only because it is one too many.
        doubts: The unknowns about the replacements.
        failing_pod: A running pod whose replacement would get no node, if that is the obstacle.
    """

    succeed: bool = False
    doubts: tuple[Caveat, ...] = ()
    failing_pod: str | None = None


def try_replacements(report: Explanation, request: PodEvaluationRequest) -> Replacements:
    """Recreate each running pod of the workload on which `report` has tried one more."""
    cluster = request.loaded_cluster
    store = cluster.records.store
    key = workload_of_pod(report.pod)
    workload = store.ownership.workload(key)
    blockers = {finding.code for finding in report.findings if finding.blocks}
    if workload is None or Pod in cluster.absent or key.kind == "DaemonSet" or not blockers <= _HEADROOM_BLOCKERS:
        return Replacements()
    pods = [pod for pod in store.descendant_pods(key) if not pod.is_terminating]
    running = bound_pods(store, key)
    if not pods:
        return Replacements(_needs_no_pod(cluster, workload) and _lacks_only_room(report))
    if BlockCode.QUOTA in blockers and not _quotas_admit_replacement(cluster, pods[0]):
        return Replacements()
    if _has_outdated_replicas(workload, running) and not _lacks_only_room(report):
        return Replacements()
    if _lacks_new_claims(report, pods[0]):
        return Replacements()
    try:
        return _recreate(cluster, key, running)
    except UnrecordedCallError:
        return Replacements()


def _recreate(cluster: Cluster, key: WorkloadKey, pods: list[Pod]) -> Replacements:
    if key.kind != "StatefulSet":  # only its replicas have their own volumes
        pods = list({pod.spec.node_name: pod for pod in pods}.values())
    summary = cluster.summary  # before a pod is removed
    doubts = []
    for index, pod in enumerate(pods):
        if (record := cluster.session.find(pod.namespace, pod.name)) is None:
            return Replacements()
        with evaluate_pod(cluster.session, record) as decision:
            if not (isinstance(decision, Decision) and decision.outcome is Outcome.SCHEDULED):
                return Replacements(failing_pod=pod.name)
            if index == 0:
                subject = PodEvaluationRequest(cluster, record).subject(decision)
                doubts = [caveat for caveat in cluster.checked(summary, subject).caveats if caveat.is_open]
    return Replacements(True, tuple(doubts))


def _needs_no_pod(cluster: Cluster, workload: Workload) -> bool:
    """Return whether a workload is scaled to 0, or is a Job that has completed."""
    if cluster.records.condition(workload, "Complete") is not None:
        return True
    return not isinstance(workload, (Job, CronJob)) and desired_count(workload) == 0


def _lacks_only_room(report: Explanation) -> bool:
    """Return whether a new pod would fit on a node if that had fewer pods."""
    is_full = bool(report.room) and all(room.verdict in ("Full", "Fragmented") for room in report.room)
    return is_full and bool(eligible_nodes(report.reasons)) and not report.cluster.blockers


def _lacks_new_claims(report: Explanation, pod: Pod) -> bool:
    """Return whether no node can give a new pod the claims that each pod gets for itself.

    `_recreate` cannot show that, since there a pod keeps the claims that it has.
    """
    has_own_volume = any(volume.ephemeral for volume in pod.spec.volumes)
    has_own_devices = any(claim.resource_claim_template_name for claim in pod.spec.resource_claims)
    unbindable = {node for reason in report.reasons if reason.plugin == "VolumeBinding" for node in reason.nodes}
    if has_own_volume and unbindable and unbindable.issuperset(node.name for node in report.nodes):
        return True
    # Devices that are in use stop a pod only at the filters. A missing DeviceClass stops it before.
    return has_own_devices and not any(node.examined for node in report.nodes)


def _has_outdated_replicas(workload: Workload, pods: list[Pod]) -> bool:
    """Return whether a replacement would get another template than the pod that it replaces."""
    if not isinstance(workload, StatefulSet) or not (latest := workload.status.update_revision):
        return False
    return any(pod.metadata.labels.get("controller-revision-hash", latest) != latest for pod in pods)


def _quotas_admit_replacement(cluster: Cluster, pod: Pod) -> bool:
    """Return whether a pod meets the quotas of its namespace, which may be newer than it is."""
    for quota in cluster.records.store.all(ResourceQuota):
        if quota.namespace != pod.namespace:
            continue
        used = cluster.session.quotas.used(quota)
        is_overdrawn = any(
            name in used and used[name] > parse_quantity(hard) for name, hard in quota.spec.hard.items()
        )
        if is_overdrawn or any(missing_required_resources(quota, pod.spec)):
            return False
    return True


def with_replacements(report: Explanation, replacements: Replacements) -> Explanation:
    """Let the verdict be about the replacements. What stops one more pod then moves to `running`."""
    if (running := report.running) is None:
        return report
    if not replacements.succeed:
        return replace(report, running=replace(running, irreplaceable=replacements.failing_pod))
    running = replace(running, lacks_only_headroom=True, one_more=report.blocked_workloads[0].brief())
    kept = [caveat for caveat in report.cluster.caveats if not _is_about_headroom(caveat)]
    summary = with_caveats(replace(report.cluster, caveats=kept), *replacements.doubts)
    return replace(report, running=running, cluster=summary)


def _is_about_headroom(caveat: Caveat) -> bool:
    return caveat.blocks or (caveat.is_open and caveat.stage in ("schedule", "start"))
