"""The difference between a workload's existing pods and their template."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import DEFAULT_SCHEDULER
from kschedctl.control_plane.admission.limit_range import apply_limit_ranges
from kschedctl.control_plane.admission.tolerations import extended_resource_tolerations
from kschedctl.control_plane.admission.webhook_rules import intercepts_pod_create, may_select
from kschedctl.control_plane.scheduler.cache.mutation.hard_constraints import HardConstraint, hard_constraints
from kschedctl.control_plane.scheduler.cache.mutation.platform_admission import namespace_selector
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import container_requests, containers_by_name
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, Namespace, PriorityClass, RuntimeClass, RuntimeClassScheduling
from kschedctl.objects.extensions import MutatingWebhookConfiguration
from kschedctl.objects.meta import ObjectMeta, RawQuantity
from kschedctl.objects.platforms import selector_labels
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.products.platforms import FARGATE_SCHEDULER, PLATFORM_BY_SCHEDULER, Platform
from kschedctl.products.sidecar_injectors import INJECTED_CONTAINERS

NODE_SELECTOR_ANNOTATION: Final = "scheduler.alpha.kubernetes.io/node-selector"
_BUILT_IN_TAINTS: Final = "node.kubernetes.io/"
"""The API server and the DaemonSet controller add tolerations for these."""


class AdmissionAdditions(Struct, frozen=True):
    """What admission added to a pod, apart from requests.

    Attributes:
        containers: The names of containers and init containers.
        tolerations: Tolerations other than those for extended resources.
        node_selector: Entries of the nodeSelector.
        scheduler_name: The replacement for the default scheduler, if any.
        tolerates_extended_resources: Whether ExtendedResourceToleration evidently ran.
        constraints: Descriptions of hard constraints, which are reported but not copied.
    """

    containers: frozenset[str] = frozenset()
    tolerations: frozenset[Toleration] = frozenset()
    node_selector: frozenset[tuple[str, str]] = frozenset()
    scheduler_name: str = ""
    tolerates_extended_resources: bool = False
    constraints: frozenset[str] = frozenset()

    def __and__(self, other: AdmissionAdditions) -> AdmissionAdditions:
        return AdmissionAdditions(
            self.containers & other.containers,
            self.tolerations & other.tolerations,
            self.node_selector & other.node_selector,
            self.scheduler_name if self.scheduler_name == other.scheduler_name else "",
            self.tolerates_extended_resources and other.tolerates_extended_resources,
            self.constraints & other.constraints,
        )


class ChangedRequest(Struct, frozen=True):
    """A request that differs from the template, where it is `declared`, in some replica.

    `actual` has the replicas' distinct values in ascending order.
    """

    container: str
    resource: str
    declared: Quantity
    actual: tuple[RawQuantity, ...]


class WorkloadSample:
    """The pods of one revision of a workload.

    Attributes:
        replicas: The pods, newest first.
        pod: The newest one.
        template: Their template. If it is unknown, only well-known sidecars and scheduler names can be recognized.
        owners: Their owners, nearest first.
    """

    def __init__(
        self,
        replicas: Sequence[Pod],
        template: PodSpec | None,
        owners: Sequence[WorkloadKey],
        store: ObjectStore,
        platform: Platform,
    ) -> None:
        self.replicas = replicas
        self.pod = replicas[0]
        self.template = template
        self.owners = owners
        self._store = store
        self._platform = platform

    @property
    def namespace(self) -> ObjectMeta:
        """The metadata of the pods' namespace."""
        return namespace_metadata(self.pod, self._store)

    @property
    def scheduler_name(self) -> str:
        """The scheduler that admission chose instead of the default one, or an empty string."""
        name = self.pod.spec.scheduler_name
        if self.template is None:
            return name if name in PLATFORM_BY_SCHEDULER else ""
        return name if uses_default_scheduler(self.template) and name != DEFAULT_SCHEDULER else ""

    @cached_property
    def additions(self) -> AdmissionAdditions:
        """What the newest pod has beyond its template, unless a built-in plugin explains it."""
        spec = self.pod.spec
        template = self.template
        container_names = frozenset(containers_by_name(spec))
        if template is None:
            return AdmissionAdditions(container_names & INJECTED_CONTAINERS, scheduler_name=self.scheduler_name)
        built_in_keys, built_in_tolerations = built_in_constraints(self.pod, template, self._store, self._platform)
        declared_tolerations = (*template.tolerations, *built_in_tolerations)
        added_tolerations = frozenset(
            toleration
            for toleration in spec.tolerations
            if toleration not in declared_tolerations and not toleration.key.startswith(_BUILT_IN_TAINTS)
        )
        extended_tolerations = added_tolerations.intersection(extended_resource_tolerations(spec))
        declared_keys = {*(template.node_selector or ()), *built_in_keys}
        return AdmissionAdditions(
            container_names.difference(containers_by_name(template)),
            added_tolerations - extended_tolerations,
            frozenset((key, value) for key, value in (spec.node_selector or {}).items() if key not in declared_keys),
            self.scheduler_name,
            bool(extended_tolerations),
            frozenset(name for name, _ in self.injected_constraints),
        )

    @cached_property
    def injected_constraints(self) -> frozenset[HardConstraint]:
        """The newest pod's hard constraints that neither its template nor Kubernetes itself explains."""
        spec = self.pod.spec
        owner = self.owners[0]
        is_pinned = is_daemon_set_pod(self.pod)
        if self.template is None:
            return frozenset()
        priority_class = self._store.find(PriorityClass, spec.priority_class_name)
        is_default = priority_class and priority_class.global_default and not self.template.priority_class_name
        # Fargate sets a class too, but its pods never compete for a node.
        if is_default or spec.scheduler_name == FARGATE_SCHEDULER:
            spec = replace(spec, priority_class_name="")
        stateful_set = self._store.find(StatefulSet, owner.name, owner.namespace)
        if owner.kind == "StatefulSet" and stateful_set:
            generated = {claim.name for claim in stateful_set.spec.volume_claim_templates}
            spec = replace(spec, volumes=tuple(volume for volume in spec.volumes if volume.name not in generated))
        declared_constraints = hard_constraints(self.template, is_pinned=is_pinned)
        return hard_constraints(spec, is_pinned=is_pinned) - declared_constraints

    @cached_property
    def changed_requests(self) -> list[ChangedRequest]:
        """The requests of the template's containers that differ in the pods, other than LimitRange defaults."""
        if self.template is None:
            return []
        limit_ranges = [
            limit_range
            for limit_range in self._store.all(LimitRange).values()
            if limit_range.namespace == self.pod.namespace
        ]
        defaulted_containers = containers_by_name(apply_limit_ranges(self.template, limit_ranges))
        replicas = [containers_by_name(pod.spec) for pod in self.replicas if pod is self.pod or not pod.is_terminal]
        return [
            change
            for name, container in containers_by_name(self.template).items()
            for change in _changed_requests(container, [replica[name] for replica in replicas if name in replica])
            if change.resource in container_requests(container)
            or change.resource not in container_requests(defaulted_containers[name])
        ]

    def container(self, name: str) -> Container:
        """Return a container without its references to the rest of the pod."""
        sample_container = containers_by_name(self.pod.spec)[name]
        return replace(
            sample_container,
            image=sample_container.image or name,
            volume_mounts=(),
            resources=replace(sample_container.resources, claims=()),
        )


def _changed_requests(container: Container, replica_containers: Sequence[Container]) -> Iterator[ChangedRequest]:
    declared_requests = container_requests(container)
    actual_requests = [container_requests(replica_container) for replica_container in replica_containers]
    for resource in sorted({name for requests in actual_requests for name in requests}):
        raw_values = dict.fromkeys(requests.get(resource, "0") for requests in actual_requests)
        raw_by_quantity = {parse_quantity(raw): raw for raw in raw_values}
        declared_amount = parse_quantity(declared_requests[resource]) if resource in declared_requests else ZERO
        if raw_by_quantity.keys() != {declared_amount}:
            actual = tuple(raw_by_quantity[quantity] for quantity in sorted(raw_by_quantity))
            yield ChangedRequest(container.name, resource, declared_amount, actual)


def namespace_metadata(pod: Pod, store: ObjectStore) -> ObjectMeta:
    """Return the metadata of a pod's namespace, which is empty if the input lacks it."""
    return (store.find(Namespace, pod.namespace) or Namespace()).metadata


def built_in_constraints(
    pod: Pod, template: PodSpec, store: ObjectStore, platform: Platform
) -> tuple[set[str], set[Toleration]]:
    """Return the nodeSelector keys and the tolerations that a pod got from its RuntimeClass or its namespace.

    A class can be edited, so it explains whatever the template lacks, unless a webhook receives the pod.
    """
    has_namespace = store.find(Namespace, pod.namespace) is not None
    keys = set(selector_labels(namespace_selector(pod.namespace, platform, store)) if has_namespace else ())
    tolerations = set[Toleration]()
    if (runtime_class := store.find(RuntimeClass, pod.spec.runtime_class_name or "")) is not None:
        scheduling = runtime_class.scheduling or RuntimeClassScheduling()
        keys.update(scheduling.node_selector)
        tolerations.update(scheduling.tolerations)
        if not any(selecting_webhooks(store, pod.namespace, pod.metadata.labels)):
            annotations = namespace_metadata(pod, store).annotations
            annotated = selector_labels(annotations.get(NODE_SELECTOR_ANNOTATION, ""))
            keys.update((pod.spec.node_selector or {}).keys() - annotated.keys())
            others = set(pod.spec.tolerations).difference(extended_resource_tolerations(pod.spec))
            tolerations.update(other for other in others if not other.key.startswith(_BUILT_IN_TAINTS))
    return keys.difference(template.node_selector or ()), tolerations.difference(template.tolerations)


def selecting_webhooks(store: ObjectStore, namespace: str, labels: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the configuration and the name of each mutating webhook that receives a new pod."""
    for configuration in store.all(MutatingWebhookConfiguration).values():
        for hook in configuration.webhooks:
            if intercepts_pod_create(hook) and may_select(hook, namespace, store.find(Namespace, namespace), labels):
                yield configuration.name, hook.name


def uses_default_scheduler(spec: PodSpec) -> bool:
    """Return whether a spec names no custom scheduler."""
    return spec.scheduler_name in ("", DEFAULT_SCHEDULER)
