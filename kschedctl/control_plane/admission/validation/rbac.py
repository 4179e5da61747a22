"""Rules for roles and their bindings, after pkg/apis/rbac/validation."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_required_strings
from kschedctl.control_plane.admission.validation.placeholders import validate_choice, validate_optional
from kschedctl.control_plane.admission.validation.syntax import validate_dns_subdomain, validate_path_segment

_GROUP: Final = "rbac.authorization.k8s.io"
ROLE_TYPES: Final = (f"{_GROUP}/v1/Role", f"{_GROUP}/v1/ClusterRole")
BINDING_TYPES: Final = (f"{_GROUP}/v1/RoleBinding", f"{_GROUP}/v1/ClusterRoleBinding")


def validate_role(manifest: Field) -> Problems:
    """Validate a Role or a ClusterRole."""
    for rule in manifest["rules"].items:
        urls = rule["nonResourceURLs"]
        if not rule["verbs"].items:
            yield rule["verbs"].required("verbs must contain at least one value")
        if urls.items and manifest["kind"].text == "Role":
            yield urls.invalid("namespaced rules cannot apply to non-resource URLs")
        if urls.items and any(rule[name].items for name in ("apiGroups", "resources", "resourceNames")):
            yield urls.invalid("rules cannot apply to both regular resources and non-resource URLs")
        for name, noun in () if urls.items else (("apiGroups", "api group"), ("resources", "resource")):
            if not rule[name].items:
                yield rule[name].required(f"resource rules must supply at least one {noun}")
    selectors = manifest.at("aggregationRule.clusterRoleSelectors")
    if manifest["kind"].text == "ClusterRole" and manifest["aggregationRule"].is_set and not selectors.items:
        yield selectors.required("at least one clusterRoleSelector required if aggregationRule is non-nil")


def validate_binding(manifest: Field) -> Problems:
    """Validate a RoleBinding or a ClusterRoleBinding."""
    is_namespaced = manifest["kind"].text == "RoleBinding"
    role = manifest["roleRef"]
    yield from validate_choice(role["apiGroup"], _GROUP)
    yield from validate_choice(role["kind"], *(["Role"] if is_namespaced else []), "ClusterRole")
    yield from validate_required_strings(role, "kind", "name") if role.is_set else ()
    yield from validate_optional(validate_path_segment, role["name"])
    for subject in manifest["subjects"].items:
        yield from validate_required_strings(subject, "kind", "name")
        yield from validate_choice(subject["kind"], "ServiceAccount", "User", "Group")
        if subject["kind"].text == "ServiceAccount":
            yield from validate_optional(validate_dns_subdomain, subject["name"])
            yield from validate_choice(subject["apiGroup"], "")
            yield from () if is_namespaced else validate_required_strings(subject, "namespace")
        elif subject["kind"].text in ("User", "Group"):
            yield from validate_choice(subject["apiGroup"], _GROUP)
