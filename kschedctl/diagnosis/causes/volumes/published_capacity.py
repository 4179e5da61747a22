"""Advise on a CSIStorageCapacity that rules out a PVC.

The CSI driver owns that object and would undo a patch. So if the object offers 10Gi to a PVC of 20Gi, the advice is to
add storage or restart the provisioner, and never to edit the number.
"""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name, requested_storage
from kschedctl.diagnosis.causes.base import Remark
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.diagnosis.causes.rejection import FilterRejection
from kschedctl.objects.storage import PersistentVolumeClaim, StorageClass


def capacity_advice(facts: PodFacts, node: str) -> Iterator[Remark]:
    """Yield a hint if the symptom is about storage capacity.

    `node` is the node that comes closest to fitting the pod. The hint depends on which field of a CSIStorageCapacity
    fails there: the class, the topology or the size. Without such an object, the hint is to have one published.
    """
    cause = facts.symptom
    if not isinstance(cause, FilterRejection) or cause.code != CauseCode.STORAGE_CAPACITY or not cause.mismatches:
        return
    objects = facts.session.cluster.objects
    rejections = (reason.cause for reason in facts.reasons if reason.cause.code == cause.code)
    claims = (objects.find(PersistentVolumeClaim, rejection.name, rejection.namespace) for rejection in rejections)
    claim = next(claims, None)
    if claim is None or (storage_class := objects.find(StorageClass, claim_class_name(claim))) is None:
        return
    driver = f"CSI driver {storage_class.provisioner}"
    restart = f"Restart the provisioner of {driver}, so that it publishes"
    hint = f"{restart} the capacity of StorageClass {storage_class.name}. It needs the flag --enable-capacity"
    command = kubectl_command("get", "csistoragecapacities", "-A")
    for compared_field in (cause.mismatches[0].needs, cause.mismatches[0].has):
        if compared_field is None:
            continue
        capacity = compared_field.object
        if capacity is None or capacity.kind != "CSIStorageCapacity":
            continue
        name = f"CSIStorageCapacity {capacity.namespace}/{capacity.name}"
        command = kubectl_command("describe", "csistoragecapacity", capacity.name, namespace=capacity.namespace)
        if compared_field.path == "/storageClassName":
            hint = (
                f"{restart} the capacity of StorageClass {storage_class.name}. If {name} was written by hand, "
                f"recreate it with storageClassName: {storage_class.name}"
            )
        elif compared_field.path.startswith("/nodeTopology"):
            hint = (
                f"If {driver} has storage for node {node}, restart its provisioner, so that it publishes that. "
                f"If {name} was written by hand, recreate it with that node's labels in nodeTopology"
            )
        else:
            hint = (
                f"Free or add storage until {driver} can create a volume of {requested_storage(claim)} for node "
                f"{node}. If it already can, restart its provisioner to refresh {name}"
            )
    yield Remark("PublishedCapacity", "", hint, commands=(command,))
