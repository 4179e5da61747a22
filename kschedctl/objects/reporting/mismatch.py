"""A comparison that failed: the field that needs something, and the field that has something else."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import IntEnum
from typing import Any, Final

from msgspec import UNSET, Struct
from msgspec.structs import replace

from kschedctl.objects.constraints import Toleration
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import LabelSelector, NodeSelector, TopLevel
from kschedctl.objects.node import Taint
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.tolerations import is_tolerated, tolerates
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.selectors import Requirement, required_node_affinity
from kschedctl.objects.text.similar_names import is_similar

POD_SPEC: Final = Setting(path="/spec")
REPLICAS: Final = Setting(path="/spec/replicas")
TOLERATIONS: Final = Setting(path="/spec/tolerations")
REQUIRED_TERMS: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_TAINT_FIELDS: Final = ("key", "value", "effect")


class Distance(IntEnum):
    """How far apart two sides are. The values add up, so that two near misses weigh more than one other mismatch."""

    CHANGED = 4
    """They did match, as a running pod shows."""
    NEAR = 6
    """A letter or a prefix apart, so that they were probably meant to match."""
    TRANSIENT = 7
    """Only other pods are in the way."""
    DIFFERENT = 8
    UNRELATED = 10
    ABSENT = 11
    """The node lacks hardware or a disk, which no edit gives it."""


class Mismatch(Struct, frozen=True):
    """Both sides of a comparison that failed.

    Attributes:
        needs: The requirement. Without an object, it is a field of the pod. None if every pod would fail.
        has: What it was compared with. None if nothing comes close.
        key: The label, taint, resource or PVC that they are about.
        distance: How far apart they are.
        required: The value with which `has` would pass, or None to remove it. UNSET if there is no single one.
        via: Further fields that take part.
        amount: How much `has` offers, if that is too little. Of equal candidates, the largest is the closest.
        demand: The quantity that all pods need together, if `has` offers none.
        fitting_pods: How many pods `has` is enough for, if it can never be enough for all.
    """

    needs: Setting | None
    has: Setting | None = None
    key: str = ""
    distance: Distance = Distance.DIFFERENT
    required: Any = UNSET
    via: tuple[Setting, ...] = ()
    amount: int = 0
    demand: str = ""
    fitting_pods: int = 0

    def sides(self) -> list[Setting]:
        """Return both sides. One that is known to have changed is first."""
        needs = self.needs and replace(self.needs, side="needs")
        has = self.has and replace(self.has, side="has")
        return list(filter(None, (has, needs) if has and has.source else (needs, has)))


def mismatch_settings(mismatches: Iterable[Mismatch]) -> tuple[Setting, ...]:
    """Return the fields of some mismatches, each once."""
    return tuple(dict.fromkeys(setting for mismatch in mismatches for setting in (*mismatch.sides(), *mismatch.via)))


def total_distance(mismatches: Iterable[Mismatch]) -> int:
    """Return how far a candidate is from passing."""
    return sum(mismatch.distance for mismatch in mismatches)


def closest(candidates: Iterable[Iterable[Mismatch]]) -> list[Mismatch] | None:
    """Return the mismatches of the first candidate that is nearest to passing, or None if there is no candidate."""
    return min(map(list, candidates), key=total_distance, default=None)


def name_distance(name: str, other_name: str) -> Distance:
    """Return how far apart two different names are."""
    return Distance.NEAR if is_similar(name, other_name) else Distance.DIFFERENT


def out_of_reach(mismatches: Iterable[Mismatch]) -> Iterator[Mismatch]:
    """Mark the mismatches between a node and the place of a disk or device, unless they look like slips."""
    for mismatch in mismatches:
        yield mismatch if mismatch.distance <= Distance.NEAR else replace(mismatch, distance=Distance.ABSENT)


def field_of(owner: TopLevel | Setting, *path: str | int) -> Setting:
    """Refer to a field of an object, or to one below another field."""
    if isinstance(owner, Setting):
        return Setting(object=owner.object, path=owner.path + pointer(*path))
    return field_of(missing_object(type(owner), owner.name, owner.namespace), *path)


def missing_object(object_type: type[TopLevel], name: str, namespace: str = "") -> Setting:
    """Refer to an object that does not exist."""
    kind = KIND_BY_TYPE[object_type]
    reference = NamedObject(kind=kind.kind, namespace=namespace if kind.namespaced else None, name=name)
    return Setting(object=reference, path="", value="")


class Labels(Struct, frozen=True):
    """Some labels, and the field that holds them."""

    values: Mapping[str, str]
    field: Setting

    @staticmethod
    def of(obj: TopLevel) -> Labels:
        """Return an object's own labels."""
        return Labels(obj.metadata.labels, field_of(obj, "metadata", "labels"))

    def compare(self, requirement: Requirement, needs: Setting) -> Iterator[Mismatch]:
        """Compare one requirement."""
        key = requirement.key
        value = self.values.get(key)
        if requirement.accepts(value):
            return
        wanted = requirement.values if requirement.operator == "In" else ()
        has = field_of(self.field, key)
        if value is None:
            other_keys = [other for other in self.values if requirement.accepts(self.values[other])]
            other_keys = [other for other in other_keys if is_similar(other, key)]
            is_named = self.field.object is not None and self.field.object.name in wanted  # as in a hostname
            distance = Distance.NEAR if other_keys or is_named else Distance.UNRELATED
            wanted = tuple(self.values[other] for other in other_keys[:1]) or wanted
        else:
            other_keys = []
            similar = tuple(other for other in wanted if is_similar(other, value))
            distance = Distance.NEAR if similar else Distance.DIFFERENT
            wanted = similar or wanted
        via = tuple(field_of(self.field, other) for other in other_keys[:1])
        yield Mismatch(needs, has, key, distance, wanted[0] if len(wanted) == 1 else UNSET, via)

    def compare_map(self, labels: Mapping[str, str] | None, field: Setting) -> Iterator[Mismatch]:
        """Compare a `nodeSelector` or `matchLabels`."""
        for key, value in (labels or {}).items():
            yield from self.compare(Requirement(key, "In", (value,)), replace(field_of(field, key), value=value))

    def compare_selector(self, selector: LabelSelector | None, field: Setting) -> Iterator[Mismatch]:
        """Compare a label selector. One that is not set selects nothing."""
        if selector is None:
            yield Mismatch(field, distance=Distance.UNRELATED)
            return
        yield from self.compare_map(selector.match_labels, field_of(field, "matchLabels"))
        yield from self._compare_expressions(selector.match_expressions, field)

    def compare_terms(self, selector: NodeSelector, field: Setting, node_name: str | None = None) -> list[Mismatch]:
        """Compare the closest term of a node selector. Without a `node_name`, its fields are not compared."""
        results = []
        for index, term in enumerate(selector.node_selector_terms):
            term_field = field_of(field, "nodeSelectorTerms", index)
            mismatches = list(self._compare_expressions(term.match_expressions, term_field))
            for position, rule in enumerate(() if node_name is None else term.match_fields):
                if not Requirement(rule.key, rule.operator, rule.values).accepts(node_name):
                    name_field = replace(self.field, path="/metadata/name")
                    mismatches.append(Mismatch(field_of(term_field, "matchFields", position), name_field, rule.key))
            if not (term.match_expressions or term.match_fields):  # an empty term matches no node
                mismatches.append(Mismatch(term_field))
            results.append(mismatches)
        return min(results, key=total_distance, default=[Mismatch(field)])

    def _compare_expressions(self, rules: Sequence[Any], field: Setting) -> Iterator[Mismatch]:
        for index, rule in enumerate(rules):
            requirement = Requirement(rule.key, rule.operator, rule.values)
            yield from self.compare(requirement, field_of(field, "matchExpressions", index))


def compare_node_selection(spec: PodSpec, labels: Labels, node_name: str | None = None) -> Iterator[Mismatch]:
    """Compare a pod's `nodeSelector` and required node affinity."""
    yield from labels.compare_map(spec.node_selector, field_of(POD_SPEC, "nodeSelector"))
    if (required := required_node_affinity(spec)) is not None:
        field = field_of(POD_SPEC, "affinity", "nodeAffinity", REQUIRED_TERMS)
        yield from labels.compare_terms(required, field, node_name)


def compare_taints(
    taints: Sequence[Taint],
    taints_field: Setting,
    tolerations: Sequence[Toleration],
    tolerations_field: Setting = TOLERATIONS,
) -> Iterator[Mismatch]:
    """Compare each untolerated taint with the toleration that was probably meant for it."""
    for index, taint in enumerate(taints):
        if not taint.is_hard or is_tolerated(tolerations, taint, allow_comparison=True):
            continue
        has = field_of(taints_field, index)
        candidates = [Mismatch(tolerations_field, has, taint.key, Distance.UNRELATED, None)]
        for position, toleration in enumerate(tolerations):
            if not any(tolerates(toleration, other) for other in taints):
                needs = field_of(tolerations_field, position)
                candidates += _compare_toleration(toleration, needs, taint, has)
        yield min(candidates, key=lambda mismatch: mismatch.distance)


def _compare_toleration(toleration: Toleration, needs: Setting, taint: Taint, has: Setting) -> Iterator[Mismatch]:
    """Yield the one field of a taint that a toleration differs in."""
    for name in _TAINT_FIELDS:
        wanted = getattr(toleration, name)
        actual = getattr(taint, name)
        if not tolerates(toleration, replace(taint, **{name: wanted})):
            continue
        is_near = name == "effect" or not (wanted and actual) or is_similar(wanted, actual)
        if is_near or name == "value" or toleration.value not in ("", "true"):
            distance = Distance.NEAR if is_near else Distance.DIFFERENT
            yield Mismatch(needs, field_of(has, name), taint.key, distance, wanted)
