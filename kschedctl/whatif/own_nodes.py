"""The nodes that a pod is meant for.

Most clusters have nodes that a pod was never meant for, such as the control plane, or a pool without GPUs. Causes,
fixes and risks are about the others. A node is the pod's *own* if it passes the pod's nodeName, selectors, required
node affinity and bound volumes, has every extended resource that the pod requests, and has no lasting taint that the
pod does not tolerate. Cordons, status taints and free capacity play no part, so a dead node is still the pod's own.

`own_nodes` applies the rule to Node objects, which need not be in the cluster. If the scheduler has already filtered
the nodes, `marks_foreign_node` reads the same from its rejections.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from itertools import chain, filterfalse
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.volumes.unscheduled_claims import pvc_names
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.daemon_set import pinned_node
from kschedctl.control_plane.workloads.replacement_pods import ObjectLookup, controller_template_spec
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES, is_control_plane, is_status_taint, is_system_taint
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import is_extended_resource, pod_requests
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.selectors import (
    NodeTerm,
    Requirement,
    lenient_node_terms,
    matches_any_term,
    required_node_affinity,
)
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.well_known import ARCH, OS

SELECTING_CAUSES: Final = (CauseCode.VOLUME_TOPOLOGY, CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY)
"""The rejections by which a pod or its volume asks for certain nodes. The hardest to change is first."""
_COMMON_LABELS: Final = ((OS, "linux"), (ARCH, "amd64"))


class NodeDemands(Struct, frozen=True):
    """What a pod asks of a node, whatever the node's state and load.

    Attributes:
        spec: The pod's spec.
        pinned_node: The only node that the pod can run on, if it has one.
        affinities: The terms of the pod's required node affinity, and those of each bound volume.
        extended_resources: The extended resources that the pod requests.
    """

    spec: PodSpec
    pinned_node: str
    affinities: tuple[tuple[NodeTerm, ...], ...]
    extended_resources: tuple[str, ...]

    @property
    def key(self) -> str:
        """Equal for the demands of pods that are meant for the same nodes."""
        selection = (self.spec.node_selector, self.pinned_node, self.affinities)
        return repr((selection, self.spec.tolerations, self.extended_resources))

    def is_own(self, node: Node) -> bool:
        """Return whether the pod is meant for a node, or for a template of one."""
        return self.selects(node) and not self.reserving_taints(node.spec.taints)

    def selects(self, node: Node) -> bool:
        """Return whether a node has the name, labels and extended resources that the pod asks for."""
        return (
            self.pinned_node in ("", node.name)
            and (self.spec.node_selector or {}).items() <= node.metadata.labels.items()
            and all(matches_any_term(terms, node) for terms in self.affinities)
            and self.finds_resources_on(node)
        )

    def singles_out(self, node: Node) -> bool:
        """Return whether the pod asks for something special about a node, which overrides the node's reservation.

        That is its name, a label, an extended resource or a taint. Nodes of all kinds share a zone, so it is not.
        """
        if self.pinned_node == node.name or self.tolerates_by_name(node):
            return True
        if self.extended_resources and self.finds_resources_on(node):
            return True
        requirements = [Requirement(key, "In", (value,)) for key, value in (self.spec.node_selector or {}).items()]
        for term in chain.from_iterable(self.affinities):
            if any(rule.operator == "In" and node.name in rule.values for rule in term.fields):
                return True
            requirements += term.expressions
        return any(_asks_for_special_label(requirement, node) for requirement in requirements)

    def tolerates_by_name(self, node: Node) -> bool:
        """Return whether one of the pod's tolerations names a lasting taint of a node."""
        named = [toleration for toleration in self.spec.tolerations if toleration.key]
        return any(is_tolerated(named, taint) for taint in node.spec.taints if not is_status_taint(taint.key))

    def finds_resources_on(self, node: Node) -> bool:
        """Return whether a node has each of the pod's extended resources, free or not."""
        return all(_has_resource(node, resource) for resource in self.extended_resources)

    def reserving_taints(self, taints: Iterable[Taint]) -> list[Taint]:
        """Return the lasting taints that the pod does not tolerate."""
        lasting = (taint for taint in taints if taint.is_hard and not is_status_taint(taint.key))
        return [taint for taint in lasting if not is_tolerated(self.spec.tolerations, taint, allow_comparison=True)]


class OwnNodes(Struct, frozen=True, dict=True):
    """The nodes that one pod is meant for.

    Attributes:
        demands: What the pod asks of a node.
        nodes: Its own nodes, in service or not.
        selected: The nodes that would be its own if it tolerated every taint.
    """

    demands: NodeDemands
    nodes: list[Node]
    selected: list[Node]

    @cached_property
    def names(self) -> frozenset[str]:
        """The names of the pod's own nodes."""
        return frozenset(node.name for node in self.nodes)

    @property
    def in_service(self) -> list[Node]:
        """The own nodes that have neither a cordon nor a status taint."""
        return [node for node in self.nodes if is_in_service(node)]

    @property
    def pools(self) -> list[str]:
        """The sorted names of the own nodes' pools. For pools without nodes, see `own_pools.py`."""
        return sorted({pool for node in self.nodes if (pool := node_pool(node))})


def own_nodes(pod: Pod | AdmittedPod, nodes: Iterable[Node], find: ObjectLookup) -> OwnNodes:
    """Return which of the nodes a pod is meant for. Include the nodes that a change removes, to learn what it lost."""
    demands = node_demands(pod, find)
    selected = [node for node in nodes if demands.selects(node)]
    own = [node for node in selected if not demands.reserving_taints(node.spec.taints)]
    return OwnNodes(demands, own, selected)


def node_demands(pod: Pod | AdmittedPod, find: ObjectLookup) -> NodeDemands:
    """Return what a pod asks of a node. For a running pod, that is what its replacement would ask."""
    requests = pod_requests(pod.spec)
    resources = [name for name, amount in requests.items() if is_extended_resource(name) and amount.value() > 0]
    if current_node := find(Node, pod.spec.node_name):
        # If the pod runs on a node without the resource, then DRA or an extender provides it.
        resources = [name for name in resources if name in current_node.status.allocatable]
    return NodeDemands(pod.spec, _only_node(pod, find), tuple(_affinities(pod, find)), tuple(resources))


def marks_foreign_node(cause: Cause, allocatable: int | None = None) -> bool:
    """Return whether a rejection shows that a node is not the pod's own.

    Args:
        cause: Why a filter rejects the node.
        allocatable: For a shortage, how much of the resource the node has in all.
    """
    if cause.code == CauseCode.UNTOLERATED_TAINT:
        return not is_status_taint(cause.key)
    if cause.code == CauseCode.INSUFFICIENT_RESOURCE:
        return allocatable == 0 and is_extended_resource(cause.key)
    return cause.code == CauseCode.NODE_NAME or cause.code in SELECTING_CAUSES


def marks_out_of_service(cause: Cause) -> bool:
    """Return whether a rejection is due to a cordon or a status taint."""
    if cause.code == CauseCode.UNTOLERATED_TAINT:
        return is_status_taint(cause.key)
    return cause.code == CauseCode.CORDONED


def is_in_service(node: Node) -> bool:
    """Return whether a node has neither a cordon nor a status taint."""
    has_status_taint = any(taint.is_hard and is_status_taint(taint.key) for taint in node.spec.taints)
    return not (node.spec.unschedulable or has_status_taint)


def is_system_node(node: Node) -> bool:
    """Return whether a taint keeps a node for the control plane or for the cluster's add-ons."""
    return any(taint.is_hard and is_system_taint(taint.key) for taint in node.spec.taints)


def spared_control_plane(demands: NodeDemands, nodes: Sequence[Node]) -> frozenset[str]:
    """Return the control plane nodes that advice must not open or copy for a pod, with or without a taint.

    There are none if the pod singles them out, or if they serve as the workers because taints reserve all others.
    """
    control_plane = list(filter(is_control_plane, nodes))
    if not control_plane or len(control_plane) == len(nodes):
        return frozenset()
    workers = filterfalse(is_control_plane, nodes)
    # A cordon may be what keeps pods off a control plane that has no taint.
    is_open = any(demands.is_own(node) and is_in_service(node) for node in control_plane)
    if is_open and all(demands.reserving_taints(node.spec.taints) for node in workers):
        return frozenset()
    return frozenset(node.name for node in control_plane if not demands.singles_out(node))


def _asks_for_special_label(requirement: Requirement, node: Node) -> bool:
    value = node.metadata.labels.get(requirement.key)
    if requirement.key in CONTROL_PLANE_ROLES and value is not None:  # Distributions differ in that label's value.
        return not requirement.accepts(None)
    is_common = requirement.key.endswith(("/zone", "/region")) or (requirement.key, value) in _COMMON_LABELS
    return not is_common and requirement.accepts(value) and not requirement.accepts(None)


def _has_resource(node: Node, resource: str) -> bool:
    amount = node.status.allocatable.get(resource)
    return amount is not None and parse_quantity(amount).value() > 0


def _only_node(pod: Pod | AdmittedPod, find: ObjectLookup) -> str:
    """Return the node that a pod is tied to. A nodeName counts only in a template, since binding sets it too."""
    if is_daemon_set_pod(pod) or is_static_pod(pod):
        return pinned_node(pod)
    source = pod if isinstance(pod, Pod) else pod.source
    template = controller_template_spec(source, find) if source and pod.spec.node_name else None
    return template.node_name if template else ""


def _affinities(pod: Pod | AdmittedPod, find: ObjectLookup) -> Iterator[tuple[NodeTerm, ...]]:
    if (required := required_node_affinity(pod.spec)) is not None:
        yield lenient_node_terms(required)
    for _, terms in volume_affinities(pod, find):
        yield terms


def volume_affinities(pod: Pod | AdmittedPod, find: ObjectLookup) -> Iterator[tuple[str, tuple[NodeTerm, ...]]]:
    """Yield the name of each bound PVC of a pod with the node affinity of its volume, if that has one."""
    for name in pvc_names(pod):
        claim = find(PersistentVolumeClaim, name, pod.namespace)
        volume = find(PersistentVolume, claim.spec.volume_name) if claim else None
        if volume and volume.spec.node_affinity and volume.spec.node_affinity.required:
            yield name, lenient_node_terms(volume.spec.node_affinity.required)
