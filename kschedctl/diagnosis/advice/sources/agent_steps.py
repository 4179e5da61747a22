"""Propose the tolerations that a node agent needs before new nodes are of any use to a pod."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.advice.sources.new_node_steps import node_steps
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.advice.workload_changes import patch_changes
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.patches.json_patch import fitted_patch
from kschedctl.simulation.nodes.agents.evidence import AgentEvidence
from kschedctl.simulation.nodes.agents.needs import is_needed_by_tracked
from kschedctl.simulation.nodes.agents.new_nodes import lacks_of_copy
from kschedctl.simulation.state.added_nodes import Lack
from kschedctl.whatif.own_nodes import node_demands
from kschedctl.whatif.template_proposals import add_toleration, in_template

_MAX_WORKLOADS: Final = 6


def agent_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Let the agents onto the nodes that the question adds, or else onto those that a further step then adds."""
    if steps := _toleration_steps(_lacks_of_added_nodes(failures), failures.definitions):
        yield steps
    elif steps := _toleration_steps(_lacks_of_further_nodes(failures), failures.definitions):
        repaired = trials.attempt(failures.simulations, (*failures.steps, *steps))
        for additions in node_steps(trials, repaired) if repaired and repaired.any_left else ():
            yield (*steps, *additions)


def _lacks_of_added_nodes(failures: Failures) -> Iterator[Lack]:
    for result, pod in list(failures.workloads.values())[:_MAX_WORKLOADS]:
        api_state = result.api_state
        lacks = (lack for added in api_state.added_nodes.values() for lack in added.lacks)
        yield from (lack for lack in lacks if is_needed_by_tracked(lack, pod, api_state))


def _lacks_of_further_nodes(failures: Failures) -> Iterator[Lack]:
    """Yield what a pod needs and would get on no copy of its own nodes."""
    for result, pod in list(failures.workloads.values())[:_MAX_WORKLOADS]:
        api_state = result.api_state
        found = api_state.as_found
        demands = node_demands(pod.record.pod if pod.record else pod.pod, api_state.find)
        samples = filter(demands.is_own, AgentEvidence.of(found).samples)
        lacks_by_node = [
            [lack for lack in lacks_of_copy(node, found, api_state) if is_needed_by_tracked(lack, pod, api_state)]
            for node in samples
        ]
        if lacks_by_node and all(lacks_by_node):
            yield from lacks_by_node[0]


def _toleration_steps(lacks: Iterable[Lack], definitions: Definitions) -> Steps:
    lack_by_agent: dict[WorkloadKey, Lack] = {}
    for lack in lacks:
        lack_by_agent.setdefault(workload_key(lack.obstacle.agent), lack)
    steps = []
    for key, lack in lack_by_agent.items():
        document = definitions.document(Reference(*key))
        if lack.obstacle.taints and document:
            operations = fitted_patch(document, in_template(key, map(add_toleration, lack.obstacle.taints)))
            steps.append(
                ChangeStep(
                    FixKind.NODE_AGENT,
                    lack.obstacle.advice,
                    tuple(patch_changes(Reference(*key), operations, definitions)),
                    consequence=f"Otherwise, new nodes {lack.effect}. The edit restarts the DaemonSet's pods.",
                )
            )
    return tuple(steps)
