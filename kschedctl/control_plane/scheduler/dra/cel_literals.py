"""cel-go's rule that the entries of a list or map literal have one type. Our CEL library lacks it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

from kschedctl.cel.operators import closing_bracket_index, tokenize

_LOOPS: Final = ("all", "exists", "exists_one", "existsOne", "filter", "map")
_LOOSELY_TYPED: Final = re.compile(r"\b(sum|min|max|slice|flatten|distinct|reverse|sort)\s*\(")
"""Our declarations of these functions lose the type of the entries, which upstream's keep."""
_UPSTREAM_NAMES: Final = {"dyn": "any", "bytes": "kubernetes.Semver", "map(int, string)": "kubernetes.Quantity"}

_Scope = tuple[str, str]
"""The text before and after an expression that declares the variables which it can read, and keeps its type."""


def mixed_literal_problem(expression: str, environment: Any) -> str:
    """Return the error for the first literal that mixes types, in an expression that compiles otherwise."""
    words = [text for kind, text in tokenize(expression) if kind not in ("space", "comment")]
    for entries, scope in _entry_groups(words, ("", "")):
        types = (_type_of(entry, scope, environment) for entry in entries)
        expected, *others = dict.fromkeys(filter(None, types)) or [""]
        if others:
            return f"compilation failed: expected type '{expected}' but found '{others[0]}'"
    return ""


def _entry_groups(words: Sequence[str], scope: _Scope) -> Iterator[tuple[list[list[str]], _Scope]]:
    """Yield the entries of each list, and the keys and the values of each map. `format` takes any list."""
    start = index = 0
    while index < len(words):
        word = words[index]
        if word not in ("(", "[", "{"):
            is_operator = word == "in" or not (word[-1] in ".'\"_" or word[-1].isalnum() or words[index - 1] == ".")
            start = index + 1 if is_operator else start
            index += 1
            continue
        end = closing_bracket_index(words, index)
        parts = _split(words[index + 1 : end], ",")
        if word == "[" and index == start and len(parts) > 1:
            yield parts, scope
        elif word == "{" and len(parts) > 1:
            pairs = [pair for part in parts if len(pair := _split(part, ":")) == 2]
            yield from (([pair[side] for pair in pairs], scope) for side in (0, 1))
        callee = words[start:index] if word == "(" else []
        for position, part in enumerate(parts) if callee[-1:] != ["format"] else ():
            yield from _entry_groups(part, _argument_scope(callee, parts[:position], scope))
        index = end + 1


def _argument_scope(callee: Sequence[str], earlier_arguments: Sequence[list[str]], scope: _Scope) -> _Scope:
    before, after = scope
    if list(callee) == ["cel", ".", "bind"] and len(earlier_arguments) == 2:
        return f"{before}cel.bind({', '.join(map(_text, earlier_arguments))}, ", f"){after}"
    if len(callee) > 2 and callee[-1] in _LOOPS and earlier_arguments:
        return f"{before}{_text(callee[:-1])}map({_text(earlier_arguments[0])}, ", f")[0]{after}"
    return scope


def _split(words: Sequence[str], separator: str) -> list[list[str]]:
    parts: list[list[str]] = [[]]
    depth = 0
    for word in words:
        depth += (word in ("(", "[", "{")) - (word in (")", "]", "}"))
        if word == separator and not depth:
            parts.append([])
        else:
            parts[-1].append(word)
    return [part for part in parts if part]


def _text(words: Sequence[str]) -> str:
    return "".join(" in " if word == "in" else word for word in words)


def _type_of(entry: Sequence[str], scope: _Scope, environment: Any) -> str:
    """Return upstream's name for the type of an entry, or an empty string if ours may differ from it."""
    text = f"({_text(entry[1:])}).value()" if entry[0] == "?" else _text(entry)
    try:
        name = environment.compile(text.join(scope)).return_type().name()
    except RuntimeError:
        return ""
    name = str(name).lower().replace("<", "(").replace(">", ")")
    if "dyn" in name and (name != "dyn" or _LOOSELY_TYPED.search(text.join(scope))):
        return ""
    return _UPSTREAM_NAMES.get(name, name)
