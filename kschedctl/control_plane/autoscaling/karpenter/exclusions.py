"""Find the requirements that exclude instance types, with or without a list of types."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.autoscaling.instance_types.aws_labels import PREFIX, labels_from_name
from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.control_plane.autoscaling.karpenter.instance_type_table import InstanceTypeTable
from kschedctl.control_plane.autoscaling.karpenter.requirements import ANY_VALUE, Requirements
from kschedctl.objects.nodes.karpenter_labels import CAPACITY_TYPE
from kschedctl.objects.well_known import ZONE

_FAMILY: Final = f"{PREFIX}family"
_SIZE: Final = f"{PREFIX}size"
_LABELS_OF_EVERY_TYPE: Final = frozenset(
    (INSTANCE_TYPE, CAPACITY_TYPE, ZONE, "kubernetes.io/arch", "kubernetes.io/os")
).union(PREFIX + name for name in ("cpu", "memory", "family", "size", "category", "generation"))


def contradictory_keys(requirements: Requirements) -> list[str]:
    """Return keys whose requirements no instance type could ever meet. The last is the likely fault."""
    for key, values in requirements.items():
        if key in _LABELS_OF_EVERY_TYPE and not (values.is_complement or values.values):
            return [key]
    for key, suffix in ((INSTANCE_TYPE, ""), (_FAMILY, ".any")):  # an EC2 name states its family and generation
        if (names := requirements.get(key, ANY_VALUE)).is_complement:
            continue
        conflicts = [
            [
                other
                for other, value in labels_from_name(name + suffix).items()
                if value not in requirements.get(other, ANY_VALUE) and not (suffix and other == _SIZE)
            ]
            for name in sorted(names.values)
        ]
        if all(conflicts):
            return [key, *dict.fromkeys(keys[0] for keys in conflicts)]
    return []


def sole_obstacles(table: InstanceTypeTable, requirements: Requirements, wanted: int) -> Iterator[tuple[str, int]]:
    """Yield each key that alone excludes some of the `wanted` types, with those types."""
    wanted &= ~table.launchable(requirements)
    for key in requirements:
        if type_mask := wanted & table.launchable(_without(requirements, key)):
            yield key, type_mask


def conflicting_keys(table: InstanceTypeTable, requirements: Requirements) -> list[str]:
    """Return keys that together exclude every type, and of which none can be left out."""
    remaining = requirements
    for key in reversed(list(requirements)):
        if not table.launchable(others := _without(remaining, key)):
            remaining = others
    return list(remaining)


def _without(requirements: Requirements, key: str) -> Requirements:
    return {other: values for other, values in requirements.items() if other != key}
