"""Karpenter's requirements: for each label key, the set of values that a node may still have."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from typing import Final, TypeAlias

from msgspec import Struct

from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.karpenter import NodeClaimRequirement
from kschedctl.objects.meta import NodeSelectorRequirement
from kschedctl.objects.nodes.karpenter_labels import NORMALIZED_LABELS


class ValueSet(Struct, frozen=True, cache_hash=True):
    """The allowed values of one label.

    Attributes:
        values: The members or, if the set is open, the exclusions.
        is_complement: Whether it holds every value within its bounds except `values`.
        gte: The inclusive lower bound of an open set.
        lte: The inclusive upper bound of an open set.
        min_values: How many distinct values the instance type options must keep.
    """

    values: frozenset[str] = frozenset()
    is_complement: bool = False
    gte: int | None = None
    lte: int | None = None
    min_values: int | None = None

    @property
    def operator(self) -> str:
        """The operator that describes the set. A contradiction is empty, so it reads as DoesNotExist."""
        if self.is_complement:
            return "NotIn" if self.values else "Exists"
        return "In" if self.values else "DoesNotExist"

    @property
    def allows_absence(self) -> bool:
        """Whether a node without the label qualifies, as with NotIn and DoesNotExist."""
        return self.is_complement == bool(self.values)

    def __contains__(self, value: str) -> bool:
        if not self.is_complement:
            return value in self.values
        return value not in self.values and _within_bounds(value, self.gte, self.lte)

    def __and__(self, other: ValueSet) -> ValueSet:
        min_values = _tighter_bound(max, self.min_values, other.min_values)
        if not (self.is_complement and other.is_complement):
            finite_set, other_set = (other, self) if self.is_complement else (self, other)
            common_values = frozenset(value for value in finite_set.values if value in other_set)
            return ValueSet(common_values, min_values=min_values)
        gte = _tighter_bound(max, self.gte, other.gte)
        lte = _tighter_bound(min, self.lte, other.lte)
        if gte is not None and lte is not None and gte > lte:
            return ValueSet(min_values=min_values)
        excluded_values = frozenset(value for value in self.values | other.values if _within_bounds(value, gte, lte))
        return ValueSet(excluded_values, True, gte, lte, min_values)

    def overlaps(self, other: ValueSet) -> bool:
        """Return whether one node can satisfy both."""
        common = self & other
        return common.is_complement or bool(common.values) or (self.allows_absence and other.allows_absence)


ANY_VALUE: Final = ValueSet(is_complement=True)
ABSENT: Final = ValueSet()

Requirements: TypeAlias = Mapping[str, ValueSet]
RequirementTerms: TypeAlias = tuple[tuple[str, ValueSet], ...]
"""Requirements in hashable form, with each key once."""
Expression: TypeAlias = NodeSelectorRequirement | NodeClaimRequirement


@lru_cache(maxsize=1 << 14)
def single_value(value: str) -> ValueSet:
    """Return the set of one value."""
    return ValueSet(frozenset((value,)))


def value_set(expression: Expression) -> ValueSet:
    """Return the values that a node selector requirement allows."""
    operator = expression.operator
    values = expression.values
    min_values = expression.min_values if isinstance(expression, NodeClaimRequirement) else None
    if operator in ("In", "NotIn"):
        return ValueSet(frozenset(values), operator == "NotIn", min_values=min_values)
    bound = (parse_int(values[0]) or 0) if values else 0
    gte = {"Gt": bound + 1, "Gte": bound}.get(operator)
    lte = {"Lt": bound - 1, "Lte": bound}.get(operator)
    return ValueSet(frozenset(), operator != "DoesNotExist", gte, lte, min_values)


def build_terms(labels: Mapping[str, str] | None, expressions: Iterable[Expression] = ()) -> RequirementTerms:
    """Combine labels and expressions, renaming deprecated keys."""
    terms = [(key, single_value(value)) for key, value in (labels or {}).items()]
    terms += [(expression.key, value_set(expression)) for expression in expressions]
    normalized_terms = ((NORMALIZED_LABELS.get(key, key), values) for key, values in terms)
    return tuple(intersect({}, normalized_terms).items())


def intersect(requirements: Requirements, terms: Iterable[tuple[str, ValueSet]]) -> dict[str, ValueSet]:
    """Return the requirements with more terms added."""
    intersected = dict(requirements)
    for label_key, values in terms:
        intersected[label_key] = intersected[label_key] & values if label_key in intersected else values
    return intersected


def conflicting_key(
    node_requirements: Requirements, terms: RequirementTerms, allow_undefined: Callable[[str], bool] | None = None
) -> str | None:
    """Return the first key on which a node cannot satisfy the terms, or None (upstream `Compatible`).

    `allow_undefined` identifies the keys that the node need not define yet, because its instance type will.
    """
    for label_key, values in terms:
        if label_key in node_requirements:
            if not node_requirements[label_key].overlaps(values):
                return label_key
        elif not values.allows_absence and not (allow_undefined and allow_undefined(label_key)):
            return label_key
    return None


class PossibleLabels:
    """The immutable requirements of a node or NodeClaim.

    Each narrowing is computed once, so NodeClaims that took equivalent pods share one instance.
    """

    __slots__ = ("_may_lack", "_narrowed", "requirements")

    def __init__(self, requirements: Requirements, allow_undefined: Callable[[str], bool] | None = None) -> None:
        self.requirements = requirements
        self._may_lack = allow_undefined
        self._narrowed: dict[RequirementTerms, PossibleLabels | str | None] = {}

    def narrow(self, terms: RequirementTerms) -> PossibleLabels | str:
        """Return the requirements with the terms added, or the key that conflicts."""
        if not terms:
            return self
        if terms not in self._narrowed:
            label_key = conflicting_key(self.requirements, terms, self._may_lack)
            self._narrowed[terms] = label_key
            if label_key is None and (merged_requirements := intersect(self.requirements, terms)) != self.requirements:
                self._narrowed[terms] = PossibleLabels(merged_requirements, self._may_lack)
        narrowed_labels = self._narrowed[terms]
        return self if narrowed_labels is None else narrowed_labels


def _within_bounds(value: str, gte: int | None, lte: int | None) -> bool:
    if gte is None and lte is None:
        return True
    number = parse_int(value)
    return number is not None and (gte is None or number >= gte) and (lte is None or number <= lte)


def _tighter_bound(select_extreme: Callable[[int, int], int], first: int | None, second: int | None) -> int | None:
    if first is None:
        return second
    return first if second is None else select_extreme(first, second)
