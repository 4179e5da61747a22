"""Find what objects use of the things that differ between their Kubernetes version and the simulated one."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from kschedctl.objects.manifest_spec import ManifestPodSpec, PatchedPodSpec, without_manifest
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.pod import PodSpec
from kschedctl.products.other_kubernetes import VERSION_DIFFERENCES, VersionDifference
from kschedctl.sources.parsing.untyped_data import scalars_in


def differences_in_pod(version: str, spec: PodSpec, *, is_rejected: bool = False) -> list[VersionDifference]:
    """Return the differences that may change what happens to a pod."""
    template = spec.written if isinstance(spec, ManifestPodSpec) else {}
    template = spec.known if isinstance(spec, PatchedPodSpec) else template
    fields = _field_lines([to_document(without_manifest(spec)), template.get("spec")])
    return [row for row in _rows(version, "") if (is_rejected or not row.is_lenient) and row.matches(fields)]


def differences_in_manifest(
    version: str, manifest: Mapping[str, Any], earlier: Mapping[str, Any] | None
) -> Iterator[VersionDifference]:
    """Yield those outside of pod templates. `earlier` is what is known of the object, or None if it is new."""
    rows = _rows(version, str(manifest.get("kind")))
    fields = _field_lines(manifest) if rows else ""
    for row in rows:
        if row.is_about_updates:
            if earlier is not None and row.matches(fields) != row.matches(_field_lines(earlier)):
                yield row
        elif row.matches(fields):
            yield row


def _rows(version: str, kind: str) -> list[VersionDifference]:
    return [row for row in VERSION_DIFFERENCES if version in row.versions and re.fullmatch(row.kinds, kind)]


def _field_lines(data: Any) -> str:
    """Write each field as `path=value` on one line, without list indexes."""
    fields = (f"{'.'.join(key for key in path if isinstance(key, str))}={value}" for path, value in scalars_in(data))
    return "\n".join(field.replace("\n", " ") for field in fields)
