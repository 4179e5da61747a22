"""Kueue's admission in a simulation: submits a Workload for each queued job, and applies the decisions to its pods.

A real Job has no pods before it is admitted. Here its controller requests them at once, and they are held.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Mapping, Sequence
from functools import cache, cached_property
from math import gcd
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.kueue.diagnosis import blocking_object, describe_wait, owner_key, recorded_status
from kschedctl.control_plane.kueue.job_framework import construct_workload, with_flavors
from kschedctl.control_plane.kueue.manager import QueueManager
from kschedctl.control_plane.kueue.mismatches import wait_mismatches
from kschedctl.control_plane.kueue.unmodeled import fair_sharing_evidence
from kschedctl.control_plane.kueue.waiting import Waiting
from kschedctl.control_plane.kueue.wording import recorded_wait_wording, wait_wording
from kschedctl.control_plane.kueue.workload_info import AssignedPodSet, WorkloadInfo
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.job import expand_job, idle_reason
from kschedctl.control_plane.workloads.queued_jobs import CONFIGURATION_KINDS, QueuedJob, queued_job
from kschedctl.control_plane.workloads.workload import setting_of
from kschedctl.objects.apps import Job
from kschedctl.objects.core import LimitRange, Namespace
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.kueue import (
    KUEUE_GROUP,
    POD_GROUP_LABEL,
    POD_GROUP_SIZE,
    POD_SET_LABEL,
    PRIORITY_CLASS_LABEL,
    KueuePodSet,
    KueueWorkload,
    LocalQueue,
)
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.mismatch import POD_SPEC, Mismatch, field_of, mismatch_settings
from kschedctl.objects.reporting.wording import Wording
from kschedctl.simulation.pods.tracked_pod import FreedBy, PodOrigin
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockReason, Stage
from kschedctl.simulation.state.api_state import ApiState, ShutdownMode
from kschedctl.simulation.store import Key, Store, pod_key
from kschedctl.simulation.workloads.queued_pod_sets import (
    as_submitted,
    group_pod_sets,
    has_same_role,
    is_resubmitted,
    owner_pod_sets,
    pod_set_name,
    pods_of_pod_sets,
    templates_of,
)

_GROUP_LABEL: Final = "kschedctl.dev/group"
RECORDED_WAIT: Final = "kueue-recorded-status"
"""The code of a hold that only the Workload's status explains."""


class QueueAdmission:
    """The state of Kueue in one simulation or trial. Its Workloads are also stored in the API state, for forks.

    Args:
        api_state: The cluster.
        max_copies: See `Controller.begin_trial`. None in a simulation.

    Attributes:
        manager: The queues.
        decided: The Workloads whose pods it has seen, as an ordered set.
        suspended: The jobs whose pods it has evicted. That is no failure of a Job.
    """

    def __init__(self, api_state: ApiState, max_copies: int | None) -> None:
        assert api_state.session is not None
        self._api_state = api_state
        self._session = api_state.session
        self._max_copies = max_copies
        self.decided: dict[WorkloadInfo, None] = {}
        self.suspended: set[WorkloadKey] = set()
        self._submitted: set[Key] = set()
        """The pods whose jobs have been submitted."""
        self._single_pods: set[Key] = set()
        """Requested pods that are submitted alone, once the webhooks have changed them."""
        self._refused: dict[Key, BlockReason] = {}
        """Why some jobs get no Workload, by the name that it would have."""
        self._allowance: dict[tuple[WorkloadInfo, str], set[Key]] = {}
        """For each pod set that was admitted with fewer pods, the pods that were let through."""
        self._copy_limits: dict[WorkloadInfo, BlockReason] = {}
        self._arrivals: dict[WorkloadInfo, WorkloadKey] = {}
        self._outdated: set[Key] = set()
        """The jobs whose Workloads were deleted because the jobs changed."""
        self._stopped_pods: list[Pod] = []
        self._has_lost_workload = False
        self._start_manager()

    def _start_manager(self) -> None:
        self._configuration = [self._api_state.all(kind) for kind in CONFIGURATION_KINDS]
        self.manager = QueueManager(self._api_state, may_preempt=self._session.scheduler.options.preemption)
        self._by_owner: dict[WorkloadKey, WorkloadInfo] = {}
        self._swept_revision = -1
        self._submitted.clear()
        for workload in self.manager.workloads.values():
            self._index(workload)

    def _index(self, workload: WorkloadInfo) -> None:
        if _GROUP_LABEL not in workload.source.metadata.labels:
            for owner in workload.source.metadata.owner_references:
                self._by_owner[WorkloadKey(owner.kind, workload.source.namespace, owner.name)] = workload

    @property
    def depends_on_order(self) -> bool:
        """Whether several jobs arrived in one cohort, so that another order could give them other flavors or none."""
        queues = self.manager.queues
        jobs = {
            (queues[workload.cluster_queue].root, key)
            for workload, key in self._arrivals.items()
            if workload.cluster_queue in queues
        }
        return len(jobs) > len({root for root, _ in jobs})

    def workload_of(self, pod: Pod, job: QueuedJob | None = None) -> WorkloadInfo | None:
        """Return the Workload of a pod, if there is one."""
        job = job or queued_job(pod.metadata, self._api_state.find)
        workloads = self.manager.workloads
        if self._max_copies:
            return workloads.get(self._workload_key(job)) if job else None
        if workload := workloads.get((pod.namespace, pod.metadata.labels.get(POD_GROUP_LABEL, ""))):
            return workload
        if job is not None and job.group:
            return workloads.get(self._workload_key(job))
        owners = (*self._api_state.ownership.owner_chain(pod), WorkloadKey("Pod", pod.namespace, pod.name))
        return next((self._by_owner[owner] for owner in owners if owner in self._by_owner), None)

    def _workload_key(self, job: QueuedJob) -> Key:
        return job.namespace, f"{job.workload_name}-copies" if self._max_copies else job.workload_name

    def admit_pod(self, pod: Pod) -> Pod | BlockReason:
        """Return the pod with its flavors, or why it is held."""
        if pod_key(pod) not in self._submitted:
            self._submit_requested_jobs(pod)
        job = queued_job(pod.metadata, self._api_state.find)
        if (workload := self.workload_of(pod, job)) is None:
            return (self._refused.get(self._workload_key(job)) if job else None) or pod
        self.decided[workload] = None
        if reason := self.hold_reason(workload):
            return pod if self._may_share_fairly(workload) else reason
        if self.manager.evicted:
            text = "its victims are terminating"
            return BlockReason(Stage.HOLD, "kueue-preempting", blocking_object(workload), text)
        if (pod_set := self._pod_set_of(pod, job, workload)) is None:
            return pod
        if (allowed := self._allowance.get((workload, pod_set.name))) is not None and pod_key(pod) not in allowed:
            if len(allowed) >= pod_set.count:
                text = f"only {pod_set.count} of its pods are admitted"
                reason = BlockReason(Stage.HOLD, "kueue-partial-admission", blocking_object(workload), text)
                return self._copy_limits.get(workload, reason)
            allowed.add(pod_key(pod))
        return self._with_flavors(pod, workload, pod_set)

    def _may_share_fairly(self, workload: WorkloadInfo) -> bool:
        """Return whether fair sharing may admit a new workload that waits here. A check then reports an unknown."""
        queue = self.manager.queues.get(workload.cluster_queue)
        is_open = workload.waiting.code.is_temporary and not (self._is_recorded(workload) or self._max_copies)
        return is_open and queue is not None and bool(fair_sharing_evidence(self.manager, queue))

    def hold_reason(self, workload: WorkloadInfo) -> BlockReason | None:
        """Return why a Workload waits, or None if it is admitted."""
        if workload.assigned is not None:
            status = self.contradicting_record(workload)
            if not status:
                return None
            wording = recorded_wait_wording(workload.source.namespace, status)
            return BlockReason(Stage.HOLD, RECORDED_WAIT, blocking_object(workload), status, wording=wording)
        text = describe_wait(self.manager, workload)
        if workload.preemptions and workload not in self.manager.endless:
            text = f"preempted by {owner_key(workload.preemptions[-1].by.source)}; {text}"
        labels = setting_of(owner_key(workload.source), "metadata", "labels")
        mismatches = tuple(wait_mismatches(self.manager, workload, labels))
        settings = mismatch_settings(mismatches)
        code = _block_code(workload.waiting.code)
        return BlockReason(
            Stage.HOLD,
            code,
            blocking_object(workload),
            text,
            settings=settings,
            mismatches=mismatches,
            wording=wait_wording(self.manager, workload, mismatches),
        )

    def contradicting_record(self, workload: WorkloadInfo) -> str:
        """Return the status of a Workload that waits in the cluster, if nothing has changed that could admit it."""
        if not self._is_recorded(workload):
            return ""
        is_stale = workload.source.status.admission is None and (self._has_lost_workload or self._is_reconfigured)
        return "" if is_stale else recorded_status(workload.source)

    @cached_property
    def _is_reconfigured(self) -> bool:
        return _settings(self._api_state) != _settings(self._api_state.original)

    def _is_recorded(self, workload: WorkloadInfo) -> bool:
        source = workload.source
        return self._api_state.original.find(KueueWorkload, source.name, source.namespace) is source

    def _pod_set_of(self, pod: Pod, job: QueuedJob | None, workload: WorkloadInfo) -> AssignedPodSet | None:
        by_name = {pod_set.name: pod_set for pod_set in workload.assigned or ()}
        if len(by_name) == 1:
            return next(iter(by_name.values()))
        names = (
            pod_set_name(job.owner, job.controller) if job and job.controller and job.owner.kind != "Pod" else "",
            pod.metadata.labels.get(POD_SET_LABEL, ""),
            *(pod_set.name for pod_set in workload.source.spec.pod_sets if has_same_role(pod_set.template, pod)),
        )
        return next((by_name[name] for name in names if name in by_name), None)

    def _with_flavors(self, pod: Pod, workload: WorkloadInfo, pod_set: AssignedPodSet) -> Pod:
        flavors = self.manager.flavors
        spec = pod.spec
        template = next((ps.template for ps in workload.source.spec.pod_sets if ps.name == pod_set.name), None)
        if spec.node_selector and template is not None:  # a replacement has the labels of its earlier flavors
            own_keys = template.spec.node_selector or {}
            stale = {label for flavor in flavors.values() for label in flavor.spec.node_labels.items()}
            selector = {k: v for k, v in spec.node_selector.items() if k in own_keys or (k, v) not in stale}
            spec = replace(spec, node_selector=selector)
        spec = replace(
            spec, scheduling_gates=tuple(gate for gate in spec.scheduling_gates if KUEUE_GROUP not in gate.name)
        )
        spec = with_flavors(spec, (flavors[name] for name in pod_set.flavors.values() if name in flavors))
        return pod if spec == pod.spec else replace(pod, spec=spec)

    def _submit_requested_jobs(self, first_pod: Pod) -> None:
        """Queue the jobs of all requested pods. In the input's order, all arrive before Kueue's next cycle."""
        api_state = self._api_state
        jobs = dict[Key, tuple[QueuedJob, Pod]]()
        keys = []
        if pod_key(first_pod) not in self._single_pods and not (self._submitted and self._max_copies):
            self.refresh()
            keys = [*api_state.uncreated_pods]
        self._single_pods.discard(pod_key(first_pod))
        for key in dict.fromkeys([*keys, pod_key(first_pod)]):
            if (
                key in self._submitted
                or (pod := first_pod if key == pod_key(first_pod) else api_state.pod(key)) is None
            ):
                continue
            job = queued_job(pod.metadata, api_state.find)
            if job is not None and job.owner.kind == "Pod" and pod is not first_pod and not job.group:
                self._single_pods.add(key)
                continue
            self._submitted.add(key)
            if job is not None and self.workload_of(pod, job) is None and not self._is_running(pod, job):
                jobs.setdefault(self._workload_key(job), (job, pod))
        arrivals = api_state.order.shuffled(jobs.values(), lambda entry: (entry[0].namespace, entry[0].workload_name))
        for job, pod in arrivals:
            self._submit(job, pod)
            if api_state.order.seed:
                self.manager.settle()
        self._settle()

    def _is_running(self, pod: Pod, job: QueuedJob) -> bool:
        """Return whether a job started before, although the input lacks its Workload."""
        if self._max_copies or (job.owner.kind == "Pod" and not job.group):
            return False
        tracked_pod = self._api_state.tracked_by_key.get(pod_key(pod))
        is_replacement = bool(pod.metadata.uid or (tracked_pod and tracked_pod.origin is not PodOrigin.NEW))
        return is_replacement and self._workload_key(job) not in self._outdated

    def _submit(self, job: QueuedJob, pod: Pod) -> None:
        key = self._workload_key(job)
        if job.owner.kind != "Pod":
            pod_sets = owner_pod_sets(job.owner, templates_of(job.owner, job.namespace, self._api_state), job.group)
        elif not job.group:
            pod_sets = [KueuePodSet(template=as_submitted(pod, job))]
        else:
            pod_sets = group_pod_sets(job, self._api_state)
            present = sum(pod_set.count for pod_set in pod_sets)
            missing = (parse_int(pod.metadata.annotations.get(POD_GROUP_SIZE, "")) or 0) - present
            if missing > 0 and self._max_copies is None:
                text = f"its pod group has only {present} of {present + missing} pods"
                self._refused[key] = BlockReason(Stage.HOLD, "kueue-incomplete-group", job.display_key, text)
                return
            pod_sets[0] = replace(pod_sets[0], count=pod_sets[0].count + max(missing, 0))
        if not pod_sets and job.controller is not None:  # one more replica of a workload that has none
            pod_sets = [KueuePodSet(pod_set_name(job.owner, job.controller), job.controller.spec.template)]
        labels = {_GROUP_LABEL: job.group} if job.group else {}
        metadata = ObjectMeta(name=key[1], namespace=key[0], labels=labels, owner_references=(job.owner,))
        source = construct_workload(metadata, job.labels, pod_sets, self._api_state)
        if isinstance(source, Waiting):
            kind, name = source.missing_class
            text = "it does not exist, so Kueue creates no Workload"
            missing_class = WorkloadKey(kind, "", name)
            label = setting_of(job.display_key, "metadata", "labels", PRIORITY_CLASS_LABEL)
            needs = field_of(POD_SPEC, "priorityClassName") if kind == "PriorityClass" else label
            settings = mismatch_settings([Mismatch(needs, replace(setting_of(missing_class), value=""))])
            code = "kueue-no-priority-class"
            wording = Wording(
                f"it uses {kind} {name}, which does not exist, so Kueue creates no Workload",
                advice=f"Create {kind} {name}, or correct its name",
            )
            self._refused[key] = BlockReason(Stage.HOLD, code, missing_class, text, settings=settings, wording=wording)
        elif self._max_copies and (job.owner.kind != "Pod" or job.group):
            self._submit_largest(source, job)
        else:
            self._index(workload := self.manager.add(source))
            self._arrivals[workload] = job.display_key

    def _submit_largest(self, source: KueueWorkload, job: QueuedJob) -> None:
        """Submit the job with as many copies of the requested pods as Kueue admits at once."""
        requested: Counter[str] = Counter()
        for pod in filter(None, map(self._api_state.pod, self._api_state.uncreated_pods)):
            if (other := queued_job(pod.metadata, self._api_state.find)) and other.workload_name == job.workload_name:
                is_group = job.owner.kind == "Pod" or other.controller is None
                name = source.spec.pod_sets[0].name if is_group else pod_set_name(job.owner, other.controller or pod)
                requested[name] += 1
        unit = gcd(*requested.values())

        def submit(size: int) -> WorkloadInfo:
            pod_sets = tuple(
                replace(pod_set, count=requested[pod_set.name] // unit * size, min_count=None)
                for pod_set in source.spec.pod_sets
                if pod_set.name in requested
            )
            workload = self.manager.add(replace(source, spec=replace(source.spec, pod_sets=pod_sets)))
            self.manager.settle()
            return workload

        @cache
        def probe(size: int) -> BlockReason | None:
            workload = submit(size)
            reason = self.hold_reason(workload)
            self.manager.remove(workload)
            return reason

        sizes = range(1, (self._max_copies or 1) * unit + 1)
        largest = bisect_left(sizes, True, key=lambda size: probe(size) is not None)
        limit = probe(largest + 1)
        workload = submit(max(largest, 1))
        if limit is not None:
            self._copy_limits[workload] = limit
            self._allowance |= {(workload, pod_set.name): set() for pod_set in workload.assigned or ()}

    def _settle(self) -> None:
        """Let Kueue decide, and store the changed Workloads."""
        self.manager.settle()
        for workload in self.manager.changed:
            counts = {pod_set.name: pod_set.count for pod_set in workload.pod_sets}
            for pod_set in workload.assigned or ():
                if pod_set.count < counts[pod_set.name]:
                    self._allowance[workload, pod_set.name] = set()
            if self._max_copies is None:
                self._api_state.put(workload.to_object())
        self.manager.changed = {}

    def refresh(self) -> bool:
        """Follow changed queues, and delete the Workloads of changed or ended jobs. Return whether there are any."""
        api_state = self._api_state
        if self._max_copies and self._submitted:
            return False
        if is_changed := self._configuration != [api_state.all(kind) for kind in CONFIGURATION_KINDS]:
            self._start_manager()
        has_new_owners = api_state.ownership.revision != self._swept_revision
        self._swept_revision = api_state.ownership.revision
        for workload in list(self.manager.workloads.values()):
            if owner_key(workload.source).kind == "Pod":
                has_ended = self._has_lost_pod(workload)
            else:
                has_ended = self._has_completed(workload) or (has_new_owners and self._is_outdated(workload))
            if has_ended:
                self._remove(workload)
                is_changed = True
        self._settle()
        return is_changed

    def _has_lost_pod(self, workload: WorkloadInfo) -> bool:
        source = workload.source
        api_state = self._api_state
        owner = source.metadata.owner_references[0]
        if _GROUP_LABEL in source.metadata.labels:
            return False
        if (pod := api_state.find(Pod, owner.name, source.namespace)) is not None:
            return pod.is_terminal or (bool(owner.uid) and owner.uid != pod.metadata.uid)
        is_from_input = api_state.original.find(KueueWorkload, source.name, source.namespace) is not None
        return not is_from_input or api_state.original.find(Pod, owner.name, source.namespace) is not None

    def _has_completed(self, workload: WorkloadInfo) -> bool:
        """Return whether a Job that was started here, such as a hook, has run its pods to completion."""
        if workload.assigned is None or workload not in self.decided or workload.source.status.admission:
            return False
        key = owner_key(workload.source)
        return key.kind == "Job" and not self._api_state.descendant_pods(key)

    def _is_outdated(self, workload: WorkloadInfo) -> bool:
        """Return whether a job was deleted, has finished, or now has other pods or another queue."""
        source = workload.source
        api_state = self._api_state
        if (owner := next((ref for ref in source.metadata.owner_references if ref.kind != "Pod"), None)) is None:
            return False
        templates = templates_of(owner, source.namespace, api_state)
        if (recorded := api_state.original.find(KueueWorkload, source.name, source.namespace)) is not None:
            if templates == (old_templates := templates_of(owner, source.namespace, api_state.original)):
                return False
            old_by_name = {old.name: old for old in old_templates}
            is_admitted = bool(recorded.status.admission)
            if source.spec is recorded.spec and any(  # its successor may have the same name
                is_resubmitted(old_by_name.get(new.name, new), new, is_admitted=is_admitted) for new in templates
            ):
                return True
        if not templates or any(isinstance(job, Job) and idle_reason(job) for job in templates):
            return True
        admitted_counts = [pod_set.count for pod_set in workload.assigned or ()]
        pod_sets = owner_pod_sets(owner, templates, source.metadata.labels.get(_GROUP_LABEL, ""))
        evaluate = self.manager.pod_resources.evaluate
        return (
            QueuedJob(owner, source.namespace, templates[0].metadata.labels).queue_name != source.spec.queue_name
            or [ps.count for ps in pod_sets] not in ([ps.count for ps in source.spec.pod_sets], admitted_counts)
            or [evaluate(ps.template.spec, source.namespace)[0] for ps in pod_sets]
            != [ps.requests for ps in workload.pod_sets]
        )

    def _remove(self, workload: WorkloadInfo) -> None:
        source = workload.source
        key = owner_key(workload.source)
        self._has_lost_workload = True  # it held quota, or was ahead of others
        self.manager.remove(workload)
        self.decided.pop(workload, None)
        for owner in source.metadata.owner_references:
            self._by_owner.pop(WorkloadKey(owner.kind, source.namespace, owner.name), None)
        if self._max_copies is None:
            self._api_state.drop(source)
        if key.kind == "Pod":
            self._submitted.discard((key.namespace, key.name))
            return
        self._outdated.add((key.namespace, f"{key.kind.lower()}-{key.name}"))
        pods = self._api_state.descendant_pods(key)
        self._submitted.difference_update(map(pod_key, pods))
        if self._max_copies is None:  # Kueue suspends the job until its new Workload is admitted
            self.suspended.add(key)
            self._stopped_pods += [pod for pod in pods if pod_key(pod) not in self._api_state.uncreated_pods]

    def on_idle(self) -> bool:
        """Apply Kueue's decisions to pods that exist. Return whether held pods are worth another try."""
        is_changed = self.refresh()
        api_state = self._api_state
        stopped_pods = self._stopped_pods
        self._stopped_pods = []
        for pod in filter(None, map(api_state.pod, map(pod_key, stopped_pods))):
            api_state.evict_pod(pod, ShutdownMode.IMMEDIATE, PodOrigin.PREEMPTED)
        is_changed |= bool(stopped_pods or self.manager.evicted)
        self._evict_victims()
        if self._max_copies is None:
            is_changed |= self._apply_partial_admissions() or self._resume_waiting_jobs()
        return is_changed

    def _resume_waiting_jobs(self) -> bool:
        """Release or request the pods of the Workloads that waited in the input and are admitted now."""
        api_state = self._api_state
        has_resumed = False
        origin: PodOrigin | None = None
        gated_by_workload = cache(self._gated_pods)
        for workload in self.manager.workloads.values():
            if workload.assigned is None or workload.source.status.admission or workload in self.decided:
                continue
            if self.hold_reason(workload):
                continue
            gated_pods = gated_by_workload().get(workload, ())
            new_pods = [] if gated_pods else self._unstarted_pods(workload)
            if gated_pods or new_pods:
                self.decided[workload] = None
                has_resumed = True
            for pod in gated_pods:
                if pod_set := self._pod_set_of(pod, queued_job(pod.metadata, api_state.find), workload):
                    api_state.put(self._with_flavors(pod, workload, pod_set))
            for pod in new_pods:
                origin = origin or (PodOrigin.NEW if self.has_changed_queues() else PodOrigin.PENDING)
                api_state.create_pod(pod, origin)
        return has_resumed

    def _gated_pods(self) -> Mapping[WorkloadInfo | None, Sequence[Pod]]:
        """Return the pods that wait behind Kueue's scheduling gate, by their Workload."""
        pods = (pod for pod in self._api_state.pods_on([""]) if not pod.is_terminating)
        gated = (pod for pod in pods if any(KUEUE_GROUP in gate.name for gate in pod.spec.scheduling_gates))
        return group_pairs((self.workload_of(pod), pod) for pod in gated)

    def _unstarted_pods(self, workload: WorkloadInfo) -> Sequence[Pod]:
        """Return the pods of a suspended Job or custom resource. Only its Workload shows those of the latter."""
        api_state = self._api_state
        assert workload.assigned is not None
        key = owner_key(workload.source)
        if isinstance(job := api_state.ownership.workload(key), Job):
            if api_state.pods_of(job):
                return []
            job = replace(job, spec=replace(job.spec, suspend=False))
            return expand_job(job, api_state.pod_names_in(job.namespace)).pods[: workload.assigned[0].count]
        owner = workload.source.metadata.controller
        if owner is None or is_upstream_group(owner.api_version) or api_state.descendant_pods(key):
            return []
        return pods_of_pod_sets(workload.source, {pod_set.name: pod_set.count for pod_set in workload.assigned})

    def has_changed_queues(self) -> bool:
        """Return whether a change edited a queue or removed a Workload. Otherwise, an admission was already due."""
        api_state = self._api_state
        return _settings(api_state) != _settings(api_state.loaded) or any(
            api_state.find(KueueWorkload, obj.name, obj.namespace) is None
            for obj in api_state.loaded.all(KueueWorkload)
        )

    def _evict_victims(self) -> None:
        api_state = self._api_state
        victims = self.manager.evicted
        self.manager.evicted = {}
        cluster = self._session.cluster
        self.suspended.update(owner_key(victim.source) for victim in victims)
        for namespace in dict.fromkeys(victim.source.namespace for victim in victims):
            for pod in sorted(api_state.pods_in(namespace), key=pod_key):
                if pod.is_terminating or pod_key(pod) in api_state.uncreated_pods:
                    continue
                if (victim := self.workload_of(pod)) not in victims or victim is None:
                    continue
                row = cluster.nodes.row_of.get(pod.spec.node_name)
                on_node = () if row is None else (cluster.pods.records[index] for index in cluster.usage.pods[row])
                record = next((record for record in on_node if (record.namespace, record.name) == pod_key(pod)), None)
                if victim.preemptions and record is not None:
                    preemptor = owner_key(victim.preemptions[-1].by.source)
                    name = f"{preemptor.namespace}/{preemptor.name}"
                    api_state.preempt(record, pod.spec.node_name, name, ShutdownMode.PROMPT, violates_pdb=False)
                else:
                    api_state.evict_pod(pod, ShutdownMode.PROMPT, PodOrigin.PREEMPTED)

    def _apply_partial_admissions(self) -> bool:
        """Lower the parallelism of the Jobs that were admitted with fewer pods."""
        api_state = self._api_state
        allowance = self._allowance
        self._allowance = {}
        for workload, _ in allowance:
            key = owner_key(workload.source)
            if workload.assigned is None or not isinstance(job := api_state.ownership.workload(key), Job):
                continue
            count = workload.assigned[0].count
            api_state.notes.append(f"{key}: Kueue admits {count} of its {workload.pod_sets[0].count} pods at a time")
            api_state.put(replace(job, spec=replace(job.spec, parallelism=count)))
            for pod in sorted(api_state.pods_of(job), key=lambda pod: pod_key(pod) in api_state.uncreated_pods)[
                count:
            ]:
                api_state.delete_pod(pod, reason=FreedBy.DELETION)
        return bool(allowance)


def try_admission(session: Session, pods: Sequence[Pod] = ()) -> QueueAdmission:
    """Return Kueue's decisions for the cluster's Workloads and the jobs of some pods. The session is unchanged."""
    api_state = ApiState.of_cache(session.cluster)
    api_state.session = session
    api_state.autoscaling = session.autoscaling
    admission = QueueAdmission(api_state, 0)
    admission.refresh()
    for pod in pods:
        api_state.track(pod)
    for pod in pods:
        admission.admit_pod(pod)
    return admission


def _settings(store: Store) -> dict[object, object]:
    """Return the configuration without statuses, and without the namespaces that have no queue."""
    namespaces = {queue.namespace for queue in store.all(LocalQueue)}
    settings: dict[object, object] = {
        (kind, obj.full_name): getattr(obj, "spec", None)
        for kind in CONFIGURATION_KINDS
        for obj in store.all(kind)
        if kind is not Namespace and (kind is not LimitRange or obj.namespace in namespaces)
    }
    for name in namespaces:
        labels = (store.find(Namespace, name) or Namespace()).metadata.labels
        settings[Namespace, name] = labels | {"kubernetes.io/metadata.name": name}
    return settings


def _block_code(wait_code: str) -> str:
    """Turn `QuotaInUse` into `kueue-quota-in-use`."""
    return "kueue" + re.sub("[A-Z]", lambda letter: f"-{letter[0].lower()}", wait_code)
