"""Rules for node affinity and inter-pod affinity."""

from __future__ import annotations

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.labels import (
    label_key_errors,
    validate_label_selector,
    validate_label_value,
    validate_merged_keys,
    validate_value_count,
)
from kschedctl.control_plane.admission.validation.syntax import validate_dns_label, validate_dns_subdomain
from kschedctl.objects.selectors import NODE_NAME_FIELD

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def validate_affinity(affinity: Field, gates: AdmissionGates) -> Problems:
    """Validate all three kinds of affinity."""
    yield from _validate_node_affinity(affinity["nodeAffinity"], gates)
    yield from _validate_pod_affinity(affinity["podAffinity"], gates)
    yield from _validate_pod_affinity(affinity["podAntiAffinity"], gates)


def validate_node_selector(selector: Field, gates: AdmissionGates) -> Problems:
    """Validate the required terms of a pod or a PersistentVolume, if it has any."""
    terms = selector["nodeSelectorTerms"]
    if selector.is_set and not terms.items:
        yield terms.required("must have at least one node selector term")
    for term in terms.items:
        yield from _validate_term(term, gates, check_values=True)


def _validate_node_affinity(affinity: Field, gates: AdmissionGates) -> Problems:
    yield from validate_node_selector(affinity[REQUIRED], gates)
    for preferred_term in affinity[PREFERRED].items:
        yield from _validate_weight(preferred_term["weight"])
        yield from _validate_term(preferred_term["preference"], gates, check_values=False)


def _validate_term(term: Field, gates: AdmissionGates, *, check_values: bool) -> Problems:
    """Validate a node selector term. Preferred terms may have invalid label values."""
    for expression in term["matchExpressions"].items:
        yield from validate_value_count(expression, ordered=True)
        yield from label_key_errors(expression["key"], gates)
        for label_value in expression["values"].items if check_values else ():
            yield from validate_label_value(label_value, gates)
    for match_field in term["matchFields"].items:
        yield from _validate_field(match_field)


def _validate_field(match_field: Field) -> Problems:
    operator = match_field["operator"]
    values = match_field["values"]
    if operator.text not in ("In", "NotIn"):
        yield operator.invalid_value(operator.text, "not a valid selector operator")
    elif len(values.items) != 1:
        yield values.required("must be only one value when `operator` is 'In' or 'NotIn' for node field selector")
    if match_field["key"].text != NODE_NAME_FIELD:
        yield match_field["key"].invalid_value(match_field["key"].text, "not a valid field selector key")
        return
    for node_name in values.items:
        yield from validate_dns_subdomain(node_name)


def _validate_pod_affinity(affinity: Field, gates: AdmissionGates) -> Problems:
    for term in affinity[REQUIRED].items:
        yield from _validate_pod_term(term, gates)
    for weighted_term in affinity[PREFERRED].items:
        yield from _validate_weight(weighted_term["weight"])
        yield from _validate_pod_term(weighted_term["podAffinityTerm"], gates)


def _validate_pod_term(term: Field, gates: AdmissionGates) -> Problems:
    yield from validate_label_selector(term["labelSelector"], gates)
    yield from validate_label_selector(term["namespaceSelector"], gates)
    for namespace in term["namespaces"].strings:
        # The API server names this field in the singular.
        yield from validate_dns_label(Field(f"{term.path}.namespace", namespace))
    yield from validate_merged_keys(term, gates)
    if not term["topologyKey"].text:
        yield term["topologyKey"].required("can not be empty")
    yield from label_key_errors(term["topologyKey"], gates)


def _validate_weight(weight: Field) -> Problems:
    if not 1 <= weight.number <= 100:
        yield weight.invalid_value(weight.number, "must be in the range 1-100")
