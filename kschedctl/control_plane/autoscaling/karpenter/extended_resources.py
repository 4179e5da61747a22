"""The extended resources and huge pages that Karpenter expects of a node that it has yet to launch.

A node also advertises what device plugins and its image add. Karpenter knows only what the cloud provider lists for
the instance type, which a NodeClaim reports in `status.capacity`, and what NodeOverlays add.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.control_plane.autoscaling.instance_types.aws import EFA, PROVIDER_RESOURCES
from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE, InstanceType
from kschedctl.control_plane.autoscaling.karpenter.cluster_view import ApiReader
from kschedctl.control_plane.autoscaling.karpenter.instance_type_table import InstanceTypeTable, set_bit_indices
from kschedctl.control_plane.autoscaling.karpenter.requirements import build_terms, conflicting_key
from kschedctl.control_plane.autoscaling.karpenter.resources import Amounts, parse_amounts
from kschedctl.objects.karpenter import NodeClaim, NodeOverlay, NodeOverlaySpec, NodePool
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL, is_well_known
from kschedctl.objects.pods.pod_requests import is_extended_resource


class ReportedCapacity:
    """Compares the instance types that were copied from nodes with the cluster's NodeClaims.

    Attributes:
        unknown_resources: What nodes advertise, but the provider lists for no instance type.
        ceilings: By type name, the amounts that Karpenter expects, if they are less than the node has.
    """

    def __init__(self, api: ApiReader, copied_types: Sequence[InstanceType], *, is_ec2: bool) -> None:
        self.unknown_resources: set[str] = set()
        self.ceilings: dict[str, Amounts] = {}
        if not (reported_by_type := _reported_by_type(api)):
            return
        for copied in copied_types:
            if is_ec2 or _provider_name(copied) in reported_by_type:  # other providers may know further devices
                self.unknown_resources.update(_optional_amounts(copied.capacity))
        self.unknown_resources.difference_update(PROVIDER_RESOURCES, *reported_by_type.values())
        for copied in copied_types:
            advertised = _optional_amounts(copied.capacity)
            if (reported := reported_by_type.get(_provider_name(copied))) is None:
                reported = advertised | dict.fromkeys(self.unknown_resources, 0)
            lower = [name for name, amount in advertised.items() if reported.get(name, 0) < amount and name != EFA]
            if lower:
                self.ceilings[copied.name] = {name: reported.get(name, 0) for name in lower}


def _reported_by_type(api: ApiReader) -> dict[str, Amounts]:
    """Return the most that a NodeClaim of each type reports, without the resources that only overlays supply."""
    overlays = api.all(NodeOverlay)
    if any(overlay.spec is None for overlay in overlays):  # it may add any resource
        return {}
    overlaid = {name for overlay in overlays if overlay.spec for name in overlay.spec.capacity}
    reported_by_type: dict[str, Amounts] = {}
    for claim in api.all(NodeClaim):
        if claim.status.capacity and (type_name := claim.metadata.labels.get(INSTANCE_TYPE)):
            reported = reported_by_type.setdefault(type_name, {})
            for name, amount in _optional_amounts(claim.status.capacity).items():
                if name in PROVIDER_RESOURCES or name not in overlaid:
                    reported[name] = max(amount, reported.get(name, 0))
    return reported_by_type


def _provider_name(copied: InstanceType) -> str:
    """A catalogue may give the type of a node another name."""
    return copied.template.metadata.labels.get(INSTANCE_TYPE, copied.name) if copied.template else copied.name


def _is_optional(resource: str) -> bool:
    return is_extended_resource(resource) or resource.startswith("hugepages-")


def _optional_amounts(capacity: ResourceList) -> Amounts:
    return {name: amount for name, amount in parse_amounts(capacity).items() if amount and _is_optional(name)}


def unexpected_resources(requests: Amounts, table: InstanceTypeTable) -> set[str]:
    """Return the requested extended resources and huge pages of which Karpenter expects too little on every type."""
    return {
        name
        for name, amount in requests.items()
        if _is_optional(name) and all(known.get(name, 0) < amount for known in table.allocatable)
    }


def overlays_of_pool(overlays: Sequence[NodeOverlay], pool: NodePool) -> list[NodeOverlaySpec]:
    """Return the valid overlays that can select types of a NodePool. Later ones take precedence."""
    pool_labels = dict(build_terms(pool.spec.template.metadata.labels | {NODE_POOL: pool.name}))
    specs = [
        overlay.spec
        for overlay in sorted(overlays, key=lambda overlay: overlay.name)
        if overlay.spec and not overlay.is_rejected
        if conflicting_key(pool_labels, build_terms(None, overlay.spec.requirements), is_well_known) is None
    ]
    return sorted(specs, key=lambda spec: spec.weight or 0)


def overlay_capacities(overlays: Sequence[NodeOverlaySpec], table: InstanceTypeTable) -> dict[int, ResourceList]:
    """Return what overlays add to each type, by index. One matching offering is enough (`getOverlaidOfferings`)."""
    capacities: dict[int, ResourceList] = {}
    for overlay in overlays:
        if added := {name: amount for name, amount in overlay.capacity.items() if _is_optional(name)}:
            for index in set_bit_indices(table.launchable(dict(build_terms(None, overlay.requirements)))):
                capacities[index] = capacities.get(index, {}) | added
    return capacities


def overlay_caveats(overlays: Sequence[NodeOverlay]) -> Iterator[str]:
    """Describe what is assumed about overlays. Karpenter gives them a status only if its feature gate is on."""
    is_enabled = any(overlay.status.conditions for overlay in overlays)
    for overlay in overlays:
        if overlay.spec is None:
            yield f"the input lacks the spec of NodeOverlay {overlay.name}; a new snapshot has it"
        elif (overlay.spec.price or overlay.spec.price_adjustment) and not overlay.is_rejected:
            yield f"the prices of NodeOverlay {overlay.name} are not simulated"
        elif not is_enabled:
            yield f"NodeOverlay {overlay.name} has no status; assuming that Karpenter's NodeOverlay feature gate is on"
