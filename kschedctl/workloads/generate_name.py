"""Names for manifests that set only `generateName`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.workloads.names import generated_names


def with_generated_names(objects: Sequence[TopLevel]) -> Iterator[TopLevel]:
    """Yield the objects with generated names. Pods are named later, once the names in use are known."""
    used_names: defaultdict[tuple[type[TopLevel], str], set[str]] = defaultdict(set)
    for obj in objects:
        used_names[type(obj), obj.namespace].add(obj.name)
    for obj in objects:
        prefix = obj.metadata.generate_name
        if obj.name or not prefix or isinstance(obj, Pod):
            yield obj
            continue
        names = used_names[type(obj), obj.namespace]
        name = next(generated_names(prefix, names))
        names.add(name)
        yield replace(obj, metadata=replace(obj.metadata, name=name))
