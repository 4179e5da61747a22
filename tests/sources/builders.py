"""Small manifests for the loader tests."""

import json
from typing import Any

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
