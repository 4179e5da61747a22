"""Run one event in several lanes, and schedule the next pod of each in one step."""

from __future__ import annotations

from collections.abc import Generator, Iterator, Mapping, Sequence
from typing import Final, Generic, TypeVar

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints
from kschedctl.control_plane.scheduler.cycle.options import TieBreak
from kschedctl.control_plane.scheduler.cycle.policy import RandomPurpose, seeded_rng
from kschedctl.observer import SILENT, Observer
from kschedctl.whatif.arrays.lane import Lane
from kschedctl.whatif.arrays.node_scores import NO_FIT, node_totals
from kschedctl.whatif.arrays.placement import NO_NODE, Placement
from kschedctl.whatif.arrays.pod_kinds import PodKind
from kschedctl.whatif.arrays.scheduler_calls import plugin_totals
from kschedctl.whatif.arrays.undecided import DisagreementError, UndecidedError

_T = TypeVar("_T")
Script = Generator[tuple[int, str], bool, _T]
"""What happens in one lane. It yields each pod to schedule with its `namespace/name`, and learns if it got a node."""

_MOVES_PER_DECISION: Final = 12
"""Showing the scheduler this many moved pods costs as much as simulating one."""
_FREE_MOVES: Final = 5000
_STEPS_PER_UPDATE: Final = 64


def run_in_lockstep(scripts: Mapping[Lane, Script[_T]], observer: Observer = SILENT) -> dict[Lane, _T]:
    """Return the result of each script that the arrays can decide. The others need a simulation.

    Raises:
        UndecidedError: A lane that follows a simulation cannot do so, which discredits all others.
    """
    return _Lockstep(scripts).run(observer)


class _Lockstep(Generic[_T]):
    def __init__(self, scripts: Mapping[Lane, Script[_T]]) -> None:
        self._lanes = list(scripts)
        self._scripts = list(scripts.values())
        self._kinds = kinds = self._lanes[0].kinds
        self._placement = _joint_placement(self._lanes)
        self._rows_by_name = kinds.rows_by_name
        self._takes_first_name = kinds.session.scheduler.options.tie_break is TieBreak.FIRST
        self._spare_moves = [_FREE_MOVES] * len(self._lanes)
        self._waiting: dict[int, tuple[int, str]] = {}
        self._results: dict[Lane, _T] = {}

    def run(self, observer: Observer) -> dict[Lane, _T]:
        # Each order schedules about as many pods as the first.
        pod_count = sum(len(nodes) for lane in self._lanes for nodes in (lane.followed or {}).values())
        for index in range(len(self._lanes)):
            self._resume(index, None)
        step = 0
        while self._waiting:
            if step % _STEPS_PER_UPDATE == 0 and step < pod_count:
                observer.progress("pods scheduled in the other orders", step, pod_count)
            step += 1
            totals = self._totals()
            for index, tied_rows in self._tied_rows(totals):
                self._resume(index, self._bind(index, tied_rows))
        return self._results

    def _resume(self, index: int, is_bound: bool | None) -> None:
        lane = self._lanes[index]
        script = self._scripts[index]
        self._waiting.pop(index, None)
        try:
            pod, name = next(script) if is_bound is None else script.send(is_bound)
            self._kinds.of(pod)
            self._waiting[index] = pod, name
        except StopIteration as end:
            if lane.followed and any(lane.followed.values()):
                raise DisagreementError("a pod that only the simulation schedules") from None
            self._results[lane] = end.value
        except UndecidedError as error:
            self._give_up(index, error)

    def _give_up(self, index: int, error: UndecidedError) -> None:
        if self._lanes[index].followed is not None:
            raise error
        self._waiting.pop(index, None)

    def _catch_up(self) -> None:
        if moves := [(index, *move) for index, lane in enumerate(self._lanes) for move in lane.moves]:
            indexes, rows, pods, signs = np.array(moves).T
            self._placement.add_usage(indexes, pods, rows, signs)
        for lane in self._lanes:
            if lane.has_new_nodes:
                self._placement.forget_domains()
            lane.moves = []
            lane.has_new_nodes = False

    def _totals(self) -> Floats:
        self._catch_up()
        totals = np.full(self._placement.is_open.shape, NO_FIT)
        kinds = {index: self._kinds.of(pod) for index, (pod, _) in sorted(self._waiting.items())}
        if indexes := [index for index, kind in kinds.items() if kind.formula]:
            pods = np.array([self._waiting[index][:1] for index in indexes])
            totals[indexes] = node_totals(self._placement, np.array(indexes), pods)[:, 0]
        for index, kind in kinds.items():
            lane = self._lanes[index]
            if kind.has_images and (image_scores := lane.image_scores(kind)) is not None:
                totals[index] += image_scores * (totals[index] != NO_FIT)
            if kind.formula and not (kind.attachments and _nears_attach_limit(lane, kind, totals[index])):
                continue
            try:
                if self._spare_moves[index] < 0:
                    raise UndecidedError("too many pods that need the plugins")
                totals[index], moved_count = plugin_totals(lane, self._waiting[index][0])
                self._spare_moves[index] -= moved_count
            except UndecidedError as error:
                self._give_up(index, error)
        return totals

    def _tied_rows(self, totals: Floats) -> Iterator[tuple[int, Ints]]:
        """Yield the best nodes of each waiting lane, by name."""
        is_best = totals == np.maximum(totals.max(axis=1, keepdims=True), 0)
        for index, own in enumerate(is_best.take(self._rows_by_name, axis=1)):
            if index in self._waiting:
                yield index, self._rows_by_name[own]

    def _bind(self, index: int, tied_rows: Ints) -> bool:
        lane = self._lanes[index]
        pod, name = self._waiting[index]
        self._spare_moves[index] += _MOVES_PER_DECISION
        if lane.followed is not None:
            row = self._followed_row(lane, name, tied_rows)
        elif len(tied_rows) < 2 or self._takes_first_name:
            row = tied_rows.item(0) if len(tied_rows) else None
        else:
            row = tied_rows.item(seeded_rng(lane.order.seed, RandomPurpose.NODE, name).randrange(len(tied_rows)))
        if row is not None:
            lane.bind(pod, row)
        return row is not None

    def _followed_row(self, lane: Lane, name: str, tied_rows: Ints) -> int | None:
        nodes = (lane.followed or {}).get(name)
        row = self._kinds.cluster.nodes.row_of.get(nodes.popleft(), -1) if nodes else None
        if row is not None and not len(tied_rows):
            raise UndecidedError("a pod that has waited in the first order")
        if len(tied_rows) if row is None else row not in tied_rows.tolist():
            raise DisagreementError(f"the node of {name}")
        return row


def _joint_placement(lanes: Sequence[Lane]) -> Placement:
    """Move the state of some lanes into one placement. They may come from an earlier event."""
    kinds = lanes[0].kinds
    hosts = np.stack([lane.all_hosts for lane in lanes])
    placement = Placement(kinds.rules, hosts, np.stack([lane.node_states for lane in lanes], axis=1))
    for index, lane in enumerate(lanes):
        lane.use_arrays(placement.host[index], placement.node_states[:, index])
        moved = np.flatnonzero(lane.hosts != kinds.hosts).tolist()
        ends = ((kinds.hosts, -1), (lane.hosts, 1))
        lane.moves = [(own.item(pod), pod, sign) for own, sign in ends for pod in moved if own[pod] != NO_NODE]
    return placement


def _nears_attach_limit(lane: Lane, kind: PodKind, totals: Floats) -> bool:
    free = lane.kinds.free_attachments - lane.attached
    return bool((free[totals != NO_FIT] < kind.attachments).any())
