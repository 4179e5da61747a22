"""The ways in which one workload waits for another.

Each function in `LINKS` gets a blocked workload, the `entry`, and yields the workloads that the entry may be waiting
for. For example, if the API server refuses a pod with `failed calling webhook "policy.example.com"`, then
`_webhook_backends` yields the Deployment behind that webhook's Service.

A candidate becomes a link only if its workload is blocked too, which `follow.py` checks. The first link wins.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.admission.webhook_rules import WEBHOOK_CONFIGURATIONS
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name
from kschedctl.control_plane.scheduler.volumes.multi_attach import attach_conflicts
from kschedctl.control_plane.scheduler.volumes.unscheduled_claims import pvc_names
from kschedctl.control_plane.workloads import WorkloadKey, replica_count
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.release import is_hook
from kschedctl.control_plane.workloads.replica_sets import template_changed
from kschedctl.control_plane.workloads.workload import key_of, pod_template
from kschedctl.diagnosis.causes.agents.node_agents import AgentFault, csi_agents, csi_provisioners, network_agents
from kschedctl.diagnosis.causes.base import BlockedWorkload, key_of_named
from kschedctl.diagnosis.causes.chain.states import WorkloadStates
from kschedctl.diagnosis.causes.pods.awaited_pods import lasting_workloads
from kschedctl.diagnosis.causes.pools.autoscalers import AutoscalerDown
from kschedctl.diagnosis.causes.reasons import main_reason, narrow
from kschedctl.diagnosis.causes.stages.base import StageCause
from kschedctl.diagnosis.causes.stages.evictions import PdbBlocks
from kschedctl.diagnosis.causes.stages.holds import OtherScheduler
from kschedctl.diagnosis.causes.stages.registry import cause_of_reason
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.core import Service
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import StorageClass
from kschedctl.simulation.recorded.records import Records
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.store import Store, pod_key
from kschedctl.whatif.stuck_revisions import stuck_revision

_NOT_READY_TAINTS: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/network-unavailable")
_NO_NETWORK: Final = re.compile(
    r"^NetworkNotReady|^FailedCreatePodSandBox.*(?:network|cni)", re.IGNORECASE | re.DOTALL
)
_NO_DRIVER: Final = re.compile(
    r"driver name (\S+) not found in the list of registered|does not contain driver ([\w.-]+)"
)
_FAILED_WEBHOOK: Final = re.compile(r'failed calling webhook "([^"]+)"')
_MAX_QUOTA_HOLDERS: Final = 5


class LinkCandidate(NamedTuple):
    """A workload that a blocked workload may be waiting for.

    Attributes:
        workload: The awaited workload.
        code: The kind of link.
        text: The link as a sentence, with `$waiter` and `$awaited` for the two workloads.
        node: A node's name, if only the awaited workload's pod on that node matters.
        entry: Why the awaited workload is blocked, if that is already known.
    """

    workload: WorkloadKey
    code: str
    text: str
    node: str = ""
    entry: BlockedWorkload | None = None


def _workloads_named_by_cause(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield what the diagnosis already blames: a node agent, the targets of a pod affinity, or an autoscaler."""
    cause = entry.cause
    if isinstance(cause, AgentFault) and cause.fault.node:
        text = f"$waiter waits for DaemonSet $awaited, because {cause.need}."
        yield LinkCandidate(key_of(cause.fault.agent), "NodeAgent", text, cause.fault.node)
    if affinity_targets := states.awaited_pods(entry):
        text = "$waiter must run next to a pod of $awaited, because of its required pod affinity."
        for workload in affinity_targets.workloads:
            if workload != entry.workload:
                yield LinkCandidate(workload, "PodAffinity", text)
    for remark in cause.remarks:
        if isinstance(remark, AutoscalerDown) and remark.deployment:
            deployment = remark.deployment
            autoscaler = key_of_named(deployment)
            text = f"$waiter needs a new node from {remark.autoscaler}, which runs as $awaited."
            yield LinkCandidate(autoscaler, "Autoscaler", text)


def _earlier_release_step(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the hook or the workload of an earlier sync wave that must finish before the entry is even applied."""
    reason = entry.cause.reason if isinstance(entry.cause, StageCause) else None
    if reason and reason.blocker and reason.code in (BlockCode.HELM_HOOK, BlockCode.SYNC_WAVE):
        text = "$waiter is applied only after $awaited, which is in an earlier sync wave or dependency."
        awaited = states.ownership.workload(reason.blocker)
        if reason.code == BlockCode.HELM_HOOK:
            text = "$waiter is applied only after the Helm hook $awaited has finished."
        elif awaited is not None and is_hook(awaited):
            text = "$waiter is applied only after the sync hook $awaited has finished."
        yield LinkCandidate(reason.blocker, "ReleaseOrder", text)


def _own_outdated_replicas(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Link a StatefulSet to itself, if its simulated rollout waits for a pod that fails with an old revision."""
    if not isinstance(entry.cause, StageCause) or not states.cluster.result:
        return
    if entry.cause.reason.code not in (BlockCode.ROLLOUT_STUCK, BlockCode.EARLIER_REPLICA):
        return
    for pod, reason in outdated_replicas(entry.workload, states.cluster.records, states.store):
        # The search for fixes tests deleting the pod, so the same advice in words is dropped.
        cause = cause_of_reason(replace(reason, next_step=""), entry.workload)
        root = states.cluster.traced(cause.entry(pod_count=1, pod=pod))
        text = f"With podManagementPolicy: OrderedReady, $waiter waits until {pod.name} is ready."
        yield LinkCandidate(entry.workload, "OldReplica", text, entry=root)


def outdated_replicas(key: WorkloadKey, records: Records, settled: Store) -> Iterator[tuple[Pod, BlockReason]]:
    """Yield each pod of a StatefulSet that fails with an old revision and was not replaced, with the reason.

    `records` has the cluster as it was loaded, and `settled` has the objects at the end of the simulation.
    """
    simulated_set = settled.ownership.workload(key)
    loaded_set = records.store.ownership.workload(key)
    if not (isinstance(simulated_set, StatefulSet) and isinstance(loaded_set, StatefulSet)):
        return
    updated_set = simulated_set if template_changed(loaded_set.spec.template, simulated_set.spec.template) else None
    for pod in records.store.pods_of(loaded_set):
        fails_on_node = bool(pod.spec.node_name) and not is_ready(pod)
        if not fails_on_node or settled.pod(pod_key(pod)) != pod:
            continue
        reason = stuck_revision(records, pod, records.start_failure(pod), updated_set)
        if reason:
            yield pod, reason


def _unready_workloads_under_pdb(entry: BlockedWorkload, _: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the workloads whose lack of ready pods uses up the PDB that blocks the entry's eviction."""
    if isinstance(entry.cause, PdbBlocks):
        text = f"PDB {entry.cause.pdb.pdb_name} allows no eviction until $awaited has more ready pods."
        for workload in entry.cause.short_workloads:
            yield LinkCandidate(workload, "DisruptionBudget", text)


def _webhook_backends(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the workloads behind the Service of a webhook that the API server cannot call."""
    failed_names = _failed_webhook_names(entry, states)
    if not failed_names:
        return
    objects = states.cluster.session.cluster.objects
    configurations = [obj for kind in WEBHOOK_CONFIGURATIONS for obj in objects.all(kind).values()]
    for configuration in configurations:
        for webhook in configuration.webhooks:
            service = webhook.client_config.service
            if webhook.name in failed_names and service:
                backends = _workloads_behind_service(service.name, service.namespace, objects)
                text = f"Each pod of $waiter must pass webhook {webhook.name}, which $awaited serves."
                yield from _candidates_if_all_down(backends, "Webhook", text, states)


def _failed_webhook_names(entry: BlockedWorkload, states: WorkloadStates) -> set[str]:
    """Return the names in the `failed calling webhook` messages about a workload or its pods."""
    if not isinstance(entry.cause, StageCause):
        return set()
    records = states.cluster.records
    messages = [entry.cause.reason.server_message]
    if entry.stage is Stage.CREATE and entry.cause.code == "webhook-unavailable":
        workload = states.ownership.workload(entry.workload)
        controllers = (workload, *records.store.replica_sets_of(workload)) if workload else ()
        refusals = [records.refusal(controller) for controller in controllers]
        messages.extend(refusal.message for refusal in refusals if refusal)
    elif entry.stage is Stage.SCHEDULE:
        # If a webhook on bindings fails, the scheduler records the error in the pod's conditions.
        for pod in records.store.descendant_pods(entry.workload):
            messages.extend(condition.message for condition in pod.status.conditions)
    return set(_FAILED_WEBHOOK.findall(" ".join(messages)))


def _workloads_behind_service(name: str, namespace: str, objects: ObjectStore) -> list[WorkloadKey]:
    """Return the workloads whose pod template a Service selects. Templates count, because the pods may not exist."""
    service = objects.find(Service, name, namespace)
    if service is None or not service.spec.selector:
        return []
    selector = service.spec.selector.items()
    in_namespace = (workload for workload in lasting_workloads(objects) if workload.namespace == service.namespace)
    return [
        key_of(workload) for workload in in_namespace if selector <= pod_template(workload).metadata.labels.items()
    ]


def _scheduler_deployments(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the Deployment that runs a pod's custom scheduler, such as `volcano-scheduler` for `volcano`.

    The match is by name, because the input lacks the configuration that would show which Deployment it is.
    """
    if not isinstance(entry.cause, OtherScheduler) or entry.pod is None:
        return
    scheduler = entry.pod.spec.scheduler_name
    likely_name = scheduler if "scheduler" in scheduler else f"{scheduler}-scheduler"
    deployments = [key_of(deployment) for deployment in states.store.all(Deployment) if deployment.name == likely_name]
    text = f"$waiter has schedulerName {scheduler}, so only $awaited can schedule it."
    yield from _candidates_if_all_down(deployments, "Scheduler", text, states)


def _csi_controllers(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the CSI controllers that should provision the pod's unbound PVCs, but have no ready pod."""
    if entry.pod is None or not entry.reasons or main_reason(entry.reasons).cause.code != CauseCode.PVC_UNUSABLE:
        return
    for pvc in states.cluster.records.pvcs_of(entry.pod):
        storage_class = states.store.find(StorageClass, claim_class_name(pvc))
        if pvc.spec.volume_name or storage_class is None:
            continue
        controllers = csi_provisioners(states.cluster.session.cluster, storage_class.provisioner)
        text = f"$waiter needs a volume for PVC {pvc.name}, which $awaited provisions."
        yield from _candidates_if_all_down(list(map(key_of, controllers)), "Provisioner", text, states)


def _candidates_if_all_down(
    providers: Sequence[WorkloadKey], code: str, text: str, states: WorkloadStates
) -> list[LinkCandidate]:
    """Return a candidate for each provider of a service, or none if any has a ready pod, since one pod is enough."""
    if any(states.has_ready_pod(provider) for provider in providers):
        return []
    return [LinkCandidate(provider, code, text) for provider in providers]


def _node_plugins(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the CNI or CSI DaemonSets without which the pod's node stays NotReady, or cannot start the pod."""
    cluster = states.cluster.session.cluster
    obstacle_key = main_reason(entry.reasons).cause.key if entry.reasons else ""
    if obstacle_key in _NOT_READY_TAINTS:
        node = narrow(entry.reasons).nodes[0]
        plugins = network_agents(cluster)
        text = f"$waiter cannot use node {node}, which keeps the taint {obstacle_key} until $awaited runs there."
    elif entry.stage is Stage.START and entry.pod:
        node = entry.pod.spec.node_name
        failure = states.cluster.records.start_failure(entry.pod)
        if failure is None:
            return
        if missing_driver := _NO_DRIVER.search(failure.message):
            driver_name = missing_driver[1] or missing_driver[2]
            plugins = csi_agents(cluster, driver_name)
            text = f"$waiter needs the CSI driver on {node}, which $awaited provides."
        else:
            plugins = network_agents(cluster) if _NO_NETWORK.search(failure.text) else []
            text = f"$waiter needs the pod network on {node}, which $awaited provides."
    else:
        return
    for plugin in plugins:
        if key_of(plugin) != entry.workload:
            yield LinkCandidate(key_of(plugin), "NodeAgent", text, node)


def _volume_holders(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the workloads whose pods hold the entry's exclusive volume, and would release it if they were not stuck.

    Only a terminating pod or a job's pod releases a volume. Repairing any other holder would not help the entry.
    """
    if entry.pod is None or not entry.pod.spec.volumes:
        return
    pvc_name = _contested_pvc_name(entry, entry.pod, states.cluster.session)
    if not pvc_name:
        return
    for pod in states.store.pods_in(entry.pod.namespace):
        holds_volume = bool(pod.spec.node_name) and not pod.is_terminal and pvc_name in pvc_names(pod)
        if not holds_volume or pod.name == entry.pod.name:
            continue
        holder = states.store.workload_of(pod)
        text = f"$waiter needs PVC {pvc_name}, which is in use by pod {pod.name}."
        candidate = LinkCandidate(holder, "VolumeHolder", text, pod.spec.node_name)
        if cause := states.stuck_terminating(pod):
            root = BlockedWorkload(holder, stage=None, cause=cause, pod_count=1, pod=pod)
            yield candidate._replace(entry=states.cluster.traced(root))
        elif _runs_to_completion(pod) and holder != entry.workload:
            yield candidate


def _contested_pvc_name(entry: BlockedWorkload, pod: Pod, session: Session) -> str:
    """Return the PVC whose use elsewhere keeps the entry's pod from being scheduled or started, or an empty string."""
    if entry.reasons:
        rejection = main_reason(entry.reasons).cause
        if rejection.code == CauseCode.VOLUME_IN_USE:
            return rejection.name
    record = session.find(*pod_key(pod)) if entry.stage is Stage.START else None
    conflict = next(attach_conflicts(session.cluster, [record]), None) if record else None
    return conflict.claim if conflict else ""


def _quota_holders(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the workloads whose stuck pods take the quota that the entry lacks, and would return it once repaired."""
    reason = entry.cause.reason if isinstance(entry.cause, StageCause) else None
    if reason is None or not reason.exceeds_quota or reason.blocker is None or entry.pod is None:
        return
    text = f"The stuck pods of $awaited use up ResourceQuota {reason.blocker.name}, which $waiter needs too."
    missing_pod_count = max(entry.pod_count, 1)
    pending_by_workload = states.pending_by_workload(entry.workload.namespace)
    other_workloads = (workload for workload in pending_by_workload if workload != entry.workload)
    for workload in islice(other_workloads, _MAX_QUOTA_HOLDERS):
        pending_pods = pending_by_workload[workload]
        holder = states.blocked(workload, entry.during)
        if holder is None:
            continue
        # After a repair, oversized pods shrink and jobs finish. Other workloads give back only a rollout's surge.
        is_oversized = bool(holder.reasons) and main_reason(holder.reasons).too_large
        if is_oversized or _runs_to_completion(pending_pods[0]):
            released_pods = pending_pods
        else:
            released_pods = pending_pods[: _surge_pod_count(workload, states)]
        if released_pods and _fits_quota_only_without(
            entry.pod, missing_pod_count, released_pods, states.cluster.session
        ):
            yield LinkCandidate(workload, "QuotaHolder", text, entry=holder)


def _runs_to_completion(pod: Pod) -> bool:
    """Return whether a pod ends by itself, as a Job's pod does, and then releases its volumes and quota."""
    return pod.spec.restart_policy in ("Never", "OnFailure")


def _surge_pod_count(key: WorkloadKey, states: WorkloadStates) -> int:
    """Return how many pods a Deployment has beyond its replicas, as during a rollout. Other kinds have none."""
    workload = states.ownership.workload(key)
    replicas = replica_count(workload) if isinstance(workload, Deployment) else None
    if replicas is None:
        return 0
    return max(len(states.store.descendant_pods(key)) - replicas, 0)


def _fits_quota_only_without(pod: Pod, count: int, other_pods: Sequence[Pod], session: Session) -> bool:
    """Return whether `count` copies of a pod exceed the quotas now, but would fit if `other_pods` were gone."""
    admitted = session.admit(pod)
    if isinstance(admitted, AdmissionRejection) or session.quotas.max_sets([admitted], count) >= count:
        return False
    with session.cluster.fork():  # Leaving the fork undoes the refunds.
        for other_pod in other_pods:
            record = session.find(*pod_key(other_pod))
            charged_pod = record.pod if record else session.admit(other_pod)
            if not isinstance(charged_pod, AdmissionRejection):
                session.quotas.charge(charged_pod, -1)
        return session.quotas.max_sets([admitted], count) >= count


LINKS: Final[list[Callable[[BlockedWorkload, WorkloadStates], Iterator[LinkCandidate]]]] = [
    _node_plugins,
    _workloads_named_by_cause,
    _earlier_release_step,
    _own_outdated_replicas,
    _unready_workloads_under_pdb,
    _webhook_backends,
    _scheduler_deployments,
    _csi_controllers,
    _volume_holders,
    _quota_holders,
]
