"""Find feature gates that change a pod's result, by evaluating the pod again with each one toggled.

A gate is tried only if it affects a feature that the pod uses, is not locked, and is off here or off by
default in a supported version. For most pods, no gate qualifies.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.framework.versions import FeatureGates
from kschedctl.control_plane.scheduler.framework.versions.supported import SUPPORTED
from kschedctl.errors import ConfigurationError, UnsupportedError, UsageError
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.objects.text.phrases import format_names, join_with_or
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod

_MAX_GATES_TIMES_OBJECTS: Final = 20_000
"""Skip the check if the number of gates times the number of objects exceeds this."""
_MAX_NAMES: Final = 3


class _DecisionSummary(Struct, frozen=True):
    """The outcome of a decision, and the nodes with the highest score."""

    outcome: Outcome
    nodes: tuple[str, ...] = ()

    @classmethod
    def from_decision(cls, decision: Decision | AdmissionRejection) -> _DecisionSummary:
        if isinstance(decision, AdmissionRejection):
            return cls(Outcome.INVALID)
        nodes = tuple(decision.node_names[row] for row in decision.ties)
        if not nodes and decision.selected_node is not None:
            nodes = (decision.selected_node,)
        return cls(decision.outcome, nodes)

    def __str__(self) -> str:
        match self.outcome:
            case Outcome.SCHEDULED if len(self.nodes) > _MAX_NAMES:
                return f"is scheduled on one of {len(self.nodes)} nodes"
            case Outcome.SCHEDULED:
                return f"is scheduled on {join_with_or(self.nodes)}"
            case Outcome.INVALID:
                return "is rejected by the API server"
            case Outcome.UNSCHEDULABLE:
                return "is unschedulable"
            case _:
                return "is not scheduled"


def feature_gate_notes(evaluation_request: PodEvaluationRequest, decision: Decision | AdmissionRejection) -> list[str]:
    """Return a note for each feature gate that changes the result, or one note if the check was skipped.

    The cluster must not have changed since the decision `decision`.
    """
    gates = list(_relevant_gates(evaluation_request))
    if len(gates) * len(evaluation_request.cluster.objects) > _MAX_GATES_TIMES_OBJECTS:
        return [_skipped_check_note(gates)]
    baseline_decision = _DecisionSummary.from_decision(decision)
    return list(filter(None, (_toggle_note(evaluation_request, gate, baseline_decision) for gate in gates)))


def _skipped_check_note(gates: Sequence[str]) -> str:
    noun, pronoun = ("gate", "it") if len(gates) == 1 else ("gates", "them")
    return (
        f"feature {noun} {format_names(gates)} may change the result; the cluster is too large to check this "
        f"automatically, so try toggling {pronoun} with --feature-gates"
    )


def _relevant_gates(request: PodEvaluationRequest) -> Iterator[str]:
    gates = request.cluster.scheduler.gates
    pod = request.pod if isinstance(request.pod, Pod) else request.pod.pod.source
    if pod is None:
        return
    for name, gate in gates.version.gates.items():
        affects_pod = _AFFECTS_POD_BY_GATE.get(name) or (_has_resource_claims if name.startswith("DRA") else None)
        if gate.locked or affects_pod is None:
            continue
        is_off_in_some_version = any(not version.gates[name].default for version in SUPPORTED if name in version.gates)
        # A cluster that uses DRA already has its basic gates on, so try only the DRA gates that are off.
        is_candidate = not gates[name] or (is_off_in_some_version and name in _AFFECTS_POD_BY_GATE)
        if is_candidate and affects_pod(pod, request.cluster):
            yield name


def _toggle_note(request: PodEvaluationRequest, gate: str, baseline_decision: _DecisionSummary) -> str | None:
    """Describe the result with a gate toggled. Return None if it is the same or the gate cannot be toggled."""
    cluster = request.cluster
    gates = cluster.scheduler.gates
    should_enable = not gates[gate]
    changed_gates = _enable_with_dependencies(gate, gates) if should_enable else _disable_with_dependents(gate, gates)
    try:
        toggled_cluster = cluster.with_gates(changed_gates)
        pod: Pod | PodRecord | None = request.pod
        if toggled_cluster is None:
            return None
        if isinstance(pod, PodRecord):
            pod = toggled_cluster.session.find(pod.namespace, pod.name)
        if pod is None:
            return None
        with evaluate_pod(toggled_cluster.session, pod, request.gang_candidates) as decision:
            toggled_decision = _DecisionSummary.from_decision(decision)
    except (ConfigurationError, UnsupportedError, UsageError):
        return None  # kube-scheduler would not start with that gate, or its effect is not simulated
    if toggled_decision == baseline_decision:
        return None
    default_note = " by default" if gates.version.gates[gate].default == gates[gate] else ""
    flag_value = ",".join(f"{gate_name}={str(is_enabled).lower()}" for gate_name, is_enabled in changed_gates.items())
    return (
        f"feature gate {gate} changes the result: it is {'off' if should_enable else 'on'}{default_note} "
        f"in {gates.version}; with it "
        f"{'on' if should_enable else 'off'}, the pod {toggled_decision} (--feature-gates {flag_value})"
    )


def _enable_with_dependencies(gate: str, gates: FeatureGates) -> dict[str, bool]:
    """Return the settings that enable a gate and its dependencies."""
    gate_settings = {gate: True}
    for gate_name in gates.version.gates[gate].needs:
        if not gates.get(gate_name, True):
            gate_settings |= _enable_with_dependencies(gate_name, gates)
    return gate_settings


def _disable_with_dependents(gate: str, gates: FeatureGates) -> dict[str, bool]:
    """Return the settings that disable a gate and the gates that depend on it."""
    gate_settings = {gate: False}
    for gate_name, dependent_gate in gates.version.gates.items():
        if gate in dependent_gate.needs and gates[gate_name]:
            gate_settings |= _disable_with_dependents(gate_name, gates)
    return gate_settings


_AffectsPod = Callable[[Pod, Cluster], bool]


def _has_volumes(pod: Pod, cluster: Cluster) -> bool:
    return any(volume.persistent_volume_claim or volume.ephemeral for volume in pod.spec.volumes)


def _has_resource_claims(pod: Pod, cluster: Cluster) -> bool:
    return bool(pod.spec.resource_claims)


def _requests_dra_extended_resource(pod: Pod, cluster: Cluster) -> bool:
    """Return whether a pod requests an extended resource that a DeviceClass provides."""
    device_classes = cluster.session.cluster.objects.all(DeviceClass).values()
    if not device_classes:
        return False
    dra_resources = {
        device_class.spec.extended_resource_name or f"deviceclass.resource.kubernetes.io/{device_class.name}"
        for device_class in device_classes
    }
    return not dra_resources.isdisjoint(pod_requests(pod.spec))


_AFFECTS_POD_BY_GATE: Final[Mapping[str, _AffectsPod]] = MappingProxyType(
    {
        "TaintTolerationComparisonOperators": lambda pod, cluster: any(
            toleration.operator in ("Gt", "Lt") for toleration in pod.spec.tolerations
        ),
        "MatchLabelKeysInPodTopologySpread": lambda pod, cluster: any(
            constraint.match_label_keys for constraint in pod.spec.topology_spread_constraints
        ),
        "PodLevelResources": lambda pod, cluster: pod.spec.resources is not None,
        "PodLevelResourcesFixDefaulting": lambda pod, cluster: pod.spec.resources is not None,
        "StorageCapacityScoring": _has_volumes,
        "VolumeLimitScaling": _has_volumes,
        "DRAExtendedResource": _requests_dra_extended_resource,
    }
)
"""For each gate, a test of whether it affects a pod. Unlisted DRA gates use `_has_resource_claims`."""
