"""Words and advice for a missing or unbound PVC, for a user who cannot read the StorageClasses."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name
from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.recorded.records import Records
from kschedctl.simulation.store import Store


def missing_claim_wording(name: str, namespace: str) -> Wording:
    """Word that a pod names a PVC which its namespace does not have."""
    return Wording(
        f"its PVC {name} does not exist",
        (),
        f"Create PVC {name}, or set claimName to one that exists",
        (kubectl_command("get", "pvc", namespace=namespace),),
    )


def unbound_claim_wording(claim: PersistentVolumeClaim, pod: Pod, records: Records) -> Wording:
    """Word that a PVC gets no volume, and quote one of its Events, preferably a warning."""
    events = records.events_of(claim)
    warnings_first = sorted(events, key=lambda event: not event.is_warning)
    evidence = [f"the PVC's Event says {event.text}" for event in warnings_first[:1]]
    if volume := claim.spec.volume_name:  # A PVC with another class would get an empty volume.
        advice = f"Ask an administrator why PV {volume} does not bind"
        return Wording(f"its PVC {claim.name} is not bound to PV {volume}, which it names", tuple(evidence), advice)
    storage_class = claim_class_name(claim)
    if not storage_class:
        advice = "Recreate the PVC with a storageClassName, or ask an administrator for a matching PersistentVolume"
        return Wording(f"its PVC {claim.name} is unbound and has no StorageClass", tuple(evidence), advice)
    if other_classes := _bound_classes(claim.namespace, records.store) - {storage_class}:
        evidence.append(f"bound PVCs in this namespace use {format_names(sorted(other_classes), 3)}")
    # Only the latest Event counts, because the class may have been created after an earlier one.
    if events and f'storageclass.storage.k8s.io "{storage_class}" not found' in events[0].message:
        reason = f"its PVC {claim.name} asks for StorageClass {storage_class}, which does not exist"
        advice = f"Ask an administrator for StorageClass {storage_class}, or which class to use"
        if other_classes:
            advice = f"Recreate the PVC with a class that exists, such as {min(other_classes)}"
    else:
        reason = f"its PVC {claim.name} gets no volume from StorageClass {storage_class}"
        advice = f"Ask an administrator to check StorageClass {storage_class}, or recreate the PVC with another class"
    if _has_class_of_template(claim, pod, records.store):
        advice += (
            ". The class comes from the StatefulSet's volumeClaimTemplates, which are immutable. To change it, delete "
            f"the StatefulSet with --cascade=orphan, pod {pod.name} and the unbound PVC {claim.name}, then apply the "
            "corrected manifest"
        )
    return Wording(reason, tuple(evidence), advice)


def _bound_classes(namespace: str, store: Store) -> set[str]:
    """Return the StorageClass names of the bound PVCs in a namespace."""
    claims = (claim for claim in store.all(PersistentVolumeClaim) if claim.namespace == namespace)
    return {claim_class_name(claim) for claim in claims if claim.status.phase == "Bound"} - {""}


def _has_class_of_template(claim: PersistentVolumeClaim, pod: Pod, store: Store) -> bool:
    """Return whether the pod's StatefulSet would recreate a PVC with the same class."""
    workload = store.ownership.workload(store.workload_of(pod))
    if not isinstance(workload, StatefulSet):
        return False
    return any(
        claim.name == f"{template.name}-{pod.name}" and claim_class_name(template) == claim_class_name(claim)
        for template in workload.spec.volume_claim_templates
    )
