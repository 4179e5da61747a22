"""Tell how much the result of a trial rests on the nodes that an autoscaler adds in it.

What the simulation assumes about an autoscaler is a doubt only if the question would fail without those nodes.
"""

from __future__ import annotations

from collections import Counter

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_group_members import CLOUD_GROUP_LABELS
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind, RiskEffect
from kschedctl.whatif.simulate import SimulationResult


class TrialScaleUp(Struct, frozen=True):
    """The `nodes` that one trial has added, what it has assumed, and its worst `effect` if that is wrong."""

    disruption: Disruption
    nodes: list[NewNode]
    unmodeled: tuple[str, ...]
    effect: RiskEffect | None


class TrialScaleUps:
    """What autoscalers do in the trials on one cluster.

    Attributes:
        new_nodes: The most nodes that each disruption has needed in any order of events.
        history: The trials in which an autoscaler had a say, for another process to `add`.
    """

    def __init__(self) -> None:
        self.new_nodes: dict[Disruption, list[NewNode]] = {}
        self.history: list[TrialScaleUp] = []
        self._effects_by_assumption: dict[str, set[RiskEffect]] = {}
        self._daemon_pods: dict[tuple[str, str], list[AdmittedPod]] = {}

    def simulate(self, disruption: Disruption, fork: Simulator) -> SimulationResult:
        """Let a disruption happen in a fork, and note its new nodes and what they rest on."""
        api_state = fork.api_state
        api_state.template_daemon_pods = self._daemon_pods
        scale_up = api_state.scale_up
        of_all_trials = scale_up.unmodeled
        scale_up.unmodeled = []
        result = disruption.simulate(fork)
        if scale_up.nodes or scale_up.unmodeled:
            effect = _effect_without_autoscaler(disruption, result) if scale_up.unmodeled else None
            self.add(TrialScaleUp(disruption, scale_up.nodes, tuple(scale_up.unmodeled), effect), of_all_trials)
        return result

    def add(self, scale_up: TrialScaleUp, of_all_trials: list[str]) -> None:
        """Note a trial, and add its assumptions to those `of_all_trials`."""
        self.history.append(scale_up)
        if len(scale_up.nodes) > len(self.new_nodes.get(scale_up.disruption, ())):
            self.new_nodes[scale_up.disruption] = scale_up.nodes
        for assumption in scale_up.unmodeled:
            if assumption not in of_all_trials:
                of_all_trials.append(assumption)
                self._effects_by_assumption[assumption] = set()
            if scale_up.effect and assumption in self._effects_by_assumption:
                self._effects_by_assumption[assumption].add(scale_up.effect)

    def harmless_assumptions(self, fail_on: RiskEffect) -> list[str]:
        """Return the assumptions that only these trials make, and that hide no effect as bad as `fail_on`."""
        return [
            assumption
            for assumption, effects in self._effects_by_assumption.items()
            if all(effect.rank > fail_on.rank for effect in effects)
        ]


def _effect_without_autoscaler(disruption: Disruption, result: SimulationResult) -> RiskEffect | None:
    """Return the worst that a trial could do if the autoscaler did not act as simulated. None means no harm."""
    api_state = result.api_state
    if disruption.kind is DisruptionKind.NOW or not api_state.scale_up.nodes:
        return RiskEffect.STUCK
    if disruption.kind is DisruptionKind.DRAIN:
        return RiskEffect.BLOCKS_MAINTENANCE
    if disruption.kind is DisruptionKind.NODE_LOSS and _only_replaces_lost_nodes(disruption, result):
        return None
    new_nodes = {new_node.node.name for new_node in api_state.scale_up.nodes}
    for key in {pod.workload for pod in result.tasks if pod.node in new_nodes and pod.workload.kind != "DaemonSet"}:
        running = filter(api_state.is_available, api_state.descendant_pods(key))
        if all(pod.spec.node_name in new_nodes for pod in running):
            return RiskEffect.DOWN
    return RiskEffect.DEGRADED


def _only_replaces_lost_nodes(loss: Disruption, result: SimulationResult) -> bool:
    """Return whether each new node is one that its cloud group starts by itself, in place of a failed instance.

    A group keeps its zones even, so the lost node's zone must have become its only smallest one.
    """
    api_state = result.api_state
    new_node, *others = (new_node.node for new_node in api_state.scale_up.nodes)
    lost_node = api_state.autoscaling.removed_nodes.get(loss.target)
    if others or lost_node is None or not _group(lost_node):
        return False
    if (_group(new_node), _zone(new_node)) != (_group(lost_node), _zone(lost_node)):
        return False
    sizes = Counter(_zone(node) for node in api_state.nodes if _group(node) == _group(lost_node))
    return sizes[_zone(new_node)] == min(sizes.values())


def _group(node: Node) -> str | None:
    return node.metadata.first_label(CLOUD_GROUP_LABELS)


def _zone(node: Node) -> str | None:
    return node.metadata.first_label(ZONE_KEYS)
