"""Rules for seccomp and AppArmor profiles, as fields and as the annotations that came before them."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.syntax import validate_local_descending_path
from kschedctl.objects.go.semantics import quote

_TYPES = ("Localhost", "RuntimeDefault", "Unconfined")
_LOCALHOST = "localhost/"
_SECCOMP_POD = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP_CONTAINER = "container.seccomp.security.alpha.kubernetes.io/"
_SECCOMP_DEFAULTS = ("runtime/default", "docker/default")
_APPARMOR_PREFIX = "container.apparmor.security.beta.kubernetes.io/"
_MAX_PATH = 4095


def validate_seccomp(profile: Field) -> Problems:
    """Validate a seccomp profile, if set."""
    if not profile.is_set:
        return
    profile_type = profile["type"]
    localhost_profile = profile["localhostProfile"]
    if not profile_type.text:
        yield profile_type.required("type is required when seccompProfile is set")
    elif profile_type.text not in _TYPES:
        yield profile_type.unsupported(_TYPES)
    if profile_type.text == "Localhost":
        if not localhost_profile.is_set:
            yield localhost_profile.required("must be set when seccomp type is Localhost")
        else:
            yield from validate_local_descending_path(localhost_profile)
    elif localhost_profile.is_set:
        printed_value = {"Type": profile_type.text, "LocalhostProfile": localhost_profile.value}
        yield localhost_profile.invalid_value(printed_value, "can only be set when seccomp type is Localhost")


def validate_apparmor(profile: Field) -> Problems:
    """Validate an AppArmor profile, if set."""
    if not profile.is_set:
        return
    profile_type = profile["type"]
    localhost_profile = profile["localhostProfile"]
    if profile_type.text == "Localhost":
        if not localhost_profile.is_set:
            yield localhost_profile.required("must be set when AppArmor type is Localhost")
            return
        if localhost_profile.text != localhost_profile.text.strip():
            yield localhost_profile.invalid("must not be padded with whitespace")
        elif not localhost_profile.text:
            yield localhost_profile.required("must be set when AppArmor type is Localhost")
        if len(localhost_profile.text.encode()) > _MAX_PATH:
            yield localhost_profile.too_long(_MAX_PATH)
    elif profile_type.text in _TYPES:
        if localhost_profile.is_set:
            yield localhost_profile.invalid("can only be set when AppArmor type is Localhost")
    elif not profile_type.text:
        yield profile_type.required("type is required when appArmorProfile is set")
    else:
        yield profile_type.unsupported(_TYPES)


def is_profile_annotation(annotation_key: str) -> bool:
    """Return whether an annotation holds a profile."""
    return annotation_key == _SECCOMP_POD or annotation_key.startswith((_SECCOMP_CONTAINER, _APPARMOR_PREFIX))


def validate_profile_annotations(annotations: Field, container_names: set[str]) -> Problems:
    """Validate each legacy seccomp and AppArmor annotation."""
    annotation_fields = annotations.entries
    if _SECCOMP_POD in annotation_fields:
        yield from _validate_seccomp_annotation(annotations[_SECCOMP_POD])
    for annotation_key in annotation_fields:
        if annotation_key.startswith(_SECCOMP_CONTAINER):
            yield from _validate_seccomp_annotation(annotations[annotation_key])
    for annotation_key, annotation_field in annotation_fields.items():
        if not annotation_key.startswith(_APPARMOR_PREFIX):
            continue
        container_name = annotation_key.removeprefix(_APPARMOR_PREFIX)
        profile = annotation_field.text
        if container_name not in container_names:
            yield annotation_field.invalid_value(container_name, "container not found")
        if profile not in ("", "runtime/default", "unconfined") and not profile.startswith(_LOCALHOST):
            yield annotation_field.invalid(f"invalid AppArmor profile name: {quote(profile)}")


def _validate_seccomp_annotation(annotation: Field) -> Problems:
    profile = annotation.text
    if profile in (*_SECCOMP_DEFAULTS, "unconfined"):
        return
    if profile.startswith(_LOCALHOST):
        yield from validate_local_descending_path(Field(annotation.path, profile.removeprefix(_LOCALHOST)))
    else:
        yield annotation.invalid("must be a valid seccomp profile")


def validate_annotations_match(spec: Field, annotations: Mapping[str, str], containers: list[Field]) -> Problems:
    """Check that a profile set in both a field and an annotation is the same in both."""
    if _SECCOMP_POD in annotations:
        yield from _validate_profile_matches(
            spec["securityContext"]["seccompProfile"], annotations[_SECCOMP_POD], "seccomp", _SECCOMP_DEFAULTS
        )
    for container in containers:
        key = _SECCOMP_CONTAINER + container["name"].text
        if key in annotations:
            profile = container["securityContext"]["seccompProfile"]
            yield from _validate_profile_matches(profile, annotations[key], "seccomp", _SECCOMP_DEFAULTS)
    if spec["os"]["name"].text == "windows":
        return
    for container in containers:
        key = _APPARMOR_PREFIX + container["name"].text
        own_profile = container["securityContext"]["appArmorProfile"]
        pod_profile = spec["securityContext"]["appArmorProfile"]
        if key in annotations:
            profile = own_profile if own_profile.is_set else Field(own_profile.path, pod_profile.value)
            yield from _validate_profile_matches(profile, annotations[key], "apparmor", ("runtime/default",))


def _validate_profile_matches(
    profile: Field, annotation: str, profile_kind: str, default_profiles: tuple[str, ...]
) -> Problems:
    profile_type = profile["type"]
    localhost_profile = profile["localhostProfile"]
    annotations_by_type = {"Unconfined": ("unconfined",), "RuntimeDefault": default_profiles}
    if profile_type.text in annotations_by_type:
        if annotation not in annotations_by_type[profile_type.text]:
            yield profile_type.forbidden(f"{profile_kind} type in annotation and field must match")
    elif profile_type.text == "Localhost":
        if not annotation.startswith(_LOCALHOST):
            yield profile_type.forbidden(f"{profile_kind} type in annotation and field must match")
        elif localhost_profile.value != annotation.removeprefix(_LOCALHOST):
            yield localhost_profile.forbidden(f"{profile_kind} profile in annotation and field must match")
