"""Explain a PVC that keeps its pod off every node, because the PVC is missing, terminating or unbound.

An example is "PVC data names StorageClass fast, which was not found". Each explanation is an `Origin`, in which
`clause` is that text, `owner` and `field` locate the faulty setting, and `hint` says what to do.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name
from kschedctl.diagnosis.causes.base import Remark, named
from kschedctl.diagnosis.causes.facts import FailedAttempt, Origin
from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.diagnosis.causes.volumes.claim_trace import ClaimTrace, trace_claim
from kschedctl.diagnosis.causes.volumes.outdated_claims import outdated_claims
from kschedctl.diagnosis.causes.volumes.sibling_claims import sibling_claim
from kschedctl.diagnosis.causes.volumes.spare_claims import with_spare_claim
from kschedctl.diagnosis.causes.volumes.static_binding import (
    missing_default_texts,
    named_volume_origin,
    retain_command,
    unbound_claim_origin,
)
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.storage import PersistentVolumeClaim, StorageClass
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.state.losses import claim_holders


def unusable_claim_origin(cause: Cause, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield explanations for the PVC that the scheduler's rejection names, the best one first."""
    if (claim := objects.find(PersistentVolumeClaim, cause.name, cause.namespace)) is None:
        yield from missing_claim_origin(cause, objects)
        return
    origins = (
        _terminating_claim_origin(claim, objects)
        if claim.metadata.deletion_timestamp
        else _unbound_claim_origins(claim, objects)
    )
    remarks = tuple(_ignored_template_remarks(claim, pod, objects))
    if _is_outdated(claim, pod, objects):
        hint = f"Delete PVC {claim.name}, which was never bound, so that the StatefulSet recreates it"
        origins = (replace(origin, hint=hint, commands=()) for origin in origins)
    yield from (replace(origin, remarks=(*origin.remarks, *remarks)) for origin in origins)


def missing_claim_origin(cause: Cause, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the explanation that a PVC was not found, unless the rejection names no PVC."""
    if cause.name:
        yield Origin(
            clause=f"it mounts PVC {cause.namespace}/{cause.name}, which was not found",
            summary="a PVC was not found",
            hint=f"Create PVC {cause.name}, or correct claimName. If it exists, add it to the input",
            commands=(kubectl_command("get", "pvc", namespace=cause.namespace),),
            remarks=tuple(_namesake_remarks(cause.name, objects)),
        )


def with_sibling_claim(origin: Origin, attempt: FailedAttempt) -> Origin:
    """Leave a missing PVC to the pod's operator, if that operator owns such a PVC for another pod."""
    cause = attempt.main.cause
    pod = attempt.decision.pod.pod
    operator = pod.metadata.controller
    # A StatefulSet may own its PVCs too, but it recreates those of a pending pod by itself.
    if cause.code != CauseCode.PVC_UNUSABLE or operator is None or operator.kind == "StatefulSet":
        return origin
    is_missing = attempt.cluster.objects.find(PersistentVolumeClaim, cause.name, cause.namespace) is None
    sibling = (
        sibling_claim(cause.name, pod, attempt.cluster) if is_missing and pod.metadata.creation_timestamp else None
    )
    owners = sibling.metadata.owner_references if sibling else ()
    if sibling is None or all((owner.kind, owner.name) != (operator.kind, operator.name) for owner in owners):
        return origin
    text = f"{operator.kind} {operator.name} owns the PVCs of its other pods, such as {sibling.name}"
    return replace(
        origin,
        hint=f"Delete the pending pod {pod.name}, so that its operator replaces it with a new PVC. That volume "
        "starts empty, so first check that the other replicas have the data",
        commands=(),  # No simulation shows what an operator does, and an untested deletion gets no command.
        remarks=(Remark("OperatorClaims", text),),
        hint_comes_first=True,
    )


def _namesake_remarks(name: str, objects: ObjectStore) -> Iterator[Remark]:
    """Name the one other namespace that has a PVC of this name. If several have one, the name is merely common."""
    namespaces = [claim.namespace for claim in objects.all(PersistentVolumeClaim).values() if claim.name == name]
    if len(namespaces) == 1:
        text = f"namespace {namespaces[0]} has a PVC of that name, but a pod can mount only PVCs of its own namespace"
        yield Remark("OtherNamespace", text)


def _terminating_claim_origin(claim: PersistentVolumeClaim, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the explanation that a PVC is being deleted, with advice that saves the data if the PVC has a PV."""
    hint = f"Once PVC {claim.name} is gone, recreate it"
    commands = []
    if claim.spec.volume_name:
        hint += " with its PV as volumeName, and remove the PV's spec.claimRef"
        volume = trace_claim(claim, objects).volume
        if volume is None or volume.spec.persistent_volume_reclaim_policy != "Retain":
            hint = f"To keep its data, set the reclaim policy of its PV to Retain now. {hint}"
            commands.append(retain_command(claim.spec.volume_name))
    clause = f"its PVC {claim.name} is being deleted"
    yield Origin(clause=clause, summary="a PVC is being deleted", hint=hint, commands=tuple(commands))


def with_claim_holders(origin: Origin, attempt: FailedAttempt) -> Origin:
    """Name what holds a PVC's storage: the pods that keep it terminating, or an unused PVC that has taken its PV."""
    cause = attempt.main.cause
    claim = attempt.cluster.objects.find(PersistentVolumeClaim, cause.name, cause.namespace)
    if claim is None:
        return origin
    if not claim.metadata.deletion_timestamp:
        return with_spare_claim(origin, claim, attempt)
    if cause.code != CauseCode.PVC_UNUSABLE:
        return origin
    holders = claim_holders(claim, ApiState.of_cache(attempt.cluster).pods_in(claim.namespace))
    if names := sorted(pod.name for pod in holders):
        remark = Remark("ClaimHolders", f"the PVC stays terminating while it is in use by {format_names(names, 2)}")
        return replace(origin, remarks=(remark, *origin.remarks))
    return origin


def _unbound_claim_origins(claim: PersistentVolumeClaim, objects: ObjectStore) -> Iterator[Origin]:
    """Yield why a PVC is unbound: no static PV matches, its volumeName is unusable, or its class gives it no PV."""
    if origin := unbound_claim_origin(claim, objects):
        yield replace(origin, owner=named(claim), is_static_binding=True)
    trace = trace_claim(claim, objects)
    volume = trace.volume
    if volume and (origin := named_volume_origin(claim, volume)):
        yield origin
    if claim.spec.volume_name and volume is None:
        yield Origin(
            clause=f"PVC {claim.name} names PV {claim.spec.volume_name}, which was not found",
            summary="a PVC names a PV that was not found",
            hint=f"Create PV {claim.spec.volume_name}, or recreate the PVC with the volumeName of an existing PV",
        )
    if not claim.spec.volume_name:  # No volume is provisioned for a PVC that names its PV.
        yield from _storage_class_origin(claim, trace, objects)


def _storage_class_origin(claim: PersistentVolumeClaim, trace: ClaimTrace, objects: ObjectStore) -> Iterator[Origin]:
    """Yield why an unbound PVC gets no volume from its StorageClass: the class is missing, or has not delivered.

    Yield nothing for a WaitForFirstConsumer class, whose PVCs are meant to be unbound until their pod has a node.
    """
    subject = f"PVC {claim.name}"
    class_name = claim_class_name(claim)
    if (storage_class := trace.storage_class) is None:
        problem = (
            f"names StorageClass {class_name}, which was not found"
            if class_name
            else "has no StorageClass and no matching PV"
        )
        if claim.spec.storage_class_name == "" and not class_name:
            problem = 'sets storageClassName: "", which turns off dynamic provisioning, and no PV matches it'
        hint = _class_advice(claim, objects)
        if missing_default := missing_default_texts(claim, objects):
            problem = f"sets no storageClassName, and {missing_default.clause}"
            hint = missing_default.hint
        yield Origin(
            owner=named(claim),
            field="spec.storageClassName",
            hint=hint,
            clause=f"{subject} {problem}",
            summary="a PVC has no usable StorageClass",
            recurs=missing_default is not None,
            commands=(kubectl_command("get", "storageclass"),),
        )
    elif trace.is_immediate:
        text = f"StorageClass {class_name} has volumeBindingMode: Immediate, so the pod waits until the PVC is bound"
        origin = Origin(
            owner=named(storage_class), field="volumeBindingMode", remarks=(Remark("ImmediateBinding", text),)
        )
        if not trace.is_provisioned:
            hint = f"Create a PV that matches {subject}, and recreate the class with WaitForFirstConsumer"
            yield replace(origin, clause=f"{subject} is not bound, and its StorageClass creates no volumes", hint=hint)
        else:
            yield replace(
                origin,
                clause=f"{subject} is not bound, because {storage_class.provisioner} has not provisioned its volume",
                hint=f"Check that {storage_class.provisioner} is running, and read the Events of the PVC",
                commands=(kubectl_command("describe", "pvc", claim.name, namespace=claim.namespace),),
            )


def _class_advice(claim: PersistentVolumeClaim, objects: ObjectStore) -> str:
    """Say how a PVC gets a volume. Its class cannot be edited, but an unset one takes a later default."""
    if claim.spec.storage_class_name == "" and not objects.has_any(StorageClass):
        return f"Create a PV that matches PVC {claim.name}"
    if objects.has_any(StorageClass):
        verb = "Recreate" if claim.metadata.creation_timestamp or claim.status.phase else "Create"
        advice = f"{verb} PVC {claim.name} with the storageClassName of an existing class"
    else:
        class_name = claim_class_name(claim)
        missing_class = f"StorageClass {class_name}" if class_name else "a default StorageClass"
        advice = f"Install a provisioner and {missing_class} for PVC {claim.name} (the input has no class at all)"
    return f"{advice}, or create a PV that matches it"


def _ignored_template_remarks(
    claim: PersistentVolumeClaim, pod: AdmittedPod, objects: ObjectStore
) -> Iterator[Remark]:
    """Yield a remark if a volumeClaimTemplate names another StorageClass than the unbound PVC that came from it.

    A user who has corrected the template may not expect the StatefulSet to reuse the old PVC.
    """
    stateful_set = None if claim.spec.volume_name else _stateful_set_of(pod, objects)
    for template in stateful_set.spec.volume_claim_templates if stateful_set else ():
        if claim.name != f"{template.name}-{pod.name}":
            continue
        class_name = claim_class_name(template)
        if class_name not in ("", claim_class_name(claim)):
            yield Remark(
                "ReusedClaim",
                f"the StatefulSet reuses this existing PVC, so storageClassName: {class_name} in its "
                "volumeClaimTemplates has no effect",
            )
        elif _is_outdated(claim, pod, objects):
            yield Remark(
                "ReusedClaim", "the StatefulSet reuses this existing PVC, so it does not get the default class"
            )


def _is_outdated(claim: PersistentVolumeClaim, pod: AdmittedPod, objects: ObjectStore) -> bool:
    stateful_set = _stateful_set_of(pod, objects)
    return stateful_set is not None and claim in outdated_claims(stateful_set, objects)


def _stateful_set_of(pod: AdmittedPod, objects: ObjectStore) -> StatefulSet | None:
    owner = pod.metadata.controller
    return objects.find(StatefulSet, owner.name, pod.namespace) if owner and owner.kind == "StatefulSet" else None
