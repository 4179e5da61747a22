"""Removed API versions."""

from kschedctl.objects.kinds import KIND_BY_GVK, KINDS, is_upstream_group
from kschedctl.sources.validation.older_api_versions import OLDER_VERSIONS
from kschedctl.sources.validation.removed_api_versions import REMOVED_VERSIONS


def test_removed_versions_table_excludes_supported_kinds():
    assert not {kind for _, kind in REMOVED_VERSIONS} & {kind.kind for kind in KINDS}
    assert not REMOVED_VERSIONS.keys() & (OLDER_VERSIONS.keys() | KIND_BY_GVK.keys())


def test_replacement_api_version_is_not_itself_removed():
    for (version, kind), gone in REMOVED_VERSIONS.items():
        assert is_upstream_group(version)
        assert (gone.replacement, kind) not in REMOVED_VERSIONS
        assert gone.replacement != version
