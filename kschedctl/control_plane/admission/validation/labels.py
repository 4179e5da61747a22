"""Rules for labels, label selectors and the label keys that are merged into them."""

from __future__ import annotations

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.objects.name_validation import label_key_problems, label_value_problems

IN_BOTH_LISTS_MESSAGE = "exists in both matchLabelKeys and mismatchLabelKeys"
IN_SELECTOR_MESSAGE = "exists in both matchLabelKeys and labelSelector"
_NO_SELECTOR_MESSAGE = "must not be specified when labelSelector is not set"


def label_key_errors(field: Field, gates: AdmissionGates) -> Problems:
    """Validate a label key, or anything with the same syntax."""
    yield from field.invalid_each(label_key_problems(field.text, in_bytes=gates.facts.label_limits_in_bytes))


def validate_label_value(field: Field, gates: AdmissionGates) -> Problems:
    """Validate a label value."""
    yield from field.invalid_each(label_value_problems(field.text, in_bytes=gates.facts.label_limits_in_bytes))


def validate_labels(labels: Field, gates: AdmissionGates) -> Problems:
    """Validate the keys and values of a label map."""
    for label_key, label_value in labels.entries.items():
        yield from label_key_errors(Field(labels.path, label_key), gates)
        yield from validate_label_value(Field(labels.path, label_value.text), gates)


def validate_label_selector(selector: Field, gates: AdmissionGates) -> Problems:
    """Validate a metav1.LabelSelector."""
    yield from validate_labels(selector["matchLabels"], gates)
    for expression in selector["matchExpressions"].items:
        yield from validate_value_count(expression)
        yield from label_key_errors(expression["key"], gates)
        for label_value in expression["values"].items:
            yield from validate_label_value(label_value, gates)


def validate_value_count(requirement: Field, *, ordered: bool = False) -> Problems:
    """Validate the operator and its number of values. `ordered` allows Gt and Lt, as node selectors do."""
    operator = requirement["operator"].text
    values = requirement["values"]
    if operator in ("In", "NotIn"):
        if not values.items:
            yield values.required("must be specified when `operator` is 'In' or 'NotIn'")
    elif operator in ("Exists", "DoesNotExist"):
        if values.items:
            yield values.must_be_unset("may not be specified when `operator` is 'Exists' or 'DoesNotExist'")
    elif ordered and operator in ("Gt", "Lt"):
        if len(values.items) != 1:
            yield values.required("must be specified single value when `operator` is 'Lt' or 'Gt'")
    else:
        yield requirement["operator"].invalid_value(operator, "not a valid selector operator")


def validate_merged_keys(term: Field, gates: AdmissionGates) -> Problems:
    """Validate `matchLabelKeys` and `mismatchLabelKeys` after they were merged into the selector."""
    selector = term["labelSelector"]
    match_label_keys = term["matchLabelKeys"]
    for field in (match_label_keys, term["mismatchLabelKeys"]):
        if field.items and not selector.is_set:
            yield field.forbidden(_NO_SELECTOR_MESSAGE)
            continue
        for label_key in field.items:
            yield from label_key_errors(label_key, gates)
    if selector.is_set:
        yield from _validate_keys_appear_once(term, selector)
    mismatch_keys = set(term["mismatchLabelKeys"].strings)
    for label_key in match_label_keys.items:
        if label_key.text in mismatch_keys:
            yield label_key.invalid(IN_BOTH_LISTS_MESSAGE)


def _validate_keys_appear_once(term: Field, selector: Field) -> Problems:
    """Check that each merged key appears only once in the selector. Errors use the owner's path."""
    index_by_key = {label_key: i for i, label_key in enumerate(term["matchLabelKeys"].strings)}
    selector_keys = set(selector["matchLabels"].entries)
    for expression in selector["matchExpressions"].items:
        label_key = expression["key"].text
        if label_key in index_by_key and label_key in selector_keys:
            yield term.at_index(index_by_key[label_key], label_key).invalid(IN_SELECTOR_MESSAGE)
        selector_keys.add(label_key)


def validate_unmerged_keys(term: Field, gates: AdmissionGates) -> Problems:
    """Validate `matchLabelKeys` when the API server does not merge them. None may be in the selector."""
    match_label_keys = term["matchLabelKeys"]
    selector = term["labelSelector"]
    if match_label_keys.items and not selector.is_set:
        yield match_label_keys.forbidden(_NO_SELECTOR_MESSAGE)
    selector_keys = {expression["key"].text for expression in selector["matchExpressions"].items}
    for label_key in match_label_keys.items:
        yield from label_key_errors(label_key, gates)
        if label_key.text in selector_keys or label_key.text in selector["matchLabels"].entries:
            yield label_key.invalid(IN_SELECTOR_MESSAGE)
