"""CSI migration: translation of legacy in-tree volumes to their CSI drivers."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import urlsplit

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.pod_volumes import AwsElasticBlockStore, AzureDisk, GcePersistentDisk, Volume
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeSpec
from kschedctl.objects.well_known import BETA_REGION, BETA_ZONE, REGION, ZONE, ZONE_SEPARATOR

MIGRATED_PLUGINS_ANNOTATION: Final = "storage.alpha.kubernetes.io/migrated-plugins"


class TranslationError(ValueError):
    """An in-tree volume cannot be translated to CSI. The message matches upstream."""


class InTreePlugin(Struct, frozen=True):
    """An in-tree plugin and the CSI driver that took its place.

    Attributes:
        name: Name of the plugin, also as provisioner.
        field: The field of a volume source.
        driver: Name of the CSI driver.
        migrated: Whether the scheduler counts its volumes as the driver's.
        topology_key: The node label that holds the zone after translation, or None if there is none.
    """

    name: str
    field: str
    driver: str
    migrated: bool = True
    topology_key: str | None = None


PORTWORX: Final = InTreePlugin("kubernetes.io/portworx-volume", "portworx_volume", "pxd.portworx.com")

IN_TREE_PLUGINS: Final = (
    InTreePlugin(
        "kubernetes.io/aws-ebs",
        "aws_elastic_block_store",
        "ebs.csi.aws.com",
        topology_key="topology.ebs.csi.aws.com/zone",
    ),
    InTreePlugin(
        "kubernetes.io/gce-pd", "gce_persistent_disk", "pd.csi.storage.gke.io", topology_key="topology.gke.io/zone"
    ),
    InTreePlugin("kubernetes.io/azure-disk", "azure_disk", "disk.csi.azure.com"),
    InTreePlugin(
        "kubernetes.io/cinder",
        "cinder",
        "cinder.csi.openstack.org",
        topology_key="topology.cinder.csi.openstack.org/zone",
    ),
    PORTWORX,
    InTreePlugin("kubernetes.io/azure-file", "azure_file", "file.csi.azure.com", migrated=False),
    InTreePlugin("kubernetes.io/vsphere-volume", "vsphere_volume", "csi.vsphere.vmware.com", migrated=False),
)

COUNTED_PLUGINS: Final = frozenset(plugin.name for plugin in IN_TREE_PLUGINS if plugin.migrated)
"""The in-tree plugins whose volumes can count toward a limit on a node that has a CSINode."""

PLUGIN_BY_PROVISIONER: Final[Mapping[str, InTreePlugin]] = {plugin.name: plugin for plugin in IN_TREE_PLUGINS}


def in_tree_plugin(source: Volume | PersistentVolumeSpec) -> InTreePlugin | None:
    """Return the in-tree plugin that the source belongs to, None for every other kind of volume."""
    return next((plugin for plugin in IN_TREE_PLUGINS if getattr(source, plugin.field) is not None), None)


def csi_volume_handle(plugin: InTreePlugin, source: Volume | PersistentVolumeSpec, labels: Mapping[str, str]) -> str:
    """Return the CSI volume handle of an in-tree volume.

    Args:
        plugin: A migrated plugin whose field is set in `source`.
        source: An inline volume of a pod, or the spec of a persistent volume.
        labels: Labels of the persistent volume, empty for an inline volume.

    Raises:
        TranslationError: The volume cannot be translated.
    """
    disk = getattr(source, plugin.field)
    if isinstance(disk, AwsElasticBlockStore):
        return _ebs_handle(disk.volume_id)
    if isinstance(disk, GcePersistentDisk):
        return _pd_handle(disk.pd_name, labels)
    if isinstance(disk, AzureDisk):
        return _azure_handle(disk)
    volume_handle: str = disk.volume_id
    return volume_handle


def _ebs_handle(volume_id: str) -> str:
    if not volume_id.startswith("aws://"):
        return volume_id
    prefix = "failed to translate Kubernetes ID to EBS Volume ID"
    try:
        path = urlsplit(volume_id).path.strip("/")
    except ValueError as error:
        raise TranslationError(f"{prefix} Invalid disk name ({volume_id}): {error}") from error
    if re.fullmatch(r"vol-[^/]*", path) is None:
        raise TranslationError(f"{prefix} Invalid format for AWS volume ({volume_id})")
    return path


def _pd_handle(name: str, labels: Mapping[str, str]) -> str:
    zones = (labels.get(BETA_ZONE) or labels.get(ZONE) or "").split(ZONE_SEPARATOR)
    if len(zones) > 1:
        return f"projects/UNSPECIFIED/regions/{_region_from_zones(zones)}/disks/{name}"
    return f"projects/UNSPECIFIED/zones/{zones[0] or 'UNSPECIFIED'}/disks/{name}"


def _region_from_zones(zones: list[str]) -> str:
    prefix = "failed to get region from zones"
    regions = set()
    for zone in zones:
        zone_parts = zone.split("-")
        if len(zone_parts) != 3:
            expected_format = "{locale}-{region}-{zone}"
            raise TranslationError(f"{prefix}: zone in unexpected format, expected: {expected_format}, got: {zone}")
        regions.add("-".join(zone_parts[:2]))
    if len(regions) != 1:
        region_list = " ".join(f"{region}:{{}}" for region in sorted(regions))
        raise TranslationError(f"{prefix}: multiple or no regions gotten from zones, got: map[{region_list}]")
    return regions.pop()


def _azure_handle(disk: AzureDisk) -> str:
    kind = disk.kind or "Shared"  # the API server's default
    if kind.lower() != "managed":
        raise TranslationError(f"kind({kind}) is not supported in csi migration")
    return disk.disk_uri


def translated_affinity(plugin: InTreePlugin, volume: PersistentVolume) -> NodeSelector | None:
    """Return the node affinity of a bound in-tree PV after translation to its CSI driver.

    Zone keys are replaced by the driver's topology key. If there is no zone expression, one is built from the
    PV's zone labels, so a migrated PV with only labels still restricts its nodes.

    Raises:
        TranslationError: The volume cannot be translated.
    """
    csi_volume_handle(plugin, volume.spec, volume.metadata.labels)
    affinity = volume.spec.node_affinity
    selector = affinity.required if affinity is not None else None
    if plugin.topology_key is None:
        return selector
    zone, region = _topology_labels(selector, volume.metadata.labels)
    if _has_values(selector, zone):
        selector = _with_key_replaced(selector, zone, plugin.topology_key)
    else:
        zones = {zone_name.strip() for zone_name in volume.metadata.labels.get(zone, "").split(ZONE_SEPARATOR)} - {""}
        if zones:
            selector = _with_expression(selector, plugin.topology_key, sorted(zones))
    if region == BETA_REGION and _has_values(selector, region):
        selector = _with_key_replaced(selector, region, REGION)
    return selector


def _topology_labels(selector: NodeSelector | None, labels: Mapping[str, str]) -> tuple[str, str]:
    """Return the zone and region keys, GA or beta, that the PV uses."""
    selector_keys = {expression.key for expression in _expressions(selector)}
    for keys in (selector_keys, labels):
        if ZONE in keys:
            return ZONE, REGION
        if BETA_ZONE in keys:
            return BETA_ZONE, BETA_REGION
    return ZONE, REGION


def _expressions(selector: NodeSelector | None) -> list[NodeSelectorRequirement]:
    terms = selector.node_selector_terms if selector is not None else ()
    return [expression for term in terms for expression in term.match_expressions]


def _has_values(selector: NodeSelector | None, label_key: str) -> bool:
    """Return whether some expression with this key has a value."""
    return any(expression.values for expression in _expressions(selector) if expression.key == label_key)


def _with_key_replaced(selector: NodeSelector | None, label_key: str, new_key: str) -> NodeSelector | None:
    if selector is None:
        return None

    def with_renamed_key(term: NodeSelectorTerm) -> NodeSelectorTerm:
        renamed = (replace(expr, key=new_key) if expr.key == label_key else expr for expr in term.match_expressions)
        return replace(term, match_expressions=tuple(renamed))

    return NodeSelector(node_selector_terms=tuple(with_renamed_key(term) for term in selector.node_selector_terms))


def _with_expression(selector: NodeSelector | None, label_key: str, values: list[str]) -> NodeSelector:
    added_requirement = NodeSelectorRequirement(key=label_key, operator="In", values=tuple(values))
    terms = (selector.node_selector_terms if selector is not None else ()) or (NodeSelectorTerm(),)
    new_terms = tuple(replace(term, match_expressions=(*term.match_expressions, added_requirement)) for term in terms)
    return NodeSelector(node_selector_terms=new_terms)
