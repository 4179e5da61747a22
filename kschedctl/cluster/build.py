"""Construction of a ClusterState from loaded objects."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from operator import attrgetter

from kschedctl.admission.chain import Admission
from kschedctl.admission.defaults import default_node
from kschedctl.cluster.pod_classes import PodClasses
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.cluster.store import ObjectStore
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.sources.content import paused_gc


def build_cluster(
    objects: Sequence[TopLevel],
    admission: Admission,
    classes: PodClasses | None = None,
    known: Mapping[int, PodRecord] | None = None,
    schedulers: Collection[str] | None = None,
    *,
    gated_are_nominated: bool = False,
) -> ClusterState:
    """Build a ClusterState, adding objects in the API server's list order (the byte order of their keys).

    Nodes sort by name and pods by the string `NAMESPACE/NAME`, so `a-b/x` comes before `a/x`. This determines
    the node order and breaks ties between preemption victims. Succeeded and Failed pods are dropped because
    kube-scheduler does not watch them.

    Args:
        objects: All objects in the cluster.
        admission: Applies defaults to the objects.
        classes: Pod classes to reuse from a similar cluster.
        known: That cluster's records by `id(pod)`. They must come from the same admission, and that cluster
            must keep the pods alive.
        schedulers: The `schedulerName`s whose pods are queued, or None for all.
        gated_are_nominated: Whether to honor the nomination of a pod with scheduling gates.
    """
    known = known or {}
    nodes, pods, others = [], [], []
    for obj in objects:
        if isinstance(obj, Pod):
            if not obj.is_terminal:
                pods.append(obj)
        elif isinstance(obj, Node):
            nodes.append(obj)
        else:
            others.append(obj)
    nodes.sort(key=attrgetter("name"))
    pods.sort(key=attrgetter("full_name"))
    with paused_gc():
        return ClusterState(
            [default_node(node) for node in nodes],
            [known.get(id(pod)) or admission.admit_existing(pod) for pod in pods],
            ObjectStore(map(admission.admit_object, others)),
            classes,
            schedulers,
            gated_are_nominated=gated_are_nominated,
        )
