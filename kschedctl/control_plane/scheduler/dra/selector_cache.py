"""Device selector results, cached across claims that differ only in name."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from msgspec import Struct

from kschedctl.control_plane.scheduler.dra.cel import DeviceSelectors
from kschedctl.control_plane.scheduler.dra.cel_problem import CelProblem
from kschedctl.control_plane.scheduler.dra.constraints import AttributeValue, attribute_value, typed_value
from kschedctl.control_plane.scheduler.dra.devices import DeviceSelectorInput, Interner, ParsedDevice
from kschedctl.control_plane.scheduler.dra.requests import ExactRequest, ParsedClaim


class SelectorResult(Struct, frozen=True):
    """The result of a request's selectors for one device."""

    failed_index: int = -1
    """Position of the first selector that does not select it, or -1 if all do."""
    problem: CelProblem | None = None
    """That selector's error, or None if it evaluated to false."""


SELECTED = SelectorResult()


class SelectorCache:
    """Selector verdicts and device equivalence for a set of requests.

    One instance serves all claims that differ only in name.
    """

    def __init__(self, claims: Sequence[ParsedClaim], selectors: DeviceSelectors) -> None:
        self._requests = [exact for claim in claims for request in claim.requests for exact in request.asks]
        constraints = [constraint for claim in claims for constraint in claim.constraints]
        attribute_names = (constraint.match_attribute or constraint.distinct_attribute for constraint in constraints)
        self._constraint_attributes = tuple(dict.fromkeys(name for name in attribute_names if name))
        self._selectors = selectors
        self._selector_results: dict[tuple[int, DeviceSelectorInput], SelectorResult] = {}
        self._equivalence_ids: dict[int, int] = {}
        self._interner = Interner()

    def selector_result(self, request: ExactRequest, device: DeviceSelectorInput) -> SelectorResult:
        """Evaluate the class's and then the request's selectors, stopping at the first that does not match.

        Raises:
            UnsupportedError: A selector uses an unsupported CEL feature.
        """
        cache_key = (request.serial, device)
        match_result = self._selector_results.get(cache_key)
        if match_result is None:
            match_result = self._selector_results[cache_key] = self._evaluate(request, device)
        return match_result

    def _evaluate(self, request: ExactRequest, device: DeviceSelectorInput) -> SelectorResult:
        for i, selector in enumerate(request.selectors):
            match_result = self._selectors.matches(selector.expression, device)
            if match_result is not True:
                return SelectorResult(i, match_result or None)
        return SELECTED

    def constraint_value(
        self, request: ExactRequest, device: DeviceSelectorInput, name: str
    ) -> AttributeValue | CelProblem | None:
        """Return the value that a constraint compares: the derived attribute, if any, or the device's own.

        Raises:
            UnsupportedError: The expression uses an unsupported CEL feature.
        """
        expression = request.derived_attributes.get(name)
        if expression is None:
            return attribute_value(device, name)
        derived_attribute = self._selectors.derived_attribute(expression, device)
        return derived_attribute if isinstance(derived_attribute, CelProblem) else typed_value(derived_attribute)

    def equivalence_id(self, device: ParsedDevice) -> int:
        """Return a number that is equal for devices that are interchangeable for these claims.

        Raises:
            UnsupportedError: A selector uses an unsupported CEL feature.
        """
        device_id = self._equivalence_ids.get(device.content_id)
        if device_id is None:
            signature = self._device_signature(device)
            device_id = self._equivalence_ids[device.content_id] = self._interner.intern(signature)
        return device_id

    def _device_signature(self, device: ParsedDevice) -> Hashable:
        selector_input = device.selector_input
        selector_results = tuple(self.selector_result(request, selector_input) for request in self._requests)
        constraint_values = tuple(
            self.constraint_value(request, selector_input, name)
            for request in self._requests
            for name in self._constraint_attributes
        )
        return (device.id_without_attributes, selector_results, constraint_values)
