"""The API versions that each Kubernetes version serves."""

from __future__ import annotations

from kschedctl.framework.versions.version import Version
from kschedctl.objects.kinds import is_upstream_group


def served_problem(kind: str, api_version: str, version: Version) -> str:
    """Return why `version` does not serve this kind and apiVersion, or an empty string if it may."""
    group, _, written = api_version.rpartition("/")
    there = version.facts.api_versions.get(kind)
    if there is None or written in there or not is_upstream_group(api_version):
        return ""
    if not there:
        return "this kind is not served"
    return f"{api_version} is not served; use {group}/{there[0]}"
