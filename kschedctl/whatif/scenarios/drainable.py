"""The `drainable` expectation."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.targets import ALL_NODES, find_nodes_to_drain
from kschedctl.whatif.disruption.drain import BlockingPdb, DrainSimulation, return_setting
from kschedctl.whatif.disruption.overdue_pods import hangs_drain
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.orders import Question, slack_of, tightest
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.scenarios.baseline import cause_key, displaced_amounts
from kschedctl.whatif.scenarios.check_results import MAX_FINDINGS, ExpectationResult, Violation, limited
from kschedctl.whatif.scenarios.registry import ExpectationType, object_schema
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.scenarios.values import DrainableExpectation
from kschedctl.whatif.simulate import SimulationResult

_MAX_NAMES = 4


class _DrainBlocker(Struct):
    """A reason that blocks `drains`, with the workload, PDB and pod involved, if any."""

    reason: str
    workload: WorkloadKey | None = None
    pdb: PodDisruptionBudget | None = None
    sample_pod: TrackedPod | None = None
    drains: list[list[str]] = field(default_factory=list)
    amounts: Mapping[str, float] = {}
    size: int = 1

    @property
    def message(self) -> str:
        """The reason, and why the pod has no node."""
        return f"{self.reason}: {self.sample_pod.cause}" if self.sample_pod else self.reason

    def to_finding(self) -> Violation:
        """Convert to a finding that points at the PDB, if there is one."""
        nodes = [node for batch in self.drains for node in batch]
        subject = f"{format_names(nodes, _MAX_NAMES)} cannot be drained"
        violation = Violation(
            f"{subject}: {self.message}",
            self.workload,
            effect=f"{subject}: {self.reason}",
            task=self.sample_pod,
            drained=tuple(self.drains[0]),
            other_drains=len(self.drains) > 1,
            cause=cause_key(self.sample_pod) if self.sample_pod else "PDB" if self.pdb else "",
            amounts=self.amounts,
            size=self.size,
            depends_on_placement=self.sample_pod is not None,
        )
        if self.pdb is None:
            return violation
        pdb_field = "minAvailable" if self.pdb.spec.max_unavailable is None else "maxUnavailable"
        return replace(violation, about=workload_key(self.pdb), field=("spec", pdb_field))


def check_drainable(
    expectation: DrainableExpectation,
    simulation_result: SimulationResult,
    observer: Observer = SILENT,
    max_findings: int | None = MAX_FINDINGS,
) -> ExpectationResult:
    """Check that nodes can be drained after the simulation, one at a time or together.

    Raises:
        UsageError: No node matches.
    """
    selected = find_nodes_to_drain(simulation_result.api_state, expectation.nodes, together=expectation.together)
    nodes = [node.name for node in selected]
    node_batches = [nodes] if expectation.together else [[name] for name in nodes]
    simulation_result.api_state.commit_claims()  # once, not in every fork
    pdbs = {pdb.full_name: pdb for pdb in simulation_result.api_state.all(PodDisruptionBudget)}
    blockers_by_reason: dict[str, _DrainBlocker] = {}
    trials: list[tuple[float, Question]] = []
    spare_nodes = SpareNodes(simulation_result.simulator)
    for done_count, node_batch in enumerate(node_batches):
        observer.progress("drains", done_count, len(node_batches))
        if spare_nodes.covers_drain(node_batch):
            continue
        drain = Disruption(DisruptionKind.DRAIN, tuple(node_batch))
        with drain.trial(
            simulation_result.simulator, measures_slack=simulation_result.spec.measures_slack
        ) as drain_result:
            assert isinstance(drain_result, DrainSimulation)
        title = f"the drain of {format_names(node_batch, _MAX_NAMES)}"
        trials.append((slack_of(drain_result.simulator), Question(drain.after_changes, title=title)))
        for blocker in _blockers(drain_result, pdbs):
            existing_blocker = blockers_by_reason.setdefault(blocker.message, blocker)
            existing_blocker.drains.append(node_batch)
    findings = [blocker.to_finding() for blocker in blockers_by_reason.values()]
    violations = limited(findings, max_findings, "drain blocker")
    title = _title(expectation, nodes)
    pods = simulation_result.api_state.pods_on(nodes, finished=True)
    return ExpectationResult(
        ExpectationRule.DRAINABLE,
        title,
        ("drainable",),
        violations,
        tight_trials=tightest(trials),
        overdue_pods=tuple(pod for pod in pods if hangs_drain(simulation_result.api_state, pod)),
    )


def drain_findings(drain_result: DrainSimulation, nodes: list[str]) -> list[Violation]:
    """Describe each blocker of one drain of `nodes`."""
    pdbs = {pdb.full_name: pdb for pdb in drain_result.api_state.all(PodDisruptionBudget)}
    return [replace(blocker, drains=[nodes]).to_finding() for blocker in _blockers(drain_result, pdbs)]


def _title(expectation: DrainableExpectation, nodes: Sequence[str]) -> str:
    if len(nodes) == 1:
        return f"{nodes[0]} can be drained"
    selector_text = "" if expectation.nodes == ALL_NODES else f" matching {expectation.nodes}"
    if expectation.together:
        return f"all nodes{selector_text} can be drained together"
    return f"every node{selector_text} can be drained, one at a time"


def _blockers(drain_result: DrainSimulation, pdbs: Mapping[str, PodDisruptionBudget]) -> Iterator[_DrainBlocker]:
    workload_by_pod = {pod.pod.full_name: pod.workload for pod in drain_result.pods}
    for text, refusal in {refusal.reason.text: refusal for refusal in drain_result.refusals}.items():
        yield _DrainBlocker(text, refusal.workload, amounts={text: 1})
    if unmanaged_pods := drain_result.unmanaged_pods:
        names = format_names([pod.pod.full_name for pod in unmanaged_pods], _MAX_NAMES)
        message = f"no controller manages {names}, so kubectl drain requires --force"
        yield _DrainBlocker(
            message,
            unmanaged_pods[0].workload if len(unmanaged_pods) == 1 else None,
            amounts={pod.pod.full_name: 1 for pod in unmanaged_pods},
            size=len(unmanaged_pods),
        )
    overlapping_pdbs: dict[tuple[str, ...], list[BlockingPdb]] = {}
    for pdb in drain_result.blocking_pdbs:
        owning_workloads = {workload_by_pod[name] for name in pdb.pods}
        workload = min(owning_workloads) if len(owning_workloads) == 1 else None
        if pdb.overlaps_other_pdbs:
            overlapping_pdbs.setdefault(pdb.pods, []).append(pdb)
            continue
        message = f"PodDisruptionBudget {pdb.pdb_name} allows no disruption: {pdb.status_text}"
        yield _DrainBlocker(message, workload, pdbs.get(pdb.pdb_name), amounts={f"PDB {pdb.pdb_name}": 1})
    for pods, covering_pdbs in overlapping_pdbs.items():
        names = format_names([pdb.pdb_name for pdb in covering_pdbs], _MAX_NAMES)
        message = f"the Eviction API rejects {format_names(pods, _MAX_NAMES)}, selected by more than one PDB ({names})"
        first_pdb = pdbs.get(covering_pdbs[0].pdb_name)
        yield _DrainBlocker(message, workload_by_pod[pods[0]], first_pdb, amounts={f"PDBs {names}": 1})
    pending_by_reason = group_pairs(((pod.workload, pod.cause), pod) for pod in drain_result.unscheduled)
    for (workload, _), tracked_pods in pending_by_reason.items():
        yield _DrainBlocker(
            f"{plural(len(tracked_pods), 'pod')} of {workload} cannot be rescheduled",
            workload,
            sample_pod=tracked_pods[0],
            amounts=displaced_amounts(drain_result.unscheduled, {workload}),
            size=sum(1 + pod.extra_copies for pod in drain_result.unscheduled if pod.workload == workload),
        )
    for tracked_pod in drain_result.returning_pods:
        message = f"{tracked_pod.name} would return because of {return_setting(tracked_pod)}"
        yield _DrainBlocker(message, tracked_pod.workload, amounts={f"{tracked_pod.workload} returns": 1})


def _parse(raw_expectation: str | Mapping[str, Any], _: ChangeContext) -> DrainableExpectation:
    if isinstance(raw_expectation, str):
        return DrainableExpectation(raw_expectation)
    return DrainableExpectation(raw_expectation["nodes"], raw_expectation.get("together", False))


DRAINABLE: Final = ExpectationType[DrainableExpectation](
    rule="drainable",
    failure="nodes cannot be drained",
    key="drainable",
    description="Nodes can be drained: PDBs allow the evictions and all pods are rescheduled.",
    schema={
        "description": (
            "These nodes must be drainable afterward: PodDisruptionBudgets allow the "
            "evictions, and every replacement pod is scheduled."
        ),
        "anyOf": [
            {"$ref": "#/$defs/nodes"},
            object_schema(
                required=["nodes"],
                nodes={"$ref": "#/$defs/nodes"},
                together={
                    "type": "boolean",
                    "description": "Drain the nodes together instead of testing each separately. Defaults to false.",
                },
            ),
        ],
    },
    parse=_parse,
    check=lambda wanted, context: [check_drainable(wanted, context.result, context.observer, context.max_findings)],
    attributes=("drainable",),
    order=80,
)
