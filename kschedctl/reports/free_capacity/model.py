"""Per-node capacity data in reports."""

from __future__ import annotations

from typing import Annotated, Literal, TypeAlias

from kschedctl.objects.reporting.report_object import ReportObject, doc


class NodeRoom(ReportObject, frozen=True, kw_only=True):
    """A node's allocatable and requests: cpu in millicores, memory in bytes, others as counts."""

    name: Annotated[str, doc("Name of the node.")]
    zone: Annotated[str | None, doc("Its zone, if labeled.")]
    pool: Annotated[str | None, doc("Its node pool, or else its instance type, if labeled.")]
    rack: Annotated[str | None, doc("Its rack, from cloud provider labels, if any.")]
    closed: Annotated[
        Literal["cordoned", "not ready"] | None, doc("Why it is unschedulable at the end. Null if it is schedulable.")
    ]
    allocatable: Annotated[dict[str, int], doc("Allocatable by resource.")]
    before: Annotated[
        dict[str, int] | None,
        doc("Requests before the simulation. Null for a new node, or if the command changes nothing."),
    ]
    after: Annotated[dict[str, int] | None, doc("Requests at the end. Null if the node was removed.")]
    largest: Annotated[list[str], doc("The pods with the largest requests at the end, as namespace/name.")]

    @property
    def is_open(self) -> bool:
        """Whether the node exists and is schedulable at the end."""
        return self.after is not None and self.closed is None

    def free(self, resource: str) -> int:
        """Return the final free amount, or 0 if the node is overcommitted or removed."""
        return max(0, self.allocatable.get(resource, 0) - (self.after or self.allocatable).get(resource, 0))

    def share(self, resource: str) -> float | None:
        """Return the final utilization, or None if the node lacks the resource or was removed."""
        allocatable = self.allocatable.get(resource, 0)
        return None if self.after is None or allocatable <= 0 else self.after.get(resource, 0) / allocatable

    def share_before(self, resource: str) -> float | None:
        """Return the initial utilization, or None if the node lacks the resource or is new."""
        allocatable = self.allocatable.get(resource, 0)
        return None if self.before is None or allocatable <= 0 else self.before.get(resource, 0) / allocatable


NodeCapacitiesField: TypeAlias = Annotated[
    list[NodeRoom], doc("Each node's allocatable and requests, removed nodes last. Omitted with -q.")
]
