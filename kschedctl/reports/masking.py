"""The one mask through which every report, warning and error passes, whatever its format or destination.

Causes, steps and edits repeat a value, so it is masked in the finished report, wherever it occurs. That precedes the
layout, which wraps and shortens text. Data that is read back, such as a snapshot or a saved fix, never comes here.
"""

from __future__ import annotations

import re
from typing import Any, Final, TypeVar, cast

import msgspec
from msgspec.structs import replace

from kschedctl.safe_text import map_strings
from kschedctl.sources.credentials import MASK, may_have_credential
from kschedctl.sources.known_secrets import KnownSecrets, known_secrets

T = TypeVar("T")

_SIGNS_OF_A_VALUE: Final = (
    *(b" value: ", b"Not found: ", b"the string ", b"the number ", b" is not a valid"),
    *(b"unknown field", b"field not declared", b'/image"'),
    *(b"Hook", b"lifecycle hook", b" probe ", b"Container failed with"),  # a workload's own output
    MASK.encode(),
)
_SIGN_OF_A_PRIVATE_DIFF: Final = b'"isPrivate":true'
_URL_WITH_SECRET: Final = rb':/[^\s"]*[@?]'
_TO_BE_APPLIED: Final = ("command", "commands", "further_commands", "patch", "entry", "diff")
"""The fields that a reader pastes or applies."""


def masked(output: T, *, keeps_private_diffs: bool = False) -> T:
    """Return a report, a part of one or a message without what may be secret. Most need no copy.

    Commands and patches that would hold the mask are left out, because they are not the ones that were tested.
    """
    known = known_secrets() or KnownSecrets()
    for chart in known.charts:
        output = chart.masked(output)
    encoded = _as_json(output)
    if not keeps_private_diffs and (encoded is None or _SIGN_OF_A_PRIVATE_DIFF in encoded):
        output = _without_private_diffs(output)
    if not (known.masks or encoded is None or _may_need_mask(encoded)):
        return output
    from kschedctl.reports.quoted_values import replacements  # most answers quote no value

    new_texts = replacements(output, known)
    if not new_texts:
        return output
    return cast("T", _without_masked_commands(map_strings(output, lambda text: new_texts.get(text, text))))


def _as_json(output: object) -> bytes | None:
    """A search of this is far quicker than a walk through the report on a large cluster."""
    try:
        return msgspec.json.encode(output, enc_hook=lambda _: None)
    except (TypeError, UnicodeError):
        return None


def _may_need_mask(encoded: bytes) -> bool:
    has_sign = any(sign in encoded for sign in _SIGNS_OF_A_VALUE)
    return has_sign or may_have_credential(encoded) or re.search(_URL_WITH_SECRET, encoded) is not None


def _without_private_diffs(part: Any) -> Any:
    if type(part) in (list, tuple):
        return type(part)(map(_without_private_diffs, part))
    if not isinstance(part, msgspec.Struct):
        return part
    fields = {name: _without_private_diffs(getattr(part, name)) for name in part.__struct_fields__}
    return replace(part, **fields | ({"diff": ""} if fields.get("is_private") else {}))


def _without_masked_commands(part: Any) -> Any:
    if type(part) in (list, tuple):
        return type(part)(map(_without_masked_commands, part))
    if not isinstance(part, msgspec.Struct):
        return part
    fields = {name: _without_masked_commands(getattr(part, name)) for name in part.__struct_fields__}
    for name, value in fields.items():
        # A list goes as a whole. Its first command might delete what the masked one would create again.
        if name in _TO_BE_APPLIED and isinstance(value, str | list | tuple | dict) and MASK in str(value):
            fields[name] = type(value)()
    return replace(part, **fields)
