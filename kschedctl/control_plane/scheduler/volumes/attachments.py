"""The unique CSI volumes that a pod attaches, by driver."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import (
    ClaimUse,
    PodWithVolumes,
    claim_class_name,
    claim_key,
    claim_uses,
    is_owned_by,
)
from kschedctl.control_plane.scheduler.volumes.csi_migration import (
    PLUGIN_BY_PROVISIONER,
    TranslationError,
    csi_volume_handle,
    in_tree_plugin,
)
from kschedctl.objects.pod_volumes import Volume
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim

_UNBOUND_PREFIX: Final = "unbound-0123456789abcdefghijklmn"
"""Stands in for the random 32-character prefix that kube-scheduler generates at startup."""


class MissingClaimError(LookupError):
    """One of the pod's PVCs does not exist. The message matches upstream."""


class AttachmentError(ValueError):
    """A pod's attachments cannot be determined. The message matches upstream's."""


def may_attach(pod: PodWithVolumes) -> bool:
    """Return whether some volume of the pod could count against a limit."""
    return any(
        volume.persistent_volume_claim is not None
        or volume.ephemeral is not None
        or in_tree_plugin(volume) is not None
        for volume in pod.spec.volumes
    )


def attachable_volumes(
    pod: PodWithVolumes, catalog: StorageCatalog, counted_plugins: Collection[str], *, strict: bool
) -> Mapping[str, str]:
    """Return the driver of each volume that a pod attaches, by unique name (`driver/handle`).

    Args:
        pod: The pod.
        catalog: Storage objects. Assumed bindings are ignored: an unbound PVC counts for its StorageClass.
        counted_plugins: Names of the in-tree plugins whose volumes count toward their CSI driver's limit on the node.
        strict: Whether a missing PVC is an error (for the pod being scheduled) or ignored (for assigned pods).

    Raises:
        MissingClaimError: `strict`, and a claim is missing.
        AttachmentError: A claim belongs to another pod, or an inline volume cannot be translated.
    """
    claim_use_by_volume = {claim_use.volume: claim_use for claim_use in claim_uses(pod)}
    driver_by_volume: dict[str, str] = {}
    for volume in pod.spec.volumes:
        claim_use = claim_use_by_volume.get(volume.name)
        if claim_use is not None:
            claim = _usable_claim(claim_use, pod, catalog, strict=strict)
            driver_and_handle = None if claim is None else _claim_driver_and_handle(claim, catalog, counted_plugins)
        else:
            driver_and_handle = _inline_driver_and_handle(volume, counted_plugins)
        if driver_and_handle is not None:
            driver, volume_handle = driver_and_handle
            driver_by_volume[f"{driver}/{volume_handle}"] = driver
    return driver_by_volume


def _usable_claim(
    claim_use: ClaimUse, pod: PodWithVolumes, catalog: StorageCatalog, *, strict: bool
) -> PersistentVolumeClaim | None:
    key = claim_use.key
    if not key.name:
        raise AttachmentError("PersistentVolumeClaim had no name")
    claim = catalog.claims.get(key)
    if claim is None:
        if strict:
            raise MissingClaimError(f'looking up PVC {key}: persistentvolumeclaim "{key.name}" not found')
        return None
    if claim_use.ephemeral and not is_owned_by(claim, pod):
        raise AttachmentError(f"PVC {key} was not created for pod {pod.namespace}/{pod.name} (pod is not owner)")
    return claim


def _claim_driver_and_handle(
    claim: PersistentVolumeClaim, catalog: StorageCatalog, counted_plugins: Collection[str]
) -> tuple[str, str] | None:
    """Return a PVC's driver and handle from its PV or, if unbound, its StorageClass and a placeholder."""
    volume = catalog.volumes.get(claim.spec.volume_name) if claim.spec.volume_name else None
    if volume is not None:
        return _pv_driver_and_handle(volume, counted_plugins)
    storage_class = catalog.classes.get(claim_class_name(claim))
    if storage_class is None:
        return None
    driver = storage_class.provisioner
    plugin = PLUGIN_BY_PROVISIONER.get(driver)
    if plugin is not None:
        if plugin.name not in counted_plugins:
            return None
        driver = plugin.driver
    return driver, f"{_UNBOUND_PREFIX}-{claim_key(claim)}"


def _pv_driver_and_handle(volume: PersistentVolume, counted_plugins: Collection[str]) -> tuple[str, str] | None:
    csi = volume.spec.csi
    if csi is not None:
        return (csi.driver, csi.volume_handle) if csi.driver and csi.volume_handle else None
    plugin = in_tree_plugin(volume.spec)
    if plugin is None or plugin.name not in counted_plugins:
        return None
    try:
        volume_handle = csi_volume_handle(plugin, volume.spec, volume.metadata.labels)
    # Upstream does not count a PV that it cannot translate.
    except TranslationError:
        return None
    return (plugin.driver, volume_handle) if volume_handle else None


def _inline_driver_and_handle(volume: Volume, counted_plugins: Collection[str]) -> tuple[str, str] | None:
    plugin = in_tree_plugin(volume)
    if plugin is None or plugin.name not in counted_plugins:
        return None
    try:
        return plugin.driver, csi_volume_handle(plugin, volume, {})
    except TranslationError as error:
        raise AttachmentError(f"converting volume({volume.name}) from inline to csi: {error}") from error
