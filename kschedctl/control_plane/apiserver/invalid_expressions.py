"""Find the CEL expressions of a manifest that the API server cannot compile, or finds too costly.

An error is never certain, because our CEL library is not that of the API server.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from kschedctl.cel.budget import COST_LIMIT
from kschedctl.cel.compile_errors import compile_error
from kschedctl.cel.reads import Schema, code_of
from kschedctl.cel.rule_costs import MAX_RULE_COST, min_rule_cost
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.admission_registration import POLICY_TYPES, WEBHOOK_TYPES
from kschedctl.control_plane.admission.validation.devices import CLAIM_TYPES, CLASS_TYPE, device_selectors
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.object_types import DEFINITION_TYPE, type_of
from kschedctl.control_plane.apiserver.earlier_versions import Document
from kschedctl.errors import UnsupportedError

_POLICY_EXPRESSIONS: Final = {
    "spec.matchConditions[].expression": "bool",
    "spec.variables[].expression": "",
    "spec.validations[].expression": "bool",
    "spec.validations[].messageExpression": "string",
    "spec.auditAnnotations[].valueExpression": "string",
    "spec.mutations[].applyConfiguration.expression": "object",
    "spec.mutations[].jsonPatch.expression": "list",
}
"""The type of each result."""
_EXPRESSIONS: Final = {
    **dict.fromkeys(POLICY_TYPES, _POLICY_EXPRESSIONS),
    **{each: {"webhooks[].matchConditions[].expression": "bool"} for each in WEBHOOK_TYPES},
}
_TEXT: Final = {"type": "string"}
_KIND: Final = {"properties": dict.fromkeys(("group", "version", "kind"), _TEXT)}
_REQUEST: Final = {
    "properties": {
        **dict.fromkeys(("name", "namespace", "operation", "subResource", "requestSubResource", "uid"), _TEXT),
        **dict.fromkeys(("kind", "requestKind"), _KIND),
        **{name: {} for name in ("resource", "requestResource", "dryRun", "options")},
        "userInfo": {"properties": {"username": _TEXT, "uid": _TEXT, "groups": {}, "extra": {}}},
    }
}
_OBJECT_FIELDS: Final = {
    "apiVersion": _TEXT,
    "kind": _TEXT,
    "metadata": {"properties": {"name": _TEXT, "generateName": _TEXT}},
}
"""What a rule of a CRD can read of any resource."""


def expression_problems(document: Document) -> Problems:
    """Yield the errors of a policy, a CRD, a webhook or device selectors. They do not show the expression."""
    manifest = Field("", document)
    for field, error in _policy_errors(manifest):
        if error and "${" not in field.text:
            yield _compile_problem(field, error)
    yield from _selector_problems(manifest)
    if type_of(document) != DEFINITION_TYPE:
        return
    for root in manifest.each("spec.versions[].schema.openAPIV3Schema"):
        yield from _rule_problems(root, root.mapping | {"properties": root["properties"].mapping | _OBJECT_FIELDS}, ())


def _compile_problem(field: Field, error: str) -> FieldProblem:
    return FieldProblem(field.path, f"Invalid value: compilation failed: {error}", "Correct the expression")


def _policy_errors(manifest: Field) -> Iterator[tuple[Field, str]]:
    variables: dict[str, Schema] = {name: {} for name in ("object", "oldObject", "namespaceObject", "authorizer")}
    names: Schema = {name.text: {} for name in manifest.each("spec.variables[].name")}
    variables |= {"request": _REQUEST} | ({"variables": {"properties": names}} if names else {})
    variables |= {"params": {}} if manifest.at("spec.paramKind").is_set else {}
    for path, result_type in _EXPRESSIONS.get(type_of(manifest.value), {}).items():
        for field in filter(lambda each: each.text, manifest.each(path)):
            yield field, compile_error(field.text, variables, result_type)


def _rule_problems(field: Field, schema: Schema, parents: tuple[Schema, ...]) -> Problems:
    """Check the rules at a `field` of a CRD's schema and below. `parents` are the lists and maps around it."""
    for rule in field["x-kubernetes-validations"].items:
        variables = {"self": schema, "oldSelf": {} if rule["optionalOldSelf"].is_true else schema}
        for expression, result_type in ((rule["rule"], "bool"), (rule["messageExpression"], "string")):
            is_final = expression.text and "${" not in expression.text
            if is_final and (error := compile_error(expression.text, variables, result_type)):
                yield _compile_problem(expression, error)
        is_correlated = all(each.get("x-kubernetes-list-type") == "map" for each in parents if "items" in each)
        if not is_correlated and "oldSelf" in code_of(rule["rule"].text):
            yield _compile_problem(rule["rule"], "oldSelf cannot be used in a list without x-kubernetes-list-map-keys")
        if min_rule_cost(rule["rule"].text, variables, parents) > MAX_RULE_COST:
            hint = "Add maxItems, maxProperties and maxLength to what the rule reads, and to the lists around it"
            yield FieldProblem(rule["rule"].path, "Forbidden: estimated rule cost exceeds budget", hint)
    for child in map(field["properties"].__getitem__, field["properties"].mapping):
        yield from _rule_problems(child, child.mapping, parents)
    for child in (field["items"], field["additionalProperties"]):
        yield from _rule_problems(child, child.mapping, (*parents, schema)) if child.mapping else ()


def _selector_problems(manifest: Field) -> Problems:
    if type_of(manifest.value) not in (CLASS_TYPE, *CLAIM_TYPES):
        return
    from kschedctl.cel.selector_costs import max_selector_cost  # few releases have devices
    from kschedctl.control_plane.scheduler.dra.cel import DeviceSelectors

    selectors = DeviceSelectors(lists=True)
    fields = (selector.at("cel.expression") for selector in device_selectors(manifest))
    for field in (field for field in fields if "${" not in field.text):
        with suppress(UnsupportedError):
            if problem := selectors.compile_problem(field.text):
                yield _compile_problem(field, problem.message.removeprefix("compilation failed: ").partition("\n")[0])
            elif max_selector_cost(field.text) > COST_LIMIT:
                hint = "Use fewer nested loops, and search an attribute itself, not a result of orValue() or split()"
                yield FieldProblem(field.path, "Forbidden: too complex, exceeds cost limit", hint)
