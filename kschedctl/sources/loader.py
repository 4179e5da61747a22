"""Read one path after another, collecting objects, problems, and signs that the input is partial."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from typing import TYPE_CHECKING, Any, BinaryIO

from msgspec.structs import replace

from kschedctl.errors import InputError, KschedError
from kschedctl.objects.core import Namespace
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.observer import Observer
from kschedctl.sources import completeness
from kschedctl.sources.content import Input
from kschedctl.sources.document import EMPTY_INPUT_MESSAGE, ParsedInput, parse
from kschedctl.sources.object_collector import ObjectCollector
from kschedctl.sources.paths import resolve
from kschedctl.sources.snapshot import NAMESPACE_ONLY, Header, Note

if TYPE_CHECKING:
    from kschedctl.sources.dumps import Dump
    from kschedctl.sources.tool_output import CleanedOutput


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


class Loader:
    """The state of one call to `load`."""

    def __init__(self, collector: ObjectCollector, stdin: BinaryIO | None, observer: Observer) -> None:
        self.collector = collector
        self.problems: list[KschedError] = []
        self.skipped_directories: list[str] = []
        self._is_cluster = not collector.check_fields
        self._stdin = stdin
        self._observer = observer
        self._duplicates = DuplicateChecker(collector)
        self._headers: list[Header] = []
        self._notes: list[Note] = []

    def load_path(self, path: str) -> None:
        """Load a file, a directory, an archive or standard input."""
        try:
            resolved = resolve(path, self._stdin, is_cluster=self._is_cluster)
            self.skipped_directories += resolved.skipped_directories
            dump_start = len(self.collector.objects)
            for dump in resolved.dumps:
                self._load_dump(path, dump, dump_start)
            for source in resolved.files:
                self._load_input(source, may_be_empty=not resolved.is_single_file)
        except InputError as error:
            self.problems.append(error)

    def finish(self) -> tuple[Header, ...]:
        """Remove duplicates and return headers that describe the inputs other than snapshots."""
        self._duplicates.remove()
        notes = [
            *self._notes,
            *self.collector.notes,
            *completeness.truncation_notes(self.collector.lists.pages),
        ]
        if ("v1", "Status") in self.collector.skipped:  # what the API server sends instead of a list
            notes.append(completeness.collection_error_note("a Status object in the input"))
        if not self._is_cluster:
            # Part of a cluster is still useful, with a caveat. Part of a release is not.
            self.problems += [InputError(note.text) for note in notes]
            return ()
        headers = [*self.collector.lists.headers, *self._headers]
        if not any(note.code == NAMESPACE_ONLY for header in headers for note in header.notes):
            notes += filter(None, [completeness.namespace_only_note(self.collector.objects)])
        return (*headers, *([Header(notes=tuple(notes))] if notes else []))

    def _load_dump(self, path: str, dump: Dump, dump_start: int) -> None:
        first, count = len(self.collector.objects), 0
        for file, source in dump.inputs():
            # An empty pod list is a failed write, not a namespace without pods.
            self._load_input(source, may_be_empty=not dump.namespace_listed_in(file), dump_start=dump_start)
            count += 1
        self._observer.note(
            f"{path}: {dump.layout.name}; read {count} of {len(dump.paths)} YAML and JSON files"
        )
        objects = self.collector.objects[first:]
        namespaces = {obj.name if isinstance(obj, Namespace) else obj.metadata.namespace for obj in objects}
        header = dump.header(namespaces - {""})
        if header not in self._headers:
            self._headers.append(header)

    def _load_input(self, source: Input, *, may_be_empty: bool, dump_start: int | None = None) -> None:
        collector = self.collector
        first, first_page = len(collector.objects), len(collector.lists.pages)
        try:
            parsed, cleaned = self._parse(source)
        except InputError as error:
            self.problems.append(error)
            return
        for part in parsed.json:
            collector.add_json(part)
        for document in parsed.yaml:
            collector.add_data(document.data, document.position)
        problems = parsed.problems + collector.problems
        collector.problems.clear()
        if not may_be_empty and not (parsed.json or parsed.yaml or problems):
            problems.append(
                source.error(EMPTY_INPUT_MESSAGE if cleaned is None else "contains messages but no objects")
            )
        elif cleaned is not None:
            self._notes += cleaned.notes
            self._set_release_namespaces(first, cleaned.releases)
        if self._is_cluster:
            problems += self._unnamed_object_errors(first)
            if pages := collector.lists.pages[first_page:]:
                header = completeness.cluster_info_header(pages, has_logs=bool(cleaned and cleaned.has_logs))
                self._headers += filter(None, [header])
        problems += self._duplicates.check(first, dump_start)
        for part in parsed.json:
            part.lines.release()
        self.problems += sorted(problems, key=_problem_line)

    def _parse(self, source: Input) -> tuple[ParsedInput, CleanedOutput | None]:
        """Parse an input. Search it for tool messages only if it is not plain objects, to keep those fast."""
        decode_item = self.collector.decode_item
        parsed = parse(source, decode_item)
        if not parsed.problems and all(_is_plain(document.data) for document in parsed.yaml):
            return parsed, None
        from kschedctl.sources.tool_output import clean_tool_output

        cleaned = clean_tool_output(source, is_cluster=self._is_cluster)
        if cleaned is None:
            return parsed, None
        return parse(Input.from_bytes(source.name, cleaned.content), decode_item), cleaned

    def _set_release_namespaces(self, start: int, releases: list[tuple[int, str]]) -> None:
        """Put objects without a namespace in that of their Helm release; `default` is left for `-n` to override."""
        objects = self.collector.objects
        for i in range(start, len(objects)) if releases else ():
            obj, line = objects[i], self.collector.provenance.place_of(i).line or 0
            after = bisect_right(releases, line, key=lambda release: release[0])
            namespace = releases[after - 1][1] if after else "default"
            if namespace != "default" and KIND_BY_TYPE[type(obj)].namespaced and not obj.metadata.namespace:
                objects[i] = replace(obj, metadata=replace(obj.metadata, namespace=namespace))

    def _unnamed_object_errors(self, start: int) -> list[KschedError]:
        """Report cluster objects without a name. Admission checks the names in manifests."""
        objects, provenance = self.collector.objects, self.collector.provenance
        return [
            InputError(
                f"{KIND_BY_TYPE[type(objects[i])].kind} without metadata.name; cluster objects must have a name",
                place=provenance.place_of(i),
                hint="Pass objects that do not exist yet with -f FILE.",
            )
            for i in range(start, len(objects))
            if not objects[i].metadata.name
        ]


def _is_plain(data: Any) -> bool:
    """Return whether all keys look like API fields; a line such as `Warning: text` also parses as a key."""
    return isinstance(data, dict) and all(
        key.isalnum() and key[0].islower() and key != "error" for key in data
    )


def _problem_line(problem: KschedError) -> float:
    line = problem.place.line if problem.place else None
    return math.inf if line is None else line
