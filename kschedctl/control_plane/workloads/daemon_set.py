"""The DaemonSet controller: one pod on every eligible node."""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable
from functools import lru_cache

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.workloads.names import generated_names, template_hash
from kschedctl.control_plane.workloads.pod_template import pod_from_template
from kschedctl.control_plane.workloads.workload import Expansion
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.constraints import Affinity, NodeAffinity, Toleration
from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.selectors import NODE_NAME_FIELD, matches_required_node_affinity, required_node_affinity

GENERATION_ANNOTATION = "deprecated.daemonset.template.generation"
GENERATION_LABEL = "pod-template-generation"
REVISION_LABEL = "controller-revision-hash"
_AUTOMATIC_TOLERATIONS = (
    ("not-ready", "NoExecute"),
    ("unreachable", "NoExecute"),
    ("disk-pressure", "NoSchedule"),
    ("memory-pressure", "NoSchedule"),
    ("pid-pressure", "NoSchedule"),
    ("unschedulable", "NoSchedule"),
)
_HOST_NETWORK_TOLERATIONS = (("network-unavailable", "NoSchedule"),)


def expand_daemon_set(
    daemon_set: DaemonSet, nodes: Iterable[Node], used_names: Container[str] = frozenset()
) -> Expansion:
    """Create a pod for every eligible node, in node order."""
    template = daemon_set.spec.template
    spec = daemon_pod_spec(daemon_set)
    labels = {REVISION_LABEL: template_hash(template)}
    generation = daemon_set.metadata.annotations.get(GENERATION_ANNOTATION, "")
    if generation.isdecimal():
        labels[GENERATION_LABEL] = generation
    eligible_nodes = [node for node in nodes if should_run_on(spec, node)]
    pod_names = generated_names(f"{daemon_set.name}-", used_names)
    pods = (
        pod_from_template(template, daemon_set, name, labels=labels, spec=pin_to_node(spec, node.name))
        for node, name in zip(eligible_nodes, pod_names, strict=False)
    )
    return Expansion(tuple(pods))


def should_run_on(spec: PodSpec, node: Node) -> bool:
    """Return whether a DaemonSet pod should start on the node. `spec` must come from `daemon_pod_spec`."""
    return matches_node(spec, node) and _tolerates(spec, node, "NoSchedule", "NoExecute")


def should_continue_running(spec: PodSpec, node: Node) -> bool:
    """Return whether a running DaemonSet pod may stay on its node. NoSchedule taints do not evict it."""
    return matches_node(spec, node) and _tolerates(spec, node, "NoExecute")


def matches_node(spec: PodSpec, node: Node) -> bool:
    """Return whether a spec selects the node, regardless of taints."""
    if spec.node_name and spec.node_name != node.name:
        return False
    return matches_required_node_affinity(spec, node)


def _tolerates(spec: PodSpec, node: Node, *taint_effects: str) -> bool:
    taints = (taint for taint in node.spec.taints if taint.effect in taint_effects)
    return all(is_tolerated(spec.tolerations, taint) for taint in taints)


def daemon_pod_spec(daemon_set: DaemonSet) -> PodSpec:
    """Return a DaemonSet's pod spec with the automatic tolerations, before it is pinned to a node."""
    spec = daemon_set.spec.template.spec
    return replace(spec, tolerations=with_daemon_tolerations(spec))


def with_daemon_tolerations(spec: PodSpec) -> tuple[Toleration, ...]:
    """Return the spec's tolerations plus those that the DaemonSet controller adds."""
    return _daemon_tolerations(tuple(spec.tolerations), host_network=bool(spec.host_network))


@lru_cache(maxsize=256)  # every new node asks again for each DaemonSet
def _daemon_tolerations(own: tuple[Toleration, ...], *, host_network: bool) -> tuple[Toleration, ...]:
    tolerations = list(own)
    automatic_tolerations = _AUTOMATIC_TOLERATIONS + (_HOST_NETWORK_TOLERATIONS if host_network else ())
    for condition, effect in automatic_tolerations:
        toleration = Toleration(key=f"node.kubernetes.io/{condition}", operator="Exists", effect=effect)
        matching_indexes = [i for i, t in enumerate(tolerations) if replace(t, toleration_seconds=None) == toleration]
        if matching_indexes:
            tolerations[matching_indexes[0]] = toleration
        else:
            tolerations.append(toleration)
    return tuple(tolerations)


def pin_to_node(spec: PodSpec, node: str) -> PodSpec:
    """Pin a spec to a node by replacing its required node affinity with a match on the node name."""
    name_requirement = NodeSelectorRequirement(key=NODE_NAME_FIELD, operator="In", values=(node,))
    selector = NodeSelector(node_selector_terms=(NodeSelectorTerm(match_fields=(name_requirement,)),))
    affinity = spec.affinity or Affinity()
    node_affinity = replace(
        affinity.node_affinity or NodeAffinity(), required_during_scheduling_ignored_during_execution=selector
    )
    return replace(spec, affinity=replace(affinity, node_affinity=node_affinity))


def pinned_node(pod: Pod | AdmittedPod) -> str:
    """Return the node that a DaemonSet pod is pinned to, or an empty string."""
    required_affinity = required_node_affinity(pod.spec)
    terms = required_affinity.node_selector_terms if required_affinity else ()
    pins = [
        requirement
        for term in terms
        for requirement in term.match_fields
        if requirement.key == NODE_NAME_FIELD and requirement.operator == "In"
    ]
    return pins[0].values[0] if len(pins) == 1 and pins[0].values else pod.spec.node_name


def untolerated_taints(spec: PodSpec, nodes: Iterable[Node]) -> list[Taint]:
    """Return the taints that keep a DaemonSet's pod off some nodes, the most widespread first."""
    taints = [taint for node in nodes for taint in node.spec.taints if taint.is_hard]
    taint_by_text = {str(taint): taint for taint in taints if not is_tolerated(spec.tolerations, taint)}
    counts = Counter(map(str, taints))
    return sorted(taint_by_text.values(), key=lambda taint: -counts[str(taint)])
