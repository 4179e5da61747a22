"""A pod spec that is being mutated, with notes for the report."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import MutationNote
from kschedctl.objects.containers import Container
from kschedctl.objects.meta import RawQuantity
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import CPU, HUGEPAGES_PREFIX, MEMORY, is_extended_resource
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.text.units import format_quantity


class PodDraft(Struct):
    """The state that mutation rules update in turn.

    Attributes:
        pod: The pod as submitted.
        workload: Its top-level owner, as reports name it.
        spec: The spec so far.
        notes: What was changed and what is unknown.
        is_final: Whether a dry run has shown all mutations.
    """

    pod: Pod
    workload: str
    spec: PodSpec
    notes: list[MutationNote] = field(default_factory=list)
    is_final: bool = False

    def note(self, message: str) -> None:
        """Record a change."""
        self.notes.append(MutationNote(self.workload, message))

    def warn(self, message: str) -> None:
        """Record a change that is likely but could not be simulated."""
        self.notes.append(MutationNote(self.workload, message, is_unknown=True))

    def replace_container(self, container: Container) -> None:
        """Replace the container or init container of the same name."""
        self.spec = self.spec.map_containers(lambda old: container if old.name == container.name else old)


def containers_by_name(spec: PodSpec) -> dict[str, Container]:
    """Return the init containers and containers by name."""
    return {container.name: container for container in spec.all_containers}


def container_requests(container: Container) -> dict[str, RawQuantity]:
    """Return a container's requests, which default to its limits."""
    return container.resources.limits | container.resources.requests


def with_request(container: Container, resource: str, amount: RawQuantity) -> Container:
    """Set a request, and adjust the limit if the pod would otherwise be invalid."""
    resources = container.resources
    limits = container.resources.limits
    must_be_equal = is_extended_resource(resource) or resource.startswith(HUGEPAGES_PREFIX)
    if must_be_equal or parse_quantity(limits.get(resource, amount)) < parse_quantity(amount):
        limits = limits | {resource: amount}
    requests = resources.requests | {resource: amount}
    return replace(container, resources=replace(resources, requests=requests, limits=limits))


def format_requests(requests: Mapping[str, RawQuantity]) -> str:
    """Format requests as `cpu 100m, memory 128Mi`."""
    amounts = [f"{name} {format_quantity(name, requests[name])}" for name in (CPU, MEMORY) if name in requests]
    return ", ".join(amounts) or "no requests"
