"""Rules for DeviceClasses, ResourceClaims and their templates, after pkg/apis/resource/validation."""

from __future__ import annotations

import re
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_unique
from kschedctl.control_plane.admission.validation.placeholders import (
    unless_placeholder,
    validate_choice,
    validate_explicit,
    validate_present,
)
from kschedctl.control_plane.admission.validation.syntax import (
    validate_dns_label,
    validate_dns_subdomain,
    validate_driver_name,
)
from kschedctl.sources.parsing.placeholder_text import is_placeholder

CLASS_TYPE: Final = "resource.k8s.io/v1/DeviceClass"
CLAIM_TYPES: Final = ("resource.k8s.io/v1/ResourceClaim", "resource.k8s.io/v1/ResourceClaimTemplate")


def validate_device_class(manifest: Field) -> Problems:
    """Validate a DeviceClass. Its expressions are not compiled here."""
    yield from _validate_selectors(manifest)
    yield from _validate_configuration(manifest.at("spec.config"))


def validate_device_claim(manifest: Field) -> Problems:
    """Validate a ResourceClaim or its template. Its expressions are not compiled here."""
    devices = _devices(manifest)
    names = set[str]()
    yield from validate_unique(devices.each("requests[].name"))
    for request in devices["requests"].items:
        alternatives = request["firstAvailable"].items
        names |= {request["name"].text, *(f"{request['name'].text}/{each['name'].text}" for each in alternatives)}
        exact_choices = _exact_choices(manifest, request)
        if bool(exact_choices) == bool(alternatives):
            yield request.required("exactly one of `exactly` or `firstAvailable` is required")
        yield from validate_unique(request.each("firstAvailable[].name"))
        for named in (request, *alternatives):
            yield from unless_placeholder(validate_dns_label, named["name"])
        for choice in (*exact_choices, *alternatives):
            yield from _validate_choice_of_devices(choice)
    for references in (*devices.each("constraints[].requests"), *devices.each("config[].requests")):
        yield from validate_unique(references.items)
        for name in references.items:
            if name.text not in names and not is_placeholder(" ".join((name.text, *names))):
                yield name.must_be("the name of a request in the claim, or of a request and a subrequest")
    for constraint in devices["constraints"].items:
        if constraint.mapping.keys() <= {"requests"}:
            yield constraint["matchAttribute"].required()
        yield from validate_explicit(_validate_attribute_name, constraint["matchAttribute"])
    yield from _validate_selectors(manifest)
    yield from _validate_configuration(devices["config"])


def device_selectors(manifest: Field) -> list[Field]:
    """Return the selectors of a DeviceClass, a ResourceClaim or its template."""
    paths = ("requests[].exactly.selectors[]", "requests[].firstAvailable[].selectors[]", "requests[].selectors[]")
    return [*manifest.each("spec.selectors[]"), *(each for path in paths for each in _devices(manifest).each(path))]


def _exact_choices(manifest: Field, request: Field) -> list[Field]:
    """In v1beta1, the request itself has the fields of `exactly`."""
    if manifest["apiVersion"].text.endswith("/v1beta1"):
        return [request] if request["deviceClassName"].text else []
    return request.each("exactly")


def _devices(manifest: Field) -> Field:
    return manifest.at("spec.spec.devices" if manifest["kind"].text == "ResourceClaimTemplate" else "spec.devices")


def _validate_choice_of_devices(choice: Field) -> Problems:
    yield from validate_present(validate_dns_subdomain, choice["deviceClassName"])
    yield from validate_choice(choice["allocationMode"], "All", "ExactCount")
    if choice["count"].number < 0:
        yield choice["count"].must_be("greater than zero")
    elif choice["count"].number and choice["allocationMode"].text == "All":
        yield choice["count"].invalid("must not be specified when allocationMode is 'All'")


def _validate_attribute_name(name: Field) -> Problems:
    domain, slash, identifier = name.text.partition("/")
    if not slash:
        yield name.invalid("must include a domain")
        return
    yield from validate_driver_name(name.with_value(domain))
    if not re.match(r"[A-Za-z_]\w*(/|$)", identifier, re.ASCII):
        yield name.invalid_value(identifier, "must be a valid C identifier")


def _validate_selectors(manifest: Field) -> Problems:
    expressions = (selector.at("cel.expression") for selector in device_selectors(manifest))
    return (expression.required() for expression in expressions if not expression.text)


def _validate_configuration(entries: Field) -> Problems:
    for entry in entries.items:
        yield from validate_present(validate_driver_name, entry.at("opaque.driver"))
        if not entry.at("opaque.parameters").is_set:
            yield entry.at("opaque.parameters").required()
