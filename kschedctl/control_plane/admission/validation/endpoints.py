"""Rules for Endpoints and EndpointSlices, which a release has for a Service without a selector."""

from __future__ import annotations

from kschedctl.control_plane.admission.validation.addresses import PROTOCOLS, validate_endpoint_address
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_unique
from kschedctl.control_plane.admission.validation.placeholders import (
    unless_placeholder,
    validate_choice,
    validate_explicit,
    validate_explicit_choice,
    validate_optional,
)
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_label,
    validate_port_number,
    validate_qualified_name,
)


def validate_endpoints(manifest: Field) -> Problems:
    """Follow `validateEndpointSubsets`."""
    for subset in manifest["subsets"].items:
        addresses = [*subset["addresses"].items, *subset["notReadyAddresses"].items]
        if not addresses:
            yield subset.required("must specify `addresses` or `notReadyAddresses`")
        for address in addresses:
            yield from unless_placeholder(validate_endpoint_address, address["ip"])
            yield from validate_optional(validate_dns_label, address["hostname"])
        for port in subset["ports"].items:
            if len(subset["ports"].items) > 1 and not port["name"].text:
                yield port["name"].required()
            yield from unless_placeholder(validate_port_number, port["port"])
            yield from validate_choice(port["protocol"], *PROTOCOLS)
            yield from _validate_port_names(port)


def validate_endpoint_slice(manifest: Field) -> Problems:
    """Follow `ValidateEndpointSlice`."""
    address_type = manifest["addressType"].text
    yield from validate_choice(manifest["addressType"], "FQDN", "IPv4", "IPv6")
    for endpoint in manifest["endpoints"].items:
        if not endpoint["addresses"].items:
            yield endpoint["addresses"].required("must contain at least 1 address")
        for address in endpoint["addresses"].items if address_type in ("IPv4", "IPv6") else ():
            yield from unless_placeholder(lambda field: _validate_address(field, address_type), address)
        yield from validate_explicit(validate_dns_label, endpoint["hostname"])
    yield from validate_unique(manifest.each("ports[].name"))
    for port in manifest["ports"].items:
        yield from validate_explicit_choice(port["protocol"], *PROTOCOLS)
        yield from _validate_port_names(port)


def _validate_address(address: Field, address_type: str) -> Problems:
    yield from validate_endpoint_address(address)
    if (":" in address.text) != (address_type == "IPv6"):
        yield address.must_be(f"an {address_type} address")


def _validate_port_names(port: Field) -> Problems:
    yield from validate_optional(validate_dns_label, port["name"])
    yield from validate_explicit(validate_qualified_name, port["appProtocol"])
