"""Filter results over many nodes: the first failure, as kube-scheduler reports it, and all failures."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.cluster.bounded_cache import array_bytes
from kschedctl.cluster.rows import Rows
from kschedctl.framework.plugin import AnyPlugin
from kschedctl.framework.status import Code, Detail, Status
from kschedctl.framework.verdicts import Codes, Mask, Verdicts


class FilterPhase:
    """The merged verdicts of all filters over R rows, along with each filter's own verdicts.

    Attributes:
        rows: The rows.
        codes: uint8 (R,), the code of the first failing plugin in profile order, or 0.
        verdicts: The plugins that rejected any row, in profile order, with their verdicts.
        among: bool (R,), the rows that were evaluated.
    """

    def __init__(self, rows: Rows, among: Mask) -> None:
        self.rows = rows
        self.codes: Codes = np.zeros(len(rows), np.uint8)
        self.verdicts: list[tuple[AnyPlugin, Verdicts]] = []
        self.among = among
        self._first = np.full(len(rows), -1, np.int16)
        self._for_rivals: RefusalsForRivals | None = None
        self._has_errors: bool | None = None
        self._rejecting: set[str] | None = None

    def merge(self, plugin: AnyPlugin, verdicts: Verdicts, alive: Mask) -> None:
        """Add the next plugin's verdicts, and clear the rows that it rejects from `alive`."""
        assert verdicts.codes is not None
        hit = alive & (verdicts.codes != 0)
        self._first[hit] = len(self.verdicts)
        np.putmask(self.codes, hit, verdicts.codes)
        self.verdicts.append((plugin, verdicts))
        alive ^= hit
        self._has_errors = self._rejecting = None

    def refuse_for_rivals(self, refusals: RefusalsForRivals) -> None:
        """Override the status of rows that fail once their nominated pods are added."""
        self._for_rivals = refusals
        self.codes[refusals.rows] = refusals.filters.codes[refusals.at]
        self._has_errors = self._rejecting = None

    @property
    def has_errors(self) -> bool:
        """Whether any row has a filter error. Cached, because equivalent pods share this object."""
        if self._has_errors is None:
            self._has_errors = bytes([Code.ERROR]) in self.codes.tobytes()
        return self._has_errors

    def first_rejections(self) -> Iterator[tuple[AnyPlugin, Mask]]:
        """Yield each plugin with the rows that it rejects first, bool (R,), ignoring nominated pods."""
        for place, (plugin, _) in enumerate(self.verdicts):
            rejected = self._first == place
            if rejected.any():
                yield plugin, rejected

    @property
    def nbytes(self) -> int:
        """The size of its arrays."""
        verdicts = [(found.codes, found.reasons) for _, found in self.verdicts]
        own = array_bytes(self.codes, self.among, self._first, verdicts)
        return own if self._for_rivals is None else own + self._for_rivals.filters.nbytes

    @property
    def feasible(self) -> Mask:
        """The rows that were evaluated and passed, bool (R,)."""
        return np.asarray((self.codes == 0) & self.among)

    def status_of(self, row: int) -> Status | None:
        """Return a row's status from the first failing plugin, as kube-scheduler does, or None if it passes."""
        if self._for_rivals is not None and row in self._for_rivals.place_of:
            return self._for_rivals.filters.status_of(self._for_rivals.place_of[row])
        first = int(self._first[row])
        if first < 0:
            return None
        plugin, verdicts = self.verdicts[first]
        return Status(Code(int(self.codes[row])), verdicts.reasons_of(row), plugin.name)

    def failures_of(self, row: int) -> tuple[Status, ...]:
        """Return all rejections of a row, in profile order. Complete only if filters ran with `every`."""
        own = tuple(
            Status(Code(v.codes.item(row)), v.reasons_of(row), plugin.name)
            for plugin, v in self.verdicts
            if v.codes is not None and v.codes.item(row)
        )
        if own or self._for_rivals is None or row not in self._for_rivals.place_of:
            return own
        status = self.status_of(row)
        return () if status is None else (status,)

    def details_of(self, row: int, states: Mapping[str, Any]) -> tuple[Detail, ...]:
        """Return the objects and numbers behind every rejection of one row, from the states of PreFilter by plugin."""
        own = tuple(
            detail
            for plugin, verdicts in self.verdicts
            if verdicts.codes is not None and verdicts.codes[row]
            for detail in self._details(plugin, verdicts, states, np.array([row]))[0]
        )
        return own or (() if self._for_rivals is None else self._for_rivals.details_of(row, states))

    def _details(
        self, plugin: AnyPlugin, verdicts: Verdicts, states: Mapping[str, Any], index: npt.NDArray[np.int64]
    ) -> list[tuple[Detail, ...]]:
        """Return details for the rows at `index`, int64 (k,). A plugin without state has only its error text."""
        if plugin.name in states:
            return plugin.details_of(states[plugin.name], self.rows, index)
        reasons = [verdicts.reasons_of(row) for row in index.tolist()]
        return [tuple(Detail(plugin.name, text, text, text) for text in texts) for texts in reasons]

    def alike(self) -> list[bytes]:
        """Return a key for each row. Rows with equal keys have equal statuses and failures."""
        columns: list[npt.NDArray[np.generic]] = [self._first.astype("<i2").view(np.uint8).reshape(-1, 2)]
        apart = np.zeros(len(self.rows), np.int64)  # rows with their own text
        if self._for_rivals is not None:
            apart[self._for_rivals.rows] = 1
        for _, verdicts in self.verdicts:
            if verdicts.codes is not None:
                columns.append(verdicts.codes)
            for mask, reason in verdicts.reasons:
                columns.append(mask)
                if not isinstance(reason, str):
                    apart[mask] = 1
        own = np.where(apart, np.arange(1, len(apart) + 1), 0)
        table = np.column_stack([*columns, own.astype("<i8").view(np.uint8).reshape(-1, 8)]).astype(np.uint8)
        return list(np.ascontiguousarray(table).view(f"V{table.shape[1]}").ravel().tolist())

    def details_by_plugin(
        self, rows: Mask, states: Mapping[str, Any]
    ) -> dict[str, dict[int, tuple[Detail, ...]]]:
        """Return rejection details by plugin name and row, for `rows`, bool (R,).

        Rows with equal details share one tuple. Rows rejected only because of nominated pods are omitted.
        """
        found = {}
        for plugin, verdicts in self.verdicts:
            if verdicts.codes is not None:
                index = np.flatnonzero((verdicts.codes != 0) & rows)
                details = self._details(plugin, verdicts, states, index)
                found[plugin.name] = dict(zip(index.tolist(), details, strict=True))
        return found

    def rejecting(self, rows: Mask) -> set[str]:
        """Return the plugins that are the first to reject any of `rows`, bool (R,)."""
        whole = bool(rows.all())
        if whole and self._rejecting is not None:
            return self._rejecting
        plain, crowded = self._apart(rows)
        firsts = set(self._first[plain].tolist()) - {-1}
        found = {self.verdicts[first][0].name for first in firsts}
        if self._for_rivals is not None:
            found |= self._for_rivals.filters.rejecting(crowded)
        if whole:
            self._rejecting = found
        return found

    def histogram(self, rows: Mask) -> dict[str, int]:
        """Count the failed `rows`, bool (R,), by reason, using only the first failing plugin."""
        plain, crowded = self._apart(rows)
        counts = {} if self._for_rivals is None else self._for_rivals.filters.histogram(crowded)
        for position, (_, verdicts) in enumerate(self.verdicts):
            mine = plain & (self._first == position)
            for mask, reason in verdicts.reasons:
                hit = mask & mine
                if isinstance(reason, str):
                    if found := int(np.count_nonzero(hit)):
                        counts[reason] = counts.get(reason, 0) + found
                    continue
                for row in np.flatnonzero(hit).tolist():
                    made = reason(row)
                    counts[made] = counts.get(made, 0) + 1
        return counts

    def _apart(self, rows: Mask) -> tuple[Mask, Mask]:
        """Split `rows` into a mask of those with their own status and a mask into the nominated-pod pass."""
        if self._for_rivals is None:
            return rows, np.zeros(0, bool)
        plain, crowded = rows.copy(), np.zeros(len(self._for_rivals.filters.codes), bool)
        plain[self._for_rivals.rows] = False
        crowded[self._for_rivals.at] = rows[self._for_rivals.rows]
        return plain, crowded

    def error_of(self, row: int) -> str | None:
        """Return the message with which a row's error fails the cycle, or None if it has no error."""
        if self.codes[row] != Code.ERROR:
            return None
        status = self.status_of(row)
        assert status is not None
        return f'running "{status.plugin}" filter plugin: {status.message}'


class RefusalsForRivals(Struct, frozen=True, dict=True):
    """Rows that reject a pod once their nominated pods (rivals) are added.

    Attributes:
        rows: int64 (k,), the rejected rows.
        filters: The verdicts for all rows that have rivals, with the rivals added.
        at: int64 (k,), the positions of the rejected rows in `filters`.
        rivals: int64 (depth, rows with rivals), the rivals' ids, padded with -1.
    """

    rows: npt.NDArray[np.int64]
    filters: FilterPhase
    at: npt.NDArray[np.int64]
    rivals: npt.NDArray[np.int64]

    @cached_property
    def place_of(self) -> dict[int, int]:
        """Each rejected row's index in `filters`."""
        return dict(zip(self.rows.tolist(), self.at.tolist(), strict=True))

    def details_of(self, row: int, states: Mapping[str, Any]) -> tuple[Detail, ...]:
        """Return a row's details, naming the nominated pods because the figures include them."""
        place = self.place_of.get(row)
        if place is None:
            return ()
        records = self.filters.rows.cluster.pods.records
        pods = [records[pod] for pod in self.rivals[:, place].tolist() if pod >= 0]
        names, noun = " and ".join(pod.full_name for pod in pods), "pods" if pods[1:] else "pod"
        return tuple(
            Detail(detail.plugin, detail.reason, text, text, cause=detail.cause)
            for detail in self.filters.details_of(place, states)
            for text in [f"{detail.text} (counting nominated {noun} {names})"]
        )
