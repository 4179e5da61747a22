"""Syntax checks shared by pod fields: ports, paths, addresses, variable names, config keys and signer names."""

from __future__ import annotations

import re
from ipaddress import AddressValueError, IPv4Address, IPv6Address

from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_in_range
from kschedctl.objects.name_validation import (
    byte_length,
    dns_label_problems,
    dns_subdomain_problems,
    label_key_problems,
    too_long_message,
)

MAX_ID = 2**31 - 1
"""The highest valid user or group ID."""

_UNDERSCORED_LABEL = "_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_UNDERSCORE_SUBDOMAIN = rf"{_UNDERSCORED_LABEL}(\.{_UNDERSCORED_LABEL})*"
_FILE_MODE_MESSAGE = "must be a number between 0 and 0777 (octal), both inclusive"
_NOT_AN_ADDRESS = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"


def validate_dns_label(field: Field) -> Problems:
    """Validate an RFC 1123 label."""
    yield from field.invalid_each(dns_label_problems(field.text))


def validate_dns_subdomain(field: Field) -> Problems:
    """Validate an RFC 1123 subdomain, which is what names of most objects are."""
    yield from field.invalid_each(dns_subdomain_problems(field.text))


def validate_dns_1035_label(field: Field) -> Problems:
    """Validate a label that starts with a letter."""
    if dns_label_problems(field.text) or not field.text[0].isalpha():
        yield field.invalid_value(
            field.text,
            "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic "
            "character, and end with an alphanumeric character",
        )


def validate_kind_name(field: Field) -> Problems:
    """Validate the name of a kind, which may have capitals."""
    return validate_dns_1035_label(field.with_value(field.text.lower()))


def validate_driver_name(field: Field) -> Problems:
    """Validate the name of a CSI or DRA driver, which may have capitals."""
    if byte_length(field.text) > 63:
        yield field.too_long(63)
    yield from field.invalid_each(dns_subdomain_problems(field.text.lower()))


def validate_qualified_name(field: Field) -> Problems:
    """Validate a name with an optional domain before it, such as `example.com/fast`."""
    yield from field.invalid_each(label_key_problems(field.text))


def validate_path_segment(field: Field) -> Problems:
    """Validate a name that only has to be one segment of a URL."""
    if "/" in field.text:
        yield field.invalid("may not contain '/'")


def mask_trailing_dash(name_prefix: str) -> str:
    """Mask a name prefix's trailing dash, which is valid because a suffix will follow it."""
    return f"{name_prefix[:-2]}a" if len(name_prefix) > 1 and name_prefix.endswith("-") else name_prefix


def validate_dns_search(field: Field) -> Problems:
    """Validate a domain of a search list: a subdomain with underscores, or `.` alone."""
    if field.text == ".":
        return
    name = field.text.removesuffix(".")
    name_field = Field(field.path, name)
    if byte_length(name) > 253:
        yield name_field.invalid(too_long_message(253))
    if not re.fullmatch(_UNDERSCORE_SUBDOMAIN, name):
        yield name_field.invalid(
            "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' or '.', "
            "and must start and end with an alphanumeric character (e.g. 'example.com', regex used for "
            f"validation is '{_UNDERSCORE_SUBDOMAIN}')"
        )


def validate_port_number(field: Field) -> Problems:
    """Validate a port by number."""
    yield from validate_in_range(Field(field.path, field.number), 1, 65535)


def validate_port_num_or_name(field: Field) -> Problems:
    """Validate a port by number or by name."""
    if isinstance(field.value, str):
        yield from field.invalid_each(port_name_problems(field.value))
    else:
        yield from validate_port_number(field)


def port_name_problems(name: str) -> list[str]:
    """Return the API server's errors for a port name."""
    problems = [too_long_message(15)] if byte_length(name) > 15 else []
    if not re.fullmatch("[-a-z0-9]+", name):
        problems.append("must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)")
    if not re.search("[a-z]", name):
        problems.append("must contain at least one letter (a-z)")
    if "--" in name:
        problems.append("must not contain consecutive hyphens")
    if name.startswith("-") or name.endswith("-"):
        problems.append("must not begin or end with a hyphen")
    return problems


def validate_env_var_name(field: Field) -> Problems:
    """Validate the name of an environment variable."""
    if not (name := field.text):
        yield field.invalid_value("", "environment variable name must be non-empty")
    if "=" in name or not (name.isascii() and name.isprintable()):
        yield field.invalid(
            "a valid environment variable name must consist only of printable ASCII characters other than '='"
        )


def validate_config_map_key(field: Field) -> Problems:
    """Validate a key of a ConfigMap or a Secret."""
    key = field.text
    if byte_length(key) > 253:
        yield field.invalid(too_long_message(253))
    if not re.fullmatch(r"[-._a-zA-Z0-9]+", key):
        yield field.invalid(
            "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or "
            "'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')"
        )
    if key in (".", ".."):
        yield field.invalid(f"must not be '{key}'")
    elif key.startswith(".."):
        yield field.invalid("must not start with '..'")


def validate_header_name(field: Field, name: str) -> Problems:
    """Validate an HTTP header name. Errors use the path of the header list."""
    if not re.fullmatch("[-A-Za-z0-9]+", name):
        yield field.invalid_value(
            name,
            "a valid HTTP header must consist of alphanumeric characters or '-' (e.g. 'X-Header-Name', regex used "
            "for validation is '[-A-Za-z0-9]+')",
        )


def validate_path_no_backsteps(field: Field) -> Problems:
    """Validate a path without `..`."""
    if ".." in field.text.split("/"):
        yield field.invalid("must not contain '..'")


def validate_local_descending_path(field: Field) -> Problems:
    """Validate a relative path that stays below where it starts."""
    if field.text.startswith("/"):
        yield field.invalid("must be a relative path")
    yield from validate_path_no_backsteps(field)


def validate_local_non_reserved_path(field: Field) -> Problems:
    """Validate a relative path that must not start with `..`, a prefix that the kubelet reserves."""
    yield from validate_local_descending_path(field)
    if field.text.startswith("..") and not field.text.startswith("../"):
        yield field.invalid("must not start with '..'")


def validate_file_mode(field: Field) -> Problems:
    """Validate the permission bits of a file."""
    if field.is_set and not 0 <= field.number <= 0o777:
        yield field.invalid(_FILE_MODE_MESSAGE)


def validate_ip_address(field: Field, *, strict: bool) -> Problems:
    """Validate an IP address. `strict` rejects leading zeros and IPv4-mapped IPv6 addresses."""
    if ":" in field.text:
        try:
            # Python accepts a zone suffix, but the API server does not.
            address = IPv6Address(field.text.replace("%", "."))
        except AddressValueError:
            yield field.invalid_value(field.text, _NOT_AN_ADDRESS)
            return
        if strict and address.ipv4_mapped is not None:
            yield field.invalid("must not be an IPv4-mapped IPv6 address")
        return
    octets = field.text.split(".")
    try:
        IPv4Address(".".join(octet.lstrip("0") or octet[-1:] for octet in octets))
    except AddressValueError:
        yield field.invalid_value(field.text, _NOT_AN_ADDRESS)
        return
    if strict and any(len(octet) > 1 and octet.startswith("0") for octet in octets):
        yield field.invalid("must not have leading 0s")


def validate_signer_name(field: Field) -> Problems:
    """Validate the name of a signer: a domain and a path."""
    name = field.text
    if not name:
        yield field.required()
        return
    name_segments = name.split("/")
    if len(name_segments) != 2:
        yield field.invalid("must be a fully qualified domain and path of the form 'example.com/signer-name'")
        return
    domain, path = name_segments
    if byte_length(domain) > 253:
        yield field.too_long(253)
    labels = domain.split(".")
    for label in labels:
        if problems := dns_label_problems(label):
            for problem in problems:
                yield field.invalid_value(domain, f'validating label "{label}": {problem}')
            break
    if len(labels) < 2:
        yield field.invalid_value(domain, "should be a domain with at least two segments separated by dots")
    for label in path.split("."):
        if problems := dns_subdomain_problems(label):
            for problem in problems:
                yield field.invalid_value(path, f'validating label "{label}": {problem}')
            break
    if byte_length(name) > 253 + 1 + 253 + 1 + 63:
        yield field.too_long(253 + 1 + 253 + 1 + 63)


def bundle_name_problems(name: str) -> tuple[str, ...]:
    """Return the errors for a ClusterTrustBundle name, which may have a signer prefix."""
    signer_prefix, colon, name_suffix = name.rpartition(":")
    if colon and not signer_prefix:
        return ('ClusterTrustBundle without signer name must not have ":" in its name',)
    return dns_subdomain_problems(name_suffix)
