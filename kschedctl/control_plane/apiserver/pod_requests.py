"""The one way in which a pod comes to exist: its controller makes it from a template, and admission accepts it."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod, MutationNote
from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission, without_per_replica_fields
from kschedctl.control_plane.admission.rejection import AdmissionRejection, RuleViolation
from kschedctl.control_plane.apiserver.control import AdmissionControl
from kschedctl.control_plane.apiserver.plugins.pod_validation import metadata_key, name_problems, spec_key
from kschedctl.control_plane.apiserver.request import AdmissionRequest, AdmissionResponse, Refused
from kschedctl.control_plane.apiserver.state import AdmissionInputs, AdmissionState
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import find_workload, owner_chain
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.workloads import Workload, WorkloadKey, replica_count
from kschedctl.control_plane.workloads.replica_sets import current_replica_set
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals, pod_ordinal
from kschedctl.control_plane.workloads.stateful_set_update import update_partition
from kschedctl.control_plane.workloads.workload import key_of, pod_template
from kschedctl.objects.apps import Deployment, ReplicaSet, StatefulSet
from kschedctl.objects.manifest_spec import ManifestPodSpec, dry_run_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.name_validation import dns_subdomain_problems
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.selectors import split_node_pin
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.workload_autoscalers import VerticalPodAutoscaler

_MAX_CACHE_SIZE: Final = 20_000
_PER_REPLICA_FIELDS: Final = ("node_name", "hostname", "subdomain", "volumes", "resource_claims", "scheduling_gates")
"""What a controller sets for each pod. Whoever removed the gates of a pod removes those of its replacement."""


def pod_request(pod: Pod, objects: ObjectStore, inputs: AdmissionInputs, *, is_replacement: bool) -> AdmissionRequest:
    """Return the request for a new pod.

    Args:
        pod: The pod. A replacement comes with the spec of its predecessor, which stays only if no template is known.
        objects: The cluster's current objects.
        inputs: What admission knows.
        is_replacement: Whether it replaces or copies an admitted pod.
    """
    owner = pod.metadata.controller
    owners = () if owner is None else owner_chain(pod, objects)
    controller, is_current = _controller_of(pod, objects, inputs, is_replacement)
    submitted = pod
    if is_replacement and is_current and controller is not None:
        own_fields = {name: getattr(pod.spec, name) for name in _PER_REPLICA_FIELDS}
        submitted = replace(pod, spec=replace(pod_template(controller).spec, **own_fields))
    return AdmissionRequest.write(
        submitted,
        sender="" if owner is None else owner.kind,
        owners=owners,
        controller=controller,
        predecessor=pod if is_replacement else None,
        is_answered=_has_dry_run(submitted, owners, inputs),
    )


def _controller_of(
    pod: Pod, objects: ObjectStore, inputs: AdmissionInputs, is_replacement: bool
) -> tuple[Workload | None, bool]:
    """Return the nearest owner that has a template, and whether the pod is known to be made from that."""
    if (owner := pod.metadata.controller) is None:
        return None, False
    controller = find_workload(WorkloadKey(owner.kind, pod.namespace, owner.name), objects)
    if controller is not None and not _is_below_partition(pod, controller):
        return controller, True
    controller = controller or find_workload(owner_chain(pod, objects)[-1], objects)
    if is_replacement and controller is not None:  # the live template comes closest to that of an earlier revision
        controller = find_workload(key_of(controller), inputs.cluster.store) or controller
    return controller, False


def _is_below_partition(pod: Pod, controller: Workload) -> bool:
    if not isinstance(controller, StatefulSet):
        return False
    return pod_ordinal(pod.name) in desired_ordinals(controller)[: update_partition(controller)]


def _has_dry_run(pod: Pod, owners: Sequence[WorkloadKey], inputs: AdmissionInputs) -> bool:
    results = inputs.release.dry_run
    if results is None or not isinstance(pod.spec, ManifestPodSpec):
        return dry_run_of(pod.spec) is not None
    manifest = inputs.manifest_of(owners or [key_of(pod)])
    return manifest is not None and results.outcome(manifest, of_pods=True).is_decisive


class _Answer(NamedTuple):
    """What pods that differ only in name share. It holds the controller, since its key has the template's id."""

    controller: Workload | None
    owners: tuple[WorkloadKey, ...]
    spec: PodSpec
    labels: dict[str, str] | None
    notes: tuple[MutationNote, ...]
    violations: tuple[RuleViolation, ...]
    reasons: tuple[RuleViolation, ...]


class PodAdmission:
    """Admits new pods in one state of a cluster, and reuses the answers for the pods of one template."""

    def __init__(self, control: AdmissionControl, chain: ExistingPodAdmission) -> None:
        self._control = control
        self._existing_admission = chain
        self._inputs = control.state.inputs
        self._answers: dict[Hashable, _Answer] = {}
        self._object_responses: dict[WorkloadKey, AdmissionResponse] = {}
        self._last: tuple[object, _Answer] | None = None
        self._reads_names = any(plugin.reads_name for plugin in control.plugins)
        self._reads_names |= control.state.objects.has_any(VerticalPodAutoscaler)
        self._has_dry_runs = bool(self._inputs.release.dry_run or self._inputs.ask_server)

    @classmethod
    def of(cls, control: AdmissionControl, chain: ExistingPodAdmission) -> PodAdmission:
        """Return the instance that sessions with the same control and chain share."""
        latest = control.state.cached(_latest)
        if not latest or latest[0]._existing_admission is not chain:
            latest[:] = [cls(control, chain)]
        return latest[0]

    def admit(
        self, pod: Pod, objects: ObjectStore, *, is_replacement: bool = False
    ) -> AdmittedPod | AdmissionRejection:
        """Admit a pod, after the ReplicaSet, Job or PVCs that are created for it. See `pod_request`."""
        has_valid_name = is_replacement or not name_problems(pod.metadata)
        is_shared = has_valid_name and (bool(pod.metadata.owner_references) or not self._reads_names)
        # Replicas follow each other and share their parts, so comparing is cheaper than encoding.
        signature = objects, is_replacement, replace(pod.metadata, name=""), pod.spec
        if is_shared and self._last is not None and self._last[0] == signature:
            answer = self._last[1]
        else:
            answer = self._answer(pod, objects, is_replacement, is_shared)
            if pod.spec.volumes or not is_replacement:  # the controller of a replacement exists
                answer = self._with_prerequisites(answer, pod, objects)
            has_own_claims = pod.spec.volumes and any(volume.ephemeral is not None for volume in pod.spec.volumes)
            self._last = (signature, answer) if is_shared and _is_reusable(answer) and not has_own_claims else None
        if answer.reasons and (errors := tuple(reason for reason in answer.reasons if reason.is_invalid)):
            return AdmissionRejection(errors, answer.violations)
        metadata = pod.metadata if answer.labels is None else replace(pod.metadata, labels=answer.labels)
        notes = answer.notes
        admitted = AdmittedPod(metadata, answer.spec, pod.status, pod.spec.node_name, pod, notes, answer.violations)
        return AdmissionRejection(answer.reasons, answer.violations, admitted) if answer.reasons else admitted

    def _answer(self, pod: Pod, objects: ObjectStore, is_replacement: bool, is_shared: bool) -> _Answer:
        controller, is_current = _controller_of(pod, objects, self._inputs, is_replacement)
        spec = without_per_replica_fields(pod.spec) if is_replacement else pod.spec
        # The pods of a DaemonSet differ only in the node that they are pinned to.
        pin = None if self._has_dry_runs else split_node_pin(spec.affinity)
        if pin is not None and not dns_subdomain_problems(pin[0]):
            spec = replace(spec, affinity=pin[1])
        template = controller and pod_template(controller)
        key = is_replacement, is_current, bool(pin), id(template), metadata_key(pod), spec_key(spec, pod.name)
        if not is_shared or (answer := self._answers.get(key)) is None:
            answer = self._ask(pod_request(pod, objects, self._inputs, is_replacement=is_replacement))
            if len(self._answers) >= _MAX_CACHE_SIZE:
                self._answers.clear()
            if is_shared and _is_reusable(answer):
                self._answers[key] = answer
        elif pin is not None and answer.spec.affinity is not None and pod.spec.affinity is not None:
            affinity = replace(answer.spec.affinity, node_affinity=pod.spec.affinity.node_affinity)
            answer = answer._replace(
                spec=self._existing_admission.shared_spec(replace(answer.spec, affinity=affinity))
            )
        return answer

    def _ask(self, request: AdmissionRequest) -> _Answer:
        response = self._control.admit(request)
        pod = response.request.pod
        reasons = response.reasons if isinstance(response, Refused) else ()
        labels = None if pod.metadata is request.pod.metadata else pod.metadata.labels
        is_invalid = any(reason.is_invalid for reason in reasons)
        spec = pod.spec if is_invalid else self._existing_admission.shared_spec(pod.spec)
        return _Answer(
            request.controller,
            request.owners,
            spec,
            labels,
            response.request.notes,
            response.request.violations,
            reasons,
        )

    def _with_prerequisites(self, answer: _Answer, pod: Pod, objects: ObjectStore) -> _Answer:
        for request in self._prerequisites(pod, answer.owners, objects):
            response = self._object_responses.get(request.key)
            if response is None or response.request.submitted != request.submitted:
                response = self._object_responses[request.key] = self._control.admit(request)
            for violation in response.request.violations:
                # One reason is enough if a rule refuses both.
                if any(violation.message == known.message for known in answer.violations):
                    continue
                refused = (replace(violation, kind=request.key.kind),)
                reasons = refused if isinstance(response, Refused) and violation in response.reasons else ()
                answer = answer._replace(violations=refused + answer.violations, reasons=reasons + answer.reasons)
        return answer

    def _prerequisites(
        self, pod: Pod, owners: tuple[WorkloadKey, ...], objects: ObjectStore
    ) -> Iterator[AdmissionRequest]:
        """Yield the requests for the objects that controllers write before a pod."""
        for obj, creator in _generated_objects(pod, objects):
            # The PVC of an ephemeral volume is created again with each pod of that name.
            is_recreated = creator == "Pod" and not pod.metadata.creation_timestamp
            live = self._inputs.cluster.store.find(type(obj), obj.name, obj.namespace)
            if isinstance(live, ReplicaSet):
                yield from _scale_ups(live, find_workload(owners[-1], objects))
            elif is_recreated or not (live or self._inputs.manifest_of([key_of(obj)])):
                own_owners = tuple(key for key in owners if key != key_of(obj))
                controller = find_workload(own_owners[0], objects) if own_owners else None
                yield AdmissionRequest.write(obj, sender=creator, owners=own_owners, controller=controller)


def _generated_objects(pod: Pod, objects: ObjectStore) -> Iterator[tuple[TopLevel, str]]:
    """Yield a pod's ReplicaSet or Job, and its own PVCs, each with the kind whose controller creates it."""
    owner = pod.metadata.controller
    controller = None if owner is None else find_workload(WorkloadKey(owner.kind, pod.namespace, owner.name), objects)
    if controller and (creator := controller.metadata.controller) and creator.kind in ("Deployment", "CronJob"):
        yield controller, creator.kind
    templates = controller.spec.volume_claim_templates if isinstance(controller, StatefulSet) else ()
    claims = [(f"{template.name}-{pod.name}", "StatefulSet") for template in templates]
    claims += ((f"{pod.name}-{volume.name}", "Pod") for volume in pod.spec.volumes if volume.ephemeral is not None)
    for name, kind in claims:
        if (claim := objects.find(PersistentVolumeClaim, name, pod.namespace)) is not None:
            yield claim, kind


def _scale_ups(replica_set: ReplicaSet, deployment: Workload | None) -> Iterator[AdmissionRequest]:
    """An old revision is not scaled to the size of its Deployment."""
    if (
        isinstance(deployment, Deployment)
        and (count := replica_count(deployment) or 0) > (replica_count(replica_set) or 0)
        and current_replica_set(deployment, [replica_set]).name == replica_set.name
    ):
        yield AdmissionRequest.replica_set_scaling(replica_set, count, deployment)


def _is_reusable(answer: _Answer) -> bool:
    """Notes and next steps name a pod that has no controller."""
    return bool(answer.owners) or not (answer.notes or answer.violations)


def _latest(_: AdmissionState) -> list[PodAdmission]:
    return []
