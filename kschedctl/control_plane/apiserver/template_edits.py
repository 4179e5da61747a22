"""Name the field that a manifest changes in a Job's pod template, which the API server's error does not."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from kschedctl.control_plane.admission.pod_updates import changed_pod_fields
from kschedctl.objects.apps import Job
from kschedctl.sources.parsing.untyped_data import mapping_at


def describe_template_edit(live: Job, applied: Job, document: Mapping[str, Any], base: Mapping[str, Any]) -> str:
    """Return a clause that names a changed field, or an empty string. It omits the values, which may be secret.

    A snapshot has only a digest of most fields, so the manifest of the base revision shows more than the live Job.
    """
    if live.spec.suspend:  # some of its fields may change
        return ""
    old_template = mapping_at(base, "spec", "template")
    new_template = mapping_at(document, "spec", "template")
    if (
        old_template
        and new_template
        and (path := next(_edited_paths(old_template, new_template, "spec.template"), ""))
    ):
        return f"this change edits {path}"
    path = next(_live_differences(live, applied), "")
    return f"the live Job differs in spec.template.{path}" if path else ""


def _edited_paths(old: object, new: object, path: str) -> Iterator[str]:
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        for name in {**new, **old}:
            yield from _edited_paths(old.get(name), new.get(name), f"{path}.{name}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, old_item in enumerate(old):
            yield from _edited_paths(old_item, new[index], f"{path}[{index}]")
    elif old != new:
        yield path


def _live_differences(live: Job, applied: Job) -> Iterator[str]:
    old_spec = live.spec.template.spec
    new_spec = applied.spec.template.spec
    old_images = {container.name: container.image for container in old_spec.containers}
    for index, container in enumerate(new_spec.containers):
        if old_images.get(container.name, container.image) != container.image:
            yield f"spec.containers[{index}].image"
    yield from changed_pod_fields(old_spec, new_spec, is_complete=False)
