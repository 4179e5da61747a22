"""Hold a custom resource against its CRD, which the release or an export has.

An error is never certain, because a webhook may correct the resource, and an operator may update its CRDs first.
"""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.admission.rejection import FieldProblem, RuleViolation
from kschedctl.control_plane.admission.validation.custom_rules import UndecidedRule, rule_problems
from kschedctl.control_plane.admission.validation.custom_schemas import (
    schema_problems,
    undeclared_fields,
    with_defaults,
)
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.admission.validation.placeholders import validate_optional
from kschedctl.control_plane.admission.validation.syntax import validate_dns_subdomain
from kschedctl.control_plane.apiserver.apply_method import ApplyMethod
from kschedctl.control_plane.apiserver.earlier_versions import Document, EarlierVersions, with_kept_fields
from kschedctl.control_plane.apiserver.guessed_values import with_placeholders


def custom_violations(
    document: Document, earlier: EarlierVersions, version: Field, method: ApplyMethod | None
) -> Iterator[RuleViolation]:
    """Yield the first error of a resource under one `version` of its CRD, and its first unknown field.

    An error that the earlier object has too does not count, because an update may keep an invalid value.
    """
    schema = _root_schema(version)
    written = _validated_part(document, version)
    live, manifest = (_validated_part(each, version) if each else None for each in earlier)
    if live and "status" in earlier.live:  # a rule at the root may read it
        written, live = ({"status": earlier.live["status"], **each} for each in (written, live))
    old = live or manifest
    problems = _problems(written, old, schema)
    if problems and live:
        merged = _problems(with_kept_fields(written, live, manifest), old, schema)
        problems = [problem for problem in problems if problem in merged]
    tolerated = [
        problem for each in (live, manifest) if each and problems for problem in _problems(each, None, schema)
    ]
    errors = (each for each in problems if not (isinstance(each, UndecidedRule) or each in tolerated))
    undecided = [each for each in problems if isinstance(each, UndecidedRule)]
    if undecided and live and manifest:  # the live object may have fields that no manifest sets
        undecided = [each for each in _problems(written, manifest, schema) if each in undecided]
    if problem := next(errors, None):
        yield RuleViolation.of(problem, rule="apply-rejected", is_certain=False, next_step=problem.hint or "")
    elif undecided:
        yield _doubt(undecided[0])
    if method and (method.is_server_side is not False or method.applier.validates_fields):
        # If the earlier manifest was deployed with the same field, the tool tolerates it.
        deployed = list(undeclared_fields(Field("", manifest), schema))
        if unknown := next(
            (each for each in undeclared_fields(Field("", written), schema) if each not in deployed), None
        ):
            yield RuleViolation.of(
                unknown,
                rule="apply-may-fail",
                is_certain=False,
                flaw=f"has the field {unknown.path}, which its CRD lacks",
                origin="kubectl and every server-side apply reject unknown fields of a custom resource",
                next_step=unknown.hint,
            )


def _doubt(rule: UndecidedRule) -> RuleViolation:
    return RuleViolation(
        rule.path,
        f"failed rule: {rule.message}",
        rule="apply-may-fail",
        is_certain=False,
        flaw=f"sets {rule.path or 'fields'}, for which its CRD has a rule that cannot be evaluated offline",
        next_step="Ask the API server with --server-dry-run",
    )


def _problems(document: Document, old: Document | None, schema: Field) -> list[FieldProblem]:
    """The API server evaluates no rules on a value of the wrong form."""
    field = Field("", with_defaults(document, schema))
    problems = [*validate_optional(validate_dns_subdomain, field.at("metadata.name")), *schema_problems(field, schema)]
    return problems or list(rule_problems(field, Field("", with_defaults(old, schema)), schema))


def _root_schema(version: Field) -> Field:
    """Every resource has its type and its name, whatever the schema lists."""
    schema = version.at("schema.openAPIV3Schema")
    metadata = schema.at("properties.metadata")
    names = {"name": {"type": "string"}} | metadata["properties"].mapping
    properties = schema["properties"].mapping | {"metadata": metadata.mapping | {"properties": names}}
    required = schema["required"].strings
    if version.at("subresources.status").is_set:
        properties["status"] = {}
        required = [name for name in required if name != "status"]
    additions = {"properties": properties, "required": required, "x-kubernetes-embedded-resource": True}
    return Field("", schema.mapping | additions)


def _validated_part(document: Document, version: Field) -> Document:
    """Decryption removes the metadata of SOPS, and a status subresource makes the API server ignore the status."""
    ignored = ("sops", "status") if version.at("subresources.status").is_set else ("sops",)
    return {name: value for name, value in with_placeholders(document).items() if name not in ignored}
