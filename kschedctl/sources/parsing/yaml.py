"""Split and parse YAML documents as kubectl does."""

from __future__ import annotations

import io
import re
from collections import deque
from collections.abc import Iterator
from typing import Any

import yaml
from yaml import MarkedYAMLError, YAMLError
from yaml.events import DocumentStartEvent, Event
from yaml.reader import ReaderError

from kschedctl.objects.meta import TopLevel
from kschedctl.sources.files.content import Buffer, find_utf8_error
from kschedctl.sources.parsing.json import count_lines
from kschedctl.sources.parsing.object_limits import (
    NOT_AN_OBJECT,
    check_count,
    is_guarded,
    resembles_object,
)
from kschedctl.sources.parsing.pasted_text import FENCE_HINT, ODD_SPACE, SPACE_HINT, is_code_fence, odd_space_in
from kschedctl.sources.parsing.untyped_data import TOO_DEEP_MESSAGE
from kschedctl.sources.parsing.yaml_builder import (
    FatalYamlError,
    ScalarCaches,
    YamlBuilder,
    YamlDocument,
    YamlProblem,
)

OPTIONAL_MARK = rb"(?:\xef\xbb\xbf)?"
"""Matches the byte order mark that `cat` or `>>` leaves in the middle of a file. `Input` removes only the first."""

# A comment also ends at YAML's other line breaks: CR, NEL, LS and PS.
_COMMENT = rb"(?:#(?:[^\r\n\xc2\xe2]++|\xc2(?!\x85)|\xe2(?!\x80[\xa8\xa9]))*+)?"
# The dashes come before the test for the start of a line, because searching for a literal is much faster.
_SEPARATOR = re.compile(rb"---(?<![^\n]---)[ \t]*%b\r?(?:\n|\Z)" % _COMMENT)
# Possessive quantifiers avoid backtracking state, which would cost many bytes per line.
_BLANK = re.compile(rb"%b(?:[ \t]*+%b\r?(?:\n|\Z))*+" % (OPTIONAL_MARK, _COMMENT))
_OUTPUT_START = re.compile(rb"^(?=%b(?:apiVersion:|\{))" % OPTIONAL_MARK, re.MULTILINE)
_DIRECTIVE = re.compile(rb"^%", re.MULTILINE)
_TAB_INDENT = re.compile(rb"[ ]*\t")
_ODD_SEPARATOR = re.compile(rf"(^ *|[-:\"'\]}}]){ODD_SPACE.pattern}")


class InvalidYamlError(YAMLError):
    """A document cannot be read. The message may quote it."""

    def __init__(self, problem: YamlProblem) -> None:
        super().__init__(f"line {problem.line}: {problem.message}")
        self.line = problem.line


def read_yaml(yaml_bytes: bytes) -> Iterator[YamlDocument]:
    """Yield the documents in a YAML stream, skipping blank and comment-only ones.

    An invalid document does not hide later ones because, like kubectl, this splits the text at the
    `---` lines first.
    """
    scalar_caches = ScalarCaches()
    for start_offset, end_offset, first_line in split_parts(yaml_bytes):
        yield from read_part(yaml_bytes[start_offset:end_offset], first_line, scalar_caches)


def within_limits(documents: Iterator[YamlDocument], *, must_be_objects: bool) -> Iterator[YamlDocument]:
    """Pass on the documents of a large input, up to the first that is no object.

    That one gets a problem, since it may be a tool's message, without which the caller can read the input again.

    Raises:
        ObjectLimitError: There are too many.
    """
    for number, document in enumerate(documents, start=1):
        check_count(number)
        is_object = isinstance(document.data, TopLevel) or resembles_object(document.data)
        # A last document is left to the caller, who can say what it is instead.
        if must_be_objects and not is_object and next(documents, None) is not None:
            document.problems.append(YamlProblem(document.line, NOT_AN_OBJECT))
            yield document
            return
        yield document


def read_data(yaml_bytes: bytes) -> Iterator[Any]:
    """Yield the data of each nonempty document, as Go programs read it: a repeated key has its last value.

    Raises:
        InvalidYamlError: The next document is invalid.
    """
    for document in _parse_documents(yaml_bytes, 1, ScalarCaches()):
        if len(document.problems) > len(document.repeated_keys):
            raise InvalidYamlError(document.problems[-1])  # any other problem ends the document
        yield document.data


def read_part(document_bytes: bytes, first_line: int, scalar_caches: ScalarCaches) -> list[YamlDocument]:
    """Return the documents between two separators."""
    has_limits = is_guarded(len(document_bytes))
    stream = _parse_documents(document_bytes, first_line, scalar_caches, has_limits=has_limits)
    documents = list(within_limits(stream, must_be_objects=False) if has_limits else stream)
    if any(document.problems for document in documents):
        return _appended_outputs(document_bytes, first_line, scalar_caches) or documents
    return documents


def _appended_outputs(document_bytes: bytes, line: int, scalar_caches: ScalarCaches) -> list[YamlDocument]:
    """Split `kubectl get` outputs that were appended without `---`; return nothing for any other text.

    In a handwritten manifest a missing separator stays an error, because kubectl would apply only the last object.
    """
    output_chunks = _OUTPUT_START.split(document_bytes)
    if sum(not _BLANK.fullmatch(output_chunk) for output_chunk in output_chunks) < 2:
        return []
    documents = []
    for output_chunk in output_chunks:
        for document in _parse_documents(output_chunk, line, scalar_caches):
            if document.problems or not _is_kubectl_output(document.data):
                return []
            documents.append(document)
        line += output_chunk.count(b"\n")
    return documents


def _is_kubectl_output(document_data: Any) -> bool:
    match document_data:
        case {"items": _} | {"metadata": {"resourceVersion": _} | {"uid": _}}:
            return True
    return False


def events(yaml_bytes: bytes) -> Iterator[Event]:
    """Yield the parse events of a YAML text."""
    parser = _parser(yaml_bytes)
    while (event := parser.get_event()) is not None:
        yield event


def _parser(yaml_bytes: bytes) -> Any:
    """Return libyaml's event parser, or the pure Python one if PyYAML was built without libyaml."""
    return yaml.CSafeLoader(yaml_bytes) if yaml.__with_libyaml__ else yaml.SafeLoader(yaml_bytes)


def split_parts(yaml_bytes: Buffer) -> Iterator[tuple[int, int, int]]:
    """Cut at the separators that kubectl knows; yield the start, end and first line of each nonblank part."""
    if _DIRECTIVE.search(yaml_bytes, 0, 4096):  # a directive belongs to the document after the next separator
        yield 0, len(yaml_bytes), 1
        return
    start_offset = 0
    line = 1
    for separator_match in _SEPARATOR.finditer(yaml_bytes):
        line_count = count_lines(yaml_bytes, start_offset, separator_match.start())
        if not _BLANK.fullmatch(yaml_bytes, start_offset, separator_match.start()):
            yield start_offset, separator_match.start(), line
        start_offset = separator_match.end()
        line = line + line_count + 1
    if not _BLANK.fullmatch(yaml_bytes, start_offset):
        yield start_offset, len(yaml_bytes), line


def _parse_documents(
    document_bytes: bytes, first_line: int, scalar_caches: ScalarCaches, *, has_limits: bool = False
) -> Iterator[YamlDocument]:
    """Yield the documents in a part. There is only one unless `...` or `--- text` splits the part."""
    try:
        parser = _parser(document_bytes)
        document_number = -1
        while (event := parser.get_event()) is not None:
            if event.__class__ is not DocumentStartEvent:
                continue
            document_number += 1
            line = first_line + parser.peek_event().start_mark.line
            document = YamlDocument(document_bytes, first_line, line, document_number)
            try:
                document.data = YamlBuilder(parser.get_event, scalar_caches, document, has_limits=has_limits).build()
            except FatalYamlError as fatal_error:
                document.problems.append(YamlProblem(fatal_error.line, fatal_error.message))
                yield document
                return
            if document.data is not None or document.problems:
                yield document
    except YAMLError as error:
        problem = _syntax_problem(error, document_bytes, first_line)
        yield YamlDocument(document_bytes, first_line, first_line, problems=[problem])


def _syntax_problem(error: YAMLError, document_bytes: bytes, first_line: int) -> YamlProblem:
    """Describe a parser error in one line, naming a tab or a remnant of pasting if that is the cause."""
    if isinstance(error, ReaderError):
        offset, message = find_utf8_error(document_bytes) or (int(error.position), f"not YAML: {error.reason}")
        return YamlProblem(first_line + document_bytes.count(b"\n", 0, offset), message)
    if not isinstance(error, MarkedYAMLError) or error.problem_mark is None:
        return YamlProblem(first_line, f"not YAML: {error}")
    offset = error.problem_mark.line
    if _TAB_INDENT.match(document_bytes, _start_of_line(document_bytes, offset)):
        return YamlProblem(first_line + offset, "a tab indents this line; YAML allows spaces only")
    if "nesting depth" in str(error.problem):
        return YamlProblem(first_line + offset, TOO_DEEP_MESSAGE)
    if problem := _pasting_problem(document_bytes, offset, first_line):
        return problem
    context = f"{error.context}: " if error.context else ""
    context_line = error.context_mark.line if error.context_mark is not None else offset
    starts_earlier = context_line < offset and "block" not in context
    start_line_hint = f" (it starts on line {first_line + context_line})" if starts_earlier else ""
    return YamlProblem(first_line + offset, f"not YAML: {context}{error.problem}{start_line_hint}")


def _pasting_problem(document_bytes: bytes, error_offset: int, first_line: int) -> YamlProblem | None:
    """Find a code fence or an odd space up to the zero-based line of an error. The parser may stop well after it."""
    text = document_bytes[: _start_of_line(document_bytes, error_offset + 1)].decode(errors="replace")
    odd_space = None
    for offset, line_with_end in enumerate(io.StringIO(text.removeprefix("\ufeff"))):
        line = line_with_end.removesuffix("\n")
        if is_code_fence(line.lstrip() if offset == error_offset else line):  # a block scalar may hold one
            return YamlProblem(first_line + offset, "this line is a code fence of Markdown, not YAML", FENCE_HINT)
        if _ODD_SEPARATOR.search(line):
            odd_space = YamlProblem(first_line + offset, f"this line has {odd_space_in(line)}", SPACE_HINT)
    # One in a value is harmless, so it is the cause only if the parser gets further with ordinary spaces.
    return odd_space if odd_space and _parses_beyond(ODD_SPACE.sub(" ", text), error_offset) else None


def _parses_beyond(text: str, offset: int) -> bool:
    try:
        deque(events(text.encode()), maxlen=0)
    except YAMLError as error:
        mark = error.problem_mark if isinstance(error, MarkedYAMLError) else None
        return mark is not None and mark.line > offset
    return True


def _start_of_line(yaml_bytes: bytes, line: int) -> int:
    """Return the offset of a zero-based line, or the end of the text if it has fewer lines."""
    position = 0
    for _ in range(line):
        end_offset = yaml_bytes.find(b"\n", position)
        if end_offset < 0:
            return len(yaml_bytes)
        position = end_offset + 1
    return position
