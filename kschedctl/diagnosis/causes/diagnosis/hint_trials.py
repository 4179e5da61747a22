"""Try the parts of a cause's hint, and replace those that get the pod no further.

A hint follows from the main obstacle alone. For a full node it is "Add a node like n1", which is useless if the pod
must run beside a pod on n1. So that node is added in a fork, and the filters say what they still object to. A part
about existing nodes needs no fork, because the pod's attempt has the result of every filter on them.

This belongs to the diagnosis, and not to the search for fixes, because many reports print a hint without a search.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.schedule_one import with_every_failure
from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES, Cause, CauseCode
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.diagnosis.causes.agents.new_nodes import lack_of_copies
from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.hint_parts import HintAction, HintPart
from kschedctl.diagnosis.causes.naming import domain_noun, titles
from kschedctl.diagnosis.causes.pods.awaited_pods import bound_companions, has_pending_companion
from kschedctl.diagnosis.causes.reasons import PodObstacle, rejected_nodes
from kschedctl.diagnosis.causes.rejection import FilterRejection
from kschedctl.errors import UnsupportedError
from kschedctl.objects.node import Node
from kschedctl.objects.text.phrases import lower_first
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.nodes.lifecycle import add_nodes
from kschedctl.simulation.scheduler.scheduling_cycle import decide
from kschedctl.simulation.simulator import Simulator

_MAX_DOMAINS: Final = 4
_ANTI_AFFINITIES: Final = (CauseCode.POD_ANTI_AFFINITY, CauseCode.EXISTING_POD_ANTI_AFFINITY)


class _Refutation(NamedTuple):
    """The templates for the `reason` why a new node rejects the pod, and for the `advice` that follows from it."""

    reason: str
    advice: str


_SELECTION: Final = _Refutation(
    "the pod's node selection rules it out", "Let the pod select more nodes, and add one if none of them has room"
)
_OCCUPIED_DOMAIN: Final = _Refutation(
    "pod anti-affinity rules out its whole {domain}", "Add a node in a {domain} that has no conflicting pod"
)
_REPELLING_DAEMON: Final = _Refutation(
    "it would also run the DaemonSet pod that conflicts with this one",
    "Narrow the pod anti-affinity, or keep the conflicting DaemonSet off some nodes",
)
_REFUTATIONS: Final[Mapping[str, _Refutation]] = {
    CauseCode.NODE_SELECTOR: _SELECTION,
    CauseCode.NODE_AFFINITY: _SELECTION,
    CauseCode.VOLUME_TOPOLOGY: _Refutation(
        "it could not reach the pod's volume", "Copy the volume's data to a new PVC that other nodes can reach"
    ),
    CauseCode.POD_AFFINITY: _Refutation(
        "the pod affinity finds no match there",
        "Run {companion} where this pod fits too, if need be on a new node",
    ),
    CauseCode.HOST_PORT: _Refutation(
        "a DaemonSet pod would take host port {key} there", "First give the pod another host port than {key}"
    ),
    CauseCode.POD_ANTI_AFFINITY: _OCCUPIED_DOMAIN,
    CauseCode.EXISTING_POD_ANTI_AFFINITY: _OCCUPIED_DOMAIN,
    CauseCode.SPREAD_SKEW: _Refutation(
        "its {domain} has too many of the replicas", "Add a node in the {domain} with the fewest replicas"
    ),
    CauseCode.SPREAD_LABEL: _Refutation(
        "it would lack the label {key}", "First give the nodes the label {key}, or correct the topologyKey"
    ),
    CauseCode.NO_MATCHING_VOLUME: _Refutation(
        "no PersistentVolume would be available there", "Add a node together with a PersistentVolume for the pod"
    ),
    CauseCode.INSUFFICIENT_RESOURCE: _Refutation(
        "it would have too little {key}", "Check the {key} request. If it is right, add a node with more {key}"
    ),
}
"""By obstacle, the hardest first. Others prove nothing, such as storage capacity that a driver has yet to publish."""


def with_tried_hint(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Return the cause, with other advice if a part of its hint does not help."""
    parts = cause.advice_parts()
    addition = next((part for part in parts if part.action.adds_node), None)
    if addition is None or is_daemon_set_pod(facts.pod.pod):
        return cause
    others = [part for part in parts if part is not addition]
    helpful = [part.text for part in others if part.action is HintAction.OTHER or _opens_node(part, facts)]
    if lack := lack_of_copies(facts, addition.node):
        advice = _joined([f"{lack.obstacle.advice}, and then {lower_first(addition.text)}", *helpful])
        return replace(cause, revised_hint=f"{advice}. Without that DaemonSet, new nodes {lack.effect}")
    if obstacle := _obstacle_on_new_node(addition, facts):
        reason, advice = _refutation(obstacle, facts)
        node = f"another node like {addition.node}" if addition.node else "a new node"
        outcome = f"By itself, {node} does not help, because {reason}"
        return replace(cause, revised_hint=f"{_joined(helpful or [advice])}. {outcome}")
    if len(helpful) < len(others):
        return replace(cause, revised_hint=_joined([addition.text, *helpful]))
    return cause


def _joined(instructions: Sequence[str]) -> str:
    return ". Or ".join([instructions[0], *map(lower_first, instructions[1:])])


def _main_obstacle(facts: PodFacts) -> PodObstacle:
    """Return the obstacle that the hint is about. The symptom may have chosen that of the closest node."""
    narrowing = facts.symptom.narrowing if isinstance(facts.symptom, FilterRejection) else facts.narrowing
    return narrowing.main_obstacle


def _opens_node(part: HintPart, facts: PodFacts) -> bool:
    """Return whether one of the nodes that a part is about would take the pod without the main obstacle."""
    main = _main_obstacle(facts).reason.cause
    # Two pods that repel each other give two reasons, and a pod that leaves frees all its resources.
    related_codes = next((codes for codes in (_ANTI_AFFINITIES, SHORTAGES) if main.code in codes), ())
    remaining = (
        reason
        for reason in facts.reasons
        if reason.cause != main and (reason.too_large or reason.cause.code not in related_codes)
    )
    return not rejected_nodes(remaining).issuperset([part.node] if part.node else facts.narrowing.nodes)


def _obstacle_on_new_node(part: HintPart, facts: PodFacts) -> Cause | None:
    """Return why the node that a part asks for would reject the pod. Return None if it may help."""
    nodes = facts.session.cluster.nodes
    row = nodes.row_of.get(part.node or _main_obstacle(facts).nodes[0])
    if row is None or not facts.session.is_self_contained:  # An extender would get new requests.
        return None
    source = nodes.objects[row]
    if not _may_fail(part, source, facts):
        return None
    excused = _excused_codes(part, source, facts)
    changes_label = part.action is HintAction.ADD_DOMAIN and _main_obstacle(facts).reason.cause.key not in (
        "",
        HOSTNAME,
    )
    templates = _in_other_domains(source, facts) if changes_label else [source]
    obstacles = []
    for template in islice(templates, _MAX_DOMAINS):
        cause_by_code = {cause.code: cause for cause in _rejections(template, source, facts)}
        codes = [code for code in _REFUTATIONS if code in cause_by_code and code not in excused]
        if not codes:
            return None
        obstacles.append(cause_by_code[codes[0]])
    return obstacles[0]


def _may_fail(part: HintPart, source: Node, facts: PodFacts) -> bool:
    """Return whether a trial is worth its time. It is not for a pod that only needs an empty node, as most do."""
    from kschedctl.control_plane.autoscaling.daemon_overhead import overhead_shortage  # Few hints get this far.

    if _may_be_tied_to(source, facts) or _may_repel_daemon(source, facts):
        return True
    if part.action is HintAction.ADD_SUITABLE_NODE:
        return False
    for reason in facts.reasons:
        cause = reason.cause
        ends_on_new_node = cause.code in (*SHORTAGES, CauseCode.CORDONED) or cause.key == HOSTNAME
        if (reason.too_large or not ends_on_new_node) and source.name in reason.nodes:
            return True
    return bool(overhead_shortage(facts.session.cluster, source.name, facts.pod.pod_class.requests))


def _may_be_tied_to(node: Node, facts: PodFacts) -> bool:
    """Return whether the pod may need what no copy of a node has: its name, its pods or its local volumes."""
    demands = facts.demands
    terms = [term for alternatives in demands.affinities for term in alternatives]
    values = {value for term in terms for rule in (*term.expressions, *term.fields) for value in rule.values}
    values.update((demands.spec.node_selector or {}).values())
    is_named = not values.isdisjoint([node.name, node.metadata.labels.get(HOSTNAME)])
    needs_static_volume = any(reason.cause.code == CauseCode.NO_MATCHING_VOLUME for reason in facts.reasons)
    return is_named or needs_static_volume or bool(facts.pod.pod_class.terms.required)


def _may_repel_daemon(node: Node, facts: PodFacts) -> bool:
    """Return whether an anti-affinity may stand between the pod and one of a node's DaemonSet pods."""
    cluster = facts.session.cluster
    pods = (cluster.pods.records[pod_id] for pod_id in cluster.usage.pods[cluster.nodes.row_of[node.name]])
    terms = facts.pod.pod_class.terms.required_anti
    return any(
        other.pod_class.terms.required_anti or any(term.selector.matches(other.pod.labels) for term in terms)
        for other in pods
        if is_daemon_set_pod(other.pod)
    )


def _excused_codes(part: HintPart, source: Node, facts: PodFacts) -> set[str]:
    """Return the kinds of rejection that a copy of `source` may have although the advised node would not."""
    codes = set[str]()
    if part.action is not HintAction.COPY_NODE:
        # The user chooses that node, so only what follows from its being new counts.
        causes = (reason.cause for reason in facts.reasons if source.name in reason.nodes)
        codes = {cause.code for cause in causes if cause.code not in _ANTI_AFFINITIES or cause.key != HOSTNAME}
    if has_pending_companion(facts):  # It may move to the new node too.
        codes.add(CauseCode.POD_AFFINITY)
    return codes


def _in_other_domains(source: Node, facts: PodFacts) -> Iterator[Node]:
    """Yield a node in a new domain, then in the unused ones that the pod's node affinity or other nodes name."""
    key = _main_obstacle(facts).reason.cause.key
    rules = (rule for terms in facts.demands.affinities for term in terms for rule in term.expressions)
    values = ["new", *(value for rule in rules if rule.key == key for value in sorted(rule.values))]
    values += (node.metadata.labels.get(key, "new") for node in facts.session.cluster.nodes.objects)
    used = {node.metadata.labels.get(key) for node in facts.nodes} - {"new"}
    for value in dict.fromkeys(values):
        if value not in used:
            yield replace(source, metadata=replace(source.metadata, labels={**source.metadata.labels, key: value}))


def _rejections(template: Node, source: Node, facts: PodFacts) -> list[Cause]:
    """Add a node with its DaemonSet pods in a fork, and return why it rejects the pod, if no node takes it then."""
    session = facts.session.with_autoscaling(None)
    cluster = session.cluster
    with Simulator.attach(session).fork() as fork:
        try:
            (node,) = add_nodes(fork.api_state, template, 1, source)
            fork.sync()
            if fork.api_state.tracked_pods:
                fork.settle()
            decision = decide(session.scheduler, cluster, facts.pod, preempt=False)
        except UnsupportedError:
            return []
        if decision.selected_node:
            return []
        return [detail.cause for detail in with_every_failure(decision).row_details(cluster.nodes.row_of[node.name])]


def _refutation(obstacle: Cause, facts: PodFacts) -> _Refutation:
    """Word an obstacle on a new node."""
    is_daemon = obstacle.code in _ANTI_AFFINITIES and obstacle.key == HOSTNAME  # No other pod runs there yet.
    templates = _REPELLING_DAEMON if is_daemon else _REFUTATIONS[obstacle.code]
    companions = list(bound_companions(facts))
    values = {
        "key": obstacle.key,
        "domain": domain_noun(obstacle.key),
        "companion": f"a pod of {titles(companions)}" if len(companions) == 1 else "a pod that its affinity matches",
    }
    return _Refutation(*(template.format_map(values) for template in templates))
