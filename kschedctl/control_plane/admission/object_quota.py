"""ResourceQuota admission for objects other than pods: object counts and storage."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from kschedctl.control_plane.admission.quota import QuotaShortage
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.storage import PersistentVolumeClaim

REVISION_COUNT: Final = "count/controllerrevisions.apps"
REPLICA_SET_COUNT: Final = "count/replicasets.apps"
_SINGLE_OBJECT: Final = parse_quantity("1")
_CLASS_ANNOTATION: Final = "volume.beta.kubernetes.io/storage-class"


class ObjectUsage:
    """The objects of one namespace, and the quota that they use.

    Args:
        loaded_objects: The objects that the quotas' `status.used` refers to.
    """

    def __init__(self, loaded_objects: Iterable[TopLevel]) -> None:
        self._objects: dict[tuple[type[TopLevel], str], TopLevel | None] = {}
        self._current_usage: dict[str, Quantity] = {}
        for obj in loaded_objects:
            self.put(type(obj), obj.name, obj)
        self._initial_usage = dict(self._current_usage)

    def get(self, kind: type[TopLevel], name: str) -> TopLevel | None:
        """Return a counted object, or None."""
        return self._objects.get((kind, name))

    def put(self, kind: type[TopLevel], name: str, obj: TopLevel | None) -> None:
        """Count a new or updated object, or with None stop counting a deleted one."""
        _add_usage_delta(self._current_usage, obj, self.get(kind, name))
        self._objects[kind, name] = obj

    def exceeded_quota_message(self, quotas: Iterable[ResourceQuota], objects: Sequence[TopLevel]) -> str:
        """Describe the quota that creating or updating the objects would exceed. Return "" if there is none."""
        for quota in quotas:
            shortage_by_name = {shortage.name: shortage for shortage in self.shortages(quota, objects)}
            if exceeded := next(filter(None, map(shortage_by_name.get, quota.spec.hard)), None):
                amounts_text = f"{exceeded.used} of {exceeded.hard} used, {exceeded.requested} requested"
                if not self._usage_outside_input(quota, exceeded.name).is_zero:
                    amounts_text += "; its status counts objects that are not in the input"
                return f"ResourceQuota {quota.full_name} ({exceeded.name}: {amounts_text})"
        return ""

    def shortages(self, quota: ResourceQuota, objects: Iterable[TopLevel]) -> list[QuotaShortage]:
        """Return every limit of a quota that creating or updating the objects would exceed."""
        added_usage: dict[str, Quantity] = {}
        for obj in () if quota.spec.scopes or quota.spec.scope_selector else objects:
            _add_usage_delta(added_usage, obj, self.get(type(obj), obj.name))
        shortages = []
        for name in sorted(added_usage.keys() & quota.spec.hard.keys()):
            used = self.used(quota, name)
            hard = parse_quantity(quota.spec.hard[name])
            if added_usage[name] > ZERO and used + added_usage[name] > hard:
                shortages.append(QuotaShortage(name, hard, used, added_usage[name]))
        return shortages

    def used(self, quota: ResourceQuota, name: str) -> Quantity:
        """Return the usage of one entry. `status.used` also covers objects that are missing from the input."""
        return self._current_usage.get(name, ZERO) + self._usage_outside_input(quota, name)

    def _usage_outside_input(self, quota: ResourceQuota, name: str) -> Quantity:
        return max(ZERO, parse_quantity(quota.status.used.get(name, "0")) - self._initial_usage.get(name, ZERO))


def recorded_room(quota: ResourceQuota, name: str) -> int | None:
    """Return how many more objects a limit allows according to the quota's status, or None without that limit."""
    if name not in quota.spec.hard or quota.spec.scopes or quota.spec.scope_selector:
        return None
    room = parse_quantity(quota.spec.hard[name]) - parse_quantity(quota.status.used.get(name, "0"))
    return max(room.value(), 0)


def _add_usage_delta(totals: dict[str, Quantity], new_object: TopLevel | None, old_object: TopLevel | None) -> None:
    for name, amount in object_usage(new_object).items():
        totals[name] = totals.get(name, ZERO) + amount
    for name, amount in object_usage(old_object).items():
        totals[name] = totals.get(name, ZERO) - amount


def object_usage(obj: TopLevel | None) -> dict[str, Quantity]:
    """Follow upstream's object count and PVC evaluators."""
    if obj is None or (kind := KIND_BY_TYPE.get(type(obj))) is None or not kind.namespaced:
        return {}
    if kind.group:
        return {f"count/{kind.plural}.{kind.group}": _SINGLE_OBJECT}
    usage = {kind.plural: _SINGLE_OBJECT}
    if isinstance(obj, PersistentVolumeClaim):
        usage["requests.storage"] = parse_quantity(obj.spec.resources.requests.get("storage", "0"))
        if class_name := obj.metadata.annotations.get(_CLASS_ANNOTATION, obj.spec.storage_class_name):
            usage |= {f"{class_name}.storageclass.storage.k8s.io/{name}": amount for name, amount in usage.items()}
    return usage | {f"count/{kind.plural}": _SINGLE_OBJECT}
