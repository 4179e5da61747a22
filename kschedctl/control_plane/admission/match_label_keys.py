"""Merging of `matchLabelKeys` and `mismatchLabelKeys` into their label selectors."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, TypeVar

from msgspec.structs import replace

from kschedctl.objects.constraints import PodAffinity, PodAffinityTerm, TopologySpreadConstraint
from kschedctl.objects.meta import LabelSelector, LabelSelectorRequirement
from kschedctl.objects.pod import Pod, PodSpec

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
    merge = partial(_merge_term, labels=labels, skip_merged=skip_merged)
    merged = _map_terms(spec, merge)
    return merged if merges_spread else replace(merged, topology_spread_constraints=spec.topology_spread_constraints)


def as_submitted(pod: Pod) -> Pod:
    """Return a stored pod without the merged requirements, for which the API server would refuse a new pod."""
    return replace(pod, spec=_map_terms(pod.spec, _unmerge_term)) if has_label_keys(pod.spec) else pod


def _map_terms(spec: PodSpec, transform: Callable[[Any], Any]) -> PodSpec:
    def map_rules(rules: PodAffinity) -> PodAffinity:
        preferred_terms = tuple(
            replace(weighted_term, pod_affinity_term=transform(weighted_term.pod_affinity_term))
            for weighted_term in rules.preferred
        )
        return PodAffinity(
            required_during_scheduling_ignored_during_execution=tuple(map(transform, rules.required)),
            preferred_during_scheduling_ignored_during_execution=preferred_terms,
        )

    affinity = spec.affinity and replace(
        spec.affinity,
        pod_affinity=spec.affinity.pod_affinity and map_rules(spec.affinity.pod_affinity),
        pod_anti_affinity=spec.affinity.pod_anti_affinity and map_rules(spec.affinity.pod_anti_affinity),
    )
    constraints = tuple(map(transform, spec.topology_spread_constraints))
    return replace(spec, topology_spread_constraints=constraints, affinity=affinity)


def _unmerge_term(term: _Term) -> _Term:
    if term.label_selector is None:
        return term
    merged = {(key, "In") for key in term.match_label_keys}
    if isinstance(term, PodAffinityTerm):
        merged.update((key, "NotIn") for key in term.mismatch_label_keys)
    own = tuple(each for each in term.label_selector.match_expressions if (each.key, each.operator) not in merged)
    return replace(term, label_selector=replace(term.label_selector, match_expressions=own))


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
