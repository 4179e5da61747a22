"""Find topology spread policies that change a pod's result, by evaluating it again with their defaults."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.pod import Pod
from kschedctl.operations.pod_selection import PodEvaluationRequest
from kschedctl.scheduler.cycle.decision import Decision, Outcome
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
    for constraint_index, constraint in enumerate(pod.spec.topology_spread_constraints):
        if constraint.when_unsatisfiable != "DoNotSchedule":
            continue
        for policy_attribute, policy_field_name, default_policy in _POLICIES:
            policy_value = getattr(constraint, policy_attribute)
            if policy_value in (None, default_policy):
                continue
            default_policy_pod = _with_policy(
                pod, constraint_index, policy_attribute, policy_field_name, default_policy
            )
            with evaluate_pod(evaluation_request.cluster.session, default_policy_pod) as decision:
                fits_with_default = (
                    not isinstance(decision, AdmissionRejection) and decision.outcome is Outcome.SCHEDULED
                )
            if not fits_with_default:
                yield (
                    f"the pod fits only because of {policy_field_name}: {policy_value}; "
                    f"with the default, {default_policy}, "
                    f"its spread constraint on {constraint.topology_key} would make it unschedulable"
                )


def _with_policy(pod: Pod, constraint_index: int, attribute: str, policy_field_name: str, policy_value: str) -> Pod:
    """Return the pod with one policy of a constraint replaced, in both its spec and its source document."""
    constraints = list(pod.spec.topology_spread_constraints)
    constraints[constraint_index] = replace(constraints[constraint_index], **{attribute: policy_value})
    spec = replace(pod.spec, topology_spread_constraints=tuple(constraints))
    if isinstance(spec, ManifestPodSpec):
        raw_pod = msgspec.json.decode(msgspec.json.encode(spec.written))
        raw_pod["spec"]["topologySpreadConstraints"][constraint_index][policy_field_name] = policy_value
        spec = replace(spec, written=raw_pod)
    return replace(pod, spec=spec)
