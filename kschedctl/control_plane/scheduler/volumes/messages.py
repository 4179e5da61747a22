"""Explain why a PVC cannot be used on a node."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.volumes.binding import ClaimConflict, ConflictReason, VolumeBinder
from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name, requested_storage
from kschedctl.control_plane.scheduler.volumes.csi_migration import IN_TREE_PLUGINS, in_tree_plugin
from kschedctl.control_plane.scheduler.volumes.provisioning import NO_CAPACITY
from kschedctl.control_plane.scheduler.volumes.topology import (
    EVERYWHERE,
    TopologyTerms,
    affinity_terms,
    allowed_topology_terms,
)
from kschedctl.objects.selectors import Requirement
from kschedctl.objects.text.units import CLASS_STORAGE_PREFIX, format_resource_amount
from kschedctl.objects.well_known import BETA_REGION, BETA_ZONE, HOSTNAME, REGION, ZONE

_PHRASE_BY_LABEL = {
    ZONE: "in zone",
    BETA_ZONE: "in zone",
    REGION: "in region",
    BETA_REGION: "in region",
    HOSTNAME: "on host",
    **{plugin.topology_key: "in zone" for plugin in IN_TREE_PLUGINS if plugin.topology_key},
}
_PHRASE_BY_OPERATOR = {
    "In": "where {key} is {values}",
    "NotIn": "where {key} is not {values}",
    "Exists": "where {key} is set",
    "DoesNotExist": "where {key} is not set",
    "Gt": "where {key} is above {values}",
    "Lt": "where {key} is below {values}",
}


_MISMATCH_STATES = {
    "not reachable": "only usable on other nodes",
    "with another access mode, volume mode or attributes class": (
        "of another access mode, volume mode or attributes class"
    ),
}
_MAX_VOLUMES_SHOWN = 3
"""How many PVs to name before only counting them."""


def describe_topology(terms: TopologyTerms) -> str:
    """Describe where topology terms match: `in zone a or b`, `on host n1`, `nowhere`."""
    if not terms:
        return "nowhere"
    if () in terms:
        return "anywhere"
    return ", or ".join(" and ".join(_describe_requirement(requirement) for requirement in term) for term in terms)


def describe_label_values(key: str, values: tuple[str, ...]) -> str:
    """Describe the nodes whose label has one of these values."""
    return _describe_requirement(Requirement(key, "In", values))


def _describe_requirement(requirement: Requirement) -> str:
    values = " or ".join(requirement.values)
    if requirement.operator == "In" and requirement.key in _PHRASE_BY_LABEL:
        return f"{_PHRASE_BY_LABEL[requirement.key]} {values}"
    return _PHRASE_BY_OPERATOR[requirement.operator].format(key=requirement.key, values=values)


def conflict_group_key(conflict: ClaimConflict, binder: VolumeBinder, row: int) -> str:
    """Return the grouping key for a finding, which is the same on all nodes with that problem."""
    claim = conflict.claim
    class_name = claim_class_name(conflict.claim)
    volume_name = claim.spec.volume_name
    match conflict.reason:
        case ConflictReason.VOLUME_MISSING:
            return f"PV {volume_name} does not exist"
        case ConflictReason.VOLUME_UNREACHABLE:
            return f"PV {volume_name} is only reachable {_describe_node_affinity(volume_name, binder.catalog)}"
        case ConflictReason.SELECTED_ELSEWHERE:
            return f"PVC {claim.name} is being provisioned on node {binder.selected_node(claim)}"
        case ConflictReason.NOT_PROVISIONED:
            return f"No PV of StorageClass {class_name} matches PVC {claim.name}"
        case ConflictReason.OUTSIDE_TOPOLOGY:
            return f"StorageClass {class_name} provisions only {_describe_allowed_topology(conflict, binder.catalog)}"
        case ConflictReason.NOT_ENOUGH_SPACE:
            if binder.provisioning(class_name).max_volume_sizes[row] == NO_CAPACITY:
                return f"StorageClass {class_name} has no CSIStorageCapacity"
            return f"{CLASS_STORAGE_PREFIX}{class_name}"


def capacity_shortfall(conflict: ClaimConflict, binder: VolumeBinder, row: int) -> tuple[int, int] | None:
    """Return the requested and provisionable bytes, or None if capacity is not the problem."""
    if conflict.reason is not ConflictReason.NOT_ENOUGH_SPACE:
        return None
    max_volume_size = int(binder.provisioning(claim_class_name(conflict.claim)).max_volume_sizes[row])
    return None if max_volume_size == NO_CAPACITY else (requested_storage(conflict.claim).value(), max_volume_size)


def describe_conflict(conflict: ClaimConflict, binder: VolumeBinder, row: int) -> str:
    """Explain why a PVC cannot be used on one node."""
    claim = conflict.claim
    claim_label = f"PVC {conflict.claim.name}"
    match conflict.reason:
        case ConflictReason.VOLUME_MISSING:
            return f"{claim_label} is bound to PV {claim.spec.volume_name}, which does not exist"
        case ConflictReason.VOLUME_UNREACHABLE:
            location = _describe_node_affinity(claim.spec.volume_name, binder.catalog)
            return f"{claim_label} is bound to PV {claim.spec.volume_name}, which is only reachable {location}"
        case ConflictReason.SELECTED_ELSEWHERE:
            return f"{claim_label} is being provisioned on node {binder.selected_node(claim)}"
        case ConflictReason.NOT_PROVISIONED:
            return f"{claim_label}: {_describe_no_match(conflict, binder, row)}"
        case ConflictReason.OUTSIDE_TOPOLOGY:
            allowed_topology = _describe_allowed_topology(conflict, binder.catalog)
            return f"{claim_label}: StorageClass {claim_class_name(claim)} provisions only {allowed_topology}"
        case ConflictReason.NOT_ENOUGH_SPACE:
            return f"{claim_label} requests {requested_storage(claim)}: {_describe_capacity(conflict, binder, row)}"


def volume_location(conflict: ClaimConflict, binder: VolumeBinder) -> tuple[str, ...]:
    """Say where an unreachable volume is, with the label that the filter compares after CSI translation."""
    if conflict.reason is not ConflictReason.VOLUME_UNREACHABLE:
        return ()
    volume_name = conflict.claim.spec.volume_name
    location = _describe_node_affinity(volume_name, binder.catalog)
    plugin = in_tree_plugin(binder.catalog.volumes[volume_name].spec)
    if plugin and plugin.migrated and plugin.topology_key and binder.csi_nodes.migrated_nodes(plugin).any():
        is_set = binder.topology.mask(((Requirement(plugin.topology_key, "Exists", ()),),)).any()
        location += f", going by label {plugin.topology_key}{'' if is_set else ', which no node has'}"
    return (location,)


def _describe_node_affinity(volume: str, catalog: StorageCatalog) -> str:
    pv = catalog.volumes.get(volume)
    affinity = pv.spec.node_affinity if pv is not None else None
    terms = affinity_terms(affinity.required if affinity is not None else None)
    # A migrated volume may be restricted only by its zone labels.
    if terms == EVERYWHERE and pv is not None:
        zone = pv.metadata.labels.get(ZONE) or pv.metadata.labels.get(BETA_ZONE) or ""
        return f"in zone {zone} (by the CSI driver's topology label)"
    return describe_topology(terms)


def _describe_allowed_topology(conflict: ClaimConflict, catalog: StorageCatalog) -> str:
    return describe_topology(allowed_topology_terms(catalog.classes[claim_class_name(conflict.claim)]))


def _describe_no_match(conflict: ClaimConflict, binder: VolumeBinder, row: int) -> str:
    class_name = claim_class_name(conflict.claim)
    mismatches = binder.volume_pool(class_name).mismatches_by_reason(conflict.claim, row)
    clauses = [_describe_mismatch(names, reason) for reason, names in mismatches.items() if names]
    if not clauses:
        return f"StorageClass {class_name} has no PV, and cannot provision one"
    return f"{'; '.join(clauses)}, and StorageClass {class_name} cannot provision one"


def _describe_mismatch(names: list[str], reason: str) -> str:
    state = _MISMATCH_STATES.get(reason, reason)
    if len(names) == 1:
        return f"PV {names[0]} is {state}"
    subject = f"PVs {', '.join(names)}" if len(names) <= _MAX_VOLUMES_SHOWN else f"{len(names)} PVs"
    return f"{subject} are {state}"


def _describe_capacity(conflict: ClaimConflict, binder: VolumeBinder, row: int) -> str:
    class_name = claim_class_name(conflict.claim)
    max_volume_size = int(binder.provisioning(class_name).max_volume_sizes[row])
    if max_volume_size == NO_CAPACITY:
        return f"StorageClass {class_name} has no CSIStorageCapacity for this node"
    return f"StorageClass {class_name} can provision at most {format_resource_amount('storage', max_volume_size)} here"
