"""Preemption results: candidates and their victims, the chosen node, and why other nodes failed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cached_property

import numpy as np
import numpy.typing as npt
from msgspec import Struct, field

from kschedctl.cluster.bounded_cache import array_bytes
from kschedctl.framework.status import Code, Status


class Candidate(Struct, frozen=True):
    """A node on which preemption would let the pod fit.

    Attributes:
        row: The node.
        victims: Ids of the pods to evict, most important first. An extender may list a pod more than once.
        violations: The number of victims that violate a PodDisruptionBudget.
        breaking: The ids of those victims.
    """

    row: int
    victims: tuple[int, ...]
    violations: int
    breaking: frozenset[int] = frozenset()

    @property
    def evicted(self) -> tuple[int, ...]:
        """The victims without duplicates."""
        return tuple(dict.fromkeys(self.victims))


class Candidates(Mapping[int, Candidate]):
    """Candidates by node row, stored as columns. `Candidate` objects are built on access.

    Attributes:
        rows: int64 (C,), the nodes, in the order they were tried.
        bounds: int64 (C + 1,), each node's offset into `victims`. Every node has at least one victim.
        victims: int64 (V,), ids of the pods to evict, most important first within each node.
        breaking: bool (V,), whether each victim violates a PodDisruptionBudget.
        stated: int64 (C,), violation counts reported by an extender, or None to count `breaking`.
    """

    def __init__(
        self,
        rows: npt.NDArray[np.int64],
        bounds: npt.NDArray[np.int64],
        victims: npt.NDArray[np.int64],
        breaking: npt.NDArray[np.bool_],
        stated: npt.NDArray[np.int64] | None = None,
    ) -> None:
        self.rows = rows
        self.bounds = bounds
        self.victims = victims
        self.breaking = breaking
        self.stated = stated

    @classmethod
    def none(cls) -> Candidates:
        """Return an empty set of candidates."""
        nothing = np.zeros(0, np.int64)
        return cls(nothing, np.zeros(1, np.int64), nothing, np.zeros(0, bool))

    @property
    def violations(self) -> npt.NDArray[np.int64]:
        """int64 (C,): the number of PDB violations on each node."""
        return self.stated if self.stated is not None else self.total(self.breaking.astype(np.int64))

    def total(self, values: npt.NDArray[np.int64]) -> npt.NDArray[np.int64]:
        """Return the sums over the victims of each candidate: int64 (V,) -> (C,)."""
        return np.add.reduceat(values, self.bounds[:-1]) if len(self.rows) else np.zeros(0, np.int64)

    def first(self, count: int) -> Candidates:
        """Return the first `count` candidates."""
        end = int(self.bounds[min(count, len(self))])
        rows, bounds = self.rows[:count], self.bounds[: count + 1]
        stated = None if self.stated is None else self.stated[:count]
        return Candidates(rows, bounds, self.victims[:end], self.breaking[:end], stated)

    def among(self, rows: npt.NDArray[np.int64]) -> Candidates:
        """Return the candidates on `rows`, int64 (R,), in that order."""
        at = np.full(max(int(rows.max(initial=-1)), int(self.rows.max(initial=-1))) + 1, -1, np.int64)
        at[self.rows] = np.arange(len(self.rows))
        chosen = at[rows]
        chosen = chosen[chosen >= 0]
        sizes = np.diff(self.bounds)[chosen]
        bounds = np.append(0, np.cumsum(sizes))
        victims = np.arange(bounds[-1]) + np.repeat(self.bounds[chosen] - bounds[:-1], sizes)
        stated = None if self.stated is None else self.stated[chosen]
        return Candidates(self.rows[chosen], bounds, self.victims[victims], self.breaking[victims], stated)

    def with_rows(self, rows: npt.NDArray[np.int64], others: Candidates) -> Candidates:
        """Replace the candidates on `rows`, int64 (R,), with `others`. Neither side may have `stated` counts."""
        kept = self.among(self.rows[~np.isin(self.rows, rows)])
        return Candidates(
            np.append(kept.rows, others.rows),
            np.append(kept.bounds, kept.bounds[-1] + others.bounds[1:]),
            np.append(kept.victims, others.victims),
            np.append(kept.breaking, others.breaking),
        )

    @property
    def nbytes(self) -> int:
        """The size of its arrays."""
        return array_bytes(self.rows, self.bounds, self.victims, self.breaking, self.stated)

    @cached_property
    def _place(self) -> dict[int, int]:
        return dict(zip(self.rows.tolist(), range(len(self.rows)), strict=True))

    def __getitem__(self, row: int) -> Candidate:
        at = self._place[row]
        span = slice(int(self.bounds[at]), int(self.bounds[at + 1]))
        breaking = frozenset(self.victims[span][self.breaking[span]].tolist())
        violations = len(breaking) if self.stated is None else int(self.stated[at])
        return Candidate(row, tuple(self.victims[span].tolist()), violations, breaking)

    def __iter__(self) -> Iterator[int]:
        return iter(self._place)

    def __len__(self) -> int:
        return len(self.rows)


class DryRun(Struct, frozen=True):
    """The result of a dry run: the candidates, and the rejection or error status of each other row."""

    candidates: Candidates
    failed: dict[int, Status]

    @property
    def errors(self) -> dict[int, str]:
        """The error message for each row that could not be evaluated."""
        error = Code.ERROR
        return {row: status.message for row, status in self.failed.items() if status.code is error}


class PreemptionResult(Struct, frozen=True):
    """The result of DefaultPreemption for one pod.

    Attributes:
        eligible: Whether the pod was eligible to preempt.
        candidates: Candidates by node row, in the order they were tried.
        failed: The status of each potential node that is not a candidate.
        criteria: The criterion that eliminated each losing candidate, by row.
        chosen: The rows tied for best. kube-scheduler picks one at random.
        nominated: The first chosen row by name, or None if there is no candidate.
        message: The PostFilter message without its prefix. Empty if a node was chosen.
        error: Whether `message` is an error.
        keeps_nomination: Whether the pod keeps its previous nomination even though nodes were tried.
    """

    eligible: bool
    candidates: Mapping[int, Candidate] = field(default_factory=dict)
    failed: Mapping[int, Status] = field(default_factory=dict)
    criteria: Mapping[int, str] = field(default_factory=dict)
    chosen: tuple[int, ...] = ()
    nominated: int | None = None
    message: str = ""
    error: bool = False
    keeps_nomination: bool = False
