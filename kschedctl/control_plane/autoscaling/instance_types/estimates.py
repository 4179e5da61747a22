"""Estimate what pods can use on a node type that does not run yet, and how far off that may be."""

from __future__ import annotations

import re
from math import isclose
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.from_nodes import INSTANCE_TYPE_LABELS
from kschedctl.objects.meta import RawQuantity, ResourceList
from kschedctl.objects.node import Node, allocatable_of
from kschedctl.objects.quantity import parse_quantity
from kschedctl.products.node_types import NodeReservation, Tiers, pod_limit_cap

Bound = Literal["low", "likely", "high"]

_TOLERANCE: Final = 0.05
_VISIBLE_FRACTION: Final = {"cpu": 1.0, "memory": 0.975}
"""Measured EKS and GKE nodes report 1.6% to 3.5% less memory than their type's nominal size."""
_TOLERANCE_OF_SAME_SIZE: Final = {"cpu": 0.0, "memory": 0.02}
"""A pool's kubelets reserve the same on machines of one nominal size, so only the visible memory varies."""
_UNITS: Final = {"cpu": "m", "memory": "Mi"}
_KUBELET_POD_LIMIT: Final = 110


class Estimate(Struct, frozen=True):
    """The range of one allocatable amount."""

    low: RawQuantity
    likely: RawQuantity
    high: RawQuantity

    def at(self, bound: Bound) -> RawQuantity:
        """Return one of the amounts."""
        return {"low": self.low, "likely": self.likely, "high": self.high}[bound]


def is_same_size(resources: ResourceList, other: ResourceList) -> bool:
    """Return whether two machines are of one model, judging by their CPUs, devices and memory.

    Firmware and kernels reserve different amounts of memory on equal servers. Disks and pod limits are settings.
    """
    for name in (resources.keys() | other.keys()) - {"pods", "ephemeral-storage"}:
        amount = parse_quantity(resources.get(name, 0)).nano
        other_amount = parse_quantity(other.get(name, 0)).nano
        if not isclose(amount, other_amount, rel_tol=_TOLERANCE if name == "memory" else 0):
            return False
    return bool(resources)


def has_size_of(node: Node, template: Node) -> bool:
    """Return whether a node is of the model that a template describes, by its allocatable or its nominal size."""
    return is_same_size(allocatable_of(node), allocatable_of(template)) or is_same_size(
        node.status.capacity, template.status.capacity
    )


def estimate_allocatable(
    nominal: ResourceList, max_pods: int, reservation: NodeReservation | None, old_node: Node, type_name: str = ""
) -> dict[str, Estimate]:
    """Estimate CPU and memory by a platform's formula, or else by the fraction that `old_node` reserves.

    If the formula is wrong for `old_node`, its pool may have kubelet settings of its own, so the range grows.
    If `old_node` has the same nominal amount, its own allocatable amount is the estimate.
    """
    reservation = reservation and _for_version_of(old_node, reservation)
    old_type = old_node.metadata.first_label(INSTANCE_TYPE_LABELS) or ""
    estimates = {}
    for resource in filter(nominal.__contains__, _UNITS):
        size = _amount(nominal, resource)
        visible = _VISIBLE_FRACTION[resource]
        old_size = _amount(old_node.status.capacity, resource)
        old_reserved = old_size - _amount(allocatable_of(old_node), resource) if old_size else 0
        if reservation is not None:
            reserved = _reserved(reservation, resource, size, max_pods, type_name)
            error = old_reserved - _reserved(reservation, resource, old_size / visible, pod_limit(old_node), old_type)
        elif old_reserved > 0:
            reserved = size * old_reserved / old_size
            error = old_reserved - reserved
        else:
            continue
        likely = size * visible - reserved
        corrected = likely - error if old_size else likely
        low = min(likely, corrected) * (1 - _TOLERANCE)
        high = min(max(likely, corrected) * (1 + _TOLERANCE), size)
        has_same_size = old_size == size if resource == "cpu" else 1 - _TOLERANCE <= old_size / (size or 1) <= 1
        has_same_rules = reservation is None or reserved == _reserved(
            reservation, resource, size, pod_limit(old_node), old_type
        )
        if has_same_size and has_same_rules and old_reserved > 0:
            likely = old_size - old_reserved
            low = likely * (1 - _TOLERANCE_OF_SAME_SIZE[resource])
            high = min(likely * (1 + _TOLERANCE_OF_SAME_SIZE[resource]), size)
        amounts = (f"{max(round(amount), 0)}{_UNITS[resource]}" for amount in (low, likely, high))
        estimates[resource] = Estimate(*amounts)
    return estimates


def estimate_pod_limit(default: int, old_limit: int, old_default: int | None) -> Estimate:
    """Estimate a pod limit from the type's `default`, by how the old nodes relate to their own, if it is known."""
    if old_default is None:
        return Estimate(min(default, old_limit), default, max(default, old_limit))
    if old_limit == old_default:
        return Estimate(default, default, default)
    if old_limit > old_default:  # prefix delegation or another CNI
        return Estimate(min(old_limit, _KUBELET_POD_LIMIT), old_limit, old_limit)
    # The limit is either fixed, or lower on every type because an interface is reserved.
    scaled = default * old_limit // old_default
    return Estimate(min(scaled, old_limit), min(default, old_limit), max(scaled, old_limit))


def capped_pod_limit(limit: Estimate, resources: ResourceList, old_node: Node) -> Estimate:
    """Lower the pod limit of a type with some `resources` to the cap of its pool, unless `old_node` exceeds that.

    The high end stays, because a custom image lifts the cap.
    """
    labels = old_node.metadata.labels
    cap = pod_limit_cap(labels, _cpu_count(resources))
    old_cap = pod_limit_cap(labels, _cpu_count(allocatable_of(old_node)))
    if cap is None or old_cap is None or pod_limit(old_node) > old_cap:
        return limit
    return Estimate(min(int(limit.low), cap), min(int(limit.likely), cap), limit.high)


def _cpu_count(resources: ResourceList) -> int:
    return parse_quantity(resources.get("cpu", 0)).value()


def _for_version_of(node: Node, reservation: NodeReservation) -> NodeReservation:
    """Return the rules for a new pool that has the Kubernetes version of a node."""
    info = node.status.node_info
    version = re.match(r"v?(\d+)\.(\d+)", info.kubelet_version if info else "")
    if reservation.later_memory_by_pods is None or version is None:
        return reservation
    since, memory_by_pods = reservation.later_memory_by_pods
    is_later = (int(version[1]), int(version[2])) >= since
    return replace(reservation, memory_by_pods=memory_by_pods) if is_later else reservation


def pod_limit(node: Node) -> int:
    """Return how many pods a node can run."""
    return parse_quantity(allocatable_of(node).get("pods", 0)).value()


def _amount(resources: ResourceList, resource: str) -> float:
    return parse_quantity(resources.get(resource, 0)).nano / parse_quantity(f"1{_UNITS[resource]}").nano


def _reserved(reservation: NodeReservation, resource: str, size: float, max_pods: int, type_name: str) -> float:
    if resource == "cpu":
        return reservation.cpu_by_type.get(type_name) or _tiered(reservation.cpu, size)
    amounts = [_tiered(reservation.memory, size)] if reservation.memory else []
    if reservation.memory_by_pods:
        fixed, per_pod = reservation.memory_by_pods
        amounts.append(fixed + per_pod * max_pods)
    return min(amounts) + reservation.eviction_memory


def _tiered(tiers: Tiers, size: float) -> float:
    reserved = 0.0
    for tier_size, fraction in tiers:
        reserved += min(size, tier_size) * fraction
        size = max(size - tier_size, 0)
    return reserved
