"""Decide which of two similar names is misspelled, from how many parts of a cluster use each."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final

import msgspec

from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.store import Store

_WORD: Final = re.compile(r"[a-z0-9]+")


class Spellings:
    """The words in a cluster and in some objects that are added to it."""

    def __init__(self, cluster: Store, added: Sequence[TopLevel] = ()) -> None:
        self._cluster = cluster
        self._added = added

    def is_misspelled(self, name: str, other_name: str) -> bool:
        """Return whether only one part of the cluster has a word of `name`, and several have the other's instead.

        A typo in a selector is often copied to the next one, so some object must also be named or labeled so.
        """
        words = _WORD.findall(name.lower())
        other_words = _WORD.findall(other_name.lower())
        pairs = [pair for pair in zip(words, other_words, strict=False) if pair[0] != pair[1]]
        if len(words) != len(other_words) or len(pairs) != 1:
            return False
        word, other_word = pairs[0]
        # A pod only repeats its template and its classes, so it casts no vote. But it may rely on a word.
        voters = self._users(other_word, self._object_texts)
        if len(voters) < 2 or not self._users(other_word, self._identity_texts):
            return False
        return len(self._users(word, (*self._object_texts, *self._pod_texts))) == 1

    @staticmethod
    def _users(word: str, texts: Iterable[tuple[object, str]]) -> set[object]:
        pattern = re.compile(rf"(?<![a-z0-9]){word}(?![a-z0-9])")
        return {user for user, text in texts if word in text and pattern.search(text)}

    @cached_property
    def _objects(self) -> list[TopLevel]:
        kinds = (kind for kind in KIND_BY_TYPE if kind is not Pod and self._cluster.has_any(kind))
        stored = (obj for kind in kinds for obj in self._cluster.all(kind))
        return [*stored, *self._added]

    @cached_property
    def _object_texts(self) -> list[tuple[object, str]]:
        return [(_user(obj), _text(obj)) for obj in self._objects]

    @cached_property
    def _identity_texts(self) -> list[tuple[object, str]]:
        return [(_user(obj), _text((obj.name, obj.namespace, obj.metadata.labels))) for obj in self._objects]

    @cached_property
    def _pod_texts(self) -> list[tuple[object, str]]:
        by_owner = {_user(pod): pod for pod in self._cluster.all(Pod)}
        return [(tuple(self._cluster.workload_of(pod)), _text(pod)) for pod in by_owner.values()]


def _user(obj: TopLevel) -> object:
    """Copies count once: all nodes, and a workload with its revisions."""
    owner = obj.metadata.controller or obj
    return Node if isinstance(obj, Node) else (owner.kind, obj.namespace, owner.name)


def _text(obj: object) -> str:
    return msgspec.json.encode(obj, enc_hook=str).decode().lower()
