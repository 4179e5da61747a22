"""Find the workloads that are short of pods now, and the stage at which each is stuck.

A missing pod counts only with evidence that its controller tried, because inputs can be partial or handwritten.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.refusal_wording import refusal_wording
from kschedctl.control_plane.admission.refused_fields import recorded_settings
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Refused
from kschedctl.control_plane.workloads import Workload, WorkloadKey, expand
from kschedctl.control_plane.workloads.daemon_set import pinned_node
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.replica_sets import expand_replicas, replica_set_error
from kschedctl.control_plane.workloads.revisions import outdated_pods
from kschedctl.control_plane.workloads.stateful_set import (
    creates_in_order,
    desired_ordinals,
    expand_stateful_set,
    is_ended_but_not_removed,
    pod_ordinal,
    replicas_among,
)
from kschedctl.control_plane.workloads.workload import is_status_outdated, key_of, pod_template
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, Job, ReplicaSet, StatefulSet
from kschedctl.objects.kinds import kind_of
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.wording import Wording, describe_command, quotation
from kschedctl.objects.text.phrases import as_sentence, duration_phrase
from kschedctl.objects.times import epoch_seconds
from kschedctl.products.podless_kinds import MACHINE_KINDS, podless_kind
from kschedctl.products.sidecar_injectors import injector_of
from kschedctl.simulation.pods.pod_start import StartRule
from kschedctl.simulation.recorded.control_plane_health import controller_manager_stall, is_untried
from kschedctl.simulation.recorded.evictions import past_evictions
from kschedctl.simulation.recorded.records import (
    MAX_AGE,
    RETRY_GRACE,
    SILENT_GRACE,
    Record,
    Records,
    created_after,
    loaded_records,
    was_rejected,
)
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage, refusal_reason
from kschedctl.whatif.missing_pods import Shortfall, desired_count, missing_count, unready_among
from kschedctl.whatif.rejected_pods import rejection_reason, rejection_shortfall, unreplaced_rejections
from kschedctl.whatif.shortfall_wording import (
    failed_job_wording,
    retry_wording,
    stalled_wording,
    unready_wording,
)
from kschedctl.whatif.stuck_bound_pods import bound_pod_shortfall

CONTROLLER_STALLED: Final = "control-plane-stalled"
RETRY_DUE: Final = "retry-due"
_NAMED_CONTAINERS: Final = re.compile(r'(?:cpu|memory) for: ([-a-z0-9,]+)(?=;|$)|\bcontainers? "([-a-z0-9]+)"')
"""How ResourceQuota and Pod Security name containers."""
_FIRST_ATTEMPT_GRACE: Final = 30
"""Within how many seconds a scheduler that keeps up tries a new pod."""


def find_shortfalls(
    records: Records, session: Session, namespace: str | None = None, only: WorkloadKey | None = None
) -> list[Shortfall]:
    """Return the shortfalls by workload and stage. `session` holds the same objects as `records`.

    `namespace` and `only` limit them to one namespace or workload. A Job that is asked for counts however long ago
    it failed.
    """
    pods = records.objects if only is None else records.store.descendant_pods(only, finished=True)
    own_pods = [obj for obj in pods if type(obj) is Pod and namespace in (None, obj.namespace)]
    live_pods = [pod for pod in own_pods if not pod.is_terminal or is_ended_but_not_removed(pod)]
    unready_pods = unready_among(records.store, live_pods)
    workloads = [
        workload
        for workload in records.workloads
        if namespace in (None, workload.namespace) and (only is None or _is_part_of(records, workload, only))
    ]
    start_rule = StartRule(session, records)
    bound_pods = (pod for pod in unready_pods if pod.spec.node_name)
    shortfalls = list(filter(None, (bound_pod_shortfall(records, start_rule, pod) for pod in bound_pods)))
    stuck_pods = {pod.full_name for shortfall in shortfalls for pod in shortfall.pods}
    shortfalls += unreplaced_rejections(records, session, own_pods)
    pending_pods = (pod for pod in unready_pods if not pod.spec.node_name)
    stuck_pods.update(pod.full_name for pod in pending_pods if not _is_just_created(records, pod))
    stall = controller_manager_stall(records)
    for workload in workloads:
        if stall is not None and key_of(workload) in stall.waiting:
            wording = Wording(stall.text, advice=stall.next_step, commands=stall.commands)
            reason = BlockReason(
                Stage.CREATE, CONTROLLER_STALLED, None, stall.text, next_step=stall.next_step, wording=wording
            )
            count = max(desired_count(workload) - len(replicas_among(workload, records.store.pods_of(workload))), 1)
            shortfalls.append(Shortfall(root_key(records, workload), reason, count, is_certain=stall.is_proven))
        else:
            shortfalls += _controller_shortfalls(records, session, workload, stuck_pods, key_of(workload) == only)
    if only is None:
        shortfalls += (
            shortfall for shortfall in _custom_shortfalls(records) if namespace in (None, shortfall.workload.namespace)
        )
    explained = {shortfall.workload for shortfall in shortfalls}
    explained.update(records.store.workload_of(pod) for pod in unready_pods if not pod.spec.node_name)
    for workload in workloads:
        if (stalled := stalled_rollout(records, workload)) is not None and stalled.workload not in explained:
            shortfalls.append(stalled)
    return sorted(shortfalls, key=lambda shortfall: (shortfall.workload, list(Stage).index(shortfall.reason.stage)))


def root_key(records: Records, workload: Workload) -> WorkloadKey:
    """Return the workload that reports name for a controller's pods."""
    return records.store.ownership.workload_among(highest_owners(records, workload))


def _is_part_of(records: Records, workload: Workload, key: WorkloadKey) -> bool:
    return workload.namespace == key.namespace and key in (key_of(workload), *highest_owners(records, workload))


def highest_owners(records: Records, workload: Workload) -> list[WorkloadKey]:
    """Return the last workload in a chain of owners, and then its controller if the input lacks that."""
    for _ in range(8):  # handwritten input may have a cycle
        if (owner := records.owner(workload)) is None:
            break
        workload = owner
    reference = workload.metadata.controller
    return [
        key_of(workload),
        *([WorkloadKey(reference.kind, workload.namespace, reference.name)] if reference else []),
    ]


def model_refusal(records: Records, session: Session, controller: Workload) -> BlockReason | None:
    """Return why the simulated API server refuses a controller's next pod, if it does."""
    if records.replica_set_refusal(controller):
        replica_set = ReplicaSet(metadata=replace(controller.metadata, name=f"{controller.name}-next"))
        return session.quotas.object_block_reason(controller.namespace, [replica_set])
    if (pod := next_pod(records, controller)) is None:
        return None
    admitted_pod = session.admit(pod)
    if isinstance(admitted_pod, AdmissionRejection):
        return replace(refusal_reason(admitted_pod), text=admitted_pod.explained)
    reason = session.quotas.block_reason(admitted_pod)
    if reason is None and isinstance(controller, StatefulSet):
        claims = expand_stateful_set(controller, ordinals=[_first_missing_ordinal(records, controller)]).others
        new_claims = [pvc for pvc in claims if records.store.find(type(pvc), pvc.name, pvc.namespace) is None]
        for claim in new_claims:
            response = session.admission_control.admit(AdmissionRequest.write(claim, sender="StatefulSet"))
            if isinstance(response, Refused):
                errors = tuple(replace(error, kind="PersistentVolumeClaim") for error in response.reasons)
                reason = refusal_reason(AdmissionRejection(errors))
        reason = reason or session.quotas.object_block_reason(controller.namespace, new_claims)
    return reason and replace(reason, text=f"waits for {reason.text}")


def refused_workloads(records: Records, session: Session, concerns: Callable[[Workload], bool]) -> Iterator[Workload]:
    """Yield the workloads whose pods the API server has last refused. A Deployment stands for its ReplicaSets."""
    for controller in filter(concerns, records.workloads):
        if controller.metadata.deletion_timestamp or records.store.is_namespace_terminating(controller.namespace):
            continue
        if isinstance(controller, Deployment) and replica_set_error(controller):
            yield controller
            continue
        if not missing_count(records, controller):
            continue
        was_refused = records.last_refusal(controller) is not None
        if was_refused or (_was_observed(controller) and model_refusal(records, session, controller)):
            yield owner if isinstance(owner := records.owner(controller), Deployment) else controller


def next_pod(records: Records, controller: Workload) -> Pod | None:
    """Return the pod that a controller would create next."""
    match controller:
        case StatefulSet():
            pods = expand_stateful_set(controller, ordinals=[_first_missing_ordinal(records, controller)]).pods
        case DaemonSet():
            used_nodes = set(map(pinned_node, records.store.pods_of(controller)))
            pods = expand(controller, nodes=[node for node in records.store.nodes if node.name not in used_nodes]).pods
        case Job():
            pods = expand(replace(controller, spec=replace(controller.spec, parallelism=1))).pods
        case Deployment():
            pods = expand(replace(controller, spec=replace(controller.spec, replicas=1))).pods
        case CronJob():
            pods = ()
        case _:
            pods = expand_replicas(controller, desired_count=1).pods
    return pods[0] if pods else None


def _first_missing_ordinal(records: Records, stateful_set: StatefulSet) -> int:
    ordinals = desired_ordinals(stateful_set)
    used_ordinals = {pod_ordinal(pod.name) for pod in records.store.pods_of(stateful_set)}
    return next((ordinal for ordinal in ordinals if ordinal not in used_ordinals), ordinals.stop)


def _controller_shortfalls(
    records: Records, session: Session, controller: Workload, stuck_pods: set[str], is_named: bool
) -> Iterator[Shortfall]:
    is_ending = records.store.is_namespace_terminating(controller.namespace) and not is_named
    if controller.metadata.deletion_timestamp or is_ending:
        return
    if (refusal := records.replica_set_refusal(controller)) is not None and refusal.message:
        yield _refused(root_key(records, controller), refusal)
        return
    lacks_replica_set = isinstance(controller, Deployment) and replica_set_error(controller)
    if lacks_replica_set and (ended := records.ended_refusal(controller)) is not None:
        yield _retry_due(root_key(records, controller), ended)
        return
    if is_status_outdated(controller):
        return
    if isinstance(controller, Deployment) and records.store.replica_sets_of(controller):
        return
    if isinstance(controller, CronJob):
        yield from _cron_job_shortfalls(records, controller)
    elif isinstance(controller, Job) and (failure := _job_failure(records, controller)) is not None:
        if is_named or not (records.is_older(MAX_AGE, failure.time) or _has_later_run(records, controller)):
            wording = failed_job_wording(failure, past_evictions(session.autoscaling.loaded))
            wording = _with_last_rejection(wording, records, session, controller)
            yield _recorded(root_key(records, controller), Stage.START, "job-failed", failure, wording)
    elif (rejection := records.kubelet_rejection(controller)) is not None:
        # The latest replacement exists for a moment, so count what is not ready.
        replicas = replicas_among(controller, records.store.pods_of(controller))
        if (count := desired_count(controller) - sum(map(is_ready, replicas))) > 0:
            reason = rejection_reason(records, session, rejection)
            yield Shortfall(root_key(records, controller), reason, count=count, record=rejection)
    elif count := missing_count(records, controller):
        shortfall = _missing_pods(records, session, controller, stuck_pods)
        yield from [replace(shortfall, count=count)] if shortfall else ()
    elif (count := _lost_count(records, session, controller)) and (
        refused := model_refusal(records, session, controller)
    ):
        yield Shortfall(root_key(records, controller), refused, count)


def _lost_count(records: Records, session: Session, controller: Workload) -> int:
    """Return how many pods the user's changes have taken from a controller. Its status still counts them."""
    if isinstance(controller, Job) or (count := len(records.store.pods_of(controller))) >= desired_count(controller):
        return 0
    count_in_input = len(loaded_records(session.autoscaling.loaded).store.pods_of(controller))
    return max(min(count_in_input, desired_count(controller)) - count, 0)


def _missing_pods(records: Records, session: Session, controller: Workload, stuck_pods: set[str]) -> Shortfall | None:
    workload = root_key(records, controller)
    pods = records.store.pods_of(controller)
    if isinstance(controller, Job) and controller.spec.suspend:
        return _suspended_job(records, controller)
    if isinstance(controller, StatefulSet) and (earlier_pod := _unready_earlier_replica(records, controller, pods)):
        is_stuck = earlier_pod.full_name in stuck_pods
        if not is_stuck and not records.is_older(SILENT_GRACE, earlier_pod.metadata.creation_timestamp):
            return None
        text = f"waits for {earlier_pod.name} to be ready (podManagementPolicy: OrderedReady)"
        return Shortfall(workload, BlockReason(Stage.CREATE, BlockCode.EARLIER_REPLICA, key_of(earlier_pod), text))
    if (refusal := records.refusal(controller)) is not None:
        priority_class = pod_template(controller).spec.priority_class_name
        shortfall = _with_injector(_refused(workload, refusal, priority_class), session, controller)
        return _with_settings(shortfall, session, next_pod(records, controller), controller)
    if not _was_observed(controller) or any(pod.is_terminating for pod in pods):
        return None
    if (reason := model_refusal(records, session, controller)) is not None:
        return Shortfall(workload, reason)
    if (ended := records.ended_refusal(controller)) is not None:
        return _retry_due(workload, ended)
    # A ReplicaSet always records its failures, and a Job backs off after a failed pod.
    if isinstance(controller, StatefulSet | DaemonSet):
        changed_at = controller.status.kschedctl_changed_at
    elif isinstance(controller, Job) and not controller.status.failed and not controller.status.succeeded:
        changed_at = controller.status.start_time
    else:
        return None
    nodes = records.store.all(Node) if isinstance(controller, DaemonSet) else ()
    creation_times = (obj.metadata.creation_timestamp for obj in (controller, *pods, *nodes))
    if not records.is_older(SILENT_GRACE, changed_at, *creation_times):
        return None
    text = "the input does not record why; a webhook or a policy may refuse the pods"
    wording = Wording(
        "its controller has not created them, and no Event says why",
        ("A webhook or a policy may refuse the pods.",),
        "Read its latest Events",
        (describe_command(*key_of(controller)),),
    )
    return Shortfall(
        workload, BlockReason(Stage.CREATE, "pods-missing", None, text, wording=wording), is_certain=False
    )


def _is_just_created(records: Records, pod: Pod) -> bool:
    """Return whether the scheduler has had no time yet to try a pending pod."""
    age = records.age(pod.metadata.creation_timestamp)
    return records.time.is_known and age is not None and age <= _FIRST_ATTEMPT_GRACE and is_untried(records, pod)


def _was_observed(controller: Workload) -> bool:
    if isinstance(controller, Job):
        return bool(controller.status.start_time)
    if isinstance(controller, Deployment | CronJob):  # without its ReplicaSets, the input says too little
        return False
    return controller.status.observed_generation > 0


def _unready_earlier_replica(records: Records, stateful_set: StatefulSet, pods: Sequence[Pod]) -> Pod | None:
    if not creates_in_order(stateful_set):
        return None
    earlier_ordinals = range(desired_ordinals(stateful_set).start, _first_missing_ordinal(records, stateful_set))
    unready_pods = (pod for pod in pods if pod_ordinal(pod.name) in earlier_ordinals and not is_ready(pod))
    return min(unready_pods, key=lambda pod: pod_ordinal(pod.name), default=None)


def _suspended_job(records: Records, job: Job) -> Shortfall | None:
    condition = records.condition(job, "Suspended")
    age = records.age(job.metadata.creation_timestamp, condition.time if condition else None)
    if age is not None and age <= RETRY_GRACE and records.time.is_known:
        return None
    # The Job controller's own Event only repeats the spec. Another component's may say what the Job waits for.
    record = next((event for event in records.events_of(job) if event.component != "job-controller"), None)
    text = "the Job is suspended" + (f"; {record.text}" if record else "")
    wording = Wording(
        "the Job is suspended",
        quotation("Its latest Event says", record.text if record else ""),
        "Find out what has set spec.suspend, and whether it will resume the Job",
        (describe_command(*key_of(job)),),
    )
    reason = BlockReason(Stage.HOLD, "job-suspended", key_of(job), text, wording=wording)
    return Shortfall(root_key(records, job), reason, record=record, is_certain=False)


def _with_last_rejection(wording: Wording, records: Records, session: Session, job: Job) -> Wording:
    """Name the rejection of a failed Job's last pod, which has no logs."""
    pods = records.store.descendant_pods(key_of(job), finished=True)
    last = max(pods, key=lambda pod: epoch_seconds(pod.metadata.creation_timestamp) or 0, default=None)
    if last is None or not was_rejected(last):
        return wording
    reason = rejection_shortfall(records, session, last).reason
    if reason.blocker is not None:
        cause = f"Its spec.nodeName bypasses the scheduler, and {reason.blocker.name} rejects the pod: {reason.text}."
        return replace(wording, evidence=(cause, *wording.evidence), advice="Recreate the Job without spec.nodeName")
    rejection = as_sentence(reason.wording.reason if reason.wording else reason.text)
    return replace(wording, evidence=(rejection, *wording.evidence))


def _job_failure(records: Records, job: Job) -> Record | None:
    return records.condition(job, "Failed") or records.condition(job, "FailureTarget")


def _jobs_of(records: Records, owner: WorkloadKey) -> list[Job]:
    return list(records.store.index(Job, _owner_key)[owner].values())


def _owner_key(job: Job) -> WorkloadKey | None:
    reference = job.metadata.controller
    return WorkloadKey(reference.kind, job.namespace, reference.name) if reference else None


def _has_later_run(records: Records, job: Job) -> bool:
    owner = _owner_key(job)
    return owner is not None and created_after(
        _jobs_of(records, owner), epoch_seconds(job.metadata.creation_timestamp)
    )


def _cron_job_shortfalls(records: Records, cron_job: CronJob) -> Iterator[Shortfall]:
    refusal = None if cron_job.spec.suspend else records.refusal(cron_job)
    if refusal is not None and not created_after(_jobs_of(records, key_of(cron_job)), refusal.seconds):
        yield _refused(root_key(records, cron_job), refusal)


def _custom_shortfalls(records: Records) -> Iterator[Shortfall]:
    """Yield the custom resources whose controller reported a refusal. How many pods they want is unknown."""
    for record in records.events():
        if (
            (record.event and record.event.is_failed_create)
            and kind_of("v1", record.subject.kind) is None
            and not podless_kind(record.event.involved_object.api_version, record.subject.kind, MACHINE_KINDS)
            and not created_after(records.store.descendant_pods(record.subject), record.seconds)
        ):
            yield replace(_refused(record.subject, record), is_certain=False)


def stalled_rollout(records: Records, workload: Workload) -> Shortfall | None:
    """Report a rollout that has stopped, although no kubelet has recorded a failure."""
    if isinstance(workload, Deployment):
        return _exceeded_deadline(records, workload)
    if not isinstance(workload, StatefulSet | DaemonSet):
        return None
    # These kinds have no progress deadline, so they get the default one of a Deployment.
    old_names = {pod.name for pod in outdated_pods(workload, (), records.store.pods_of)}
    for pod in records.store.pods_of(workload) if old_names else ():
        node = records.store.find(Node, pod.spec.node_name)
        if pod.name in old_names or is_ready(pod) or pod.is_terminating or node is None or node.is_down:
            continue
        if (age := records.age(pod.metadata.creation_timestamp) or 0) > SILENT_GRACE:
            wording = unready_wording(pod, (f"It is {duration_phrase(age)} old, and the rollout waits for it.",))
            reason = BlockReason(Stage.START, BlockCode.ROLLOUT_STUCK, None, wording.reason, wording=wording)
            return Shortfall(root_key(records, workload), reason, 1, (pod,))
    return None


def _exceeded_deadline(records: Records, deployment: Deployment) -> Shortfall | None:
    """Report a Deployment that gave up for a reason that no pod shows, such as a failing readiness probe."""
    record = records.replica_set_refusal(deployment) or records.condition(deployment, "Progressing", "False")
    if record is None or deployment.spec.paused or deployment.metadata.deletion_timestamp:
        return None
    pods = [pod for pod in records.store.pods_of(deployment) if not pod.is_terminating]
    unready_pods = tuple(pod for pod in pods if not is_ready(pod))
    count = len(unready_pods) or desired_count(deployment) - max(len(pods), deployment.status.replicas)
    if count <= 0 and record.reason != "ReplicaSetCreateError":
        return None
    stage = Stage.START if unready_pods else Stage.CREATE
    wording = stalled_wording(record, next(iter(unready_pods), None))
    shortfall = _recorded(root_key(records, deployment), stage, BlockCode.ROLLOUT_STUCK, record, wording)
    return replace(shortfall, count=max(count, 1), pods=unready_pods)


def _with_injector(shortfall: Shortfall, session: Session, controller: Workload) -> Shortfall:
    """Say who injects a container that a refusal names and the template lacks."""
    from kschedctl.control_plane.scheduler.cache.mutation.injected_containers import likely_injectors

    template = pod_template(controller)
    text = shortfall.reason.text
    own_names = {container.name for container in template.spec.all_containers}
    names = (name for match in _NAMED_CONTAINERS.findall(text) for name in "".join(match).split(","))
    if not own_names or (name := next((name for name in names if name not in own_names), None)) is None:
        return shortfall
    webhooks = likely_injectors(session.cluster.objects, controller.namespace, template.metadata.labels, name)
    source = f"webhook {' or '.join(webhooks)}" if webhooks else "a mutating webhook"
    source = injector.name if (injector := injector_of(name)) else source
    origin = f"Container {name} is not in the template: {source} injects it"
    wording = shortfall.reason.wording or Wording(text)
    reason = replace(
        shortfall.reason,
        blocker=WorkloadKey("Container", "", name),
        text=f"{text}. {origin}",
        wording=replace(wording, evidence=(f"{origin}.", *wording.evidence)),
    )
    return replace(shortfall, reason=reason)


def _with_settings(shortfall: Shortfall, session: Session, pod: Pod | None, controller: Workload) -> Shortfall:
    """Name the fields behind a recorded refusal, and its LimitRange if the simulation gives the same message."""
    if pod is None:
        return shortfall
    admitted = session.admit_for_evaluation(pod)
    reason = shortfall.reason
    recorded = shortfall.record.message if shortfall.record else ""
    error = admitted.limit_range_error if isinstance(admitted, AdmissionRejection) else None
    if error is None or error.message.rpartition(": ")[2] not in recorded:
        spec = pod.spec if isinstance(admitted, AdmissionRejection) else admitted.spec
        settings = recorded_settings(recorded, pod.namespace, spec, controller)
        return replace(shortfall, reason=replace(reason, settings=settings))
    limit_range = WorkloadKey("LimitRange", pod.namespace, error.limit_range)
    text = f"{reason.text}; {error.origin}"
    reason = replace(
        reason,
        blocker=limit_range,
        text=text,
        settings=error.settings,
        rule="limit-range-rejected",
        wording=refusal_wording(str(error), pod.namespace, problems=[error]),
    )
    return replace(shortfall, reason=reason)


def _retry_due(workload: WorkloadKey, ended: Record) -> Shortfall:
    """Report the pods that a controller has yet to create after its backoff. Its next attempt may fail too."""
    wording = retry_wording(ended)
    reason = BlockReason(Stage.CREATE, RETRY_DUE, None, wording.reason, wording=wording)
    return Shortfall(workload, reason, is_certain=False)


def _refused(workload: WorkloadKey, record: Record, priority_class: str = "") -> Shortfall:
    wording = refusal_wording(record.message or record.reason, workload.namespace, priority_class)
    if not wording.advice:
        wording = replace(
            wording,
            advice="Read the whole refusal, and change what it names",
            commands=(describe_command(*record.subject),),
        )
    return _recorded(workload, Stage.CREATE, "failed-create", record, wording)


def _recorded(
    workload: WorkloadKey, stage: Stage, code: str, record: Record, wording: Wording | None = None
) -> Shortfall:
    return Shortfall(workload, BlockReason(stage, code, None, record.text, wording=wording), record=record)
