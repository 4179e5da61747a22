"""Syntax checks for names, label keys and label values, with the API server's messages."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final

_DNS_LABEL: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_DNS_SUBDOMAIN: Final = rf"{_DNS_LABEL}(\.{_DNS_LABEL})*"
_QUALIFIED: Final = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_LABEL_VALUE: Final = f"({_QUALIFIED})?"

_dns_label_regex = re.compile(_DNS_LABEL)
_dns_subdomain_regex = re.compile(_DNS_SUBDOMAIN)
_qualified_name_regex = re.compile(_QUALIFIED)
_label_value_regex = re.compile(_LABEL_VALUE)

_ALPHANUMERIC_ENDS_TEXT = "and must start and end with an alphanumeric character"
_QUALIFIED_TEXT: Final = (
    "must consist of alphanumeric characters, '-', '_' or '.', "
    f"{_ALPHANUMERIC_ENDS_TEXT} (e.g. 'MyName',  or 'my.name',  "
    f"or '123-abc', regex used for validation is '{_QUALIFIED}')"
)
_LABEL_VALUE_TEXT: Final = (
    "a valid label must be an empty string or consist of alphanumeric characters, "
    f"'-', '_' or '.', {_ALPHANUMERIC_ENDS_TEXT} "
    f"(e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is '{_LABEL_VALUE}')"
)
_DNS_LABEL_TEXT: Final = (
    f"a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', {_ALPHANUMERIC_ENDS_TEXT} "
    f"(e.g. 'my-name',  or '123-abc', regex used for validation is '{_DNS_LABEL}')"
)
_DNS_SUBDOMAIN_TEXT: Final = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric "
    f"characters, '-' or '.', {_ALPHANUMERIC_ENDS_TEXT} "
    f"(e.g. 'example.com', regex used for validation is '{_DNS_SUBDOMAIN}')"
)


def too_long_message(max_length: int, length_unit: str = "characters") -> str:
    """Return the API server's length error. The unit that it names depends on the field."""
    return f"must be no more than {max_length} {length_unit}"


def byte_length(text: str) -> int:
    """Return the length in bytes, which is what limits measure even if their message says characters."""
    return len(text.encode(errors="surrogatepass"))


def dns_label_problems(name: str, length_unit: str = "characters") -> tuple[str, ...]:
    """Return the API server's errors for an RFC 1123 label."""
    problems = [too_long_message(63, length_unit)] if byte_length(name) > 63 else []
    if not _dns_label_regex.fullmatch(name):
        problems.append("must not contain dots" if _dns_subdomain_regex.fullmatch(name) else _DNS_LABEL_TEXT)
    return tuple(problems)


def dns_subdomain_problems(name: str, length_unit: str = "characters") -> tuple[str, ...]:
    """Return the API server's errors for an RFC 1123 subdomain."""
    problems = [too_long_message(253, length_unit)] if byte_length(name) > 253 else []
    if not _dns_subdomain_regex.fullmatch(name):
        problems.append(_DNS_SUBDOMAIN_TEXT)
    return tuple(problems)


@lru_cache(maxsize=8192)
def label_key_problems(key: str, *, in_bytes: bool = True) -> tuple[str, ...]:
    """Return the API server's errors for a label key.

    `in_bytes` selects the newer wording: limits in bytes, and "label key" instead of "qualified name".
    """
    prefix, slash, name = key.rpartition("/")
    if "/" in prefix:
        message_subject = "a valid label key" if in_bytes else "a qualified name"
        prefix_text = "an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')"
        return (f"{message_subject} {_QUALIFIED_TEXT} with {prefix_text}",)
    problems = []
    if slash:
        prefix_problems = dns_subdomain_problems(prefix) if prefix else ("must be non-empty",)
        problems += [f"prefix part {_with_length_unit(problem, in_bytes)}" for problem in prefix_problems]
    if not name:
        problems.append("name part must be non-empty")
    elif byte_length(name) > 63:
        problems.append(f"name part {_with_length_unit(too_long_message(63), in_bytes)}")
    if not _qualified_name_regex.fullmatch(name):
        problems.append(f"name part {_QUALIFIED_TEXT}")
    return tuple(problems)


@lru_cache(maxsize=8192)
def label_value_problems(value: str, *, in_bytes: bool = True) -> tuple[str, ...]:
    """Return the API server's errors for a label value. `in_bytes` selects the newer wording."""
    problems = [_with_length_unit(too_long_message(63), in_bytes)] if byte_length(value) > 63 else []
    if not _label_value_regex.fullmatch(value):
        problems.append(_LABEL_VALUE_TEXT)
    return tuple(problems)


def _with_length_unit(message: str, in_bytes: bool) -> str:
    return message.replace("characters", "bytes") if in_bytes and message.startswith("must be no more") else message
