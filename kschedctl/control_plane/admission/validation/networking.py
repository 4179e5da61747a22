"""Rules for Ingresses and NetworkPolicies, after pkg/apis/networking/validation."""

from __future__ import annotations

import re
from typing import Final

from kschedctl.control_plane.admission.validation.addresses import PROTOCOLS, parse_cidr, validate_cidr
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_required
from kschedctl.control_plane.admission.validation.placeholders import (
    unless_placeholder,
    validate_explicit,
    validate_explicit_choice,
    validate_optional,
    validate_present,
)
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_label,
    validate_dns_subdomain,
    validate_ip_address,
    validate_path_segment,
    validate_port_num_or_name,
    validate_port_number,
)
from kschedctl.sources.parsing.placeholder_text import is_placeholder

_PATH_TYPES: Final = ("Exact", "ImplementationSpecific", "Prefix")
_INVALID_PATH_PARTS: Final = ("//", "/./", "/../")
_LEGACY_CLASS_KEY: Final = "kubernetes.io/ingress.class"
"""An annotation that is read only in manifests, so no snapshot needs it."""
_DIRECTIONS: Final = (("ingress", "from"), ("egress", "to"))


def validate_ingress(manifest: Field) -> Problems:
    """Validate an Ingress. One without a spec may only add something to an Ingress that exists."""
    spec = manifest["spec"]
    yield from incomplete_ingress_problems(manifest) if spec.mapping else ()
    if spec["defaultBackend"].is_set:
        yield from _validate_backend(spec["defaultBackend"])
    if spec["ingressClassName"].is_set:
        yield from unless_placeholder(validate_dns_subdomain, spec["ingressClassName"])
    for rule in spec["rules"].items:
        if rule["host"].text and not any(validate_ip_address(rule["host"], strict=False)):
            yield rule["host"].invalid("must be a DNS name, not an IP address")
        yield from validate_optional(_validate_host, rule["host"])
        if rule["http"].is_set and not rule.at("http.paths").items:
            yield rule.at("http.paths").required()
        for path in rule.at("http.paths").items:
            yield from _validate_path(path)
    for entry in spec["tls"].items:
        for host in entry["hosts"].items:
            yield from unless_placeholder(_validate_host, host)
        yield from validate_optional(validate_dns_subdomain, entry["secretName"])


def incomplete_ingress_problems(manifest: Field) -> Problems:
    """Report an Ingress that routes nothing."""
    spec = manifest["spec"]
    if not (spec["rules"].items or spec["defaultBackend"].is_set):
        yield spec.invalid_value((), "either `defaultBackend` or `rules` must be specified")


def new_ingress_problems(manifest: Field) -> Problems:
    """Report what only an update of an Ingress may have."""
    annotation = manifest.at("metadata.annotations").entries.get(_LEGACY_CLASS_KEY)
    name = manifest.at("spec.ingressClassName").text
    if annotation and name and annotation.text != name and not is_placeholder(f"{name} {annotation.text}"):
        yield annotation.invalid("must match `ingressClassName` when both are specified")


def _validate_host(host: Field) -> Problems:
    return validate_dns_subdomain(host.with_value(host.text.removeprefix("*.")))


def _validate_path(path: Field) -> Problems:
    if not path["pathType"].is_set:
        yield path["pathType"].required("pathType must be specified", _PATH_TYPES)
    yield from validate_explicit_choice(path["pathType"], *_PATH_TYPES)
    if path["pathType"].text in ("Exact", "Prefix"):
        yield from unless_placeholder(_validate_absolute_path, path["path"])
        parts = (part for part in _INVALID_PATH_PARTS if part in path["path"].text)
        yield from (path["path"].invalid(f"must not contain '{part}'") for part in parts)
    elif path["pathType"].text == "ImplementationSpecific":
        yield from validate_optional(_validate_absolute_path, path["path"])
    yield from _validate_backend(path["backend"])


def _validate_absolute_path(path: Field) -> Problems:
    if not path.text.startswith("/"):
        yield path.invalid_value(path.text, "must be an absolute path")


def _validate_backend(backend: Field) -> Problems:
    service = backend["service"]
    yield from _validate_reference(backend["resource"])
    if not (service.is_set or backend["resource"].is_set):
        yield backend.invalid_value("", "resource or service backend is required")
    elif service.is_set and backend["resource"].is_set:
        yield backend.invalid_value("", "cannot set both resource and service backends")
    elif service.is_set:
        yield from validate_required(service["name"], lambda name: unless_placeholder(validate_dns_label, name))
        name, number = service.at("port.name"), service.at("port.number")
        if name.value and number.value:
            yield backend.invalid_value("", "cannot set both port name & port number")
        elif not (name.value or number.value):
            yield backend.required("port name or number is required")
        yield from validate_optional(validate_port_num_or_name, name)
        yield from validate_optional(validate_port_number, number)


def _validate_reference(reference: Field) -> Problems:
    yield from validate_explicit(validate_dns_subdomain, reference["apiGroup"])
    for name in ("kind", "name") if reference.is_set else ():
        yield from validate_present(validate_path_segment, reference[name])


def validate_ingress_class(manifest: Field) -> Problems:
    """Follow `validateIngressClassSpec`."""
    yield from validate_optional(_validate_controller, manifest.at("spec.controller"))
    parameters = manifest.at("spec.parameters")
    scope, namespace = parameters["scope"], parameters["namespace"]
    yield from _validate_reference(parameters)
    yield from validate_explicit_choice(scope, "Cluster", "Namespace")
    if scope.text == "Namespace":
        yield from validate_present(validate_dns_label, namespace)
    elif namespace.is_set and not is_placeholder(scope.text):
        yield namespace.must_be_unset("`parameters.scope` is set to 'Cluster'")


def _validate_controller(name: Field) -> Problems:
    domain, _, path = name.text.partition("/")
    yield from validate_dns_subdomain(name.with_value(domain))
    if not re.fullmatch(r"[-A-Za-z0-9/._~%!$&'()*+,;=:]+", path):
        yield name.must_be('a domain-prefixed path (such as "acme.io/foo")')


def validate_network_policy(manifest: Field) -> Problems:
    """Validate a NetworkPolicy, apart from its selectors."""
    spec = manifest["spec"]
    if len(spec["policyTypes"].items) > 2:
        yield spec["policyTypes"].invalid("may not specify more than two policyTypes")
    for policy_type in spec["policyTypes"].items:
        yield from validate_explicit_choice(policy_type, "Ingress", "Egress")
    for direction, peers in _DIRECTIONS:
        for rule in spec[direction].items:
            for port in rule["ports"].items:
                yield from _validate_policy_port(port)
            for peer in rule[peers].items:
                yield from _validate_peer(peer)


def _validate_policy_port(entry: Field) -> Problems:
    port, end = entry["port"], entry["endPort"]
    yield from validate_explicit_choice(entry["protocol"], *PROTOCOLS)
    if port.is_set:
        yield from unless_placeholder(validate_port_num_or_name, port)
    if not end.is_set or is_placeholder(f"{port.text} {end.text}"):
        return
    if not port.is_set:
        yield end.invalid("may not be specified when `port` is not specified")
    elif port.text:
        yield end.invalid("may not be specified when `port` is non-numeric")
    elif end.number < port.number:
        yield end.must_be("greater than or equal to `port`")
    yield from validate_port_number(end)


def _validate_peer(peer: Field) -> Problems:
    block = peer["ipBlock"]
    has_selector = peer["podSelector"].is_set or peer["namespaceSelector"].is_set
    if not block.is_set:
        yield from () if has_selector else [peer.required("must specify a peer")]
        return
    if has_selector:
        yield peer.forbidden("may not specify both ipBlock and another peer")
    yield from validate_required(block["cidr"], lambda cidr: unless_placeholder(validate_cidr, cidr))
    network = parse_cidr(block["cidr"].text)
    for exception in block["except"].items:
        yield from unless_placeholder(validate_cidr, exception)
        part = parse_cidr(exception.text)
        if network and part and not (part.network_address in network and part.prefixlen > network.prefixlen):
            yield exception.must_be("a strict subset of `cidr`")
