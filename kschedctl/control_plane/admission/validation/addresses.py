"""Rules that Services, their endpoints and network policies share: addresses, networks and protocols."""

from __future__ import annotations

from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.syntax import validate_ip_address

PROTOCOLS: Final = ("SCTP", "TCP", "UDP")


def parse_cidr(text: str) -> IPv4Network | IPv6Network | None:
    """Return a network, or None if the text is none. Like the API server before 1.36, allow leading zeros."""
    address, _, length = text.partition("/")
    if ":" not in address:
        address = ".".join(octet.lstrip("0") or octet[-1:] for octet in address.split("."))
    try:
        return ip_network(f"{address}/{int(length)}", strict=False)
    except ValueError:
        return None


def validate_cidr(field: Field) -> Problems:
    """Validate an address with a prefix length."""
    if parse_cidr(field.text) is None:
        yield field.invalid("must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)")


def validate_endpoint_address(field: Field) -> Problems:
    """Validate an address to which a Service sends traffic, or on which it takes it."""
    yield from validate_ip_address(field, strict=False)
    if (host := parse_cidr(f"{field.text}/{128 if ':' in field.text else 32}")) is None:
        return
    if host.is_unspecified:
        yield field.invalid(f"may not be unspecified ({field.text})")
    elif host.is_loopback:
        yield field.invalid("may not be in the loopback range (127.0.0.0/8, ::1/128)")
    elif host.is_link_local:
        yield field.invalid("may not be in the link-local range (169.254.0.0/16, fe80::/10)")
