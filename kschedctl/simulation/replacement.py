"""The pod that a controller creates to replace a deleted one, and when it does so."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import count
from types import MappingProxyType
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.objects.apps import DaemonSet, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodSpec, PodStatus
from kschedctl.objects.pod_requests import pod_requests
from kschedctl.simulation.store import Store
from kschedctl.simulation.task import Deletion
from kschedctl.workloads.controllers import is_static
from kschedctl.workloads.daemon_set import daemon_spec, is_eligible, pinned, pinned_node
from kschedctl.workloads.replicated import HASH_LABEL, is_same_template
from kschedctl.workloads.stateful_set import REVISION_LABEL, expand_stateful_set, ordinal_of, ordinals_of
from kschedctl.workloads.stateful_set_update import partition_of, replaces_on_delete
from kschedctl.workloads.succession import is_replaced_once_gone, named_node
from kschedctl.workloads.template import pod_from

_RUNNING = PodStatus(phase="Running")
_EDITED_IN_PLACE: Final[Mapping[str, type[StatefulSet | ReplicaSet | ReplicationController]]] = (
    MappingProxyType({kind.__name__: kind for kind in (StatefulSet, ReplicaSet, ReplicationController)})
)
"""Controllers whose pods may keep running after the template has changed."""


def replacement_for(store: Store, deletion: Deletion, *, gone: bool) -> Pod | None:
    """Return the replacement that is due now that a pod has started terminating, or is gone.

    A ReplicaSet replaces a pod as soon as it starts terminating. A StatefulSet, a DaemonSet and a Job with
    `podReplacementPolicy: Failed` wait until it is gone.
    """
    pod, owner = deletion.pod, deletion.pod.metadata.controller
    if owner is None or deletion.replacement is not None or is_static(pod):
        return None
    if owner.kind == "DaemonSet":
        return _daemon_pod(store, pod, owner.name) if gone else None
    if not gone if is_replaced_once_gone(pod, store.find) else pod.is_terminating:
        return None
    name = pod.name
    if not gone:
        base = name if deletion.task is None else deletion.task.pod.name
        first = 1 if name == base else int(name.rpartition("-")[2]) + 1
        name = next(f"{base}-{n}" for n in count(first) if store.pod((pod.namespace, f"{base}-{n}")) is None)
    return successor(pod, name, named_node(pod, store.find))


def from_current_template(store: Store, loaded: Store, copy: Pod) -> Pod | None:
    """Rebuild a replacement from its controller's template if the old pod predates that template.

    Otherwise return None: a copy of the old pod is more accurate, because it includes what webhooks added.
    """
    reference, labels = copy.metadata.controller, copy.metadata.labels
    if reference is None or HASH_LABEL in labels or (kind := _EDITED_IN_PLACE.get(reference.kind)) is None:
        return None
    owner, before = (source.find(kind, reference.name, copy.namespace) for source in (store, loaded))
    if owner is None:
        return None
    template = owner.spec.template
    edited = (
        before is not None and before is not owner and not is_same_template(before.spec.template, template)
    )
    if not isinstance(owner, StatefulSet):
        return pod_from(template, owner, copy.name) if edited or _requests_more(template.spec, copy) else None
    if ordinal_of(copy.name) not in ordinals_of(owner)[partition_of(owner) :]:
        return None
    latest = before.status.update_revision if isinstance(before, StatefulSet) else ""
    if latest and REVISION_LABEL in labels:
        outdated = labels[REVISION_LABEL] != latest
    else:
        outdated = replaces_on_delete(owner) and _requests_more(template.spec, copy)
    return expand_stateful_set(owner, [ordinal_of(copy.name)]).pods[0] if edited or outdated else None


def _requests_more(template: PodSpec, pod: Pod) -> bool:
    own = pod_requests(pod.spec)
    return any(
        name not in own or amount.nano > own[name].nano for name, amount in pod_requests(template).items()
    )


def _daemon_pod(store: Store, pod: Pod, owner: str) -> Pod | None:
    node, daemon_set = store.find(Node, pinned_node(pod)), store.find(DaemonSet, owner, pod.namespace)
    if node is None or (daemon_set is not None and not is_eligible(daemon_spec(daemon_set), node)):
        return None
    return successor(replace(pod, spec=pinned(pod.spec, node.name)))


def successor(pod: Pod, name: str | None = None, node: str = "") -> Pod:
    """Return a new pod with the same template and owner, optionally with another name or a `spec.nodeName`."""
    old = pod.metadata
    metadata = ObjectMeta(
        name=name or old.name,
        namespace=old.namespace,
        labels=old.labels,
        annotations=old.annotations,
        owner_references=old.owner_references,
    )
    return Pod(api_version="v1", kind="Pod", metadata=metadata, spec=replace(pod.spec, node_name=node))


def running_pod(pod: AdmittedPod, node: str) -> Pod:
    """Return the API object of a pod that is bound to a node. A newly bound pod is running and ready."""
    source, claims = pod.source, pod.status.resource_claim_statuses
    if source is not None and source.spec.node_name == node and source.metadata is pod.metadata:
        return source
    status = replace(_RUNNING, resource_claim_statuses=claims) if claims else _RUNNING
    spec = replace(pod.spec, node_name=node)
    if source is not None and source.spec.volumes:  # admission drops these, but they can block scale-down
        local = [v for v in source.spec.volumes if v.is_local_storage and v not in spec.volumes]
        spec = replace(spec, volumes=(*spec.volumes, *local)) if local else spec
    return Pod(api_version="v1", kind="Pod", metadata=pod.metadata, spec=spec, status=status)
