"""Names for manifests that set only `generateName`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads.names import generated_names
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod


def with_generated_names(objects: Sequence[TopLevel]) -> Iterator[TopLevel]:
    """Yield the objects with generated names. Pods are named later, once the names in use are known."""
    used_names: defaultdict[tuple[type[TopLevel], str], set[str]] = defaultdict(set)
    for obj in objects:
        used_names[type(obj), obj.namespace].add(obj.name)
    for obj in objects:
        name_prefix = obj.metadata.generate_name
        if obj.name or not name_prefix or isinstance(obj, Pod):
            yield obj
            continue
        names_in_scope = used_names[type(obj), obj.namespace]
        generated_name = next(generated_names(name_prefix, names_in_scope))
        names_in_scope.add(generated_name)
        yield replace(obj, metadata=replace(obj.metadata, name=generated_name))
