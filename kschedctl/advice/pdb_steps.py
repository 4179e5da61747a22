"""The steps for PDBs that block a drain."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain

from msgspec.structs import replace

from kschedctl.advice.fix import Fix, FixReach, placed_on
from kschedctl.advice.patch_target import PatchTarget
from kschedctl.advice.question import Failures
from kschedctl.advice.trials import Trials
from kschedctl.causes.stages.pdb_fixes import overlap_candidates, pdb_candidates
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import object_key
from kschedctl.simulation.disruption_budgets import PdbState
from kschedctl.whatif.disruption.drain import DrainSimulation


def pdb_fixes(trials: Trials, failures: Failures) -> list[Fix]:
    """Return fixes for each PDB that blocks a drain: at most one for ready pods, and one for unready pods.

    Each trial has the next candidate of every PDB, so that their number does not matter. If none works, a further
    replica or a relaxed PDB may only need something else too, such as a node.
    """
    lists_by_pdb = _candidates_by_pdb(failures)
    for name, (_, lists) in lists_by_pdb.items():
        for candidates in lists:
            admitted = (step for step in candidates if not trials.refuses((step,)))
            candidates[:] = [replace(step, subject=f"PodDisruptionBudget {name}") for step in admitted]
    queues = {name: [list(steps) for steps in lists if steps] for name, (_, lists) in lists_by_pdb.items()}
    fixes: dict[str, list[Fix]] = {name: [] for name in queues}
    while current := {name: queue[0][0] for name, queue in queues.items() if queue}:
        steps = (*failures.steps, *current.values())
        if not (trials.runs_left or all(trials.has_run(simulation, steps) for simulation in failures.simulations)):
            break
        trial = trials.attempt(failures.simulations, steps)
        for name, step in current.items():
            pdb_state, lists = lists_by_pdb[name]
            queue = queues[name]
            if nodes := _replacement_nodes(trial, failures, pdb_state, step) if trial else []:
                fix = Fix((step,), step.kind.cost, placed_on(nodes, 0), reach=FixReach.CAUSE, scope="workload")
                target = PatchTarget(Reference("PodDisruptionBudget", *object_key(pdb_state.source)))
                fixes[name].append(replace(fix, definitions=failures.definitions, target=target))
            elif len(queue[0]) > 1:
                del queue[0][0]
                continue
            else:
                candidates = next(tried for tried in lists if tried and tried[-1] is step)
                fixes[name].append(Fix((next((tried for tried in candidates if tried.scaled), candidates[0]),)))
            del queue[0]
    return list(chain(*fixes.values()))


def _candidates_by_pdb(failures: Failures) -> dict[str, tuple[PdbState, list[list[ChangeStep]]]]:
    lists_by_pdb = {}
    for _, result in failures.failing:
        api_state = result.api_state
        unschedulable = {pod.workload for pod in result.unscheduled}  # their PDBs are not the cause
        for pod in result.pdb_blocked_pods if isinstance(result, DrainSimulation) else ():
            pdb_state = pod.blocking_pdbs[0] if len(pod.blocking_pdbs) == 1 else None
            if pdb_state and pod.workload not in unschedulable and pdb_state.name not in lists_by_pdb:
                workload = api_state.ownership.workload(api_state.ownership.scale_owner(pod.pod))
                lists_by_pdb[pdb_state.name] = pdb_state, pdb_candidates(api_state, pdb_state, workload)
    return lists_by_pdb


def _replacement_nodes(trial: Failures, before: Failures, pdb_state: PdbState, step: ChangeStep) -> list[str]:
    """Return the nodes of the PDB's replacement pods, or nothing if any stays blocked, unscheduled or preempts."""
    nodes: list[str | None] = []
    for result, earlier in zip(trial.results, before.results, strict=True):
        if isinstance(result, DrainSimulation):
            tasks = [pod.task for pod in result.pods if pod.is_evictable and pdb_state.selects(pod.pod)]
            nodes += [task.node if task and task.node not in result.nodes else None for task in tasks]
            workloads = {step.scaled, *(task.workload for task in tasks if task)}
            own_pods = [pod for pod in result.tasks if pod.workload in workloads and not pod.was_pending]
            preempts = len(result.evictions) > len(earlier.evictions) and any(pod.victims for pod in own_pods)
            nodes += [None] if preempts or not all(pod.placed for pod in own_pods) else []
    return sorted(set(filter(None, nodes))) if all(nodes) else []


def pdb_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Unblock the PDBs that allow no eviction although their pods would fit elsewhere."""
    steps = group_pairs((step.subject, step) for fix in pdb_fixes(trials, failures) for step in fix.steps)
    if steps:
        yield tuple(step[0] for step in steps.values())
    if len(steps) == 1:
        yield from ((step,) for listed_step in steps.values() for step in listed_step[1:2])


def overlap_steps(_: Trials, failures: Failures) -> Iterator[Steps]:
    """Leave each pod with one PDB."""
    overlaps = {
        tuple(pdb.name for pdb in pod.blocking_pdbs): (pod.blocking_pdbs, result.api_state)
        for result in failures.results
        for pod in (result.pdb_blocked_pods if isinstance(result, DrainSimulation) else ())
        if len(pod.blocking_pdbs) > 1
    }
    for pdbs, api_state in overlaps.values():
        yield from ((step,) for step in overlap_candidates(api_state, pdbs))
