"""Generate an edit from a seed, both as a manifest and as a change with the same result."""

import copy
import json
import random

from kschedctl.control_plane.admission.validation.value_types import without_unknown_fields
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.patches.strategic_merge import merge_key
from tests.accuracy.admission_differential.generator import generate
from tests.support.reference_cluster import policy

GUARDED = "plain"
"""The namespace in which the policies apply."""
_SCALABLE = ("Deployment", "StatefulSet", "ReplicaSet")
_RESOURCES = [f"{kind.lower()}s" for kind in _SCALABLE]
_CONTAINERS = "object.spec.template.spec.containers"
_IN_NAMESPACE = {"matchConditions": [{"name": "guarded", "expression": f"request.namespace == '{GUARDED}'"}]}
POLICIES = [
    obj
    for name, resources, expression in (
        ("replicas", [*_RESOURCES, *(f"{name}/scale" for name in _RESOURCES)], "object.spec.?replicas.orValue(0) < 3"),
        ("registry", [*_RESOURCES, "daemonsets"], f"{_CONTAINERS}.all(c, c.image.startsWith('example.com/'))"),
        ("probes", _RESOURCES, f"{_CONTAINERS}.all(c, c.?readinessProbe.periodSeconds.orValue(5) < 60)"),
        ("tier", ["jobs", "cronjobs", "poddisruptionbudgets"], "!object.metadata.?labels.tier.hasValue()"),
    )
    for obj in policy(name, resources, expression, **_IN_NAMESPACE)
]
_PATCH_TYPES = ("strategic-patch", "json-patch", "patch")


def generate_edit(seed: int) -> dict:
    """Add the `change` to a case. With `has_manifest`, it goes together with the previous manifest."""
    rng = random.Random(f"edit {seed}")
    case = next(case for case in map(generate, range(seed * 100, seed * 100 + 100)) if _is_wanted(case, rng))
    previous = case["previous"]
    change_type = rng.choice((*_PATCH_TYPES, *_PATCH_TYPES, "add-object")) if previous else "add-object"
    if previous and previous["kind"] in _SCALABLE and rng.random() < 0.4:
        case["manifest"] = copy.deepcopy(previous)
        case["mutations"] = [field := _edit_for_policy(rng, case["manifest"]["spec"])]
        change_type = "scale" if field == "replicas" and rng.random() < 0.6 else change_type
    change = {change_type: _argument(change_type, previous, case["manifest"])}
    return case | {"seed": seed, "change": change, "has_manifest": change_type in _PATCH_TYPES and rng.random() < 0.3}


def _is_wanted(case, rng):
    """Prefer updates. Unknown fields are left out, since a change rejects them and `-f` only warns."""
    manifest = case["manifest"]
    is_known = all(without_unknown_fields(data) == data for data in (manifest, case["previous"] or {}))
    if not (case["mutations"] and is_known) or manifest == case["previous"]:
        return False
    return manifest["kind"] != "ConfigMap" if case["previous"] else rng.random() < 0.4


def _edit_for_policy(rng, spec):
    container = spec["template"]["spec"]["containers"][0]
    parent, field, values = rng.choice(
        (
            (spec, "replicas", (0, 2, 3, 5)),
            (spec, "replicas", (-1, 2, 3)),
            (container, "image", ("example.com/app:2", "example.org/app:2")),
            (container["readinessProbe"], "periodSeconds", (30, 90)),
        )
    )
    parent[field] = rng.choice(values)
    return field


def _argument(change_type, old, new):
    identity = {key: new["metadata"][key] for key in ("namespace", "name")}
    reference = f"{identity['namespace']}/{new['kind']}/{identity['name']}"
    match change_type:
        case "scale":
            return f"{reference}={new['spec']['replicas']}"
        case "json-patch":
            return {"object": reference, "patch": list(_operations(old, new, ()))}
        case "strategic-patch":
            return {"object": reference, "patch": _difference(old, new, (), merges_lists=True)}
        case "patch":
            patch = _difference(old, new, (), merges_lists=False)
            return patch | {"kind": new["kind"], "metadata": patch.get("metadata", {}) | identity}
    return new


def _differs(old, new):
    return json.dumps(old, sort_keys=True) != json.dumps(new, sort_keys=True)  # True is not 1


def _operations(old, new, path):
    if isinstance(old, dict) and isinstance(new, dict):
        yield from ({"op": "remove", "path": pointer(*path, key)} for key in old if key not in new)
        for key, value in new.items():
            addition = {"op": "add", "path": pointer(*path, key), "value": value}
            yield from _operations(old[key], value, (*path, key)) if key in old else [addition]
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, pair in enumerate(zip(old, new, strict=True)):
            yield from _operations(*pair, (*path, index))
    elif _differs(old, new):
        yield {"op": "replace", "path": pointer(*path), "value": new}


def _difference(old, new, path, *, merges_lists):
    if isinstance(old, dict) and isinstance(new, dict):
        if merges_lists and path == ("spec", "selector"):
            return new | {"$patch": "replace"}
        patch = {key: None for key in old if key not in new}
        for key in (key for key in new if _differs(old.get(key), new[key])):
            patch[key] = _difference(old.get(key), new[key], (*path, key), merges_lists=merges_lists)
        return patch
    if not (merges_lists and isinstance(old, list) and isinstance(new, list) and (key := merge_key(path))):
        return new
    if [entry[key] for entry in old] != [isinstance(entry, dict) and entry.get(key) for entry in new]:
        return [*new, {"$patch": "replace"}]
    pairs = (pair for pair in zip(old, new, strict=True) if _differs(*pair))
    return [{key: pair[0][key]} | _difference(*pair, (*path, 0), merges_lists=True) for pair in pairs]
