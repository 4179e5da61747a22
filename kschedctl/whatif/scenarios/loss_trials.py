"""Try the loss of single nodes or zones on demand, for the pods in one part of a cluster."""

from __future__ import annotations

from collections.abc import Iterator, Set
from contextlib import contextmanager
from typing import Final

from msgspec import Struct

from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.scheduler.loop import ReportingOptions
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.orders import DEFAULT_ORDERS
from kschedctl.whatif.replica_nodes import is_replica
from kschedctl.whatif.risks.contest import Contest
from kschedctl.whatif.risks.disruption import Disruption, FailureUnit, failure_domains
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey

_FEW_WORKLOADS: Final = 10
"""With more, a trial of only their pods costs nearly as much as that of a whole zone."""


class Exposure(Struct, frozen=True):
    """The workloads that a loss leaves `short` of pods, and those that its shortage puts `at_stake` in any order."""

    short: Set[WorkloadKey] = frozenset()
    at_stake: Set[WorkloadKey] = frozenset()


class LossTrials:
    """The losses that concern the `reached` nodes of a settled cluster. No other pod may compete for those nodes.

    Attributes:
        domains: The sorted nodes or zones whose loss takes one of those nodes.
    """

    def __init__(self, simulator: Simulator, unit: FailureUnit, reached: Set[str]) -> None:
        simulator.api_state.commit_claims()  # once, not in every fork
        simulator.sync()
        self._simulator = simulator
        self._kind = DisruptionKind.ZONE_LOSS if unit is FailureUnit.ZONES else DisruptionKind.NODE_LOSS
        self._reached = reached
        self._nodes = failure_domains(simulator, unit)
        self._spare_nodes = SpareNodes(simulator, needs_slack=False)
        self._exposures: dict[str, Exposure] = {}
        self.domains = sorted(domain for domain, nodes in self._nodes.items() if not reached.isdisjoint(nodes))

    def is_proven_safe(self, domain: str) -> bool:
        """Return whether a loss is survived in every order, so that it needs no trial."""
        nodes = [name for name in self._nodes.get(domain, ()) if name in self._reached]
        return not nodes or self._spare_nodes.covers_failure(nodes, FailMode.GONE)

    @contextmanager
    def trial(
        self, domain: str, order: EventOrder | None = None, only: Set[WorkloadKey] | None = None
    ) -> Iterator[SimulationResult]:
        """Yield the result of a loss. It replaces the pods of the reached nodes, or `only` those of some workloads."""
        with self._simulator.fork(without=self._spare_nodes.inert_pods) as fork:
            fork.reporting = ReportingOptions(None)
            api_state = fork.api_state
            api_state.order = order or api_state.order
            for pod in filter(is_replica, api_state.pods_on(self._nodes[domain])):
                if pod.spec.node_name not in self._reached or (only and api_state.workload_of(pod) not in only):
                    api_state.delete_pod(pod)
            yield Disruption(self._kind, (domain,)).simulate(fork)

    @property
    def known_exposures(self) -> list[Exposure]:
        """What the losses do that were already tried."""
        return list(self._exposures.values())

    def exposures(self, domain: str, workloads: Set[WorkloadKey]) -> Iterator[Exposure]:
        """Yield what all losses do, starting with the cheapest evidence about `workloads` that `domain` has hit."""
        api_state = self._simulator.api_state
        pods = [pod for key in workloads for pod in api_state.descendant_pods(key)]
        needs_others = any(pod.spec.affinity and pod.spec.affinity.pod_affinity for pod in pods)
        if self._nodes.get(domain, [])[1:] and len(workloads) <= _FEW_WORKLOADS and not needs_others:
            # Pods that fail without any rival, as with a volume in that zone, fail in every order.
            with self.trial(domain, only=workloads) as result:
                short = {pod.workload for pod in result.unscheduled} & workloads
            yield Exposure(short)
        hosts = {pod.spec.node_name for pod in pods}
        for other in sorted(self.domains, key=lambda other: (other != domain, hosts.isdisjoint(self._nodes[other]))):
            yield self._exposure(other)

    def _exposure(self, domain: str) -> Exposure:
        """Return the workloads that a loss can hit."""
        if domain not in self._exposures and not self.is_proven_safe(domain):
            with self.trial(domain) as result:
                short = {pod.workload for pod in result.unscheduled}
                short.update(result.api_state.ownership.top_owner(pod.pod) for pod in result.unscheduled)
                at_stake = {key for key, stake in Contest(result).stakes.items() if stake.fewest < stake.wanted}
            self._exposures[domain] = Exposure(short, at_stake)
        return self._exposures.setdefault(domain, Exposure())

    def in_another_order(self, domain: str, workloads: Set[WorkloadKey], *, are_short: bool) -> Set[WorkloadKey]:
        """Return the `workloads` that some other order of a loss leaves short of pods, or else leaves complete."""
        undecided = set(workloads)
        for seed in range(1, self._simulator.session.scheduler.options.orders or DEFAULT_ORDERS):
            if not undecided:
                break
            with self.trial(domain, EventOrder(seed)) as result:
                short = {pod.workload for pod in result.unscheduled}
            undecided = undecided - short if are_short else undecided & short
        return workloads - undecided
