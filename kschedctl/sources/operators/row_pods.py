"""Assemble a pod template from the parts that a row names."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Final

from kschedctl.objects.patches.strategic_merge import StrategicMergeError, strategic_merge
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import BadValueError
from kschedctl.sources.operators.row_values import RowScope
from kschedctl.sources.operators.templates import REQUIRED_AFFINITY_FIELD

PLACEMENT_FIELDS: Final = (
    "affinity",
    "hostNetwork",
    "nodeName",
    "nodeSelector",
    "overhead",
    "priorityClassName",
    "resourceClaims",
    "runtimeClassName",
    "schedulerName",
    "schedulingGates",
    "tolerations",
    "topologySpreadConstraints",
    "volumes",
)
_CONTAINER_FIELDS: Final = ("name", "image", "ports", "restartPolicy", "securityContext", "env", "envFrom")
"""Probes and hooks are left out, as they may be valid only after the operator has completed them."""
_STORAGE_FIELDS: Final = ("storageClassName", "accessModes", "selector", "volumeAttributesClassName")


def assembled_template(row: Mapping[str, Any], scope: RowScope, claim_names: Collection[str]) -> dict[str, Any]:
    """Build what the operator generates, and merge the resource's partial template into it."""
    template = written_template(row, scope)
    main_name = main_container_name(row, scope)
    placement = scope.peek(row.get("placement"))
    _mark_placement_as_read(row.get("placement"), placement, scope)
    generated = placement.pick(*PLACEMENT_FIELDS) | {
        "containers": [{"name": main_name, "image": _image(row, scope)}, *scope.read(row.get("sidecars")).mappings()],
        "initContainers": scope.read(row.get("initContainers")).mappings(),
    }
    pod = _patched(generated, template["spec"])
    volumes = [volume for volume in pod["volumes"].entries() if volume["name"].text() not in claim_names]
    volume_names = {*claim_names, *(volume["name"].text() for volume in volumes)}
    spec = pod.mapping() | {"volumes": [volume.mapping() for volume in volumes]}
    for key in ("containers", "initContainers"):
        spec[key] = [_container(container, volume_names) for container in pod[key].entries()]
    spec["containers"].sort(key=lambda container: container.get("name") != main_name)
    resources = main_resources(row, scope).resources()
    for container in spec["containers"][:1]:
        container["resources"] = resources
    for container in spec["initContainers"] if row.get("initContainersInherit") else ():
        if not any(container["resources"].values()):
            container["resources"] = resources
    if requirements := scope.read(row.get("nodeRequirements")).mappings():
        spec["affinity"] = _with_node_requirements(pod["affinity"], requirements)
    metadata = {
        key: template["metadata"][key].mapping() | scope.read(row.get(key)).mapping()
        for key in ("labels", "annotations")
    }
    return {"metadata": metadata, "spec": spec}


def written_template(row: Mapping[str, Any], scope: RowScope) -> CustomField:
    """Return the partial template in the resource."""
    return scope.read("$entry" if row.get("template") == "" else row.get("template"))


def main_container_name(row: Mapping[str, Any], scope: RowScope) -> str:
    """Return the name of the container that `resources` and `image` are for."""
    containers = written_template(row, scope)["spec"]["containers"].entries()
    return scope.read(row.get("container")).text() or (containers[0]["name"].text() if containers else "") or "main"


def main_resources(row: Mapping[str, Any], scope: RowScope) -> CustomField:
    """Return `resources` merged over those in the template, or else the defaults, with the path that decides."""
    name = main_container_name(row, scope)
    containers = written_template(row, scope)["spec"]["containers"].entries()
    sources = [container["resources"] for container in containers if container["name"].text() == name]
    sources.append(scope.read(row.get("resources")))
    if not any(source.pick("requests", "limits") for source in sources):
        sources.append(scope.read(row.get("defaultResources")))
    merged = CustomField(None)
    for source in filter(None, sources):
        amounts = {side: merged[side].mapping() | source.resources()[side] for side in ("requests", "limits")}
        merged = CustomField(merged.mapping() | source.mapping() | amounts, source.path)
    return merged


def claim_templates(row: Mapping[str, Any], scope: RowScope) -> dict[str, dict[str, Any]]:
    """Return each pod's PVC templates by volume name. A `storage` entry gives way to a volume of its name."""
    volumes = {volume["name"].text() for volume in written_template(row, scope)["spec"]["volumes"].entries()}
    claims = {}
    for storage in scope.read(row.get("storage")).entries():
        name = storage["name"].text("data")
        if name not in volumes and storage["size"] and parse_quantity(storage["size"].quantity()) != ZERO:
            spec = storage.pick(*_STORAGE_FIELDS) | {"resources": {"requests": {"storage": storage["size"].value}}}
            claims[name] = {"metadata": {"name": name}, "spec": CustomField(spec, storage.path).claim_spec()}
    for claim in scope.read(row.get("volumeClaimTemplates")).entries():
        name = claim["metadata"]["name"].text("data")
        claims[name] = {"metadata": claim["metadata"].mapping() | {"name": name}, "spec": claim["spec"].claim_spec()}
    return claims


def _mark_placement_as_read(expression: Any, placement: CustomField, scope: RowScope) -> None:
    """A pointer such as `/spec` reads only the placement fields there."""
    if isinstance(expression, str):
        scope.read_paths.update(placement[name].path for name in PLACEMENT_FIELDS)
    else:
        scope.read(expression)


def _image(row: Mapping[str, Any], scope: RowScope) -> str:
    """Without an image, the container's name stands for the operator's default one."""
    version = scope.read(row.get("version"))
    name = main_container_name(row, scope)
    return scope.read(row.get("image")).text(f"{name}:{version.value}" if version else name)


def _patched(generated: Mapping[str, Any], patch: CustomField) -> CustomField:
    fields = patch.mapping()
    for key in ("containers", "initContainers"):
        for container in patch[key].entries():
            container["resources"].resources()  # the merge moves containers, so report errors first
    try:
        return CustomField(strategic_merge({"spec": generated}, {"spec": fields}).get("spec"), patch.path)
    except StrategicMergeError as error:
        raise BadValueError((*patch.path, *error.path[1:]), "an entry that can be merged", str(error)) from None


def _container(container: CustomField, volume_names: Collection[str]) -> dict[str, Any]:
    """Leave out the mounts of volumes that only the operator knows."""
    mounts = [mount for mount in container["volumeMounts"].entries() if mount["name"].text() in volume_names]
    return container.pick(*_CONTAINER_FIELDS) | {
        "image": container["image"].text(container["name"].text()),
        "resources": container["resources"].resources(),
        "volumeMounts": [mount.mapping() for mount in mounts],
    }


def _with_node_requirements(affinity: CustomField, requirements: list[dict[str, Any]]) -> dict[str, Any]:
    """Add requirements to every term of the required node affinity, as terms are alternatives."""
    node_affinity = affinity["nodeAffinity"]
    terms = [
        term.mapping() | {"matchExpressions": [*term["matchExpressions"].mappings(), *requirements]}
        for term in node_affinity[REQUIRED_AFFINITY_FIELD]["nodeSelectorTerms"].entries() or [CustomField(None)]
    ]
    required = {REQUIRED_AFFINITY_FIELD: {"nodeSelectorTerms": terms}}
    return affinity.mapping() | {"nodeAffinity": node_affinity.mapping() | required}
