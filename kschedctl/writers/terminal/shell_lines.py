"""Continue a long shell command on further lines, so that it can be pasted as it is printed."""

from __future__ import annotations

import re
from typing import Final

_WORD: Final = re.compile(r"""(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^\s'"\\])+""", re.DOTALL)
_JSON_PIECE: Final = re.compile(r'(?:"(?:[^"\\]|\\.)*"|[^",{])*[,{]?')
_JSON_ARGUMENT: Final = re.compile(r"""(?:-p |--patch )?'\[?\{"[^']*'""")
_CONTINUATION: Final = " \\"
_INDENT: Final = "  "


def shell_lines(command: str, width: int) -> list[str]:
    """Break a command between its arguments, and a quoted JSON document between its members.

    Neither changes its meaning, even if every line is indented. An argument that cannot be broken stays too long.
    """
    words = _WORD.findall(command)
    if len(command) <= width or " ".join(words) != command or any(word.startswith("#") for word in words):
        return [command]
    first, *arguments = _with_values(words)
    lines = [first]
    for number, argument in enumerate(arguments, 1):
        max_length = width if number == len(arguments) else width - len(_CONTINUATION)
        if argument not in ("&&", "|") and len(lines[-1]) + 1 + len(argument) <= max_length:
            lines[-1] += f" {argument}"
        else:
            lines[-1] += _CONTINUATION
            lines += _argument_lines(argument, max_length)
    return lines


def _with_values(words: list[str]) -> list[str]:
    """Keep each option on one line with its value."""
    arguments = list[str]()
    takes_value = False
    for word in words:
        if takes_value and not word.startswith(("-", "&", "|")):
            arguments[-1] += f" {word}"
        else:
            arguments.append(word)
        takes_value = word.startswith("-") and "=" not in word
    return arguments


def _argument_lines(argument: str, width: int) -> list[str]:
    pieces = _JSON_PIECE.findall(argument) if _JSON_ARGUMENT.fullmatch(argument) else []
    if "".join(pieces) != argument:
        return [_INDENT + argument]
    lines = [_INDENT]
    for piece in filter(None, pieces):
        if lines[-1].strip() and len(lines[-1]) + len(piece) > width:
            lines.append(_INDENT * 2)
        lines[-1] += piece
    return lines
