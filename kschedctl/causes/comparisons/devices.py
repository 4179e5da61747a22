"""Follow a pod's ResourceClaim to its DeviceClass, and to the ResourceSlices of a node."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.facts import PodFacts
from kschedctl.causes.reasons import ReasonGroup
from kschedctl.errors import UnsupportedError
from kschedctl.objects.dra import (
    Device,
    DeviceClass,
    DeviceSelector,
    DeviceSubRequest,
    DeviceTaintRule,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimSpec,
    ResourceClaimTemplate,
    ResourceSlice,
)
from kschedctl.objects.mismatch import (
    POD_SPEC,
    REPLICAS,
    Distance,
    Labels,
    Mismatch,
    closest,
    compare_taints,
    field_of,
    missing_object,
    name_distance,
    out_of_reach,
)
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.objects.similar_names import is_similar
from kschedctl.scheduler.dra.cel import DeviceSelectors
from kschedctl.scheduler.dra.devices import DeviceSelectorInput
from kschedctl.scheduler.dra.requests import MODE_ALL

_Request = ExactDeviceRequest | DeviceSubRequest
_WORD: Final = re.compile(r"\w+")
_STRING: Final = re.compile(r"""["']([^"']*)["']""")
_MAX_SLICES: Final = 50


def resource_claims(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Compare each request with the closest device. If all have enough, other claims or constraints are in the way."""
    objects = facts.session.cluster.objects
    namespace = facts.pod.namespace
    devices = _NodeDevices(facts, node)
    mismatches: list[Mismatch] = []
    for index, source in enumerate(facts.pod.pod.spec.resource_claims):
        reference = field_of(POD_SPEC, "resourceClaims", index)
        if name := source.resource_claim_name:
            reference = field_of(reference, "resourceClaimName")
            if (claim := objects.find(ResourceClaim, name, namespace)) is None:
                mismatches.append(Mismatch(reference, missing_object(ResourceClaim, name, namespace)))
            elif claim.status.allocation is None:
                mismatches += devices.compare_claim(claim.spec, field_of(claim, "spec", "devices"))
            elif (selector := claim.status.allocation.node_selector) is not None:
                field = field_of(claim, "status", "allocation", "nodeSelector")
                mismatches += out_of_reach(Labels.of(node).compare_terms(selector, field, node.name))
        elif name := source.resource_claim_template_name:
            reference = field_of(reference, "resourceClaimTemplateName")
            if (template := objects.find(ResourceClaimTemplate, name, namespace)) is None:
                mismatches.append(Mismatch(reference, missing_object(ResourceClaimTemplate, name, namespace)))
            else:
                mismatches += devices.compare_claim(template.spec.spec, field_of(template, "spec", "spec", "devices"))
    if lasting := [mismatch for mismatch in mismatches if mismatch.distance != Distance.TRANSIENT]:
        yield from lasting
        return
    cause = reason.cause
    holder = Setting(object=NamedObject(kind=cause.kind, namespace=cause.namespace, name=cause.name), path="")
    has = REPLICAS if node.name in facts.sibling_nodes else holder if cause.name else None
    yield from (
        replace(mismatch, has=has, via=tuple(filter(None, [mismatch.has]))) if has else mismatch
        for mismatch in mismatches
    )


class _NodeDevices:
    """The devices that a node reaches, or that may be meant for it."""

    def __init__(self, facts: PodFacts, node: Node) -> None:
        cluster = facts.session.cluster
        self._objects = cluster.objects
        self._node = node
        self._selectors = facts.session.autoscaling.loaded.cached(DeviceSelectors, lambda: DeviceSelectors(lists=True))
        self._all_slices = list(cluster.objects.all(ResourceSlice).values())
        own = [resource_slice for resource_slice in self._all_slices if resource_slice.spec.node_name == node.name]
        # Those of a node that does not exist may have a wrong name.
        shared = [
            resource_slice
            for resource_slice in self._all_slices
            if (resource_slice.spec.node_name or "") not in cluster.nodes.row_of
        ]
        self._slices = [*own, *shared][:_MAX_SLICES]

    def compare_claim(self, spec: ResourceClaimSpec, field: Setting) -> Iterator[Mismatch]:
        mismatches: list[Mismatch] = []
        for index, request in enumerate(spec.devices.requests):
            request_field = field_of(field, "requests", index)
            options = [
                self._compare_request(option, field_of(request_field, "firstAvailable", position))
                for position, option in enumerate(request.first_available)
            ]
            options += (
                [self._compare_request(request.exactly, field_of(request_field, "exactly"))] if request.exactly else []
            )
            mismatches += closest(options) or ()
        if all(mismatch.distance == Distance.TRANSIENT for mismatch in mismatches):
            yield from self._compare_constraints(spec, field)
        yield from mismatches

    def _compare_constraints(self, spec: ResourceClaimSpec, field: Setting) -> Iterator[Mismatch]:
        """Name each constraint with a device that lacks its attribute, or else with the first that has it."""
        for index, constraint in enumerate(spec.devices.constraints):
            domain, _, name = (constraint.match_attribute or constraint.distinct_attribute or "").rpartition("/")
            has_by_presence = {
                f"{domain}/{name}" in device.attributes
                or (name in device.attributes and domain == source.spec.driver): (
                    field_of(source, "spec", "devices", position, "attributes", name)
                )
                for source in reversed(self._slices)
                for position, device in enumerate(source.spec.devices)
            }
            needs = field_of(field, "constraints", index)
            if False in has_by_presence:
                yield Mismatch(needs, has_by_presence[False], name)
            else:
                yield Mismatch(needs, has_by_presence.get(True), name, Distance.TRANSIENT)

    def _compare_request(self, request: _Request, field: Setting) -> list[Mismatch]:
        class_field = field_of(field, "deviceClassName")
        if (device_class := self._objects.find(DeviceClass, request.device_class_name)) is None:
            return [Mismatch(class_field, missing_object(DeviceClass, request.device_class_name))]
        results = [
            (
                source,
                [*self._compare_slice(source), *self._compare_device(request, field, device_class, source, index)],
            )
            for source in self._slices
            for index in range(len(source.spec.devices))
        ]
        matching = [source for source, mismatches in results if not mismatches]
        count_field = field_of(field, "allocationMode" if request.allocation_mode == MODE_ALL else "count")
        if matching and len(matching) >= request.count:
            return [Mismatch(count_field, field_of(matching[0], "spec", "devices"), distance=Distance.TRANSIENT)]
        if matching:
            siblings = (mismatches for source, mismatches in results if mismatches and source is matching[0])
            has = next((mismatch.has for mismatch in closest(siblings) or ()), None)
            return [Mismatch(count_field, has or field_of(matching[0], "spec", "devices"))]
        if best := closest(mismatches for _, mismatches in results):
            return best
        empty = (field_of(source, "spec", "devices") for source in self._slices if source.spec.node_name)
        has = next(empty, None)
        distance = Distance.DIFFERENT if has else Distance.ABSENT
        return [Mismatch(class_field, has, distance=distance, via=(field_of(device_class, "spec", "selectors"),))]

    def _compare_slice(self, source: ResourceSlice) -> Iterator[Mismatch]:
        spec = source.spec
        node = self._node
        if spec.node_name not in (None, node.name):
            distance = name_distance(spec.node_name or "", node.name)
            yield Mismatch(field_of(source, "spec", "nodeName"), field_of(node, "metadata", "name"), "", distance)
        if spec.node_selector is not None:
            field = field_of(source, "spec", "nodeSelector")
            yield from out_of_reach(Labels.of(node).compare_terms(spec.node_selector, field, node.name))
        pool = [
            resource_slice.spec.pool
            for resource_slice in self._all_slices
            if resource_slice.spec.pool.name == spec.pool.name and resource_slice.spec.driver == spec.driver
        ]
        if any(other.generation > spec.pool.generation for other in pool):
            yield Mismatch(None, field_of(source, "spec", "pool", "generation"))
        elif sum(other.generation == spec.pool.generation for other in pool) != spec.pool.resource_slice_count:
            yield Mismatch(None, field_of(source, "spec", "pool", "resourceSliceCount"))

    def _compare_device(
        self, request: _Request, field: Setting, device_class: DeviceClass, source: ResourceSlice, index: int
    ) -> list[Mismatch]:
        device = source.spec.devices[index]
        device_field = field_of(source, "spec", "devices", index)
        mismatches = [
            *self._compare_selectors(device_class.spec.selectors, field_of(device_class, "spec"), source, index),
            *self._compare_selectors(request.selectors, field, source, index),
        ]
        tolerations_field = field_of(field, "tolerations")
        taints = [Taint(key=taint.key, value=taint.value, effect=taint.effect) for taint in device.taints]
        mismatches += compare_taints(taints, field_of(device_field, "taints"), request.tolerations, tolerations_field)
        for rule in self._taint_rules(source, device):
            taint = Taint(key=rule.spec.taint.key, value=rule.spec.taint.value, effect=rule.spec.taint.effect)
            has = field_of(rule, "spec", "taint")
            mismatches += (
                replace(mismatch, has=has)
                for mismatch in compare_taints([taint], has, request.tolerations, tolerations_field)
            )
        for name, amount in request.capacity.requests.items() if request.capacity else ():
            capacity = device.capacity.get(name) or device.capacity.get(name.removeprefix(f"{source.spec.driver}/"))
            if capacity is None or parse_quantity(capacity.value) < parse_quantity(amount):
                needs = field_of(field, "capacity", "requests", name)
                mismatches.append(Mismatch(needs, field_of(device_field, "capacity", name), name))
        # A wrong driver fails the selectors on its attributes too.
        first = next(iter(mismatches), None)
        return mismatches[:1] if first and first.has == field_of(source, "spec", "driver") else mismatches

    def _taint_rules(self, source: ResourceSlice, device: Device) -> Iterator[DeviceTaintRule]:
        for rule in self._objects.all(DeviceTaintRule).values():
            selector = rule.spec.device_selector
            if (
                selector is not None
                and selector.driver in (None, source.spec.driver)
                and selector.pool in (None, source.spec.pool.name)
                and selector.device in (None, device.name)
            ):
                yield rule

    def _compare_selectors(
        self, selectors: Sequence[DeviceSelector], field: Setting, source: ResourceSlice, index: int
    ) -> Iterator[Mismatch]:
        device = source.spec.devices[index]
        for position, selector in enumerate(selectors):
            expression = selector.cel.expression if selector.cel else "true"
            if not self._matches(expression, source.spec.driver, device):
                needs = field_of(field, "selectors", position, "cel", "expression")
                candidates = self._compared_fields(expression, needs, source, index)
                first, *others = sorted(candidates, key=lambda mismatch: mismatch.distance)
                yield replace(first, via=tuple(mismatch.has for mismatch in others if mismatch.has))

    def _matches(self, expression: str, driver: str, device: Device) -> bool:
        capacity = {name: parse_quantity(entry.value) for name, entry in device.capacity.items()}
        values = DeviceSelectorInput(driver, device.attributes, capacity, device.allow_multiple_allocations)
        try:
            return self._selectors.matches(expression, values) is True
        except UnsupportedError:  # the scheduler did not get to this selector, so it is not the one that failed
            return True

    def _compared_fields(self, expression: str, needs: Setting, source: ResourceSlice, index: int) -> list[Mismatch]:
        """Return the fields of a device that each clause of an expression reads, for the clauses that fail."""
        device = source.spec.devices[index]
        device_field = field_of(source, "spec", "devices", index)
        clauses = [] if "||" in expression or "?" in expression else expression.split("&&")
        is_flat = all(clause.count("(") == clause.count(")") for clause in clauses)
        failed = [clause for clause in clauses if is_flat and not self._matches(clause, source.spec.driver, device)]
        text = " ".join(failed) or expression
        strings = _STRING.findall(text)
        words = _WORD.findall(text)
        values = {field_of(source, "spec", "driver"): source.spec.driver} if "device.driver" in text else {}
        for name, attribute in device.attributes.items():
            if (short_name := name.rpartition("/")[2]) in words or any(is_similar(short_name, word) for word in words):
                values[field_of(device_field, "attributes", name)] = attribute.string_value or ""
        for name in device.capacity:
            if (short_name := name.rpartition("/")[2]) in words or any(is_similar(short_name, word) for word in words):
                values[field_of(device_field, "capacity", name)] = ""
        return [
            Mismatch(
                needs,
                has,
                distance=min((name_distance(value, string) for string in strings), default=Distance.DIFFERENT),
            )
            for has, value in values.items()
        ] or [Mismatch(needs, field_of(device_field, "capacity" if ".capacity" in text else "attributes"))]
