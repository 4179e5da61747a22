"""Apply `-n` to manifests as kubectl does."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.errors import InputError
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.load import LoadedObjects


class DefaultNamespace(str):
    """A kubeconfig context's namespace. Unlike one passed with `-n`, it allows objects in other namespaces."""


def explicit_namespace(namespace: str | None) -> str | None:
    """Return the namespace unless it is only a default."""
    return None if isinstance(namespace, DefaultNamespace) else namespace


def with_default_namespace(obj: TopLevel, namespace: str | None) -> TopLevel:
    """Set the namespace of a namespaced object that has none."""
    if not namespace or obj.metadata.namespace or not KIND_BY_TYPE[type(obj)].namespaced:
        return obj
    return replace(obj, metadata=replace(obj.metadata, namespace=str(namespace)))


def namespace_conflicts(loaded_objects: LoadedObjects, namespace: str | None) -> Iterator[InputError]:
    """Yield an error for each object whose namespace conflicts with `-n`."""
    if not explicit_namespace(namespace):
        return
    for i, obj in enumerate(loaded_objects.objects):
        if KIND_BY_TYPE[type(obj)].namespaced and obj.metadata.namespace not in ("", namespace):
            yield InputError(
                f"{obj.kind} {obj.full_name} has a namespace that does not match -n {namespace}",
                place=loaded_objects.place_of(i),
                hint="For manifests in several namespaces, omit -n and any namespace key of a scenario.",
            )
