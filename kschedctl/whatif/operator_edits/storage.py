"""Compare the storage that a custom resource asks for with the PVCs of its running pods."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.quantity import parse_quantity
from kschedctl.products.operator_behavior import STORAGE_FIELDS
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.parsing.untyped_data import value_at
from kschedctl.whatif.operator_edits.edit import ResourceEdit

_SIZE: Final = ("resources", "requests", "storage")


def with_live_claims(edit: ResourceEdit, template: EmbeddedTemplate) -> EmbeddedTemplate:
    """Leave existing PVCs as they are, except for the growth that the operator is known to request."""
    if template.running is None or not (template.is_instance or template.stateful_set_spec):
        return template
    old = edit.base_template(template)
    workload = edit.running.workload_of(template)
    live_spec = to_document(workload.spec) if workload else {}
    claims = dict(template.claims)
    grown = {}
    pods = {pod.name: pod for pod in edit.running.replaced_by(template)}
    for pod_name in pods or [template.full_name if template.is_instance else f"{template.full_name}-0"]:
        wanted = {**template.claims, **_claims(template.stateful_set_spec, pod_name)}
        # A PVC may have been resized by hand, so an earlier template says more about the edit.
        earlier = {**old.claims, **_claims(old.stateful_set_spec, pod_name)} if old else {}
        earlier |= _claims(live_spec, pod_name)
        pod = pods.get(pod_name)
        if pod and (pod.spec.volumes or workload):
            mounted = {*pod.spec.claim_names, *_claims(live_spec, pod_name)}
            _check_names(edit, template, set(wanted), {name for name in mounted if pod_name in name})
        for name, spec in wanted.items():
            claim = edit.running.claims.get(name)
            if claim is None:
                if pod and name in earlier and _grows(edit, name, earlier[name], spec):
                    edit.object_to((), f"PVC {name} has to grow, but is not in the cluster input.")
            elif claim.spec.volume_name:
                stored = to_document(claim.spec)
                size = value_at(spec, _SIZE)
                if _grows(edit, name, stored | earlier.get(name, {}), spec) and _size(spec) > _size(stored):
                    grown[name] = size, edit.path_of(STORAGE_FIELDS, size)
                if name in claims:
                    claims[name] = stored
    running = replace(template.running, grown_claims=grown)
    return replace(template, claims=claims, running=running)


def _claims(stateful_set_spec: Mapping[str, Any] | None, pod_name: str) -> dict[str, Any]:
    templates = (stateful_set_spec or {}).get("volumeClaimTemplates", ())
    return {f"{value_at(claim, ('metadata', 'name'))}-{pod_name}": claim.get("spec", {}) for claim in templates}


def _size(spec: Mapping[str, Any]) -> Any:
    return parse_quantity(value_at(spec, _SIZE) or "0")


def _check_names(edit: ResourceEdit, template: EmbeddedTemplate, wanted: set[str], mounted: set[str]) -> None:
    volumes = template.data["spec"].get("volumes") or ()
    named = {value_at(volume, ("persistentVolumeClaim", "claimName")) for volume in volumes}
    for name in sorted(mounted - wanted - named):
        edit.object_to(
            edit.path_of(STORAGE_FIELDS, ""), f"The manifest does not describe PVC {name}, which is in use."
        )
    for name in () if edit.behavior.replaces_claims else sorted(wanted - mounted):
        edit.object_to(edit.path_of(STORAGE_FIELDS, ""), f"A running pod would get the new PVC {name}.")


def _grows(edit: ResourceEdit, name: str, old: Mapping[str, Any], new: Mapping[str, Any]) -> bool:
    """Return whether the operator expands a PVC, and object to every other difference."""
    behavior = edit.behavior
    for field in () if behavior.replaces_claims else ("storageClassName", "accessModes", "volumeMode"):
        if field in new and field in old and old[field] != new[field]:
            evidence = f"The {field} of PVC {name} changes from {old[field]} to {new[field]}, but is immutable."
            edit.object_to(edit.path_of(STORAGE_FIELDS, new[field]), evidence)
    if _size(old) == _size(new):
        return False
    path = edit.path_of(STORAGE_FIELDS, value_at(new, _SIZE))
    change = f"The size of PVC {name} changes from {_size(old)} to {_size(new)}"
    if not behavior.expands_claims:
        edit.object_to(path, f"{change}, but the operator is not known to resize PVCs.")
    elif _size(new) < _size(old):
        edit.object_to(path, f"{change}, but a PVC cannot shrink.", is_refused=True)
    else:
        return value_at(edit.document, ("spec", "storage", behavior.keeps_sizes_if)) is not False
    return False
