"""Propose finishing the setup of empty nodes, which is cheaper than adding nodes.

For example, a node has joined without the `rack` label that a spread constraint needs, or still has a taint from its
installation. The node stays empty while pods are pending. One candidate fix adds such labels and removes such taints.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import cycle
from typing import Final, cast

import numpy as np

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.plugins.spread_counts import PLUGIN_NAME as SPREAD_PLUGIN
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.causes.managed_labels import is_managed_label
from kschedctl.diagnosis.causes.nodes.taint_fixes import is_reserving_taint
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.patches.json_patch import add_labels, remove_op
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.well_known import HOSTNAME, INSTANCE_TYPE, TOPOLOGY_LABELS
from kschedctl.products.accelerators import names_accelerator

_CURABLE_PLUGINS: Final = frozenset({SPREAD_PLUGIN, "TaintToleration"})
_SHARE_OF_NEW_NODE_COST: Final = 0.9
_MAX_NODES: Final = 20

_LabelsByNode = Mapping[str, Mapping[str, str]]
"""The labels to add, by node name."""


def idle_node_fixes(context: FixContext) -> Iterator[CandidateStep]:
    """Yield at most one candidate, which gives empty nodes missing topology labels and removes leftover taints.

    The search later raises the number of nodes that lose their taints, until all replicas fit.
    """
    if is_daemon_set_pod(context.record.pod):
        return
    idle_nodes = _idle_nodes(context)
    taints_by_node = {node.name: context.untolerated_taints(node) for node in idle_nodes}
    tolerated_keys = _tolerated_taint_keys(context) if any(taints_by_node.values()) else set()
    nodes = [
        node
        for node in idle_nodes
        if all(_is_leftover_taint(context, node, taint, tolerated_keys) for taint in taints_by_node[node.name])
    ]
    labels = _missing_labels(context, nodes)
    leftover_taints = {node.name: taints_by_node[node.name] for node in nodes if taints_by_node[node.name]}
    if labels or leftover_taints:
        yield _setup_step(nodes, labels, leftover_taints, size=1)


def _idle_nodes(context: FixContext) -> list[Node]:
    """Return the empty nodes that only taints or topology spread rule out. Nodes with only taints come first."""
    cluster = context.cluster
    idle_rows = []
    for failed_plugins, rows in context.nodes_by_failed_filters():
        if not failed_plugins <= _CURABLE_PLUGINS:
            continue
        for row in rows.tolist():
            pods = (cluster.pods.records[pod_id] for pod_id in cluster.usage.pods[row])
            if not any(map(_is_occupant, pods)):
                idle_rows.append(row)
    fails_spread = context.rejected_by_plugin.get(SPREAD_PLUGIN, np.zeros(cluster.nodes.count, bool))
    idle_rows.sort(key=lambda row: bool(fails_spread[row]))
    return [cluster.nodes.objects[row] for row in idle_rows[:_MAX_NODES]]


def _is_occupant(record: PodRecord) -> bool:
    """Return whether a pod shows that its node is in use. One that only the simulation put there does not."""
    pod = record.pod
    return not (is_daemon_set_pod(pod) or is_static_pod(pod) or (pod.source and not pod.source.spec.node_name))


def _tolerated_taint_keys(context: FixContext) -> set[str]:
    """Return the keys in the tolerations of all pods and pod templates. A workload may have no pods at the moment."""
    objects = context.cluster.objects
    specs = [record.pod.spec for record in context.cluster.pods.records]
    workloads = cast("list[Workload]", [obj for kind in WORKLOAD_TYPES for obj in objects.all(kind).values()])
    specs += [pod_template(workload).spec for workload in workloads]
    return {toleration.key for spec in specs for toleration in spec.tolerations}


def _is_leftover_taint(context: FixContext, node: Node, taint: Taint, tolerated_keys: set[str]) -> bool:
    """Return whether a taint seems to be forgotten, and not to reserve its node.

    The taint must have no known purpose, no toleration may name it, and a node of the same kind must be untainted.
    """
    if taint.key in tolerated_keys or is_reserving_taint(taint) or names_accelerator(str(taint)):
        return False
    labels = {(key, value) for key, value in node.metadata.labels.items() if key not in (HOSTNAME, *TOPOLOGY_LABELS)}
    return any(
        labels.issubset(other.metadata.labels.items())
        and other.status.allocatable.keys() == node.status.allocatable.keys()
        and other.status.allocatable.get("cpu") == node.status.allocatable.get("cpu")
        and not any(taint.is_hard for taint in other.spec.taints)
        for other in context.cluster.nodes.objects
    )


def _missing_labels(context: FixContext, nodes: Sequence[Node]) -> _LabelsByNode:
    """Return trial values for the spread topology keys that `nodes` lack, by node name.

    Only the user knows the real values. The trial assigns the existing domains in turn, the emptiest first.
    """
    labels: dict[str, dict[str, str]] = {}
    for spread in context.pre_filter_phase.states.get(SPREAD_PLUGIN) or ():
        key = spread.constraint.topology_key
        domain_names = spread.constraint.column.values
        emptiest_first = sorted(
            np.flatnonzero(spread.eligible_domains).tolist(),
            key=lambda domain: (spread.counts[domain], domain_names[domain]),
        )
        unlabeled = [node.name for node in nodes if key not in node.metadata.labels and _may_label(node, key)]
        for name, domain_index in zip(sorted(unlabeled), cycle(emptiest_first)):
            labels.setdefault(name, {})[key] = domain_names[domain_index]
    return labels


def _may_label(node: Node, key: str) -> bool:
    """Return whether the user may set a label on a node. Zone and region qualify only on a self-managed node."""
    is_self_managed = node_pool(node) is None and INSTANCE_TYPE not in node.metadata.labels
    return not is_managed_label(key) or (key in TOPOLOGY_LABELS and is_self_managed)


def _setup_step(
    nodes: Sequence[Node], labels: _LabelsByNode, taints_by_node: Mapping[str, tuple[Taint, ...]], size: int
) -> CandidateStep:
    """Return the candidate that adds all `labels`, and removes the taints of the first `size` tainted nodes.

    If some node lacks only a label, one node fewer loses its taints. Size 1 then tries the labels alone.
    """
    labels_may_suffice = any(name not in taints_by_node for name in labels)
    cleared_count = size - 1 if labels_may_suffice else size
    cleared = dict(list(taints_by_node.items())[:cleared_count])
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
        phrases.append(
            f"label {_empty_nodes_text(sorted(labels))} with {'their' if len(labels) > 1 else 'its'} real {keys}"
        )
        notes.append(f"The test used {values}.")
    if cleared:
        taints = sorted({str(taint) for cleared_taints in cleared.values() for taint in cleared_taints})
        targets = format_names(sorted(cleared), 3) if labels else _empty_nodes_text(sorted(cleared))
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
        with_node_count=partial(_setup_step, nodes, labels, taints_by_node),
    )


def _setup_patch(node: Node, labels: _LabelsByNode, removed_taints: Sequence[Taint]) -> ObjectPatch:
    """Return the patch that labels one node and removes taints, the last first so that the indexes stay valid."""
    indexes = [index for index, taint in enumerate(node.spec.taints) if taint in removed_taints]
    additions = add_labels(node, labels[node.name]) if node.name in labels else ()
    removals = (remove_op("spec", "taints", index) for index in reversed(indexes))
    return ObjectPatch(Reference("Node", "", node.name), (*additions, *removals))


def _empty_nodes_text(names: Sequence[str]) -> str:
    return f"the empty {'nodes' if len(names) > 1 else 'node'} {format_names(names, 3)}"
