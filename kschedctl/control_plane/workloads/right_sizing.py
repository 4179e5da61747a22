"""The record of a right-sizing: the patches that it made, and the entries that need a second look."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from msgspec import Struct

from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.errors import Place
from kschedctl.objects.patches.json_patch import Operation

RemarkReason = Literal["unmatched", "other-cluster", "no-recommendation", "duplicate", "not-patchable", "stale"]


class EntryRemark(Struct, frozen=True):
    """A recommendation that was skipped, or that was applied although it is stale.

    Attributes:
        workload: The workload that it names.
        container: The container, or empty if it is about the whole workload.
        reason: The kind of remark.
        text: The reason as a clause.
        raises_requests: Whether running pods would request more if it had not been skipped.
    """

    workload: WorkloadKey
    container: str
    reason: RemarkReason
    text: str
    raises_requests: bool = False

    @property
    def title(self) -> str:
        """The workload and the container."""
        return f"{self.workload.in_words} ({self.container})" if self.container else self.workload.in_words


class RightSizing(Struct):
    """The outcome of one `RightSize` change.

    Attributes:
        patches: The JSON Patch of each workload that changed.
        remarks: The entries that were skipped or are stale.
        matched: How many containers have a usable recommendation, including those that already follow it.
        autoscaled: The workloads with a lower request for which KRR has seen an HPA's utilization target.
    """

    patches: dict[WorkloadKey, Sequence[Operation]] = {}
    remarks: list[EntryRemark] = []
    matched: int = 0
    autoscaled: list[WorkloadKey] = []


class ResizeRemark(Struct, frozen=True):
    """A container for which a file of changes has outdated amounts, or only a position among several.

    Attributes:
        workload: The object that has it.
        container: Its name.
        difference: What has changed since the file was saved, as a clause. Empty if the file only lacks its name.
        place: The entry in that file.
    """

    workload: WorkloadKey
    container: str
    difference: str
    place: Place | None
