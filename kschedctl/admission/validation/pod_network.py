"""Rules for a pod's DNS configuration and hostnames."""

from __future__ import annotations

from kschedctl.admission.feature_gates import AdmissionGates
from kschedctl.admission.validation.field import Field, Problems
from kschedctl.admission.validation.syntax import (
    validate_dns_search,
    validate_dns_subdomain,
    validate_ip_address,
)

_MAX_NAMESERVERS = 3
_MAX_SEARCHES = 32
_MAX_SEARCH_LIST = 2048
_MAX_HOSTNAME = 64


def validate_dns_config(config: Field, policy: str, gates: AdmissionGates) -> Problems:
    """Validate `dnsConfig`, which `dnsPolicy: None` requires."""
    servers, searches = config["nameservers"], config["searches"]
    if policy == "None":
        if not config.is_set:
            yield config.required("must provide `dnsConfig` when `dnsPolicy` is None")
            return
        if not servers.items:
            yield servers.required("must provide at least one DNS nameserver when `dnsPolicy` is None")
            return
    if len(servers.items) > _MAX_NAMESERVERS:
        yield servers.invalid(f"must not have more than {_MAX_NAMESERVERS} nameservers")
    for server in servers.items:
        yield from validate_ip_address(server, strict=gates.strict_addresses)
    if len(searches.items) > _MAX_SEARCHES:
        yield searches.invalid(f"must not have more than {_MAX_SEARCHES} search paths")
    if len(" ".join(searches.strings).encode()) > _MAX_SEARCH_LIST:
        yield searches.invalid(
            f"must not have more than {_MAX_SEARCH_LIST} characters (including spaces) in the search list"
        )
    for search in searches.items:
        yield from validate_dns_search(search)
    for option in config["options"].items:
        if not option["name"].text:
            yield option.required("must not be empty")


def validate_host_aliases(aliases: Field, gates: AdmissionGates) -> Problems:
    """Validate the entries of the pod's hosts file."""
    for alias in aliases.items:
        yield from validate_ip_address(alias["ip"], strict=gates.strict_addresses)
        for name in alias["hostnames"].items:
            yield from validate_dns_subdomain(name)


def validate_hostname_override(spec: Field) -> Problems:
    """Validate `spec.hostnameOverride`."""
    override = spec["hostnameOverride"]
    if not override.is_set:
        return
    for name in ("setHostnameAsFQDN", "hostNetwork"):
        if spec[name].is_true:
            yield override.forbidden(f"may not be specified when {name} is true")
    if len(override.text.encode()) > _MAX_HOSTNAME:
        yield override.too_long(_MAX_HOSTNAME)
    yield from validate_dns_subdomain(override)
