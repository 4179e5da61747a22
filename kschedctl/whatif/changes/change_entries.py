"""Convert changes to and from the entries of a `changes` list in a scenario, a sweep or a file of its own."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kschedctl.errors import UsageError
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.quantity import ZERO, is_quantity, parse_quantity
from kschedctl.objects.well_known import ZONE
from kschedctl.sources.parsing.untyped_data import mapping_at
from kschedctl.whatif.changes import change_parsers as parsers
from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes, SetPoolLimit
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_text import describe_change, describe_change_argument, parse_change
from kschedctl.whatif.changes.changes import (
    AddNode,
    Change,
    Cordon,
    Delete,
    EvictPod,
    LabelNodes,
    Scale,
    TaintNodes,
)
from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch, StrategicPatch, decode_node
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.changes.right_size import RightSize
from kschedctl.whatif.changes.saved_resizes import is_named, is_resize, with_targets
from kschedctl.whatif.changes.targets import DEFAULT_NAMESPACE


def parse_entry(kind: str, argument: Any, context: ChangeContext) -> list[Change]:
    """Parse an entry that the scenario schema accepts.

    Raises:
        UsageError: The argument is malformed.
        InputError: A file that it names is invalid.
    """
    try:
        match kind, argument:
            case "evict", str():
                return [EvictPod(parsers.parse_reference(argument, context))]
            case _, str():
                return parse_change(kind, argument, context)
            case "json-patch", _:
                if any(operation["op"] != "remove" and "value" not in operation for operation in argument["patch"]):
                    raise parsers.MalformedChangeError("add and replace need a value")
                if any(is_named(operation) and not is_resize(operation) for operation in argument["patch"]):
                    raise parsers.MalformedChangeError("container and before need a path to a container's resources")
                reference = parsers.parse_reference(argument["object"], context)
                return [
                    JsonPatch(reference, argument["patch"], context.rollout, recreate=argument.get("recreate", False))
                ]
            case "strategic-patch", {"object": reference, "patch": patch}:
                return [StrategicPatch(parsers.parse_reference(reference, context), patch, context.rollout)]
            case "strategic-patch", _:
                return [context.strategic_patch(argument)]
            case "delete", _:
                reference = parsers.parse_reference(argument["object"], context)
                return [Delete(reference, after_manifests=argument.get("afterManifests", False))]
    except parsers.MalformedChangeError as error:
        raise UsageError(f"{kind}: {error}") from error
    match kind:
        case "add-node":
            like = argument.get("like", "")
            count = argument.get("count", 1)
            name = argument.get("name", "")
            labels = argument.get("labels", {}) | ({ZONE: argument["zone"]} if "zone" in argument else {})
            template = None if like else decode_node(argument["template"])
            allocatable = _allocatable_amounts(argument.get("allocatable", {}))
            first = argument.get("first", False)
            return [AddNode(count, like, template, name, labels, first=first, allocatable=allocatable)]
        case "add-object":
            return [AddObject(argument, context.namespace or DEFAULT_NAMESPACE)]
        case "right-size":
            return [RightSize(argument, context.rollout)]
        case "pool-limit":
            return [SetPoolLimit(argument["nodeGroup"], argument["maxSize"])]
        case "autoscale":
            return [CountNewNodes()]
    return [context.patch(argument)]


def _allocatable_amounts(amounts: Mapping[str, str | float]) -> dict[str, str]:
    for resource, amount in amounts.items():
        if not is_quantity(amount) or parse_quantity(amount) < ZERO:
            raise UsageError(
                f"add-node: allocatable.{resource} is {amount!r}; expected a quantity of at least 0, such as 8 or 32Gi"
            )
    return {resource: str(amount) for resource, amount in amounts.items()}


def describe_entry(kind: str, argument: Any, context: ChangeContext) -> str:
    """Describe an entry for a report."""
    if isinstance(argument, str):
        return describe_change_argument(kind, argument, context)
    if kind == "patch" or (
        kind == "strategic-patch" and "object" not in argument
    ):  # it is described even if it is malformed
        return f"{kind} {argument.get('kind')}/{mapping_at(argument, 'metadata').get('name')}"
    return describe_change(parse_entry(kind, argument, context)[0])


def change_entry(change: Change, document: Any = None) -> Mapping[str, Any]:
    """Return the entry that `parse_entry` turns back into a change of a fix.

    With the `document` that a patch was made for, its resizes name their containers and old amounts.
    """
    match change:
        case JsonPatch(reference, operations):
            fields = {
                "object": reference,
                "patch": [dict(operation) for operation in with_targets(operations, document)],
            }
            return {"json-patch": {**fields, "recreate": True} if change.recreate else fields}
        case StrategicPatch(reference, patch):
            return {"strategic-patch": {"object": reference, "patch": patch}}
        case AddObject(manifest):
            return {"add-object": manifest}
        case AddNode(count, like, template, name, labels, None):
            other_labels = {key: value for key, value in labels.items() if key != ZONE}
            options = {
                "zone": labels.get(ZONE),
                "labels": other_labels,
                "allocatable": dict(change.allocatable),
                "name": name,
                "first": change.first,
            }
            node = None if like or not template else {"apiVersion": "v1", "kind": "Node", **to_document(template)}
            source: dict[str, Any] = {"template": node} if node else {"like": like}
            return {"add-node": source | {"count": count} | {key: value for key, value in options.items() if value}}
        case Delete(reference, after_manifests=True):
            return {"delete": {"object": reference, "afterManifests": True}}
        case SetPoolLimit(node_group, max_size):
            return {"pool-limit": {"nodeGroup": node_group, "maxSize": max_size}}
        case CountNewNodes():
            return {"autoscale": True}
        case Cordon() | Delete() | EvictPod() | LabelNodes() | ReplacePool() | Scale() | TaintNodes():
            kind, _, argument = describe_change(change).partition(" ")
            return {kind: argument}
    raise ValueError(f"{type(change).__name__} cannot be written as an entry")
