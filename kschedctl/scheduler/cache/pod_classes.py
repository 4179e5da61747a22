"""The table of pod classes, which stores the data shared by equivalent pods once."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Container
from operator import attrgetter
from typing import Final

import msgspec
import numpy as np

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.go_semantics import INT64_MAX, clamp_int64, wrap_int64
from kschedctl.objects.pod import PodSpec, PodStatus
from kschedctl.objects.pod_requests import ResizeRules
from kschedctl.objects.selectors import Selector
from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.label_groups import LabelGroups
from kschedctl.scheduler.cache.pod_class import PodClass
from kschedctl.scheduler.cache.pod_demand import DemandCache, PodDemand, resize_key
from kschedctl.scheduler.cache.resource_index import ResourceIndex, pad_columns

_MAX_LOOP: Final = 64
"""Up to this many classes, a Python loop is faster than array operations."""
_DEFAULT_RESIZE_RULES: Final = ResizeRules()
_class_metadata: Final = attrgetter("namespace", "labels", "owner_references")
_class_status: Final = attrgetter(*(name for name in PodStatus.__struct_fields__ if name != "start_time"))


class _SpecIdentity:
    """A picklable identity key for a spec. Admission interns specs, so equal specs are the same object."""

    __slots__ = ("spec",)

    def __init__(self, spec: PodSpec) -> None:
        self.spec = spec

    def __hash__(self) -> int:
        return id(self.spec)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _SpecIdentity) and self.spec is other.spec


class PodClasses:
    """Maps pods to equivalence classes. Classes and resource columns are append-only.

    Similar clusters share one instance, so a what-if pays only for new classes. A class may therefore have no
    pods in a given cluster. Only the first pod of each class is retained.

    Attributes:
        resources: The column index of each resource.
        groups: The distinct `(namespace, labels)` pairs. Label selectors are evaluated once per group.
    """

    def __init__(self, resize_rules: ResizeRules | None = _DEFAULT_RESIZE_RULES) -> None:
        """Start empty. Pass `resize_rules=None` if the InPlacePodVerticalScaling feature gate is disabled."""
        self.resources = ResourceIndex(saturates=resize_rules is not None and resize_rules.saturates)
        self.groups = LabelGroups()
        self._demands = DemandCache(resize_rules)
        self._classes: list[PodClass] = []
        self._templates: dict[object, int] = {}
        self._by_key: dict[object, PodClass] = {}
        self._last_lookup: tuple[AdmittedPod, PodClass] | None = None
        self._first_class_by_demand: dict[PodDemand, int] = {}
        self._group_by_labels: dict[object, int] = {}
        self._requests = np.zeros((0, len(self.resources)), np.int64)
        self._non_zero = np.zeros((0, 2), np.int64)
        self._group: Ints = np.zeros(0, np.int64)
        self._template: Ints = np.zeros(0, np.int64)
        self._priority: Ints = np.zeros(0, np.int64)
        self._has_ports = np.zeros(0, bool)
        self._min_priority = INT64_MAX
        self._filled_rows = 0
        """The number of classes in the columns, which have spare rows."""
        self._by_label: dict[str, tuple[int, dict[str | None, list[int]]]] = {}
        """By label key: the number of indexed classes, and their indexes by value."""
        self._with_affinity: list[PodClass] = []
        self._templates_with_affinity: set[int] = set()

    def __len__(self) -> int:
        return len(self._classes)

    def __getitem__(self, index: int) -> PodClass:
        return self._classes[index]

    def since(self, index: int) -> list[PodClass]:
        """Return the classes from `index` on, for callers that extend a per-class cache."""
        return self._classes[index:]

    def classify(self, pod: AdmittedPod) -> PodClass:
        """Return the pod's class, creating it if needed."""
        # Replicas follow each other, and comparing them is cheaper than building their keys.
        if self._last_lookup is not None and is_equivalent(pod, self._last_lookup[0]):
            return self._last_lookup[1]
        template_key = (pod.namespace, _SpecIdentity(pod.spec), pod.metadata.controller, _status_key(pod))
        self._last_lookup = (
            pod,
            self._get_or_create(self._templates.setdefault(template_key, len(self._templates)), pod),
        )
        return self._last_lookup[1]

    def classify_relabeled(self, pod_class: PodClass, pod: AdmittedPod) -> PodClass:
        """Return the class of a pod that belonged to `pod_class` before its labels changed."""
        return self._get_or_create(pod_class.template, pod, pod_class)

    def _get_or_create(self, template: int, pod: AdmittedPod, base_class: PodClass | None = None) -> PodClass:
        labels = tuple(sorted(pod.labels.items()))
        key = (template, labels)
        pod_class = self._by_key.get(key)
        if pod_class is None:
            group = self._group_by_labels.setdefault((pod.namespace, labels), len(self.groups))
            if group == len(self.groups):
                self.groups.add(pod.namespace, pod.labels)
            demand = self._demands.for_pod(pod) if base_class is None else base_class.demand
            pod_class = PodClass(len(self._classes), template, group, pod, demand)
            if base_class is not None:
                vars(pod_class)["terms"] = base_class.terms
            self._by_key[key] = pod_class
            self._classes.append(pod_class)
            self._min_priority = min(self._min_priority, pod.priority)
        return pod_class

    @property
    def resource_count(self) -> int:
        """The number of columns in `requests`."""
        self._update_columns()
        return len(self.resources.names)

    @property
    def requests(self) -> Ints:
        """int64 (C, resources): the effective requests of one pod of each class."""
        self._update_columns()
        if self._requests.shape[1] < len(self.resources.names):
            self._requests = pad_columns(self._requests, len(self.resources))
        return self._requests[: self._filled_rows]

    @property
    def non_zero(self) -> Ints:
        """int64 (C, 2): requested cpu in millicores and memory in bytes, with the non-zero defaults applied."""
        self._update_columns()
        return self._non_zero[: self._filled_rows]

    @property
    def group(self) -> Ints:
        """int64 (C,): index of the label group of each class."""
        self._update_columns()
        return self._group[: self._filled_rows]

    @property
    def template(self) -> Ints:
        """int64 (C,): index of the template of each class."""
        self._update_columns()
        return self._template[: self._filled_rows]

    @property
    def priority(self) -> Ints:
        """int64 (C,): priority of each class."""
        self._update_columns()
        return self._priority[: self._filled_rows]

    @property
    def has_ports(self) -> Mask:
        """Whether the pods of each class use host ports, bool (C,)."""
        self._update_columns()
        return self._has_ports[: self._filled_rows]

    @property
    def with_affinity(self) -> list[PodClass]:
        """Classes whose pods have inter-pod affinity or anti-affinity of any kind."""
        self._update_columns()
        return self._with_affinity

    @property
    def templates_with_affinity(self) -> int:
        """The number of templates with inter-pod affinity. If it grows, there may be new terms to check."""
        self._update_columns()
        return len(self._templates_with_affinity)

    def has_priority_below(self, priority: int) -> bool:
        """Return whether any class has a lower priority."""
        return self._min_priority < priority

    def request_vectors(self, index: int) -> tuple[Ints, Ints]:
        """Return one class's rows of `requests` and `non_zero`."""
        if index >= self._filled_rows or self._requests.shape[1] < len(self.resources.names):
            return self.requests[index], self.non_zero[index]
        return self._requests[index], self._non_zero[index]

    def matching(self, groups: Mask) -> Mask:
        """Return the classes whose group is in a mask bool (G,): bool (C,)."""
        return groups[self.group]

    def matching_indexes(self, selector: Selector, namespaces: Container[str], start: int = 0) -> list[int]:
        """Return the indexes, from `start` on, of the classes that a selector matches in some namespaces."""
        candidates: range | list[int] = range(start, len(self._classes))
        for requirement in selector.requirements:
            if requirement.operator == "In" and len(requirement.values) == 1 and len(candidates) > 1:
                labeled = self._indexes_with_label(requirement.key, requirement.values[0])
                if len(labeled) - (first := bisect_left(labeled, start)) < len(candidates):
                    candidates = labeled[first:]
        if len(candidates) > _MAX_LOOP:
            groups = self.groups.matching(selector) & self.groups.in_namespaces(namespaces.__contains__)
            return list((np.flatnonzero(groups[self.group[start:]]) + start).tolist())
        return [
            index
            for index in candidates
            if (pod := self._classes[index].pod).namespace in namespaces and selector.matches(pod.labels)
        ]

    def _indexes_with_label(self, key: str, value: str) -> list[int]:
        indexed, by_value = self._by_label.get(key) or (0, {})
        if indexed < len(self._classes):
            for pod_class in self._classes[indexed:]:
                by_value.setdefault(pod_class.pod.labels.get(key), []).append(pod_class.index)
            self._by_label[key] = len(self._classes), by_value
        return by_value.get(value) or []

    def _update_columns(self) -> None:
        """Bring the columns up to date."""
        if self._filled_rows == (count := len(self._classes)):
            return
        if count > len(self._group):
            for name in ("_requests", "_non_zero", "_group", "_template", "_priority", "_has_ports"):
                column = getattr(self, name)
                setattr(
                    self, name, np.concatenate([column, np.zeros((count, *column.shape[1:]), column.dtype)])
                )
        for pod_class in self.since(self._filled_rows):
            index, demand = pod_class.index, pod_class.demand
            if pod_class.terms.has_affinity:
                self._with_affinity.append(pod_class)
                self._templates_with_affinity.add(pod_class.template)
            if (first := self._first_class_by_demand.setdefault(demand, index)) < index:
                self._requests[index], self._non_zero[index] = self._requests[first], self._non_zero[first]
            else:
                for name, amount in demand.requests.items():
                    if (resource := self.resources.column(name)) is not None:
                        self._requests = pad_columns(self._requests, resource + 1)
                        self._requests[index, resource] = self.resources.to_stored_amount(amount)
                self._non_zero[index, 0], self._non_zero[index, 1] = map(wrap_int64, demand.non_zero_requests)
            self._group[index], self._template[index] = pod_class.group, pod_class.template
            self._priority[index], self._has_ports[index] = pod_class.priority, bool(demand.ports)
        self._filled_rows = count


def is_equivalent(pod: AdmittedPod, other: AdmittedPod) -> bool:
    """Return whether two pods are certain to have the same class."""
    return (
        pod.spec is other.spec
        and _class_metadata(pod.metadata) == _class_metadata(other.metadata)
        and _class_status(pod.status) == _class_status(other.status)
    )


def saturated_sum(amounts: Ints) -> list[int]:
    """Sum the rows of a table, int64 (k, c), stopping at the int64 limits."""
    return [clamp_int64(sum(column)) for column in amounts.T.tolist()]


def _status_key(pod: AdmittedPod) -> bytes:
    """Encode the resize and ResourceClaim status fields that affect scheduling. Empty for most pods."""
    status, resize = pod.status, resize_key(pod)
    has_claims = bool(pod.spec.resource_claims) or status.extended_resource_claim_status is not None
    if not (resize or has_claims):
        return b""
    claim_statuses = (status.resource_claim_statuses, status.extended_resource_claim_status)
    return msgspec.msgpack.encode((resize, claim_statuses if has_claims else None))
