"""Enumerate the one-field mutations of a list of objects."""

import re

from tests.accuracy.mutants.patches import key, walk

STRUCTURAL_PATH = re.compile(
    r"/(apiVersion|kind|metadata(/name|/namespace)?|spec(/template(/spec|/metadata)?)?"
    r"|status(/allocatable|/(?!allocatable).*)?)$"
)
"""Paths that are not settings. They are not mutated, and naming one does not count."""

_ENUMS = [
    ["NoSchedule", "NoExecute"],
    ["In", "NotIn"],
    ["Gt", "Lt"],
    ["Exists", "DoesNotExist"],
    ["Equal", "Exists"],
    ["Honor", "Ignore"],
    ["privileged", "baseline", "restricted"],
    ["ReadWriteOnce", "ReadWriteMany", "ReadWriteOncePod"],
    ["Filesystem", "Block"],
    ["WaitForFirstConsumer", "Immediate"],
    ["None", "Hold"],
    ["true", "false"],
    ["Container", "Pod"],
    ["amd64", "arm64"],
    ["RuntimeDefault", "Unconfined"],
    ["spot", "on-demand"],
    ["kubernetes.io/hostname", "topology.kubernetes.io/zone"],
]
_WRONG_UNITS = {"m": "", "Mi": "Gi", "Gi": "Mi", "Ti": "Gi", "": "m"}
_MAP_FIELDS = {
    "labels",
    "annotations",
    "matchLabels",
    "nodeSelector",
    "nodeLabels",
    "attributes",
    "requests",
    "limits",
    "allocatable",
}
_TAINT = {"key": "maintenance", "value": "planned", "effect": "NoSchedule"}
_TEMPLATE = "/spec/template/spec"
_ADDITIONS = {
    "Node": {"/spec/taints": [_TAINT], "/spec/unschedulable": True},
    "NodePool": {f"{_TEMPLATE}/taints": [_TAINT]},
    "ResourceFlavor": {"/spec/nodeTaints": [_TAINT]},
    "RuntimeClass": {"/scheduling/nodeSelector/certified": "fips"},
    "Namespace": {"/metadata/labels/pod-security.kubernetes.io~1enforce": "restricted"},
    "ResourceQuota": {"/spec/hard/limits.cpu": "100"},
    "PersistentVolume": {"/spec/claimRef": {"namespace": "old", "name": "gone"}},
    "StorageClass": {"/allowedTopologies": [{"matchLabelExpressions": [{"key": "certified", "values": ["fips"]}]}]},
    "Deployment": {
        f"{_TEMPLATE}/nodeSelector": {"certified": "fips"},
        f"{_TEMPLATE}/schedulingGates": [{"name": "example.com/approval"}],
        f"{_TEMPLATE}/hostPID": True,
        f"{_TEMPLATE}/nodeName": "retired",
        "/spec/paused": True,
    },
}


def mutants(objects):
    """Yield each mutant with its `id`, the keys of its `objects` and the JSON Patch `step` that they get.

    Objects whose names differ only in a final number are a pool, and change together.
    """
    pools = {}
    for item in objects:
        pools.setdefault(re.sub(r"-\d+$", "", key(item)), []).append(item)
    for pool in pools.values():
        for operator, step in _steps(pool[0]):
            path = step.get("from", step["path"])
            if step["op"] != "replace" or len({str(dict(walk(item)).get(path)) for item in pool}) == 1:
                pattern = re.sub(r"/\d+", "/*", path)
                yield {"id": f"{pool[0]['kind']}{pattern}:{operator}", "objects": list(map(key, pool)), "step": step}


def _steps(item):
    fields = dict(walk(item))
    yield "delete-object", {"op": "remove", "path": ""}
    for path, value in fields.items():
        if not STRUCTURAL_PATH.match(path):
            yield from _field_steps(path, value)
    for path, value in _ADDITIONS.get(item["kind"], {}).items():
        if path not in fields:
            yield "add", {"op": "add", "path": path, "value": value}
        elif isinstance(value, list):
            yield "add", {"op": "add", "path": f"{path}/{len(fields[path])}", "value": value[0]}


def _field_steps(path, value):
    parent, _, name = path.rpartition("/")
    for operator, new_value in _other_values(value):
        if new_value != value:
            yield operator, {"op": "replace", "path": path, "value": new_value}
    # Deleting the only child has the same effect, and a node never loses all its labels.
    if not (isinstance(value, dict | list) and len(value) == 1 and parent) and path != "/metadata/labels":
        yield "delete", {"op": "remove", "path": path}
    misspelled = _reworded(name, _typo)
    if parent.rpartition("/")[2] in _MAP_FIELDS and name != misspelled and not path.startswith("/status"):
        yield "key-typo", {"op": "move", "from": path, "path": f"{parent}/{misspelled}"}


def _other_values(value):
    if isinstance(value, bool):
        yield "flip", not value
    elif number := re.fullmatch(r"(\d+)(m|[MGT]i|%|)", str(value)):
        amount = int(number[1])
        unit = number[2]
        larger = 100 if unit == "%" else amount * 10 or 1
        yield "smaller", type(value)(f"{amount // 10}{unit}")
        yield "larger", type(value)(f"{larger}{unit}")
        if isinstance(value, int):
            yield "one-more", value + 1
        elif unit in _WRONG_UNITS:
            yield "unit", f"{amount}{_WRONG_UNITS[unit]}"
    elif isinstance(value, str):
        yield from (("flip", enum[enum.index(value) - 1]) for enum in _ENUMS if value in enum)
        if not value[:1].isupper():
            yield "typo", _reworded(value, _typo)
            yield "other-name", _reworded(value, lambda _: "legacy")


def _reworded(text, change):
    """Change the last word of a name, or of the quoted strings in an expression."""
    words = list(re.finditer(r'[a-z]{3,}(?=")' if '"' in text else "[a-z]{3,}", text))
    return text[: words[-1].start()] + change(words[-1][0]) + text[words[-1].end() :] if words else text


def _typo(word):
    return word[0] + word[2:]
