"""The selector of default topology spread constraints, which kube-scheduler and Karpenter derive alike."""

from __future__ import annotations

from kschedctl.cluster.store import ObjectStore
from kschedctl.objects.apps import ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.core import Service
from kschedctl.objects.meta import LabelSelector, ObjectMeta
from kschedctl.objects.selectors import Requirement, Selector, SelectorError, parse_label_selector


def owners_selector(pod: ObjectMeta, objects: ObjectStore) -> Selector:
    """Build the default constraints' selector from the pod's Services and controller (`DefaultSelector`)."""
    labels, namespace = pod.labels, pod.namespace or "default"
    pairs: dict[str, str] = {}
    for (where, _), service in objects.all(Service).items():
        selector = service.spec.selector
        if where == namespace and selector is not None and selector.items() <= labels.items():
            pairs |= selector
    extra: tuple[Requirement, ...] = ()
    if (owner := pod.controller) is not None:
        match owner.api_version, owner.kind:
            case "v1", "ReplicationController":
                controller = objects.find(ReplicationController, owner.name, namespace)
                if controller is not None:  # its selector defaults to the labels of its pods
                    pairs |= controller.spec.selector or controller.spec.template.metadata.labels
            case "apps/v1", "ReplicaSet":
                replica_set = objects.find(ReplicaSet, owner.name, namespace)
                extra = _requirements(replica_set.spec.selector if replica_set else None)
            case "apps/v1", "StatefulSet":
                stateful_set = objects.find(StatefulSet, owner.name, namespace)
                extra = _requirements(stateful_set.spec.selector if stateful_set else None)
    return Selector((*(Requirement(key, "In", (value,)) for key, value in sorted(pairs.items())), *extra))


def _requirements(selector: LabelSelector | None) -> tuple[Requirement, ...]:
    """Return the requirements of a workload's selector; a bad one adds nothing."""
    try:
        return parse_label_selector(selector).requirements
    except SelectorError:
        return ()
