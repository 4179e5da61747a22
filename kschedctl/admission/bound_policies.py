"""All admission policies of a cluster, before and after a release."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec import to_builtins
from msgspec.structs import replace

from kschedctl.admission.policies import PolicyRefusal, PolicyRequest, may_change_scheduling, may_mutate, refusal
from kschedctl.objects.admission_policies import (
    MutatingAdmissionPolicy,
    MutatingAdmissionPolicyBinding,
    ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding,
)
from kschedctl.objects.extensions import MutatingWebhookConfiguration
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.references import ObjectNames

_DEFAULT_VALUES = r"\{\}|'\*'|'Equivalent'|'Fail'"


class BoundPolicies:
    """The policies with their bindings.

    Args:
        live: The cluster's objects.
        applied: The release's objects.
        documents: The release's manifests of all kinds, which may be parameters.
    """

    def __init__(
        self, live: Sequence[TopLevel], applied: Sequence[TopLevel], documents: Sequence[Mapping[str, Any]]
    ) -> None:
        self._documents, after = documents, [*live, *applied]
        # Without the manifests, a name that the cluster lacks may still come with a release.
        self._names = {obj.namespace: obj.names for obj in live if documents and isinstance(obj, ObjectNames)}
        self._validating = _pairs(live, after, ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding)
        self._mutating = _pairs(live, after, MutatingAdmissionPolicy, MutatingAdmissionPolicyBinding)
        self._webhooks = [
            hook for obj in after if isinstance(obj, MutatingWebhookConfiguration) for hook in obj.webhooks
        ]

    def refusals(self, requests: Sequence[PolicyRequest], is_answered: bool) -> Iterator[PolicyRefusal]:
        """Yield a refusal for each binding that denies one of several possible requests, or may.

        If `is_answered`, a dry run has already applied the policies that the release leaves alone.
        """
        for policy, binding, is_changed in self._validating:
            results = [
                refusal(policy, binding, each, self._documents, self._names)
                for each in requests
                if is_changed or not is_answered
            ]
            if (first := next(filter(None, results), None)) is None:
                continue
            doubts = (
                "the release changes the policy or its binding" if is_changed else "",
                "" if all(each and each.is_certain for each in results) else "it depends on the live object",
                *(
                    f"it depends on defaults in {name}"
                    for name in requests[0].open_fields
                    if f".{name}" in repr(policy.spec)
                ),
                *(f"it depends on what {name} changes" for name in self._mutators(requests[0])),
            )
            doubt = first.is_certain and next(filter(None, doubts), "")
            yield replace(first, text=f"{doubt}: {first.text}", is_certain=False) if doubt else first

    def scheduling_mutators(self, request: PolicyRequest, is_answered: bool) -> Iterator[str]:
        """Yield the names of the mutating policies that may change how the pods of a request are scheduled."""
        for policy, binding, is_changed in self._mutating:
            is_open = (is_changed or not is_answered) and may_change_scheduling(policy.spec)
            if is_open and may_mutate(policy.spec, binding.spec, request):
                yield policy.name

    def _mutators(self, request: PolicyRequest) -> Iterator[str]:
        for hook in self._webhooks:
            if any(map(request.is_covered_by, hook.rules)) and request.is_selected_by(hook):
                yield f"webhook {hook.name}"
        for policy, binding, _ in self._mutating:
            if may_mutate(policy.spec, binding.spec, request):
                yield f"MutatingAdmissionPolicy {policy.name}"


def _pairs(
    before: Sequence[Any], after: Sequence[Any], policy_type: type[Any], binding_type: type[Any]
) -> list[tuple[Any, Any, bool]]:
    """Return each policy with each binding, and whether they are in force only before or only after the release."""
    states = []
    for objects in (before, after):
        policies, bindings = (
            {obj.name: obj for obj in objects if type(obj) is t} for t in (policy_type, binding_type)
        )
        pairs = ((policies.get(binding.spec.policy_name), binding) for binding in bindings.values())
        states.append({_effect(policy, binding): (policy, binding) for policy, binding in pairs if policy})
    return [(*pair, not all(key in state for state in states)) for key, pair in (states[0] | states[1]).items()]


def _effect(*objects: Any) -> str:
    """Return a key for a policy and its binding that the API server's defaults do not change."""
    text = repr([(obj.name, to_builtins(obj.spec)) for obj in objects])
    return re.sub(rf"'\w+': (?:{_DEFAULT_VALUES})(?:, )?", "", text).replace(", }", "}")
