"""The PersistentVolume controller."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.volumes.claims import is_fully_bound
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.volumes.pvc_binding import resolve_storage_class


class PersistentVolumeController(Controller):
    """Retries unbound PVCs when a volume or a StorageClass appears."""

    def reconcile(self, api_state: ApiState) -> None:
        """Bind or provision. A PVC whose class already existed gets no new volume: its provisioner is failing."""
        changed_objects = [
            api_state.find(kind, name, namespace) for kind, (namespace, name) in api_state.watch.objects
        ]
        claims = [obj for obj in changed_objects if isinstance(obj, PersistentVolumeClaim)]
        volume_phases = {obj.status.phase for obj in changed_objects if isinstance(obj, PersistentVolume)}
        if "Available" in volume_phases or any(isinstance(obj, StorageClass) for obj in changed_objects):
            claims = api_state.all(PersistentVolumeClaim)
        for claim in sorted(claims, key=lambda claim: not claim.spec.volume_name):
            if not is_fully_bound(claim):
                api_state.sync_claim(claim, provision=resolve_storage_class(api_state.loaded, claim) is None)
