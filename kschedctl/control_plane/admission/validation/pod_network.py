"""Rules for a pod's DNS configuration and hostnames."""

from __future__ import annotations

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_search,
    validate_dns_subdomain,
    validate_ip_address,
)

_MAX_NAMESERVERS = 3
_MAX_SEARCHES = 32
_MAX_SEARCH_LIST = 2048
_MAX_HOSTNAME = 64


def validate_dns_config(dns_config: Field, dns_policy: str, gates: AdmissionGates) -> Problems:
    """Validate `dnsConfig`, which `dnsPolicy: None` requires."""
    nameservers = dns_config["nameservers"]
    search_domains = dns_config["searches"]
    if dns_policy == "None":
        if not dns_config.is_set:
            yield dns_config.required("must provide `dnsConfig` when `dnsPolicy` is None")
            return
        if not nameservers.items:
            yield nameservers.required("must provide at least one DNS nameserver when `dnsPolicy` is None")
            return
    if len(nameservers.items) > _MAX_NAMESERVERS:
        yield nameservers.invalid(f"must not have more than {_MAX_NAMESERVERS} nameservers")
    for server in nameservers.items:
        yield from validate_ip_address(server, strict=gates.strict_addresses)
    if len(search_domains.items) > _MAX_SEARCHES:
        yield search_domains.invalid(f"must not have more than {_MAX_SEARCHES} search paths")
    if len(" ".join(search_domains.strings).encode()) > _MAX_SEARCH_LIST:
        yield search_domains.invalid(
            f"must not have more than {_MAX_SEARCH_LIST} characters (including spaces) in the search list"
        )
    for search_domain in search_domains.items:
        yield from validate_dns_search(search_domain)
    for dns_option in dns_config["options"].items:
        if not dns_option["name"].text:
            yield dns_option.required("must not be empty")


def validate_host_aliases(host_aliases: Field, gates: AdmissionGates) -> Problems:
    """Validate the entries of the pod's hosts file."""
    for host_alias in host_aliases.items:
        yield from validate_ip_address(host_alias["ip"], strict=gates.strict_addresses)
        for name in host_alias["hostnames"].items:
            yield from validate_dns_subdomain(name)


def validate_hostname_override(spec: Field) -> Problems:
    """Validate `spec.hostnameOverride`."""
    hostname_override = spec["hostnameOverride"]
    if not hostname_override.is_set:
        return
    for name in ("setHostnameAsFQDN", "hostNetwork"):
        if spec[name].is_true:
            yield hostname_override.must_be_unset(f"may not be specified when {name} is true")
    if len(hostname_override.text.encode()) > _MAX_HOSTNAME:
        yield hostname_override.too_long(_MAX_HOSTNAME)
    yield from validate_dns_subdomain(hostname_override)
