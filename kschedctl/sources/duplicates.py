"""Find objects that appear more than once in the inputs."""

from __future__ import annotations

from bisect import bisect_left

from msgspec.structs import replace

from kschedctl.errors import InputError, KschedError
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.object_collector import ObjectCollector


class DuplicateChecker:
    """Counts identical copies of an object once, and reports copies that conflict."""

    def __init__(self, collector: ObjectCollector) -> None:
        self._collector = collector
        self._indices: dict[tuple[type, str, str], int] = {}  # by kind, namespace and name
        self._dropped: dict[int, int] = {}  # redundant copy -> the copy that stays

    def check(self, start: int, dump_start: int | None = None) -> list[KschedError]:
        """Check the objects from index `start` on; unnamed ones are left to admission.

        Args:
            start: The first object that has not been checked.
            dump_start: The first object of the dump being read. A dump may list an object twice, at different
                times, so within it the higher resourceVersion wins.
        """
        problems: list[KschedError] = []
        objects, provenance = self._collector.objects, self._collector.provenance
        for i in range(start, len(objects)):
            obj = objects[i]
            name = obj.metadata.name
            if not name:
                continue
            kind = KIND_BY_TYPE[type(obj)]
            key = (type(obj), obj.namespace if kind.namespaced else "", name)
            earlier = self._indices.setdefault(key, i)
            if earlier == i:
                continue
            version, earlier_version = _version(obj), _version(objects[earlier])
            in_dump = dump_start is not None and earlier >= dump_start
            if _unversioned(obj) == _unversioned(objects[earlier]):
                self._dropped[i] = earlier
            elif in_dump and obj.metadata.resource_version:
                self._indices[key], older = (i, earlier) if version > earlier_version else (earlier, i)
                self._dropped[older] = self._indices[key]
            else:
                message = (
                    f"{kind.kind} {obj.full_name if kind.namespaced else name} is given twice with different "
                    f"content; first at {provenance.place_of(earlier)}"
                )
                problems.append(InputError(message, place=provenance.place_of(i)))
        return problems

    def remove(self) -> None:
        """Remove the redundant copies and renumber everything that refers to objects by index."""
        if not self._dropped:
            return
        collector, dropped, ordered = self._collector, self._dropped, sorted(self._dropped)
        collector.objects = [obj for i, obj in enumerate(collector.objects) if i not in dropped]
        collector.provenance.paths = [
            path for i, path in enumerate(collector.provenance.paths) if i not in dropped
        ]
        for origin in collector.provenance.origins:
            origin.first_index -= bisect_left(ordered, origin.first_index)
        # Copies that differ only in an unknown field decode identically. Move its warning to the kept copy.
        owners = [dropped.get(field.index, field.index) for field in collector.unknown]
        collector.unknown = [
            replace(field, index=owner - bisect_left(ordered, owner))
            for field, owner in zip(collector.unknown, owners, strict=True)
        ]


def _unversioned(obj: TopLevel) -> TopLevel:
    return replace(obj, metadata=replace(obj.metadata, resource_version=""))


def _version(obj: TopLevel) -> tuple[int, str]:
    return len(obj.metadata.resource_version), obj.metadata.resource_version
