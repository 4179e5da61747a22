"""Test the candidate fixes for PodDisruptionBudgets that block a drain.

For example, a PDB with `minAvailable: 2` over two replicas allows no eviction. Its candidates, which come from
`causes/stages/pdb_fixes.py`, are a third replica and `maxUnavailable: 1`. A trial repeats the drain with a candidate,
which passes if all the PDB's pods on the drained nodes then move to other nodes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.diagnosis.advice.question import FailedSimulation, Failures
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.causes.stages.pdb_fixes import overlap_candidates, pdb_candidates
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import object_key
from kschedctl.simulation.controllers.node_drainer import PodOnDrainedNode
from kschedctl.simulation.eviction.disruption_budgets import PdbState
from kschedctl.whatif.disruption.drain import DrainSimulation


class PdbTrial(NamedTuple):
    """A step for one PDB, and the nodes to which its pods then move. There are none if the step is not enough."""

    step: ChangeStep
    pdb: Reference
    nodes: Sequence[str]


class _PdbSearch:
    """The progress through the candidates for one PDB.

    The candidates come in groups of alternatives. Each group contributes one entry to `results`.
    """

    def __init__(self, pdb_state: PdbState, groups: list[list[ChangeStep]]) -> None:
        self.pdb_state = pdb_state
        self.results: list[PdbTrial] = []
        self.remaining_groups = [group for group in groups if group]
        self._index_in_group = 0

    @property
    def candidate(self) -> ChangeStep:
        """The step to try next."""
        return self.remaining_groups[0][self._index_in_group]

    def finish_group(self, step: ChangeStep, nodes: Sequence[str] = ()) -> None:
        """Record the step for the current group, and skip the group's other alternatives."""
        self.results.append(
            PdbTrial(step, Reference("PodDisruptionBudget", *object_key(self.pdb_state.source)), nodes)
        )
        del self.remaining_groups[0]
        self._index_in_group = 0

    def reject_candidate(self) -> None:
        """Move on to the next alternative. If all have failed, keep one as an unverified fix, preferably a scale-up.

        That step may still work together with another one, such as a new node.
        """
        group = self.remaining_groups[0]
        self._index_in_group += 1
        if self._index_in_group == len(group):
            fallback = next((step for step in group if step.scaled), group[0])
            self.finish_group(fallback)


def pdb_trials(trials: Trials, failures: Failures) -> list[PdbTrial]:
    """Return steps for each PDB that blocks a drain: at most one for ready pods, and one for unready pods.

    Each trial tests the next candidate of every PDB at once, so more PDBs do not need more trials.
    """
    searches = []
    for name, (pdb_state, groups) in _candidates_by_pdb(failures).items():
        admitted_groups = []
        for group in groups:
            admitted = [step for step in group if not trials.refuses((step,))]
            admitted_groups.append([replace(step, subject=f"PodDisruptionBudget {name}") for step in admitted])
        searches.append(_PdbSearch(pdb_state, admitted_groups))

    while unfinished := [search for search in searches if search.remaining_groups]:
        steps = (*failures.steps, *(search.candidate for search in unfinished))
        if not (trials.runs_left or all(trials.has_run(simulation, steps) for simulation in failures.simulations)):
            break
        trial = trials.attempt(failures.simulations, steps)
        for search in unfinished:
            step = search.candidate
            nodes = _replacement_nodes(trial, failures, search.pdb_state, step) if trial else []
            if nodes:
                search.finish_group(step, nodes)
            else:
                search.reject_candidate()
    return [result for search in searches for result in search.results]


def _candidates_by_pdb(failures: Failures) -> dict[str, tuple[PdbState, list[list[ChangeStep]]]]:
    """Map the name of each PDB that alone blocks an eviction to its state and its groups of candidates."""
    candidates = {}
    for simulation, result in failures.failing:
        if not isinstance(result, DrainSimulation):
            continue
        api_state = result.api_state
        # If a workload's replacement pods are unschedulable, its PDB is right to block and is not the cause.
        unschedulable = {pod.workload for pod in result.unscheduled}
        for pod in _blocked_pods(simulation, result):
            if len(pod.blocking_pdbs) != 1 or pod.workload in unschedulable:
                continue
            pdb_state = pod.blocking_pdbs[0]
            if pdb_state.name not in candidates:
                workload = api_state.ownership.workload(api_state.ownership.scale_owner(pod.pod))
                candidates[pdb_state.name] = pdb_state, pdb_candidates(api_state, pdb_state, workload)
    return candidates


def _blocked_pods(simulation: FailedSimulation, result: DrainSimulation) -> list[PodOnDrainedNode]:
    """Leave out the pods that the question is not about, so that a fix does not change their PDBs."""
    workloads = simulation.workloads
    return [pod for pod in result.pdb_blocked_pods if workloads is None or pod.workload in workloads]


def _replacement_nodes(trial: Failures, before: Failures, pdb_state: PdbState, step: ChangeStep) -> list[str]:
    """Return the nodes to which a PDB's pods move in the trial of `step`, or an empty list if the step fails.

    The step fails if a pod is not replaced outside the drained nodes, or if a new pod of the affected workloads
    stays pending or adds to the preemptions that happened `before` the step.
    """
    nodes = set()
    for result, result_before in zip(trial.results, before.results, strict=True):
        if not isinstance(result, DrainSimulation):
            continue
        workloads = {step.scaled}
        replacements = [pod.task for pod in result.pods if pod.is_evictable and pdb_state.selects(pod.pod)]
        for replacement in replacements:
            if not replacement or not replacement.node or replacement.node in result.nodes:
                return []
            nodes.add(replacement.node)
            workloads.add(replacement.workload)
        new_pods = [pod for pod in result.tasks if pod.workload in workloads and not pod.was_pending]
        preempts = len(result.evictions) > len(result_before.evictions) and any(pod.victims for pod in new_pods)
        if preempts or not all(pod.placed for pod in new_pods):
            return []
    return sorted(nodes)


def pdb_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose the best step of every blocking PDB together. If only one PDB blocks, also propose its second best."""
    steps_by_pdb = group_pairs((trial.pdb, trial.step) for trial in pdb_trials(trials, failures))
    if steps_by_pdb:
        yield tuple(alternatives[0] for alternatives in steps_by_pdb.values())
    if len(steps_by_pdb) == 1:
        (alternatives,) = steps_by_pdb.values()
        if len(alternatives) > 1:
            yield (alternatives[1],)


def overlap_steps(_: Trials, failures: Failures) -> Iterator[Steps]:
    """Propose to narrow or delete a PDB if several select one pod, because the Eviction API rejects such a pod."""
    overlaps = {
        tuple(pdb.name for pdb in pod.blocking_pdbs): (pod.blocking_pdbs, result.api_state)
        for simulation, result in zip(failures.simulations, failures.results, strict=True)
        for pod in (_blocked_pods(simulation, result) if isinstance(result, DrainSimulation) else ())
        if len(pod.blocking_pdbs) > 1
    }
    for pdbs, api_state in overlaps.values():
        yield from ((step,) for step in overlap_candidates(api_state, pdbs))
