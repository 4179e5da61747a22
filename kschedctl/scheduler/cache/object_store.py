"""Cluster objects other than nodes and pods, indexed by kind, namespace and name."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from types import MappingProxyType
from typing import TypeVar

from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel

T = TypeVar("T", bound=TopLevel)


class ObjectStore:
    """All objects other than nodes and pods, indexed by type and name."""

    def __init__(self, objects: Iterable[TopLevel] = ()) -> None:
        self._by_type: dict[type[TopLevel], dict[tuple[str, str], TopLevel]] = {}
        for item in objects:
            self._by_type.setdefault(type(item), {})[object_key(item)] = item

    def __iter__(self) -> Iterator[TopLevel]:
        """Yield all objects, by kind in input order."""
        return chain.from_iterable(items.values() for items in self._by_type.values())

    def with_object(self, item: TopLevel) -> ObjectStore:
        """Return a copy with `item` added or replaced."""
        return self.updated([item], [])

    def without(self, item: TopLevel) -> ObjectStore:
        """Return a copy without `item`."""
        return self.updated([], [item])

    def updated(self, upserted: Sequence[TopLevel], deleted: Sequence[TopLevel]) -> ObjectStore:
        """Return a copy with some objects added or replaced, and others deleted."""
        store, kinds = ObjectStore(), dict.fromkeys(map(type, (*upserted, *deleted)))
        store._by_type = self._by_type | {kind: dict(self._by_type.get(kind, {})) for kind in kinds}
        for item in upserted:
            store._by_type[type(item)][object_key(item)] = item
        for item in deleted:
            store._by_type[type(item)].pop(object_key(item), None)
        return store

    def all(self, kind: type[T]) -> Mapping[tuple[str, str], T]:
        """Return objects by `(namespace, name)`, in input order. The namespace is empty if cluster-scoped."""
        by_key: dict[tuple[str, str], T] = self._by_type.get(kind, {})  # type: ignore[assignment]
        return MappingProxyType(by_key)

    def find(self, kind: type[T], name: str, namespace: str = "") -> T | None:
        """Return one object, or None."""
        stored = self._by_type.get(kind)
        return None if stored is None else stored.get((namespace, name))  # type: ignore[return-value]
