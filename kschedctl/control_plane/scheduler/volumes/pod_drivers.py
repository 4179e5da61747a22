"""The CSI drivers that a pod needs on its node."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name, claim_uses
from kschedctl.control_plane.scheduler.volumes.csi_migration import PLUGIN_BY_PROVISIONER, in_tree_plugin
from kschedctl.control_plane.workloads.replacement_pods import ObjectLookup
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass


def csi_drivers(pod: Pod | AdmittedPod, find: ObjectLookup) -> Iterator[str]:
    """Yield the drivers of its inline volumes and PVCs. For an unbound PVC, that may be any provisioner."""
    yield from (volume.csi.driver for volume in pod.spec.volumes if volume.csi)
    for use in claim_uses(pod):
        if (claim := find(PersistentVolumeClaim, use.key.name, use.key.namespace)) is None:
            continue
        if volume := find(PersistentVolume, claim.spec.volume_name):
            if volume.spec.csi:
                yield volume.spec.csi.driver
            elif plugin := in_tree_plugin(volume.spec):
                yield plugin.driver
        elif storage_class := find(StorageClass, claim_class_name(claim)):
            plugin = PLUGIN_BY_PROVISIONER.get(storage_class.provisioner)
            yield plugin.driver if plugin else storage_class.provisioner
