"""Caveats for pods that can be scheduled but may not be created or started as simulated."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from types import MappingProxyType
from typing import Final

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.core import Namespace, RuntimeClass
from kschedctl.objects.platforms import selector_labels
from kschedctl.reports.model import Caveat
from kschedctl.volumes.attached_elsewhere import ClaimUsers

_SELECTORS: Final = MappingProxyType(
    {
        "scheduler.alpha.kubernetes.io/node-selector": "if the PodNodeSelector admission plugin is enabled",
        "openshift.io/node-selector": "on OpenShift",
    }
)
"""Namespace annotations that admission merges into a pod's nodeSelector, and when each applies."""


def namespace_selector_caveats(pods: Iterable[PodRecord], cluster: ClusterState) -> Iterator[Caveat]:
    """Yield a caveat for each namespace whose annotation may add a node selector to new pods."""
    told = set()
    for record in pods:
        namespace = cluster.objects.find(Namespace, record.namespace)
        if namespace is None or record.namespace in told or record.pod.metadata.creation_timestamp:
            continue
        for key in _SELECTORS:
            selector = namespace.metadata.annotations.get(key)
            if (
                selector
                and not selector_labels(selector).items() <= (record.pod.spec.node_selector or {}).items()
            ):
                told.add(record.namespace)
                text = (
                    f"namespace {record.namespace} has the annotation {key}={selector}, which applies only "
                    f"{_SELECTORS[key]}. This result ignores it. If it applies, {_with_labels(selector, cluster)}"
                )
                yield Caveat(code="namespace-node-selector", message=text, may_change_answer=True)


def _with_labels(selector: str, cluster: ClusterState) -> str:
    """Describe how many nodes match a selector such as `a=b,c=d`."""
    wanted = selector_labels(selector)
    left, nodes = int(cluster.nodes.mask_of_equalities(wanted).sum()), cluster.nodes.count
    if not left:
        return "the pod is unschedulable, as no node has these labels"
    return f"only {left} of {nodes} nodes {'has' if left == 1 else 'have'} these labels"


def runtime_class_caveats(pods: Iterable[PodRecord], cluster: ClusterState) -> Iterator[Caveat]:
    """Yield a caveat for each deleted RuntimeClass that a replacement pod names."""
    names = {
        name
        for r in pods
        if (name := r.pod.spec.runtime_class_name) and not r.pod.metadata.creation_timestamp
    }
    for name in sorted(names):
        if cluster.objects.find(RuntimeClass, name) is None:
            text = f'RuntimeClass "{name}" not found: recreate it, or the API server will reject replacement pods'
            yield Caveat(code="runtime-class-missing", message=text, may_change_answer=True)


def millibyte_caveats(pods: Iterable[PodRecord], existing: Iterable[PodRecord]) -> Iterator[Caveat]:
    """Yield a caveat for each memory request such as `512m`, which is valid but means less than one byte.

    The intended request might not fit, so it counts unless an `existing` pod already has that container and request.
    """
    requests = _millibyte_requests(pods)
    known = _millibyte_requests(existing) if requests else {}
    for key, record in requests.items():
        _, container, _, request = key
        text = (
            f"container {container} of {record.full_name} requests memory {request}, which counts as "
            f"almost none because m means thousandths of a byte. Did you mean {request[:-1]}Mi? "
            "Correct it and run again, as the pod may then not fit"
        )
        yield Caveat(code="memory-in-millibytes", message=text, may_change_answer=key not in known)


def _millibyte_requests(pods: Iterable[PodRecord]) -> dict[tuple[str, str, str, str], PodRecord]:
    """Map each namespace, container name, untagged image and millibyte request to one of its pods."""
    return {
        (record.namespace, container.name, re.sub("[:@][^/:@]*", "", container.image), request): record
        for record in {record.pod_class.index: record for record in pods}.values()
        for container in (*record.pod.spec.init_containers, *record.pod.spec.containers)
        if re.fullmatch("[1-9][0-9]{0,4}m", request := str(container.resources.requests.get("memory")))
    }


def empty_cluster_caveat(cluster: ClusterState, *, pods_absent: bool) -> Caveat | None:
    """Return a caveat if the input has nodes but no pods."""
    if not pods_absent or not cluster.nodes.count:
        return None
    text = "no Pod in the cluster input (kubectl get pods -A): assuming all nodes are empty"
    return Caveat(code="no-pods", message=text, may_change_answer=True)


def multi_attach_caveat(
    pod: PodRecord, node: int, cluster: ClusterState, users: ClaimUsers | None = None
) -> Caveat | None:
    """Return a caveat if the pod's ReadWriteOnce PVC is in use on another node.

    Args:
        pod: A scheduled pod.
        node: The row of its node.
        cluster: The cluster state.
        users: An index of PVC users to reuse across calls.
    """
    on_a_node = node < cluster.nodes.count  # an extender may make one up
    if not on_a_node or not any(volume.persistent_volume_claim for volume in pod.pod.spec.volumes):
        return None
    found = (users or ClaimUsers(cluster)).attached_elsewhere(pod, node)
    if found is None:
        return None
    claim, other = found
    text = (
        f"PVC {claim} is ReadWriteOnce and in use by {other.full_name} on "
        f"{cluster.nodes.names[int(cluster.pods.node[other.id])]}: kube-scheduler places {pod.full_name} on "
        f"{cluster.nodes.names[node]}, where its volume cannot be attached until that pod terminates (Multi-Attach)"
    )
    return Caveat(code="multi-attach", message=text, may_change_answer=True)


def multi_attach_caveats(pods: Iterable[PodRecord], cluster: ClusterState) -> Iterator[Caveat]:
    """Yield one Multi-Attach caveat per PVC for the scheduled pods, in the final cluster state."""
    mounting = [record for record in pods if record.pod.spec.volumes and cluster.pods.node[record.id] >= 0]
    if not mounting:
        return
    users, told = ClaimUsers(cluster), set()
    for record in mounting:
        row = int(cluster.pods.node[record.id])
        found = users.attached_elsewhere(record, row)
        if found is None or (record.namespace, found[0]) in told:
            continue
        told.add((record.namespace, found[0]))
        caveat = multi_attach_caveat(record, row, cluster, users)
        assert caveat is not None
        yield caveat
