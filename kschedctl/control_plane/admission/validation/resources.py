"""Rules for requests and limits, of containers and of the pod."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.rejection import FieldEdit
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.labels import label_key_errors
from kschedctl.control_plane.admission.validation.syntax import validate_dns_label
from kschedctl.objects.name_validation import label_key_problems
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import (
    CPU,
    EPHEMERAL_STORAGE,
    HUGEPAGES_PREFIX,
    MEMORY,
    container_limits,
    container_requests,
    container_totals,
    is_extended_resource,
    is_pod_level_resource,
    parse_quantities,
)
from kschedctl.objects.quantity import ZERO, Quantity, QuantityError, parse_quantity

MIN_MEMORY_LIMIT: Final = parse_quantity("1Mi")
"""A container runtime needs more than this to start any process."""
_POD_LEVEL_NAMES = (CPU, HUGEPAGES_PREFIX, MEMORY)
_OBJECT_COUNT_RESOURCES = frozenset(
    (
        "pods",
        "services",
        "secrets",
        "configmaps",
        "resourcequotas",
        "persistentvolumeclaims",
        "replicationcontrollers",
        "services.nodeports",
        "services.loadbalancers",
    )
)
"""Names of the object count quota resources."""
_QUOTA_NAMES = _OBJECT_COUNT_RESOURCES | {
    "storage",
    *(f"requests.{resource_name}" for resource_name in (CPU, MEMORY, EPHEMERAL_STORAGE, "storage")),
    *(f"limits.{resource_name}" for resource_name in (CPU, MEMORY, EPHEMERAL_STORAGE)),
}
"""Standard resource names that containers cannot request."""


NameRule = Callable[[Field, AdmissionGates], Problems]


def validate_container_resources(resources: Field, pod_claims: Collection[str], gates: AdmissionGates) -> Problems:
    """Validate the requests, limits and claims of a container; `pod_claims` are the names in `spec.resourceClaims`."""
    yield from _validate_requirements(resources, validate_container_resource_name, gates)
    yield from _validate_claims(resources["claims"], pod_claims)


def validate_overhead(overhead: Field, gates: AdmissionGates) -> Problems:
    """Validate `spec.overhead`, which the API server checks and reports as limits."""
    limits = Field(overhead.path, {"limits": overhead.value})
    yield from _validate_requirements(limits, validate_container_resource_name, gates)


def validate_pod_resources(
    resources: Field, spec: PodSpec, pod_claims: Collection[str], gates: AdmissionGates
) -> Problems:
    """Validate pod-level requests and limits, and compare them with those of the containers."""
    if resources["claims"].items:
        yield resources["claims"].must_be_unset("claims may not be set for Resources at pod-level")
    yield from _validate_requirements(resources, _validate_pod_level_name, gates)
    yield from _validate_claims(resources["claims"], pod_claims)
    yield from _validate_aggregates(resources, spec)
    if gates.init_container_limits:
        yield from _validate_init_limits(resources, spec)


def _validate_init_limits(resources: Field, spec: PodSpec) -> Problems:
    limits = resources["limits"].entries
    containers = Field(resources.path.removesuffix("resources") + "initContainers", None)
    for i, container in enumerate(spec.init_containers):
        for name, limit in sorted(parse_quantities(container.resources.limits).items()):
            if name in limits and limit > limits[name].quantity:
                bound = f"less than or equal to pod limits of {limits[name].quantity}"
                error_field = containers.at_index(i)["resources"]["limits"].at_key(name)
                yield error_field.with_value(str(limit)).must_be(bound)


def _validate_aggregates(resources: Field, spec: PodSpec) -> Problems:
    requests = resources["requests"].entries
    limits = resources["limits"].entries
    container_sums = container_totals(spec, container_requests)
    for name, container_total in sorted(container_sums.items()):
        if name in requests and requests[name].quantity < container_total:
            bound = f"greater than or equal to aggregate container requests of {container_total}"
            yield _as_quantity(requests[name]).must_be(bound)
    container_sums = container_totals(spec, container_limits)
    for name, container_total in sorted(container_sums.items()):
        if name in limits and _is_hugepages(name) and limits[name].quantity < container_total:
            bound = f"greater than or equal to aggregate container limits of {container_total}"
            yield _as_quantity(limits[name]).must_be(bound)
    for i, container in enumerate(spec.containers):
        for name, limit in sorted(parse_quantities(container.resources.limits).items()):
            if name in limits and limit > limits[name].quantity:
                # The API server reports this path under the pod's resources, although no such field exists.
                error_field = resources["containers"].at_index(i).at_key(name)["limits"]
                bound = f"less than or equal to pod limits of {limits[name].quantity}"
                yield error_field.with_value(str(limit)).must_be(bound)


def _validate_requirements(resources: Field, name_rule: NameRule, gates: AdmissionGates) -> Problems:
    limits = resources["limits"].entries
    requests = resources["requests"].entries
    for name, limit in limits.items():
        yield from _validate_entry(name, limit, name_rule, gates)
    for name, request in requests.items():
        yield from _validate_entry(name, request, name_rule, gates)
        yield from _validate_request(resources, name, request.quantity, limits.get(name))
    resource_names = limits.keys() | requests.keys()
    if any(map(_is_hugepages, resource_names)) and not resource_names & {CPU, MEMORY}:
        yield resources.forbidden("HugePages require cpu or memory")


def _validate_entry(name: str, field: Field, name_rule: NameRule, gates: AdmissionGates) -> Problems:
    yield from name_rule(Field(field.path, name), gates)
    yield from _validate_amount(name, field, gates)
    if _is_hugepages(name) and not _is_whole_pages(name, field.quantity):
        yield _as_quantity(field).invalid(f"{field.quantity} is not positive integer multiple of {name}")


def validate_quota_entry(name: str, field: Field, gates: AdmissionGates) -> Problems:
    """Validate one limit of a ResourceQuota."""
    yield from validate_resource_name(field.with_value(name), gates)
    if name == "storage":
        yield field.with_value(name).must_be("a standard resource for quota")
    yield from _validate_amount(name, field, gates)


def _validate_amount(name: str, field: Field, gates: AdmissionGates) -> Problems:
    quantity = field.quantity
    if quantity < ZERO:
        yield _as_quantity(field).must_be("greater than or equal to 0")
    must_be_integer = name in _OBJECT_COUNT_RESOURCES or is_extended_resource(name)
    if must_be_integer and not _is_integer(quantity, gates):
        yield _as_quantity(field).invalid("must be an integer")


def _validate_request(resources: Field, name: str, request: Quantity, limit: Field | None) -> Problems:
    """Compare a request with its limit. Resources that cannot be overcommitted need an equal limit."""
    if limit is None:
        if not can_overcommit(name):
            yield resources["limits"].required("Limit must be set for non overcommitable resources")
    elif request != limit.quantity and not can_overcommit(name):
        error_detail = f"must be equal to {name} limit of {limit.quantity}"
        yield replace(resources["requests"].invalid_value(str(request), error_detail), resource=name)
    elif request > limit.quantity:
        bound = f"less than or equal to {name} limit of {limit.quantity}"
        request_path = resources["requests"].at_key(name).path
        edits = (
            FieldEdit(f"Raise the {name} limit to {request}", limit.path, str(request)),
            FieldEdit(f"Lower the {name} request to {limit.quantity}", request_path, str(limit.quantity)),
        )
        has_wrong_unit = name == MEMORY and limit.quantity < MIN_MEMORY_LIMIT  # Neither edit is then the one meant.
        problem = resources["requests"].with_value(str(request)).must_be(bound)
        yield replace(problem, resource=name, edits=() if has_wrong_unit else edits)


def validate_container_resource_name(field: Field, gates: AdmissionGates) -> Problems:
    """Validate the name of a resource that a container can request."""
    name = field.text
    yield from validate_resource_name(field, gates)
    if "/" not in name:
        if name not in (CPU, MEMORY, EPHEMERAL_STORAGE) and not _is_hugepages(name):
            yield field.invalid("must be a standard resource for containers")
    elif not _is_native(name) and not is_extended_resource(name):
        yield field.invalid("doesn't follow extended resource name standard")


def _validate_pod_level_name(field: Field, gates: AdmissionGates) -> Problems:
    problems = list(validate_resource_name(field, gates))
    yield from problems
    if not problems and not is_pod_level_resource(field.text):
        yield replace(field.unsupported(_POD_LEVEL_NAMES), edits=())  # the key is wrong, and not its value


def validate_resource_name(field: Field, gates: AdmissionGates) -> Problems:
    """Validate the name of any resource."""
    name = field.text
    yield from label_key_errors(field, gates)
    if label_key_problems(name) or "/" in name:
        return
    if name in (CPU, MEMORY, EPHEMERAL_STORAGE) or name in _QUOTA_NAMES:
        return
    if not _is_hugepages(name.removeprefix("requests.")):
        yield field.invalid("must be a standard resource type or fully qualified")


def _validate_claims(claims: Field, pod_claims: Collection[str]) -> Problems:
    """Validate `resources.claims`. It may list a whole claim or each of its requests, but only once."""
    seen_claim_keys: set[str] = set()
    for claim in claims.items:
        claim_name = claim["name"].text
        request = claim["request"]
        if not claim_name:
            yield claim.required()
            continue
        if claim_name in seen_claim_keys:
            yield claim.duplicate(claim_name)
        elif request.text:
            yield from validate_dns_label(request)
            claim_request_key = f"{claim_name}/{request.text}"
            if claim_request_key in seen_claim_keys:
                yield claim.duplicate(claim_request_key)
            seen_claim_keys.add(claim_request_key)
        else:
            yield from (claim.duplicate(claim_name) for key in seen_claim_keys if key.startswith(f"{claim_name}/"))
            seen_claim_keys.add(claim_name)
        if claim_name not in pod_claims:
            suffix = f": {', '.join(sorted(pod_claims))}" if pod_claims else " which is empty"
            error_detail = f"must be one of the names in pod.spec.resourceClaims{suffix}"
            yield Field(claim.path, claim_name).not_found(error_detail)


def _as_quantity(field: Field) -> Field:
    """Return a field whose errors print its quantity in canonical form."""
    return field.with_value(str(field.quantity))


def _is_integer(quantity: Quantity, gates: AdmissionGates) -> bool:
    if gates.facts.integers_are_exact:
        return quantity.rounded_up_to_milli().nano % 10**9 == 0
    return quantity.milli_value() % 1000 == 0


def can_overcommit(name: str) -> bool:
    """Return whether the request for a resource may be below its limit."""
    return _is_native(name) and not _is_hugepages(name)


def _is_native(name: str) -> bool:
    return "/" not in name or "kubernetes.io/" in name


def _is_hugepages(name: str) -> bool:
    return name.startswith(HUGEPAGES_PREFIX)


def _is_whole_pages(name: str, quantity: Quantity) -> bool:
    try:
        page_size = parse_quantity(name.removeprefix(HUGEPAGES_PREFIX))
    except QuantityError:
        return False
    return page_size.value() > 0 and page_size.milli_value() % 1000 == 0 and quantity.value() % page_size.value() == 0
