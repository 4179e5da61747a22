"""Device requests, validated and parsed once per pod."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import count

from msgspec import Struct

from kschedctl.control_plane.scheduler.dra.constraints import new_constraint
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.version_rules import CapacityRejectionMode
from kschedctl.errors import InputError
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.dra import (
    DeviceClass,
    DeviceConstraint,
    DeviceRequest,
    DeviceSelector,
    DeviceSubRequest,
    ExactDeviceRequest,
    ResourceClaim,
)
from kschedctl.objects.meta import RawQuantity
from kschedctl.objects.quantity import QuantityError, parse_quantity

MAX_DEVICES = 32
"""The maximum number of devices per claim."""
MODE_EXACT_COUNT = "ExactCount"
MODE_ALL = "All"

ClassLookup = Callable[[str], DeviceClass | None]


class RequestSelector(Struct, frozen=True):
    """One selector from a DeviceClass or a request."""

    owner: str
    """`class NAME` or `claim NS/NAME`."""
    index: int
    expression: str

    @property
    def source(self) -> str:
        """The prefix for error messages."""
        return f"{self.owner}: selector #{self.index}"

    @property
    def name(self) -> str:
        """The selector's name in reports."""
        return f"selector #{self.index} of {self.owner}"


class ExactRequest(Struct, frozen=True, eq=False):
    """An exact request, or one alternative of a request."""

    serial: int
    """Position among all requests and alternatives of the pod."""
    claim_index: int
    claim_name: str
    request_name: str
    """Name of the request."""
    subrequest_name: str
    """Name of the alternative, empty for an exact request."""
    index: int
    """Position among the alternatives, 0 for an exact request."""
    class_name: str
    all_devices: bool
    count: int
    """The number of devices requested. Ignored if `all_devices` is set."""
    admin_access: bool
    tolerations: tuple[Toleration, ...]
    capacity: Mapping[str, int]
    """Requested amounts in nano units, by capacity name."""
    selectors: tuple[RequestSelector, ...]
    derived_attributes: Mapping[str, str]
    """The expression that computes each derived attribute for use in constraints, by attribute name."""
    problem: str
    """Why the request cannot be handled, or an empty string if it can."""

    @property
    def result_name(self) -> str:
        """The name used in allocation results: `request_name` or `request/subrequest`."""
        return f"{self.request_name}/{self.subrequest_name}" if self.subrequest_name else self.request_name

    @property
    def error_prefix(self) -> str:
        """The prefix for error messages. A subrequest appears without its parent's name."""
        return f"claim {self.claim_name}, request {self.subrequest_name or self.request_name}"


class RequestAlternatives(Struct, frozen=True, eq=False):
    """A request and its alternatives. An exact request is its own only alternative."""

    asks: tuple[ExactRequest, ...]
    problem: str
    """Why the request as a whole cannot be handled, or an empty string if it can."""


class ParsedClaim(Struct, frozen=True, eq=False):
    """A claim to be allocated."""

    claim: ResourceClaim
    requests: tuple[RequestAlternatives, ...]
    constraints: tuple[DeviceConstraint, ...]
    problem: str
    """Why a constraint cannot be handled, or an empty string if all can."""


def compile_claims(
    claims: Sequence[ResourceClaim], find_class: ClassLookup, features: Features
) -> tuple[ParsedClaim, ...]:
    """Parse a pod's unallocated claims. Raise InputError for an invalid quantity."""
    request_serials = count()
    return tuple(
        _compile_claim(claim, _RequestCompiler(claim.full_name, i, find_class, features, request_serials))
        for i, claim in enumerate(claims)
    )


def _compile_claim(claim: ResourceClaim, compiler: _RequestCompiler) -> ParsedClaim:
    constraints = claim.spec.devices.constraints
    features = compiler.features
    unknown_index = next((i for i, spec in enumerate(constraints) if new_constraint(spec, features) is None), None)
    problem = ""
    if unknown_index is not None:
        error_text = "empty constraint (unsupported constraint type?)"
        problem = f"claim {claim.full_name}, constraint #{unknown_index}: {error_text}"
    distinct_index = next((i for i, spec in enumerate(constraints) if spec.distinct_attribute is not None), None)
    if distinct_index is not None and features.allocator_rules.strict_constraints and not features.consumable_capacity:
        error_text = "has distinctAttribute, but the DRAConsumableCapacity feature is disabled"
        problem = f"claim {claim.full_name}, constraint #{distinct_index}: {error_text}"
    requests = tuple(compiler.compile_request(request) for request in claim.spec.devices.requests)
    return ParsedClaim(claim, requests, constraints, problem)


class _RequestCompiler(Struct, frozen=True):
    claim_name: str
    index: int
    find_class: ClassLookup
    features: Features
    serials: Iterator[int]

    def compile_request(self, request: DeviceRequest) -> RequestAlternatives:
        exact_request = request.exactly or ExactDeviceRequest()
        specs: Sequence[ExactDeviceRequest | DeviceSubRequest] = request.first_available or (exact_request,)
        alternatives = tuple(self._compile_exact(request.name, spec, i) for i, spec in enumerate(specs))
        return RequestAlternatives(alternatives, self._request_problem(request))

    def _request_problem(self, request: DeviceRequest) -> str:
        error_prefix = f"claim {self.claim_name}, request {request.name}"
        if request.first_available and not self.features.prioritized_list:
            return f"{error_prefix}: has subrequests, but the DRAPrioritizedList feature is disabled"
        rejection_mode = self.features.allocator_rules.capacity_rejection_mode
        if self.features.consumable_capacity or rejection_mode is CapacityRejectionMode.IGNORED:
            return ""
        error_text = "has capacity requests, but the DRAConsumableCapacity feature is disabled"
        if request.exactly is not None and request.exactly.capacity is not None:
            return f"{error_prefix}: {error_text}"
        subrequest = next((spec for spec in request.first_available if spec.capacity is not None), None)
        if subrequest is None:
            return ""
        if rejection_mode is CapacityRejectionMode.BY_REQUEST:
            return f"{error_prefix}: {error_text}"
        return f"claim {self.claim_name}, subrequest {subrequest.name}: {error_text}"

    def _compile_exact(self, request: str, spec: ExactDeviceRequest | DeviceSubRequest, index: int) -> ExactRequest:
        subrequest = spec.name if isinstance(spec, DeviceSubRequest) else ""
        admin_access = spec.admin_access if isinstance(spec, ExactDeviceRequest) else None
        device_class = self.find_class(spec.device_class_name)
        capacity = spec.capacity.requests if spec.capacity is not None else {}
        derived_attributes = spec.derived_attributes if self.features.derived_attributes else ()
        error_prefix = f"claim {self.claim_name}, request {subrequest or request}"
        problem = self._validation_error(spec, admin_access, device_class)
        return ExactRequest(
            serial=next(self.serials),
            claim_index=self.index,
            claim_name=self.claim_name,
            request_name=request,
            subrequest_name=subrequest,
            index=index,
            class_name=spec.device_class_name,
            all_devices=spec.allocation_mode == MODE_ALL,
            count=spec.count or 1,
            admin_access=admin_access is True,
            tolerations=spec.tolerations,
            capacity=self._parse_capacity(capacity),
            selectors=self._collect_selectors(spec.selectors, device_class),
            derived_attributes={attribute.name: attribute.expression for attribute in derived_attributes},
            problem=f"{error_prefix}{problem}" if problem else "",
        )

    def _parse_capacity(self, requests: Mapping[str, RawQuantity]) -> Mapping[str, int]:
        try:
            return {name: parse_quantity(amount).nano for name, amount in requests.items()}
        except QuantityError as error:
            raise InputError(f"ResourceClaim {self.claim_name}: {error}") from error

    def _validation_error(
        self, spec: ExactDeviceRequest | DeviceSubRequest, admin_access: bool | None, device_class: DeviceClass | None
    ) -> str:
        has_derived_attributes = self.features.rules.alpha_fields_exist and bool(spec.derived_attributes)
        if has_derived_attributes and not self.features.derived_attributes:
            return ": cannot handle request with derived attributes, the feature is disabled"
        empty_index = next((i for i, selector in enumerate(spec.selectors) if selector.cel is None), None)
        if empty_index is not None:
            return f", selector #{empty_index}: CEL expression empty (unsupported selector type?)"
        if admin_access is not None and not self.features.admin_access:
            return ": admin access is requested, but the feature is disabled"
        if not spec.device_class_name:
            return ": missing device class name (unsupported request type?)"
        if device_class is None:
            not_found_text = f'deviceclass.resource.k8s.io "{spec.device_class_name}" not found'
            return f": could not retrieve device class {spec.device_class_name}: {not_found_text}"
        if spec.allocation_mode not in ("", MODE_EXACT_COUNT, MODE_ALL):
            return f": unsupported count mode {spec.allocation_mode}"
        return ""

    def _collect_selectors(
        self, request_selectors: tuple[DeviceSelector, ...], device_class: DeviceClass | None
    ) -> tuple[RequestSelector, ...]:
        selector_sources = [(f"claim {self.claim_name}", request_selectors)]
        if device_class is not None:
            selector_sources.insert(0, (f"class {device_class.name}", device_class.spec.selectors))
        return tuple(
            RequestSelector(owner, i, selector.cel.expression if selector.cel else "")
            for owner, selectors in selector_sources
            for i, selector in enumerate(selectors)
        )
