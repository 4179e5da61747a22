"""The ways in which one workload waits for another. A new one is a function in `LINKS`.

Each yields candidates. One counts only if the input shows that its workload is blocked too.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.admission.webhook_rules import WEBHOOK_CONFIGURATIONS
from kschedctl.causes.base import BlockedWorkload
from kschedctl.causes.chain.states import WorkloadStates
from kschedctl.causes.nodes.node_agents import AgentFault, csi_agents, csi_provisioners, network_agents
from kschedctl.causes.pods.awaited_pods import lasting_workloads
from kschedctl.causes.pools.autoscalers import AutoscalerDown
from kschedctl.causes.reasons import main_reason, narrow
from kschedctl.causes.stages.base import StageCause
from kschedctl.causes.stages.evictions import PdbBlocks
from kschedctl.causes.stages.holds import OtherScheduler
from kschedctl.causes.stages.registry import cause_of_reason
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.core import Service
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import StorageClass
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.scheduler.volumes.claims import claim_class_name
from kschedctl.scheduler.volumes.multi_attach import attach_conflicts
from kschedctl.simulation.records import Records, pvc_names
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.store import Store, pod_key
from kschedctl.whatif.stuck_revisions import stuck_revision
from kschedctl.workloads import WorkloadKey, replica_count
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.release import is_hook
from kschedctl.workloads.replica_sets import template_changed
from kschedctl.workloads.workload import key_of, pod_template

_NOT_READY_TAINTS: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/network-unavailable")
_NO_NETWORK: Final = re.compile(
    r"^NetworkNotReady|^FailedCreatePodSandBox.*(?:network|cni)", re.IGNORECASE | re.DOTALL
)
_NO_DRIVER: Final = re.compile(
    r"driver name (\S+) not found in the list of registered|does not contain driver ([\w.-]+)"
)
_FAILED_WEBHOOK: Final = re.compile(r'failed calling webhook "([^"]+)"')
_MAX_HOLDERS: Final = 5


class LinkCandidate(NamedTuple):
    """A workload that may be the one to wait for.

    Attributes:
        workload: The workload.
        code: The kind of link.
        text: The link as a sentence, with `$waiter` and `$awaited` for the two workloads.
        node: The node whose pod of it matters, if only one does.
        entry: Why it is blocked, if the link has found that out.
    """

    workload: WorkloadKey
    code: str
    text: str
    node: str = ""
    entry: BlockedWorkload | None = None


def _from_diagnosis(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the workloads that the cause of an unschedulable pod names."""
    cause = entry.cause
    if isinstance(cause, AgentFault) and cause.fault.node:
        text = f"$waiter waits for DaemonSet $awaited, because {cause.need}."
        yield LinkCandidate(key_of(cause.fault.agent), "NodeAgent", text, cause.fault.node)
    if awaited := states.awaited_pods(entry):
        keys = (key for key in awaited.workloads if key != entry.workload)
        text = "$waiter must run next to a pod of $awaited, because of its required pod affinity."
        yield from (LinkCandidate(key, "PodAffinity", text) for key in keys)
    for remark in cause.remarks:
        if isinstance(remark, AutoscalerDown) and (owner := remark.deployment):
            key = WorkloadKey(owner.kind, owner.namespace or "", owner.name)
            yield LinkCandidate(
                key, "Autoscaler", f"$waiter needs a new node from {remark.autoscaler}, which runs as $awaited."
            )


def _release_order(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    reason = entry.cause.reason if isinstance(entry.cause, StageCause) else None
    if reason and reason.blocker and reason.code in (BlockCode.HELM_HOOK, BlockCode.SYNC_WAVE):
        text = "$waiter is applied only after $awaited, which is in an earlier sync wave or dependency."
        awaited = states.ownership.workload(reason.blocker)
        if reason.code == BlockCode.HELM_HOOK:
            text = "$waiter is applied only after the Helm hook $awaited has finished."
        elif awaited is not None and is_hook(awaited):
            text = "$waiter is applied only after the sync hook $awaited has finished."
        yield LinkCandidate(reason.blocker, "ReleaseOrder", text)


def _old_replica(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield a StatefulSet whose simulated rollout waits for a pod that fails with its old revision."""
    reason = entry.cause.reason if isinstance(entry.cause, StageCause) else None
    if not (reason and states.cluster.result) or reason.code not in (
        BlockCode.ROLLOUT_STUCK,
        BlockCode.EARLIER_REPLICA,
    ):
        return
    for pod, outdated in outdated_replicas(entry.workload, states.cluster.records, states.store):
        outdated = replace(outdated, next_step="")  # the search for fixes tests the deletion
        root = states.cluster.traced(cause_of_reason(outdated, entry.workload).entry(1, pod))
        text = f"With podManagementPolicy: OrderedReady, $waiter waits until {pod.name} is ready."
        yield LinkCandidate(entry.workload, "OldReplica", text, entry=root)


def outdated_replicas(key: WorkloadKey, records: Records, settled: Store) -> Iterator[tuple[Pod, BlockReason]]:
    """Yield the pods of a StatefulSet that fail with an old revision, and that a simulation has not replaced."""
    workload = settled.ownership.workload(key)
    loaded = records.store.ownership.workload(key)
    if not (isinstance(workload, StatefulSet) and isinstance(loaded, StatefulSet)):
        return
    updated = workload if template_changed(loaded.spec.template, workload.spec.template) else None
    for pod in records.store.pods_of(loaded):
        is_stuck = pod.spec.node_name and not is_ready(pod) and settled.pod(pod_key(pod)) == pod
        if is_stuck and (reason := stuck_revision(records, pod, records.start_failure(pod), updated)):
            yield pod, reason


def _disruption_budget(entry: BlockedWorkload, _: WorkloadStates) -> Iterator[LinkCandidate]:
    if isinstance(cause := entry.cause, PdbBlocks):
        text = f"PDB {cause.pdb.pdb_name} allows no eviction until $awaited has more ready pods."
        yield from (LinkCandidate(key, "DisruptionBudget", text) for key in cause.short_workloads)


def _webhook(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the workloads behind the Service of a webhook that the API server cannot call."""
    if not isinstance(entry.cause, StageCause):
        return
    objects = states.cluster.session.cluster.objects
    messages = [entry.cause.reason.server_message]
    if entry.stage is Stage.CREATE and (workload := states.ownership.workload(entry.workload)):
        records = states.cluster.records
        refusals = map(records.refusal, (workload, *records.store.replica_sets_of(workload)))
        messages += (refusal.message for refusal in refusals if refusal and entry.cause.code == "webhook-unavailable")
    elif entry.stage is Stage.SCHEDULE:  # a webhook on bindings
        pods = states.cluster.records.store.descendant_pods(entry.workload)
        messages += (condition.message for pod in pods for condition in pod.status.conditions)
    names = set(_FAILED_WEBHOOK.findall(" ".join(messages)))
    configurations = (obj for kind in WEBHOOK_CONFIGURATIONS for obj in objects.all(kind).values() if names)
    for webhook in (webhook for obj in configurations for webhook in obj.webhooks if webhook.name in names):
        reference = webhook.client_config.service
        service = objects.find(Service, reference.name, reference.namespace) if reference else None
        if service is not None and service.spec.selector:
            backends = [
                key_of(backend)
                for backend in lasting_workloads(objects)
                if backend.namespace == service.namespace
                and pod_template(backend).metadata.labels.items() >= service.spec.selector.items()
            ]
            yield from _unless_served(
                backends,
                "Webhook",
                f"Each pod of $waiter must pass webhook {webhook.name}, which $awaited serves.",
                states,
            )


def _scheduler(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the Deployment that is named for a pod's scheduler, since the input lacks its configuration."""
    if isinstance(entry.cause, OtherScheduler) and entry.pod is not None:
        name = entry.pod.spec.scheduler_name
        wanted = name if "scheduler" in name else f"{name}-scheduler"
        keys = [key_of(deployment) for deployment in states.store.all(Deployment) if deployment.name == wanted]
        yield from _unless_served(
            keys, "Scheduler", f"$waiter has schedulerName {name}, so only $awaited can schedule it.", states
        )


def _provisioner(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the CSI controller that has yet to pick up a PVC."""
    if entry.pod is None or not entry.reasons or main_reason(entry.reasons).cause.code != CauseCode.PVC_UNUSABLE:
        return
    for pvc in states.cluster.records.pvcs_of(entry.pod):
        if not pvc.spec.volume_name and (storage_class := states.store.find(StorageClass, claim_class_name(pvc))):
            keys = list(map(key_of, csi_provisioners(states.cluster.session.cluster, storage_class.provisioner)))
            yield from _unless_served(
                keys, "Provisioner", f"$waiter needs a volume for PVC {pvc.name}, which $awaited provisions.", states
            )


def _unless_served(keys: Sequence[WorkloadKey], code: str, text: str, states: WorkloadStates) -> list[LinkCandidate]:
    return [] if any(map(states.has_ready_pod, keys)) else [LinkCandidate(key, code, text) for key in keys]


def _node_plugin(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the CNI or CSI plugin without which a node is not ready, or starts no such pod."""
    cluster = states.cluster.session.cluster
    if entry.reasons and (main := main_reason(entry.reasons)).cause.key in _NOT_READY_TAINTS:
        node = narrow(entry.reasons).nodes[0]
        agents = network_agents(cluster)
        text = f"$waiter cannot use node {node}, which keeps the taint {main.cause.key} until $awaited runs there."
    elif entry.stage is Stage.START and entry.pod and (record := states.cluster.records.start_failure(entry.pod)):
        node = entry.pod.spec.node_name
        if match := _NO_DRIVER.search(record.message):
            agents = csi_agents(cluster, match[1] or match[2])
            text = f"$waiter needs the CSI driver on {node}, which $awaited provides."
        else:
            agents = network_agents(cluster) if _NO_NETWORK.search(record.text) else []
            text = f"$waiter needs the pod network on {node}, which $awaited provides."
    else:
        return
    keys = (key for key in map(key_of, agents) if key != entry.workload)
    yield from (LinkCandidate(key, "NodeAgent", text, node) for key in keys)


def _volume_holder(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the workloads whose pods would have released an exclusive volume if they were not stuck."""
    if entry.pod is None or not entry.pod.spec.volumes:
        return
    session = states.cluster.session
    claim = ""
    if entry.reasons and (cause := main_reason(entry.reasons).cause).code == CauseCode.VOLUME_IN_USE:
        claim = cause.name
    elif entry.stage is Stage.START and (record := session.find(*pod_key(entry.pod))):
        conflict = next(attach_conflicts(session.cluster, [record]), None)
        claim = conflict.claim if conflict else ""
    for pod in states.store.pods_in(entry.pod.namespace) if claim else ():
        if pod.spec.node_name and not pod.is_terminal and pod.name != entry.pod.name and claim in pvc_names(pod):
            key = states.store.workload_of(pod)
            candidate = LinkCandidate(
                key,
                "VolumeHolder",
                f"$waiter needs PVC {claim}, which is in use by pod {pod.name}.",
                pod.spec.node_name,
            )
            if stuck := states.stuck_terminating(pod):
                yield candidate._replace(entry=states.cluster.traced(BlockedWorkload(key, None, stuck, 1, pod)))
            elif _runs_to_completion(pod) and key != entry.workload:
                yield candidate


def _quota_holder(entry: BlockedWorkload, states: WorkloadStates) -> Iterator[LinkCandidate]:
    """Yield the workloads whose stuck pods take the quota that is missing, and would give it back once repaired."""
    reason = entry.cause.reason if isinstance(entry.cause, StageCause) else None
    if reason is None or not reason.exceeds_quota or reason.blocker is None or entry.pod is None:
        return
    for key, pods in islice(states.pending_by_workload(entry.workload.namespace).items(), _MAX_HOLDERS):
        if key == entry.workload or (holder := states.blocked(key, entry.during)) is None:
            continue
        is_oversized = bool(holder.reasons) and main_reason(holder.reasons).too_large
        if not (is_oversized or _runs_to_completion(pods[0])):
            pods = pods[: _surge(key, states)]
        if pods and _fits_quota_without(entry.pod, max(entry.pod_count, 1), pods, states.cluster.session):
            yield LinkCandidate(
                key,
                "QuotaHolder",
                f"The stuck pods of $awaited use up ResourceQuota {reason.blocker.name}, which $waiter needs too.",
                entry=holder,
            )


def _runs_to_completion(pod: Pod) -> bool:
    return pod.spec.restart_policy in ("Never", "OnFailure")


def _surge(key: WorkloadKey, states: WorkloadStates) -> int:
    workload = states.ownership.workload(key)
    replicas = replica_count(workload) if isinstance(workload, Deployment) else None
    return 0 if replicas is None else max(len(states.store.descendant_pods(key)) - replicas, 0)


def _fits_quota_without(pod: Pod, count: int, others: Sequence[Pod], session: Session) -> bool:
    admitted = session.admit(pod)
    if isinstance(admitted, AdmissionRejection) or session.quotas.max_sets([admitted], count) >= count:
        return False
    with session.cluster.fork():
        for other in others:
            record = session.find(*pod_key(other))
            charged = record.pod if record else session.admit(other)
            if not isinstance(charged, AdmissionRejection):
                session.quotas.charge(charged, -1)
        return session.quotas.max_sets([admitted], count) >= count


LINKS: Final[list[Callable[[BlockedWorkload, WorkloadStates], Iterator[LinkCandidate]]]] = [
    _node_plugin,
    _from_diagnosis,
    _release_order,
    _old_replica,
    _disruption_budget,
    _webhook,
    _scheduler,
    _provisioner,
    _volume_holder,
    _quota_holder,
]
