"""Preemption results: candidates and their victims, the chosen node, and why other nodes failed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cached_property

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.bounded_cache import array_bytes
from kschedctl.control_plane.scheduler.framework.status import Code, Status


class Candidate(Struct, frozen=True):
    """A node on which preemption would let the pod fit.

    Attributes:
        row: The node.
        victims: Ids of the pods to evict, most important first. An extender may list a pod more than once.
        num_pdb_violations: The number of victims that violate a PodDisruptionBudget.
        violating_victims: The ids of those victims.
    """

    row: int
    victims: tuple[int, ...]
    num_pdb_violations: int
    violating_victims: frozenset[int] = frozenset()

    @property
    def unique_victims(self) -> tuple[int, ...]:
        """The victims without duplicates."""
        return tuple(dict.fromkeys(self.victims))


class Candidates(Mapping[int, Candidate]):
    """Candidates by node row, stored as columns. `Candidate` objects are built on access.

    Attributes:
        rows: int64 (C,), the nodes, in the order they were tried.
        victim_offsets: int64 (C + 1,), each node's offset into `victims`. Every node has at least one victim.
        victims: int64 (V,), ids of the pods to evict, most important first within each node.
        violates_pdb: bool (V,), whether each victim violates a PodDisruptionBudget.
        extender_violations: int64 (C,), violation counts reported by an extender, or None to count `violates_pdb`.
    """

    def __init__(
        self,
        rows: Ints,
        victim_offsets: Ints,
        victims: Ints,
        violates_pdb: Mask,
        extender_violations: Ints | None = None,
    ) -> None:
        self.rows = rows
        self.victim_offsets = victim_offsets
        self.victims = victims
        self.violates_pdb = violates_pdb
        self.extender_violations = extender_violations

    @classmethod
    def empty(cls) -> Candidates:
        """Return an empty set of candidates."""
        no_ids = np.zeros(0, np.int64)
        return cls(no_ids, np.zeros(1, np.int64), no_ids, np.zeros(0, bool))

    @property
    def num_pdb_violations(self) -> Ints:
        """int64 (C,): the number of PDB violations on each node."""
        if self.extender_violations is not None:
            return self.extender_violations
        return self.sum_by_node(self.violates_pdb.astype(np.int64))

    def sum_by_node(self, victim_values: Ints) -> Ints:
        """Return the sums over the victims of each candidate: int64 (V,) -> (C,)."""
        return np.add.reduceat(victim_values, self.victim_offsets[:-1]) if len(self.rows) else np.zeros(0, np.int64)

    def first(self, count: int) -> Candidates:
        """Return the first `count` candidates."""
        victim_end = int(self.victim_offsets[min(count, len(self))])
        rows = self.rows[:count]
        offsets = self.victim_offsets[: count + 1]
        pdb_violations = None if self.extender_violations is None else self.extender_violations[:count]
        return Candidates(rows, offsets, self.victims[:victim_end], self.violates_pdb[:victim_end], pdb_violations)

    def on_rows(self, rows: Ints) -> Candidates:
        """Return the candidates on `rows`, int64 (R,), in that order."""
        position_by_row = np.full(max(int(rows.max(initial=-1)), int(self.rows.max(initial=-1))) + 1, -1, np.int64)
        position_by_row[self.rows] = np.arange(len(self.rows))
        positions = position_by_row[rows]
        return self.take(positions[positions >= 0])

    def take(self, positions: Ints) -> Candidates:
        """Return the candidates at `positions`, int64 (k,), in that order."""
        first_victims = self.victim_offsets[positions]
        victim_counts = self.victim_offsets[positions + 1] - first_victims
        offsets = np.zeros(len(positions) + 1, np.int64)
        victim_counts.cumsum(out=offsets[1:])
        victims = np.arange(offsets[-1]) + (first_victims - offsets[:-1]).repeat(victim_counts)
        violations = None if self.extender_violations is None else self.extender_violations[positions]
        return Candidates(self.rows[positions], offsets, self.victims[victims], self.violates_pdb[victims], violations)

    def with_rows(self, rows: Ints, new_candidates: Candidates) -> Candidates:
        """Replace the candidates on `rows`, int64 (R,), with `new_candidates`.

        Neither side may have `extender_violations` counts.
        """
        kept = self.take(np.flatnonzero(~np.isin(self.rows, rows)))
        return Candidates(
            np.append(kept.rows, new_candidates.rows),
            np.append(kept.victim_offsets, kept.victim_offsets[-1] + new_candidates.victim_offsets[1:]),
            np.append(kept.victims, new_candidates.victims),
            np.append(kept.violates_pdb, new_candidates.violates_pdb),
        )

    @property
    def nbytes(self) -> int:
        """The size of its arrays."""
        return array_bytes(self.rows, self.victim_offsets, self.victims, self.violates_pdb, self.extender_violations)

    @cached_property
    def _position_by_row(self) -> dict[int, int]:
        return dict(zip(self.rows.tolist(), range(len(self.rows)), strict=True))

    def __getitem__(self, row: int) -> Candidate:
        position = self._position_by_row[row]
        victim_slice = slice(int(self.victim_offsets[position]), int(self.victim_offsets[position + 1]))
        violating_victims = frozenset(self.victims[victim_slice][self.violates_pdb[victim_slice]].tolist())
        pdb_violations = (
            len(violating_victims) if self.extender_violations is None else int(self.extender_violations[position])
        )
        return Candidate(row, tuple(self.victims[victim_slice].tolist()), pdb_violations, violating_victims)

    def __iter__(self) -> Iterator[int]:
        return iter(self._position_by_row)

    def __len__(self) -> int:
        return len(self.rows)


class SameStatus(Mapping[int, Status]):
    """One status for many rows, int64 (k,). They are indexed only if a report reads them."""

    def __init__(self, rows: Ints, status: Status) -> None:
        self._rows = rows
        self._status = status

    @cached_property
    def _by_row(self) -> dict[int, Status]:
        return dict.fromkeys(self._rows.tolist(), self._status)

    def __getitem__(self, row: int) -> Status:
        return self._by_row[row]

    def __iter__(self) -> Iterator[int]:
        return iter(self._by_row)

    def __len__(self) -> int:
        return len(self._rows)


class DryRunResult(Struct, frozen=True):
    """The result of a dry run: the candidates, and the rejection or error status of each other row."""

    candidates: Candidates
    failed: dict[int, Status]

    @property
    def errors(self) -> dict[int, str]:
        """The error message for each row that could not be evaluated."""
        error_code = Code.ERROR
        return {row: status.message for row, status in self.failed.items() if status.code is error_code}


class PreemptionResult(Struct, frozen=True):
    """The result of DefaultPreemption for one pod.

    Attributes:
        eligible: Whether the pod was eligible to preempt.
        candidates: Candidates by node row, in the order they were tried.
        failed: The status of each potential node that is not a candidate.
        eliminated_by: The criterion that eliminated each losing candidate, by row.
        best_rows: The rows tied for best. kube-scheduler picks one at random.
        nominated: One of those: the first by name, unless ties are random. None if there is no candidate.
        message: The PostFilter message without its prefix. Empty if a node was chosen.
        error: Whether `message` is an error.
        keeps_nomination: Whether the pod keeps its previous nomination even though nodes were tried.
    """

    eligible: bool
    candidates: Mapping[int, Candidate] = field(default_factory=dict)
    failed: Mapping[int, Status] = field(default_factory=dict)
    eliminated_by: Mapping[int, str] = field(default_factory=dict)
    best_rows: tuple[int, ...] = ()
    nominated: int | None = None
    message: str = ""
    error: bool = False
    keeps_nomination: bool = False
