"""Try mixes of new nodes in a `PackingModel`, in many orders at once. Only a simulation can accept a mix.

The model lacks some rules, such as pod affinity, and so may pass a mix that then gets more nodes. It is not used if
it would refuse mixes that work, because nothing would correct that.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_recreated
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.pods.replacement import replacement_pod
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Key
from kschedctl.whatif.arrays.placement import NO_NODE
from kschedctl.whatif.capacity.headroom import ReserveHeadroom
from kschedctl.whatif.node_planning.estimated_risk import RiskEstimator
from kschedctl.whatif.node_planning.mix_proposals import remaining_node_allowance
from kschedctl.whatif.node_planning.mix_space import MixSpace
from kschedctl.whatif.node_planning.mix_trials import MixSimulator, MixTrial, SimulatedMix
from kschedctl.whatif.node_planning.packing import Packing
from kschedctl.whatif.node_planning.packing_model import PackingModel
from kschedctl.whatif.node_planning.pending_forecast import ScoringPreferences
from kschedctl.whatif.own_nodes import is_in_service, node_demands
from kschedctl.whatif.simulate import SimulationResult

_MAX_COLUMNS: Final = 60
"""Each column costs a simulated node with its DaemonSet pods. With more, the types that cannot win are left out."""
_ORDERS: Final = (6, 32)
"""A mix gets the second number only if it passes the first. With fewer, the search ends at a lucky mix."""
_ORDERS_WITH_LOSSES: Final = (4, 48)
"""Losses fail in rarer orders, and each verification that finds one costs as much as the whole search."""
_PODS_PER_NEW_NODE: Final = 8


def modeled_space(space: MixSpace, baseline: SimulatedMix) -> MixSpace | None:
    """Return the mixes that the model is to try, or None if it cannot express the question."""
    requirements = space.requirements
    session = baseline.result.session
    if space.autoscales or max(requirements.survive_nodes, requirements.survive_zones) > 1 or baseline.trial.blocker:
        return None
    if baseline.result.lost_pods:  # the model would keep room for victims that nothing replaces
        return None
    records = {pod.pod.spec.scheduler_name: pod.record for pod in baseline.trial.pods if pod.record}.values()
    if not (
        session.is_self_contained and all(ScoringPreferences.from_pod(session, pod).fit_weight > 0 for pod in records)
    ):
        return None  # the model spreads pods, as the default scores do
    if len(space.prices) <= _MAX_COLUMNS:
        return space
    problem = space.packing_problem([*baseline.trial.pods, *baseline.trial.unscheduled])
    zones = (np.flatnonzero(space.zone_by_column == zone) for zone in range(len(space.zone_names)))
    return space.with_types(problem.shape[np.concatenate(list(map(problem.undominated_columns, zones)))])


class _Rivals(NamedTuple):
    """Some `pods`, bool (P,), that compete with no others, and the `columns` whose nodes they can use."""

    pods: Mask
    columns: Mask


class _Outcome(NamedTuple):
    """The part of a `MixTrial` for some rivals. `mean` is the number of pending pods over all orders and losses."""

    pending: list[TrackedPod]
    for_new_nodes: list[TrackedPod]
    mean: float
    failed: tuple[str, ...]


class MixModel:
    """The pods that a plan must schedule, without their nodes, and an empty new node of each column.

    Args:
        space: The mixes.
        baseline: The simulation without new nodes.
        origin: A simulation that has created all pods. It is continued with more nodes, so that each pod has one.
        mixes: Adds the nodes, and has the losses to survive.
        orders: The numbers of orders that a mix must pass in turn, if not those for a plan.
        verification: Its options, if the first orders are to be its own.

    Attributes:
        has_hopeless_pods: Whether pods stay unscheduled next to an empty node of every column. Trials lack them.
    """

    def __init__(
        self,
        space: MixSpace,
        baseline: SimulatedMix,
        origin: SimulationResult,
        mixes: MixSimulator,
        orders: Sequence[int] = (),
        verification: SchedulingOptions | None = None,
    ) -> None:
        self._orders = orders or (_ORDERS_WITH_LOSSES if mixes.tolerance.is_required else _ORDERS)
        self._preempts = baseline.result.session.scheduler.options.preemption
        tasks = {task.key: task for task in origin.tried_pods if not is_daemon_set_pod(task.pod)}
        beyond_help = origin.api_state.background.beyond_help
        set_aside = {key for key, task in tasks.items() if not task.placed and task.name in beyond_help}
        old_nodes = {node.name for node in baseline.result.api_state.nodes}
        with origin.simulator.fork(without=set_aside) as fork:
            samples = _fill_with_nodes(fork, space, mixes)
            later = {task.key: task for task in fork.tasks if not is_daemon_set_pod(task.pod)}
            ignored = {key for key, task in tasks.items() if origin.ignores(task)}
            self.has_hopeless_pods = any(not task.placed and key not in ignored for key, task in later.items())
            fork.api_state.commit_claims()  # a claim that is being provisioned ties its pod to one node
            new_nodes = {node.name for node in fork.api_state.nodes} - old_nodes
            tasks = later | tasks
            self._model = model = PackingModel(fork, absent=new_nodes, also=tasks)
            _free_new_volumes(model, tasks, fork.api_state)
            self._estimator = RiskEstimator(fork, model, mixes.tolerance) if mixes.tolerance.is_required else None
            keys = [(record.namespace, record.name) for record in model.pods]
            pods = [pod for key in keys if (pod := fork.api_state.pod(key))]
        self._tasks = [
            tasks.get(key) or _displaced(pod, model.workloads[workload])
            for key, pod, workload in zip(keys, pods, model.workload, strict=True)
        ]
        self._pods = [task for key, task in tasks.items() if key not in ignored]
        self._is_new = np.array([key in tasks for key in keys], bool)
        self._counts = np.array([key not in ignored for key in keys], bool)
        self._is_replaced = np.array(list(map(is_recreated, pods)), bool)
        self._sample_rows = np.array([model.row_of.get(name, NO_NODE) for name in samples], np.int64)
        model.unbind(self._is_new)
        if verification:
            model.adopt_orders(verification, max(self._orders))
        arrivals = model.arrivals(max(self._orders))
        turns = {task.key: turn for turn, task in enumerate(origin.tried_pods)}
        arrivals[0] = [turns.get(key, len(turns)) / (len(turns) + 1) for key in keys]  # the order of the input
        was_pending = [task.key in turns and task.was_pending for task in self._tasks]
        arrivals[:, was_pending] = arrivals[0, was_pending] - 1
        self._groups = list(_rival_groups(model, self._sample_rows))
        self._outcomes: dict[tuple[int, bytes, int, bool], _Outcome] = {}

    def trial(self, node_mix: Ints, *, only_input_order: bool = False) -> tuple[MixTrial, None]:
        """Return what a mix leaves undone in the worst order. With `only_input_order`, no node is lost either."""
        if (self._sample_rows[node_mix > 0] == NO_NODE).any():
            return MixTrial(self._pods, [], blocker="the model lacks a node type"), None
        for orders in (1,) if only_input_order else self._orders:
            groups = range(len(self._groups))
            outcomes = [self._outcome(index, node_mix, orders, loses_nodes=not only_input_order) for index in groups]
            if (trial := self._joined(outcomes)).unscheduled:
                break
        return trial, None

    def _joined(self, outcomes: Sequence[_Outcome]) -> MixTrial:
        """Return all pods that fail without a loss, or else those of the worst loss."""
        without_loss = [own for own in outcomes if own.pending and not own.failed]
        worst = without_loss or sorted(outcomes, key=lambda own: -len(own.pending))[:1]
        pending = [pod for own in worst for pod in own.pending]
        for_new_nodes = [pod for own in outcomes for pod in own.for_new_nodes]
        weight = sum(own.mean for own in without_loss or outcomes) / max(len(pending), 1)
        return MixTrial(self._pods, for_new_nodes, pending, pending, worst[0].failed if worst else (), weight=weight)

    def _outcome(self, index: int, node_mix: Ints, orders: int, *, loses_nodes: bool) -> _Outcome:
        """Try one group with its share of a mix. Most mixes of a search differ only in the nodes of one."""
        group = self._groups[index]
        own_mix = node_mix * group.columns
        if (key := (index, own_mix.tobytes(), orders, loses_nodes)) not in self._outcomes:
            model = self._model.with_copies(np.repeat(self._sample_rows, own_mix).tolist())
            model.is_present[len(self._model.names) :] = True
            start = Packing(model, orders, self._ties(own_mix)[:orders])
            packing = start.with_pods(self._is_new & group.pods, preempts=self._preempts)
            counts = self._counts & (group.pods | ~self._is_new)
            is_pending = (packing.host == NO_NODE) & counts
            outcome = self._worst_order(packing, is_pending, counts, is_pending.sum() / orders)
            loss = self._worst_loss(packing, group.pods) if loses_nodes and not outcome.pending else None
            self._outcomes[key] = loss or outcome
        return self._outcomes[key]

    def _ties(self, node_mix: Ints) -> Floats:
        """Give each node the same luck in every mix, or else a node of another pool would seem to matter."""
        counts = {0: len(self._model.names)} | {1 + column: node_mix[column] for column in np.flatnonzero(node_mix)}
        return np.vstack(
            [np.random.default_rng(seed).random((count, max(self._orders))) for seed, count in counts.items()]
        ).T

    def _worst_order(
        self, packing: Packing, is_pending: Mask, counts: Mask, mean: float, failed: tuple[str, ...] = ()
    ) -> _Outcome:
        order = is_pending.sum(axis=1).argmax()
        is_beyond_old_nodes = (packing.host[order] == NO_NODE) | (packing.host[order] >= len(self._model.names))
        return _Outcome(self._tasks_of(is_pending[order]), self._tasks_of(is_beyond_old_nodes & counts), mean, failed)

    def _worst_loss(self, packing: Packing, rivals: Mask) -> _Outcome | None:
        losses = list(self._failing_losses(packing, rivals))
        if not losses:
            return None
        is_lost, is_pending = max(losses, key=lambda loss: loss[1].sum(axis=1).max())
        rows = np.flatnonzero(is_lost[is_pending.sum(axis=1).argmax()])
        model = packing.model
        failed = model.names[rows[0]] if len(rows) == 1 else str(model.zones[model.zone[rows[0]]])
        mean = sum(int(pods.sum()) for _, pods in losses) / len(packing.host)
        return self._worst_order(packing, is_pending, self._counts & rivals, mean, (failed,))

    def _failing_losses(self, packing: Packing, rivals: Mask) -> Iterator[tuple[Mask, Mask]]:
        """Leave out the pods that no node could take after a loss. Whether they count is up to the simulation."""
        model = packing.model
        for is_lost, is_pending in self._estimator.losses(packing, rivals) if self._estimator else ():
            if is_pending.any():
                has_other_node = ~is_lost @ model.usable.T
                is_pending &= has_other_node[:, model.node_demands] & self._is_replaced
            if is_pending.any():
                yield is_lost, is_pending

    def _tasks_of(self, is_selected: Mask) -> list[TrackedPod]:
        return [self._tasks[pod] for pod in np.flatnonzero(is_selected)]


def _fill_with_nodes(fork: Simulator, space: MixSpace, mixes: MixSimulator) -> Sequence[str]:
    """Add nodes of each column until they help no more pods, and name the first of each. Empty if it is not open."""
    no_nodes = np.zeros(len(space.prices), np.int64)
    columns = np.flatnonzero(remaining_node_allowance(space.full_problem, no_nodes)).tolist()
    headroom = ReserveHeadroom(space.requirements.headroom)
    samples = [""] * len(no_nodes)
    pending_count = _pending_count(fork)
    while columns:
        headroom.lift(fork.api_state)
        for column in columns:
            known = {node.name for node in fork.api_state.nodes}
            mixes.addition(column, 1 + pending_count // (_PODS_PER_NEW_NODE * len(columns))).apply(fork.api_state)
            samples[column] = samples[column] or min({node.name for node in fork.api_state.nodes} - known)
        headroom.apply(fork.api_state)
        fork.settle()
        earlier_count, pending_count = pending_count, _pending_count(fork)
        if not 0 < pending_count < earlier_count:
            break
    return samples


def _free_new_volumes(model: PackingModel, tasks: Mapping[Key, TrackedPod], api_state: ApiState) -> None:
    """Undo the tie of each new zonal volume to the zone that one simulation has chosen for it."""
    nodes = [api_state.find(Node, name) for name in model.names]
    demands_by_pod = {}
    for index, record in enumerate(model.pods):
        task = tasks.get((record.namespace, record.name))
        if task and task.pod.spec.claim_names and model.usable_by(index).sum() > 1:
            claims = (
                api_state.loaded.find(PersistentVolumeClaim, name, record.namespace)
                for name in task.pod.spec.claim_names
            )
            if not any(claim and claim.spec.volume_name for claim in claims):
                demands_by_pod[index] = node_demands(task.pod, api_state.loaded.find)
    for pods in group_pairs((demands.key, pod) for pod, demands in demands_by_pod.items()).values():
        demands = demands_by_pod[pods[0]]
        usable = [node is not None and demands.is_own(node) and is_in_service(node) for node in nodes]
        model.give_new_volumes(pods, np.array(usable))


def _rival_groups(model: PackingModel, sample_rows: Ints) -> Iterator[_Rivals]:
    """Split the pods into groups that have no node in common. Those that no new node can help form the last."""
    is_left = np.ones(len(model.pods), bool)
    can_use = model.usable[:, sample_rows] & (sample_rows != NO_NODE)
    for users in can_use.T:
        if (pods := users[model.node_demands] & is_left).any():
            pods = model.with_rivals(pods)
            is_left &= ~pods
            yield _Rivals(pods, can_use[np.unique(model.node_demands[pods])].any(axis=0))
    if is_left.any():
        yield _Rivals(is_left, np.zeros(len(sample_rows), bool))


def _pending_count(fork: Simulator) -> int:
    return sum(not (task.placed or is_daemon_set_pod(task.pod)) for task in fork.tasks)


def _displaced(pod: Pod, workload: WorkloadKey) -> TrackedPod:
    return TrackedPod(replacement_pod(pod), None, workload, PodOrigin.DISPLACED)
