"""Read which labels and taints of a node only kubectl manages, from the `managedFields` that a snapshot drops."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.objects.node import Node
from kschedctl.objects.well_known import HOSTNAME


class _OwnedMetadata(Struct):
    labels: dict[str, Any] = field(default={}, name="f:labels")


class _OwnedFields(Struct):
    metadata: _OwnedMetadata = field(default_factory=_OwnedMetadata, name="f:metadata")
    spec: dict[str, Any] = field(default={}, name="f:spec")


class _Entry(Struct, rename="camel"):
    manager: str = ""
    fields_v1: _OwnedFields = field(default_factory=_OwnedFields)


class _Metadata(Struct, rename="camel"):
    managed_fields: list[_Entry] = []


class _Document(Struct):
    metadata: _Metadata


def with_kubectl_labels(node: Node, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> Node:
    """Return a node with a record of the labels and taints that only kubectl manages."""
    try:
        if isinstance(source, Mapping):
            document = msgspec.convert(source, _Document)
        else:
            document = msgspec.json.decode(source, type=_Document)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):  # it only adds evidence
        return node
    by_kubectl: set[str] = set()
    by_others: set[str] = set()
    taint_writers: set[bool] = set()
    for entry in document.metadata.managed_fields:
        keys = {name.removeprefix("f:") for name in entry.fields_v1.metadata.labels}
        # What has set the hostname has created the Node, and so stands for the kubelet, as in a simulated cluster.
        is_by_hand = entry.manager.partition("-")[0] in ("kubectl", "kubectl.exe") and HOSTNAME not in keys
        (by_kubectl if is_by_hand else by_others).update(keys)
        if "f:taints" in entry.fields_v1.spec:
            taint_writers.add(is_by_hand)
    if taint_writers == {True} and node.spec.taints:
        node = replace(node, kschedctl_kubectl_taints=True)
    own_keys = (by_kubectl - by_others).intersection(node.metadata.labels)
    return replace(node, kschedctl_kubectl_labels=tuple(sorted(own_keys))) if own_keys else node
