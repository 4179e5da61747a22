"""Propose an explicit request for a pod that is too large only because of a LimitRange's default or its own limit.

Suppose that a container sets no cpu request and gets the default of 4 cpu, while the nodes have 1500m free. The
candidate sets the largest round request that fits, which is 1 cpu.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, replica_count
from kschedctl.diagnosis.causes.base import Remark
from kschedctl.diagnosis.causes.facts import FailedAttempt, bound_pods_of
from kschedctl.diagnosis.causes.naming import listed
from kschedctl.diagnosis.causes.resources.request_parts import sum_requests
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.edits import PodPatch
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.suspect import SuspectField
from kschedctl.objects.patches.json_patch import add_with_parents, to_document
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.text.units import format_resource_amount

_ROUND_REQUESTS: Final = {
    "cpu": (2000, 1000, 500, 250, 100),
    "memory": tuple(mebibytes * 2**20 for mebibytes in (4096, 2048, 1024, 512, 256, 128)),
}
"""The amounts to try, the largest first. Nothing in the input shows what a container without a request needs."""


def explicit_request(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield a remark without text, whose candidate sets a request on the containers that got the default.

    Lowering the default itself would affect every workload of the namespace.
    """
    origin = attempt.origin
    pod = attempt.decision.pod.pod.source
    resource = attempt.main.cause.key
    defaulted_names = [
        container.name for container in attempt.spec.containers if container.name in origin.defaulted_containers
    ]
    if pod is None or not defaulted_names or (origin.owner is None and _has_placed_replica(attempt)):
        return
    amount = _fitting_request(attempt, defaulted_names)
    if amount is None:
        return
    value = format_resource_amount(resource, amount)
    document = to_document(pod)
    operations = tuple(
        add_with_parents(document, value, "spec", "containers", index, "resources", "requests", resource)
        for index, container in enumerate(pod.spec.containers)
        if container.name in defaulted_names
    )
    noun = "containers" if len(defaulted_names) > 1 else "container"
    text = f"Set resources.requests.{resource} to {value} on {noun} {listed(defaulted_names)}"
    # No one chose the default for these pods, so a low cost ranks the candidate before adding capacity.
    step = CandidateStep(FixKind.REQUEST, text, (PodPatch(operations),), cost_factor=0.4)
    if origin.owner:
        limit_range = WorkloadKey("LimitRange", pod.namespace, origin.owner.name)
        step = replace(step, evidence=(SuspectField(limit_range, "/spec/limits"),))
    yield Remark("DefaultRequest", "", candidates=(step,))


def _has_placed_replica(attempt: FailedAttempt) -> bool:
    """Return whether a replica has or had a node, which suggests that room is lacking and the limit is meant."""
    had_node = any(pod.spec.node_name for pod in attempt.loaded.descendant_pods(attempt.workload))
    return had_node or bool(bound_pods_of(attempt.workload, attempt.cluster))


def _fitting_request(attempt: FailedAttempt, container_names: list[str]) -> int | None:
    """Return the largest round request per named container with which all replicas fit, or None if none fits."""
    cluster = attempt.cluster
    resource = attempt.main.cause.key
    if (column := cluster.resources.column(resource)) is None:
        return None
    containers = [container for container in attempt.spec.containers if container.name in container_names]
    rest_of_pod_request = (attempt.main.needs or 0) - to_resource_units(resource, sum_requests(resource, containers))
    rows = [cluster.nodes.row_of[node] for node in attempt.nodes]
    free_per_node = (cluster.nodes.allocatable[rows, column] - cluster.usage.requested[rows, column]).clip(0).tolist()
    workload = cluster.objects.ownership.workload(attempt.workload)
    replicas = (replica_count(workload) if workload else None) or 1
    for amount in _ROUND_REQUESTS.get(resource, ()):
        pod_request = max(rest_of_pod_request, 0) + amount * len(container_names)
        fitting_replicas = sum(node_free // pod_request for node_free in free_per_node)
        if fitting_replicas >= replicas:
            return amount
    return None
