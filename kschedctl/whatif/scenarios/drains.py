"""The `drainable` expectation."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.phrases import names_text, plural
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.task import Task
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.targets import EVERY_NODE, find_nodes_to_drain
from kschedctl.whatif.disruption.drain import Deadlock, DrainPlan
from kschedctl.whatif.scenarios.checks import ExpectationResult, Rule, Violation
from kschedctl.whatif.scenarios.registry import ExpectationType
from kschedctl.whatif.scenarios.values import Drainable
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey, key_of

_NAMED = 4
_MOST = 20


class _Blocker(Struct):
    """A reason that blocks `drains`, with the workload, PDB and pod involved, if any."""

    why: str
    workload: WorkloadKey | None = None
    budget: PodDisruptionBudget | None = None
    task: Task | None = None
    drains: list[list[str]] = field(default_factory=list)

    def finding(self) -> Violation:
        """Convert to a finding that points at the PDB, if there is one."""
        nodes = [node for drain in self.drains for node in drain]
        text = f"{names_text(nodes, _NAMED)} cannot be drained: {self.why}"
        finding = Violation(
            text,
            self.workload,
            task=self.task,
            drained=tuple(self.drains[0]),
            other_drains=len(self.drains) > 1,
        )
        if self.budget is None:
            return finding
        rule = "minAvailable" if self.budget.spec.max_unavailable is None else "maxUnavailable"
        return replace(finding, about=key_of(self.budget), field=("spec", rule))


def check_drainable(
    wanted: Drainable, found: SimulationResult, observer: Observer = SILENT
) -> ExpectationResult:
    """Check that nodes can be drained after the simulation, one at a time or together.

    Raises:
        UsageError: No node matches.
    """
    nodes = [node.name for node in find_nodes_to_drain(found.world, wanted.nodes)]
    chosen = [nodes] if wanted.together else [[name] for name in nodes]
    found.world.commit_claims()  # once, not in every fork
    budgets = {pdb.full_name: pdb for pdb in found.world.all(PodDisruptionBudget)}
    blockers: dict[str, _Blocker] = {}
    for done, together in enumerate(chosen):
        observer.progress("drains", done, len(chosen))
        with found.simulator.fork() as fork:
            plan = DrainPlan(fork, found.plan, found.session, together)
        for blocker in _blockers(plan, budgets):
            known = blockers.setdefault(blocker.why, blocker)
            known.drains.append(together)
    findings = [blocker.finding() for blocker in [*blockers.values()][:_MOST]]
    if (more := len(blockers) - _MOST) > 0:
        findings.append(Violation(f"{plural(more, 'more drain blocker')} not shown"))
    return ExpectationResult(Rule.DRAINABLE, _title(wanted, nodes), ("drainable",), tuple(findings))


def drain_findings(plan: DrainPlan, nodes: list[str]) -> list[Violation]:
    """Describe each blocker of one drain of `nodes`."""
    budgets = {pdb.full_name: pdb for pdb in plan.world.all(PodDisruptionBudget)}
    return [replace(blocker, drains=[nodes]).finding() for blocker in _blockers(plan, budgets)]


def _title(wanted: Drainable, nodes: Sequence[str]) -> str:
    if len(nodes) == 1:
        return f"{nodes[0]} can be drained"
    which = "" if wanted.nodes == EVERY_NODE else f" matching {wanted.nodes}"
    if wanted.together:
        return f"all nodes{which} can be drained together"
    return f"every node{which} can be drained, one at a time"


def _blockers(plan: DrainPlan, budgets: Mapping[str, PodDisruptionBudget]) -> Iterator[_Blocker]:
    whose = {drained.pod.full_name: drained.workload for drained in plan.pods}
    if bare := plan.unmanaged:
        names = names_text([drained.pod.full_name for drained in bare], _NAMED)
        why = f"no controller manages {names}, so kubectl drain requires --force"
        yield _Blocker(why, bare[0].workload if len(bare) == 1 else None)
    several: dict[tuple[str, ...], list[Deadlock]] = {}
    for deadlock in plan.deadlocks:
        owners = {whose[name] for name in deadlock.pods}
        workload = min(owners) if len(owners) == 1 else None
        if deadlock.several:
            several.setdefault(deadlock.pods, []).append(deadlock)
            continue
        why = f"PodDisruptionBudget {deadlock.budget} allows no disruption: {deadlock.state}"
        yield _Blocker(why, workload, budgets.get(deadlock.budget))
    for pods, covering in several.items():
        names = names_text([deadlock.budget for deadlock in covering], _NAMED)
        why = f"the Eviction API rejects {names_text(pods, _NAMED)}, selected by more than one PDB ({names})"
        yield _Blocker(why, whose[pods[0]], budgets.get(covering[0].budget))
    waiting: dict[tuple[WorkloadKey, str], list[Task]] = {}
    for task in plan.unscheduled:
        waiting.setdefault((task.workload, task.cause), []).append(task)
    for (workload, reason), tasks in waiting.items():
        yield _Blocker(
            f"{plural(len(tasks), 'pod')} of {workload} cannot be rescheduled: {reason}",
            workload,
            task=tasks[0],
        )
    for task in plan.returning:
        why = f"{task.name} would return because it tolerates the cordon or sets spec.nodeName"
        yield _Blocker(why, task.workload)


def _parse(data: str | Mapping[str, Any], _: ChangeContext) -> Drainable:
    return Drainable(data) if isinstance(data, str) else Drainable(data["nodes"], data.get("together", False))


DRAINABLE: Final = ExpectationType[Drainable](
    rule="drainable",
    key="drainable",
    description="Nodes can be drained: PDBs allow the evictions and all pods are rescheduled.",
    schema={
        "description": (
            "These nodes must be drainable afterward: PodDisruptionBudgets allow the "
            "evictions, and every replacement pod is scheduled."
        ),
        "anyOf": [
            {"$ref": "#/$defs/nodes"},
            {
                "type": "object",
                "required": ["nodes"],
                "additionalProperties": False,
                "properties": {
                    "nodes": {"$ref": "#/$defs/nodes"},
                    "together": {
                        "type": "boolean",
                        "description": (
                            "Drain the nodes together instead of testing each separately. Defaults to false."
                        ),
                    },
                },
            },
        ],
    },
    parse=_parse,
    check=lambda wanted, context: [check_drainable(wanted, context.result, context.observer)],
    next_step="To see the fixes for another node, run kschedctl drain NODE on the same cluster",
    attributes=("drainable",),
    order=80,
)
