"""Expand `${variable}` expressions as fluxcd/pkg/envsubst does. It differs from a shell in many details."""

from __future__ import annotations

import re
from collections.abc import Callable
from fnmatch import fnmatchcase
from typing import Final

from kschedctl.gitops.failures import RenderError
from kschedctl.products.sync_errors import SyncErrorCode

Lookup = Callable[[str, bool], str]
"""Returns the value of a variable, given its name and whether the expression has a default."""

_DEFAULT_OPERATORS: Final = ("=", ":=", ":-", ":?", ":+")


def expand(text: str, lookup: Lookup) -> str:
    """Return the text with all expressions replaced. `$$` stands for `$`."""
    return _Expansion(text, lookup).whole_text()


class _Expansion:
    def __init__(self, text: str, lookup: Lookup) -> None:
        self._text = text
        self._lookup = lookup
        self._position = 0

    def whole_text(self) -> str:
        parts = []
        while self._position < len(self._text):
            if self._take(r"\$\{"):
                parts.append(self._expression())
            else:
                parts.append("$" if self._take(r"\$\$?") else self._take(r"[^$]+"))
        return "".join(parts)

    def _take(self, pattern: str) -> str:
        match = re.compile(pattern).match(self._text, self._position)
        token = match[0] if match else ""
        self._position += len(token)
        return token

    def _require(self, pattern: str) -> str:
        if token := self._take(pattern):
            return token
        start = self._text.rfind("${", 0, self._position)
        name = re.split(r"\W", self._text[start + 2 :], maxsplit=1)[0]
        raise RenderError(f"Flux cannot parse ${{{name}...}}", SyncErrorCode.SUBSTITUTION_FAILED)

    def _expression(self) -> str:
        is_length = self._take("#")
        name = self._require(r"\w+")
        operator = "" if is_length else self._take(r":[-=?+]?|=|[,^]{1,2}|/[/#%]?|##?|%%?")
        arguments = self._arguments(operator)
        self._require("}")
        value = self._lookup(name, operator in _DEFAULT_OPERATORS)
        return str(len(value.encode())) if is_length else _apply(operator, value, arguments)

    def _arguments(self, operator: str) -> list[str]:
        arguments = []
        if operator in _DEFAULT_OPERATORS:
            while not self._text.startswith("}", self._position):
                arguments.append(self._argument("}"))
        elif operator == ":":
            arguments.append(self._argument(":}"))
            if self._take(":+"):
                arguments.append(self._argument("}"))
        elif operator.startswith("/"):
            arguments.append(self._argument("/", has_escapes=True))
            self._require("/+")
            if not self._text.startswith("}", self._position):
                arguments.append(self._argument("}", has_escapes=True))
        elif operator.startswith(("#", "%")):
            arguments.append(self._argument("}"))
        return arguments

    def _argument(self, terminators: str, *, has_escapes: bool = False) -> str:
        if self._take(r"\$\{"):
            return self._expression()
        escapes = r"\$\$|\\[/\\]"
        character = rf"(?!\$\{{)[^{terminators}]"
        if not has_escapes:
            return self._require(f"(?:{character})+")
        return re.sub(escapes, lambda match: match[0][1], self._require(f"(?:{escapes}|{character})+"))


def _apply(operator: str, value: str, arguments: list[str]) -> str:
    match operator:
        case ",":
            return value[:1].lower() + value[1:]
        case "^":
            return value[:1].upper() + value[1:]
        case ",,":
            return value.lower()
        case "^^":
            return value.upper()
        case ":":
            return _substring(value, arguments)
        case "#" | "##":
            return _without_prefix(value, arguments[0], is_longest=operator == "##")
        case "%" | "%%":
            return _without_prefix(value[::-1], arguments[0][::-1], is_longest=operator == "%%")[::-1]
        case "/" | "//":
            return value.replace(arguments[0], "".join(arguments[1:]), 1 if operator == "/" else -1)
        case "/#" if len(arguments) > 1 and value.startswith(arguments[0]):
            return arguments[1] + value.removeprefix(arguments[0])
        case "/%" if len(arguments) > 1 and value.endswith(arguments[0]):
            return value.removesuffix(arguments[0]) + arguments[1]
    return value or ("".join(arguments) if operator in _DEFAULT_OPERATORS else "")


def _substring(value: str, arguments: list[str]) -> str:
    if not all(re.fullmatch(r"[-+]?[0-9]+", argument) for argument in arguments):
        return value
    length = int(arguments[1]) if len(arguments) > 1 else None
    return value.encode()[int(arguments[0]) :][:length].decode(errors="replace")


def _without_prefix(value: str, pattern: str, *, is_longest: bool) -> str:
    if "[" in pattern or "\\" in pattern:
        raise RenderError("a variable pattern with brackets or backslashes is not supported")
    lengths = [length for length in range(1, len(value) + 1) if fnmatchcase(value[:length], pattern)]
    return value[lengths[-1 if is_longest else 0] :] if lengths else value
