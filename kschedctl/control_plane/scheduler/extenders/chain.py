"""The configured extenders, called in sequence as kube-scheduler calls them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.extenders.transport import ExtenderCallError, ExtenderVerb, Transport
from kschedctl.control_plane.scheduler.framework.configuration import Extender
from kschedctl.control_plane.scheduler.framework.scoring import ScoreColumn
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.objects.go.semantics import wrap_int64
from kschedctl.objects.node import Node

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.extenders.client import ExtenderClient
    from kschedctl.control_plane.scheduler.extenders.replies import FilterReply


EXTENDER_PLUGIN_NAME: Final = "Extender"
"""The pseudo-plugin name recorded when an extender rejects a pod."""

_SCORE_SCALE: Final = 10
"""The factor from extender scores (0 to 10) to plugin scores (0 to 100)."""


class ExtenderFilterResult(Struct, frozen=True):
    """The result of filtering feasible nodes through the extenders.

    Attributes:
        feasible: int64 (F,), the remaining rows, in the order of the last response.
        statuses: Failure statuses by node name, with the extender as the plugin. A node can have one and
            still be feasible.
        silently_dropped: For each node dropped without a reason, the extender that dropped it.
        returned_nodes: Node objects returned by an extender, in the order of `feasible`. Scoring sees no pods on
            them. None if the cluster's own nodes are used.
        unknown_nodes: For each returned node that is not in the cluster, the first extender that named it. Their
            rows follow those of the node table, in this order.
        node_count_changed: Whether the number of feasible nodes changed.
        error: The error that fails the cycle, if any.
    """

    feasible: Ints
    statuses: Mapping[str, Status] = field(default_factory=dict)
    silently_dropped: Mapping[str, str] = field(default_factory=dict)
    returned_nodes: tuple[Node, ...] | None = None
    unknown_nodes: Mapping[str, str] = field(default_factory=dict)
    node_count_changed: bool = False
    error: str | None = None


class Extenders:
    """The extenders to call. Empty if extender calls are not allowed."""

    def __init__(self, extenders: Sequence[Extender] = (), transport: Transport | None = None) -> None:
        """Create clients for `extenders`, given in call order. Without a transport, none is called."""
        self._clients: list[ExtenderClient] = []
        if extenders and transport is not None:
            from kschedctl.control_plane.scheduler.extenders import client

            self._clients = [client.ExtenderClient(extender, transport) for extender in extenders]

    @property
    def is_enabled(self) -> bool:
        """Whether there is at least one extender to call."""
        return bool(self._clients)

    @property
    def choose(self) -> bool:
        """Whether any extender filters or scores, so that the search cannot stop at the first feasible node."""
        verbs = (ExtenderVerb.FILTER, ExtenderVerb.PRIORITIZE)
        return any(client.supports(verb) for client in self._clients for verb in verbs)

    def interested_clients(self, pod: AdmittedPod) -> list[ExtenderClient]:
        """Return the extenders that handle this pod, in order."""
        return [client for client in self._clients if client.is_interested(pod)]

    def filter(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> ExtenderFilterResult:
        """Call `filter` on each extender for the rows that passed the plugins, int64 (F,)."""
        if not self._clients:
            return ExtenderFilterResult(feasible)
        status_by_node = dict[str, Status]()
        silently_dropped = dict[str, str]()
        unknown_nodes = dict[str, str]()
        row_of = cluster.nodes.row_of
        nodes = tuple(cluster.nodes.objects[row] for row in feasible.tolist())
        has_node_objects = False
        was_called = False
        for client in self.interested_clients(pod.pod):
            if not client.supports(ExtenderVerb.FILTER):
                continue
            if not nodes:
                break
            was_called = True
            try:
                filter_reply = client.filter(pod.pod, nodes)
                accepted_nodes, returned_objects = _accepted_nodes(client.extender, filter_reply, nodes)
            except ExtenderCallError as error:
                if client.extender.ignorable:
                    continue
                return ExtenderFilterResult(feasible, status_by_node, silently_dropped, error=str(error))
            extender_url = client.extender.url_prefix
            status_by_node |= _failure_statuses(filter_reply, extender_url)
            accounted_names = {node.name for node in accepted_nodes} | status_by_node.keys()
            silently_dropped |= {node.name: extender_url for node in nodes if node.name not in accounted_names}
            unknown_names = (node.name for node in accepted_nodes if node.name not in row_of)
            unknown_nodes = {name: unknown_nodes.get(name, extender_url) for name in unknown_names}
            nodes = accepted_nodes
            has_node_objects = has_node_objects or returned_objects
        if not was_called:
            return ExtenderFilterResult(feasible)
        unknown_rows = {node_name: len(row_of) + i for i, node_name in enumerate(unknown_nodes)}
        rows = np.array([row_of.get(node.name, unknown_rows.get(node.name)) for node in nodes], np.int64)
        count_changed = len(rows) != len(feasible)
        returned_nodes = nodes if has_node_objects else None
        return ExtenderFilterResult(
            rows, status_by_node, silently_dropped, returned_nodes, unknown_nodes, count_changed
        )

    def prioritize(self, pod: PodRecord, nodes: Sequence[Node]) -> list[ScoreColumn]:
        """Call `prioritize` and return one score column per extender. Failed calls are ignored."""
        node_names = [node.name for node in nodes]
        score_columns = []
        for client in self.interested_clients(pod.pod):
            try:
                host_scores = client.prioritize(pod.pod, nodes)
            except ExtenderCallError:
                continue
            score_by_node: dict[str, int] = {}
            for host, score in host_scores:
                score_by_node[host] = score_by_node.get(host, 0) + score
            raw_scores = np.array([wrap_int64(score_by_node.get(node_name, 0)) for node_name in node_names], np.int64)
            was_scored = np.array([node_name in score_by_node for node_name in node_names], bool)
            extender = client.extender
            score_columns.append(
                ScoreColumn(extender.url_prefix, extender.weight, raw_scores, raw_scores * _SCORE_SCALE, was_scored)
            )
        return score_columns


def _accepted_nodes(
    extender: Extender, filter_reply: FilterReply, nodes: Sequence[Node]
) -> tuple[tuple[Node, ...], bool]:
    """Return the nodes that a response accepts, and whether they came back as full objects."""
    if extender.node_cache_capable and filter_reply.node_names is not None:
        node_by_name = {node.name: node for node in nodes}
        for node_name in filter_reply.node_names:
            if node_name not in node_by_name:
                claim = f'extender "{extender.url_prefix}" claims a filtered node "{node_name}"'
                raise ExtenderCallError(f"{claim} which is not found in the input node list")
        return tuple(node_by_name[node_name] for node_name in filter_reply.node_names), False
    return filter_reply.nodes or (), True


def _failure_statuses(filter_reply: FilterReply, extender_url: str) -> dict[str, Status]:
    failures = ((Code.UNSCHEDULABLE, filter_reply.failed), (Code.UNRESOLVABLE, filter_reply.unresolvable))
    return {node: Status(code, (text,), extender_url) for code, texts in failures for node, text in texts.items()}
