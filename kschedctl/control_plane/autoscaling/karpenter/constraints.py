"""The scheduling constraints of a pod, and the order in which Karpenter relaxes them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.karpenter.requirements import RequirementTerms, build_terms
from kschedctl.objects.constraints import (
    Affinity,
    NodeAffinity,
    PodAffinity,
    PodAffinityTerm,
    Toleration,
    TopologySpreadConstraint,
)
from kschedctl.objects.meta import NodeSelectorTerm
from kschedctl.objects.node import Taint
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.tolerations import is_tolerated

PREFER_NO_SCHEDULE_TOLERATION: Final = Toleration(operator="Exists", effect="PreferNoSchedule")
_WEIGHT: Final = attrgetter("weight")


class PodConstraints(Struct, frozen=True):
    """What Karpenter treats as mandatory for a pod. Preferred terms are sorted by descending weight."""

    node_selector: dict[str, str] | None
    node_terms: tuple[NodeSelectorTerm, ...]
    preferred_node_terms: tuple[NodeSelectorTerm, ...]
    affinity: tuple[PodAffinityTerm, ...]
    preferred_affinity: tuple[PodAffinityTerm, ...]
    anti_affinity: tuple[PodAffinityTerm, ...]
    preferred_anti_affinity: tuple[PodAffinityTerm, ...]
    spread: tuple[TopologySpreadConstraint, ...]
    tolerations: tuple[Toleration, ...]

    @classmethod
    def from_spec(cls, spec: PodSpec) -> PodConstraints:
        """Return the constraints of a pod before any relaxation."""
        affinity = spec.affinity or Affinity()
        node_affinity = affinity.node_affinity or NodeAffinity()
        pod_affinity = affinity.pod_affinity or PodAffinity()
        anti_affinity = affinity.pod_anti_affinity or PodAffinity()
        return cls(
            spec.node_selector,
            node_affinity.required.node_selector_terms if node_affinity.required else (),
            tuple(term.preference for term in sorted(node_affinity.preferred, key=_WEIGHT, reverse=True)),
            pod_affinity.required,
            tuple(term.pod_affinity_term for term in sorted(pod_affinity.preferred, key=_WEIGHT, reverse=True)),
            anti_affinity.required,
            tuple(term.pod_affinity_term for term in sorted(anti_affinity.preferred, key=_WEIGHT, reverse=True)),
            spec.topology_spread_constraints,
            spec.tolerations,
        )

    def node_term_alternatives(self) -> list[RequirementTerms]:
        """Return the node selector combined with each required node affinity term. Only the first is in force."""
        return [
            build_terms(self.node_selector, term.match_expressions)
            for term in self.node_terms or (NodeSelectorTerm(),)
        ]

    def active_terms(self) -> RequirementTerms:
        """Return the node requirements in force, including the heaviest preference."""
        terms = (*self.node_terms[:1], *self.preferred_node_terms[:1])
        return build_terms(self.node_selector, (expression for term in terms for expression in term.match_expressions))

    def without_preferences(self) -> PodConstraints:
        """Return the constraints under `PREFERENCE_POLICY=Ignore`."""
        spread = tuple(constraint for constraint in self.spread if constraint.when_unsatisfiable == "DoNotSchedule")
        return replace(self, preferred_node_terms=(), preferred_affinity=(), preferred_anti_affinity=(), spread=spread)

    def relaxed(self, *, soft_taints: bool) -> PodConstraints | None:
        """Drop one constraint, or return None (upstream `ScoringPreferences.Relax`).

        `soft_taints` tells whether any NodePool has a PreferNoSchedule taint.
        """
        if len(self.node_terms) > 1:
            return replace(self, node_terms=self.node_terms[1:])
        for preference_field in ("preferred_affinity", "preferred_anti_affinity", "preferred_node_terms"):
            if terms := getattr(self, preference_field):
                return replace(self, **{preference_field: terms[1:]})
        for index, constraint in enumerate(self.spread):
            if constraint.when_unsatisfiable == "ScheduleAnyway":
                spread_constraints = list(self.spread)
                spread_constraints[index] = spread_constraints[-1]
                return replace(self, spread=tuple(spread_constraints[:-1]))
        if soft_taints and PREFER_NO_SCHEDULE_TOLERATION not in self.tolerations:
            return replace(self, tolerations=(*self.tolerations, PREFER_NO_SCHEDULE_TOLERATION))
        return None


def first_untolerated_taint(tolerations: Sequence[Toleration], taints: Iterable[Taint]) -> Taint | None:
    """Return the first taint that is not tolerated. Unlike in kube-scheduler, PreferNoSchedule counts."""
    for taint in taints:
        if not is_tolerated(tolerations, taint, allow_comparison=True):
            return taint
    return None
