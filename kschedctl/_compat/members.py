"""Released methods of classes that still exist. Each function takes the instance first."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl._compat.runners import Created
from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.existing_pods import ExistingPodAdmission
from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.apiserver.control import AdmissionControl
from kschedctl.apiserver.pod_requests import PodAdmission
from kschedctl.apiserver.state import AdmissionInputs, KnownCluster
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.scheduler.cache.mutation.mutator import PodMutator
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.queue.event_loop import SchedulerRun
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.disruption_budgets import DisruptionBudgets, PdbState
from kschedctl.simulation.replacement import replacement_pod
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.tracked_pod import PodOrigin, TrackedPod
from kschedctl.sources.redaction.derived_names import DerivedName
from kschedctl.sources.redaction.names import NameMapper
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.changes.patch_formats import Original
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import fatal_failures
from kschedctl.workloads import replacement_pods
from kschedctl.workloads.claim_cleanup import owned_generated_claims
from kschedctl.workloads.stateful_set import pod_ordinal

created = property(
    lambda self: [
        Created(tracked_pod.pod, tracked_pod.origin)
        for tracked_pod in self.watch.created
        if not tracked_pod.running_on
    ]
)
came_from = property(
    lambda self: {
        pod_key(tracked_pod.pod): tracked_pod.running_on for tracked_pod in self.tracked_pods if tracked_pod.running_on
    }
)
origins = property(
    lambda self: {
        pod_key(tracked_pod.pod): tracked_pod.origin for tracked_pod in self.tracked_pods if tracked_pod.running_on
    }
)
has_events = property(lambda self: bool(self._events_by_subject))
taken_at = property(lambda self: self.time.now if any(header.taken_at for header in self._headers) else None)
keeps_claims = False  # a replacement pod now gets its own claims
counts_own_pending = False  # no scenario file could set it, and `SimulationSpec` now has it


def create_pods(self: ApiState, pods: Iterable[Pod], origin: PodOrigin = PodOrigin.NEW, batch: object = None) -> None:
    """Request pods."""
    for pod in pods:
        self.create_pod(pod, origin)


def recreate(self: ApiState, pod: Pod, origin: PodOrigin = PodOrigin.DISPLACED, name: str | None = None) -> None:
    """Request the replacement of a pod, in place of any pod of the same name."""
    new = replacement_pod(pod, name, replacement_pods.template_node_name(pod, self.find))
    if (existing := self.find(Pod, new.name, new.namespace)) is not None:
        self.delete_pod(existing)
    self.create_pod(new, origin, is_admitted=True).running_on = pod.spec.node_name


def is_replaced_once_gone(self: ApiState, pod: Pod) -> bool:
    """Return whether a pod's controller waits for it to finish terminating."""
    return replacement_pods.is_replaced_after_termination(pod, self.find)


def renew_volume_claims(self: ApiState, pod: Pod) -> None:
    """Replace the PVCs of a pod's ephemeral volumes with new ones."""
    for claim in owned_generated_claims(pod, self.find):
        if isinstance(claim, PersistentVolumeClaim):
            self.drop(claim)
    self.create_generated_claims(replacement_pod(replace(pod, spec=replace(pod.spec, resource_claims=()))))


def charge(self: PdbState) -> None:
    """Count one healthy pod less."""
    self.healthy = self.healthy - 1
    self.disruptions_allowed = max(self.disruptions_allowed - 1, 0)


def credit(self: PdbState) -> None:
    """Count one more healthy pod."""
    self.healthy += 1
    self.disruptions_allowed = max(min(self.disruptions_allowed + 1, self.healthy - self.desired_healthy), 0)


def rule(self: PdbState) -> str:
    """Describe the PDB's rule, or return an empty string if it has none."""
    spec = self.source.spec
    rules = {"maxUnavailable": spec.max_unavailable, "minAvailable": spec.min_available}
    return next((f"{name} {value}" for name, value in rules.items() if value is not None), "")


def lose(self: DisruptionBudgets, pod: Pod) -> None:
    """Charge a pod's PDBs."""
    for budget in self.of(pod):
        charge(budget)


def recover(self: DisruptionBudgets, pod: Pod) -> None:
    """Credit a pod's PDBs."""
    for budget in self.of(pod):
        credit(budget)


def fatal(
    self: FailureTolerance,
    session: Session,
    workload_of: object,
    tasks: Sequence[TrackedPod] = (),
    losses: object = None,
) -> list[FatalFailure]:
    """Return the failures that a cluster does not survive. One that cannot be tested is fatal to all `tasks`."""
    return [
        replace(failure, failed=(failure.skip_reason,), pending=tuple(tasks)) if failure.skip_reason else failure
        for failure in fatal_failures(Simulator.attach(session), self)
    ]


def numbered(self: Session, namespace: str, name: str) -> list[tuple[int, PodRecord]]:
    """Return the loaded pods named `NAME-ORDINAL`, by ordinal."""
    pods = ((pod_ordinal(pod.name), pod) for pod in self.loaded_pods if pod.namespace == namespace)
    return sorted(((i, pod) for i, pod in pods if pod.name == f"{name}-{i}"), key=lambda pair: pair[0])


def start(self: SchedulerRun, pod: PodRecord) -> None:
    """Add a pod that names its node, as a step of its own."""
    self._deliver_until_quiet()
    self.add(pod)
    self.event_log.end_step()


def derived(self: NameMapper, namespace: str, name: str, prefix: str, inner: str, suffix: str) -> None:
    """Record the parts of a name."""
    self.derived(namespace, name, DerivedName(prefix, inner, suffix))


def patched(self: JsonPatch, document: Any, *, is_complete: bool) -> Any:
    """Return a patched copy of an object's document."""
    return self.edit(Original(document, None, is_complete, f"cannot patch {self.reference}")).new


def mutate_and_admit(
    self: PodMutator,
    pod: Pod,
    admission: ExistingPodAdmission,
    store: ObjectStore,
    profiles: Collection[str],
    *,
    existing: bool,
) -> AdmittedPod | AdmissionRejection:
    """Mutate a pod, and reject it only if it is invalid."""
    inputs = AdmissionInputs(
        KnownCluster(()),
        admission.context.gates,
        mutator=self,
        scheduler_names=frozenset(profiles),
        assumes_admitted=True,
    )
    return PodAdmission.of(AdmissionControl.of(inputs, store.all), admission).admit(
        pod, store, is_replacement=existing
    )
