"""Rules for webhook configurations and admission policies, after pkg/apis/admissionregistration/validation."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.field import (
    Field,
    Problems,
    validate_in_range,
    validate_required_strings,
    validate_unique,
)
from kschedctl.control_plane.admission.validation.placeholders import (
    unless_placeholder,
    validate_choice,
    validate_explicit,
    validate_explicit_choice,
    validate_optional,
    validate_present,
    validate_required_choice,
)
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_1035_label,
    validate_dns_subdomain,
    validate_kind_name,
    validate_path_segment,
    validate_port_number,
    validate_qualified_name,
)
from kschedctl.sources.applied.fingerprints import NOT_BASE64, encoded_fingerprint
from kschedctl.sources.parsing.placeholder_text import is_placeholder

_API: Final = "admissionregistration.k8s.io/v1"
WEBHOOK_TYPES: Final = (f"{_API}/MutatingWebhookConfiguration", f"{_API}/ValidatingWebhookConfiguration")
POLICY_TYPE: Final = f"{_API}/ValidatingAdmissionPolicy"
POLICY_BINDING_TYPE: Final = f"{_API}/ValidatingAdmissionPolicyBinding"
MUTATING_POLICY_TYPE: Final = f"{_API}/MutatingAdmissionPolicy"
MUTATING_BINDING_TYPE: Final = f"{_API}/MutatingAdmissionPolicyBinding"
POLICY_TYPES: Final = (POLICY_TYPE, MUTATING_POLICY_TYPE)
BINDING_TYPES: Final = (POLICY_BINDING_TYPE, MUTATING_BINDING_TYPE)
_PATCH_FIELDS: Final = {"ApplyConfiguration": "applyConfiguration", "JSONPatch": "jsonPatch"}
_MAX_TIMEOUT_SECONDS: Final = 30
_REVIEW_VERSIONS: Final = ("v1", "v1beta1")
_OPERATIONS: Final = ("*", "CONNECT", "CREATE", "DELETE", "UPDATE")


def validate_webhooks(manifest: Field) -> Problems:
    """Validate the values that a webhook configuration sets."""
    yield from validate_unique(manifest.each("webhooks[].name"))
    for webhook in manifest["webhooks"].items:
        yield from validate_present(_validate_webhook_name, webhook["name"])
        yield from _validate_policies(webhook)
        yield from validate_explicit_choice(webhook["sideEffects"], "None", "NoneOnDryRun")
        yield from validate_explicit_choice(webhook["reinvocationPolicy"], "IfNeeded", "Never")
        timeout = webhook["timeoutSeconds"]
        yield from unless_placeholder(lambda field: validate_in_range(field, 1, _MAX_TIMEOUT_SECONDS), timeout)
        yield from validate_optional(_validate_review_versions, webhook["admissionReviewVersions"])
        yield from _validate_client(webhook["clientConfig"])
        yield from _validate_rules(webhook["rules"].items)
        yield from _validate_conditions(webhook)


def _validate_webhook_name(name: Field) -> Problems:
    yield from validate_dns_subdomain(name)
    if name.text.count(".") < 2:
        yield name.invalid("should be a domain with at least three segments separated by dots")


def _validate_policies(parent: Field) -> Problems:
    yield from validate_explicit_choice(parent["failurePolicy"], "Fail", "Ignore")
    yield from validate_explicit_choice(parent["matchPolicy"], "Equivalent", "Exact")


def _validate_review_versions(versions: Field) -> Problems:
    yield from validate_unique(versions.items)
    for version in versions.items:
        yield from validate_dns_1035_label(version)
    if set(versions.strings).isdisjoint(_REVIEW_VERSIONS):
        yield versions.invalid(f"must include at least one of {', '.join(_REVIEW_VERSIONS)}")


def _validate_client(client: Field) -> Problems:
    """An error does not show the URL, which may hold a credential."""
    service, url = client["service"], client["url"]
    if url.is_set and service.is_set:
        yield client.required("exactly one of url or service is required")
    if url.is_set and not is_placeholder(url.text) and not re.fullmatch(r"(?i)https://[^/@?#]+(/[^?#]*)?", url.text):
        yield FieldProblem(url.path, "Invalid value: must be of the form https://host[/path]")
    yield from validate_explicit(validate_port_number, service["port"])
    yield from validate_optional(_validate_url_path, service["path"])
    if encoded_fingerprint(client["caBundle"].value) == NOT_BASE64:
        yield FieldProblem(client["caBundle"].path, "illegal base64 data", "Encode the value")


def _validate_url_path(path: Field) -> Problems:
    if not path.text.startswith("/"):
        yield path.invalid("must start with a '/'")
    elif path.text != "/":
        for segment in path.text[1:].removesuffix("/").split("/"):
            yield from validate_dns_subdomain(path.with_value(segment))


def incomplete_webhook_problems(manifest: Field) -> Problems:
    """Report the webhooks that do not say where they are. A manifest may only add a CA to one that exists."""
    for client in (webhook["clientConfig"] for webhook in manifest["webhooks"].items):
        if client["service"].is_set:
            yield from validate_required_strings(client["service"], "name", "namespace")
        elif not client["url"].is_set:
            yield client.required("exactly one of url or service is required")


def _validate_rules(rules: Iterable[Field]) -> Problems:
    for rule in rules:
        for name in ("operations", "apiGroups", "apiVersions", "resources"):
            values = rule[name]
            if not values.items or (name != "apiGroups" and "" in values.strings):
                yield values.required()
            if name != "resources" and "*" in values.strings and len(values.items) > 1:
                yield values.invalid(f"if '*' is present, must not specify other {name}")
        for operation in rule["operations"].items:
            yield from validate_explicit_choice(operation, *_OPERATIONS)
        yield from validate_explicit_choice(rule["scope"], "*", "Cluster", "Namespaced")


def _validate_conditions(parent: Field) -> Problems:
    yield from validate_unique(parent.each("matchConditions[].name"))
    for condition in parent["matchConditions"].items:
        yield from validate_present(validate_qualified_name, condition["name"])
        yield from validate_required_strings(condition, "expression")


def _validate_match(match: Field) -> Problems:
    yield from _validate_policies(match)
    yield from _validate_rules((*match["resourceRules"].items, *match["excludeResourceRules"].items))


def validate_policy(manifest: Field) -> Problems:
    """Validate a validating or a mutating policy. Its expressions are not compiled here."""
    spec = manifest["spec"]
    yield from _validate_policies(spec)
    yield from _validate_match(spec["matchConstraints"])
    yield from _validate_conditions(spec)
    if (parameters := spec["paramKind"]).is_set:
        version = parameters["apiVersion"]
        yield from validate_present(validate_dns_1035_label, version.with_value(version.text.rpartition("/")[2]))
        yield from validate_present(validate_kind_name, parameters["kind"])
    for variable in spec["variables"].items:
        yield from validate_required_strings(variable, "name", "expression")
        if not variable["name"].text.isidentifier():
            yield variable["name"].must_be("a valid CEL identifier")
    for validation in spec["validations"].items:
        yield from validate_required_strings(validation, "expression")
        yield from validate_explicit_choice(validation["reason"], "Forbidden", "Invalid", "RequestEntityTooLarge")
        if "\n" in validation["message"].text.strip():
            yield FieldProblem(validation["message"].path, "Invalid value: message must not contain line breaks")
    yield from validate_unique(spec.each("auditAnnotations[].key"))
    for annotation in spec["auditAnnotations"].items:
        yield from validate_present(validate_qualified_name, annotation["key"])
        yield from validate_optional(validate_path_segment, annotation["key"])
        yield from validate_required_strings(annotation, "valueExpression")
    yield from validate_choice(spec["reinvocationPolicy"], "IfNeeded", "Never")
    for mutation in spec["mutations"].items:
        yield from _validate_mutation(mutation)
    yield from _validate_mutated_operations(manifest, spec["matchConstraints"])


def _validate_mutation(mutation: Field) -> Problems:
    patch_type = mutation["patchType"]
    yield from validate_required_choice(patch_type, *_PATCH_FIELDS)
    for name, field in _PATCH_FIELDS.items() if patch_type.text in _PATCH_FIELDS else ():
        if name == patch_type.text:
            yield from validate_required_strings(mutation[field], "expression")
        elif mutation[field].is_set:
            yield mutation[field].must_be_unset(f"must not be specified when patchType is {patch_type.text}")


def _validate_mutated_operations(manifest: Field, match: Field) -> Problems:
    for operation in match.each("resourceRules[].operations[]"):
        if operation.text == "DELETE" and manifest["kind"].text.startswith("Mutating"):
            yield operation.unsupported([name for name in _OPERATIONS if name != "DELETE"])


def incomplete_policy_problems(manifest: Field) -> Problems:
    """Report a ValidatingAdmissionPolicy that checks nothing."""
    spec = manifest["spec"]
    if not (spec["validations"].items or spec["auditAnnotations"].items):
        yield spec["validations"].required("validations or auditAnnotations must contain at least one item")


def validate_policy_binding(manifest: Field) -> Problems:
    """Validate the binding of a validating or a mutating policy."""
    spec = manifest["spec"]
    actions = spec["validationActions"]
    yield from validate_optional(validate_dns_subdomain, spec["policyName"])
    yield from validate_unique(actions.items)
    for action in actions.items:
        yield from validate_explicit_choice(action, "Audit", "Deny", "Warn")
    if {"Deny", "Warn"} <= set(actions.strings):
        yield actions.invalid("must not contain both Deny and Warn")
    yield from _validate_match(spec["matchResources"])
    yield from _validate_mutated_operations(manifest, spec["matchResources"])
    if (parameters := spec["paramRef"]).is_set:
        if bool(parameters["name"].text) == parameters["selector"].is_set:
            yield parameters.required("exactly one of name or selector must be specified")
        yield from validate_optional(validate_path_segment, parameters["name"])
        yield from validate_required_choice(parameters["parameterNotFoundAction"], "Deny", "Allow")
