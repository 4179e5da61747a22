"""Fixes that finish the setup of empty nodes, which comes before buying more."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import cycle
from typing import Final, cast

import numpy as np

from kschedctl.causes.nodes.managed_labels import is_managed_label
from kschedctl.causes.nodes.taint_fixes import is_reserving_taint, untolerated_taints
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.edits import ObjectPatch, Reference
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.json_patch import add_labels, remove_op
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.phrases import format_names
from kschedctl.objects.well_known import HOSTNAME, INSTANCE_TYPE, TOPOLOGY_LABELS
from kschedctl.products.accelerators import names_accelerator
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.plugins.spread_counts import PLUGIN_NAME as SPREAD_PLUGIN
from kschedctl.workloads import WORKLOAD_TYPES, Workload
from kschedctl.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.workloads.workload import pod_template

_CURABLE_PLUGINS: Final = frozenset({SPREAD_PLUGIN, "TaintToleration"})
_SHARE_OF_NEW_NODE_COST: Final = 0.9
_MAX_NODES: Final = 20

_Labels = Mapping[str, Mapping[str, str]]
"""The labels to add, by node name."""


def idle_node_fixes(context: FixContext) -> Iterator[CandidateStep]:
    """Give empty nodes the topology label that they lack, and remove taints that seem to be left over.

    Verification raises the number of nodes that lose their taints until all replicas fit.
    """
    if is_daemon_set_pod(context.record.pod):
        return
    cluster = context.cluster
    spread_mask = context.rejected_by_plugin.get(SPREAD_PLUGIN, np.zeros(cluster.nodes.count, bool))
    rows = [
        row
        for plugins, group in context.nodes_by_failed_filters()
        if plugins <= _CURABLE_PLUGINS
        for row in group.tolist()
        if not any(_is_occupant(cluster.pods.records[index]) for index in cluster.usage.pods[row])
    ]
    nodes = [cluster.nodes.objects[row] for row in sorted(rows, key=lambda row: bool(spread_mask[row]))[:_MAX_NODES]]
    taints = {node.name: untolerated_taints(context, node) for node in nodes}
    used_keys = _keys_in_use(context) if any(taints.values()) else set()
    nodes = [node for node in nodes if all(_is_stray(context, node, taint, used_keys) for taint in taints[node.name])]
    labels = _missing_labels(context, nodes)
    tainted = [(node, taints[node.name]) for node in nodes if taints[node.name]]
    if labels or tainted:
        yield _setup_step(nodes, labels, tainted, 1)


def _is_occupant(record: PodRecord) -> bool:
    """Return whether a pod shows that its node is in use. One that only the simulation put there does not."""
    pod = record.pod
    return not (is_daemon_set_pod(pod) or is_static_pod(pod) or (pod.source and not pod.source.spec.node_name))


def _keys_in_use(context: FixContext) -> set[str]:
    """Return the taint keys that some workload names, also one that has no pods now."""
    objects = context.cluster.objects
    specs = [record.pod.spec for record in context.cluster.pods.records]
    workloads = cast("list[Workload]", [obj for kind in WORKLOAD_TYPES for obj in objects.all(kind).values()])
    specs += [pod_template(workload).spec for workload in workloads]
    return {toleration.key for spec in specs for toleration in spec.tolerations}


def _is_stray(context: FixContext, node: Node, taint: Taint, used_keys: set[str]) -> bool:
    """Return whether nothing shows that a taint reserves the node: no workload names it, and a twin lacks it."""
    if taint.key in used_keys or is_reserving_taint(taint) or names_accelerator(str(taint)):
        return False
    labels = {item for item in node.metadata.labels.items() if item[0] not in (HOSTNAME, *TOPOLOGY_LABELS)}
    return any(
        labels.issubset(other.metadata.labels.items())
        and other.status.allocatable.keys() == node.status.allocatable.keys()
        and other.status.allocatable.get("cpu") == node.status.allocatable.get("cpu")
        and not any(taint.is_hard for taint in other.spec.taints)
        for other in context.cluster.nodes.objects
    )


def _missing_labels(context: FixContext, nodes: Sequence[Node]) -> _Labels:
    """Deal the nodes that lack a topology key out to its domains, the emptiest first."""
    labels: dict[str, dict[str, str]] = {}
    for counts in context.pre_filter_phase.states.get(SPREAD_PLUGIN) or ():
        key = counts.constraint.topology_key
        values = counts.constraint.column.values
        codes = sorted(
            np.flatnonzero(counts.eligible_domains).tolist(),
            key=lambda domain: (counts.counts[domain], values[domain]),
        )
        unlabeled = [node.name for node in nodes if key not in node.metadata.labels and _may_label(node, key)]
        for name, code in zip(sorted(unlabeled), cycle(codes)):
            labels.setdefault(name, {})[key] = values[code]
    return labels


def _may_label(node: Node, key: str) -> bool:
    """Return whether the label is the user's to set, as the location is if no cloud provider manages the node."""
    is_self_managed = node_pool(node) is None and INSTANCE_TYPE not in node.metadata.labels
    return not is_managed_label(key) or (key in TOPOLOGY_LABELS and is_self_managed)


def _setup_step(
    nodes: Sequence[Node], labels: _Labels, tainted: Sequence[tuple[Node, tuple[Taint, ...]]], level: int
) -> CandidateStep:
    """Add all `labels`, and clear more of the `tainted` nodes at each level. Level 1 clears none if labels may do."""
    labels_may_do = bool(labels.keys() - {node.name for node, _ in tainted})
    cleared = {node.name: taints for node, taints in tainted[: level - labels_may_do]}
    edits = [
        _setup_patch(node, labels, cleared.get(node.name, ()))
        for node in nodes
        if node.name in labels or node.name in cleared
    ]
    phrases = []
    notes = []
    if labels:  # only the user knows each node's domain, so there is no command
        keys = " and ".join(sorted({key for node_labels in labels.values() for key in node_labels}))
        values = format_names(["/".join(labels[name].values()) for name in sorted(labels)], 3)
        phrases.append(f"label {_empty_text(sorted(labels))} with {'their' if len(labels) > 1 else 'its'} real {keys}")
        notes.append(f"The test used {values}.")
    if cleared:
        taints = sorted({str(taint) for cleared_taints in cleared.values() for taint in cleared_taints})
        targets = format_names(sorted(cleared), 3) if labels else _empty_text(sorted(cleared))
        phrases.append(f"remove taint {format_names(taints, 2)} from {targets}")
        notes.append("No workload tolerates it by name, but first ask why it is there.")
    kind = FixKind.LABEL_NODE if labels else FixKind.TAINT
    text = ", and ".join(phrases)
    return CandidateStep(
        kind,
        text[0].upper() + text[1:],
        tuple(edits),
        cost_factor=_SHARE_OF_NEW_NODE_COST * FixKind.NEW_NODE.cost / kind.cost,
        is_manual=bool(labels),
        consequence=" ".join(notes),
        dedup_key="idle",
        risk=Risk.TRADE_OFF,
        with_node_count=partial(_setup_step, nodes, labels, tainted),
    )


def _setup_patch(node: Node, labels: _Labels, cleared: Sequence[Taint]) -> ObjectPatch:
    indexes = [index for index, taint in enumerate(node.spec.taints) if taint in cleared]
    additions = add_labels(node, labels[node.name]) if node.name in labels else ()
    removals = (remove_op("spec", "taints", index) for index in reversed(indexes))
    return ObjectPatch(Reference("Node", "", node.name), (*additions, *removals))


def _empty_text(names: Sequence[str]) -> str:
    return f"the empty {'nodes' if names[1:] else 'node'} {format_names(names, 3)}"
