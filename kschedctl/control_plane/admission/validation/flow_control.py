"""Rules for FlowSchemas and PriorityLevelConfigurations, after pkg/apis/flowcontrol/validation."""

from __future__ import annotations

import re
from collections.abc import Callable
from math import ceil, log2
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_in_range, validate_nonnegative
from kschedctl.control_plane.admission.validation.placeholders import (
    unless_placeholder,
    validate_choice,
    validate_optional,
    validate_present,
    validate_required_choice,
)
from kschedctl.control_plane.admission.validation.syntax import validate_dns_label, validate_dns_subdomain

SCHEMA_TYPE: Final = "flowcontrol.apiserver.k8s.io/v1/FlowSchema"
LEVEL_TYPE: Final = "flowcontrol.apiserver.k8s.io/v1/PriorityLevelConfiguration"
_EXEMPT: Final = "exempt"
_MAX_PRECEDENCE: Final = 10_000
_SUBJECT_FIELDS: Final = {"Group": "group", "ServiceAccount": "serviceAccount", "User": "user"}
_VERBS: Final = ("create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch")
_QUEUING_DEFAULTS: Final = {"queues": 64, "handSize": 8, "queueLengthLimit": 50}
_MAX_QUEUES: Final = 10_000_000
_MAX_HASH_BITS: Final = 60


def validate_flow_schema(manifest: Field) -> Problems:
    """Validate the values that a FlowSchema sets."""
    spec = manifest["spec"]
    precedence = spec["matchingPrecedence"]
    lowest = 1 if manifest.at("metadata.name").text == _EXEMPT else 2
    if precedence.number:
        yield from validate_in_range(precedence, lowest, _MAX_PRECEDENCE)
    for method in spec.each("distinguisherMethod"):
        yield from validate_required_choice(method["type"], "ByNamespace", "ByUser")
    yield from validate_optional(validate_dns_subdomain, spec.at("priorityLevelConfiguration.name"))
    for rule in spec["rules"].items:
        if not rule["subjects"].items:
            yield rule["subjects"].required("subjects must contain at least one value")
        for subject in rule["subjects"].items:
            yield from _validate_subject(subject)
        if not (rule["resourceRules"].items or rule["nonResourceRules"].items):
            yield rule.required("at least one of resourceRules and nonResourceRules has to be non-empty")
        yield from _validate_requests(rule)


def _validate_subject(subject: Field) -> Problems:
    yield from validate_required_choice(subject["kind"], *_SUBJECT_FIELDS)
    if (own_field := _SUBJECT_FIELDS.get(subject["kind"].text)) is None:
        return
    for name in _SUBJECT_FIELDS.values():
        if name != own_field and subject[name].is_set:
            yield subject[name].must_be_unset(f"{name} is forbidden when subject kind is '{subject['kind'].text}'")
    name_field = subject[own_field]["name"]
    if not name_field.text:
        yield name_field.required()
    if own_field == "serviceAccount":
        yield from () if name_field.text == "*" else validate_optional(validate_dns_subdomain, name_field)
        yield from validate_present(validate_dns_label, subject[own_field]["namespace"])


def _validate_requests(rule: Field) -> Problems:
    for each in (*rule["resourceRules"].items, *rule["nonResourceRules"].items):
        yield from _validate_list(each["verbs"], lambda verb: validate_required_choice(verb, *_VERBS))
    for each in rule["nonResourceRules"].items:
        yield from _validate_list(each["nonResourceURLs"], _validate_url)
    for each in rule["resourceRules"].items:
        yield from _validate_list(each["apiGroups"])
        yield from _validate_list(each["resources"])
        if each["namespaces"].items or not each["clusterScope"].value:
            yield from _validate_list(each["namespaces"], validate_dns_label)


def _validate_list(values: Field, validate: Callable[[Field], Problems] | None = None) -> Problems:
    if not values.items:
        yield values.required("must contain at least one value")
    elif "*" in values.strings:
        yield from [values.invalid("if '*' is present, must not specify other values")] if values.items[1:] else ()
    elif validate:
        yield from (problem for value in values.items for problem in unless_placeholder(validate, value))


def _validate_url(url: Field) -> Problems:
    if not re.fullmatch(r"(/[^/ *]+)*(/\*?)?", url.text) or not url.text:
        yield url.invalid("must be a path without spaces and double slashes, in which only the last segment is '*'")


def validate_priority_level(manifest: Field) -> Problems:
    """Validate the values that a PriorityLevelConfiguration sets."""
    spec = manifest["spec"]
    level_type = spec["type"]
    yield from validate_choice(level_type, "Exempt", "Limited")
    if level_type.text in ("Exempt", "Limited"):
        if (level_type.text == "Exempt") != (manifest.at("metadata.name").text == _EXEMPT):
            yield level_type.must_be(f"'Exempt' if and only if `name` is '{_EXEMPT}'")
        if (other := spec["limited" if level_type.text == "Exempt" else _EXEMPT]).is_set:
            yield other.must_be_unset(f"must be nil if the type is {level_type.text}")
    for settings in (spec["limited"], spec[_EXEMPT]):
        yield from validate_nonnegative(settings["nominalConcurrencyShares"])
        yield from validate_nonnegative(settings["borrowingLimitPercent"])
        yield from validate_in_range(settings["lendablePercent"], 0, 100)
    response = spec.at("limited.limitResponse")
    yield from validate_choice(response["type"], "Queue", "Reject")
    if response["type"].text == "Reject" and response["queuing"].is_set:
        yield response["queuing"].must_be_unset("must be nil if limited.limitResponse.type is not Queue")
    yield from _validate_queuing(response["queuing"])


def _validate_queuing(queuing: Field) -> Problems:
    if problems := [problem for name in _QUEUING_DEFAULTS for problem in validate_nonnegative(queuing[name])]:
        yield from problems
        return
    queues, hand_size = (queuing[name].number or _QUEUING_DEFAULTS[name] for name in ("queues", "handSize"))
    if queues > _MAX_QUEUES:
        yield queuing["queues"].must_be(f"at most {_MAX_QUEUES}")
    elif hand_size > queues:
        yield queuing["handSize"].invalid_value(hand_size, f"should not be greater than queues ({queues})")
    elif ceil(log2(queues) * hand_size) > _MAX_HASH_BITS:
        detail = f"required entropy bits of deckSize {queues} and handSize {hand_size} should not be greater than 60"
        yield queuing["handSize"].invalid_value(hand_size, detail)


def incomplete_level_problems(manifest: Field) -> Problems:
    """Report the settings that the types of a PriorityLevelConfiguration call for."""
    response = manifest.at("spec.limited.limitResponse")
    if manifest.at("spec.type").text == "Limited" and not response["type"].text:
        yield response["type"].required()
    if response["type"].text == "Queue" and not response["queuing"].is_set:
        yield response["queuing"].required("must not be empty if limited.limitResponse.type is Queue")
