"""Rules for `spec.resourceClaims`."""

from __future__ import annotations

from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.syntax import validate_dns_label, validate_dns_subdomain

_MIRROR_ANNOTATION = "kubernetes.io/config.mirror"


def validate_resource_claims(claims: Field, annotations: Field) -> Problems:
    """Validate the entries. Names must be unique, and each sets either a ResourceClaim or a template."""
    seen_names: set[str] = set()
    for claim in claims.items:
        if _MIRROR_ANNOTATION in annotations.entries:
            yield Field("[]").forbidden("static pods do not support resource claims")
            continue
        yield from _validate_name(claim["name"], seen_names)
        claim_name = claim["resourceClaimName"]
        template_name = claim["resourceClaimTemplateName"]
        if claim_name.is_set and template_name.is_set:
            error_detail = "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
            yield claim.invalid_value(_as_go_struct(claim), error_detail)
        if not claim_name.is_set and not template_name.is_set:
            error_detail = "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
            yield claim.invalid_value(_as_go_struct(claim), error_detail)
        for name in (claim_name, template_name):
            if name.is_set:
                yield from validate_dns_subdomain(name)


def _validate_name(name: Field, seen_names: set[str]) -> Problems:
    if not name.text:
        yield name.required()
    elif name.text in seen_names:
        yield name.duplicate()
    else:
        yield from validate_dns_label(name)
        seen_names.add(name.text)


def _as_go_struct(claim: Field) -> dict[str, object]:
    """Return the claim with the internal field names, which is how the API server prints it."""
    return {
        "Name": claim["name"].text,
        "ResourceClaimName": claim["resourceClaimName"].value,
        "ResourceClaimTemplateName": claim["resourceClaimTemplateName"].value,
    }
