"""Resolving a pod's resourceClaims entries to ResourceClaims, with every error message."""

from __future__ import annotations

from typing import Any

import pytest

from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem, resolve_pod_claims, unresolvable
from kschedctl.objects.dra import ResourceClaim
from tests.support.dra import IN_1_34, IN_1_36, claim, exactly, ledger, pod

TEMPLATE = {"name": "e", "resourceClaimTemplateName": "t"}
CREATED = {"resourceClaimStatuses": [{"name": "e", "resourceClaimName": "C"}]}
OWNED = {"ownerReferences": [{"kind": "Pod", "name": "p", "uid": "p", "controller": True}]}
FOREIGN = {"ownerReferences": [{"kind": "Pod", "name": "q", "uid": "q", "controller": True}]}


def resolved(
    entry: dict[str, Any], status: dict[str, Any], *claims: ResourceClaim
) -> tuple[str, ...] | DeviceClaimProblem:
    consumer = pod("p", spec={"resourceClaims": [entry]}, status=status)
    result = resolve_pod_claims(consumer, ledger(*claims).find, IN_1_36.rules)
    return result if isinstance(result, DeviceClaimProblem) else tuple(c.name for c in result)


@pytest.mark.parametrize(
    ("entry", "status", "meta", "expected"),
    [
        ({"name": "e", "resourceClaimName": "C"}, {}, FOREIGN, ("C",)),
        (TEMPLATE, CREATED, OWNED, ("C",)),
        (TEMPLATE, {"resourceClaimStatuses": [{"name": "e"}]}, OWNED, ()),
        (TEMPLATE, {}, OWNED, 'pod "d/p": ResourceClaim not created yet'),
        ({"name": "e"}, {}, {}, 'pod "d/p", spec.resourceClaim "e": none of the supported fields are set'),
        ({"name": "e", "resourceClaimName": "X"}, {}, {}, 'could not find ResourceClaim "d/X"'),
        (
            {"name": "e", "resourceClaimName": "C"},
            {},
            {"deletionTimestamp": "2026-01-01T00:00:00Z"},
            'resourceclaim "C" is being deleted',
        ),
        (
            TEMPLATE,
            CREATED,
            FOREIGN,
            "ResourceClaim d/C was not created for Pod d/p (Pod is not owner)",
        ),
    ],
    ids=["name", "template", "no-claim", "not-created", "neither", "missing", "deleted", "not-owner"],
)
def test_resource_claim_entry_resolves_or_gives_the_upstream_error(
    entry: dict[str, Any], status: dict[str, Any], meta: dict[str, Any], expected: str | tuple[str, ...]
) -> None:
    result = resolved(entry, status, claim("C", exactly(), meta=meta))
    assert result == (unresolvable(expected) if isinstance(expected, str) else expected)


def test_not_owner_error_uses_lowercase_pod_in_1_34() -> None:
    consumer = pod("p", spec={"resourceClaims": [TEMPLATE]}, status=CREATED)
    result = resolve_pod_claims(consumer, ledger(claim("C", exactly(), meta=FOREIGN)).find, IN_1_34.rules)
    assert result == unresolvable("ResourceClaim d/C was not created for pod d/p (pod is not owner)")


def test_only_the_first_missing_resource_claim_is_reported() -> None:
    result = resolve_pod_claims(pod("p", "X", "Y"), ledger().find, IN_1_36.rules)
    assert result == unresolvable('could not find ResourceClaim "d/X"')
