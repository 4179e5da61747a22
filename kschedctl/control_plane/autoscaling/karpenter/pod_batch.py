"""The pods of a provisioning pass, grouped so that equivalent pods are analyzed once."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from functools import cached_property

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.karpenter.cluster_view import ApiReader
from kschedctl.control_plane.autoscaling.karpenter.constraints import PodConstraints, first_untolerated_taint
from kschedctl.control_plane.autoscaling.karpenter.requirements import ABSENT
from kschedctl.control_plane.autoscaling.karpenter.resources import host_ports, pod_request_amounts
from kschedctl.control_plane.autoscaling.karpenter.settings import KarpenterSettings
from kschedctl.control_plane.autoscaling.karpenter.volumes import driver_claims, volume_alternatives, volume_problem
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.start_times import parse_start_time
from kschedctl.control_plane.scheduler.framework.configuration.duration import parse_duration
from kschedctl.control_plane.scheduler.plugins.default_selector import default_selector_from_metadata
from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.objects.apps import ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.core import PodDisruptionBudget, Service
from kschedctl.objects.karpenter import DISRUPTED_TAINT, DO_NOT_DISRUPT
from kschedctl.objects.meta import LabelSelector, LabelSelectorRequirement, NodeSelectorRequirement
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL, is_restricted, requirement_problem
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import CPU, MEMORY
from kschedctl.objects.selectors import lenient_selector
from kschedctl.products.add_on_versions import Version


class PodData:
    """What equivalent pods need from a node."""

    def __init__(self, pod: Pod, constraints: PodConstraints, api: ApiReader, version: Version) -> None:
        self.namespace = pod.namespace
        self.labels = pod.metadata.labels
        self.constraints = constraints
        self.requests = pod_request_amounts(pod)
        self.ports = host_ports(pod.spec, version)
        self.volumes = driver_claims(pod, api)
        self.volume_alternatives = volume_alternatives(pod, api)
        self.uses_dra = uses_dra(pod)
        self.problem = _selector_problem(PodConstraints.from_spec(pod.spec)) or volume_problem(pod, api)


class PodBatch:
    """The pending pods, and the pods that need a new place because their node is being deleted.

    Attributes:
        pods: Each pod with its shape, in input order.
        ignored: Why Karpenter leaves out the other pending pods, by `namespace/name`.
    """

    def __init__(
        self, api: ApiReader, pending_pods: Iterable[Pod], deleting_nodes: list[str], settings: KarpenterSettings
    ) -> None:
        self._api = api
        self._settings = settings
        self._pod_data_cache: dict[Hashable, PodData] = {}
        self.pods: list[tuple[Pod, PodData]] = []
        self.ignored: dict[str, str] = {}
        for pod in pending_pods:
            if (pod_data := self._pod_data(pod)).problem:
                self.ignored[pod.full_name] = pod_data.problem
            else:
                self.pods.append((pod, pod_data))
        if deleting_nodes:
            reschedulable = filter(self._is_reschedulable, api.pods_on(deleting_nodes))
            self.pods += [(pod, self._pod_data(pod)) for pod in reschedulable]

    def in_queue_order(self) -> list[tuple[Pod, PodData]]:
        """Return the pods by descending CPU and memory, then oldest first."""

        def sort_key(pod_and_data: tuple[Pod, PodData]) -> tuple[int, int, str, str]:
            pod = pod_and_data[0]
            requests = pod_and_data[1].requests
            return (-requests.get(CPU, 0), -requests.get(MEMORY, 0), pod.metadata.creation_timestamp or "", pod.uid)

        return sorted(self.pods, key=sort_key)

    def _pod_data(self, pod: Pod) -> PodData:
        metadata = pod.metadata
        spec = pod.spec
        claims = claim_uses(pod) if spec.volumes else ()
        if spec.volumes:  # the service account token's volume has a random name
            spec = replace(spec, volumes=())
        status = pod.status if spec.node_name else None
        cache_key = msgspec.msgpack.encode(
            (metadata.namespace, metadata.labels, metadata.owner_references, spec, claims, status)
        )
        if cache_key not in self._pod_data_cache:
            constraints = PodConstraints.from_spec(spec)
            if self._settings.default_spread and not constraints.spread:
                constraints = replace(constraints, spread=self._default_spread(pod))
            if self._settings.ignore_preferences:
                constraints = constraints.without_preferences()
            self._pod_data_cache[cache_key] = PodData(pod, constraints, self._api, self._settings.version)
        return self._pod_data_cache[cache_key]

    @cached_property
    def _owner_store(self) -> ObjectStore:
        owner_kinds = (Service, ReplicationController, ReplicaSet, StatefulSet)
        return ObjectStore(obj for kind in owner_kinds for obj in self._api.all(kind))

    def _default_spread(self, pod: Pod) -> tuple[TopologySpreadConstraint, ...]:
        requirements = default_selector_from_metadata(pod.metadata, self._owner_store).requirements
        expressions = tuple(
            LabelSelectorRequirement(requirement.key, requirement.operator, requirement.values)
            for requirement in requirements
        )
        selector = LabelSelector({}, expressions)
        return tuple(
            replace(constraint, label_selector=selector)
            for constraint in self._settings.default_spread
            if requirements
        )

    def _is_reschedulable(self, pod: Pod) -> bool:
        """Return whether a pod on a deleting node can be evicted and will need another node."""
        if is_owned_by_kind(pod, "DaemonSet", "Node"):
            return False
        if pod.is_terminating:
            return is_owned_by_kind(pod, "StatefulSet")
        if has_do_not_disrupt(pod, self._settings.now):
            return False
        pdbs = [
            pdb.spec
            for pdb in self._api.all(PodDisruptionBudget)
            if pdb.namespace == pod.namespace and lenient_selector(pdb.spec.selector).matches(pod.metadata.labels)
        ]
        if not pdbs or not first_untolerated_taint(pod.spec.tolerations, [DISRUPTED_TAINT]):
            return True
        pdb = pdbs[0]
        is_unready = any(
            condition.type == "Ready" and condition.status == "False" for condition in pod.status.conditions
        )
        return len(pdbs) == 1 and (
            (is_unready and pdb.unhealthy_pod_eviction_policy == "AlwaysAllow")
            or (pdb.max_unavailable not in (0, "0%") and pdb.min_available != "100%")
        )


def is_provisionable(pod: Pod) -> bool:
    """Return whether a pod's status asks for a new node: it is unschedulable and is not preempting."""
    return (
        not pod.spec.node_name
        and not pod.status.nominated_node_name
        and any(
            condition.type == "PodScheduled" and condition.reason == "Unschedulable"
            for condition in pod.status.conditions
        )
        and not is_owned_by_kind(pod, "DaemonSet", "Node")
    )


def is_owned_by_kind(pod: Pod, *owner_kinds: str) -> bool:
    """Return whether any owner of a pod, controller or not, has one of these kinds."""
    return any(owner.kind in owner_kinds for owner in pod.metadata.owner_references)


def has_do_not_disrupt(pod: Pod, now: int | None) -> bool:
    """Return whether the annotation is `true`, or a duration since the pod's start that has not expired."""
    annotation_value = pod.metadata.annotations.get(DO_NOT_DISRUPT, "")
    try:
        duration = parse_duration(annotation_value)
    except ValueError:
        return annotation_value == "true"
    return duration > 0 and (now is None or now < parse_start_time(pod.status.start_time) + duration)


def uses_dra(pod: Pod) -> bool:
    """Return whether a pod has ResourceClaims, which Karpenter does not provision for by default."""
    return bool(pod.spec.resource_claims)


def _selector_problem(constraints: PodConstraints) -> str:
    if dict(constraints.active_terms()).get(NODE_POOL) == ABSENT:
        preferences = (
            expression for term in constraints.preferred_node_terms[:1] for expression in term.match_expressions
        )
        is_required = dict(constraints.without_preferences().active_terms()).get(NODE_POOL) == ABSENT
        if not is_required and any(
            (expression.key, expression.operator) == (NODE_POOL, "DoesNotExist") for expression in preferences
        ):
            return f"it treats the preferred node affinity {NODE_POOL} DoesNotExist as required; remove the preference"
        return f"the pod avoids nodes with the label {NODE_POOL}"
    if any(term.match_fields for term in constraints.node_terms):
        return "node affinity with matchFields is not supported"
    node_selector = constraints.node_selector or {}
    expressions = [NodeSelectorRequirement(key, "In", (value,)) for key, value in node_selector.items()]
    expressions += [expression for term in constraints.node_terms for expression in term.match_expressions]
    for expression in expressions:
        if is_restricted(expression.key):
            return f"the pod selects nodes by the restricted label {expression.key}"
        if problem := requirement_problem(expression.key, expression.operator, expression.values):
            return f"invalid requirement on {expression.key}: {problem[1]}"
    return ""
