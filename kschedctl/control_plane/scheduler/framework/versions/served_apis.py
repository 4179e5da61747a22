"""The API versions that each Kubernetes version serves."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.framework.versions.version import Version
from kschedctl.objects.kinds import is_upstream_group


def unserved_api_error(kind: str, api_version: str, version: Version) -> str:
    """Return why `version` does not serve this kind and apiVersion, or an empty string if it may."""
    group, _, version_name = api_version.rpartition("/")
    served_versions = version.facts.api_versions.get(kind)
    if served_versions is None or version_name in served_versions or not is_upstream_group(api_version):
        return ""
    if not served_versions:
        return "this kind is not served"
    return f"{api_version} is not served; use {group}/{served_versions[0]}"
