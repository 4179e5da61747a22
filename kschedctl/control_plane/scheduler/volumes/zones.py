"""Comparison of bound PVs' zone and region labels with node labels."""

from __future__ import annotations

from enum import Enum, auto

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import ClaimKey, PodWithVolumes, claim_class_name, claim_uses
from kschedctl.control_plane.scheduler.volumes.pod_volumes import WAIT_FOR_FIRST_CONSUMER
from kschedctl.control_plane.scheduler.volumes.topology import NodeLabelColumns
from kschedctl.objects.selectors import Requirement
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.well_known import BETA_REGION, BETA_ZONE, REGION, TOPOLOGY_LABELS, ZONE, ZONE_SEPARATOR

_GA_LABEL_BY_BETA = {BETA_ZONE: ZONE, BETA_REGION: REGION}


class ZoneProblem(Enum):
    """Why the zones of a pod's volumes cannot be determined."""

    CLAIM_UNNAMED = auto()
    CLAIM_MISSING = auto()
    NEITHER_VOLUME_NOR_CLASS = auto()
    CLASS_MISSING = auto()
    VOLUME_UNNAMED = auto()
    VOLUME_MISSING = auto()


class UnknownZones(Struct, frozen=True):
    """The first PVC whose zones cannot be determined. `missing_name` names the missing object."""

    problem: ZoneProblem
    missing_name: str = ""


class ZoneConstraint(Struct, frozen=True):
    """A topology label of a volume.

    Attributes:
        claim: The claim bound to the volume.
        volume: Name of the volume.
        key: The label.
        values: The zones or regions that it names, sorted.
    """

    claim: ClaimKey
    volume: str
    key: str
    values: tuple[str, ...]


def zone_constraints(pod: PodWithVolumes, catalog: StorageCatalog) -> tuple[ZoneConstraint, ...] | UnknownZones:
    """Return the constraints of all bound volumes of a pod; generic ephemeral volumes have none."""
    constraints: list[ZoneConstraint] = []
    for claim_use in claim_uses(pod):
        # Upstream checks the zones of persistentVolumeClaim volumes only.
        if claim_use.ephemeral:
            continue
        if not claim_use.key.name:
            return UnknownZones(ZoneProblem.CLAIM_UNNAMED)
        claim = catalog.claims.get(claim_use.key)
        if claim is None:
            return UnknownZones(ZoneProblem.CLAIM_MISSING, claim_use.key.name)
        if not claim.spec.volume_name:
            zone_problem = _unbound_problem(claim, catalog)
            if zone_problem is not None:
                return zone_problem
            continue
        volume = catalog.volumes.get(claim.spec.volume_name)
        if volume is None:
            return UnknownZones(ZoneProblem.VOLUME_MISSING, claim.spec.volume_name)
        constraints += _volume_constraints(volume, claim_use.key)
    return tuple(constraints)


def _unbound_problem(claim: PersistentVolumeClaim, catalog: StorageCatalog) -> UnknownZones | None:
    """Return why a claim has no volume; None for one that waits for its first consumer."""
    class_name = claim_class_name(claim)
    if not class_name:
        return UnknownZones(ZoneProblem.NEITHER_VOLUME_NOR_CLASS)
    storage_class = catalog.classes.get(class_name)
    if storage_class is None:
        return UnknownZones(ZoneProblem.CLASS_MISSING, class_name)
    if storage_class.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER:
        return None
    return UnknownZones(ZoneProblem.VOLUME_UNNAMED)


def _volume_constraints(volume: PersistentVolume, claim: ClaimKey) -> list[ZoneConstraint]:
    constraints = []
    for label_key in TOPOLOGY_LABELS:
        label_values = [value.strip() for value in volume.metadata.labels.get(label_key, "").split(ZONE_SEPARATOR)]
        if all(label_values):  # a label with an empty part is ignored
            constraints.append(ZoneConstraint(claim, volume.name, label_key, tuple(sorted(set(label_values)))))
    return constraints


def violating_nodes(constraint: ZoneConstraint, nodes: NodeLabelColumns) -> Mask:
    """Return the nodes that violate the constraint, bool (N,). Nodes with no topology labels always pass.

    A beta label of the volume is also met by the node's GA label where the node has no beta label.
    """
    in_zone_mask = nodes.match_requirement(Requirement(constraint.key, "In", constraint.values))
    ga_label = _GA_LABEL_BY_BETA.get(constraint.key)
    if ga_label is not None:
        lacks_beta_label = nodes.match_requirement(Requirement(constraint.key, "DoesNotExist"))
        matches_ga_label = nodes.match_requirement(Requirement(ga_label, "In", constraint.values))
        in_zone_mask = in_zone_mask | (lacks_beta_label & matches_ga_label)
    label_masks = [nodes.match_requirement(Requirement(key, "Exists")) for key in TOPOLOGY_LABELS]
    has_topology_label = np.logical_or.reduce(label_masks)
    violating_mask: Mask = has_topology_label & ~in_zone_mask
    return violating_mask
