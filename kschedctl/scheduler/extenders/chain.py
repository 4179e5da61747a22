"""The configured extenders, called in sequence as kube-scheduler calls them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

import numpy as np
from msgspec import Struct, field

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.go_semantics import wrap_int64
from kschedctl.objects.node import Node
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.extenders.transport import ExtenderCallError, ExtenderVerb, Transport
from kschedctl.scheduler.framework.configuration import Extender
from kschedctl.scheduler.framework.scoring import ScoreColumn
from kschedctl.scheduler.framework.status import Code, Status

if TYPE_CHECKING:
    from kschedctl.scheduler.extenders.client import ExtenderClient
    from kschedctl.scheduler.extenders.replies import FilterReply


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
            from kschedctl.scheduler.extenders import client

            self._clients = [client.ExtenderClient(extender, transport) for extender in extenders]

    @property
    def is_enabled(self) -> bool:
        """Whether there is at least one extender to call."""
        return bool(self._clients)

    @property
    def choose(self) -> bool:
        """Whether any extender filters or scores, so that the search cannot stop at the first feasible node."""
        return any(
            client.supports(ExtenderVerb.FILTER) or client.supports(ExtenderVerb.PRIORITIZE)
            for client in self._clients
        )

    def interested_clients(self, pod: AdmittedPod) -> list[ExtenderClient]:
        """Return the extenders that handle this pod, in order."""
        return [client for client in self._clients if client.is_interested(pod)]

    def filter(self, pod: PodRecord, cluster: ClusterState, feasible: Ints) -> ExtenderFilterResult:
        """Call `filter` on each extender for the rows that passed the plugins, int64 (F,)."""
        if not self._clients:
            return ExtenderFilterResult(feasible)
        statuses, dropped, unknown = dict[str, Status](), dict[str, str](), dict[str, str]()
        row_of = cluster.nodes.row_of
        nodes = tuple(cluster.nodes.objects[row] for row in feasible.tolist())
        has_node_objects, was_called = False, False
        for client in self.interested_clients(pod.pod):
            if not client.supports(ExtenderVerb.FILTER):
                continue
            if not nodes:
                break
            was_called = True
            try:
                reply = client.filter(pod.pod, nodes)
                accepted, by_object = _accepted_nodes(client.extender, reply, nodes)
            except ExtenderCallError as error:
                if client.extender.ignorable:
                    continue
                return ExtenderFilterResult(feasible, statuses, dropped, error=str(error))
            url = client.extender.url_prefix
            statuses |= _failure_statuses(reply, url)
            accepted_names = {node.name for node in accepted}
            dropped |= {node.name: url for node in nodes if node.name not in accepted_names | statuses.keys()}
            unknown = {node.name: unknown.get(node.name, url) for node in accepted if node.name not in row_of}
            nodes = accepted
            has_node_objects = has_node_objects or by_object
        if not was_called:
            return ExtenderFilterResult(feasible)
        unknown_rows = {name: len(row_of) + i for i, name in enumerate(unknown)}
        rows = np.array([row_of.get(n.name, unknown_rows.get(n.name)) for n in nodes], np.int64)
        changed = len(rows) != len(feasible)
        return ExtenderFilterResult(
            rows, statuses, dropped, nodes if has_node_objects else None, unknown, changed
        )

    def prioritize(self, pod: PodRecord, nodes: Sequence[Node]) -> list[ScoreColumn]:
        """Call `prioritize` and return one score column per extender. Failed calls are ignored."""
        names = [node.name for node in nodes]
        columns = []
        for client in self.interested_clients(pod.pod):
            try:
                host_scores = client.prioritize(pod.pod, nodes)
            except ExtenderCallError:
                continue
            sums: dict[str, int] = {}
            for host, score in host_scores:
                sums[host] = sums.get(host, 0) + score
            raw = np.array([wrap_int64(sums.get(name, 0)) for name in names], np.int64)
            scored = np.array([name in sums for name in names], bool)
            extender = client.extender
            columns.append(ScoreColumn(extender.url_prefix, extender.weight, raw, raw * _SCORE_SCALE, scored))
        return columns


def _accepted_nodes(
    extender: Extender, reply: FilterReply, nodes: Sequence[Node]
) -> tuple[tuple[Node, ...], bool]:
    """Return the nodes that a response accepts, and whether they came back as full objects."""
    if extender.node_cache_capable and reply.node_names is not None:
        by_name = {node.name: node for node in nodes}
        for name in reply.node_names:
            if name not in by_name:
                url = extender.url_prefix
                text = f'extender "{url}" claims a filtered node "{name}" which is not found in the input node list'
                raise ExtenderCallError(text)
        return tuple(by_name[name] for name in reply.node_names), False
    return reply.nodes or (), True


def _failure_statuses(reply: FilterReply, url: str) -> dict[str, Status]:
    resolvable = {node: Status(Code.UNSCHEDULABLE, (text,), url) for node, text in reply.failed.items()}
    return resolvable | {
        node: Status(Code.UNRESOLVABLE, (text,), url) for node, text in reply.unresolvable.items()
    }
