"""Build and change pod templates as operators do."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import BadValueError, EmbeddedTemplate

REQUIRED_AFFINITY_FIELD: Final = "requiredDuringSchedulingIgnoredDuringExecution"


def resource_name(resource: CustomField) -> str:
    """Return the name of a custom resource, or the stem of its generateName."""
    return resource["metadata"]["name"].text() or resource["metadata"]["generateName"].text().rstrip("-")


def template_at(template: CustomField, replicas: int, suffix: str = "") -> EmbeddedTemplate:
    """Return a required pod template as it is written."""
    if not template["spec"]:
        raise BadValueError(template.path, "a pod template with a spec", template.value)
    template["spec"].mapping()
    return EmbeddedTemplate(template.mapping(), template.path, replicas, suffix)


def deep_merge(base_field: CustomField, added_fields: Any) -> Any:
    """Merge mappings by key and append lists. Any other value replaces the old one."""
    if isinstance(added_fields, Mapping):
        return base_field.mapping() | {key: deep_merge(base_field[key], value) for key, value in added_fields.items()}
    if isinstance(added_fields, list):
        return [*(element.value for element in base_field.entries()), *added_fields]
    return added_fields


def with_labels(pod_template: EmbeddedTemplate, labels: Mapping[str, str]) -> EmbeddedTemplate:
    """Add the labels that an operator gives its pods, which affinity terms and PDBs may select."""
    data = deep_merge(CustomField(pod_template.data, pod_template.path), {"metadata": {"labels": labels}})
    return replace(pod_template, data=data)


def with_spec(pod_template: EmbeddedTemplate, **added_fields: Any) -> EmbeddedTemplate:
    """Add to the pod spec. The result differs from the manifest, so suggested fixes do not patch it."""
    if not (added_fields := {name: value for name, value in added_fields.items() if value}):
        return pod_template
    data = deep_merge(CustomField(pod_template.data, pod_template.path), {"spec": added_fields})
    return replace(pod_template, data=data, is_synthesized=True)


def container(name: str, resources: Mapping[str, Any], image: str = "") -> dict[str, Any]:
    """Build a container that an operator adds."""
    return {"name": name, "image": image or name, "resources": resources}


def claim_volume(name: str, claim: str) -> dict[str, Any]:
    """Build a volume that refers to a PVC."""
    return {"name": name, "persistentVolumeClaim": {"claimName": claim}}


def with_exclusive_placement(
    pod_template: EmbeddedTemplate, label: str, group: str, topology_key: str, **extra_term_fields: Any
) -> EmbeddedTemplate:
    """Keep a group's pods in one topology domain, and other groups out of it."""
    from hashlib import sha256

    group_hash = sha256(group.encode(errors="replace")).hexdigest()[:40]

    def required_terms(*expressions: Mapping[str, Any]) -> dict[str, Any]:
        selector = {"matchExpressions": [{"key": label, **expression} for expression in expressions]}
        term = {"labelSelector": selector, "topologyKey": topology_key, **extra_term_fields}
        return {REQUIRED_AFFINITY_FIELD: [term]}

    affinity = {
        "podAffinity": required_terms({"operator": "In", "values": [group_hash]}),
        "podAntiAffinity": required_terms({"operator": "Exists"}, {"operator": "NotIn", "values": [group_hash]}),
    }
    return with_spec(with_labels(pod_template, {label: group_hash}), affinity=affinity)
