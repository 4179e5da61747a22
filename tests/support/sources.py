"""Small manifests, an observer and the list of API types for the loader tests."""

import json
from typing import Any

from msgspec import inspect

from kschedctl.objects.kinds import STORED_KINDS

POD = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: a\n"
"""The first four lines of a pod manifest, for tests to extend."""

NODE = "apiVersion: v1\nkind: Node\nmetadata:\n  name: n1\n"


def pod(name: str = "a", **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def node(name: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}


def list_of(*items: Any, kind: str = "List", version: str = "v1") -> dict[str, Any]:
    """Build a List with its keys in the order that kubectl prints them."""
    return {"apiVersion": version, "items": list(items), "kind": kind, "metadata": {"resourceVersion": ""}}


def json_bytes(data: Any, indent: int | None = None) -> bytes:
    return json.dumps(data, indent=indent).encode()


class Notes:
    """An observer that records its messages."""

    def __init__(self) -> None:
        self.texts: list[str] = []
        self.warnings: list[str] = []

    def progress(self, what: str, done: int, total: int | None) -> None: ...

    def warning(self, text: str) -> None:
        self.warnings.append(text)

    def note(self, text: str) -> None:
        self.texts.append(text)


def struct_types():
    """Return every struct type reachable from any kind."""
    result: dict[type, None] = {}

    def walk(type_: inspect.Type) -> None:
        match type_:
            case inspect.StructType():
                if type_.cls not in result:
                    result[type_.cls] = None
                    for field in type_.fields:
                        walk(field.type)
            case inspect.UnionType():
                for option in type_.types:
                    walk(option)
            case inspect.VarTupleType() | inspect.ListType():
                walk(type_.item_type)
            case inspect.DictType():
                walk(type_.value_type)

    for kind in STORED_KINDS:
        walk(inspect.type_info(kind.type))
    return list(result)
