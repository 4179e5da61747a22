"""What keeps the agents of existing nodes off a new one.

Only a taint or an edit counts. A selector that merely does not match proves nothing: the node may get the label after
it has booted, or be of a kind that needs no such agent.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads.daemon_set import daemon_pod_spec, matches_node, untolerated_taints
from kschedctl.control_plane.workloads.uneven_labels import selected_label_keys
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.well_known import TRANSIENT_TAINTS
from kschedctl.simulation.nodes.agents.evidence import (
    NETWORK,
    NOT_READY,
    AgentEvidence,
    providers,
    resource_provisions,
)
from kschedctl.simulation.nodes.agents.lookup import label_providers
from kschedctl.simulation.state.added_nodes import Lack, Obstacle, Provision, Role
from kschedctl.simulation.store import Store


def startup_taints(node: Node, store: Store) -> Sequence[Taint]:
    """Return the taints with which the NodePool of a node lets it register."""
    pool = store.find(NodePool, node.metadata.labels.get(NODE_POOL, ""))
    return [taint for taint in pool.spec.template.spec.startup_taints if taint.is_hard] if pool else ()


class NodeBoot:
    """The start of one new node.

    Args:
        node: The node as it is if all its agents run.
        source_name: The node that it is modeled on, if any.
        evidence: The cluster as it was found.
        store: The cluster as it is now.
    """

    def __init__(self, node: Node, source_name: str, evidence: AgentEvidence, store: Store) -> None:
        self._node = node
        self._source_name = source_name
        self._evidence = evidence
        self._store = store
        self._taints = [taint for taint in node.spec.taints if not taint.key.startswith(TRANSIENT_TAINTS)]

    def lacks(self) -> tuple[Lack, ...]:
        """Return what the node does not get. Taints come first, since one that stays keeps further agents off."""
        removable = {Provision(Role.STARTUP, taint.key): taint for taint in startup_taints(self._node, self._store)}
        removable[NETWORK] = NOT_READY
        lacks: list[Lack] = []
        while lack := next(filter(None, (self._lack(*item) for item in removable.items())), None):
            lacks.append(lack)
            self._taints.append(removable.pop(lack.provision))
        return (*lacks, *filter(None, map(self._lack, self._expected_provisions())))

    def _expected_provisions(self) -> Iterator[Provision]:
        yield from resource_provisions(self._node)
        closest_nodes = next(filter(None, self._evidence.similar_nodes(self._node, self._source_name)), ())
        provisions = dict.fromkeys(each for node in closest_nodes for each in self._evidence.provisions_of(node))
        # Only a copy gets the ResourceSlices of another node.
        roles = (Role.CSI_PLUGIN, Role.DRA_PLUGIN) if self._source_name else (Role.CSI_PLUGIN,)
        yield from (provision for provision in provisions if provision.role in roles)

    def _lack(self, provision: Provision, own_taint: Taint | None = None) -> Lack | None:
        """Return a lack if the closest nodes that have something all owe it to agents that are kept off this one."""
        taints = (*self._taints, own_taint) if own_taint else tuple(self._taints)
        for group in self._evidence.similar_nodes(self._node, self._source_name):
            if witnesses := [node for node in group if self._evidence.has(node, provision)]:
                obstacles = (self._obstacle(provision, witness, taints) for witness in witnesses)
                first = next(obstacles)
                return Lack(provision, first, witnesses[0], own_taint) if first and all(obstacles) else None
        return None

    def _obstacle(self, provision: Provision, witness: Node, taints: tuple[Taint, ...]) -> Obstacle | None:
        if not (agents := self._evidence.agents(witness, provision)):
            return None
        unedited_labels, labels = self._labels_after_boot(witness)
        node = _with(self._node, labels, taints)
        obstacles = []
        for old_agent in agents:
            agent = self._store.find(DaemonSet, old_agent.name, old_agent.namespace)
            if agent is not None and self._selects(agent, node):
                if not (untolerated := untolerated_taints(daemon_pod_spec(agent), [node])):
                    return None
                obstacles.append(Obstacle(agent, tuple(untolerated)))
            elif matches_node(old_agent.spec.template.spec, _with(self._node, unedited_labels, taints)):
                obstacles.append(Obstacle(agent or old_agent, is_deleted=agent is None))
        return obstacles[0] if obstacles and not self._has_successor(provision, witness, node) else None

    def _has_successor(self, provision: Provision, witness: Node, node: Node) -> bool:
        """Return whether another DaemonSet takes over, such as a renamed one, or one that is meant for the taint."""
        known_names = {daemon_set.full_name for daemon_set in self._evidence.daemon_sets_on(witness)}
        others = [
            daemon_set
            for daemon_set in self._store.all(DaemonSet)
            if daemon_set.full_name not in known_names
            and self._selects(daemon_set, node)
            and not untolerated_taints(daemon_pod_spec(daemon_set), [node])
        ]
        return bool(providers(provision, others))

    def _selects(self, agent: DaemonSet, node: Node) -> bool:
        """Return whether an agent selects a node, or waits for a label that an installed labeler may set."""
        spec = agent.spec.template.spec
        if matches_node(spec, node):
            return True
        missing_keys = (key for key in selected_label_keys(spec) if key not in node.metadata.labels)
        return any(label_providers(self._store.all(DaemonSet), key) for key in missing_keys)

    def _labels_after_boot(self, witness: Node) -> tuple[dict[str, str], dict[str, str]]:
        """Return the node's labels with those that only `witness` has, before and after the edits of the question."""
        unedited = witness.metadata.labels | self._node.metadata.labels
        edited = dict(unedited)
        for old_labels, new_labels in self._label_sources():
            for key in old_labels.keys() | new_labels.keys():
                if old_labels.get(key) != new_labels.get(key):
                    _set_or_remove(unedited, key, old_labels.get(key))
                    _set_or_remove(edited, key, new_labels.get(key))
        return unedited, edited

    def _label_sources(self) -> Iterator[tuple[Mapping[str, str], Mapping[str, str]]]:
        """Yield the old and the new labels of the source node and of the NodePool."""
        found = self._evidence.store
        old_source, source = found.find(Node, self._source_name), self._store.find(Node, self._source_name)
        if old_source and source and source is not old_source:
            yield old_source.metadata.labels, source.metadata.labels
        pool_name = self._node.metadata.labels.get(NODE_POOL, "")
        old_pool, pool = found.find(NodePool, pool_name), self._store.find(NodePool, pool_name)
        if old_pool and pool and pool is not old_pool:
            yield old_pool.spec.template.metadata.labels, pool.spec.template.metadata.labels


def _with(node: Node, labels: dict[str, str], taints: tuple[Taint, ...]) -> Node:
    return replace(node, metadata=replace(node.metadata, labels=labels), spec=replace(node.spec, taints=taints))


def _set_or_remove(labels: dict[str, str], key: str, value: str | None) -> None:
    if value is None:
        labels.pop(key, None)
    else:
        labels[key] = value
