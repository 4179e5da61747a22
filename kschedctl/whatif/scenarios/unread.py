"""Check manifests for removed API versions and unknown fields."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.objects.kinds import is_upstream_group, kind_of
from kschedctl.objects.phrases import either
from kschedctl.sources.gone_versions import GONE
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.scenarios.checks import ExpectationResult, Rule, Violation
from kschedctl.whatif.scenarios.context import CheckContext
from kschedctl.whatif.scenarios.registry import ExpectationType
from kschedctl.workloads import WORKLOADS, key_of


def check_unread(release: Release) -> ExpectationResult:
    """Check that the manifests have no unknown fields or unsupported API versions."""
    title = "the manifests have no unknown fields that affect scheduling, and no unsupported API versions"
    return ExpectationResult(Rule.NO_UNREAD, title, ("noUnread",), (*_versions(release), *_fields(release)))


def check_served(release: Release) -> ExpectationResult:
    """Check that the API server serves every object's version. Every scenario runs this check."""
    title = "the API server serves every API version in the manifests"
    return ExpectationResult(Rule.SERVED, title, (), tuple(_versions(release)))


def _versions(release: Release) -> Iterator[Violation]:
    for unread in release.unread:
        if (removed := GONE.get((unread.api_version, unread.kind))) is not None:
            instead = f": use {removed.today}" if removed.today else ""
            text = f"was removed in Kubernetes {removed.until}{instead}"
        elif is_upstream_group(unread.api_version) and (kind := kind_of(unread.api_version, unread.kind)):
            text = f"is not supported: use {either(kind.api_versions)}"
        else:
            continue
        yield Violation(f"{unread.kind} in version {unread.api_version} {text}", place=unread.place)


def _fields(release: Release) -> Iterator[Violation]:
    for field in release.unknown:
        owner = release.objects[field.index]
        workload = key_of(owner) if isinstance(owner, WORKLOADS) else None
        hint = f"; {field.hint}" if field.hint else ""
        text = f"{key_of(owner)}: unknown field {field.place.field}{hint}"
        yield Violation(text, workload, place=field.place.without_field)


def _check_served_if_failing(_: None, context: CheckContext) -> Iterator[ExpectationResult]:
    """Report only a failure, and only if `noUnread` does not report it already."""
    if not context.expectations.no_unread and not (check := check_served(context.release)).passed:
        yield check


NO_UNREAD: Final = ExpectationType[bool](
    rule="no-unread",
    key="noUnread",
    description="The manifests have no unknown fields or unsupported API versions.",
    schema={
        "const": True,
        "description": "The manifests must have no unknown fields or unsupported API versions.",
    },
    check=lambda _, context: [check_unread(context.release)],
    next_step="Correct these fields and API versions in the manifests",
    attributes=("no_unread",),
    order=130,
    stable_messages=True,
)


SERVED: Final = ExpectationType[None](
    rule="served",
    description="The API server serves every API version in the manifests.",
    check=_check_served_if_failing,
    next_step="Move the manifests to an API version that the cluster serves",
    order=140,
    stable_messages=True,
)
