"""The parts of a pod spec that can change a verdict but cannot safely be copied from another pod."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import json
from msgspec.structs import replace

from kschedctl.objects.constraints import Affinity, PodAffinityTerm, TopologySpreadConstraint
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import required_node_affinity

HardConstraint = tuple[str, bytes]
"""A description for reports, and the content to compare."""


def hard_constraints(spec: PodSpec, *, is_pinned: bool) -> frozenset[HardConstraint]:
    """Return the required affinity, hard topology spread, PriorityClass and PVC volumes.

    `is_pinned` ignores the match on the node name that the DaemonSet controller adds.
    """
    return frozenset((name, json.encode(value, order="sorted")) for name, value in _iter_constraints(spec, is_pinned))


def _iter_constraints(spec: PodSpec, is_pinned: bool) -> Iterator[tuple[str, object]]:
    affinity = spec.affinity or Affinity()
    if required := required_node_affinity(spec):
        terms = required.node_selector_terms
        if is_pinned:
            terms = tuple(replace(term, match_fields=()) for term in terms if term.match_expressions)
        if terms:
            yield "required node affinity", terms
    for name, pod_affinity in (("affinity", affinity.pod_affinity), ("anti-affinity", affinity.pod_anti_affinity)):
        for term in pod_affinity.required if pod_affinity else ():
            label_keys = term.match_label_keys + term.mismatch_label_keys
            yield f"required pod {name}", _without_label_key_requirements(term, label_keys)
    for spread in spec.topology_spread_constraints:
        if spread.when_unsatisfiable == "DoNotSchedule":
            yield "a hard topology spread constraint", _without_label_key_requirements(spread, spread.match_label_keys)
    if spec.priority_class_name:
        yield f"PriorityClass {spec.priority_class_name}", None
    for volume in spec.volumes:
        if volume.persistent_volume_claim or volume.ephemeral:
            yield f"PVC volume {volume.name}", volume.persistent_volume_claim


def _without_label_key_requirements(
    term: PodAffinityTerm | TopologySpreadConstraint, label_keys: Sequence[str]
) -> object:
    """Remove the selector requirements that the API server derives from label keys."""
    if term.label_selector is None:
        return term
    expressions = tuple(
        expression for expression in term.label_selector.match_expressions if expression.key not in label_keys
    )
    return replace(term, label_selector=replace(term.label_selector, match_expressions=expressions))
