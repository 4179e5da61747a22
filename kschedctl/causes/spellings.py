"""Decide which of two similar names is misspelled, from how many parts of a cluster use each."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final

import msgspec

from kschedctl.causes.nodes.managed_labels import is_managed_label
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import ARCH, HOSTNAME, REGION, ZONE
from kschedctl.simulation.store import Store

_WORD: Final = re.compile(r"[a-z0-9]+")


class Spellings:
    """The words in a cluster and in some objects that are added to it."""

    def __init__(self, cluster: Store, added: Sequence[TopLevel] = ()) -> None:
        self._cluster = cluster
        self._added = added

    def is_misspelled(self, name: str, other_name: str, *, in_doubt: bool = False) -> bool:
        """Return whether only one part of the cluster has a word of `name`, and several have the other's instead.

        A typo in a selector is often copied to the next one, so some object must also be named or labeled so.
        Without such a majority, a word that lacks an inner letter of the other is misspelled, unless it is in the name
        of an object or a pool. If the other has that letter twice, either may be wrong, and the answer is `in_doubt`.
        """
        words = _WORD.findall(name.lower())
        other_words = _WORD.findall(other_name.lower())
        pairs = [pair for pair in zip(words, other_words, strict=False) if pair[0] != pair[1]]
        if len(words) != len(other_words) or len(pairs) != 1:
            return False
        word, other_word = pairs[0]
        # A pod only repeats its template and its classes, so it casts no vote. But it may rely on a word.
        voters = self._users(other_word, self._object_texts)
        is_outvoted = len(voters) > 1 and self._users(other_word, self._identity_texts)
        if not is_outvoted and (
            not _lacks_letter(word, other_word, if_doubled=in_doubt) or self._users(word, self._name_texts)
        ):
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
    def _name_texts(self) -> list[tuple[object, str]]:
        """The names of objects, and the labels that Kubernetes or a cloud provider sets."""
        labels = {label for node in self._cluster.nodes for label in node.metadata.labels.items()}
        values = [value for key, value in labels if is_managed_label(key)]
        return [(None, _text([*values, HOSTNAME, ZONE, REGION, ARCH, *(obj.name for obj in self._objects)]))]

    @cached_property
    def _pod_texts(self) -> list[tuple[object, str]]:
        by_owner = {_user(pod): pod for pod in self._cluster.all(Pod)}
        return [(tuple(self._cluster.workload_of(pod)), _text(pod)) for pod in by_owner.values()]


def _lacks_letter(word: str, other_word: str, *, if_doubled: bool) -> bool:
    """Return whether a word is another without one inner letter."""
    return any(
        other_word[:index] + other_word[index + 1 :] == word
        for index, letter in enumerate(other_word[1:-1], 1)
        if letter.isalpha()
        and letter * 3 not in other_word
        and (if_doubled or letter not in (other_word[index - 1], other_word[index + 1]))
    )


def _user(obj: TopLevel) -> object:
    """Copies count once: all nodes, and a workload with its revisions."""
    owner = obj.metadata.controller or obj
    return Node if isinstance(obj, Node) else (owner.kind, obj.namespace, owner.name)


def _text(obj: object) -> str:
    return msgspec.json.encode(obj, enc_hook=str).decode().lower()
