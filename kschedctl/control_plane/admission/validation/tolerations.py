"""Rules for tolerations."""

from __future__ import annotations

import re

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_optional_enum
from kschedctl.control_plane.admission.validation.labels import label_key_errors
from kschedctl.objects.go.semantics import parse_int, quote
from kschedctl.objects.name_validation import label_value_problems

_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
_OPERATORS = ("Equal", "Exists")
_COMPARISON_OPERATORS = ("Lt", "Gt")
_EMPTY_KEY_MESSAGE = 'operator must be Exists when `key` is empty, which means "match all values and all keys"'


def validate_tolerations(tolerations: Field, gates: AdmissionGates) -> Problems:
    """Validate all tolerations of a pod."""
    for toleration in tolerations.items:
        key = toleration["key"]
        operator = toleration["operator"]
        effect = toleration["effect"]
        if key.text:
            yield from label_key_errors(key, gates)
        elif operator.text != "Exists":
            yield operator.invalid_value(operator.text, _EMPTY_KEY_MESSAGE)
        if toleration["tolerationSeconds"].is_set and effect.text != "NoExecute":
            yield effect.invalid_value(effect.text, "effect must be 'NoExecute' when `tolerationSeconds` is set")
        yield from _validate_operator(operator, toleration["value"], gates)
        yield from validate_optional_enum(effect, _EFFECTS)


def _validate_operator(operator: Field, toleration_value: Field, gates: AdmissionGates) -> Problems:
    """Validate operator and value. The API server reports most value errors at the operator's path."""
    if operator.text in ("", "Equal"):
        if problems := label_value_problems(toleration_value.text, in_bytes=gates.facts.label_limits_in_bytes):
            yield operator.invalid_value(toleration_value.text, ";".join(problems))
    elif operator.text == "Exists":
        if toleration_value.text:
            yield operator.invalid_value(toleration_value.text, "value must be empty when `operator` is 'Exists'")
    elif operator.text in _COMPARISON_OPERATORS and gates.facts.has_comparison_operators:
        if gates.toleration_comparison_operators:
            yield from _validate_integer(toleration_value)
        else:
            yield operator.unsupported((*_OPERATORS, *_COMPARISON_OPERATORS))
    else:
        yield operator.unsupported(_OPERATORS)


def _validate_integer(toleration_value: Field) -> Problems:
    value_text = toleration_value.text
    if not value_text:
        yield toleration_value.invalid_value(value_text, "must be non-empty")
    elif not re.fullmatch(r"0|-?[1-9][0-9]*", value_text):
        yield toleration_value.invalid_value(value_text, "must be a valid decimal integer in canonical form")
    is_number = re.fullmatch(r"[+-]?[0-9]+", value_text)
    if not is_number or parse_int(value_text) is None:
        problem = "value out of range" if is_number else "invalid syntax"
        yield toleration_value.invalid_value(value_text, f"strconv.ParseInt: parsing {quote(value_text)}: {problem}")
