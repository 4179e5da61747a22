"""Find what a JSON merge patch loses by replacing a list."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from kschedctl.control_plane.apiserver.partial_document import PartialDocument
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.errors import Place
from kschedctl.objects.digests.template_digest import normalized
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.strategic_merge import merge_key
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.state.run_state import DroppedFields
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.whatif.changes.known_fields import has_whole_template


def record_dropped_fields(
    api_state: ApiState, old: TopLevel, patch: Any, patched: PartialDocument, place: Place | None
) -> None:
    """Record what a patch has dropped, for the report."""
    groups = group_pairs((is_mergeable, name) for name, is_mergeable in _dropped_fields(patched.old, patch))
    replaces_containers = (*template_path(type(old).__name__), "spec", "containers") in patched.whole_paths
    if replaces_containers and not (
        groups or any(has_whole_template(old, data) for data in (patched.old, patched.new))
    ):
        groups[False] = ["any env, probes and mounts that it does not repeat"]
    api_state.dropped_fields += (DroppedFields(key_of(old), names, flag, place) for flag, names in groups.items())


def _dropped_fields(old: Any, fragment: Any, path: FieldPath = ()) -> Iterator[tuple[str, bool]]:
    """Yield each lost field, and whether a strategic merge patch would keep it. An empty list is taken to be meant."""
    if isinstance(old, dict) and isinstance(fragment, dict):
        for name, value in fragment.items():
            yield from _dropped_fields(old.get(name), value, (*path, name))
    elif isinstance(old, list) and isinstance(fragment, list) and fragment:
        if merge_key(path) is not None:
            yield from ((name, True) for name in _missing(old, fragment, path, str(path[-1])))
        elif count := sum(not any(_is_repeated(entry, new) for new in fragment) for entry in old):
            yield f"{count} of the {len(old)} entries in {path_text(path)}", False


def _is_repeated(old: Any, new: Any) -> bool:
    """Compare list entries. The input omits a `type` that only names the field beside it, as in an HPA's metrics."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return bool(old == new)
    return new.keys() - old.keys() <= {"type"} and all(_is_repeated(old[name], new.get(name)) for name in old)


def _missing(old: Any, new: Any, path: FieldPath, title: str) -> Iterator[str]:
    if isinstance(old, dict) and isinstance(new, dict):
        for name, value in old.items():
            if name in new:
                yield from _missing(value, new[name], (*path, name), f"{title}.{name}")
            elif normalized(value, name) is not None:
                yield f"{title}.{name}"
    elif isinstance(old, list) and isinstance(new, list) and new and (key := merge_key(path)) is not None:
        entries = {_name(entry, key): entry for entry in new}
        for entry in old:
            if (name := _name(entry, key)) in entries:
                yield from _missing(entry, entries[name], (*path, 0), f"{title}[{name}]")
            else:
                yield f"{title}[{name}]"


def _name(entry: Any, key: str) -> str:
    return str(entry.get(key) if isinstance(entry, dict) else entry)
