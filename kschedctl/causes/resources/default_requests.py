"""Candidates for a pod that is too large only because a LimitRange has chosen its request."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.causes.base import Remark
from kschedctl.causes.facts import FailedAttempt
from kschedctl.causes.inherited import written_spec
from kschedctl.causes.naming import listed
from kschedctl.causes.resources.request_parts import sum_requests
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.suspect import SuspectField
from kschedctl.objects.json_patch import add_with_parents, to_document
from kschedctl.objects.pod_requests import to_resource_units
from kschedctl.objects.units import format_resource_amount
from kschedctl.workloads import WorkloadKey, replica_count

_ROUND_REQUESTS: Final = {
    "cpu": (2000, 1000, 500, 250, 100),
    "memory": tuple(mebibytes * 2**20 for mebibytes in (4096, 2048, 1024, 512, 256, 128)),
}
"""The amounts to try, the largest first. Nothing in the input shows what a container without a request needs."""


def explicit_request(attempt: FailedAttempt) -> Iterator[Remark]:
    """Offer a request in the template. Lowering the default would affect every workload of the namespace."""
    origin = attempt.origin
    pod = attempt.decision.pod.pod.source
    is_corrected = bool(origin.commands)  # the LimitRange has a lower default now, so a new pod is enough
    if pod is None or origin.owner is None or origin.owner.kind != "LimitRange" or is_corrected:
        return
    resource = attempt.main.cause.key
    names = [
        container.name
        for container in written_spec(pod, attempt.cluster.objects).containers
        if resource not in container.resources.requests | container.resources.limits
    ]
    if not names or (amount := _fitting_request(attempt, names)) is None:
        return
    value = format_resource_amount(resource, amount)
    document = to_document(pod)
    operations = tuple(
        add_with_parents(document, value, "spec", "containers", index, "resources", "requests", resource)
        for index, container in enumerate(pod.spec.containers)
        if container.name in names
    )
    text = (
        f"Set resources.requests.{resource} to {value} on {'containers' if names[1:] else 'container'} {listed(names)}"
    )
    default = SuspectField(WorkloadKey("LimitRange", pod.namespace, origin.owner.name), "/spec/limits")
    # No one chose the default for these pods, so this comes before adding capacity.
    step = CandidateStep(FixKind.REQUEST, text, (PodPatch(operations),), evidence=(default,), cost_factor=0.4)
    yield Remark("DefaultRequest", "", candidates=(step,))


def _fitting_request(attempt: FailedAttempt, names: list[str]) -> int | None:
    """Return the largest round request for some containers with which all replicas fit beside the running pods."""
    cluster = attempt.cluster
    resource = attempt.main.cause.key
    if (column := cluster.resources.column(resource)) is None:
        return None
    containers = [container for container in attempt.spec.containers if container.name in names]
    rest = (attempt.main.needs or 0) - to_resource_units(resource, sum_requests(resource, containers))
    rows = [cluster.nodes.row_of[node] for node in attempt.nodes]
    free = (cluster.nodes.allocatable[rows, column] - cluster.usage.requested[rows, column]).clip(0).tolist()
    workload = cluster.objects.ownership.workload(attempt.workload)
    replicas = (replica_count(workload) if workload else None) or 1
    for amount in _ROUND_REQUESTS.get(resource, ()):
        if sum(on_node // (max(rest, 0) + amount * len(names)) for on_node in free) >= replicas:
            return amount
    return None
