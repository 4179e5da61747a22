"""The selector of the default topology spread constraints."""

from __future__ import annotations

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.apps import ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.core import Service
from kschedctl.objects.meta import LabelSelector
from kschedctl.objects.selectors import Requirement, Selector, SelectorError, parse_label_selector


class _ServiceSelectors:
    """The selectors of Services, by namespace and one of their labels."""

    def __init__(self, cluster: ClusterState) -> None:
        self.by_label: dict[tuple[str, tuple[str, str]], list[dict[str, str]]] = {}
        for (namespace, _), service in cluster.objects.all(Service).items():
            if selector := service.spec.selector:
                self.by_label.setdefault((namespace, max(selector.items())), []).append(selector)


def default_selector(pod: PodRecord, cluster: ClusterState) -> Selector:
    """Build the default constraints' selector from the pod's Services and controller (`DefaultSelector`)."""
    labels, namespace = pod.pod.labels, pod.namespace
    pairs: dict[str, str] = {}
    services = cluster.extension(_ServiceSelectors, _ServiceSelectors).by_label
    for label in labels.items():
        for selector in services.get((namespace, label), ()):
            if selector.items() <= labels.items():
                pairs |= selector
    extra: tuple[Requirement, ...] = ()
    if (owner := pod.pod.metadata.controller) is not None:
        match owner.api_version, owner.kind:
            case "v1", "ReplicationController":
                controller = cluster.objects.find(ReplicationController, owner.name, namespace)
                if controller is not None:  # its selector defaults to the labels of its pods
                    pairs |= controller.spec.selector or controller.spec.template.metadata.labels
            case "apps/v1", "ReplicaSet":
                replica_set = cluster.objects.find(ReplicaSet, owner.name, namespace)
                extra = _requirements(replica_set.spec.selector if replica_set else None)
            case "apps/v1", "StatefulSet":
                stateful_set = cluster.objects.find(StatefulSet, owner.name, namespace)
                extra = _requirements(stateful_set.spec.selector if stateful_set else None)
    return Selector((*(Requirement(key, "In", (value,)) for key, value in sorted(pairs.items())), *extra))


def _requirements(selector: LabelSelector | None) -> tuple[Requirement, ...]:
    """Return the requirements of a workload's selector; a bad one adds nothing."""
    try:
        return parse_label_selector(selector).requirements
    except SelectorError:
        return ()
