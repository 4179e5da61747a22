"""Device classes, and the extended resources that they back."""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.control_plane.scheduler.dra.version_rules import ExtendedResourceRules
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.pods.pod_requests import is_extended_resource

IMPLICIT_PREFIX = "deviceclass.resource.kubernetes.io/"
"""Every DeviceClass implicitly backs the extended resource named by this prefix and the class name."""


class DeviceClassIndex:
    """DeviceClasses, indexed by name and by the extended resource that they back."""

    def __init__(self, classes: Iterable[DeviceClass], rules: ExtendedResourceRules) -> None:
        self._by_name = {device_class.name: device_class for device_class in classes}
        sorted_classes = sorted(self._by_name.values(), key=lambda device_class: device_class.name)
        build_index = _index_by_single_name if rules.explicit_name_hides_implicit else _index_by_both_names
        self._by_resource = build_index(sorted_classes)
        if rules.losing_class_keeps_implicit_name:
            self._by_resource |= {IMPLICIT_PREFIX + device_class.name: device_class for device_class in sorted_classes}

    def find(self, name: str) -> DeviceClass | None:
        """Return a class by name."""
        return self._by_name.get(name)

    def class_for_resource(self, resource: str) -> DeviceClass | None:
        """Return the DeviceClass that backs an extended resource (feature gate DRAExtendedResource)."""
        return self._by_resource.get(resource)


def may_be_device_backed(name: str, *, implicit: bool = True) -> bool:
    """Return whether devices can back this resource name. `implicit` allows implicit DeviceClass names."""
    return (implicit and name.startswith(IMPLICIT_PREFIX)) or is_extended_resource(name)


def _index_by_single_name(classes: Iterable[DeviceClass]) -> dict[str, DeviceClass]:
    """Map resources to classes. If several classes declare a resource, the last one wins."""
    return {
        device_class.spec.extended_resource_name or IMPLICIT_PREFIX + device_class.name: device_class
        for device_class in classes
    }


def _index_by_both_names(classes: Iterable[DeviceClass]) -> dict[str, DeviceClass]:
    """Map resources to classes. A new class that loses its explicit name gets no implicit name either."""
    class_by_resource: dict[str, DeviceClass] = {}
    for device_class in classes:
        explicit_name = device_class.spec.extended_resource_name
        if explicit_name is not None:
            existing_class = class_by_resource.get(explicit_name)
            if existing_class is not None and not _is_newer(device_class, existing_class):
                continue
            class_by_resource[explicit_name] = device_class
        class_by_resource[IMPLICIT_PREFIX + device_class.name] = device_class
    return class_by_resource


def _is_newer(new_class: DeviceClass, old_class: DeviceClass) -> bool:
    """Return whether `new_class` is newer. Ties go to the first by name, since classes arrive in name order."""
    return (new_class.metadata.creation_timestamp or "") > (old_class.metadata.creation_timestamp or "")
