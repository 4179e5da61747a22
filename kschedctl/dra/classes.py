"""Device classes, and the extended resources that they back."""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.dra.rules import ExtendedResourceRules
from kschedctl.objects.pod_requests import is_extended_resource
from kschedctl.objects.resource import DeviceClass

IMPLICIT_PREFIX = "deviceclass.resource.kubernetes.io/"
"""Every DeviceClass implicitly backs the extended resource named by this prefix and the class name."""


class ClassIndex:
    """DeviceClasses, indexed by name and by the extended resource that they back."""

    def __init__(self, classes: Iterable[DeviceClass], rules: ExtendedResourceRules) -> None:
        self._by_name = {c.name: c for c in classes}
        listed = sorted(self._by_name.values(), key=lambda c: c.name)
        resources = _explicit_or_implicit if rules.explicit_name_is_the_only_one else _explicit_and_implicit
        self._by_resource = resources(listed)
        if rules.losing_class_keeps_implicit_name:
            self._by_resource |= {IMPLICIT_PREFIX + c.name: c for c in listed}

    def find(self, name: str) -> DeviceClass | None:
        """Return a class by name."""
        return self._by_name.get(name)

    def backing(self, resource: str) -> DeviceClass | None:
        """Return the DeviceClass that backs an extended resource (feature gate DRAExtendedResource)."""
        return self._by_resource.get(resource)


def may_be_backed(name: str, *, implicit: bool = True) -> bool:
    """Return whether devices can back this resource name. `implicit` allows implicit DeviceClass names."""
    return (implicit and name.startswith(IMPLICIT_PREFIX)) or is_extended_resource(name)


def _explicit_or_implicit(classes: Iterable[DeviceClass]) -> dict[str, DeviceClass]:
    """Map resources to classes. If several classes declare a resource, the last one wins."""
    return {c.spec.extended_resource_name or IMPLICIT_PREFIX + c.name: c for c in classes}


def _explicit_and_implicit(classes: Iterable[DeviceClass]) -> dict[str, DeviceClass]:
    """Map resources to classes. A new class that loses its explicit name gets no implicit name either."""
    found: dict[str, DeviceClass] = {}
    for new in classes:
        explicit = new.spec.extended_resource_name
        if explicit is not None:
            old = found.get(explicit)
            if old is not None and not _wins(new, old):
                continue
            found[explicit] = new
        found[IMPLICIT_PREFIX + new.name] = new
    return found


def _wins(new: DeviceClass, old: DeviceClass) -> bool:
    """Return whether `new` is newer. Ties go to the first by name, since classes arrive in name order."""
    return (new.metadata.creation_timestamp or "") > (old.metadata.creation_timestamp or "")
