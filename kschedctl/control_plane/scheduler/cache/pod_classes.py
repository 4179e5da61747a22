"""The table of pod classes, which stores the data shared by equivalent pods once."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Container
from operator import attrgetter
from typing import Final

import msgspec
import numpy as np

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.label_groups import LabelGroups
from kschedctl.control_plane.scheduler.cache.pod_class import PodClass
from kschedctl.control_plane.scheduler.cache.pod_demand import DemandCache, PodDemand, resize_key
from kschedctl.control_plane.scheduler.cache.resource_index import ResourceIndex, pad_columns
from kschedctl.objects.go.semantics import INT64_MAX, clamp_int64, wrap_int64
from kschedctl.objects.pod import PodSpec, PodStatus
from kschedctl.objects.pods.pod_requests import ResizeRules
from kschedctl.objects.selectors import Selector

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
        scheduler_names: The `schedulerName`s of all classes.
        has_gated_pods: Whether any class has scheduling gates.
    """

    def __init__(self, resize_rules: ResizeRules | None = _DEFAULT_RESIZE_RULES) -> None:
        """Start empty. Pass `resize_rules=None` if the InPlacePodVerticalScaling feature gate is disabled."""
        self.resources = ResourceIndex(saturates=resize_rules is not None and resize_rules.saturates)
        self.groups = LabelGroups()
        self.scheduler_names: set[str] = set()
        self.has_gated_pods = False
        self._demand_cache = DemandCache(resize_rules)
        self._classes: list[PodClass] = []
        self._template_ids: dict[object, int] = {}
        self._class_by_key: dict[object, PodClass] = {}
        self._last_lookup: tuple[PodSpec, object, PodClass] | None = None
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
        self._classes_by_label: dict[str, tuple[int, dict[str | None, list[int]]]] = {}
        """By label key: the number of indexed classes, and their indexes by value."""
        self._with_affinity: list[PodClass] = []
        self._templates_with_affinity: set[int] = set()

    def __len__(self) -> int:
        return len(self._classes)

    def __getitem__(self, class_index: int) -> PodClass:
        return self._classes[class_index]

    def since(self, class_index: int) -> list[PodClass]:
        """Return the classes from `class_index` on, for callers that extend a per-class cache."""
        return self._classes[class_index:]

    def classify(self, pod: AdmittedPod) -> PodClass:
        """Return the pod's class, creating it if needed."""
        # Replicas follow each other, and comparing them is cheaper than building their keys.
        fields = (_class_metadata(pod.metadata), _class_status(pod.status))
        last_lookup = self._last_lookup
        if last_lookup is not None and pod.spec is last_lookup[0] and fields == last_lookup[1]:
            return last_lookup[2]
        template_key = (pod.namespace, _SpecIdentity(pod.spec), pod.metadata.controller, _status_key(pod))
        pod_class = self._get_or_create(self._template_ids.setdefault(template_key, len(self._template_ids)), pod)
        self._last_lookup = pod.spec, fields, pod_class
        return pod_class

    def classify_relabeled(self, pod_class: PodClass, pod: AdmittedPod) -> PodClass:
        """Return the class of a pod that belonged to `pod_class` before its labels changed."""
        return self._get_or_create(pod_class.template, pod, pod_class)

    def _get_or_create(self, template: int, pod: AdmittedPod, base_class: PodClass | None = None) -> PodClass:
        labels = tuple(sorted(pod.labels.items()))
        class_key = (template, labels)
        pod_class = self._class_by_key.get(class_key)
        if pod_class is None:
            group = self._group_by_labels.setdefault((pod.namespace, labels), len(self.groups))
            if group == len(self.groups):
                self.groups.add(pod.namespace, pod.labels)
            demand = self._demand_cache.for_pod(pod) if base_class is None else base_class.demand
            pod_class = PodClass(len(self._classes), template, group, pod, demand)
            if base_class is not None:
                vars(pod_class)["terms"] = base_class.terms
            self._class_by_key[class_key] = pod_class
            self._classes.append(pod_class)
            self._min_priority = min(self._min_priority, pod.priority)
            self.scheduler_names.add(pod.spec.scheduler_name)
            self.has_gated_pods |= bool(pod.spec.scheduling_gates)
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

    def request_vectors(self, class_index: int) -> tuple[Ints, Ints]:
        """Return one class's rows of `requests` and `non_zero`."""
        if class_index >= self._filled_rows or self._requests.shape[1] < len(self.resources.names):
            return self.requests[class_index], self.non_zero[class_index]
        return self._requests[class_index], self._non_zero[class_index]

    def matching_indexes(self, selector: Selector, namespaces: Container[str], first_class: int = 0) -> list[int]:
        """Return the indexes, from `first_class` on, of the classes that a selector matches in some namespaces."""
        candidate_classes: range | list[int] = range(first_class, len(self._classes))
        for requirement in selector.requirements:
            if requirement.operator == "In" and len(requirement.values) == 1 and len(candidate_classes) > 1:
                labeled_classes = self._indexes_with_label(requirement.key, requirement.values[0])
                first_position = bisect_left(labeled_classes, first_class)
                if len(labeled_classes) - first_position < len(candidate_classes):
                    candidate_classes = labeled_classes[first_position:]
        if len(candidate_classes) > _MAX_LOOP:
            groups = self.groups.matching(selector) & self.groups.in_namespaces(namespaces.__contains__)
            return list((np.flatnonzero(groups[self.group[first_class:]]) + first_class).tolist())
        return [
            class_index
            for class_index in candidate_classes
            if (pod := self._classes[class_index].pod).namespace in namespaces and selector.matches(pod.labels)
        ]

    def _indexes_with_label(self, label_key: str, label_value: str) -> list[int]:
        indexed_count, classes_by_value = self._classes_by_label.get(label_key) or (0, {})
        if indexed_count < len(self._classes):
            for pod_class in self._classes[indexed_count:]:
                classes_by_value.setdefault(pod_class.pod.labels.get(label_key), []).append(pod_class.index)
            self._classes_by_label[label_key] = len(self._classes), classes_by_value
        return classes_by_value.get(label_value) or []

    def _update_columns(self) -> None:
        """Bring the columns up to date."""
        if self._filled_rows == (class_count := len(self._classes)):
            return
        if class_count > len(self._group):
            for name in ("_requests", "_non_zero", "_group", "_template", "_priority", "_has_ports"):
                column = getattr(self, name)
                setattr(self, name, np.concatenate([column, np.zeros((class_count, *column.shape[1:]), column.dtype)]))
        for pod_class in self.since(self._filled_rows):
            class_index = pod_class.index
            demand = pod_class.demand
            if pod_class.terms.has_affinity:
                self._with_affinity.append(pod_class)
                self._templates_with_affinity.add(pod_class.template)
            if (first_with_demand := self._first_class_by_demand.setdefault(demand, class_index)) < class_index:
                self._requests[class_index] = self._requests[first_with_demand]
                self._non_zero[class_index] = self._non_zero[first_with_demand]
            else:
                for name, amount in demand.requests.items():
                    if (resource_column := self.resources.column(name)) is not None:
                        self._requests = pad_columns(self._requests, resource_column + 1)
                        self._requests[class_index, resource_column] = self.resources.to_stored_amount(amount)
                self._non_zero[class_index] = [wrap_int64(amount) for amount in demand.non_zero_requests]
            self._group[class_index] = pod_class.group
            self._template[class_index] = pod_class.template
            self._priority[class_index] = pod_class.priority
            self._has_ports[class_index] = bool(demand.ports)
        self._filled_rows = class_count


def is_equivalent(pod: AdmittedPod, other_pod: AdmittedPod) -> bool:
    """Return whether two pods are certain to have the same class."""
    return (
        pod.spec is other_pod.spec
        and _class_metadata(pod.metadata) == _class_metadata(other_pod.metadata)
        and (pod.status is other_pod.status or _class_status(pod.status) == _class_status(other_pod.status))
    )


def saturated_sum(amounts: Ints) -> list[int]:
    """Sum the rows of a table, int64 (k, c), stopping at the int64 limits."""
    return [clamp_int64(sum(column)) for column in amounts.T.tolist()]


def _status_key(pod: AdmittedPod) -> bytes:
    """Encode the resize and ResourceClaim status fields that affect scheduling. Empty for most pods."""
    status = pod.status
    resize_status_key = resize_key(pod)
    has_claims = bool(pod.spec.resource_claims) or status.extended_resource_claim_status is not None
    if not (resize_status_key or has_claims):
        return b""
    claim_statuses = (status.resource_claim_statuses, status.extended_resource_claim_status)
    return msgspec.msgpack.encode((resize_status_key, claim_statuses if has_claims else None))
