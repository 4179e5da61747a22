"""Find the fields that keep a pod's ResourceClaims from being allocated on a node.

The scheduler says only "cannot allocate all claims". This module follows each request to its DeviceClass, and to the
devices in the node's ResourceSlices. The result is a `Mismatch`, such as: a CEL selector `needs` the model `a10O`, and
the closest device `has` `a100`.

The comparison ignores which devices are in use. If enough devices match a request, its mismatch has the distance
TRANSIENT, which means that only other claims can be in the way.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.dra.cel import DeviceSelectors
from kschedctl.control_plane.scheduler.dra.devices import DeviceSelectorInput
from kschedctl.control_plane.scheduler.dra.requests import MODE_ALL
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.reasons import ReasonGroup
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
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.reporting.mismatch import (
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
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.text.similar_names import is_similar

_Request = ExactDeviceRequest | DeviceSubRequest
_WORD: Final = re.compile(r"\w+")
_STRING: Final = re.compile(r"""["']([^"']*)["']""")
_MAX_SLICES: Final = 50


def compare_resource_claims(facts: PodFacts, reason: ReasonGroup, node: Node) -> Iterator[Mismatch]:
    """Yield why the pod's claims do not match a node's devices, or else point to what is using the devices."""
    mismatches = list(_compare_each_claim(facts, node))
    lasting = [mismatch for mismatch in mismatches if mismatch.distance != Distance.TRANSIENT]
    if lasting:
        yield from lasting
        return
    holder = _device_holder(facts, reason, node)
    for mismatch in mismatches:
        if holder is None:
            yield mismatch
        else:
            yield replace(mismatch, has=holder, via=(mismatch.has,) if mismatch.has else ())


def _device_holder(facts: PodFacts, reason: ReasonGroup, node: Node) -> Setting | None:
    """Return what to blame for devices in use: the workload's replicas on the node, or the object in `reason`."""
    if node.name in facts.sibling_nodes:
        return REPLICAS
    cause = reason.cause
    if not cause.name:
        return None
    return Setting(object=NamedObject(kind=cause.kind, namespace=cause.namespace, name=cause.name), path="")


def _compare_each_claim(facts: PodFacts, node: Node) -> Iterator[Mismatch]:
    """Yield the mismatches of each ResourceClaim or template that the pod names, including that it is missing."""
    objects = facts.session.cluster.objects
    namespace = facts.pod.namespace
    devices = _NodeDevices(facts, node)
    for index, entry in enumerate(facts.pod.pod.spec.resource_claims):
        claim_name = entry.resource_claim_name
        template_name = entry.resource_claim_template_name
        if claim_name:
            claim = objects.find(ResourceClaim, claim_name, namespace)
            if claim is None:
                reference = field_of(POD_SPEC, "resourceClaims", index, "resourceClaimName")
                yield Mismatch(reference, missing_object(ResourceClaim, claim_name, namespace))
            elif claim.status.allocation is None:
                yield from devices.compare_claim(claim.spec, field_of(claim, "spec", "devices"))
            elif claim.status.allocation.node_selector is not None:
                # The claim already has its devices, so the only question is whether the node can reach them.
                selector = claim.status.allocation.node_selector
                selector_field = field_of(claim, "status", "allocation", "nodeSelector")
                yield from out_of_reach(Labels.of(node).compare_terms(selector, selector_field, node.name))
        elif template_name:
            template = objects.find(ResourceClaimTemplate, template_name, namespace)
            if template is None:
                reference = field_of(POD_SPEC, "resourceClaims", index, "resourceClaimTemplateName")
                yield Mismatch(reference, missing_object(ResourceClaimTemplate, template_name, namespace))
            else:
                yield from devices.compare_claim(template.spec.spec, field_of(template, "spec", "spec", "devices"))


class _ComparedDevice(NamedTuple):
    """The slice that lists a device, and why the device does not suit a request. No mismatches mean that it does."""

    resource_slice: ResourceSlice
    mismatches: list[Mismatch]


def _count_mismatch(request: _Request, request_field: Setting, devices: Sequence[_ComparedDevice]) -> Mismatch:
    """Return the mismatch for the count of a request that at least one of the devices matches.

    If too few match, the mismatch points to what disqualifies the next best device in the same slice, if there is one.
    """
    matching = [device for device in devices if not device.mismatches]
    resource_slice = matching[0].resource_slice
    count_field = field_of(request_field, "allocationMode" if request.allocation_mode == MODE_ALL else "count")
    devices_field = field_of(resource_slice, "spec", "devices")
    if len(matching) >= request.count:
        return Mismatch(count_field, devices_field, distance=Distance.TRANSIENT)
    in_same_slice = [device for device in devices if device.resource_slice is resource_slice]
    next_best = closest(device.mismatches for device in in_same_slice if device.mismatches)
    disqualifying_field = next_best[0].has if next_best else None
    return Mismatch(count_field, disqualifying_field or devices_field)


class _NodeDevices:
    """The devices that a node reaches, or that may be meant for it."""

    def __init__(self, facts: PodFacts, node: Node) -> None:
        cluster = facts.session.cluster
        self._objects = cluster.objects
        self._node = node
        self._selectors = facts.session.autoscaling.loaded.cached(DeviceSelectors, lambda: DeviceSelectors(lists=True))
        self._all_slices = list(cluster.objects.all(ResourceSlice).values())
        on_node = [resource_slice for resource_slice in self._all_slices if resource_slice.spec.node_name == node.name]
        # A slice without a nodeName may serve any node, and one with an unknown nodeName may misspell this node.
        without_known_node = [
            resource_slice
            for resource_slice in self._all_slices
            if (resource_slice.spec.node_name or "") not in cluster.nodes.row_of
        ]
        self._slices = [*on_node, *without_known_node][:_MAX_SLICES]

    def compare_claim(self, spec: ResourceClaimSpec, devices_field: Setting) -> Iterator[Mismatch]:
        """Yield the mismatches of each request of an unallocated claim, using the request's closest alternative.

        If every request has enough matching devices, the claim's constraints are the next suspects and come first.
        """
        mismatches: list[Mismatch] = []
        for index, request in enumerate(spec.devices.requests):
            request_field = field_of(devices_field, "requests", index)
            alternatives = [
                self._compare_request(subrequest, field_of(request_field, "firstAvailable", position))
                for position, subrequest in enumerate(request.first_available)
            ]
            if request.exactly:
                alternatives.append(self._compare_request(request.exactly, field_of(request_field, "exactly")))
            mismatches += closest(alternatives) or ()
        if all(mismatch.distance == Distance.TRANSIENT for mismatch in mismatches):
            for index, constraint in enumerate(spec.devices.constraints):
                attribute = constraint.match_attribute or constraint.distinct_attribute or ""
                yield self._compare_constraint(attribute, field_of(devices_field, "constraints", index))
        yield from mismatches

    def _compare_constraint(self, attribute: str, constraint_field: Setting) -> Mismatch:
        """Pair a constraint with a device that lacks its attribute, or else, as TRANSIENT, with one that has it."""
        domain, _, name = attribute.rpartition("/")
        example_field = None
        for resource_slice in self._slices:
            for index, device in reversed(list(enumerate(resource_slice.spec.devices))):
                attribute_field = field_of(resource_slice, "spec", "devices", index, "attributes", name)
                # A driver may omit its own domain from the names of attributes.
                has_short_name = name in device.attributes and domain == resource_slice.spec.driver
                if not has_short_name and f"{domain}/{name}" not in device.attributes:
                    return Mismatch(constraint_field, attribute_field, name)
                example_field = example_field or attribute_field
        return Mismatch(constraint_field, example_field, name, Distance.TRANSIENT)

    def _compare_request(self, request: _Request, request_field: Setting) -> list[Mismatch]:
        """Return why one request is not met: its class is missing, or matching devices are absent, few or in use."""
        class_field = field_of(request_field, "deviceClassName")
        device_class = self._objects.find(DeviceClass, request.device_class_name)
        if device_class is None:
            return [Mismatch(class_field, missing_object(DeviceClass, request.device_class_name))]

        devices = []
        for resource_slice in self._slices:
            for index in range(len(resource_slice.spec.devices)):
                mismatches = list(self._compare_slice(resource_slice))
                mismatches += self._compare_device(request, request_field, device_class, resource_slice, index)
                devices.append(_ComparedDevice(resource_slice, mismatches))
        if any(not device.mismatches for device in devices):
            return [_count_mismatch(request, request_field, devices)]
        closest_mismatches = closest(device.mismatches for device in devices)
        if closest_mismatches:
            return closest_mismatches

        # There are no devices at all. A slice with a nodeName shows that a driver runs but lists nothing.
        via = (field_of(device_class, "spec", "selectors"),)
        for resource_slice in self._slices:
            if resource_slice.spec.node_name:
                return [Mismatch(class_field, field_of(resource_slice, "spec", "devices"), via=via)]
        return [Mismatch(class_field, None, distance=Distance.ABSENT, via=via)]

    def _compare_slice(self, resource_slice: ResourceSlice) -> Iterator[Mismatch]:
        """Yield why the node can use no device of a slice: it is for other nodes, outdated, or in a partial pool."""
        spec = resource_slice.spec
        node = self._node
        if spec.node_name not in (None, node.name):
            distance = name_distance(spec.node_name or "", node.name)
            yield Mismatch(
                field_of(resource_slice, "spec", "nodeName"), field_of(node, "metadata", "name"), "", distance
            )
        if spec.node_selector is not None:
            field = field_of(resource_slice, "spec", "nodeSelector")
            yield from out_of_reach(Labels.of(node).compare_terms(spec.node_selector, field, node.name))
        generations_in_pool = [
            other.spec.pool.generation
            for other in self._all_slices
            if other.spec.pool.name == spec.pool.name and other.spec.driver == spec.driver
        ]
        if spec.pool.generation < max(generations_in_pool):
            yield Mismatch(None, field_of(resource_slice, "spec", "pool", "generation"))
        elif generations_in_pool.count(spec.pool.generation) != spec.pool.resource_slice_count:
            yield Mismatch(None, field_of(resource_slice, "spec", "pool", "resourceSliceCount"))

    def _compare_device(
        self,
        request: _Request,
        request_field: Setting,
        device_class: DeviceClass,
        resource_slice: ResourceSlice,
        index: int,
    ) -> list[Mismatch]:
        """Return the selectors, taints and capacities for which the device at `index` does not suit a request."""
        device = resource_slice.spec.devices[index]
        device_field = field_of(resource_slice, "spec", "devices", index)
        mismatches = [
            *self._compare_selectors(
                device_class.spec.selectors, field_of(device_class, "spec"), resource_slice, index
            ),
            *self._compare_selectors(request.selectors, request_field, resource_slice, index),
        ]
        tolerations_field = field_of(request_field, "tolerations")
        taints = [Taint(key=taint.key, value=taint.value, effect=taint.effect) for taint in device.taints]
        mismatches += compare_taints(taints, field_of(device_field, "taints"), request.tolerations, tolerations_field)
        for rule in self._taint_rules(resource_slice, device):
            taint = Taint(key=rule.spec.taint.key, value=rule.spec.taint.value, effect=rule.spec.taint.effect)
            has = field_of(rule, "spec", "taint")
            mismatches += (
                replace(mismatch, has=has)
                for mismatch in compare_taints([taint], has, request.tolerations, tolerations_field)
            )
        requested_capacity = request.capacity.requests if request.capacity else {}
        for name, amount in requested_capacity.items():
            capacity = device.capacity.get(name) or device.capacity.get(
                name.removeprefix(f"{resource_slice.spec.driver}/")
            )
            if capacity is None or parse_quantity(capacity.value) < parse_quantity(amount):
                needs = field_of(request_field, "capacity", "requests", name)
                mismatches.append(Mismatch(needs, field_of(device_field, "capacity", name), name))
        if mismatches and mismatches[0].has == field_of(resource_slice, "spec", "driver"):
            return mismatches[:1]  # The other mismatches only follow from the wrong driver.
        return mismatches

    def _taint_rules(self, resource_slice: ResourceSlice, device: Device) -> Iterator[DeviceTaintRule]:
        """Yield the DeviceTaintRules that select a device. A selector's unset fields match anything."""
        for rule in self._objects.all(DeviceTaintRule).values():
            selector = rule.spec.device_selector
            if (
                selector is not None
                and selector.driver in (None, resource_slice.spec.driver)
                and selector.pool in (None, resource_slice.spec.pool.name)
                and selector.device in (None, device.name)
            ):
                yield rule

    def _compare_selectors(
        self, selectors: Sequence[DeviceSelector], parent_field: Setting, resource_slice: ResourceSlice, index: int
    ) -> Iterator[Mismatch]:
        """Yield one mismatch for each CEL selector that rejects the device at `index`.

        Of the device's fields that the selector reads, the likeliest typo becomes `has`, and the others go in `via`.
        """
        device = resource_slice.spec.devices[index]
        for position, selector in enumerate(selectors):
            expression = selector.cel.expression if selector.cel else "true"
            if not self._matches(expression, resource_slice.spec.driver, device):
                needs = field_of(parent_field, "selectors", position, "cel", "expression")
                candidates = self._compared_fields(expression, needs, resource_slice, index)
                first, *others = sorted(candidates, key=lambda mismatch: mismatch.distance)
                yield replace(first, via=tuple(mismatch.has for mismatch in others if mismatch.has))

    def _matches(self, expression: str, driver: str, device: Device) -> bool:
        """Return whether a CEL expression accepts a device. An unsupported expression counts as accepting."""
        capacity = {name: parse_quantity(entry.value) for name, entry in device.capacity.items()}
        values = DeviceSelectorInput(driver, device.attributes, capacity, device.allow_multiple_allocations)
        try:
            return self._selectors.matches(expression, values) is True
        except UnsupportedError:  # The scheduler would have raised this too, so it failed on another selector.
            return True

    def _compared_fields(
        self, expression: str, needs: Setting, resource_slice: ResourceSlice, index: int
    ) -> list[Mismatch]:
        """Return a mismatch for each field of a device that the failing clauses of a CEL expression seem to read.

        The expression is searched as text. A field whose value is nearly one of its quoted strings gets the distance
        of a typo. If no field is recognized, one mismatch names all attributes or capacities.
        """
        driver = resource_slice.spec.driver
        device = resource_slice.spec.devices[index]
        device_field = field_of(resource_slice, "spec", "devices", index)
        failing_text = self._failing_clauses(expression, driver, device)
        words = _WORD.findall(failing_text)

        def is_mentioned(qualified_name: str) -> bool:
            name = qualified_name.rpartition("/")[2]
            return name in words or any(is_similar(name, word) for word in words)

        value_by_field = {}
        if "device.driver" in failing_text:
            value_by_field[field_of(resource_slice, "spec", "driver")] = driver
        for name in filter(is_mentioned, device.attributes):
            value_by_field[field_of(device_field, "attributes", name)] = device.attributes[name].string_value or ""
        for name in filter(is_mentioned, device.capacity):
            value_by_field[field_of(device_field, "capacity", name)] = ""
        if not value_by_field:
            return [
                Mismatch(needs, field_of(device_field, "capacity" if ".capacity" in failing_text else "attributes"))
            ]

        quoted_strings = _STRING.findall(failing_text)
        mismatches = []
        for field, value in value_by_field.items():
            distance = min((name_distance(value, string) for string in quoted_strings), default=Distance.DIFFERENT)
            mismatches.append(Mismatch(needs, field, distance=distance))
        return mismatches

    def _failing_clauses(self, expression: str, driver: str, device: Device) -> str:
        """Return the clauses of `a && b && c` that reject a device, or the whole expression if it has another form."""
        clauses = expression.split("&&")
        is_nested = any(clause.count("(") != clause.count(")") for clause in clauses)
        if is_nested or "||" in expression or "?" in expression:
            return expression
        return " ".join(clause for clause in clauses if not self._matches(clause, driver, device)) or expression
