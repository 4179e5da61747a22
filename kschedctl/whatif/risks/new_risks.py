"""Compare the risks of a cluster before and after a change, by workload, so that old ones hide no new one."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from contextlib import contextmanager
from functools import cached_property
from itertools import product
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import daemon_set_update
from kschedctl.control_plane.workloads.paused_deployments import is_paused
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.pods.tracked_pod import TrackedPod, pod_count
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import pod_key
from kschedctl.whatif.disruption.inert_pods import inert_pods
from kschedctl.whatif.disruption.lessons import Lessons
from kschedctl.whatif.replica_nodes import ReplicaNodes
from kschedctl.whatif.risks.disruption import Disruption, FailureUnit, failure_domains, has_rollouts
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.likelihood import RiskImpact
from kschedctl.whatif.risks.loss_judge import LossJudge, fatal_failures
from kschedctl.whatif.risks.search import RiskSearch, pods_by_workload
from kschedctl.whatif.simulate import SimulationResult

_RESTARTS: Final = (DisruptionKind.ROLLOUT, DisruptionKind.POD_DELETION)


class LostPods(Struct, frozen=True):
    """The pods of one workload that have no node after the loss of a node or zone, out of `total` of all workloads."""

    domain: str
    pods: Sequence[TrackedPod]
    total: int = 0


def _single_loss(unit: FailureUnit, mode: FailMode) -> FailureTolerance:
    return FailureTolerance(zones=1, mode=mode) if unit is FailureUnit.ZONES else FailureTolerance(1, mode=mode)


def _by_workload(failures: Iterable[FatalFailure]) -> dict[WorkloadKey, list[LostPods]]:
    return group_pairs(
        (key, LostPods(failure.failed[0], pods, pod_count(failure.pending)))
        for failure in failures
        for key, pods in group_pairs((pod.workload, pod) for pod in failure.pending).items()
    )


def worst_losses(simulator: Simulator, unit: FailureUnit) -> dict[WorkloadKey, int]:
    """Return the most pods of each workload that the loss of one node or zone leaves unscheduled."""
    return most_lost_pods(fatal_failures(simulator, _single_loss(unit, FailMode.GONE)))


def most_lost_pods(failures: Iterable[FatalFailure]) -> dict[WorkloadKey, int]:
    """Return the most pods of each workload that one of some failures leaves unscheduled."""
    return {key: max(pod_count(loss.pods) for loss in losses) for key, losses in _by_workload(failures).items()}


class PresentLosses:
    """What the loss of one node or zone does to the cluster of `today`. All plans for it share these trials."""

    def __init__(
        self, today: Simulator, mode: FailMode, observer: Observer = SILENT, lessons: Lessons | None = None
    ) -> None:
        self._observer = observer
        self._lessons = lessons
        self.today = today
        self.mode = mode

    @cached_property
    def judge(self) -> LossJudge:
        """Keeps the trials."""
        return LossJudge(self.today, self.mode, self._observer, repeats=True, lessons=self._lessons)

    def failures(self, unit: FailureUnit) -> list[FatalFailure]:
        """Return the losses that leave pods unscheduled."""
        return list(self.judge.failures(_single_loss(unit, self.mode)))

    def pending_count(self, unit: FailureUnit, domain: str) -> int:
        """Return how many pods the loss of one node or zone leaves unscheduled."""
        return sum(pod_count(failure.pending) for failure in self.failures(unit) if failure.failed == (domain,))

    def worsened_in(self, after: Simulator, unit: FailureUnit) -> dict[WorkloadKey, list[LostPods]]:
        """Return the losses after a change that cost a workload more pods than any does today."""
        if len(failure_domains(self.today, unit)) < 2:
            return {}
        failures = fatal_failures(after, _single_loss(unit, self.mode), lessons=self._lessons)
        if not (losses_by_workload := _by_workload(failures)):
            return {}
        worst_today = most_lost_pods(self.failures(unit))
        return group_pairs(
            (key, loss)
            for key, losses in losses_by_workload.items()
            for loss in losses
            if pod_count(loss.pods) > worst_today.get(key, 0)
        )


def gathered_on_one_node(before: ApiState, after: ApiState, moved: Iterable[WorkloadKey]) -> list[WorkloadKey]:
    """Return the `moved` workloads that ran on several nodes before a change, and run on one after it."""
    return [key for key in sorted(moved) if _host_count(before, key) > 1 and _host_count(after, key) == 1]


def _host_count(api_state: ApiState, key: WorkloadKey) -> int:
    return len({pod.spec.node_name for pod in api_state.descendant_pods(key)} - {""})


class BrokenRestart(Struct, frozen=True):
    """A restart of one workload that fails only after a change. `text` says what follows, and `message` why."""

    kind: DisruptionKind
    workload: WorkloadKey
    text: str
    message: str = ""


class RestartCheck:
    """Tells whether the workloads of a cluster still restart and roll out after a change, as `check` tries them.

    Args:
        before: The cluster before the change.
        changed_nodes: If set, only the workloads that can use one of these nodes are tried.

    Attributes:
        broken: The restarts that have failed after any change so far, the latest first.
    """

    def __init__(self, before: Simulator, changed_nodes: Sequence[Node] | None = None) -> None:
        self._changed_nodes = changed_nodes
        self.before = before
        self._old_impacts: dict[tuple[DisruptionKind, WorkloadKey], list[RiskImpact[str]]] = {}
        self._involved: set[WorkloadKey] = set()
        self.broken: list[BrokenRestart] = []

    @cached_property
    def workloads(self) -> list[WorkloadKey]:
        """The workloads whose restarts can depend on other nodes."""
        with self.before.fork() as fork:
            _resume_workloads(fork.api_state)
            keys = pods_by_workload(fork.api_state)
            movable = [key for key in keys if not _stays_in_place(fork.api_state.ownership.workload(key))]
        if self._changed_nodes is None:
            return movable
        changed = ReplicaNodes(self.before.api_state, self._changed_nodes)
        return [key for key in movable if self._can_use(key, changed)]

    def _can_use(self, key: WorkloadKey, changed: ReplicaNodes) -> bool:
        """Return whether a change concerns a workload. Admission may add tolerations, so only pods rule that out."""
        pods = self.before.api_state.descendant_pods(key)
        if not pods or key.kind == "DaemonSet":
            return bool(self._changed_nodes)
        return any(map(changed.own_nodes_of, pods))

    def first_broken(
        self, after: Simulator, unreached: Set[str] = frozenset(), lessons: Lessons | None = None
    ) -> BrokenRestart | None:
        """Try the restarts, except on nodes that a change leaves `unreached`. Those that failed before come first."""
        restarts = product(_RESTARTS, self._apart_from(unreached))
        return self._first_of(after, [*self._known_restarts, *restarts], self.workloads, lessons)

    def first_broken_rollout(self, after: Simulator, workloads: Sequence[WorkloadKey]) -> BrokenRestart | None:
        """Try only the rollouts of some workloads, in their order."""
        rollouts = [(DisruptionKind.ROLLOUT, key) for key in workloads if key in self.workloads]
        return self._first_of(after, rollouts, self.workloads)

    def _apart_from(self, nodes: Set[str]) -> Iterator[WorkloadKey]:
        for key in self.workloads:
            hosts = {pod.spec.node_name for pod in self.before.api_state.descendant_pods(key)}
            if not (hosts and hosts <= nodes):
                yield key

    def roll_out_all(self, simulator: Simulator, order: EventOrder, unreached: Set[str] = frozenset()) -> None:
        """Let the Deployments move as they will over time. A rollout that does not finish is undone."""
        inert = inert_pods(simulator)
        for key in order.shuffled((key for key in self._apart_from(unreached) if key.kind == "Deployment"), str):
            if not inert.issuperset(map(pod_key, simulator.api_state.descendant_pods(key))):
                with simulator.fork(without=inert) as fork:
                    if not Disruption(DisruptionKind.ROLLOUT, workload=key).simulate(fork).affected_workloads:
                        fork.keep()

    def broken_again(self, after: Simulator) -> BrokenRestart | None:
        """Try only the restarts that have failed before."""
        return self._first_of(after, self._known_restarts, self._involved) if self.broken else None

    def is_broken(self, restart: BrokenRestart, after: Simulator) -> bool:
        """Try one restart."""
        return self._first_of(after, [(restart.kind, restart.workload)], self._involved) is not None

    @property
    def _known_restarts(self) -> list[tuple[DisruptionKind, WorkloadKey]]:
        return [(restart.kind, restart.workload) for restart in self.broken]

    def _first_of(
        self,
        after: Simulator,
        restarts: Sequence[tuple[DisruptionKind, WorkloadKey]],
        workloads: Iterable[WorkloadKey],
        lessons: Lessons | None = None,
    ) -> BrokenRestart | None:
        with self._search(after, workloads, lessons) as search:
            rolled_out = set()
            for kind, key in dict.fromkeys(restarts):
                if key in rolled_out:
                    continue  # each of its pods was replaced, with less capacity than a deletion leaves
                impacts = search.restart(kind, key)
                if (
                    not impacts
                    and kind is DisruptionKind.ROLLOUT
                    and has_rollouts(after.api_state.ownership.workload(key))
                ):
                    rolled_out.add(key)
                if impact := next((new for new in impacts if self._is_new(new, kind, key)), None):
                    text = _describe(impact, key, is_idle=search.is_idle(key))
                    broken_restart = BrokenRestart(kind, key, text, impact.obstacle or "")
                    self.broken = [
                        broken_restart,
                        *(old for old in self.broken if (old.kind, old.workload) != (kind, key)),
                    ]
                    self._involved |= {key, impact.workload}
                    return broken_restart
        return None

    def _is_new(self, impact: RiskImpact[str], kind: DisruptionKind, key: WorkloadKey) -> bool:
        if (kind, key) not in self._old_impacts:
            with self._search(self.before, self.workloads) as search:
                self._old_impacts[kind, key] = search.restart(kind, key)
        return not any(
            old.workload == impact.workload and old.effect.rank <= impact.effect.rank
            for old in self._old_impacts[kind, key]
        )

    @contextmanager
    def _search(
        self, simulator: Simulator, workloads: Iterable[WorkloadKey], lessons: Lessons | None = None
    ) -> Iterator[RiskSearch[str]]:
        """A node that an autoscaler would add for a restart counts, as in `check`."""
        with simulator.fork() as fork:
            api_state = fork.api_state
            api_state.autoscaling = replace(api_state.autoscaling, enabled=fork.session.has_autoscaler)
            _resume_workloads(api_state)
            pods = {key: api_state.descendant_pods(key) for key in workloads}
            yield RiskSearch(
                fork, pods, _filter_messages, {}, FailMode.GONE, orders=1, counts_new_nodes=False, lessons=lessons
            )


def _resume_workloads(api_state: ApiState) -> None:
    """A paused Deployment or a suspended CronJob needs its nodes again when it is resumed."""
    for deployment in list(filter(is_paused, api_state.all(Deployment))):
        api_state.put(replace(deployment, spec=replace(deployment.spec, paused=False)))
    for cron_job in [cron_job for cron_job in api_state.all(CronJob) if cron_job.spec.suspend]:
        api_state.put(replace(cron_job, spec=replace(cron_job.spec, suspend=False)))


def _stays_in_place(workload: object) -> bool:
    """A DaemonSet's new pod takes the place of its old one, unless it surges."""
    return isinstance(workload, DaemonSet) and not daemon_set_update.update_limits(workload, 1).surge


def _filter_messages(
    _: Disruption, result: SimulationResult, keys: Sequence[WorkloadKey]
) -> Mapping[WorkloadKey, str]:
    messages = {pod.workload: pod.filter_message for pod in result.unscheduled if pod.pending}
    return {key: messages.get(key, "") for key in keys}


def _describe(impact: RiskImpact[str], restarted: WorkloadKey, *, is_idle: bool) -> str:
    if impact.workload != restarted:
        return f"new pods of {restarted.in_words} would displace {impact.workload.in_words}"
    if is_idle:
        return f"the next run of {restarted.in_words} would have no node"
    if impact.disruption.kind is DisruptionKind.ROLLOUT:
        return f"the next rollout of {restarted.in_words} would not finish"
    return f"a deleted pod of {restarted.in_words} would not come back"
