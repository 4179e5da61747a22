"""Read the arguments that select pods: files, and the names of pods, workloads and nodes."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from typing import TYPE_CHECKING

from kschedctl.errors import UsageError
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_selection import match_node_name
from kschedctl.objects.pod import Pod

if TYPE_CHECKING:
    from kschedctl.operations.cluster import Cluster


_REFERENCE = re.compile(r"([A-Za-z0-9][A-Za-z0-9.-]*/){0,2}[a-z0-9]([-.a-z0-9]*[a-z0-9])?")
_FILE_SUFFIXES = (".yaml", ".yml", ".json", ".gz")


def split_arguments(arguments: Sequence[str]) -> tuple[list[str], list[str]]:
    """Split arguments into paths and object references. An existing file wins over an object of the same name.

    kubectl's `TYPE NAME...` form becomes one `[NAMESPACE/]TYPE/NAME` reference per name.
    """
    names_only = not any(map(os.path.isfile, arguments))
    if len(arguments) > 1 and names_only and find_kind(arguments[0]) and not os.path.exists(arguments[0]):
        kind, *object_names = arguments
        split_names = (name.rpartition("/") for name in object_names)
        return [], [f"{namespace}{slash}{kind}/{name}" for namespace, slash, name in split_names]
    object_references = [argument for argument in arguments if _is_object_reference(argument)]
    return [argument for argument in arguments if argument not in object_references], object_references


def named_nodes(references: Sequence[str], paths: Sequence[str], selector: str | None = None) -> list[str] | None:
    """Return the names in `node/NAME` references, or no names for `nodes -l`. Return None for a question about pods.

    Raises:
        UsageError: Nodes are named together with pods, manifests or a selector.
    """
    if selector and len(references) == 1 and not paths and _is_node_type(references[0]):
        return []
    split_references = [reference.rpartition("/") for reference in references]
    names = [name for type_name, _, name in split_references if _is_node_type(type_name)]
    if not names:
        return None
    if selector:
        raise UsageError("-l cannot be combined with node names", hint="Use explain nodes -l SELECTOR.")
    if paths or len(names) < len(references):
        raise UsageError(
            "nodes cannot be explained together with pods or manifests",
            hint=f"For a pod on that node, use --node {names[0]}. To apply manifests first, use drain {names[0]} -f.",
        )
    return list(dict.fromkeys(names))


def may_name_nodes(references: Sequence[str], selector: str | None = None) -> bool:
    """Return whether a reference has the form `node/NAME`, or is the `nodes` before a selector."""
    return any(_is_node_type(text.rpartition("/")[0]) or (selector and _is_node_type(text)) for text in references)


def is_node_list(references: Sequence[str], cluster: Cluster | None = None, namespace: str | None = None) -> bool:
    """Return whether the only reference is `nodes`, unless the `cluster` has a pod of that name."""
    if len(references) != 1 or not _is_node_type(references[0]):
        return False
    return cluster is None or cluster.records.store.find(Pod, references[0], namespace or "default") is None


def with_pod_type(reference: str, cluster: Cluster) -> str:
    """Turn `no/web` into `no/pod/web` if a namespace of that name has such a pod, and no node has the pod's name."""
    prefix, _, name = reference.rpartition("/")
    if not _is_node_type(prefix):
        return reference
    store = cluster.records.store
    is_pod = store.find(Pod, name, prefix) and not match_node_name([node.name for node in store.nodes], name)
    return f"{prefix}/pod/{name}" if is_pod else reference


def _is_node_type(type_name: str) -> bool:
    kind = find_kind(type_name)
    return kind is not None and kind.type is Node


def _is_object_reference(argument: str) -> bool:
    # A mistyped file name must be reported as a missing file, not as a missing pod.
    if os.path.exists(argument) or (argument.endswith(_FILE_SUFFIXES) and not argument.startswith("pod/")):
        return False
    is_mistyped_node = may_name_nodes([argument]) and re.fullmatch(r"[-\w.,/]+", argument)
    return bool(_REFERENCE.fullmatch(argument) or is_mistyped_node)
