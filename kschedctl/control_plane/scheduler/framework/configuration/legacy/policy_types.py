"""The Policy API as it is written in a file (kube-scheduler until 1.22)."""

from __future__ import annotations

from typing import Any

from msgspec import Struct


class _PolicyObject(Struct, frozen=True, rename="camel"):
    """Base class for Policy types. Unknown fields are ignored, as they were by kube-scheduler."""


class LabelsPresence(_PolicyObject, frozen=True):
    """Requires node labels to be all present or all absent."""

    labels: tuple[str, ...] = ()
    presence: bool = False


class ServiceAffinity(_PolicyObject, frozen=True):
    """Requires a Service's pods to run on nodes with the same values for these labels."""

    labels: tuple[str, ...] = ()


class PredicateArgument(_PolicyObject, frozen=True):
    """The arguments of a custom predicate."""

    service_affinity: ServiceAffinity | None = None
    labels_presence: LabelsPresence | None = None


class Predicate(_PolicyObject, frozen=True):
    """A built-in or custom predicate."""

    name: str = ""
    argument: PredicateArgument | None = None


class ShapePoint(_PolicyObject, frozen=True):
    """A point of the shape of requestedToCapacityRatio."""

    utilization: int = 0
    score: int = 0


class RatioResource(_PolicyObject, frozen=True):
    """A resource and its weight. A weight of 0 means 1."""

    name: str = ""
    weight: int = 0


class RatioArguments(_PolicyObject, frozen=True):
    """The requestedToCapacityRatio arguments, which score nodes by utilization."""

    shape: tuple[ShapePoint, ...] = ()
    resources: tuple[RatioResource, ...] = ()


class PriorityArgument(_PolicyObject, frozen=True):
    """The arguments of a custom priority."""

    service_anti_affinity: dict[str, Any] | None = None
    label_preference: dict[str, Any] | None = None
    requested_to_capacity_ratio_arguments: RatioArguments | None = None


class Priority(_PolicyObject, frozen=True):
    """A built-in or custom priority and its weight."""

    name: str = ""
    weight: int = 0
    argument: PriorityArgument | None = None


class LegacyPolicy(_PolicyObject, frozen=True):
    """A Policy file. If `predicates` or `priorities` is absent, the legacy defaults apply."""

    predicates: tuple[Predicate, ...] | None = None
    priorities: tuple[Priority, ...] | None = None
    extenders: tuple[dict[str, Any], ...] = ()
    hard_pod_affinity_symmetric_weight: int = 0
    always_check_all_predicates: bool = False
