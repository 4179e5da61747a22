"""Follow the variables of an expression through their OpenAPI schemas, as the type checker of Kubernetes does."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from kschedctl.cel.operators import closing_bracket_index, tokenize

Schema = Mapping[str, Any]
"""An empty one stands for a value of any type."""

LOOPS: Final = ("all", "exists", "exists_one", "existsOne", "filter", "map")
_TRANSFORMS: Final = ("transformList", "transformMap", "transformMapEntry")
MACROS: Final = (*LOOPS, *_TRANSFORMS, "bind", "optFlatMap", "optMap", "sortBy")
NAMESPACES: Final = ("cel", "format", "ip", "jsonpatch", "lists", "optional", "sets", "strings")
_OTHER_NAMES: Final = re.compile(
    "true|false|null|in|bool|bytes|double|duration|dyn|int|list|map|null_type|optional_type|string|timestamp|type|uint"
    "|google|kubernetes|net"
)
_KEYWORDS: Final = re.compile(
    "true|false|null|in|as|break|const|continue|else|for|function|if|import|let|loop|package|namespace|return|var"
    "|void|while"
)
_ESCAPES: Final = {"__": "__underscores__", ".": "__dot__", "-": "__dash__", "/": "__slash__"}


class Read(NamedTuple):
    """A variable with the fields that are selected from it.

    Attributes:
        start: The index of its first word.
        end: The index after its last.
        schema: That of the result.
        loops: The schemas of the lists and maps whose loops it is in.
        error: Why it does not compile, if it does not.
    """

    start: int
    end: int
    schema: Schema
    loops: tuple[Schema, ...]
    error: str = ""


def escaped(name: str) -> str:
    """Return the name under which a rule reads a property."""
    if _KEYWORDS.fullmatch(name):
        return f"__{name}__"
    return re.sub(r"__|[./-]", lambda match: _ESCAPES[match[0]], name)


def is_keyword(name: str) -> bool:
    """Return whether CEL reserves a word. Since Kubernetes 1.31, most of them need no escape."""
    return bool(_KEYWORDS.fullmatch(name))


def part_of(schema: Schema, name: str) -> Schema:
    """Return a keyword of a schema whose value should be a mapping."""
    value = schema.get(name)
    return value if isinstance(value, Mapping) else {}


def code_of(expression: str) -> list[str]:
    """Return the words of an expression. A number is one word."""
    words = [""]
    for kind, text in tokenize(expression):
        if words[-1][:1].isdigit() and text.isalnum():
            words[-1] += text
        else:
            words.append("" if kind in ("space", "comment") else text)
    return list(filter(None, words))


def reads_in(code: Sequence[str], variables: Mapping[str, Schema]) -> Iterator[Read]:
    """Yield the reads of an expression in order, except those in the index of another."""
    return _reads([*code, "", "", "", ""], range(len(code)), variables, ())


def _reads(code: Sequence[str], span: range, scope: Mapping[str, Schema], loops: tuple[Schema, ...]) -> Iterator[Read]:
    index = span.start
    read = None
    while index < span.stop:
        word, before, after = code[index], code[index - 1], code[index + 1]
        if word in MACROS and (before, after) == (".", "("):
            end = min(closing_bracket_index(code, index + 1), span.stop)
            receiver: Schema = read.schema if read and read.end == index - 1 and word in LOOPS else {}
            names = [code[index + 2]]
            if code[index + 5 : index + 6] == [","] and code[index + 4].isidentifier():
                names.append(code[index + 4])
            item = {} if names[1:] else part_of(receiver, "items")
            body = range(index + 2 + 2 * len(names), end)
            yield from _reads(code, body, {**scope, **dict.fromkeys(names, item)}, (*loops, receiver))
            index = end
        elif _is_variable(code, index, scope):
            read = _selection(code, index, scope, loops)
            yield read
            index = read.end
        else:
            index += 1


def _is_variable(code: Sequence[str], index: int, scope: Mapping[str, Schema]) -> bool:
    word, after = code[index], code[index + 1]
    before = code[index - 1 - (code[index - 1] == "?" and code[index - 2] in (".", "{", ","))]
    is_field = before == "." or (before in ("{", ",") and after == ":" and word not in scope)
    is_constructor = word in ("JSONPatch", "Object") and re.match(r"[\w.]+\{", "".join(code[index : index + 40]))
    is_known = word in NAMESPACES or _OTHER_NAMES.fullmatch(word) or is_constructor
    return word.isidentifier() and not is_field and after != "(" and (word in scope or not is_known)


def _selection(code: Sequence[str], start: int, scope: Mapping[str, Schema], loops: tuple[Schema, ...]) -> Read:
    if code[start] not in scope:
        return Read(start, start + 1, {}, loops, f"undeclared reference to '{code[start]}'")
    schema = scope[code[start]]
    end = start + 1
    while True:
        position = end + 1 + (code[end + 1] == "?")
        if code[end] == "[" and code[end + 1] != "?":
            schema = part_of(schema, "items") or part_of(schema, "additionalProperties")
            end = min(closing_bracket_index(code, end) + 1, len(code) - 4)
        elif code[end] == "." and code[position].isidentifier() and code[position + 1] != "(":
            if (selected := _field(schema, code[position])) is None:
                return Read(start, position + 1, {}, loops, f"undefined field '{code[position]}'")
            if code[end + 1] == "?":  # the rest of the expression has an optional value
                return Read(start, end, {}, loops)
            schema, end = selected, position + 1
        else:
            return Read(start, end, schema, loops)


def _field(schema: Schema, name: str) -> Schema | None:
    properties = part_of(schema, "properties")
    for key in properties:
        if name in (key, escaped(str(key))):
            return part_of(properties, key)
    is_open = schema.get("x-kubernetes-preserve-unknown-fields") or schema.get("x-kubernetes-embedded-resource")
    is_closed = (properties or schema.get("type") == "object") and not (is_open or schema.get("additionalProperties"))
    return None if is_closed else part_of(schema, "additionalProperties")
