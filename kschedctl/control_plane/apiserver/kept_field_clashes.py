"""Find the handlers, volume sources and mounts that an apply keeps, and that clash with the manifest."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.workloads.merge.documents import Merge
from kschedctl.control_plane.workloads.merge.history import Strategy
from kschedctl.objects.digests.template_digest import CONTAINER_LISTS
from kschedctl.sources.applied.field_managers import path_digest
from kschedctl.sources.applied.unread_fields import (
    HANDLER_PLACES,
    HANDLERS,
    mount_key,
    named_entries,
    volume_key,
    volume_sources,
)
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.untyped_data import mapping_at

_POD_SPEC: Final = ("spec", "template", "spec")


def kept_field_clashes(merge: Merge) -> Iterator[RuleViolation]:
    """Yield the errors of a merged workload in the fields of which the input has only a summary."""
    history = merge.history
    if (kept := history.kept_template) is None:
        return
    for violation in (
        *_second_handlers(merge, kept.handlers),
        *_second_volume_sources(merge, kept.handlers),
        *_lost_volumes(merge, kept.mounts),
        *_lost_mounts(merge, kept.mounts),
    ):
        if history.tool.stores_manifest and history.strategy is not Strategy.SERVER_SIDE:
            # Helm also removes a field that it does not own, if its previous manifest has it.
            yield replace(violation, rule="apply-may-fail", is_certain=False)
        else:
            yield violation


def _containers(document: Mapping[str, Any]) -> Iterator[tuple[FieldPath, Mapping[str, Any]]]:
    for list_name in CONTAINER_LISTS:
        for index, container in enumerate(named_entries(mapping_at(document, *_POD_SPEC).get(list_name))):
            yield (*_POD_SPEC, list_name, index), container


def _second_handlers(merge: Merge, live_handlers: Mapping[str, str]) -> Iterator[RuleViolation]:
    for path, container in _containers(merge.written):
        for place in HANDLER_PLACES:
            probe = ".".join(place)
            fields = mapping_at(container, *place)
            old = live_handlers.get(path_digest((container["name"], *place)))
            new = next((handler for handler in HANDLERS if fields.get(handler) is not None), None)
            if old is None or new is None or old in fields:  # with a null, a patch removes the old one
                continue
            yield RuleViolation(
                path_text((*path, *place, max(old, new, key=HANDLERS.index))),
                "Forbidden: may not specify more than 1 handler type",
                rule="apply-rejected",
                flaw=f"would have both {old} and {new} in the {probe} of {container['name']}",
                origin=f"{merge.history.tool.name} has not applied the live {old}, so it leaves that in place",
                next_step=f"Replace the {probe} in the live object first, which starts a rollout",
            )


def _volumes(document: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return named_entries(mapping_at(document, *_POD_SPEC).get("volumes"))


def _second_volume_sources(merge: Merge, live_sources: Mapping[str, str]) -> Iterator[RuleViolation]:
    for index, volume in enumerate(_volumes(merge.written)):
        old = live_sources.get(volume_key(volume["name"]))
        new = next(iter(volume_sources(volume)), None)
        if old and new and old not in volume:
            yield RuleViolation(
                path_text((*_POD_SPEC, "volumes", index, new)),
                "Forbidden: may not specify more than 1 volume type",
                rule="apply-rejected",
                flaw=f"would have both {old} and {new} in the volume {volume['name']}",
                origin=f"{merge.history.tool.name} has not applied the live {old}, so it leaves that in place",
                next_step=f"Give the volume a new name, or first replace its {old} in the live object",
            )


def _lost_mounts(merge: Merge, mounts: Mapping[str, tuple[str, ...]]) -> Iterator[RuleViolation]:
    """Yield the manifest's containers in which someone has mounted a volume that the manifest drops."""
    volume_digests = {path_digest((volume["name"],)) for volume in _volumes(merge.merged)}
    lost_keys = {key for key, digests in mounts.items() if not volume_digests.issuperset(digests)}
    for path, container in _containers(merge.written) if lost_keys else ():
        name = container["name"]
        own_mounts = named_entries(container.get("volumeMounts"))
        remaining = lost_keys - {mount_key(name, mount) for mount in own_mounts}
        if any(key.startswith(f"{path_digest((name,))}/") for key in remaining):
            # A patch removes the whole list if only the previous manifest has one.
            is_certain = bool(own_mounts) or merge.history.strategy is Strategy.SERVER_SIDE
            yield RuleViolation(
                path_text((*path, "volumeMounts")),
                "Not found",
                rule="apply-rejected" if is_certain else "apply-may-fail",
                is_certain=is_certain,
                flaw=f"drops a volume that the live container {name} mounts",
                origin=f"{merge.history.tool.name} has not applied that mount, so it leaves it in place",
                next_step="Keep the volume's name, or first remove that mount from the live object",
            )


def _lost_volumes(merge: Merge, mounts: Mapping[str, tuple[str, ...]]) -> Iterator[RuleViolation]:
    written_names = {container["name"] for _, container in _containers(merge.written)}
    volume_digests = {path_digest((volume["name"],)) for volume in _volumes(merge.merged)}
    for path, container in _containers(merge.merged):
        name = container["name"]
        if name not in written_names and not volume_digests.issuperset(mounts.get(path_digest((name,)), ())):
            yield RuleViolation(
                path_text((*path, "volumeMounts")),
                "Not found",
                rule="apply-rejected",
                flaw=f"drops a volume that the container {name} mounts",
                origin=f"{merge.history.tool.name} has not applied that container, so it leaves it in place",
                next_step=f"Keep the volume's name, or first remove the container {name} from the live object",
            )
