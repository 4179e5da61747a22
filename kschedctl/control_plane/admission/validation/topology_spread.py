"""Rules for topology spread constraints."""

from __future__ import annotations

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_enum
from kschedctl.control_plane.admission.validation.labels import (
    validate_label_selector,
    validate_merged_keys,
    validate_unmerged_keys,
)

_ACTIONS = ("DoNotSchedule", "ScheduleAnyway")
_POLICIES = ("Honor", "Ignore")
_POSITIVE = "greater than zero"


def validate_spread_constraints(constraints: Field, gates: AdmissionGates) -> Problems:
    """Validate the constraints. Each `(topologyKey, whenUnsatisfiable)` pair must be unique."""
    pairs = [
        (constraint["topologyKey"].text, constraint["whenUnsatisfiable"].text) for constraint in constraints.items
    ]
    for i, constraint in enumerate(constraints.items):
        if constraint["maxSkew"].number <= 0:
            yield constraint["maxSkew"].with_value(constraint["maxSkew"].number).must_be(_POSITIVE)
        if not constraint["topologyKey"].text:
            yield constraint["topologyKey"].required("can not be empty")
        if constraint["whenUnsatisfiable"].text not in _ACTIONS:
            yield constraint["whenUnsatisfiable"].unsupported(_ACTIONS)
        if pairs[i] in pairs[i + 1 :]:
            yield constraint["{topologyKey, whenUnsatisfiable}"].duplicate(f"{{{pairs[i][0]}, {pairs[i][1]}}}")
        yield from _validate_min_domains(constraint["minDomains"], pairs[i][1])
        yield from validate_enum(constraint["nodeAffinityPolicy"], _POLICIES)
        yield from validate_enum(constraint["nodeTaintsPolicy"], _POLICIES)
        validate_keys = validate_merged_keys if gates.merge_spread_selectors else validate_unmerged_keys
        yield from validate_keys(constraint, gates)
        yield from validate_label_selector(constraint["labelSelector"], gates)


def _validate_min_domains(min_domains: Field, when_unsatisfiable: str) -> Problems:
    if not min_domains.is_set:
        return
    if min_domains.number <= 0:
        yield min_domains.must_be(_POSITIVE)
    if when_unsatisfiable != "DoNotSchedule":
        yield min_domains.invalid(
            f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {when_unsatisfiable}"
        )
