"""Released functions that inspected inputs."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from kschedctl.objects.kinds import KINDS, RedactedName
from kschedctl.objects.meta import KubeObject, TopLevel
from kschedctl.reports.model import Caveat
from kschedctl.sources.completeness import namespace_only_note
from kschedctl.sources.content import RECURSIVE_SUFFIX, STDIN, Input
from kschedctl.sources.paths import resolve
from kschedctl.sources.snapshot import Header


def _subclasses(base: type[KubeObject]) -> Iterator[type[KubeObject]]:
    for type_ in base.__subclasses__():
        yield from (type_, *_subclasses(type_))


UNREAD = {
    object_type: frozenset(object_type.unread_fields.split())
    for object_type in _subclasses(KubeObject)
    if object_type.unread_fields
}
KEPT_KINDS = frozenset(kind.kind for kind in KINDS if kind.redacted_as is RedactedName.KEPT)


class Expanded(Struct, frozen=True):
    """The files that a path names, and the subdirectories with manifests that were not read."""

    files: list[str]
    left_out: list[str]

    def checked(self, path: str, where: str) -> Expanded:
        """Return self, or raise InputError if there are no files."""
        if self.files:
            return self
        hint = f"To read subdirectories, pass '{path}{RECURSIVE_SUFFIX}'." if self.left_out else None
        raise Input(path).error(f"{where} no *.yaml, *.yml or *.json file", hint=hint)


def expand(path: str) -> Expanded:
    """List the manifests in a directory. Any other path is returned without being opened."""
    if path == STDIN or (path and not os.path.isdir(path.removesuffix(RECURSIVE_SUFFIX))):
        return Expanded([path], [])
    resolved = resolve(path, None, is_cluster=False)
    return Expanded([file.name for file in resolved.files], resolved.skipped_directories)


def narrow_caveats(objects: Iterable[TopLevel], headers: Sequence[Header]) -> list[Caveat]:
    """Return a caveat if pods appear to have been listed without `-A`. Snapshots record that themselves."""
    note = None if headers else namespace_only_note(objects)
    return [] if note is None else [Caveat(code=note.code, message=note.text, may_change_answer=True)]
