"""Merging of `matchLabelKeys` and `mismatchLabelKeys` into their label selectors."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TypeVar

from msgspec.structs import replace

from kschedctl.objects.constraints import Affinity, PodAffinity, PodAffinityTerm, TopologySpreadConstraint
from kschedctl.objects.meta import LabelSelector, LabelSelectorRequirement
from kschedctl.objects.pod import PodSpec

_Term = TypeVar("_Term", bound=PodAffinityTerm | TopologySpreadConstraint)


def has_label_keys(spec: PodSpec) -> bool:
    """Return whether the spec depends on the pod's labels at all."""
    if any(constraint.match_label_keys for constraint in spec.topology_spread_constraints):
        return True
    return spec.affinity is not None and any(
        term.match_label_keys or term.mismatch_label_keys for term in spec.affinity.pod_terms()
    )


def merge_label_keys(
    spec: PodSpec, labels: Mapping[str, str], *, skip_merged: bool, merges_spread: bool = True
) -> PodSpec:
    """Add a selector requirement for each listed key that the pod has as a label.

    Args:
        spec: The pod's spec.
        labels: The pod's labels.
        skip_merged: Skip keys that were merged at creation, even if the pod's labels have since changed.
        merges_spread: Merge the keys of topology spread constraints as well as those of affinity terms.
    """
    if not has_label_keys(spec):
        return spec
    constraints = spec.topology_spread_constraints
    if merges_spread:
        constraints = tuple(_merge_term(constraint, labels, skip_merged) for constraint in constraints)
    affinity = spec.affinity and _merge_affinity(spec.affinity, labels, skip_merged)
    return replace(spec, topology_spread_constraints=constraints, affinity=affinity)


def _merge_affinity(affinity: Affinity, labels: Mapping[str, str], skip_merged: bool) -> Affinity:
    return replace(
        affinity,
        pod_affinity=affinity.pod_affinity and _merge_pod_affinity(affinity.pod_affinity, labels, skip_merged),
        pod_anti_affinity=affinity.pod_anti_affinity
        and _merge_pod_affinity(affinity.pod_anti_affinity, labels, skip_merged),
    )


def _merge_pod_affinity(pod_affinity: PodAffinity, labels: Mapping[str, str], skip_merged: bool) -> PodAffinity:
    required_terms = tuple(_merge_term(term, labels, skip_merged) for term in pod_affinity.required)
    preferred_terms = tuple(
        replace(weighted_term, pod_affinity_term=_merge_term(weighted_term.pod_affinity_term, labels, skip_merged))
        for weighted_term in pod_affinity.preferred
    )
    return PodAffinity(
        required_during_scheduling_ignored_during_execution=required_terms,
        preferred_during_scheduling_ignored_during_execution=preferred_terms,
    )


def _merge_term(term: _Term, labels: Mapping[str, str], skip_merged: bool) -> _Term:
    selector = term.label_selector
    if selector is None:
        return term
    merged_selector = selector if skip_merged else None
    added = _label_requirements("In", term.match_label_keys, labels, merged_selector)
    if isinstance(term, PodAffinityTerm):
        added += _label_requirements("NotIn", term.mismatch_label_keys, labels, merged_selector)
    if added:
        selector = replace(selector, match_expressions=(*selector.match_expressions, *added))
    return replace(term, label_selector=selector)


def _label_requirements(
    operator: str, label_keys: Sequence[str], labels: Mapping[str, str], merged_selector: LabelSelector | None
) -> list[LabelSelectorRequirement]:
    """Build a requirement from the pod's value for each key, skipping keys already in `merged_selector`."""
    expressions = merged_selector.match_expressions if merged_selector else ()
    merged_keys = {expression.key for expression in expressions if expression.operator == operator}
    return [
        LabelSelectorRequirement(key=key, operator=operator, values=(labels[key],))
        for key in label_keys
        if key in labels and key not in merged_keys
    ]
