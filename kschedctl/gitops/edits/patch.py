"""Print edited files as a unified diff, and as the edits of a step."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import chain, takewhile
from pathlib import Path
from textwrap import dedent
from typing import Final, NamedTuple

from kschedctl.gitops.edits.differences import Difference, differences
from kschedctl.gitops.edits.secret_lines import SecretLines
from kschedctl.gitops.edits.text import LineChange, bare_lines, line_changes, split_lines
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.fixes.model import FilePatch, ManifestEdit
from kschedctl.sources.files.checkout_links import real_path

_CONTEXT_LINES: Final = 3
_HIDDEN_LINES: Final = ["..."]


class _Hunk(NamedTuple):
    """Neighboring changes, and the old lines that they span with their context."""

    changes: list[Difference]
    old: range

    @property
    def new(self) -> range:
        first, last = self.changes[0], self.changes[-1]
        return range(self.old.start + first.new.start - first.old.start, self.old.stop + last.new.stop - last.old.stop)


class EditedFile(NamedTuple):
    """A file before and after a fix. It has no old text if the fix creates it."""

    name: str
    old_text: str | None
    new_text: str


def file_patch(files: Sequence[EditedFile], secrets: SecretLines, other_readers: Sequence[str] = ()) -> FilePatch:
    """Return the diff with the context that is known to be safe. It is empty if a changed line may hold a secret.

    Git needs the changed lines whole, so the diff is private if a report would not show them as they are.
    """
    names = [file.name for file in files]
    if any(changes_secret(file, secrets) for file in files):
        return FilePatch(diff="", files=names, other_readers=list(other_readers))
    hunks = {file: _hunks(file, secrets) for file in files}
    diff = "".join(line for file in files for line in _diff_lines(file, hunks[file]))
    has_context = all(_is_anchored(hunk, file) for file in files for hunk in hunks[file])
    is_private = any(
        secrets.shown_line(line, file.old_text or "") != line
        for file in files
        for line in chain(*_changed_lines(file))
    )
    return FilePatch(
        diff=diff, files=names, has_context=has_context, is_private=is_private, other_readers=list(other_readers)
    )


def patch_path(path: str) -> str | None:
    """Return the name by which `git apply` finds a file from the working directory, or None if it is out of reach."""
    directory = Path.cwd()
    root = next((parent for parent in (directory, *directory.parents) if (parent / ".git").exists()), directory)
    file = real_path(Path(path))
    return file.relative_to(root).as_posix() if file.is_relative_to(directory) else None


def shown_edits(subject: NamedObject, file: EditedFile, secrets: SecretLines) -> Iterator[ManifestEdit]:
    """Yield each run of changed lines. An addition is located at the line that it becomes."""
    old_text = file.old_text or ""
    growth = 0
    for change in line_changes(old_text, file.new_text):
        old_indexes = range(change.first_index, change.first_index + len(change.removed))
        new_indexes = range(change.first_index + growth, change.first_index + growth + len(change.added))
        growth += len(change.added) - len(change.removed)
        removed, added = ([secrets.shown_line(line, old_text) for line in lines] for lines in _dedented(change))
        has_hidden_addition = secrets.hidden_additions(old_text, file.new_text, new_indexes)
        if has_hidden_addition or secrets.hidden_indexes(old_text, old_indexes):
            removed, added = removed and _HIDDEN_LINES, added and _HIDDEN_LINES
        yield ManifestEdit(
            object=subject,
            file=file.name,
            line=change.first_index + 1,
            last_line=old_indexes.stop if removed else None,
            removed=removed,
            added=added,
            is_easy_to_find=True,
        )


def _dedented(change: LineChange) -> tuple[list[str], list[str]]:
    lines = dedent("\n".join([*change.removed, *change.added])).split("\n")
    return lines[: len(change.removed)], lines[len(change.removed) :]


def _differences(file: EditedFile) -> list[Difference]:
    return differences(split_lines(file.old_text or ""), split_lines(file.new_text))


def _changed_indexes(file: EditedFile) -> tuple[list[int], list[int]]:
    changes = _differences(file)
    return [index for each in changes for index in each.old], [index for each in changes for index in each.new]


def _changed_lines(file: EditedFile) -> tuple[list[str], list[str]]:
    old, new = bare_lines(file.old_text or ""), bare_lines(file.new_text)
    removed, added = _changed_indexes(file)
    return [old[index] for index in removed], [new[index] for index in added]


def changes_secret(file: EditedFile, secrets: SecretLines) -> bool:
    """Return whether a changed line may hold a secret. So may any unknown word that only shares it with the edit."""
    old_text = file.old_text or ""
    removed, added = _changed_indexes(file)
    if secrets.hidden_indexes(old_text, removed) or secrets.hidden_additions(old_text, file.new_text, added):
        return True
    before, after = (
        {word for line in lines for word in secrets.unknown_words(line, old_text)} for lines in _changed_lines(file)
    )
    return not before.isdisjoint(after)


def _hunks(file: EditedFile, secrets: SecretLines) -> list[_Hunk]:
    """Give each change its context, which ends at the first line that is not known to be safe."""
    changes = _differences(file)
    safe_indexes = _safe_neighbors(file, changes, secrets)
    hunks: list[_Hunk] = []
    for change in changes:
        before, after = (len(list(takewhile(safe_indexes.__contains__, side))) for side in _neighbors(change.old))
        hunk = _Hunk([change], range(change.old.start - before, change.old.stop + after))
        if hunks and hunks[-1].old.stop >= hunk.old.start:
            earlier = hunks.pop()
            hunk = _Hunk([*earlier.changes, change], range(earlier.old.start, hunk.old.stop))
        hunks.append(hunk)
    return hunks


def _neighbors(lines: range) -> tuple[range, range]:
    """Return the lines before and after some others, the nearest first."""
    return range(lines.start - 1, lines.start - 1 - _CONTEXT_LINES, -1), range(lines.stop, lines.stop + _CONTEXT_LINES)


def _safe_neighbors(file: EditedFile, changes: Sequence[Difference], secrets: SecretLines) -> set[int]:
    """Return the old lines that can be context. An edit may give one other parents, so both texts must allow it."""
    old_text = file.old_text or ""
    line_count = len(split_lines(old_text))
    new_indexes: dict[int, int] = {}
    for position, change in enumerate(changes):
        start = changes[position - 1].old.stop if position else 0
        stop = changes[position + 1].old.start if position + 1 < len(changes) else line_count
        for old_side, new_side in zip(_neighbors(change.old), _neighbors(change.new), strict=True):
            new_indexes |= {old: new for old, new in zip(old_side, new_side, strict=True) if start <= old < stop}
    in_new_text = secrets.context_indexes(file.new_text, new_indexes.values())
    return {index for index in secrets.context_indexes(old_text, new_indexes) if new_indexes[index] in in_new_text}


def _is_anchored(hunk: _Hunk, file: EditedFile) -> bool:
    """Follow `apply_one_fragment` in Git: a hunk without trailing context must end the file, and line 1 starts it."""
    if hunk.old.stop > hunk.changes[-1].old.stop:
        return True
    follows_first_line = not hunk.old and hunk.old.start == 1
    return hunk.old.stop == len(split_lines(file.old_text or "")) and not follows_first_line


def _diff_lines(file: EditedFile, hunks: Sequence[_Hunk]) -> Iterator[str]:
    old, new = split_lines(file.old_text or ""), split_lines(file.new_text)
    old_name, new_name = (_quoted(f"{side}/{file.name}") for side in "ab")
    yield f"diff --git {old_name} {new_name}\n"
    yield "new file mode 100644\n--- /dev/null\n" if file.old_text is None else f"--- {old_name}\n"
    yield f"+++ {new_name}\n"
    for hunk in hunks:
        yield f"@@ -{_line_range(hunk.old)} +{_line_range(hunk.new)} @@\n"
        position = hunk.old.start
        for change in hunk.changes:
            yield from _signed(" ", old[position : change.old.start])
            yield from _signed("-", old[change.old.start : change.old.stop])
            yield from _signed("+", new[change.new.start : change.new.stop])
            position = change.old.stop
        yield from _signed(" ", old[position : hunk.old.stop])


def _signed(sign: str, lines: Sequence[str]) -> Iterator[str]:
    for line in lines:
        yield sign + line if line.endswith("\n") else f"{sign}{line}\n\\ No newline at end of file\n"


def _line_range(lines: range) -> str:
    """An empty range names the line before it."""
    return f"{lines.start + 1 if lines else lines.start},{len(lines)}"


def _quoted(name: str) -> str:
    """Quote a name as Git does, with octal escapes for the bytes that are not printable ASCII."""
    if re.fullmatch(r"[-\w./+@]+", name, re.ASCII):
        return name
    content = name.encode(errors="surrogateescape")
    escaped = re.sub(rb"[^-\w./ ]", lambda match: b"\\%03o" % match[0][0], content)
    return f'"{escaped.decode()}"'
