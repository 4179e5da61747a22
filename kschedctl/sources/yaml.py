"""Split and parse YAML documents as kubectl does."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import yaml
from yaml import MarkedYAMLError, YAMLError
from yaml.events import DocumentStartEvent, Event
from yaml.reader import ReaderError

from kschedctl.sources.content import Buffer, find_utf8_error
from kschedctl.sources.json import count_lines
from kschedctl.sources.yaml_builder import (
    TOO_DEEP_MESSAGE,
    FatalYamlError,
    ScalarCaches,
    YamlBuilder,
    YamlDocument,
    YamlProblem,
)

# The dashes come before the test for the start of a line, because searching for a literal is much faster.
_SEPARATOR = re.compile(rb"---(?<![^\n]---)[ \t]*(?:#[^\n]*)?\r?(?:\n|\Z)")
# Possessive quantifiers avoid backtracking state, which would cost many bytes per line.
_BLANK = re.compile(rb"(?:\xef\xbb\xbf)?(?:[ \t]*+(?:#[^\n]*+)?\r?(?:\n|\Z))*+")
_OUTPUT_START = re.compile(rb"^(?=(?:\xef\xbb\xbf)?(?:apiVersion:|\{))", re.MULTILINE)
_DIRECTIVE = re.compile(rb"^%", re.MULTILINE)
_TAB_INDENT = re.compile(rb"[ ]*\t")


def read_yaml(text: bytes) -> Iterator[YamlDocument]:
    """Yield the documents in a YAML stream, skipping blank and comment-only ones.

    An invalid document does not hide later ones because, like kubectl, this splits the text at the
    `---` lines first.
    """
    memo = ScalarCaches()
    for start, end, first_line in split_parts(text):
        yield from read_part(text[start:end], first_line, memo)


def read_part(part: bytes, first_line: int, memo: ScalarCaches) -> list[YamlDocument]:
    """Return the documents between two separators."""
    documents = list(_documents(part, first_line, memo))
    if any(document.problems for document in documents):
        return _appended_outputs(part, first_line, memo) or documents
    return documents


def _appended_outputs(part: bytes, line: int, memo: ScalarCaches) -> list[YamlDocument]:
    """Split `kubectl get` outputs that were appended without `---`; return nothing for any other text.

    In a handwritten manifest a missing separator stays an error, because kubectl would apply only the last object.
    """
    pieces = _OUTPUT_START.split(part)
    if sum(not _BLANK.fullmatch(piece) for piece in pieces) < 2:
        return []
    documents = []
    for piece in pieces:
        for document in _documents(piece, line, memo):
            if document.problems or not _is_kubectl_output(document.data):
                return []
            documents.append(document)
        line += piece.count(b"\n")
    return documents


def _is_kubectl_output(data: Any) -> bool:
    match data:
        case {"items": _} | {"metadata": {"resourceVersion": _} | {"uid": _}}:
            return True
    return False


def events(text: bytes) -> Iterator[Event]:
    """Yield the parse events of a YAML text."""
    parser = _parser(text)
    while (event := parser.get_event()) is not None:
        yield event


def _parser(text: bytes) -> Any:
    """Return libyaml's event parser, or the pure Python one if PyYAML was built without libyaml."""
    return yaml.CSafeLoader(text) if yaml.__with_libyaml__ else yaml.SafeLoader(text)


def split_parts(text: Buffer) -> Iterator[tuple[int, int, int]]:
    """Cut at the separators that kubectl knows; yield the start, end and first line of each nonblank part."""
    if _DIRECTIVE.search(text, 0, 4096):  # a directive belongs to the document after the next separator
        yield 0, len(text), 1
        return
    start, line = 0, 1
    for match in _SEPARATOR.finditer(text):
        lines = count_lines(text, start, match.start())
        if not _BLANK.fullmatch(text, start, match.start()):
            yield start, match.start(), line
        start, line = match.end(), line + lines + 1
    if not _BLANK.fullmatch(text, start):
        yield start, len(text), line


def _documents(part: bytes, first_line: int, memo: ScalarCaches) -> Iterator[YamlDocument]:
    """Yield the documents in a part. There is only one unless `...` or `--- text` splits the part."""
    try:
        parser = _parser(part)
        number = -1
        while (event := parser.get_event()) is not None:
            if event.__class__ is not DocumentStartEvent:
                continue
            number += 1
            line = first_line + parser.peek_event().start_mark.line
            document = YamlDocument(part, first_line, line, number)
            try:
                document.data = YamlBuilder(parser.get_event, memo, document).build()
            except FatalYamlError as fatal:
                document.problems.append(YamlProblem(fatal.line, fatal.message))
                yield document
                return
            if document.data is not None or document.problems:
                yield document
    except YAMLError as error:
        yield YamlDocument(part, first_line, first_line, problems=[_syntax_problem(error, part, first_line)])


def _syntax_problem(error: YAMLError, part: bytes, first_line: int) -> YamlProblem:
    """Describe a parser error in one line, naming tab indentation if that is the cause."""
    if isinstance(error, ReaderError):
        offset, message = find_utf8_error(part) or (int(error.position), f"not YAML: {error.reason}")
        return YamlProblem(first_line + part.count(b"\n", 0, offset), message)
    if not isinstance(error, MarkedYAMLError) or error.problem_mark is None:
        return YamlProblem(first_line, f"not YAML: {error}")
    offset = error.problem_mark.line
    if _TAB_INDENT.match(part, _start_of_line(part, offset)):
        return YamlProblem(first_line + offset, "a tab indents this line; YAML allows spaces only")
    if "nesting depth" in str(error.problem):
        return YamlProblem(first_line + offset, TOO_DEEP_MESSAGE)
    context = f"{error.context}: " if error.context else ""
    opened = error.context_mark.line if error.context_mark is not None else offset
    started = (
        f" (it starts on line {first_line + opened})" if opened < offset and "block" not in context else ""
    )
    return YamlProblem(first_line + offset, f"not YAML: {context}{error.problem}{started}")


def _start_of_line(text: bytes, line: int) -> int:
    """Return the offset of a zero-based line, or the end of the text if it has fewer lines."""
    position = 0
    for _ in range(line):
        end = text.find(b"\n", position)
        if end < 0:
            return len(text)
        position = end + 1
    return position
