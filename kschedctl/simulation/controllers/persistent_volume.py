"""The PersistentVolume controller."""

from __future__ import annotations

from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.simulation.claims import class_of
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.world import World
from kschedctl.volumes.claims import is_fully_bound


class PersistentVolumeController(Controller):
    """Retries unbound PVCs when a volume or a StorageClass appears."""

    def reconcile(self, world: World) -> None:
        """Bind or provision. A PVC whose class already existed gets no new volume: its provisioner is failing."""
        written = [world.find(kind, name, namespace) for kind, (namespace, name) in world.watch.objects]
        claims = [obj for obj in written if isinstance(obj, PersistentVolumeClaim)]
        phases = {obj.status.phase for obj in written if isinstance(obj, PersistentVolume)}
        if "Available" in phases or any(isinstance(obj, StorageClass) for obj in written):
            claims = world.all(PersistentVolumeClaim)
        for claim in sorted(claims, key=lambda claim: not claim.spec.volume_name):
            if not is_fully_bound(claim):
                world.sync_claim(claim, provision=class_of(world.loaded, claim) is None)
