"""Encoding of extender requests, using the Go field names of the extender API."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.objects.manifest_spec import ManifestPodSpec, without_manifest
from kschedctl.objects.node import Node
from kschedctl.sources.parsing.untyped_data import overlay

Json = dict[str, Any]


def pod_json(pod: AdmittedPod) -> Json:
    """Encode an admitted pod. Fields that scheduling ignores come from its manifest, if that was kept."""
    source = pod.source
    manifest = source.spec.written if source is not None and isinstance(source.spec, ManifestPodSpec) else {}
    spec = msgspec.to_builtins(without_manifest(pod.spec))
    if pod.node_name:
        spec["nodeName"] = pod.node_name
    metadata = msgspec.to_builtins(pod.metadata) | {"namespace": pod.namespace, "uid": pod.uid}
    pod_sections = {"metadata": metadata, "spec": spec, "status": msgspec.to_builtins(pod.status)}
    return {name: overlay(manifest.get(name), section) for name, section in pod_sections.items()}


def node_json(node: Node) -> Json:
    """Encode a node without `apiVersion` and `kind`, as in an API server list."""
    node_fields: Json = msgspec.to_builtins(node)
    node_fields.pop("apiVersion", None)
    node_fields.pop("kind", None)
    return node_fields


def nodes_request(pod: Json, nodes: Sequence[Node], *, by_name: bool) -> Json:
    """Build a `filter` or `prioritize` request. Set `by_name` for nodeCacheCapable extenders."""
    node_names = [node.name for node in nodes] if by_name else None
    node_list = None if by_name else {"metadata": {}, "items": [node_json(node) for node in nodes]}
    return {"Pod": pod, "Nodes": node_list, "NodeNames": node_names}


def preemption_request(pod: Json, victims: Mapping[str, tuple[Iterable[AdmittedPod], int]], *, by_uid: bool) -> Json:
    """Build a `preempt` request from each node's victims and PDB violation count."""
    victims_by_node = {}
    for node, (pods, pdb_violations) in victims.items():
        pod_list = [{"UID": pod.uid} if by_uid else pod_json(pod) for pod in pods]
        victims_by_node[node] = {"Pods": pod_list, "NumPDBViolations": pdb_violations}
    return {
        "Pod": pod,
        "NodeNameToVictims": None if by_uid else victims_by_node,
        "NodeNameToMetaVictims": victims_by_node if by_uid else None,
    }
