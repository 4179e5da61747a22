"""Describe the nodes that are not ready: what each has recorded, and which of them are a whole zone or pool."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.reporting.wording import quotation
from kschedctl.objects.text.phrases import as_sentence, format_names, plural
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.recorded.records import Records


def shared_outage(records: Records, node_name: str) -> str:
    """Return a clause such as `all 3 nodes of zone b are down`, or nothing if the node is not part of one."""
    cache = records.store.shared_cache  # each pod of a lost zone asks
    if shared_outage not in cache:
        cache[shared_outage] = _outage_by_node(records.store.nodes)
    outages: dict[str, str] = cache[shared_outage]
    return outages.get(node_name, "")


def _outage_by_node(nodes: Sequence[Node]) -> dict[str, str]:
    groups = group_pairs((group, node) for node in nodes for group in _groups_of(node))
    outages: dict[str, str] = {}
    for group, members in sorted(groups.items(), key=lambda item: -len(item[1])):
        if len(members) > 1 and all(node.is_down for node in members):
            count = f"all {len(members):,}" if len(members) > 2 else "both"
            for node in members:
                outages.setdefault(node.name, f"{count} nodes of {group} are down")
    return outages


def _groups_of(node: Node) -> list[str]:
    names = {"zone": node.metadata.labels.get(ZONE), "pool": node_pool(node)}
    return ["the cluster", *(f"{noun} {name}" for noun, name in names.items() if name)]


def ready_quotation(records: Records, node: Node) -> tuple[str, ...]:
    """Return the sentence that quotes why a node is not ready, if the input has that."""
    record = records.condition(node, "Ready", "False") or records.condition(node, "Ready", "Unknown")
    # A condition without a reason has its type there.
    text = record.message or record.reason if record else ""
    return quotation(f"The status of {node.name} says", "" if text == "Ready" else text)


def down_nodes_text(records: Records, namespace: str | None) -> str:
    """Name the nodes that are down although they have pods, in one namespace or in any. It may be empty."""
    store = records.store
    pods = store.pods_on(node.name for node in store.nodes if node.is_down)
    pods = [pod for pod in pods if namespace in (None, pod.namespace)]
    names = sorted({pod.spec.node_name for pod in pods})
    states = dict.fromkeys(shared_outage(records, name) or f"node {name} is not ready" for name in names)
    return as_sentence(f"{format_names(list(states), 2)}, with {plural(len(pods), 'pod')} there") if pods else ""
