"""What the reports of `plan` and `plan --shrink` have in common, so that they can share their wording."""

from __future__ import annotations

from typing import Protocol

from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.plan.safety import PlanSafety
from kschedctl.reports.wording.set_aside import SetAside


class AnyPlan(Protocol):
    """A plan that adds, replaces or removes nodes."""

    @property
    def cluster(self) -> ClusterSummary:
        """The cluster."""

    @property
    def is_found(self) -> bool:
        """Whether a plan was found."""

    @property
    def headroom(self) -> list[str]:
        """The resources that stay free on every node."""

    @property
    def survives(self) -> dict[str, int]:
        """How many nodes and zones may fail at once."""

    @property
    def fail_mode(self) -> str:
        """What is assumed about a node that fails."""

    @property
    def failed(self) -> list[str]:
        """The first nodes or zones whose failure is not survived."""

    @property
    def safety(self) -> PlanSafety:
        """What the plan keeps of today's safety."""

    @property
    def set_aside(self) -> SetAside:
        """The pods that the plan leaves out."""

    @property
    def grown_share(self) -> float | None:
        """The share of the requests that `--grow` applies to."""

    @property
    def rooms(self) -> list[NodeRoom]:
        """The capacity of each node."""
