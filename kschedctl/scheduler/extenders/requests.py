"""Encoding of extender requests, using the Go field names of the extender API."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.manifest_spec import ManifestPodSpec, without_manifest
from kschedctl.objects.node import Node

Json = dict[str, Any]


def pod_json(pod: AdmittedPod) -> Json:
    """Encode an admitted pod. Fields that scheduling ignores come from its manifest, if that was kept."""
    source = pod.source
    manifest = source.spec.written if source is not None and isinstance(source.spec, ManifestPodSpec) else {}
    spec = msgspec.to_builtins(without_manifest(pod.spec))
    if pod.node_name:
        spec["nodeName"] = pod.node_name
    metadata = msgspec.to_builtins(pod.metadata) | {"namespace": pod.namespace, "uid": pod.uid}
    parts = {"metadata": metadata, "spec": spec, "status": msgspec.to_builtins(pod.status)}
    return {name: _overlay(manifest.get(name), part) for name, part in parts.items()}


def _overlay(manifest: Any, decoded: Any) -> Any:
    """Recursively overlay the manifest's values with the typed and defaulted ones."""
    if isinstance(manifest, dict) and isinstance(decoded, dict):
        return {**manifest, **{key: _overlay(manifest.get(key), part) for key, part in decoded.items()}}
    if isinstance(manifest, list) and isinstance(decoded, list) and len(manifest) == len(decoded):
        return [_overlay(old, new) for old, new in zip(manifest, decoded, strict=True)]
    return decoded


def node_json(node: Node) -> Json:
    """Encode a node without `apiVersion` and `kind`, as in an API server list."""
    encoded: Json = msgspec.to_builtins(node)
    encoded.pop("apiVersion", None)
    encoded.pop("kind", None)
    return encoded


def nodes_request(pod: Json, nodes: Sequence[Node], *, by_name: bool) -> Json:
    """Build a `filter` or `prioritize` request. Set `by_name` for nodeCacheCapable extenders."""
    names = [node.name for node in nodes] if by_name else None
    node_list = None if by_name else {"metadata": {}, "items": [node_json(node) for node in nodes]}
    return {"Pod": pod, "Nodes": node_list, "NodeNames": names}


def preemption_request(
    pod: Json, victims: Mapping[str, tuple[Iterable[AdmittedPod], int]], *, by_uid: bool
) -> Json:
    """Build a `preempt` request from each node's victims and PDB violation count."""
    victims_by_node = {}
    for node, (pods, violations) in victims.items():
        pod_list = [{"UID": pod.uid} if by_uid else pod_json(pod) for pod in pods]
        victims_by_node[node] = {"Pods": pod_list, "NumPDBViolations": violations}
    return {
        "Pod": pod,
        "NodeNameToVictims": None if by_uid else victims_by_node,
        "NodeNameToMetaVictims": victims_by_node if by_uid else None,
    }
