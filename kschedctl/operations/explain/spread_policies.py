"""Find topology spread policies that change a pod's result, by evaluating it again with their defaults."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.pod import Pod
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod

_POLICIES: Final = (
    ("node_taints_policy", "nodeTaintsPolicy", "Ignore"),
    ("node_affinity_policy", "nodeAffinityPolicy", "Honor"),
)
"""The attribute, the manifest field and the default of each policy."""


def spread_policy_notes(evaluation_request: PodEvaluationRequest, decision: Decision) -> list[str]:
    """Return a note for each policy without which a schedulable pod would be unschedulable."""
    pod = evaluation_request.pod if isinstance(evaluation_request.pod, Pod) else evaluation_request.pod.pod.source
    if pod is None or decision.outcome is not Outcome.SCHEDULED or decision.group is not None:
        return []
    return [*_policy_notes(evaluation_request, pod)]


def _policy_notes(evaluation_request: PodEvaluationRequest, pod: Pod) -> Iterator[str]:
    for index, constraint in enumerate(pod.spec.topology_spread_constraints):
        if constraint.when_unsatisfiable != "DoNotSchedule":
            continue
        for attribute, field_name, default in _POLICIES:
            value = getattr(constraint, attribute)
            if value in (None, default):
                continue
            default_policy_pod = _with_policy(pod, index, attribute, field_name, default)
            with evaluate_pod(evaluation_request.cluster.session, default_policy_pod) as decision:
                fits = not isinstance(decision, AdmissionRejection) and decision.outcome is Outcome.SCHEDULED
            if not fits:
                yield (
                    f"the pod fits only because of {field_name}: {value}; with the default, {default}, "
                    f"its spread constraint on {constraint.topology_key} would make it unschedulable"
                )


def _with_policy(pod: Pod, index: int, attribute: str, field_name: str, value: str) -> Pod:
    """Return the pod with one policy of a constraint replaced, in both its spec and its source document."""
    constraints = list(pod.spec.topology_spread_constraints)
    constraints[index] = replace(constraints[index], **{attribute: value})
    spec = replace(pod.spec, topology_spread_constraints=tuple(constraints))
    if isinstance(spec, ManifestPodSpec):
        raw_pod = msgspec.json.decode(msgspec.json.encode(spec.written))
        raw_pod["spec"]["topologySpreadConstraints"][index][field_name] = value
        spec = replace(spec, written=raw_pod)
    return replace(pod, spec=spec)
