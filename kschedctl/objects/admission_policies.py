"""Admission policies and their bindings. Parameter objects are never stored, so they have no type.

Expressions and messages can hold names. Redaction must empty every one of them and keep the list entries: the API
server accepts no empty expression, so one evaluates to an unknown, while a rewritten one could give a wrong verdict.
"""

import re
from typing import Final

from kschedctl.objects.extensions import WebhookRule
from kschedctl.objects.meta import KubeObject, LabelSelector, TopLevel

SCHEDULING_FIELDS: Final = re.compile(
    r"\b(affinity|hostNetwork|hostPort|node(Name|Selector)|overhead|parallelism|params|persistentVolumeClaim|priority"
    r"|(priority|runtime|storage)ClassName|replicas|resources|resourceClaims|schedulerName|schedulingGates|suspend"
    r"|tolerations|topologySpreadConstraints)\b"
)
"""The names by which a mutation can affect scheduling."""


class NamedRule(WebhookRule, frozen=True):
    """A NamedRuleWithOperations. Redaction must replace each resource name, because an empty list means all."""

    resource_names: tuple[str, ...] = ()


class MatchResources(KubeObject, frozen=True):
    """The requests that a policy or binding covers. An absent selector matches everything."""

    resource_rules: tuple[NamedRule, ...] = ()
    exclude_resource_rules: tuple[NamedRule, ...] = ()
    namespace_selector: LabelSelector | None = None
    object_selector: LabelSelector | None = None
    match_policy: str = ""


class NamedExpression(KubeObject, frozen=True):
    """A match condition or a variable. Redaction must empty both fields."""

    name: str = ""
    expression: str = ""


class PolicyValidation(KubeObject, frozen=True):
    """An expression that must be true. Redaction must empty all three fields."""

    expression: str = ""
    message: str = ""
    message_expression: str = ""

    unread_fields = "reason"


class ParamKind(KubeObject, frozen=True):
    """The kind of a policy's parameters."""

    api_version: str = ""
    kind: str = ""


class PolicySpec(KubeObject, frozen=True):
    """The fields that both kinds of policy have."""

    match_constraints: MatchResources = MatchResources()
    match_conditions: tuple[NamedExpression, ...] = ()
    variables: tuple[NamedExpression, ...] = ()
    param_kind: ParamKind | None = None
    failure_policy: str = ""


class ValidatingPolicySpec(PolicySpec, frozen=True):
    """`spec` of a ValidatingAdmissionPolicy."""

    validations: tuple[PolicyValidation, ...] = ()

    unread_fields = "auditAnnotations"


class MutationExpression(KubeObject, frozen=True):
    """The expression that builds a patch. Redaction must empty it."""

    expression: str = ""


class PolicyMutation(KubeObject, frozen=True):
    """One change that a policy makes."""

    apply_configuration: MutationExpression | None = None
    json_patch: MutationExpression | None = None

    unread_fields = "patchType"


class MutatingPolicySpec(PolicySpec, frozen=True):
    """`spec` of a MutatingAdmissionPolicy."""

    mutations: tuple[PolicyMutation, ...] = ()

    unread_fields = "reinvocationPolicy"

    @property
    def patch_expressions(self) -> list[str]:
        """The expressions that its patches are built from, including its variables."""
        patches = (patch for entry in self.mutations for patch in (entry.apply_configuration, entry.json_patch))
        return [patch.expression for patch in patches if patch] + [variable.expression for variable in self.variables]


class ParamRef(KubeObject, frozen=True):
    """The parameter objects of a binding, by name or by selector."""

    name: str = ""
    namespace: str = ""
    selector: LabelSelector | None = None
    parameter_not_found_action: str = ""


class BindingSpec(KubeObject, frozen=True):
    """`spec` of either kind of binding. Redaction must replace `policyName` like the name of its policy."""

    policy_name: str = ""
    param_ref: ParamRef | None = None
    match_resources: MatchResources | None = None
    validation_actions: tuple[str, ...] = ()


class ValidatingAdmissionPolicy(TopLevel, frozen=True):
    """admissionregistration.k8s.io ValidatingAdmissionPolicy (v1, v1beta1)."""

    spec: ValidatingPolicySpec = ValidatingPolicySpec()


class ValidatingAdmissionPolicyBinding(TopLevel, frozen=True):
    """admissionregistration.k8s.io ValidatingAdmissionPolicyBinding (v1, v1beta1)."""

    spec: BindingSpec = BindingSpec()


class MutatingAdmissionPolicy(TopLevel, frozen=True):
    """admissionregistration.k8s.io MutatingAdmissionPolicy (v1, v1beta1, v1alpha1)."""

    spec: MutatingPolicySpec = MutatingPolicySpec()


class MutatingAdmissionPolicyBinding(TopLevel, frozen=True):
    """admissionregistration.k8s.io MutatingAdmissionPolicyBinding (v1, v1beta1, v1alpha1)."""

    spec: BindingSpec = BindingSpec()
