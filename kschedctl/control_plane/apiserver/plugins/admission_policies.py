"""The plugins for admission policies. They import their evaluators only if the input has a policy or a binding."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property
from typing import TYPE_CHECKING, Final

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Verb
from kschedctl.control_plane.apiserver.state import AdmissionState
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.objects import admission_policies as api
from kschedctl.objects.core import Namespace
from kschedctl.objects.extensions import MutatingWebhookConfiguration
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.references import ObjectNames

if TYPE_CHECKING:
    from kschedctl.control_plane.apiserver.policies.evaluators import MutatingPolicies, ValidatingPolicies

_MUTATING: Final = (api.MutatingAdmissionPolicy, api.MutatingAdmissionPolicyBinding)
_VALIDATING: Final = (api.ValidatingAdmissionPolicy, api.ValidatingAdmissionPolicyBinding)
_EXEMPT_KINDS: Final = frozenset(kind.__name__ for kind in (*_MUTATING, *_VALIDATING))


class MutatingPolicyAdmission(AdmissionPlugin):
    """Reports the policies that may change how pods are scheduled."""

    name = "MutatingAdmissionPolicy"
    reads = (*_MUTATING, Namespace)
    reads_name = True

    @property
    def is_enabled(self) -> bool:
        """Whether such a policy may be bound."""
        return _may_be_bound(self.state, *_MUTATING)

    def handles(self, request: AdmissionRequest) -> bool:
        """Take part in whatever leads to new pods. A live workload already has the mutations."""
        if request.verb is Verb.DELETE or request.subresource:
            return False
        is_manifest = request.document is not None and isinstance(request.object, WORKLOAD_TYPES)
        return request.creates_pod or is_manifest or (bool(request.sender) and request.verb is Verb.CREATE)

    def validate(self, request: AdmissionRequest) -> Iterable[RuleViolation]:
        """Return a doubt for each such policy that may apply."""
        return self._evaluator.violations(request)

    @cached_property
    def _evaluator(self) -> MutatingPolicies:
        from kschedctl.control_plane.apiserver.policies.evaluators import MutatingPolicies

        return MutatingPolicies(self.state)


class ValidatingPolicyAdmission(AdmissionPlugin):
    """Evaluates the CEL validations of the bound policies."""

    name = "ValidatingAdmissionPolicy"
    reads = (*_VALIDATING, *MutatingPolicyAdmission.reads, MutatingWebhookConfiguration, ObjectNames)
    reads_name = True

    @property
    def is_enabled(self) -> bool:
        """Whether such a policy may be bound."""
        return _may_be_bound(self.state, *_VALIDATING)

    def handles(self, request: AdmissionRequest) -> bool:
        """Take part in every request, except that no policy can lock the policies."""
        return request.key.kind not in _EXEMPT_KINDS

    def validate(self, request: AdmissionRequest) -> Iterable[RuleViolation]:
        """Return a violation for each policy that denies the request, or may."""
        return self._evaluator.violations(request)

    @cached_property
    def _evaluator(self) -> ValidatingPolicies:
        from kschedctl.control_plane.apiserver.policies.evaluators import ValidatingPolicies

        return ValidatingPolicies(self.state)


def _may_be_bound(state: AdmissionState, policy_type: type[TopLevel], binding_type: type[TopLevel]) -> bool:
    if state.objects.has_any(binding_type) or binding_type in map(type, state.inputs.release.objects):
        return True
    cluster = state.inputs.cluster
    return state.objects.has_any(policy_type) and (binding_type in cluster.unread or binding_type in cluster.absent)
