"""The DaemonSet pods that Karpenter expects on a node."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.karpenter.cluster_view import ApiReader
from kschedctl.control_plane.autoscaling.karpenter.constraints import (
    PREFER_NO_SCHEDULE_TOLERATION,
    PodConstraints,
    first_untolerated_taint,
)
from kschedctl.control_plane.autoscaling.karpenter.instance_type_table import InstanceTypeTable
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import uses_dra
from kschedctl.control_plane.autoscaling.karpenter.requirements import Requirements, conflicting_key
from kschedctl.control_plane.autoscaling.karpenter.resources import host_ports, pod_request_amounts
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.containers import Container
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Taint
from kschedctl.objects.nodes.karpenter_labels import is_well_known
from kschedctl.objects.pod import Pod
from kschedctl.products.add_on_versions import Version


class ExpectedDaemonPod:
    """The pod that stands for one DaemonSet during a pass."""

    def __init__(self, pod: Pod, version: Version) -> None:
        self.name = f"{pod.namespace}/{(pod.metadata.controller or pod).name}"
        self.requests = pod_request_amounts(pod)
        self.ports = host_ports(pod.spec, version)
        self._tolerations = pod.spec.tolerations
        self._node_term_alternatives = PodConstraints.from_spec(pod.spec).node_term_alternatives()

    def match_types(
        self, taints: Iterable[Taint], requirements: Requirements, type_table: InstanceTypeTable, type_mask: int
    ) -> int:
        """Return the instance types of a NodePool that would run this pod.

        As upstream, this relaxes the pod for the rest of the pass: it gains a toleration, and a node affinity term
        that fails for one type is not tried again for later types, NodePools or nodes.
        """
        self._tolerations = (*self._tolerations, PREFER_NO_SCHEDULE_TOLERATION)
        if first_untolerated_taint(self._tolerations, taints):
            return 0
        matched_types = 0
        while True:
            terms = self._node_term_alternatives[0]
            is_compatible = conflicting_key(requirements, terms, is_well_known) is None
            passing_types = type_table.compatible_types(terms) if is_compatible else 0
            failing_types = type_mask & ~passing_types
            if not failing_types or len(self._node_term_alternatives) == 1:
                return matched_types | (type_mask & passing_types)
            before_first_failure = (failing_types & -failing_types) - 1
            matched_types |= type_mask & before_first_failure
            type_mask &= ~before_first_failure
            del self._node_term_alternatives[0]

    def runs_on(self, taints: Iterable[Taint], labels: Requirements) -> bool:
        """Return whether an existing node should run this pod."""
        return (
            not first_untolerated_taint(self._tolerations, taints)
            and conflicting_key(labels, self._node_term_alternatives[0]) is None
        )


def daemon_pods(api: ApiReader, example_pods: Iterable[Pod] = ()) -> list[Pod]:
    """Return the newest pod of each DaemonSet, which shows the effect of webhooks, or else its template.

    `example_pods` are pods that stand in for DaemonSets that are missing from the input.
    """
    daemon_sets = api.all(DaemonSet)
    newest_pod_by_owner: dict[tuple[str, str], Pod] = {}
    for pod in api.all(Pod) if daemon_sets else ():
        for owner in pod.metadata.owner_references:
            if owner.kind == "DaemonSet" and owner.controller:
                daemon_set_key = pod.namespace, owner.name
                if _creation_time(pod) > _creation_time(newest_pod_by_owner.setdefault(daemon_set_key, pod)):
                    newest_pod_by_owner[daemon_set_key] = pod
    pod_by_daemon_set = {
        (pod.namespace, pod.metadata.controller.name): pod for pod in example_pods if pod.metadata.controller
    }
    for daemon_set in daemon_sets:
        daemon_set_key = daemon_set.namespace, daemon_set.name
        pod_by_daemon_set[daemon_set_key] = _representative_pod(daemon_set, newest_pod_by_owner.get(daemon_set_key))
    return [pod for pod in pod_by_daemon_set.values() if not uses_dra(pod)]


def _creation_time(pod: Pod) -> str:
    """Return a sortable creation time. A pod without one was created by the simulation, so it is the newest."""
    return pod.metadata.creation_timestamp or "9999"


def _representative_pod(daemon_set: DaemonSet, pod: Pod | None) -> Pod:
    template = daemon_set.spec.template.spec
    pod = pod or Pod(metadata=ObjectMeta(name=daemon_set.name, namespace=daemon_set.namespace), spec=template)
    spec = replace(
        pod.spec.map_containers(_with_default_requests),
        affinity=template.affinity if PodConstraints.from_spec(template).node_terms else pod.spec.affinity,
    )
    return replace(pod, spec=spec)


def _with_default_requests(container: Container) -> Container:
    resources = container.resources
    return replace(container, resources=replace(resources, requests=resources.limits | resources.requests))
