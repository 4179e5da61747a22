"""Rules for a container's `volumeMounts` and `volumeDevices`."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_enum
from kschedctl.control_plane.admission.validation.syntax import validate_local_descending_path

_PROPAGATIONS = ("Bidirectional", "HostToContainer", "None")
_BIND_OPTIONS = ("nodev", "noexec", "nosuid")
_RECURSIVE_READ_ONLY_MODES = ("Disabled", "Enabled", "IfPossible")


def validate_mounts(container: Field, volumes: Mapping[str, Field]) -> Problems:
    """Validate a container's mounts and devices against `volumes`, the pod's valid volumes by name."""
    mounts = container["volumeMounts"]
    devices = container["volumeDevices"]
    is_privileged = container["securityContext"]["privileged"].is_true
    device_paths = {device["name"].text: device["devicePath"].text for device in devices.items}
    seen_paths: set[str] = set()
    for mount in mounts.items:
        yield from _validate_mount(mount, volumes, device_paths, seen_paths)
        yield from _validate_mount_details(mounts, mount, is_privileged=is_privileged)
        yield from _validate_bind_options(mount, volumes)
    yield from _validate_devices(devices, mounts, volumes)


def _validate_mount(
    mount: Field, volumes: Mapping[str, Field], device_paths: Mapping[str, str], seen_paths: set[str]
) -> Problems:
    name = mount["name"]
    path = mount["mountPath"]
    if not name.text:
        yield name.required()
    if name.text not in volumes:
        yield name.not_found()
    if not path.text:
        yield path.required()
    if path.text in seen_paths:
        yield path.invalid_value(path.text, "must be unique")
    seen_paths.add(path.text)
    if name.text in device_paths:
        yield name.invalid_value(name.text, "must not already exist in volumeDevices")
    if path.text in device_paths.values():
        yield path.invalid_value(path.text, "must not already exist as a path in volumeDevices")


def _validate_mount_details(mounts: Field, mount: Field, *, is_privileged: bool) -> Problems:
    """Validate the mount fields that the API server reports without the list index."""
    sub_path = mount["subPath"]
    sub_path_expr = mount["subPathExpr"]
    if sub_path.text:
        yield from validate_local_descending_path(Field(f"{mounts.path}.subPath", sub_path.value))
    if sub_path_expr.text:
        if sub_path.text:
            yield sub_path_expr.invalid("subPathExpr and subPath are mutually exclusive")
        yield from validate_local_descending_path(Field(f"{mounts.path}.subPathExpr", sub_path_expr.value))
    propagation = Field(f"{mounts.path}.mountPropagation", mount["mountPropagation"].value)
    yield from validate_enum(propagation, _PROPAGATIONS)
    if propagation.text == "Bidirectional" and not is_privileged:
        yield propagation.forbidden("Bidirectional mount propagation is available only to privileged containers")
    recursive_read_only = Field(f"{mounts.path}.recursiveReadOnly", mount["recursiveReadOnly"].value)
    if recursive_read_only.text in ("Enabled", "IfPossible"):
        if not mount["readOnly"].is_true:
            yield recursive_read_only.must_be_unset("may only be specified when readOnly is true")
        if propagation.is_set and propagation.text != "None":
            yield recursive_read_only.must_be_unset(
                "may only be specified when mountPropagation is None or not specified"
            )
    yield from validate_enum(recursive_read_only, _RECURSIVE_READ_ONLY_MODES)


def _validate_bind_options(mount: Field, volumes: Mapping[str, Field]) -> Problems:
    bind_options = mount["bindMountOptions"]
    seen_options: set[str] = set()
    for bind_option in bind_options.items:
        if bind_option.text in seen_options:
            yield bind_option.duplicate()
        yield from validate_enum(bind_option, _BIND_OPTIONS)
        seen_options.add(bind_option.text)
    volume = volumes.get(mount["name"].text)
    if bind_options.items and volume is not None and volume["image"].is_set:
        yield bind_options.invalid("bindMountOptions may not be used with image volumes")


def _validate_devices(devices: Field, mounts: Field, volumes: Mapping[str, Field]) -> Problems:
    mount_paths = {mount["name"].text: mount["mountPath"].text for mount in mounts.items}
    seen_names: set[str] = set()
    seen_paths: set[str] = set()
    for device in devices.items:
        name = device["name"]
        path = device["devicePath"]
        volume = volumes.get(name.text)
        if not name.text:
            yield name.required()
        if name.text in seen_names:
            yield name.invalid_value(name.text, "must be unique")
        if volume is None:
            yield name.not_found()
        elif not volume["persistentVolumeClaim"].is_set and not volume["ephemeral"].is_set:
            yield name.invalid("can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode")
        if not path.text:
            yield path.required()
        if path.text in seen_paths:
            yield path.invalid_value(path.text, "must be unique")
        if ".." in path.text.split("/"):
            yield path.invalid("can not contain backsteps ('..')")
        else:
            seen_paths.add(path.text)
        if name.text in mount_paths:
            yield name.invalid_value(name.text, "must not already exist in volumeMounts")
        if path.text in mount_paths.values():
            yield path.invalid_value(path.text, "must not already exist as a path in volumeMounts")
        if name.text:
            seen_names.add(name.text)
