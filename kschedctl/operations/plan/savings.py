"""The Python API of `plan --shrink --replace-pool '*'`: what resizing, other node types and removals save.

    from kschedctl import Cluster, ConsolidationQuestion, savings

    answer = savings(Cluster.load("prod.json.gz"), ConsolidationQuestion(catalogue="catalogue.yaml"))
    for step in answer.steps:
        print(step.action, step.pool, step.monthly_saving)

The result is a `kschedctl.reports.savings.model.Savings`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace as replace_change
from typing import BinaryIO

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.instance_type_file import InstanceTypeFile
from kschedctl.diagnosis.findings.subjects import NodeAutoscaling
from kschedctl.diagnosis.findings.wait_findings import WaitJudge
from kschedctl.errors import UsageError
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.plan.bills import present_bill
from kschedctl.operations.plan.next_size import minding_next_size
from kschedctl.operations.plan.replace_pool import PoolRequirements, find_cheaper_move
from kschedctl.operations.plan.shrink import ConsolidationQuestion, ShrinkPlanner, read_shrink_question
from kschedctl.operations.shared.answer import DiagnosedQuestion, SimulatedQuestion, answer
from kschedctl.operations.shared.inputs.apply_changes import with_changes_applied
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.shared.open_question import OpenQuestion
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.plan.model import NodePlan
from kschedctl.reports.savings.build import rival_text, savings_report
from kschedctl.reports.savings.model import Savings
from kschedctl.whatif.capacity.headroom import ReserveHeadroom
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.pool_names import UNNAMED_POOL, pool_members, pool_rows
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.changes.right_size import RightSize
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.node_planning.node_prices import hourly_prices, without_removed_models
from kschedctl.whatif.node_planning.node_type_catalog import catalog_for_cluster
from kschedctl.whatif.node_planning.requirements import DEFAULT_MAX_TRIALS
from kschedctl.whatif.node_planning.safe_shrink import overfull_pools
from kschedctl.whatif.risks.new_risks import PresentLosses
from kschedctl.whatif.simulate import simulate


def savings(
    cluster: Cluster, question: ConsolidationQuestion, *, stdin: BinaryIO | None = None, observer: Observer = SILENT
) -> Savings:
    """Find steps that lower the cost of nodes: any `RightSize` change, a cheaper type for each pool, and removals.

    Each step runs on the result of the one before. By default, none may leave the cluster less safe than the input.

    Raises:
        UsageError: The catalogue has no prices, the question has manifests or a `ReplacePool`, or as for
            `consolidate`.
        InputError: As for `consolidate`.
        UnsupportedError: As for `consolidate`.
    """
    if question.manifests:
        raise UsageError("--replace-pool '*' cannot be combined with manifests", hint="Name one pool instead.")
    if any(isinstance(change, ReplacePool) for change in question.changes):
        raise UsageError("--replace-pool '*' cannot be combined with another --replace-pool")
    prepared, type_file, ignored_autoscaling = read_shrink_question(cluster, question, stdin, observer)
    if type_file is None or present_bill(prepared.changed, type_file) is None:
        raise UsageError("--replace-pool '*' requires prices", hint="Pass --catalogue FILE with a pricePerHour.")
    priced_file = type_file
    prepared = replace(prepared, cluster=prepared.cluster.with_autoscaling(False, instance_types=type_file))

    def ask(at_rest: PreparedSimulation, progress: Observer) -> DiagnosedQuestion[Savings]:
        report = _SavingsPlanner(at_rest, question, priced_file, ignored_autoscaling, progress).plan()
        simulated = SimulatedQuestion(spec=at_rest.plan(ignore_pending=True), find_blocked=list, wants_fixes=False)
        return DiagnosedQuestion(at_rest, simulated, lambda _: report)

    def judge_waits(planned: DiagnosedQuestion[Savings]) -> WaitJudge:
        return WaitJudge(min_node_count=0)

    asked = OpenQuestion(minding_next_size(ask), evicts=True, judge_waits=judge_waits)
    report: Savings = answer(prepared, asked, observer)
    return report


class _SavingsPlanner:
    """Takes the steps in one state of the cluster. The question's own changes are part of the first."""

    def __init__(
        self,
        prepared: PreparedSimulation,
        question: ConsolidationQuestion,
        type_file: InstanceTypeFile,
        ignored_autoscaling: Sequence[NodeAutoscaling],
        observer: Observer,
    ) -> None:
        self._input = prepared
        self._current = prepared
        self._question = question
        self._type_file = type_file
        self._ignored_autoscaling = ignored_autoscaling
        self._observer = observer
        self._survival = question.tolerance(
            question.survive_nodes, question.survive_zones, except_pinned=question.except_pinned
        )
        changes = [change for change in prepared.plan().changes if not isinstance(change, RightSize)]
        self._is_resized = len(changes) < len(prepared.plan().changes)
        spec = prepared.plan(changes=[*changes, ReserveHeadroom(question.headroom)], ignore_pending=True)
        today = simulate(prepared.cluster.session, prepared.scheduling, spec).simulator
        self._input_losses = PresentLosses(today, self._survival.mode, observer)
        self._moves: list[NodePlan] = []
        self._why_same_type: dict[str, str] = {}

    def plan(self) -> Savings:
        """Move the pools from the dearest down, and then remove nodes."""
        bill = present_bill(self._input.changed, self._type_file)
        assert bill is not None
        pools = self._pools_by_cost()
        for number, (pool, nodes) in enumerate(pools.items()):
            self._observer.progress("pools compared with other node types", number, len(pools))
            if reason := self._why_not_movable(pool, nodes) or self._move(pool):
                self._why_same_type[pool] = reason
        wants_spare_node = self._survival.nodes or not (self._survival.zones or self._question.bare_minimum)
        return savings_report(
            self._moves,
            self._removals(),
            self._why_same_type,
            bill,
            changes=self._input.change_texts,
            failing_pools=sorted(overfull_pools(self._input_losses)) if wants_spare_node else [],
            is_resized=self._is_resized,
        )

    def _pools_by_cost(self) -> dict[str, set[str]]:
        api_state = self._input.changed
        names = [name or UNNAMED_POOL for name, _ in pool_rows(self._input_losses.today.session.cluster)]
        members = {name: {node.name for node in pool_members(api_state, name)} for name in names}
        catalog = catalog_for_cluster(self._type_file, api_state.nodes, self._input.removed_nodes)
        prices = hourly_prices(catalog, api_state, api_state.nodes)
        names.sort(key=lambda name: -round(sum(prices.get(node, 0) for node in sorted(members[name])), 6))
        self._why_same_type |= {name: "a node has no price" for name in names if members[name] - prices.keys()}
        return {name: members[name] for name in names if name not in self._why_same_type}

    def _why_not_movable(self, pool: str, nodes: Collection[str]) -> str:
        kept = (node for target in self._question.keep for node in find_nodes(self._input.changed, target))
        if any(node.name in nodes for node in kept):
            return "--keep names one of its nodes"
        # Nodes without a pool label go by their type, so an earlier move may have joined them.
        rows = {name or UNNAMED_POOL for name, _ in pool_rows(self._current.cluster.session.cluster)}
        if self._moves and (pool not in rows or len(pool_members(self._current.changed, pool)) != len(nodes)):
            return "an earlier step changes its nodes"
        return ""

    def _move(self, pool: str) -> str:
        """Move a pool to a cheaper type, or return why it keeps its own."""
        question = self._question
        requirements = PoolRequirements(
            survival=self._survival,
            survive_as_today=False,
            bare_minimum=question.bare_minimum,
            headroom=question.headroom,
            max_cost=None,
            max_trials=DEFAULT_MAX_TRIALS,
        )
        changes = self._current.options.changes
        asked = _with_changes(self._current, [*changes, ReplacePool(pool)])
        move = find_cheaper_move(asked, requirements, self._input_losses, self._observer)
        if move.change is None or move.report is None:
            return rival_text(move.rival)
        if not move.report.is_found or move.report.verdict == "no":
            blockers = (finding.reason or finding.message for finding in move.report.findings if finding.blocks)
            return next(blockers, "the move fails")
        self._moves.append(move.report)
        # No later step may count on more than the least that the new nodes may have.
        moved = with_changes_applied(self._current.cluster, [*changes, replace_change(move.change, bound="low")])
        nodes = moved.session.cluster.nodes.objects
        self._type_file = without_removed_models(self._type_file, self._current.changed.loaded.nodes, nodes)
        moved = moved.with_autoscaling(False, instance_types=self._type_file)
        self._current = _with_changes(replace(self._current, cluster=moved), [])
        return ""

    def _removals(self) -> Consolidation:
        """Search among the nodes of the input. A move has already sized its pool."""
        question = self._question
        nodes = self._current.changed.nodes
        known = {node.name for node in self._input.changed.nodes}
        new_nodes = [node.name for node in nodes if node.name not in known]
        question = replace(question, keep=[*question.keep, *new_nodes], allows_estimates=False)
        # With its own rollouts, a search compares each set of requests with the input by itself.
        losses = None if self._is_resized and not self._moves else self._input_losses
        planner = ShrinkPlanner(
            self._current, question, self._type_file, self._ignored_autoscaling, self._observer, losses
        )
        return planner.plan().report


def _with_changes(prepared: PreparedSimulation, changes: Sequence[Change]) -> PreparedSimulation:
    return replace(prepared, options=replace(prepared.options, changes=changes, change_texts=None))
