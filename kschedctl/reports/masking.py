"""Mask rejected values in what people publish. CI masks secrets in its log, but not in a comment or an artifact.

A value is often rejected because it is in the wrong field, so the field says nothing about whether it is a secret.
Causes, steps and edits repeat it, so it is masked in the finished report, wherever it occurs.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any, Final, TypeVar

import msgspec

from kschedctl.objects.field_errors import go_json
from kschedctl.objects.go.semantics import quote, unquote
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.workload_output import without_hook_output
from kschedctl.reports.blocked_facts import QuotedRecord
from kschedctl.safe_text import map_strings
from kschedctl.sources.credentials import (
    ERROR_TYPE,
    FIELD_ERROR,
    MASK,
    MAY_HAVE_CREDENTIAL,
    STRING,
    URL,
    is_harmless,
    mask_credentials,
    mask_settings,
    mask_value,
)

T = TypeVar("T")

_PARENT_PATH: Final = r"(?:[\w.]|\[\d+\])++"
_UNKNOWN_KEY: Final = rf"(?s)unknown field {_PARENT_PATH}\[(.+)\]$| \[?{_PARENT_PATH}\[(.+?)\]: field not declared"
"""A path has a key in brackets unless it is a plain name."""
_MAY_NEED_MASK: Final = f'{ERROR_TYPE}|unknown field|://|/image"|"recorded":\\[{{'.encode()
# Each pattern takes the longest match, because a value can contain anything, including the text that follows it.
_VALUES_IN_ERRORS: Final = (
    (r"\bthe (string|number) (?:\".*\"|-?\d[-+.\w]*)", r"a \1"),
    (r"\bgot ['\"\[{\d-].*", "got another value"),
    (r"^.* (is not a valid|is out of range)", r"the value \1"),
    (FIELD_ERROR, r"\1"),
)

_MAX_SHORTENED_LENGTH: Final = 200


def without_values(message: str) -> str:
    """Remove every value from the message of an input error. An unreadable file may be a list of passwords."""
    for pattern, replacement in _VALUES_IN_ERRORS:
        message = re.sub(pattern, replacement, message, flags=re.DOTALL)
    return message


def mask_image(image: str) -> str:
    """Return an image name without its login, or mask all of it if another part is neither valid nor harmless."""
    login = re.fullmatch(r"(?s)(\w+://|)[^@].*@([^@]+/.*)", image)
    parts = re.split("[/:]|@(?=sha)", login[2] if login else image)
    if not all(re.fullmatch("[-a-z0-9_.]*", part) or is_harmless(part) for part in parts):
        return MASK
    return f"{login[1]}{MASK}@{login[2]}" if login else image


def masked(report: T) -> T:
    """Return a report, or several, without credentials and the rejected values that may be secret."""
    encoded = msgspec.json.encode(report, enc_hook=str)
    if re.search(_MAY_NEED_MASK, encoded):
        report = _with_masked_values(report)
    if re.search(MAY_HAVE_CREDENTIAL.encode(), encoded):
        report = map_strings(report, mask_settings)
    return report


def _with_masked_values(report: T) -> T:
    parts = list(_parts(report))
    names = {part.name for part in parts if isinstance(part, NamedObject) and re.fullmatch("[-a-z0-9.]+", part.name)}
    masks: dict[str, str] = {}
    for value, mask in dict(pair for part in parts for pair in _masks_in(part)).items():
        if mask != value:
            # The error of a parser quotes only the word that it cannot read.
            masks |= {word: MASK for word in re.findall(r"\w+", value) if not (word in mask or is_harmless(word))}
            masks |= dict.fromkeys(spellings(value), mask)
    masks = {text: mask for text, mask in masks.items() if not any(text in name for name in names)}
    if not masks:
        return report
    pattern = re.compile("|".join(map(re.escape, sorted(masks, key=len, reverse=True))))
    return map_strings(report, lambda text: pattern.sub(lambda match: masks[match[0]], text))


def _parts(value: Any) -> Iterator[object]:
    """Yield a value and everything in it."""
    yield value
    if isinstance(value, msgspec.Struct):
        value = msgspec.structs.astuple(value)
    if isinstance(value, dict | list | tuple):
        for child in value.items() if isinstance(value, dict) else value:
            yield from _parts(child)


def _masks_in(part: object) -> Iterator[tuple[str, str]]:
    """Yield each doubtful value that a part of a report quotes, with the text to show for it."""
    if isinstance(part, Setting) and part.value and part.path.endswith("/image"):
        yield part.value, mask_image(part.value)
    if isinstance(part, QuotedRecord):  # a report of an earlier release has the output of hooks and probes
        yield part.message, without_hook_output(part.reason, part.message)
    if not isinstance(part, str):
        return
    values = [match[1] or match[2] for match in re.finditer(_UNKNOWN_KEY, part)]
    # A lookahead finds the errors that follow a list too, whose end the pattern does not know.
    for _, written in re.findall(f"(?={FIELD_ERROR})", part):
        values += map(unquote, re.findall(STRING, written))
    yield from ((value, mask_value(value)) for value in values)
    yield from ((url, mask) for url in re.findall(URL, part) if (mask := mask_credentials(url)) != url)


def spellings(value: str) -> set[str]:
    """Return the forms of a value in messages, JSON Pointers, patches, YAML, shell commands and shortened text."""
    forms = {value, value.replace("~", "~0").replace("/", "~1")}
    forms |= {encode(form)[1:-1] for form in forms for encode in (json.dumps, go_json, quote, repr)}
    forms |= {form.replace("'", escape) for form in forms for escape in ("''", "'\"'\"'")}
    one_line = " ".join(json.dumps(value).replace('"', "").split())
    breaks = re.finditer("(?= )|-", one_line[:_MAX_SHORTENED_LENGTH])
    return {*forms, one_line, *(f"{one_line[: match.end()]} ..." for match in breaks)}
