"""Match and evaluate admission policies, as the API server's ValidatingAdmissionPolicy plugin does."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.webhook_rules import covers, has_version, may_select, selects
from kschedctl.cel.policy_scope import ExpressionFailure, PolicyScope
from kschedctl.objects.admission_policies import (
    SCHEDULING_FIELDS,
    BindingSpec,
    MatchResources,
    MutatingPolicySpec,
    PolicySpec,
    ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding,
)
from kschedctl.objects.core import Namespace
from kschedctl.objects.extensions import Webhook, WebhookRule
from kschedctl.objects.references import IN_EVERY_NAMESPACE

_NO_PARAMETERS: Final = (
    "failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction"
)
_METADATA: Final = ("apiVersion", "kind", "metadata.name", "metadata.namespace", "metadata.labels")


class PolicyRequest(Struct, frozen=True):
    """A request to create or update an object.

    Attributes:
        document: The object in its stored form.
        resource: Its resource, such as `pods`.
        hidden_fields: Names of fields whose values are unknown.
        namespace: Its Namespace, if the input has it.
        old: What is known of the live object. None if the object is created.
        controller: The controller that sends it, or "" for the unknown user who applies the release.
        open_fields: Names of fields that the API server may fill in.
    """

    document: Mapping[str, Any]
    resource: str
    hidden_fields: frozenset[str]
    namespace: Namespace | None
    old: Mapping[str, Any] | None = None
    controller: str = ""
    open_fields: tuple[str, ...] = ()

    def attributes(self) -> dict[str, Any]:
        """Return the CEL variable `request`."""
        group, _, version = self.document["apiVersion"].rpartition("/")
        kind = {"group": group, "version": version, "kind": self.document["kind"]}
        resource = {"group": group, "version": version, "resource": self.resource}
        groups = ["system:serviceaccounts", "system:serviceaccounts:kube-system", "system:authenticated"]
        user = {"username": f"system:serviceaccount:kube-system:{self.controller}-controller", "groups": groups}
        return {
            **{key: value for key, value in self.document["metadata"].items() if key in ("name", "namespace")},
            "kind": kind,
            "requestKind": kind,
            "resource": resource,
            "requestResource": resource,
            "operation": "CREATE" if self.old is None else "UPDATE",
            "dryRun": False,
            "userInfo": user,
        }

    def is_covered_by(self, rule: WebhookRule, *, is_exact: bool = True) -> bool:
        """Return whether a rule matches. Only groups with a domain are assumed to serve equivalent versions."""
        group, _, version = self.document["apiVersion"].rpartition("/")
        metadata, names = self.document["metadata"], getattr(rule, "resource_names", ())
        return (
            covers(rule, "CREATE" if self.old is None else "UPDATE", group, self.resource)
            and (has_version(rule, version) or (not is_exact and group not in ("", "apps", "batch", "policy")))
            and rule.scope != ("Cluster" if "namespace" in metadata else "Namespaced")
            and (not names or metadata["name"] in names)
        )

    def is_selected_by(self, match: MatchResources | Webhook) -> bool:
        """Return whether the selectors may match the new or the old object."""
        name = self.namespace.name if self.namespace else self.document["metadata"].get("namespace")
        match = match if name else replace(match, namespace_selector=None)
        labels = (each["metadata"].get("labels", {}) for each in (self.document, self.old or self.document))
        return any(may_select(match, name, self.namespace, each) for each in labels)


class PolicyRefusal(Struct, frozen=True):
    """A denial, or the reason why there may be one.

    Attributes:
        text: The API server's message, or that reason.
        is_evident: Whether an expression fails for the request as we know it.
        is_certain: Whether the API server gets that request too.
        path: The part of the policy that fails.
        policy: The name of the policy.
        binding: The name of the binding.
        kind: The kind of the object.
    """

    text: str
    is_evident: bool
    is_certain: bool = False
    path: str = "/spec/matchConditions"
    policy: str = ""
    binding: str = ""
    kind: str = ""


def refusal(
    policy: ValidatingAdmissionPolicy,
    binding: ValidatingAdmissionPolicyBinding,
    request: PolicyRequest,
    manifests: Sequence[Mapping[str, Any]],
    live_names: Mapping[str, Collection[str]],
) -> PolicyRefusal | None:
    """Return why a binding denies a request, or may.

    Its parameters are looked up in `manifests`, and then in `live_names`, which has `Kind/name` by namespace.
    """
    names = {"policy": policy.name, "binding": binding.name, "kind": request.document["kind"]}
    kind, reference = policy.spec.param_kind, binding.spec.param_ref
    if kind and reference and reference.name and all(each.expression for each in policy.spec.validations):
        namespace = request.document["metadata"].get("namespace")
        listed = live_names.get(reference.namespace or namespace, ())
        is_missing = IN_EVERY_NAMESPACE.get(kind.kind) in listed and f"{kind.kind}/{reference.name}" not in listed
        if is_missing and not _parameters(policy.spec, binding.spec, namespace, manifests):
            # The binding's actions do not matter for this error.
            fails = reference.parameter_not_found_action == "Deny" and policy.spec.failure_policy != "Ignore"
            matches = (policy.spec.match_constraints, binding.spec.match_resources or MatchResources())
            is_denied = fails and all(_matches(match, request) for match in matches)
            return PolicyRefusal(_NO_PARAMETERS, True, True, "/spec/paramKind", **names) if is_denied else None
    if "Deny" not in binding.spec.validation_actions:
        return None
    refusals = []
    for scope, condition, doubt in _matching_scopes(policy.spec, binding.spec, request, manifests):
        if condition and not condition.is_unknown:
            failures = [] if policy.spec.failure_policy == "Ignore" else [PolicyRefusal(condition.text, True)]
        else:
            failures, doubt = list(_failed_validations(policy, scope)), condition.text if condition else doubt
        refusals += [replace(each, text=doubt, is_evident=False) if doubt else each for each in failures]
    first = max(refusals, key=lambda each: each.is_evident, default=None)
    return first and replace(first, is_certain=first.is_evident, **names)


def may_mutate(spec: MutatingPolicySpec, binding: BindingSpec, request: PolicyRequest) -> bool:
    """Return whether a mutating policy may apply to a request."""
    return any(_matching_scopes(spec, binding, request, ()))


def may_change_scheduling(spec: MutatingPolicySpec) -> bool:
    """Return whether a policy's mutations name a field that affects scheduling, or are redacted."""
    return any(not text or SCHEDULING_FIELDS.search(text) for text in spec.patch_expressions)


def _failed_validations(policy: ValidatingAdmissionPolicy, scope: PolicyScope) -> Iterator[PolicyRefusal]:
    for index, validation in enumerate(policy.spec.validations):
        result, path = scope.evaluate(validation.expression), f"/spec/validations/{index}"
        if isinstance(result, ExpressionFailure):
            if result.is_unknown or policy.spec.failure_policy != "Ignore":
                yield PolicyRefusal(result.text, not result.is_unknown, path=path)
        elif result is not True:
            computed = scope.evaluate(validation.message_expression)
            message = computed.strip() if isinstance(computed, str) and "\n" not in computed.strip() else ""
            fallback = validation.message.strip() or f"failed expression: {validation.expression.strip()}"
            yield PolicyRefusal(message or fallback, True, path=path)


def _matches(match: MatchResources, request: PolicyRequest) -> bool:
    is_covered_by = partial(request.is_covered_by, is_exact=match.match_policy == "Exact")
    if match.resource_rules and not any(map(is_covered_by, match.resource_rules)):
        return False
    return not any(map(is_covered_by, match.exclude_resource_rules)) and request.is_selected_by(match)


def _matching_scopes(
    spec: PolicySpec, binding: BindingSpec, request: PolicyRequest, manifests: Sequence[Mapping[str, Any]]
) -> Iterator[tuple[PolicyScope, ExpressionFailure | None, str]]:
    """Yield for each parameter object its scope, a failure of the match conditions, and any doubt about the match."""
    matches, doubt = (spec.match_constraints, binding.match_resources or MatchResources()), ""
    if not all(_matches(match, request) for match in matches):
        return
    name = request.document["metadata"].get("namespace")
    if not all(_matches(replace(match, match_policy="Exact"), request) for match in matches):
        doubt = "it is written for another API version"
    selectors = (match.namespace_selector for match in matches)
    if name and not request.namespace and any(selector and not selector.empty for selector in selectors):
        doubt = f"the input lacks the labels of namespace {name}"
    attributes, labels = request.attributes(), request.namespace.metadata.labels if request.namespace else {}
    known: dict[str, tuple[str, ...]] = {"authorizer": ()}
    known["request"] = (*attributes.keys() - {"userInfo"}, "namespace", "subResource", "requestSubResource")
    known["request"] += ("userInfo.username", "userInfo.groups") if request.controller else ()
    known["namespaceObject"] = ("metadata.name", "metadata.labels") if request.namespace else ("metadata.name",)
    if request.old is not None:
        old_paths = (*_METADATA, *(f"spec.{key}" for key in request.old.get("spec", ())))
        known["oldObject"] = old_paths if "kind" in request.old else ("metadata.name",)
    values = {"object": request.document, "oldObject": request.old, "request": attributes}
    values["namespaceObject"] = {"metadata": {"name": name, "labels": labels}} if name else None
    variables = {variable.name: variable.expression for variable in spec.variables}
    parameters = _parameters(spec, binding, name, manifests)
    if not parameters:
        known["params"] = ()
        is_optional = binding.param_ref and binding.param_ref.parameter_not_found_action == "Allow"
        doubt = "its parameters are not in the manifests" if is_optional else doubt
    for params in parameters or [None]:
        scope = PolicyScope({**values, "params": params}, known, request.hidden_fields, variables)
        # Match conditions get a null Namespace. Only with an empty map does the library read it as cel-go does.
        no_namespace: object = None if "null" in repr(spec.match_conditions) else {}
        early = replace(scope, values={**scope.values, "namespaceObject": no_namespace}, results={})
        results = [early.evaluate(condition.expression) for condition in spec.match_conditions]
        if not any(result is False for result in results):
            failures = (result for result in results if isinstance(result, ExpressionFailure))
            yield scope, max(failures, key=lambda failure: failure.is_unknown, default=None), doubt


def _parameters(
    spec: PolicySpec, binding: BindingSpec, namespace: str | None, manifests: Sequence[Mapping[str, Any]]
) -> Sequence[Mapping[str, Any] | None]:
    """Return the parameter objects among the manifests, or `[None]` if the policy takes none."""
    kind, reference = spec.param_kind, binding.param_ref
    if kind is None or reference is None:
        return [None]
    return [
        manifest
        for manifest in manifests
        if (manifest["apiVersion"], manifest["kind"]) == (kind.api_version, kind.kind)
        and manifest["metadata"].get("namespace") in (None, reference.namespace or namespace)
        and reference.name in ("", manifest["metadata"]["name"])
        and selects(reference.selector, manifest["metadata"].get("labels", {}))
    ]
