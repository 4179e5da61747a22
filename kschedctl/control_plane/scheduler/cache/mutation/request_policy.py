"""Detect GKE Autopilot and AKS Deployment Safeguards. They rewrite templates, so their changes cannot be learned."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import PodDraft, container_requests, containers_by_name
from kschedctl.control_plane.scheduler.cache.mutation.workload_sample import WorkloadSample
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import CPU, MEMORY, parse_quantities
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.products.platforms import AKS, AUTOPILOT_ANNOTATION, GKE, Platform


class RequestPolicy(Struct, frozen=True):
    """A platform feature that raises requests.

    Attributes:
        name: Its name in reports.
        minimums: The container requests that it leaves alone, or None if it may raise any.
    """

    name: str
    minimums: Mapping[str, str] | None = None

    def check(self, draft: PodDraft, own_sample: WorkloadSample | None) -> None:
        """Warn unless the pod meets the minimums or is sized like an existing pod of its workload."""
        if self.minimums and all(
            parse_quantity(minimum) <= parse_quantity(container_requests(container).get(resource, "0"))
            for container in containers_by_name(draft.spec).values()
            for resource, minimum in self.minimums.items()
        ):
            return
        if own_sample is None or _sizing_key(draft.spec) != _sizing_key(own_sample.pod.spec):
            draft.warn(
                f"{self.name} may raise the requests, which is not simulated; "
                "check them with kubectl apply --dry-run=server -o yaml"
            )


_AUTOPILOT: Final = RequestPolicy("GKE Autopilot")
_SAFEGUARDS: Final = RequestPolicy("AKS Deployment Safeguards", {CPU: "100m", MEMORY: "100Mi"})


def detect_request_policy(objects: Sequence[TopLevel], platform: Platform) -> RequestPolicy | None:
    """Return the policy that the cluster's objects show, if any."""
    if platform == GKE and (
        _has_node(objects, "gk3-") or any(AUTOPILOT_ANNOTATION in obj.metadata.annotations for obj in objects)
    ):
        return _AUTOPILOT
    # AKS Automatic, which has hosted system nodes, enforces the safeguards.
    if platform == AKS and (_has_node(objects, "aks-hostedpool-") or _has_deployment_safeguards(objects)):
        return _SAFEGUARDS
    return None


def _has_node(objects: Sequence[TopLevel], name_prefix: str) -> bool:
    return any(type(obj) is Node and obj.name.startswith(name_prefix) for obj in objects)


def _has_deployment_safeguards(objects: Sequence[TopLevel]) -> bool:
    """Look for the Azure Policy add-on and a mutated workload. The add-on alone is common and only audits."""
    workloads = [obj for obj in objects if isinstance(obj, Deployment | StatefulSet)]
    return any(obj.full_name == "kube-system/azure-policy" for obj in workloads) and any(
        _has_safeguard_spread(obj.spec.template.spec) for obj in workloads if obj.namespace != "kube-system"
    )


def _has_safeguard_spread(spec: PodSpec) -> bool:
    preferred = spec.anti_affinity.preferred
    anti_affinity_terms = [(term.pod_affinity_term.topology_key, term.weight) for term in preferred]
    spread_constraints = [
        (constraint.topology_key, constraint.max_skew, constraint.when_unsatisfiable)
        for constraint in spec.topology_spread_constraints
    ]
    return anti_affinity_terms == [(HOSTNAME, 100)] and spread_constraints == [(HOSTNAME, 1, "ScheduleAnyway")]


def _sizing_key(spec: PodSpec) -> object:
    """Return the requests, and the fields that select Autopilot's minimums."""
    requests = {
        name: parse_quantities(container_requests(container)) for name, container in containers_by_name(spec).items()
    }
    return requests, spec.node_selector or {}, bool(spec.affinity and spec.affinity.pod_anti_affinity)
