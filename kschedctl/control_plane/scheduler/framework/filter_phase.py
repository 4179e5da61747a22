"""Filter results over many nodes: the first failure, as kube-scheduler reports it, and all failures."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Column, Ints, Mask, group_by_values
from kschedctl.control_plane.scheduler.cache.bounded_cache import array_bytes
from kschedctl.control_plane.scheduler.cache.node_labels import encode_label_values
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.status import Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import Codes, Verdicts


class FilterPhase:
    """The merged verdicts of all filters over R rows, along with each filter's own verdicts.

    Attributes:
        rows: The rows.
        codes: uint8 (R,), the code of the first failing plugin in profile order, or 0.
        verdicts: The plugins that rejected any row, in profile order, with their verdicts.
        evaluated: bool (R,), the rows that were evaluated.
        has_every_failure: Whether every filter has judged every one of them, even after another had rejected it.
    """

    def __init__(self, rows: Rows, evaluated: Mask) -> None:
        self.rows = rows
        self.codes: Codes = np.zeros(len(rows), np.uint8)
        self.verdicts: list[tuple[AnyPlugin, Verdicts]] = []
        self.evaluated = evaluated
        self.has_every_failure = False
        self._first_failing_plugin = np.full(len(rows), -1, np.int16)
        self._nominated_rejections: NominatedPodRejections | None = None
        self._has_errors: bool | None = None
        self._rejecting_plugins: set[str] | None = None

    def merge(self, plugin: AnyPlugin, verdicts: Verdicts, undecided_rows: Mask) -> None:
        """Add the next plugin's verdicts, and clear the rows that it rejects from `undecided_rows`."""
        assert verdicts.codes is not None
        rejected_rows = undecided_rows & (verdicts.codes != 0)
        self._first_failing_plugin[rejected_rows] = len(self.verdicts)
        np.putmask(self.codes, rejected_rows, verdicts.codes)
        self.verdicts.append((plugin, verdicts))
        undecided_rows ^= rejected_rows
        self._has_errors = self._rejecting_plugins = None

    def apply_nominated_rejections(self, rejections: NominatedPodRejections) -> None:
        """Override the status of rows that fail once their nominated pods are added."""
        self._nominated_rejections = rejections
        self.codes[rejections.rows] = rejections.filters.codes[rejections.positions]
        self._has_errors = self._rejecting_plugins = None

    @property
    def has_errors(self) -> bool:
        """Whether any row has a filter error. Cached, because equivalent pods share this object."""
        if self._has_errors is None:
            self._has_errors = bytes([Code.ERROR]) in self.codes.tobytes()
        return self._has_errors

    def first_rejections(self) -> Iterator[tuple[AnyPlugin, Mask]]:
        """Yield each plugin with the rows that it rejects first, bool (R,), ignoring nominated pods."""
        for position, (plugin, _) in enumerate(self.verdicts):
            rejected_rows = self._first_failing_plugin == position
            if rejected_rows.any():
                yield plugin, rejected_rows

    @property
    def nbytes(self) -> int:
        """The size of its arrays."""
        verdicts = [(plugin_verdicts.codes, plugin_verdicts.reasons) for _, plugin_verdicts in self.verdicts]
        own_bytes = array_bytes(self.codes, self.evaluated, self._first_failing_plugin, verdicts)
        nominated = self._nominated_rejections
        return own_bytes if nominated is None else own_bytes + nominated.filters.nbytes

    @property
    def feasible(self) -> Mask:
        """The rows that were evaluated and passed, bool (R,)."""
        return np.asarray((self.codes == 0) & self.evaluated)

    def row_status(self, row: int) -> Status | None:
        """Return a row's status from the first failing plugin, as kube-scheduler does, or None if it passes."""
        if self._nominated_rejections is not None and row in self._nominated_rejections.position_by_row:
            return self._nominated_rejections.filters.row_status(self._nominated_rejections.position_by_row[row])
        first_plugin_position = int(self._first_failing_plugin[row])
        if first_plugin_position < 0:
            return None
        plugin, verdicts = self.verdicts[first_plugin_position]
        return Status(Code(int(self.codes[row])), verdicts.reasons_of(row), plugin.name)

    def row_failures(self, row: int) -> tuple[Status, ...]:
        """Return all rejections of a row, in profile order. Complete only if filters ran with `every`."""
        failure_statuses = tuple(
            Status(Code(verdicts.codes.item(row)), verdicts.reasons_of(row), plugin.name)
            for plugin, verdicts in self.verdicts
            if verdicts.codes is not None and verdicts.codes.item(row)
        )
        nominated = self._nominated_rejections
        if failure_statuses or nominated is None or row not in nominated.position_by_row:
            return failure_statuses
        status = self.row_status(row)
        return () if status is None else (status,)

    def row_details(self, row: int, plugin_states: Mapping[str, Any]) -> tuple[Detail, ...]:
        """Return the objects and numbers behind every rejection of one row, from the states of PreFilter by plugin."""
        details = tuple(
            detail
            for plugin, verdicts in self.verdicts
            if verdicts.codes is not None and verdicts.codes[row]
            for detail in self._plugin_details(plugin, verdicts, plugin_states, np.array([row]))[0]
        )
        nominated = self._nominated_rejections
        return details if details or nominated is None else nominated.row_details(row, plugin_states)

    def _plugin_details(
        self,
        plugin: AnyPlugin,
        verdicts: Verdicts,
        plugin_states: Mapping[str, Any],
        row_indexes: Ints,
    ) -> list[tuple[Detail, ...]]:
        """Return details for the rows at `row_indexes`, int64 (k,). A plugin without state has only its error text."""
        if plugin.name in plugin_states:
            return plugin.details_of(plugin_states[plugin.name], self.rows, row_indexes)
        reasons = [verdicts.reasons_of(row) for row in row_indexes.tolist()]
        return [tuple(Detail(plugin.name, text, text, text) for text in row_reasons) for row_reasons in reasons]

    def equivalence_keys(self, index: Ints | None = None) -> list[tuple[int, ...]]:
        """Return a key for each row, or those at `index`. Rows with equal keys have equal statuses and failures."""
        columns = self._status_columns()
        return list(zip(*((column if index is None else column[index]).tolist() for column in columns), strict=True))

    def equal_rows(self, rows: Mask, plugin_states: Mapping[str, Any], *, ignores_amounts: bool = False) -> list[Ints]:
        """Split `rows`, bool (R,), into groups with equal failures and details. Two groups may be equal too.

        With `ignores_amounts`, the details of plugins that declare `details_are_amounts` may differ within a group.
        """
        columns = self._status_columns(compares_texts=ignores_amounts)
        for plugin, verdicts in self.verdicts:
            if ignores_amounts and plugin.spec.details_are_amounts:
                # Reports set the nodes that have none of a resource apart from those with too little.
                columns += [totals == 0 for totals in self._totals(plugin, plugin_states)]
                continue
            inputs = (
                plugin.detail_inputs(plugin_states[plugin.name], self.rows) if plugin.name in plugin_states else ()
            )
            is_rejected = verdicts.codes != 0
            columns += [column * is_rejected for column in ([np.arange(len(rows))] if inputs is None else inputs)]
        return group_by_values(np.flatnonzero(rows), columns)

    def _totals(self, plugin: AnyPlugin, plugin_states: Mapping[str, Any]) -> Sequence[Column]:
        inputs = plugin.detail_inputs(plugin_states[plugin.name], self.rows) if plugin.name in plugin_states else None
        return list(inputs or ())[2::3]

    def extreme_details(self, groups: Sequence[Ints], plugin_states: Mapping[str, Any]) -> list[list[Detail]]:
        """Return the details with the smallest and largest amounts in each group, other than its first row's."""
        details_by_group: list[list[Detail]] = [[] for _ in groups]
        for plugin, verdicts in self.verdicts:
            if not plugin.spec.details_are_amounts or verdicts.codes is None or plugin.name not in plugin_states:
                continue
            state = plugin_states[plugin.name]
            amounts = np.array(plugin.detail_inputs(state, self.rows))
            owners = dict[int, list[Detail]]()
            for group, details in zip(groups, details_by_group, strict=True):
                if len(group) > 1 and verdicts.codes.item(group.item(0)):
                    group_amounts = amounts.take(group, axis=1)
                    positions = {*group_amounts.argmin(axis=1).tolist(), *group_amounts.argmax(axis=1).tolist()}
                    owners |= {group.item(position): details for position in sorted(positions - {0})}
            if owners:
                row_details = plugin.details_of(state, self.rows, np.array(list(owners)))
                for details, extremes in zip(owners.values(), row_details, strict=True):
                    details += extremes
        return details_by_group

    def _status_columns(self, *, compares_texts: bool = False) -> list[Column]:
        columns: list[Column] = [self._first_failing_plugin]
        has_own_text = np.zeros(len(self.rows), bool)
        if self._nominated_rejections is not None:
            has_own_text[self._nominated_rejections.rows] = True
        for _, verdicts in self.verdicts:
            if verdicts.codes is not None:
                columns.append(verdicts.codes)
            for reason_mask, reason in verdicts.reasons:
                columns.append(reason_mask)
                if isinstance(reason, str):
                    continue
                if compares_texts:
                    texts = [
                        reason(row) if has_reason else None for row, has_reason in enumerate(reason_mask.tolist())
                    ]
                    columns.append(encode_label_values(texts, {}))
                else:
                    has_own_text |= reason_mask
        return [*columns, np.arange(1, len(has_own_text) + 1) * has_own_text] if has_own_text.any() else columns

    def details_by_plugin(
        self, rows: Mask, plugin_states: Mapping[str, Any]
    ) -> dict[str, dict[int, tuple[Detail, ...]]]:
        """Return rejection details by plugin name and row, for `rows`, bool (R,).

        Rows with equal details share one tuple. Rows rejected only because of nominated pods are omitted.
        """
        row_details_by_plugin = {}
        for plugin, verdicts in self.verdicts:
            if verdicts.codes is not None:
                row_indexes = np.flatnonzero((verdicts.codes != 0) & rows)
                details = self._plugin_details(plugin, verdicts, plugin_states, row_indexes)
                row_details_by_plugin[plugin.name] = dict(zip(row_indexes.tolist(), details, strict=True))
        return row_details_by_plugin

    def rejecting_plugins(self, rows: Mask) -> set[str]:
        """Return the plugins that are the first to reject any of `rows`, bool (R,)."""
        is_all_rows = b"\0" not in rows.tobytes()  # much cheaper than `all`
        if is_all_rows and self._rejecting_plugins is not None:
            return self._rejecting_plugins
        plain_rows, nominated_rows = self._split_by_nominated_pass(rows)
        plugin_positions = np.flatnonzero(np.bincount(self._first_failing_plugin[plain_rows] + 1)[1:]).tolist()
        plugin_names = {self.verdicts[first_plugin_position][0].name for first_plugin_position in plugin_positions}
        if self._nominated_rejections is not None:
            plugin_names |= self._nominated_rejections.filters.rejecting_plugins(nominated_rows)
        if is_all_rows:
            self._rejecting_plugins = plugin_names
        return plugin_names

    def reason_counts(self, rows: Mask) -> dict[str, int]:
        """Count the failed `rows`, bool (R,), by reason, using only the first failing plugin."""
        plain_rows, nominated_rows = self._split_by_nominated_pass(rows)
        nominated = self._nominated_rejections
        count_by_reason = {} if nominated is None else nominated.filters.reason_counts(nominated_rows)
        for position, (_, verdicts) in enumerate(self.verdicts):
            plugin_rows = plain_rows & (self._first_failing_plugin == position)
            for reason_mask, reason in verdicts.reasons:
                reason_rows = reason_mask & plugin_rows
                if isinstance(reason, str):
                    if row_count := int(np.count_nonzero(reason_rows)):
                        count_by_reason[reason] = count_by_reason.get(reason, 0) + row_count
                    continue
                for row in np.flatnonzero(reason_rows).tolist():
                    message = reason(row)
                    count_by_reason[message] = count_by_reason.get(message, 0) + 1
        return count_by_reason

    def _split_by_nominated_pass(self, rows: Mask) -> tuple[Mask, Mask]:
        """Split `rows` into a mask of those with their own status and a mask into the nominated-pod pass."""
        if self._nominated_rejections is None:
            return rows, np.zeros(0, bool)
        plain_rows = rows.copy()
        nominated_rows = np.zeros(len(self._nominated_rejections.filters.codes), bool)
        plain_rows[self._nominated_rejections.rows] = False
        nominated_rows[self._nominated_rejections.positions] = rows[self._nominated_rejections.rows]
        return plain_rows, nominated_rows

    def row_error(self, row: int) -> str | None:
        """Return the message with which a row's error fails the cycle, or None if it has no error."""
        if self.codes[row] != Code.ERROR:
            return None
        status = self.row_status(row)
        assert status is not None
        return f'running "{status.plugin}" filter plugin: {status.message}'


class NominatedPodRejections(Struct, frozen=True, dict=True):
    """Rows that reject a pod once their nominated pods (rivals) are added.

    Attributes:
        rows: int64 (k,), the rejected rows.
        filters: The verdicts for all rows that have rivals, with the rivals added.
        positions: int64 (k,), the positions of the rejected rows in `filters`.
        nominated_pods: int64 (depth, rows with rivals), the rivals' ids, padded with -1.
    """

    rows: Ints
    filters: FilterPhase
    positions: Ints
    nominated_pods: Ints

    @cached_property
    def position_by_row(self) -> dict[int, int]:
        """Each rejected row's index in `filters`."""
        return dict(zip(self.rows.tolist(), self.positions.tolist(), strict=True))

    def row_details(self, row: int, plugin_states: Mapping[str, Any]) -> tuple[Detail, ...]:
        """Return a row's details, naming the nominated pods because the figures include them."""
        position = self.position_by_row.get(row)
        if position is None:
            return ()
        records = self.filters.rows.cluster.pods.records
        pods = [records[pod] for pod in self.nominated_pods[:, position].tolist() if pod >= 0]
        pod_names_text = " and ".join(pod.full_name for pod in pods)
        pod_noun = "pods" if len(pods) > 1 else "pod"
        return tuple(
            Detail(detail.plugin, detail.reason, reason_text, reason_text, cause=detail.cause)
            for detail in self.filters.row_details(position, plugin_states)
            for reason_text in [f"{detail.text} (counting nominated {pod_noun} {pod_names_text})"]
        )
