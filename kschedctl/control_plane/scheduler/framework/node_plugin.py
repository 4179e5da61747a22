"""A simple plugin base class that evaluates one node at a time."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
import numpy.typing as npt

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.resource_index import ResourceIndex
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PreFilterResult, PreScoreResult, Scores
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.objects.node import Node


class Never(str):
    """A rejection reason that preemption cannot resolve (UnschedulableAndUnresolvable)."""

    __slots__ = ()


class NodeInfo:
    """A plugin's view of one real or hypothetical node. The `node` attribute is the Node object."""

    def __init__(self, rows: Rows, row: int) -> None:
        self._rows = rows
        self._row = row
        self.node: Node = rows.node(row)

    @property
    def name(self) -> str:
        """The node name."""
        return self.node.name

    @property
    def labels(self) -> Mapping[str, str]:
        """The node labels."""
        return self.node.metadata.labels

    @property
    def pods(self) -> list[AdmittedPod]:
        """The pods on the node, in the scheduler's list order."""
        pod_records = self._rows.cluster.pods.records
        return [pod_records[pod].pod for pod in self._rows.pods(self._row)]

    def allocatable(self, resource: str) -> int:
        """Return the allocatable amount (millicores for cpu, whole units otherwise), or 0 if there is none."""
        if resource == "pods":
            return int(self._rows.allowed_pods[self._row])
        return self._resource_amount(self._rows.allocatable, resource)

    def requested(self, resource: str) -> int:
        """Return the total requests of the node's pods, in the same units as `allocatable`."""
        if resource == "pods":
            return int(self._rows.pod_count[self._row])
        return self._resource_amount(self._rows.requested, resource)

    def free(self, resource: str) -> int:
        """Return allocatable minus requested."""
        return self.allocatable(resource) - self.requested(resource)

    def _resource_amount(self, column: npt.NDArray[np.int64], resource: str) -> int:
        resource_index: ResourceIndex = self._rows.cluster.resources
        resource_column = resource_index.find(resource)
        if resource_column is None or resource_column >= column.shape[1]:
            return 0
        return int(column[self._row, resource_column])


class NodePlugin(Plugin[PodRecord, PodRecord]):
    """Base class for plugins that evaluate one node at a time. Override `filter_node`, `score_node`, or both.

    Results may depend on the pod, the node and the node's pods. List the `filter` and `score` extension
    points in the spec as needed. `preFilter` and `preScore` are not required.
    """

    def filter_node(self, pod: AdmittedPod, node: NodeInfo) -> str | None:
        """Return the reason for rejecting the node, as it should appear in the event, or None to accept it.

        Return `Never("...")` if preemption cannot resolve the rejection.
        """
        return None

    def score_node(self, pod: AdmittedPod, node: NodeInfo) -> int:
        """Return the node's score. It must be between 0 and 100 unless the plugin overrides `normalize`."""
        return 0

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[PodRecord]:
        """Use the pod as the filter state."""
        return PreFilterResult(pod)

    def pre_score(
        self, pod: PodRecord, cluster: ClusterState, feasible: npt.NDArray[np.int64]
    ) -> PreScoreResult[PodRecord]:
        """Use the pod as the score state."""
        return PreScoreResult(pod)

    def filter(self, state: PodRecord, rows: Rows) -> Verdicts:
        """Call `filter_node` for each wanted row."""
        reason_by_row: dict[int, str] = {}
        for row in range(len(rows)) if rows.wanted is None else np.flatnonzero(rows.wanted).tolist():
            if (reason := self.filter_node(state.pod, NodeInfo(rows, row))) is not None:
                reason_by_row[row] = reason
        if not reason_by_row:
            return Verdicts(None)
        codes = np.zeros(len(rows), np.uint8)
        mask_by_reason: dict[str, Mask] = {}
        for row, reason in reason_by_row.items():
            codes[row] = Code.UNRESOLVABLE if isinstance(reason, Never) else Code.UNSCHEDULABLE
            mask_by_reason.setdefault(str(reason), np.zeros(len(rows), bool))[row] = True
        return Verdicts(codes, tuple((reason_mask, reason) for reason, reason_mask in mask_by_reason.items()))

    def score(self, state: PodRecord, rows: Rows) -> Scores:
        """Call `score_node` for each row."""
        scores = (self.score_node(state.pod, NodeInfo(rows, row)) for row in range(len(rows)))
        return np.fromiter(scores, np.int64, len(rows))
