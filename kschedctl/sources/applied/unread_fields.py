"""Summarize the fields of a live pod template that a snapshot drops, and that its deploy tool has not applied.

The tool's next apply keeps them. A variable or an annotation then starts no rollout, and a probe's handler or a mount
can make the result invalid. Names are stored as digests, and values only as part of the digest of a whole template.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.digests.template_digest import CONTAINER_LISTS, RESTARTED, compute_digest
from kschedctl.objects.meta import KeptTemplateFields
from kschedctl.products.appliers import KUBECTL, Applier
from kschedctl.sources.applied.field_managers import path_digest
from kschedctl.sources.parsing.untyped_data import mapping_at

HANDLER_PLACES: Final = (
    ("livenessProbe",),
    ("readinessProbe",),
    ("startupProbe",),
    ("lifecycle", "postStart"),
    ("lifecycle", "preStop"),
)
HANDLERS: Final = ("exec", "httpGet", "tcpSocket", "grpc", "sleep")
_Path = tuple[str | tuple[str, str], ...]
"""A path in a pod template, with the key of a list entry and its value in a tuple."""
_Entries = Sequence[Mapping[str, Any]]


class Writers(Struct, frozen=True):
    """The evidence for who has set the fields of a template.

    Attributes:
        tool: The deploy tool.
        is_server_side: Whether its last apply was a server-side one.
        last_applied: The last-applied configuration, if there is one.
        own_entries: The tool's entries of `managedFields`.
        other_entries: The other entries.
    """

    tool: Applier
    is_server_side: bool
    last_applied: Mapping[str, Any] | None
    own_entries: _Entries
    other_entries: _Entries

    @property
    def uses_last_applied(self) -> bool:
        """Whether the last-applied configuration decides what the next apply removes."""
        return self.tool.reads_last_applied and not self.is_server_side

    @property
    def at_first_request(self) -> Writers:
        """The evidence for the request that is validated first. A dry run may come before the tool adopts fields."""
        return replace(self, tool=replace(self.tool, adopted_managers=())) if self.tool.dry_runs_first else self

    def keeps(self, path: _Path) -> bool:
        """Return whether a field is known to stay if the next manifest lacks it."""
        if not self.uses_last_applied:
            return _owns(self._unadopted_entries, path) and not _owns(self.own_entries, path)
        if self.last_applied is None:
            return all(entry["manager"] == KUBECTL.creation_manager for entry in self.own_entries)
        # A manifest that drops an empty map or list removes all that others have added to it.
        return self._applied_value(path) is None and self._applied_value(path[:-1]) not in ({}, [])

    def removes(self, path: _Path) -> bool:
        """Return whether a field is known to be removed if the next manifest lacks it."""
        if self.uses_last_applied:
            return self._applied_value(path) is not None
        return _owns(self.own_entries, path) and not _owns(self.other_entries, path)

    def takes_over(self, path: _Path) -> bool:
        """Return whether a server-side apply adopts every other manager of a field, and so removes it too."""
        return self.is_server_side and _owns(self.other_entries, path) and not _owns(self._unadopted_entries, path)

    @property
    def _unadopted_entries(self) -> _Entries:
        adopted = self.tool.adopted_managers
        return [entry for entry in self.other_entries if not str(entry.get("manager")).startswith(adopted)]

    def _applied_value(self, path: _Path) -> Any:
        value: Any = mapping_at(self.last_applied or {}, "spec", "template")
        for token in path:
            if isinstance(token, str):
                value = value.get(token) if isinstance(value, dict) else None
            else:
                value = next((entry for entry in named_entries(value) if entry.get(token[0]) == token[1]), None)
        return value


def _owns(entries: _Entries, path: _Path) -> bool:
    names = [f"f:{token}" if isinstance(token, str) else f'k:{{"{token[0]}":"{token[1]}"}}' for token in path]
    parents = (mapping_at(entry, "fieldsV1", "f:spec", "f:template", *names[:-1]) for entry in entries)
    return any(names[-1] in parent for parent in parents)


def named_entries(value: object) -> list[Mapping[str, Any]]:
    """Return the entries of a list of containers, variables or volumes."""
    entries = value if isinstance(value, list) else ()
    return [entry for entry in entries if isinstance(entry, dict) and isinstance(entry.get("name"), str)]


def kept_template_fields(template: Mapping[str, Any], writers: Writers) -> KeptTemplateFields | None:
    """Return the summary for a live pod template, or None if the tool has applied all of those fields."""
    first = writers.at_first_request
    summary = KeptTemplateFields(
        own_digest=_own_digest(template, writers),
        handlers=dict([*_kept_handlers(template, first), *_kept_volume_sources(template, first)]),
        mounts=dict(_kept_mounts(template, first)),
        loses_restart_time=_loses_restart_time(template, writers),
    )
    return None if summary == KeptTemplateFields() else summary


def _containers(template: Mapping[str, Any]) -> Iterator[tuple[_Path, Mapping[str, Any]]]:
    for list_name in CONTAINER_LISTS:
        for container in named_entries(mapping_at(template, "spec").get(list_name)):
            yield ("spec", list_name, ("name", container["name"])), container


def _own_digest(template: Mapping[str, Any], writers: Writers) -> str:
    """Return the digest of the template without the variables and annotations that stay, if it has any."""
    annotations = mapping_at(template, "metadata", "annotations")
    # An edit takes an annotation from Helm 3, which would still remove it. Of a variable, it keeps owning the name.
    if writers.is_server_side or not writers.tool.stores_manifest:
        keys = (key for key in annotations if not writers.keeps(("metadata", "annotations", key)))
        annotations = {key: annotations[key] for key in keys}
    spec = {**mapping_at(template, "spec"), **{list_name: [] for list_name in CONTAINER_LISTS}}
    is_reduced = annotations != mapping_at(template, "metadata", "annotations")
    for path, container in _containers(template):
        variables = named_entries(container.get("env"))
        own = [variable for variable in variables if not writers.keeps((*path, "env", ("name", variable["name"])))]
        is_reduced |= len(own) < len(variables)
        spec[str(path[1])].append({**container, "env": own})
    if not is_reduced:
        return ""
    digest = compute_digest({"metadata": {"annotations": annotations}, "spec": spec})
    return "" if digest == compute_digest(template) else digest


def _loses_restart_time(template: Mapping[str, Any], writers: Writers) -> bool:
    """The digest omits this annotation, but its removal starts a rollout like any other."""
    path = ("metadata", "annotations", RESTARTED)
    is_set = RESTARTED in mapping_at(template, "metadata", "annotations")
    return is_set and (writers.removes(path) or writers.takes_over(path))


def _kept_handlers(template: Mapping[str, Any], writers: Writers) -> Iterator[tuple[str, str]]:
    for path, container in _containers(template):
        for place in HANDLER_PLACES:
            for handler in HANDLERS:
                if handler in mapping_at(container, *place) and writers.keeps((*path, *place, handler)):
                    yield path_digest((container["name"], *place)), handler


def _kept_volume_sources(template: Mapping[str, Any], writers: Writers) -> Iterator[tuple[str, str]]:
    """A client-side apply clears the other sources of a volume (`$retainKeys`)."""
    for volume in named_entries(mapping_at(template, "spec").get("volumes")) if writers.is_server_side else ():
        for source in volume_sources(volume):
            if writers.keeps(("spec", "volumes", ("name", volume["name"]), source)):
                yield volume_key(volume["name"]), source


def _kept_mounts(template: Mapping[str, Any], writers: Writers) -> Iterator[tuple[str, tuple[str, ...]]]:
    for path, container in _containers(template):
        mounts = named_entries(container.get("volumeMounts"))
        mounts = [mount for mount in mounts if writers.removes(("spec", "volumes", ("name", mount["name"])))]
        if mounts and writers.keeps(path):
            digests = {path_digest((mount["name"],)) for mount in mounts}
            yield path_digest((container["name"],)), tuple(sorted(digests))
            continue
        for mount in mounts:
            if writers.keeps((*path, "volumeMounts", ("mountPath", str(mount.get("mountPath"))))):
                yield mount_key(container["name"], mount), (path_digest((mount["name"],)),)


def volume_sources(volume: Mapping[str, Any]) -> list[str]:
    """Return the fields of a volume that say what it holds. A valid one has a single such field."""
    return [field for field, value in volume.items() if field != "name" and value is not None]


def volume_key(name: str) -> str:
    """Return what stands for a volume in `KeptTemplateFields.handlers`."""
    return path_digest(("spec", "volumes", name))


def mount_key(container: str, mount: Mapping[str, Any]) -> str:
    """Return what stands for one mount in `KeptTemplateFields.mounts`."""
    return f"{path_digest((container,))}/{path_digest((str(mount.get('mountPath')),))}"
