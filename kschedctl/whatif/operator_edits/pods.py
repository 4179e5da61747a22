"""Start an operator's new pods from the running ones: what the manifest does not set or remove, stays."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads.running_resources import main_container, own_tolerations
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import parse_quantity
from kschedctl.products.sidecar_injectors import INJECTED_CONTAINERS
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.parsing.untyped_data import mapping_at, scalars_in
from kschedctl.whatif.operator_edits.edit import ResourceEdit

_SIDES: Final = ("requests", "limits")
_LISTS: Final = ("containers", "initContainers")
_UNEXPLAINED: Final = (
    "Its running pods have more in spec.{} than the manifest. Only gate --base shows whether that stays."
)
_PLACEMENT: Final = (
    "nodeSelector",
    "tolerations",
    "affinity",
    "topologySpreadConstraints",
    "priorityClassName",
    "runtimeClassName",
    "schedulerName",
)


def with_running_pod(edit: ResourceEdit, template: EmbeddedTemplate, pod: Pod) -> EmbeddedTemplate:
    """Add the containers, amounts, placement and PVCs that only a running pod shows."""
    base = edit.base_template(template)
    old = CustomField(base.data["spec"]).mapping() if base else {}
    spec = CustomField(template.data["spec"]).mapping()
    live = to_document(pod.spec)
    main = main_container(template, pod)
    live_containers = _containers(live) | {spec["containers"][0]["name"]: to_document(main)}
    old_containers = _containers(old)
    # The sidecars of known injectors are left to admission.
    described = {*_containers(spec), *old_containers, main.name, *INJECTED_CONTAINERS}
    for key in _LISTS:
        spec[key] = [
            _with_amounts(edit, new, old_containers.get(new.get("name")), live_containers.get(new.get("name"), {}))
            for new in spec.get(key, ())
        ]
        for container in (_sidecar(entry) for entry in live.get(key, ()) if entry.get("name") not in described):
            # Operators give their init containers the resources of the main one.
            is_init = key == "initContainers" and "restartPolicy" not in container
            if is_init and container.get("resources") == to_document(main.resources):
                container["resources"] = spec["containers"][0]["resources"]
            spec[key].append(container)
    spec |= _kept_placement(edit, template, pod, old)
    volumes = spec.get("volumes", ())
    spec["volumes"] = [*volumes, *_shared_claims(pod, [*volumes, *old.get("volumes", ())])]
    return replace(template, data={**template.data, "spec": spec})


def _kept_placement(
    edit: ResourceEdit, template: EmbeddedTemplate, pod: Pod, old: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the rules of a running pod that neither revision has, such as those of a runtime or a webhook."""
    new = template.data["spec"]
    live = to_document(pod.spec)
    kept = {key: live[key] for key in _PLACEMENT if key in live and not (new.get(key) or old.get(key))}
    if template.daemon_set_spec is not None:  # the controller pins each pod to its node
        kept.pop("affinity", None)
    labels = {
        key: value
        for key, value in (pod.spec.node_selector or {}).items()
        if key not in mapping_at(old, "nodeSelector")
    }
    if labels and (old or mapping_at(new, "nodeSelector").keys() < labels.keys()):
        kept["nodeSelector"] = {**labels, **mapping_at(new, "nodeSelector")}
    if old:
        return kept
    # Without a base revision, the edit may have removed them. The cautious reading keeps only those that restrict.
    if edit.behavior.has_runtime:
        if "tolerations" in kept and own_tolerations(pod.spec):
            edit.object_to((), _UNEXPLAINED.format("tolerations"))
        return kept
    kept = {key: kept[key] for key in ("nodeSelector", "affinity", "runtimeClassName") if key in kept}
    for key in kept:
        edit.object_to((), _UNEXPLAINED.format(key), is_cautious=True)
    return kept


def _containers(spec: Mapping[str, Any]) -> dict[str, Any]:
    return {container.get("name"): container for key in _LISTS for container in spec.get(key, ())}


def _sidecar(container: Mapping[str, Any]) -> dict[str, Any]:
    fields = ("name", "image", "resources", "restartPolicy")
    return {"image": "sidecar"} | {key: container[key] for key in fields if key in container}


def _shared_claims(pod: Pod, described: Sequence[Mapping[str, Any]]) -> list[Any]:
    """Return the volumes of the PVCs that are neither described nor named after the pod."""
    names = {value for _, value in scalars_in(described)}
    return [
        to_document(volume)
        for volume in pod.spec.volumes
        if (source := volume.persistent_volume_claim) and pod.name not in source.claim_name
        if names.isdisjoint((volume.name, source.claim_name))
    ]


def _with_amounts(
    edit: ResourceEdit, new: Mapping[str, Any], old: Mapping[str, Any] | None, live: Mapping[str, Any]
) -> dict[str, Any]:
    """Prefer the amounts of a running container to missing ones and to our defaults, but not to written ones."""
    written = {(*path[-2:], str(value)) for path, value in scalars_in([edit.document, *edit.related])}
    resources = {side: dict(mapping_at(new, "resources", side)) for side in _SIDES}
    for side in _SIDES if live else ():
        for name, amount in {**dict.fromkeys(resources[side]), **mapping_at(live, "resources", side)}.items():
            assumed = resources[side].get(name)
            # A request and its limit go together, unless a runtime has a default for each.
            sides = (side,) if assumed and edit.behavior.has_runtime else _SIDES
            wanted = {key: mapping_at(new, "resources", key).get(name) for key in sides}
            if any((key, name, str(value)) in written for key, value in wanted.items()):
                continue
            if old and any(mapping_at(old, "resources", key).get(name) != value for key, value in wanted.items()):
                continue
            if not assumed and (name, amount) in edit.running.default_amounts:
                continue
            # Without a base revision, the edit may have removed the amount. The larger one is safe for the nodes.
            if old or edit.behavior.has_runtime or parse_quantity(amount or "0") > parse_quantity(assumed or "0"):
                resources[side][name] = amount
            if not (old or assumed) and name in ("cpu", "memory") and edit.running.has_quota:
                evidence = f"Its running pods set {side}.{name}, which a ResourceQuota may require, but it does not."
                edit.object_to((), evidence)
        resources[side] = {name: amount for name, amount in resources[side].items() if amount is not None}
    return {**new, "resources": {**mapping_at(new, "resources"), **resources}}
