"""Check manifests for removed API versions and unknown fields."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.objects.kinds import KINDS, is_upstream_group
from kschedctl.objects.phrases import either
from kschedctl.sources.gone_versions import GONE
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.scenarios.checks import Check, Finding, Rule
from kschedctl.workloads import WORKLOADS, key_of

_READ = {kind.kind: kind for kind in KINDS}


def check_unread(release: Release) -> Check:
    """Check that the manifests have no unknown fields or unsupported API versions."""
    title = "the manifests have no unknown fields that affect scheduling, and no unsupported API versions"
    return Check(Rule.NO_UNREAD, title, ("noUnread",), (*_versions(release), *_fields(release)))


def check_served(release: Release) -> Check:
    """Check that the API server serves every object's version. Every scenario runs this check."""
    title = "the API server serves every API version in the manifests"
    return Check(Rule.SERVED, title, (), tuple(_versions(release)))


def _versions(release: Release) -> Iterator[Finding]:
    for unread in release.unread:
        if (removed := GONE.get((unread.api_version, unread.kind))) is not None:
            instead = f": use {removed.today}" if removed.today else ""
            text = f"was removed in Kubernetes {removed.until}{instead}"
        elif unread.kind in _READ and is_upstream_group(unread.api_version):
            text = f"is not supported: use {either(_READ[unread.kind].api_versions)}"
        else:
            continue
        yield Finding(f"{unread.kind} in version {unread.api_version} {text}", place=unread.place)


def _fields(release: Release) -> Iterator[Finding]:
    for field in release.unknown:
        owner = release.objects[field.index]
        workload = key_of(owner) if isinstance(owner, WORKLOADS) else None
        hint = f"; {field.hint}" if field.hint else ""
        text = f"{key_of(owner)}: unknown field {field.place.field}{hint}"
        yield Finding(text, workload, place=field.place.without_field)
