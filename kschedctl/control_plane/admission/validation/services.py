"""Rules for Services, after `validateService` in pkg/apis/core/validation."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.addresses import PROTOCOLS, validate_cidr, validate_endpoint_address
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_in_range, validate_unique
from kschedctl.control_plane.admission.validation.placeholders import (
    unless_placeholder,
    validate_choice,
    validate_explicit,
    validate_explicit_choice,
    validate_optional,
)
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_label,
    validate_dns_subdomain,
    validate_ip_address,
    validate_port_num_or_name,
    validate_port_number,
    validate_qualified_name,
)
from kschedctl.sources.parsing.placeholder_text import is_placeholder

_TYPES: Final = ("ClusterIP", "ExternalName", "LoadBalancer", "NodePort")
_SOURCE_RANGES: Final = "service.beta.kubernetes.io/load-balancer-source-ranges"
_MAX_AFFINITY_SECONDS: Final = 86_400
_ONLY_FOR_LOAD_BALANCERS: Final = "may only be used when `type` is 'LoadBalancer'"


def validate_service(manifest: Field) -> Problems:
    """Validate the fields of a Service, each on its own."""
    spec = manifest["spec"]
    yield from validate_choice(spec["type"], *_TYPES)
    yield from _validate_ports(spec["ports"])
    yield from validate_choice(spec["sessionAffinity"], "ClientIP", "None")
    if spec["type"].text != "ExternalName":
        yield from validate_choice(spec["externalTrafficPolicy"], "Cluster", "Local")
        yield from validate_explicit_choice(spec["internalTrafficPolicy"], "Cluster", "Local")
    yield from validate_explicit_choice(spec["trafficDistribution"], "PreferClose", "PreferSameNode", "PreferSameZone")
    yield from validate_explicit_choice(spec["ipFamilyPolicy"], "PreferDualStack", "RequireDualStack", "SingleStack")
    yield from validate_unique(spec["ipFamilies"].items)
    for family in spec["ipFamilies"].items:
        yield from validate_explicit_choice(family, "IPv4", "IPv6")
    yield from validate_explicit(validate_qualified_name, spec["loadBalancerClass"])
    yield from validate_optional(validate_port_number, spec["healthCheckNodePort"])
    if spec["sessionAffinity"].text == "ClientIP":
        timeout = spec.at("sessionAffinityConfig.clientIP.timeoutSeconds")
        yield from unless_placeholder(lambda field: validate_in_range(field, 1, _MAX_AFFINITY_SECONDS), timeout)
    yield from _validate_cluster_addresses(spec)
    for address in spec["externalIPs"].items:
        yield from unless_placeholder(validate_endpoint_address, address)
    for source_range in spec["loadBalancerSourceRanges"].items:
        yield from unless_placeholder(validate_cidr, source_range.with_value(source_range.text.strip()))
    yield from _validate_address(spec)


def _validate_cluster_addresses(spec: Field) -> Problems:
    first, addresses = spec["clusterIP"], spec["clusterIPs"]
    for address in (first, *addresses.items):
        if address.text != "None":
            yield from validate_optional(partial(validate_ip_address, strict=False), address)
    yield from validate_unique(addresses.items)
    listed = addresses.strings[0] if addresses.items else first.text
    if first.text not in ("", listed) and not is_placeholder(f"{first.text} {listed}"):
        yield addresses.invalid("first value must match `clusterIP`")


def _validate_ports(ports: Field) -> Problems:
    names = set[str]()
    seen = set[tuple[str, object, str]]()
    for port in ports.items:
        name = port["name"]
        if name.text in names:
            yield name.duplicate()
        elif name.text:
            names.add(name.text)
            yield from unless_placeholder(validate_dns_label, name)
        elif len(ports.items) > 1:
            yield replace(name.required(), correction="Give each port of the Service a name")
        yield from unless_placeholder(validate_port_number, port["port"])
        yield from validate_choice(port["protocol"], *PROTOCOLS)
        yield from validate_optional(validate_port_num_or_name, port["targetPort"])
        yield from validate_explicit(validate_qualified_name, port["appProtocol"])
        yield from validate_optional(validate_port_number, port["nodePort"])
        for field_name in ("port", "nodePort"):
            number = port[field_name]
            identity = (field_name, number.number, port["protocol"].text or "TCP")
            if number.number and identity in seen:
                correction = f"Give each port of the Service its own {field_name} or protocol"
                yield FieldProblem(number.path, f"Duplicate value: {number.number}", correction=correction)
            seen.add(identity)


def _validate_address(spec: Field) -> Problems:
    service_type = spec["type"].text
    if service_type == "ExternalName":
        if not (name := spec["externalName"].text.removesuffix(".")):
            yield spec["externalName"].required()
        yield from validate_optional(validate_dns_subdomain, spec["externalName"].with_value(name))
    elif spec["clusterIP"].text == "None" and service_type in ("LoadBalancer", "NodePort"):
        yield spec["clusterIP"].invalid(f"may not be set to 'None' for {service_type} services")


def missing_port_problems(manifest: Field) -> Problems:
    """Report a Service that needs ports."""
    spec = manifest["spec"]
    needs_ports = spec["type"].text != "ExternalName" and spec["clusterIP"].text != "None"
    is_final = not is_placeholder(f"{spec['type'].text} {spec['clusterIP'].text}")
    if needs_ports and is_final and not spec["ports"].items:
        yield replace(spec["ports"].required(), correction="Give the Service a port, or set clusterIP to None")


def new_service_problems(manifest: Field) -> Problems:
    """Report what only an update of a Service may have, because the API server then drops or completes it."""
    spec = manifest["spec"]
    port = spec["healthCheckNodePort"]
    settings = f"{spec['type'].text} {spec['externalTrafficPolicy'].text}"
    if port.number and settings != "LoadBalancer Local" and not is_placeholder(settings):
        yield port.invalid("may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'")
    if spec["clusterIPs"].items and not spec["clusterIP"].text:
        yield spec["clusterIPs"].invalid("must be empty when `clusterIP` is not specified")


def service_type_problems(manifest: Field) -> Problems:
    """Report the fields that do not suit the type. An update that changes the type may keep them once."""
    spec = manifest["spec"]
    service_type = spec["type"].text or "ClusterIP"
    if service_type not in _TYPES or service_type == "LoadBalancer":
        return
    source_ranges = manifest.at("metadata.annotations").entries.get(_SOURCE_RANGES)
    for field in (spec["loadBalancerSourceRanges"], spec["loadBalancerClass"], source_ranges):
        if field and field.value:
            yield field.must_be_unset(_ONLY_FOR_LOAD_BALANCERS)
    if spec["allocateLoadBalancerNodePorts"].is_set:
        yield spec["allocateLoadBalancerNodePorts"].must_be_unset(_ONLY_FOR_LOAD_BALANCERS)
    if service_type != "ClusterIP":
        return
    for port in node_ports(manifest):
        yield port.must_be_unset("may not be used when `type` is 'ClusterIP'")
    policy = spec["externalTrafficPolicy"]
    if policy.text and not (spec["externalIPs"].items or is_placeholder(policy.text)):
        removal = policy.removal()
        problem = policy.invalid("may only be set for externally-accessible services")
        yield replace(problem, correction=removal.instruction, edits=(removal,))


def node_ports(manifest: Field) -> Iterator[Field]:
    """Yield the node ports that a Service asks for, or has."""
    return (port["nodePort"] for port in manifest.at("spec.ports").items if port["nodePort"].number)
