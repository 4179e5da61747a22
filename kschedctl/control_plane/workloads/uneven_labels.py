"""Find the node labels that someone may have set by hand, so that a new node of the pool may lack them."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import pool_label
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.objects.well_known import BETA_ZONE, HOSTNAME, ZONE
from kschedctl.products.node_upgrades import is_platform_label


def uneven_labels(nodes: Sequence[Node]) -> set[str]:
    """Return the label keys in which the nodes differ, except those that a platform or a CSI driver sets."""
    keys = {
        key
        for node in nodes
        for key, value in node.metadata.labels.items()
        if value != node.metadata.first_label((ZONE, BETA_ZONE)) and not key.startswith("topology.")
    }
    uneven_keys = (key for key in keys if len({node.metadata.labels.get(key) for node in nodes}) > 1)
    return {key for key in uneven_keys if not is_platform_label(key)}


def kubectl_labels(nodes: Sequence[Node]) -> set[str]:
    """Return the label keys that only kubectl manages on the newest nodes of a pool, which show its template best."""
    return {
        key
        for node in _newest(nodes)
        for key in node.kschedctl_kubectl_labels
        if (key, node.metadata.labels.get(key)) != pool_label(node)  # a node without it would not be in the pool
        if key in node.metadata.labels
    }


def outdated_labels(copy: Node, nodes: Sequence[Node]) -> set[str]:
    """Return the label keys that a copy of one node of a pool does not share with the newest nodes."""
    return uneven_labels([copy, *_newest(nodes)]) & uneven_labels(nodes) & copy.metadata.labels.keys()


def _newest(nodes: Sequence[Node]) -> list[Node]:
    latest = max((node.metadata.creation_timestamp or "" for node in nodes), default="")
    return [node for node in nodes if (node.metadata.creation_timestamp or "") == latest]


def required_labels(spec: PodSpec, node: Node, keys: set[str]) -> set[str]:
    """Return those of `keys` without which a pod could not be scheduled on its node."""

    def matches_without(lost_keys: set[str]) -> bool:
        labels = {key: value for key, value in node.metadata.labels.items() if key not in lost_keys}
        return matches_node(spec, replace(node, metadata=replace(node.metadata, labels=labels)))

    spread_keys = {
        constraint.topology_key
        for constraint in spec.topology_spread_constraints
        if constraint.when_unsatisfiable == "DoNotSchedule"
    }
    if matches_without(keys) or not matches_without(set()):
        return keys & spread_keys
    return {key for key in keys if not matches_without({key})} or keys.intersection(node.metadata.labels)


def selects_by_name(spec: PodSpec) -> bool:
    """Return whether it can matter to a pod's node selector or required node affinity what a node is called."""
    affinity = required_node_affinity(spec)
    terms = affinity.node_selector_terms if affinity else ()
    return HOSTNAME in selected_label_keys(spec) or any(term.match_fields for term in terms)


def selected_label_keys(spec: PodSpec) -> set[str]:
    """Return the node label keys in a pod's node selector and required node affinity."""
    affinity = required_node_affinity(spec)
    terms = affinity.node_selector_terms if affinity else ()
    return {*(spec.node_selector or ()), *(rule.key for term in terms for rule in term.match_expressions)}
