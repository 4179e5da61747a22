"""Construction of a ClusterState from loaded objects."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from operator import attrgetter

from kschedctl.control_plane.admission.defaults import default_node
from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.scheduler.cache.node_table import NodeTable
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.pod_classes import PodClasses
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.sources.files.content import paused_gc


def build_cluster(
    objects: Sequence[TopLevel],
    admission: ExistingPodAdmission,
    classes: PodClasses | None = None,
    known_records: Mapping[int, PodRecord] | None = None,
    scheduler_names: Collection[str] | None = None,
    *,
    gated_are_nominated: bool = False,
    similar_nodes: NodeTable | None = None,
) -> ClusterState:
    """Build a ClusterState, adding objects in the API server's list order (the byte order of their keys).

    Nodes sort by name and pods by the string `NAMESPACE/NAME`, so `a-b/x` comes before `a/x`. This determines
    the node order and breaks ties between preemption victims. Succeeded and Failed pods are dropped because
    kube-scheduler does not watch them.

    Args:
        objects: All objects in the cluster.
        admission: Applies defaults to the objects.
        classes: Pod classes to reuse from a similar cluster.
        known_records: That cluster's records by `id(pod)`. They must come from the same admission, and that cluster
            must keep the pods alive.
        scheduler_names: The `schedulerName`s whose pods are queued, or None for all.
        gated_are_nominated: Whether to honor the nomination of a pod with scheduling gates.
        similar_nodes: That cluster's nodes.
    """
    known_records = known_records or {}
    nodes = []
    pods = []
    other_objects = []
    for api_object in objects:
        if isinstance(api_object, Pod):
            if not api_object.is_terminal:
                pods.append(api_object)
        elif isinstance(api_object, Node):
            nodes.append(api_object)
        else:
            other_objects.append(api_object)
    nodes.sort(key=attrgetter("name"))
    pods.sort(key=attrgetter("full_name"))
    with paused_gc():
        return ClusterState(
            [default_node(node) for node in nodes],
            [known_records.get(id(pod)) or admission.admit_existing(pod) for pod in pods],
            ObjectStore(map(admission.admit_object, other_objects)),
            classes,
            scheduler_names,
            gated_are_nominated=gated_are_nominated,
            similar_nodes=similar_nodes,
        )
