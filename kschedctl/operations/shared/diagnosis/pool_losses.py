"""Try the loss of each node of a pool as it is today, and ask the autoscaler about the losses that fail."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cache
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.autoscaling.results import NewNode
from kschedctl.causes.base import BlockedWorkload, named
from kschedctl.observer import Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.diagnosis.risk_causes import Diagnoser
from kschedctl.reports.cause.build import blocked_report
from kschedctl.reports.diagnostic.findings import ranked_doubts
from kschedctl.reports.model import Caveat
from kschedctl.reports.overview.model import PoolNodeLoss
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.growth.placeholders import harmed_workloads
from kschedctl.whatif.growth.pools import MeasuredPool
from kschedctl.whatif.orders import in_order
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.rivalry import MAX_REPEATED_LOSSES, ORDERS_OF_A_LOSS, may_differ_in_other_orders
from kschedctl.workloads.workload import WorkloadKey

_NODES_IF_FAILING: Final = 30


class _LossTrial(Struct, frozen=True):
    """What the loss of one node does in one order of events.

    Attributes:
        node: The lost node.
        seed: The number of the order of events.
        blocked: The workloads that lack pods. Those that only lack capacity come first.
        new_nodes: The nodes that autoscalers add.
        is_judged: Whether every displaced pod could be evaluated.
        is_tight: Whether another order could give another result.
        doubts: What the input lacks to evaluate the displaced pods.
        pinned: The workloads that lack only pods which are pinned to the node.
    """

    node: str
    seed: int
    blocked: Sequence[BlockedWorkload]
    new_nodes: Sequence[NewNode]
    is_judged: bool
    is_tight: bool
    doubts: Sequence[Caveat]
    pinned: frozenset[WorkloadKey]

    def without_pinned(self) -> _LossTrial:
        return replace(self, blocked=[entry for entry in self.blocked if entry.workload not in self.pinned])

    @property
    def lacks_capacity(self) -> bool:
        return any(entry.lacks_room for entry in self.blocked)


class PoolLosses:
    """The node losses of one settled cluster, which they leave unchanged."""

    def __init__(self, cluster: Cluster, simulator: Simulator, fail_mode: FailMode, observer: Observer) -> None:
        self._cluster = cluster
        self._simulator = simulator
        self._fail_mode = fail_mode
        self._observer = observer
        simulator.api_state.commit_claims()  # once, not in every fork
        simulator.sync()
        self._daemon_pods: dict[tuple[str, str], list[AdmittedPod]] = {}
        self._spare_nodes = SpareNodes(simulator, needs_slack=False)

    def report(self, pool: MeasuredPool) -> PoolNodeLoss:
        """Return the worst loss of a pool's nodes. Only a failure lets a large pool skip some."""
        nodes = pool.nodes
        try_loss = cache(self._try)
        trials: list[_LossTrial] = []
        for done_count, node in enumerate(nodes):
            if done_count >= _NODES_IF_FAILING and any(trial.without_pinned().blocked for trial in trials):
                nodes = nodes[:done_count]
                break
            self._observer.progress("node losses", done_count, len(nodes))
            if not self._spare_nodes.covers_failure([node], self._fail_mode):
                trials.append(try_loss(node))
        report = self._worst(trials, len(nodes), try_loss)
        if not (pinned := {key for trial in trials for key in trial.pinned}):
            return report
        others = self._worst(
            [trial.without_pinned() for trial in trials],
            len(nodes),
            lambda *loss, **options: try_loss(*loss, **options).without_pinned(),
        )
        return replace(report, pinned=list(map(named, sorted(pinned))), except_pinned=others)

    def _worst(self, trials: list[_LossTrial], node_count: int, try_loss: Callable[..., _LossTrial]) -> PoolNodeLoss:
        if not any(trial.blocked for trial in trials):
            trials = [*trials, *self._in_other_orders(trials, try_loss)]
        if not (failed := [trial for trial in trials if trial.blocked]):
            survives = True if all(trial.is_judged for trial in trials) else None
            doubt = next((doubt for trial in trials for doubt in trial.doubts), None)
            return _with_new_nodes(PoolNodeLoss(survives=survives, nodes_tried=node_count, doubt=doubt), trials)
        failed.sort(key=lambda trial: (not trial.lacks_capacity, -len(trial.blocked), trial.node))
        report = PoolNodeLoss(survives=False, nodes_tried=node_count)
        if self._cluster.autoscales or not self._simulator.session.has_autoscaler:
            return _with_failures(report, failed)
        previews = []
        for trial in failed:
            preview = try_loss(trial.node, trial.seed, is_preview=True)
            if preview.blocked:  # a loss that no new node makes up for is the worst
                others = [other for other in failed if other is not trial]
                return _with_failures(replace(report, survives_with_autoscaler=False), [preview, *others])
            previews.append(preview)
        return _with_new_nodes(_with_failures(replace(report, survives_with_autoscaler=True), failed), previews)

    def _in_other_orders(self, passed: list[_LossTrial], try_loss: Callable[..., _LossTrial]) -> Iterator[_LossTrial]:
        """Repeat the first tight trials, until one fails."""
        order_count = (self._cluster.options.orders or ORDERS_OF_A_LOSS) if self._cluster.transport is None else 1
        for trial in [trial for trial in passed if trial.is_tight][:MAX_REPEATED_LOSSES]:
            for seed in range(1, order_count):
                yield (repeat := try_loss(trial.node, seed))
                if repeat.blocked:
                    return

    def _try(self, node: str, seed: int = 0, *, is_preview: bool = False) -> _LossTrial:
        loss = Disruption(DisruptionKind.NODE_LOSS, (node,), fail_mode=self._fail_mode)
        with self._simulator.fork(without=self._spare_nodes.inert_pods) as fork, in_order(fork, seed):
            api_state = fork.api_state
            earlier_reads = api_state.order.read_count
            api_state.template_daemon_pods = self._daemon_pods
            if is_preview:
                api_state.autoscaling = replace(api_state.autoscaling, enabled=True)
                api_state.scale_up.unmodeled = []  # the verdict does not rest on a preview
            fork.measure_slack()
            result = loss.simulate(fork)
            keys = harmed_workloads(result)
            diagnoser = Diagnoser(self._cluster, {}, diagnoses=False)
            blocked = diagnoser(loss, result, keys) if keys else {}
            return _LossTrial(
                node,
                seed,
                sorted(blocked.values(), key=lambda entry: not entry.lacks_room),
                api_state.scale_up.nodes,
                is_judged=len(blocked) == len(keys),
                is_tight=may_differ_in_other_orders(result, earlier_reads),
                doubts=ranked_doubts(diagnoser.caveats),
                pinned=frozenset(keys).difference(harmed_workloads(result, except_pinned_to=[node])),
            )


def _with_new_nodes(report: PoolNodeLoss, trials: Sequence[_LossTrial]) -> PoolNodeLoss:
    new_nodes = max((trial.new_nodes for trial in trials), key=len, default=())
    return replace(report, new_nodes=len(new_nodes), autoscaler=new_nodes[0].autoscaler.value) if new_nodes else report


def _with_failures(report: PoolNodeLoss, failed: Sequence[_LossTrial]) -> PoolNodeLoss:
    worst = failed[0]
    return replace(
        report,
        failing_nodes=[trial.node for trial in failed],
        first=blocked_report(worst.blocked[0]),
        workloads=[named(entry.workload) for entry in worst.blocked],
        lacks_capacity=worst.lacks_capacity,
        depends_on_order=bool(worst.seed),
    )
