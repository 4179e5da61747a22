"""Add and remove nodes, with their DaemonSet pods, CSI drivers and devices."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.results import NewNode
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.meta import Condition, ObjectMeta
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.resource import ResourceSlice
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.tolerations import tolerates
from kschedctl.objects.well_known import BETA_ZONE, HOSTNAME, UNREACHABLE_TAINT, ZONE
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.node_edits import with_taint
from kschedctl.simulation.replacement import successor
from kschedctl.simulation.store import Store
from kschedctl.simulation.task import PodOrigin
from kschedctl.simulation.world import Shutdown, World
from kschedctl.workloads import expand, generated_names, key_of
from kschedctl.workloads.controllers import is_daemon, is_static
from kschedctl.workloads.daemon_set import pinned, pinned_node

_TRANSIENT_TAINTS: Final = (
    "node.kubernetes.io/",
    "node.cloudprovider.kubernetes.io/",
    "ToBeDeletedByClusterAutoscaler",
    "DeletionCandidateOfClusterAutoscaler",
    "karpenter.sh/disrupt",
    "karpenter.sh/unregistered",
)
"""Key prefixes of taints that describe the state of one node, so that a new node of its pool lacks them."""
_NODE_NAME_LABELS: Final = ("/node", "/nodename", "/nodeid", "/hostname")
"""Key suffixes of labels in which local storage drivers repeat the node's name to pin their volumes."""
UNREACHABLE: Final = Taint(key=UNREACHABLE_TAINT, effect="NoExecute")
_NOT_READY: Final = (Condition(type="Ready", status="False"),)


def add_nodes(world: World, shape: Node, count: int, like: Node | None = None) -> list[Node]:
    """Add copies of a node.

    Args:
        world: The world to change.
        shape: The node template.
        count: The number of nodes. Without `like`, a single node keeps the template's name if it is unused.
        like: The existing node that `shape` is based on. Its DaemonSet pods, static pods, CSI drivers and
            devices are copied too, but not its images.
    """
    names = _names(world, shape.name, count, keep=like is None)
    nodes = [_copy(shape, name, fresh=like is not None) for name in names]
    for node in nodes:
        world.put(node)
        if like is not None:
            _copy_local_objects(world, world, like, node)
    _start_daemons(world, nodes, like)
    return nodes


def launch_nodes(world: World, requests: Sequence[NewNode]) -> list[NewNode]:
    """Add the nodes that an autoscaler asks for, and return them with their final names."""
    counts = Counter(new.node.name for new in requests)
    names = {base: iter(_names(world, base, count, keep=False)) for base, count in counts.items()}
    launched = [
        replace(new, node=_copy(new.node, next(names[new.node.name]), fresh=False)) for new in requests
    ]
    start_nodes(world, launched)
    return launched


def start_nodes(world: World, launched: Sequence[NewNode]) -> None:
    """Create an autoscaler's nodes under the names that they have, with their DaemonSet pods."""
    by_model: dict[str, list[Node]] = {}
    for new in launched:
        world.put(new.node)
        by_model.setdefault(new.like, []).append(new.node)
        # The kubelet always creates a CSINode, which requeues the pods that are at an attachment limit.
        if not (new.like or new.objects) and world.original.all(CsiNode):
            world.put(
                CsiNode(
                    api_version="storage.k8s.io/v1", kind="CSINode", metadata=ObjectMeta(name=new.node.name)
                )
            )
        if like := world.original.find(Node, new.like):
            _copy_local_objects(world, world.original, like, new.node)
        for obj in new.objects:
            world.put(replace(obj, metadata=replace(obj.metadata, name=new.node.name)))
    for name, nodes in by_model.items():
        _start_daemons(world, nodes, world.original.find(Node, name), world.original)


def fail_domain(world: World, key: str, value: str, nodes: Sequence[Node], mode: FailMode) -> None:
    """Fail the nodes of a zone or another domain, and keep autoscalers from replacing them there."""
    is_zone = key.endswith(("/zone", "/zone-id"))
    zones = {node.metadata.first_label((ZONE, BETA_ZONE)) for node in nodes} if is_zone else set()
    world.fail_domains([(key, value), *((ZONE, zone) for zone in zones if zone)])
    remove_nodes(world, [node for node in nodes if world.find(Node, node.name) is not None], mode)


def put_node(world: World, node: Node) -> None:
    """Create a node with its DaemonSet pods, or update it and evict pods for its new NoExecute taints."""
    old = world.find(Node, node.name)
    world.put(node)
    if old is None:
        _start_daemons(world, [node], None)
        return
    for taint in node.spec.taints:
        if taint.effect == "NoExecute" and taint not in old.spec.taints:
            evict_intolerant(world, [node.name], taint, Shutdown.IMMEDIATE)


def _names(world: World, base: str, count: int, *, keep: bool) -> list[str]:
    taken = {node.name for node in world.all(Node)}
    if keep and count == 1 and base not in taken:
        return [base]
    names = (f"{base}-new-{number}" for number in range(1, len(taken) + count + 1))
    return list(islice((name for name in names if name not in taken), max(count, 0)))


def _copy(shape: Node, name: str, *, fresh: bool) -> Node:
    own_names = (shape.name, shape.metadata.labels.get(HOSTNAME)) if fresh else ()
    labels = {
        key: name if value in own_names and key.endswith(_NODE_NAME_LABELS) else value
        for key, value in shape.metadata.labels.items()
    }
    if _gets_hostname(shape, name, fresh=fresh):
        labels[HOSTNAME] = name
    metadata = replace(shape.metadata, name=name, labels=labels, uid="", resource_version="")
    if not fresh:
        return replace(shape, metadata=metadata)
    taints = tuple(t for t in shape.spec.taints if not t.key.startswith(_TRANSIENT_TAINTS))
    spec = replace(shape.spec, unschedulable=False, taints=taints, provider_id="")
    return replace(shape, metadata=metadata, spec=spec, status=replace(shape.status, images=()))


def _gets_hostname(shape: Node, name: str, *, fresh: bool) -> bool:
    """Return whether to set the hostname label to the node's name, as the kubelet does.

    A copy of an existing node gets the label only if the original has it. A template that keeps its name also
    keeps its own hostname label.
    """
    stated = HOSTNAME in shape.metadata.labels
    return stated if fresh else not stated or name != shape.name


def _copy_local_objects(world: World, source: Store, like: Node, node: Node) -> None:
    csi_node = source.find(CsiNode, like.name)
    if csi_node is not None:
        world.put(replace(csi_node, metadata=replace(csi_node.metadata, name=node.name)))
    for device_slice in source.all(ResourceSlice):
        if device_slice.spec.node_name == like.name:
            world.put(_slice_of(device_slice, like.name, node.name))
    for pod in source.pods_on([like.name]):
        if is_static(pod):
            name = (
                pod.name.replace(like.name, node.name) if like.name in pod.name else f"{pod.name}-{node.name}"
            )
            world.put(replace(successor(pod, name), spec=replace(pod.spec, node_name=node.name)))


def _slice_of(device_slice: ResourceSlice, old: str, new: str) -> ResourceSlice:
    """Copy a ResourceSlice for another node, with a pool name unique to that node."""
    pool = device_slice.spec.pool
    pool = replace(pool, name=new if pool.name == old else f"{pool.name}-{new}")
    return replace(
        device_slice,
        metadata=replace(device_slice.metadata, name=f"{device_slice.name}-{new}", uid=""),
        spec=replace(device_slice.spec, node_name=new, pool=pool),
    )


def _start_daemons(
    world: World, nodes: Sequence[Node], like: Node | None, source: Store | None = None
) -> None:
    """Create the DaemonSet pods of new nodes. If a DaemonSet is not in the input, copy its pod from `like`."""
    known = world.all(DaemonSet)
    for daemon_set in known:
        start_daemon_pods(world, daemon_set, nodes)
    if like is None:
        return
    named = {
        (daemon_set.namespace, daemon_set.name) for daemon_set in (source or world).all(DaemonSet) + known
    }
    for pod in (source or world).pods_on([like.name]):
        owner = pod.metadata.controller
        if is_daemon(pod) and owner is not None and (pod.namespace, owner.name) not in named:
            names = generated_names(f"{owner.name}-", world.names_in(pod.namespace))
            for node, name in zip(nodes, names, strict=False):
                model = replace(pod, spec=pinned(pod.spec, node.name))
                world.create_pod(successor(model, name), PodOrigin.DAEMON, admitted=True)


def start_daemon_pods(world: World, daemon_set: DaemonSet, nodes: Sequence[Node]) -> None:
    """Create a DaemonSet's pods for the eligible nodes among some. A newly applied one covers all nodes later."""
    if nodes and key_of(daemon_set) not in world.deployed:
        for pod in expand(daemon_set, nodes=nodes, taken=world.names_in(daemon_set.namespace)).pods:
            world.create_pod(pod, PodOrigin.DAEMON)


def daemon_pods(world: World, nodes: Collection[str]) -> list[Pod]:
    """Return the DaemonSet pods that run on some nodes or are pending for them."""
    pods = world.pods_on([*nodes, ""])
    return [pod for pod in pods if is_daemon(pod) and (pod.spec.node_name or pinned_node(pod) in nodes)]


def remove_nodes(world: World, nodes: Sequence[Node], mode: FailMode = FailMode.GONE) -> None:
    """Delete nodes or make them unreachable, and evict their pods."""
    names = {node.name for node in nodes}
    if mode is FailMode.UNREACHABLE:
        for node in nodes:
            world.put(with_taint(with_taint(node, replace(UNREACHABLE, effect="NoSchedule")), UNREACHABLE))
        evict_intolerant(world, names, UNREACHABLE, Shutdown.STUCK)
        staying = [p for p in world.pods_on(names) if not (p.is_terminating or is_daemon(p) or is_static(p))]
        for pod in staying:
            world.put(replace(pod, status=replace(pod.status, conditions=_NOT_READY)))
        if staying:
            pods = names_text([pod.full_name for pod in staying])
            world.notes.append(f"not replaced, because of a toleration for unreachable nodes: {pods}")
        return
    for pod in world.pods_on([*names, ""]):
        if is_daemon(pod) or is_static(pod):
            if pod.spec.node_name or pinned_node(pod) in names:
                world.delete_pod(pod)
        elif pod.spec.node_name:
            world.evict_pod(pod)
    for node in nodes:
        world.drop(node)


def evict_intolerant(world: World, nodes: Collection[str], taint: Taint, shutdown: Shutdown) -> None:
    """Evict the pods that do not tolerate a NoExecute taint indefinitely, as the taint eviction controller does.

    DaemonSet pods are left to their controller.
    """
    for pod in world.pods_on(nodes):
        if not (tolerates_forever(pod.spec, taint) or is_daemon(pod) or is_static(pod)):
            world.evict_pod(pod, shutdown)


def tolerates_forever(spec: PodSpec, taint: Taint) -> bool:
    """Return whether the first toleration that matches a NoExecute taint has no tolerationSeconds."""
    return next((t.toleration_seconds is None for t in spec.tolerations if tolerates(t, taint)), False)


def shutdown_of(world: World, pod: Pod) -> Shutdown:
    """Return how a gracefully deleted pod terminates: never, if its node is unreachable."""
    node = world.find(Node, pod.spec.node_name)
    return Shutdown.STUCK if node is not None and is_unreachable(node) else Shutdown.GRACEFUL


def is_unreachable(node: Node) -> bool:
    """Return whether the node controller has lost contact with a node's kubelet."""
    return any(taint.key == UNREACHABLE_TAINT for taint in node.spec.taints)
