"""Released classes that admitted, placed and replaced single pods."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.meta import TopLevel
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.framework.rejection_cause import SHORTAGES
from kschedctl.scheduler.queue.timed_changes import to_api_pod
from kschedctl.simulation.kubelet import Kubelet
from kschedctl.simulation.quota import QuotaLedger
from kschedctl.simulation.replacement import replacement_for
from kschedctl.simulation.scheduling_cycle import decide, run_cycle
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.simulation.tracked_pod import Deletion, PodOrigin, TrackedPod
from kschedctl.whatif.transaction.diagnosis import diagnosis_from_decision
from kschedctl.whatif.transaction.results import PlacementAnswer
from kschedctl.workloads import WorkloadKey, with_generated_claims
from kschedctl.workloads.controllers import is_daemon_set_pod
from kschedctl.workloads.replacement_pods import is_replaced_after_termination


class QuotaQueue:
    """Holds back the pods that would exceed a ResourceQuota. `loaded` has the pods that quota statuses count."""

    def __init__(self, session: Session, loaded: Session) -> None:
        self._ledger = QuotaLedger(session.cluster, loaded.loaded_pods)
        self._charged: set[str] = set()
        self._held: list[TrackedPod] = []
        self._delays: dict[WorkloadKey, str] = {}
        for record in loaded.loaded_pods:
            self._ledger.charge(record.pod, -1)
        for record in session.loaded_pods:
            self.take(record.pod)

    def admits(self, task: TrackedPod) -> bool:
        """Count a pod and return True, or hold it back."""
        if task.record is None or task.record.full_name in self._charged:
            return True
        task.blocked = self._ledger.block_reason(task.record.pod)
        if task.waits_for:
            self._delays.setdefault(task.workload, task.waits_for)
            self._held.append(task)
        else:
            self.take(task.record.pod)
        return not task.waits_for

    def take(self, pod: AdmittedPod) -> None:
        """Count an existing pod."""
        if pod.full_name not in self._charged:
            self._charged.add(pod.full_name)
            self._ledger.charge(pod)

    def gone(self, pod: AdmittedPod) -> list[TrackedPod]:
        """Stop counting a pod, and return the held pods that fit now."""
        if pod.full_name in self._charged:
            self._charged.remove(pod.full_name)
            self._ledger.charge(pod, -1)
        held = self._held
        self._held = []
        return list(filter(self.admits, held))

    def forget(self, task: TrackedPod) -> None:
        """Stop holding a pod."""
        self._held = [held for held in self._held if held is not task]

    @property
    def notes(self) -> list[str]:
        """Remarks on workloads that a quota delayed but did not block."""
        blocked = {task.workload for task in self._held}
        return [f"{key}: a pod waited for {reason}" for key, reason in self._delays.items() if key not in blocked]


class Replacing:
    """Controllers for a `SchedulerRun` that replace every deleted pod."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def replacements(self, pod: AdmittedPod, *, gone: bool) -> Iterator[AdmittedPod | TopLevel]:
        """Yield the claims and the pod that are due now that a pod has started terminating, or is gone."""
        old = to_api_pod(pod)
        cluster = self._session.cluster
        if gone != (is_daemon_set_pod(old) or is_replaced_after_termination(old, cluster.objects.find)):
            return
        old = replace(old, metadata=replace(old.metadata, deletion_timestamp=None))
        store = Store([*cluster.nodes_by_addition(), *cluster.objects])
        if (new := replacement_for(store, Deletion(old, PodOrigin.DISPLACED), is_deleted=gone)) is not None:
            new, claims = with_generated_claims(new, store.find)
            yield from claims
            yield self._session.admission.admit_existing(new)


class PodNames:
    """Finds pods by `[NAMESPACE/]NAME`. `gone` has the ids of removed pods. The cluster's journal undoes changes."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._entered: dict[str, list[int]] = {}
        self.gone: set[int] = set()

    def find(self, name: str) -> PodRecord | None:
        """Return a pod unless it was removed."""
        record = self.find_any(name)
        return None if record is None or record.id in self.gone else record

    def find_any(self, name: str) -> PodRecord | None:
        """Return a pod even if it was removed."""
        namespace, name = ("default", *name.split("/"))[-2:]
        ids = self._entered.get(f"{namespace}/{name}")
        return self._session.cluster.pods.records[ids[-1]] if ids else self._session.find(namespace, name)

    def enter(self, record: PodRecord) -> None:
        """Record a new pod."""
        ids = self._entered.setdefault(record.full_name, [])
        ids.append(record.id)
        self._session.cluster.journal.record(partial(ids.remove, record.id), visible_to_plugins=False)

    def leave(self, record: PodRecord) -> None:
        """Record that a pod was removed."""
        self._toggle({record.id} - self.gone)

    def come_back(self, record: PodRecord) -> None:
        """Record that a removed pod exists again."""
        self._toggle({record.id} & self.gone)

    def _toggle(self, ids: set[int]) -> None:
        self.gone ^= ids
        self._session.cluster.journal.record(
            partial(self.gone.symmetric_difference_update, ids), visible_to_plugins=False
        )


class Placing:
    """Runs single scheduling cycles in a session. `scope` is an array of node rows, or None for all."""

    def __init__(self, session: Session, names: PodNames, kubelet: Kubelet, *, diagnose: bool) -> None:
        self._scheduler = session.scheduler_for(every_failure=diagnose)
        self._cluster = session.cluster
        self._names = names
        self._kubelet = kubelet
        self._diagnose = diagnose

    def decide(self, record: PodRecord, scope: Any, *, preempt: bool) -> Decision:
        """Return the decision without binding the pod."""
        return decide(self._scheduler, self._cluster, record, scope, preempt=preempt)

    def place(self, record: PodRecord, scope: Any, *, preempt: bool = False) -> PlacementAnswer:
        """Bind a pod, unless it is unschedulable."""
        cluster = self._cluster
        name = record.full_name
        if node := record.pod.node_name:
            if (refusal := self._kubelet.rejection(record, cluster)) is not None:
                return PlacementAnswer(name, Outcome.UNSCHEDULABLE, message=str(refusal))
            cluster.assume(record.id, cluster.nodes.row_of[node])
            return PlacementAnswer(name, Outcome.SCHEDULED, node)
        diagnoses = []

        def diagnose(decision: Decision) -> None:
            if self._diagnose and decision.evaluation is not None:
                diagnoses.append(diagnosis_from_decision(decision, scope))

        mark = cluster.mark()
        result = run_cycle(self._scheduler, cluster, record, scope, preempt=preempt, on_decision=diagnose)
        if result.node is None:
            message = result.decision.event or result.decision.message
            cluster.undo_to(mark)
            return PlacementAnswer(name, result.decision.outcome, None, message, (), *diagnoses[:1])
        victims = [cluster.pods.records[pod] for pod in result.preempted.unique_victims] if result.preempted else []
        for victim in victims:
            self._names.leave(victim)
        self._names.come_back(record)
        evicted = tuple(victim.full_name for victim in victims)
        return PlacementAnswer(name, Outcome.SCHEDULED, result.node, "", evicted, *diagnoses[:1])


def lacking_resources(pod: TrackedPod) -> list[str]:
    """See `TrackedPod.lacking_resources`."""
    return pod.lacking_resources


def lacks_room(pod: TrackedPod) -> bool:
    """Return whether some node was too full for a pending pod in its last attempt."""
    return any(cause.code in SHORTAGES for cause in pod.reason_codes)
