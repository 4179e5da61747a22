"""Try every disruption of one kind on a settled cluster, and collect what each does to the workloads."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property
from math import inf
from typing import Final, Generic, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.apiserver.request import AdmissionResponse, Refused
from kschedctl.objects.apps import Deployment
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.products.pod_controllers import is_node_agent
from kschedctl.simulation.attachments import blocked_by_volumes
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.stages import BlockReason
from kschedctl.simulation.store import Store
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.disruption.failure_tolerance import FailureUnit, failure_domains
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.orders import is_worth_repeating
from kschedctl.whatif.risks.disruption import (
    Disruption,
    Refusals,
    has_rollouts,
    refused_restarts,
    rollout_requests,
)
from kschedctl.whatif.risks.effects import Likelihood, RiskEffect, RiskEvent
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.controllers import is_daemon_set_pod, is_static_pod

T = TypeVar("T")

_ORDERS: Final = 7
_MAX_REPEATED_PODS: Final = 200
_CYCLES_FOR_REPEATS: Final = 3000
"""For each kind of event. Work is counted and not timed, so that the result is the same on every machine."""


class RiskImpact(Struct, Generic[T], frozen=True):
    """What one disruption does to one workload.

    Attributes:
        workload: The workload.
        disruption: The disruption.
        effect: The effect.
        running: The pods that run afterward.
        obstacle: Why the others do not. None if they are lost only because they ran on the failed nodes.
        likelihood: Whether it happens in every order of events, in most, or in a few.
    """

    workload: WorkloadKey
    disruption: Disruption
    effect: RiskEffect
    running: int
    obstacle: T | None = None
    likelihood: Likelihood = "certain"


def affected_workloads(result: SimulationResult) -> list[WorkloadKey]:
    """Return the workloads that lack pods, or whose rollout or eviction does not finish."""
    keys = [pod.workload for pod in result.unscheduled] + [rollout.workload for rollout in result.stuck_rollouts]
    keys += (pod.workload for pod in blocked_by_volumes(result.session, result.tasks))
    keys += refused_restarts(result)
    if isinstance(result, DrainSimulation):
        keys += result.refused_workloads
        keys += (pod.workload for pod in (*result.pdb_blocked_pods, *result.unmanaged_pods))
        keys += (pod.workload for pod in result.returning_pods)
    return list(dict.fromkeys(keys))


def pods_by_workload(store: Store) -> dict[WorkloadKey, list[Pod]]:
    """Group the pods that a controller or a person could replace. A kubelet restarts static pods by itself."""
    pods: defaultdict[WorkloadKey, list[Pod]] = defaultdict(list)
    for pod in store.pods:
        if not (is_static_pod(pod) or ((owner := pod.metadata.controller) and is_node_agent(owner))):
            pods[store.workload_of(pod)].append(pod)
    return dict(pods)


class RiskSearch(Generic[T]):
    """The trials on one cluster.

    Args:
        simulator: The settled cluster. It is left unchanged.
        workloads: The workloads to report on, with their pods.
        diagnose: Says why workloads are affected, while the trial's fork is open. One that it omits is not judged.
        refusals: The workloads whose new pods are refused for a reason that the simulation does not know.
        fail_mode: How nodes fail.
        orders: How many orders of events a tight trial gets. None chooses by the size of the cluster.
    """

    def __init__(
        self,
        simulator: Simulator,
        workloads: Mapping[WorkloadKey, Sequence[Pod]],
        diagnose: Callable[[Disruption, SimulationResult, Sequence[WorkloadKey]], Mapping[WorkloadKey, T]],
        refusals: Mapping[WorkloadKey, BlockReason],
        fail_mode: FailMode,
        orders: int | None,
    ) -> None:
        self._simulator, self._diagnose, self._refusals = simulator, diagnose, refusals
        self._fail_mode, self._orders, self._spare_cycles = fail_mode, orders, 0
        is_available = simulator.api_state.is_available
        self.running = {key: list(filter(is_available, pods)) for key, pods in workloads.items()}
        simulator.api_state.commit_claims()  # once, not in every fork
        simulator.sync()
        self._spare_nodes = SpareNodes(simulator)
        self._admission = simulator.session.admission_control
        self.objections: list[AdmissionResponse] = []
        """What admission has said against the restarts so far."""

    def impacts(self, event: RiskEvent, observer: Observer = SILENT) -> Iterator[RiskImpact[T]]:
        """Yield the impacts of all disruptions of one kind."""
        self._spare_cycles = _CYCLES_FOR_REPEATS
        if event is RiskEvent.NOW:
            yield from self._trial(Disruption(event))
        elif event in (RiskEvent.POD_DELETION, RiskEvent.ROLLOUT):
            for done_count, key in enumerate(self.running):
                observer.progress(f"{event} trials", done_count, len(self.running))
                yield from self._rollout(key) if event is RiskEvent.ROLLOUT else self._pod_deletions(key)
        else:
            domains = self._domains(event)
            for done_count, (name, nodes) in enumerate(domains.items()):
                observer.progress(f"{event} trials", done_count, len(domains))
                yield from self._node_event(Disruption(event, name, fail_mode=self._fail_mode), nodes)

    def has_trials(self, event: RiskEvent) -> bool:
        """Return False if the cluster has only one node or zone, whose loss needs no simulation."""
        return event in (RiskEvent.NOW, RiskEvent.POD_DELETION, RiskEvent.ROLLOUT) or bool(self._domains(event))

    def _domains(self, event: RiskEvent) -> dict[str, list[str]]:
        unit = FailureUnit.ZONES if event is RiskEvent.ZONE_LOSS else FailureUnit.NODES
        domains = failure_domains(self._simulator, unit)
        return dict(sorted(domains.items())) if len(domains) > 1 else {}

    @cached_property
    def _workloads_by_node(self) -> dict[str, set[WorkloadKey]]:
        workloads: defaultdict[str, set[WorkloadKey]] = defaultdict(set)
        for key, pods in self.running.items():
            for pod in () if any(map(is_daemon_set_pod, pods[:1])) else pods:
                workloads[pod.spec.node_name].add(key)
        return workloads

    @cached_property
    def _may_preempt(self) -> bool:
        return len({record.priority for record in self._simulator.session.loaded_pods}) > 1

    def _node_event(self, disruption: Disruption, nodes: Sequence[str]) -> Iterator[RiskImpact[T]]:
        hosted = {key for node in nodes for key in self._workloads_by_node[node]}
        is_drain = disruption.event is RiskEvent.DRAIN
        is_safe = self._spare_nodes.covers_drain if is_drain else self._spare_nodes.covers_failure
        needs_trial = (hosted or self._may_preempt) and not (hosted.isdisjoint(self._refusals) and is_safe(nodes))
        impacts = self._repeated_trial(disruption) if needs_trial else []
        yield from impacts
        lost_nodes = set(nodes)
        for key in (
            () if is_drain else sorted(hosted - {each.workload for each in impacts if each.likelihood != "possible"})
        ):
            if all(pod.spec.node_name in lost_nodes for pod in self.running[key]):
                is_replaced = self.running[key][0].metadata.controller is not None
                yield RiskImpact(key, disruption, RiskEffect.INTERRUPTED if is_replaced else RiskEffect.DOWN, 0)

    def _pod_deletions(self, key: WorkloadKey) -> list[RiskImpact[T]]:
        """Delete all pods at once. If they all come back, so does each. If none does, the workload goes down."""
        pods, all_pods = self.running[key], Disruption(RiskEvent.POD_DELETION, workload=key)
        is_safe = key not in self._refusals and self._spare_nodes.covers_deletion(pods)
        if is_safe or not pods or pods[0].metadata.controller is None or not (together := self._trial(all_pods)):
            return []
        deletions = [replace(all_pods, target=pod.name) for pod in pods]
        down = next((each for each in together if each.workload == key and not each.running), None)
        # A StatefulSet's pods may only be waiting for the first one.
        if down is not None and (key.kind != "StatefulSet" or not pods[1:]):
            return [replace(down, disruption=deletion) for deletion in deletions]
        impacts = [impact for deletion in deletions for impact in self._trial(deletion)]
        if down is not None and sum(each.workload == key for each in impacts) == len(pods):
            return [replace(down, disruption=deletion) for deletion in deletions]
        return impacts

    def _rollout(self, key: WorkloadKey) -> list[RiskImpact[T]]:
        workload = self._simulator.api_state.ownership.workload(key)
        if not has_rollouts(workload) or not (self.running[key] or key.kind == "CronJob"):
            return []
        rollout = Disruption(RiskEvent.ROLLOUT, workload=key)
        for response in map(self._admission.admit, rollout_requests(workload, self.running[key])):
            if response.request.violations:
                self.objections.append(response)
            if isinstance(response, Refused):
                return self._trial(rollout)
        if (
            isinstance(workload, Deployment)
            and key not in self._refusals
            and self._spare_nodes.covers_rollout(workload)
        ):
            return []
        if key.kind != "DaemonSet":
            return self._repeated_trial(rollout)
        # Each of its pods has its own node, so only a quota can make the size of the batches matter.
        if not self._simulator.session.quotas.quotas_in(key.namespace):
            with self._simulator.fork() as fork:
                if not affected_workloads(self._simulate(replace(rollout, is_hurried=True), fork)):
                    return []
        return self._trial(rollout)

    def _repeated_trial(self, disruption: Disruption) -> list[RiskImpact[T]]:
        """Run a trial, and if it is tight, repeat it in other orders of events."""
        with self._simulator.fork() as fork:
            if can_repeat := self._orders != 1 and bool(self._orders or self._spare_cycles > 0):
                fork.measure_slack()
            result = self._simulate(disruption, fork)
            runs = [self._impacts_of(disruption, result)]
            is_small = self._orders or len(result.tasks) <= _MAX_REPEATED_PODS
            if not (can_repeat and is_small and is_worth_repeating(result, passes=True)):
                return runs[0]
        for seed in range(1, self._orders or _ORDERS):
            self._spare_cycles -= len(result.tasks)
            runs.append(self._trial(disruption, seed))
        return _merged_orders(runs)

    def _trial(self, disruption: Disruption, seed: int = 0) -> list[RiskImpact[T]]:
        with self._simulator.fork() as fork:
            fork.api_state.order = EventOrder(seed)
            return self._impacts_of(disruption, self._simulate(disruption, fork))

    def _simulate(self, disruption: Disruption, fork: Simulator) -> SimulationResult:
        if self._refusals:
            fork.informer.pod_creation.hooks.add(Refusals(self._refusals))
        return disruption.simulate(fork)

    def _impacts_of(self, disruption: Disruption, result: SimulationResult) -> list[RiskImpact[T]]:
        api_state, event = result.api_state, disruption.event
        running = {
            key: sum(map(api_state.is_available, api_state.descendant_pods(key)))
            for key in affected_workloads(result)
            if key in self.running
        }
        for pod in blocked_by_volumes(result.session, result.tasks) if running else ():
            if running.get(pod.workload):
                running[pod.workload] -= 1
        # A pod that was pending may take the place of the lost one.
        is_counted = event in (RiskEvent.NOW, RiskEvent.DRAIN, RiskEvent.ROLLOUT)
        keys = [key for key, count in running.items() if is_counted or count < len(self.running[key])]
        obstacles = self._diagnose(disruption, result, keys) if keys else {}
        return [
            RiskImpact(key, disruption, _effect(event, running[key]), running[key], obstacle)
            for key, obstacle in obstacles.items()
        ]


def _effect(event: RiskEvent, running: int) -> RiskEffect:
    if event is RiskEvent.NOW:
        return RiskEffect.STUCK
    if event is RiskEvent.DRAIN:
        return RiskEffect.BLOCKS_MAINTENANCE
    return RiskEffect.DEGRADED if running else RiskEffect.DOWN


def _merged_orders(runs: Sequence[Sequence[RiskImpact[T]]]) -> list[RiskImpact[T]]:
    """Return the worst case of each workload and effect, with how often it or something worse happens."""
    ranks_by_run = [{each.workload: each.effect.rank for each in run} for run in runs]

    def frequency(impact: RiskImpact[T]) -> int:
        return sum(ranks.get(impact.workload, inf) <= impact.effect.rank for ranks in ranks_by_run)

    impacts = sorted((each for run in runs for each in run), key=lambda each: -each.running)
    worst_cases = {(each.workload, each.effect): each for each in impacts}.values()
    unavoidable_rank = max(min(ranks.values(), default=inf) for ranks in ranks_by_run)
    merged: list[RiskImpact[T]] = []
    for impact in sorted(worst_cases, key=lambda each: -frequency(each)):
        # If every order takes some workload down, the most frequent victim stands for the others.
        is_likely = 2 * frequency(impact) > len(runs) or impact.effect.rank == unavoidable_rank
        unavoidable_rank = inf if is_likely and impact.effect.rank <= unavoidable_rank else unavoidable_rank
        likelihood: Likelihood = "certain" if frequency(impact) == len(runs) else "likely" if is_likely else "possible"
        merged.append(replace(impact, likelihood=likelihood))
    return merged
