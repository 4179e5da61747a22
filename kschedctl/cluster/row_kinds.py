"""Grouping of nodes by allocatable and requested resources, which most nodes share with many others."""

from __future__ import annotations

from typing import Final

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.pod_class import PodClass
from kschedctl.cluster.rows import ImaginedRows
from kschedctl.cluster.state import ClusterState

Ints = npt.NDArray[np.int64]

_LEAST: Final = 4096
_FORESEEN: Final = 32
"""Stop precomputing likely row kinds once there are more distinct pod demands than this."""
_ALLOWED, _COUNT, _NON_ZERO, _REST = 0, 1, slice(2, 4), 4
"""Layout of a content vector: allowed pods, pod count, non-zero requests, then allocatable and requested."""


class RowKinds:
    """Assigns each row a kind number. Rows of one kind have equal allocatable and requested resources.

    When a pod is added to a row, this also numbers the kinds that other recently seen pods would have
    produced there. They are likely to occur soon on similar rows, and plugins can evaluate them in one batch.

    Attributes:
        generation: A token that is replaced whenever the numbers are reassigned.
        count: The number of kinds. Numbers start at 0.
    """

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._restart()

    @classmethod
    def most(cls, nodes: int) -> int:
        """Return the approximate limit on the number of kinds for this many nodes."""
        return max(_LEAST, nodes)

    @classmethod
    def of(cls, cluster: ClusterState) -> RowKinds:
        """Return the cluster's instance, brought up to date."""
        kinds = cluster.extension(cls, cls)
        kinds._catch_up()
        return kinds

    @property
    def _resources(self) -> int:
        """The number of resource columns, including those of pod classes that are not yet tabulated."""
        return int(self._cluster.usage.requested.shape[1])

    def _restart(self) -> None:
        cluster = self._cluster
        self._nodes, self._follower = cluster.nodes, cluster.changes.follow()
        self._requested = _REST + self._resources
        self._demands: dict[bytes, Ints] = {}
        self._forget()

    def _forget(self) -> None:
        self.generation, self.count = object(), 0
        self._number = np.full(self._cluster.nodes.count, -1)
        self._came: dict[int, PodClass] = {}
        """For each unnumbered row whose last change was an added pod, that pod's class."""
        self._number_of: dict[bytes, int] = {}
        width = self._requested + self._resources
        self._contents, self._examples = np.zeros((64, width), np.int64), np.zeros(64, np.int64)

    def _catch_up(self) -> None:
        cluster = self._cluster
        moves = self._follower.news() if self._follower.log is cluster.changes else None
        if moves is None or self._requested != _REST + self._resources:
            self._restart()
            return
        if self.count > self.most(cluster.nodes.count):
            self._forget()
        for move in moves:
            self._number[move.row] = -1
            if move.sign > 0:
                self._came[move.row] = move.pod.pod_class
            else:
                self._came.pop(move.row, None)
        if self._nodes is not cluster.nodes:
            self._number[cluster.nodes.rows_unlike(self._nodes)] = -1
            self._nodes = cluster.nodes

    def numbers(self, rows: Ints) -> Ints:
        """Return the kind numbers of `rows`, int64 (R,), which must not be empty."""
        found = self._number[rows]
        if found[found.argmin()] < 0:
            nodes, usage = self._cluster.nodes, self._cluster.usage
            allocatable, requested = nodes.allocatable, usage.requested
            for at in np.flatnonzero(found < 0).tolist():
                row, content = int(rows[at]), np.empty(self._contents.shape[1], np.int64)
                content[_ALLOWED], content[_COUNT] = nodes.allowed_pods[row], usage.pod_count[row]
                content[_NON_ZERO] = usage.non_zero[row]
                content[_REST : self._requested] = allocatable[row]
                content[self._requested :] = requested[row]
                found[at] = self._number[row] = self._number_of_content(row, content)
        return found

    def rows(self, first: int) -> ImaginedRows:
        """Return one synthetic row for each kind numbered `first` or higher."""
        contents = self._contents[first : self.count]
        return ImaginedRows(
            self._cluster,
            self._examples[first : self.count],
            allowed_pods=contents[:, _ALLOWED],
            allocatable=contents[:, _REST : self._requested],
            requested=contents[:, self._requested :],
            non_zero=contents[:, _NON_ZERO],
            pod_count=contents[:, _COUNT],
        )

    def _number_of_content(self, row: int, content: Ints) -> int:
        came = self._came.pop(row, None)
        number = self._number_of.get(content.tobytes())
        if number is None:
            number = self._enter(row, content)
            if came is not None:
                self._foresee(row, content, came)
        return number

    def _foresee(self, row: int, content: Ints, came: PodClass) -> None:
        """Add the kinds that would result if a recently seen pod had been placed instead of `came`."""
        classes, own = self._cluster.pods.classes, np.zeros_like(content)
        own[_COUNT], own[_NON_ZERO] = 1, classes.non_zero[came.index]
        own[self._requested :] = classes.requests[came.index]
        if len(self._demands) <= _FORESEEN:
            self._demands.setdefault(own.tobytes(), own)
        if len(self._demands) <= _FORESEEN:
            for other in content - own + np.array(list(self._demands.values())):
                if other.tobytes() not in self._number_of:
                    self._enter(row, other)

    def _enter(self, row: int, content: Ints) -> int:
        number = self.count
        if number == len(self._contents):
            self._contents = np.concatenate((self._contents, np.zeros_like(self._contents)))
            self._examples = np.concatenate((self._examples, np.zeros_like(self._examples)))
        self._number_of[content.tobytes()] = number
        self._contents[number], self._examples[number] = content, row
        self.count += 1
        return number
