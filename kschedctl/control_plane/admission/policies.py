"""Match and evaluate admission policies, as the API server's ValidatingAdmissionPolicy plugin does."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.cel.policy_scope import ExpressionFailure, PolicyScope
from kschedctl.control_plane.admission.webhook_rules import covers, has_version, may_select
from kschedctl.objects.admission_policies import (
    SCHEDULING_FIELDS,
    BindingSpec,
    MatchResources,
    MutatingPolicySpec,
    PolicySpec,
    ValidatingPolicySpec,
)
from kschedctl.objects.core import Namespace
from kschedctl.objects.extensions import Webhook, WebhookRule

Document = Mapping[str, Any]

_GENERATED_LABELS: Final = (
    *("pod-template-hash", "controller-revision-hash"),
    *("controller-uid", "batch.kubernetes.io/controller-uid"),
)
"""A simulated controller gives them other values than the real one."""


class RequestTarget(Struct, frozen=True):
    """What the rules of a policy match. The namespace is empty for a cluster-scoped object."""

    operation: str
    api_version: str
    resource: str
    subresource: str
    namespace: str
    name: str

    def is_covered_by(self, rule: WebhookRule, *, is_exact: bool = True) -> bool:
        """Return whether a rule matches. Only groups with a domain are assumed to serve equivalent versions."""
        group, _, version = self.api_version.rpartition("/")
        names = getattr(rule, "resource_names", ())
        return (
            covers(rule, self.operation, group, self.resource, self.subresource)
            and (has_version(rule, version) or (not is_exact and group not in ("", "apps", "batch", "policy")))
            and rule.scope != ("Cluster" if self.namespace else "Namespaced")
            and (not names or self.name in names)
        )

    def meets_rules(self, match: MatchResources) -> bool:
        """Return whether the rules include it and do not exclude it."""
        is_covered_by = partial(self.is_covered_by, is_exact=match.match_policy == "Exact")
        if match.resource_rules and not any(map(is_covered_by, match.resource_rules)):
            return False
        return not any(map(is_covered_by, match.exclude_resource_rules))


class PolicyRequest(Struct, frozen=True):
    """A request as a policy sees it.

    Attributes:
        target: What it addresses.
        document: The object in its stored form. For a deletion, it is the old one.
        hidden_fields: Names of fields whose values are unknown.
        namespace: Its Namespace, if the input has it.
        old: What is known of the live object. None if the object is created.
        old_paths: The known paths of `old`. None if it is known as well as `document`.
        controller: The ServiceAccount in kube-system that sends it, or "" for an unknown user.
        open_fields: Names of fields that may get other values before policies see them.
        stored_type: The type of the object, if only the fields of that type are known.
        namespace_annotations: All annotations of the Namespace, if they are known.
        assumption: What sets it apart from the other requests that may be sent instead.
    """

    target: RequestTarget
    document: Document
    hidden_fields: frozenset[str]
    namespace: Namespace | None
    old: Document | None = None
    old_paths: tuple[str, ...] | None = None
    controller: str = ""
    open_fields: tuple[str, ...] = ()
    stored_type: type[Struct] | None = None
    namespace_annotations: Mapping[str, str] | None = None
    assumption: str = "the live object"

    def attributes(self) -> dict[str, Any]:
        """Return the CEL variable `request`."""
        target = self.target
        group, _, version = self.document["apiVersion"].rpartition("/")
        kind = {"group": group, "version": version, "kind": self.document["kind"]}
        group, _, version = target.api_version.rpartition("/")
        resource = {"group": group, "version": version, "resource": target.resource}
        groups = ["system:serviceaccounts", "system:serviceaccounts:kube-system", "system:authenticated"]
        user = {"username": f"system:serviceaccount:kube-system:{self.controller}", "groups": groups}
        if target.subresource == "binding":
            user = {"username": "system:kube-scheduler", "groups": ["system:authenticated"]}
        return {
            **{key: value for key, value in self.document["metadata"].items() if key in ("name", "namespace")},
            **dict.fromkeys(("subResource", "requestSubResource") if target.subresource else (), target.subresource),
            "kind": kind,
            "requestKind": kind,
            "resource": resource,
            "requestResource": resource,
            "operation": target.operation,
            "dryRun": False,
            "userInfo": user,
        }

    def is_selected_by(self, match: MatchResources | Webhook) -> bool:
        """Return whether the selectors may match the new or the old object."""
        name = self.namespace.name if self.namespace else self.target.namespace
        match = match if name else replace(match, namespace_selector=None)
        versions = (self.document, self.old) if self.old else (self.document,)
        return any(may_select(match, name, self.namespace, obj["metadata"].get("labels", {})) for obj in versions)

    def matches(self, spec: PolicySpec, binding: BindingSpec) -> bool:
        """Return whether the rules and selectors of a policy and its binding may match."""
        matches = filter(None, (spec.match_constraints, binding.match_resources))
        return all(self.target.meets_rules(match) and self.is_selected_by(match) for match in matches)


class PolicyRefusal(Struct, frozen=True):
    """A denial by one validation, or the reason why there may be one.

    Attributes:
        text: The API server's message, or that reason.
        is_evident: Whether an expression fails for the request as we know it.
        path: The part of the policy that fails.
        doubt: Why the API server may get another request, or may not apply the policy.
    """

    text: str
    is_evident: bool
    path: str = "/spec/matchConditions"
    doubt: str = ""

    @property
    def is_certain(self) -> bool:
        """Whether the API server denies the request."""
        return self.is_evident and not self.doubt


NO_PARAMETERS: Final = PolicyRefusal(
    "failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction",
    True,
    "/spec/paramKind",
)
UNKNOWN_PARAMETERS: Final[Document] = {}
"""Stands for the parameter objects that the input lacks."""


def refusals(
    spec: ValidatingPolicySpec, binding: BindingSpec, request: PolicyRequest, parameters: Sequence[Document | None]
) -> dict[int, PolicyRefusal]:
    """Return the validations that deny a matching request or may, by index.

    `parameters` is `[None]` if the policy takes none, and empty if the cluster has none.
    """
    indexes = range(len(spec.validations))
    is_lenient = spec.failure_policy == "Ignore"
    if not parameters:  # the binding's actions do not matter for this error
        is_required = binding.param_ref and binding.param_ref.parameter_not_found_action == "Deny"
        refusal = replace(NO_PARAMETERS, doubt=_match_doubt(spec, binding, request))
        return dict.fromkeys(indexes, refusal) if is_required and not is_lenient else {}
    by_index: dict[int, PolicyRefusal] = {}
    if "Deny" not in binding.validation_actions:
        return by_index
    for scope, condition, doubt in _matching_scopes(spec, binding, request, parameters):
        if condition and not condition.is_unknown:
            failures = {} if is_lenient else dict.fromkeys(indexes, PolicyRefusal(condition.text, True))
        else:
            failures = dict(_failed_validations(spec, scope))
            doubt = condition.text if condition else doubt
        for index, failure in failures.items():
            if index not in by_index or not by_index[index].is_evident:
                by_index[index] = replace(failure, text=doubt, is_evident=False) if doubt else failure
    return dict(sorted(by_index.items()))


def denial_of(spec: ValidatingPolicySpec, index: int, message: str = "") -> PolicyRefusal:
    """Return the denial by a validation that is false. `message` is the result of its messageExpression."""
    validation = spec.validations[index]
    fallback = validation.message.strip() or f"failed expression: {validation.expression.strip() or '(redacted)'}"
    return PolicyRefusal(message or fallback, True, f"/spec/validations/{index}")


def may_mutate(spec: MutatingPolicySpec, binding: BindingSpec, request: PolicyRequest) -> bool:
    """Return whether a mutating policy may apply to a request."""
    parameters = [UNKNOWN_PARAMETERS if spec.param_kind and binding.param_ref else None]
    return request.matches(spec, binding) and any(_matching_scopes(spec, binding, request, parameters))


def may_change_scheduling(spec: MutatingPolicySpec) -> bool:
    """Return whether a policy's mutations name a field that affects scheduling, or are redacted."""
    return any(not text or SCHEDULING_FIELDS.search(text) for text in spec.patch_expressions)


def _failed_validations(spec: ValidatingPolicySpec, scope: PolicyScope) -> Iterator[tuple[int, PolicyRefusal]]:
    for index, validation in enumerate(spec.validations):
        result = scope.evaluate(validation.expression)
        if isinstance(result, ExpressionFailure):
            if result.is_unknown or spec.failure_policy != "Ignore":
                yield index, PolicyRefusal(result.text, not result.is_unknown, f"/spec/validations/{index}")
        elif result is not True:
            computed = scope.evaluate(validation.message_expression)
            message = computed.strip() if isinstance(computed, str) and "\n" not in computed.strip() else ""
            yield index, denial_of(spec, index, message)


def _match_doubt(spec: PolicySpec, binding: BindingSpec, request: PolicyRequest) -> str:
    matches = list(filter(None, (spec.match_constraints, binding.match_resources)))
    selectors = filter(None, (match.namespace_selector for match in matches))
    if request.target.namespace and not request.namespace and not all(selector.empty for selector in selectors):
        return f"the input lacks the labels of namespace {request.target.namespace}"
    is_exact = all(request.target.meets_rules(replace(match, match_policy="Exact")) for match in matches)
    return "" if is_exact else "it is written for another API version"


def _inputs(request: PolicyRequest) -> tuple[dict[str, Any], dict[str, tuple[str, ...]]]:
    """Return the CEL variables other than `params`, and the known paths of those that are partly known."""
    attributes = request.attributes()
    known: dict[str, tuple[str, ...]] = {"authorizer": ()}
    known["request"] = (*attributes.keys() - {"userInfo"}, "namespace", "subResource", "requestSubResource")
    is_user_known = request.controller or request.target.subresource == "binding"
    known["request"] += ("userInfo.username", "userInfo.groups") if is_user_known else ()
    if request.old_paths is not None:
        known["oldObject"] = request.old_paths
    metadata = {
        "name": request.target.namespace,
        "labels": request.namespace and request.namespace.metadata.labels,
        "annotations": request.namespace_annotations,
    }
    known["namespaceObject"] = tuple(f"metadata.{key}" for key, value in metadata.items() if value is not None)
    namespace = {"metadata": {key: value for key, value in metadata.items() if value}}
    values = {
        "object": None if request.target.operation == "DELETE" else request.document,
        "oldObject": request.old,
        "request": attributes,
        "namespaceObject": namespace if request.target.namespace else None,
    }
    return values, known


def _matching_scopes(
    spec: PolicySpec, binding: BindingSpec, request: PolicyRequest, parameters: Sequence[Document | None]
) -> Iterator[tuple[PolicyScope, ExpressionFailure | None, str]]:
    """Yield for each parameter object its scope, a failure of the match conditions, and any doubt about the match."""
    variables = {variable.name: variable.expression for variable in spec.variables}
    for params in parameters:
        values, known = _inputs(request)
        doubt = _match_doubt(spec, binding, request)
        if params is UNKNOWN_PARAMETERS:
            known["params"] = ()
            is_optional = binding.param_ref and binding.param_ref.parameter_not_found_action == "Allow"
            doubt = "the input lacks its parameters" if is_optional else doubt
        generated = _GENERATED_LABELS if request.controller and request.old is None else ()
        scope = PolicyScope({**values, "params": params}, known, request.hidden_fields, variables, generated)
        # Match conditions get a null Namespace. Only with an empty map does the library read it as cel-go does.
        no_namespace: object = None if "null" in repr(spec.match_conditions) else {}
        early = replace(scope, values={**scope.values, "namespaceObject": no_namespace}, results={})
        results = [early.evaluate(condition.expression) for condition in spec.match_conditions]
        if not any(result is False for result in results):
            failures = (result for result in results if isinstance(result, ExpressionFailure))
            yield scope, max(failures, key=lambda failure: failure.is_unknown, default=None), doubt
