"""CEL text handling: rewriting expressions for our variables, and errors into kube-scheduler's wording."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from msgspec import Struct

from kschedctl.cel.operators import tokenize
from kschedctl.errors import UnsupportedError

_DOMAIN_MAP_FIELDS = ("attributes", "capacity")
DOMAIN_LOOKUP_VARIABLES = {name: f"device_{name}_by_domain" for name in _DOMAIN_MAP_FIELDS}
"""For `attributes` and `capacity`, the variable in which missing domains are empty maps."""

QUANTITY_TYPE = "map(int, string)"
_SEMVER_TYPE_PATTERN = re.compile(r"(?<=[(, ])bytes(?=[,)])")
"""The CEL types that represent quantities and versions. No other value in a selector has these types."""

_UNSUPPORTED_FUNCTIONS = frozenset(
    {
        "all",
        "exists",
        "existsOne",
        "exists_one",
        "authorizer",
        "cidr",
        "containsCIDR",
        "containsIP",
        "family",
        "format",
        "getEscapedPath",
        "getHost",
        "getHostname",
        "getPort",
        "getQuery",
        "getScheme",
        "group",
        "ip",
        "isCIDR",
        "isGlobalUnicast",
        "isIP",
        "isLinkLocalMulticast",
        "isLinkLocalUnicast",
        "isLoopback",
        "isURL",
        "isUnspecified",
        "masked",
        "path",
        "prefixLength",
        "resource",
        "sortBy",
        "transformList",
        "transformMap",
        "transformMapEntry",
        "url",
        "validate",
    }
)
"""Kubernetes CEL functions that are not implemented. The first four work only with one variable."""

_UNDECLARED_REFERENCE_ERROR = re.compile(r"undeclared reference to '([^']+)'")
_NO_LIST_OVERLOAD = re.compile(r"no matching overload for '((?:last)?[iI]ndexOf)' applied to '\(list")
_NUMERIC_ORDERING = re.compile(r"overload for '_[<>]=?_' applied to '\((?:u?int|double), (?:u?int|double)\)'")
_UNDEFINED_FIELD_ERROR = re.compile(r"undeclared reference to 'device\.(\w+)' \(in container ''\)")
_KEY_NOT_FOUND_ERROR = re.compile(r'Key not found in map : "?(.*?)"?$', re.DOTALL)
_NO_OVERLOAD_ERROR = re.compile(
    r"No matching overloads found : (?:\((?P<target>\w+)\)\.)?(?P<name>[^(]+)(?:\((?P<args>.*)\))?$"
)
_PLAIN_STRING = re.compile(r""""[^"\\\n]+"|'[^'\\\n]+'""")
_PLAIN_FIELDS = ([".", "driver"], [".", "allowMultipleAllocations"])
_MISSING_KEY = "no such key: "
_HAS_BUILTIN_FIELD = re.compile(
    r"\bhas\(\s*device\s*\.\s*(?:driver|attributes|capacity|allowMultipleAllocations)\s*\)"
)
_INDEX_ERROR = re.compile(r"Index error: index=(-?\d+) size=\d+")
_UPSTREAM_TYPE_NAMES = {"int64": "int", "uint64": "uint", "map": "kubernetes.Quantity", "bytes": "kubernetes.Semver"}


class AttributeReference(NamedTuple):
    """An attribute or a capacity that is looked up by its full name."""

    kind: str
    """`attributes` or `capacity`."""
    domain: str
    name: str


class RewrittenExpression(Struct, frozen=True):
    """An expression rewritten to use kschedctl's CEL variables."""

    text: str
    candidate_domains: tuple[str, ...]
    """String literals and selected names, which are the domains that it might look up."""
    aliases_domain_map: bool
    """Whether it passes a domain map elsewhere, which hides the keys that it looks up."""
    references: frozenset[AttributeReference] | None
    """All attributes and capacities that the result depends on, or None if they cannot be determined."""


def rewrite(expression: str) -> RewrittenExpression:
    """Redirect each domain lookup to the variable that contains every domain that might be requested."""
    all_tokens = tokenize(expression)
    candidate_domains = [_unquoted(token_text) for token_kind, token_text in all_tokens if token_kind == "string"]
    code_indexes = [i for i, (token_kind, _) in enumerate(all_tokens) if token_kind not in ("space", "comment")]
    token_texts = [token_text for _, token_text in all_tokens]
    aliases_domain_map = False
    references: set[AttributeReference | None] = set()

    for position, i in enumerate(code_indexes):
        next_texts = [token_texts[j] for j in code_indexes[position : position + 9]] + [""] * 9
        if next_texts[0] == "device" and next_texts[1:3] not in _PLAIN_FIELDS:
            references.add(_parse_reference(next_texts[2:]))
        if next_texts[:2] != ["device", "."] or next_texts[2] not in _DOMAIN_MAP_FIELDS:
            continue
        preceding_texts = [all_tokens[j][1] for j in code_indexes[max(0, position - 2) : position]]
        if preceding_texts[-1:] == ["."]:
            continue
        if _is_key_lookup(next_texts[3:]):
            token_texts[i] = DOMAIN_LOOKUP_VARIABLES[next_texts[2]]
            token_texts[code_indexes[position + 1]] = token_texts[code_indexes[position + 2]] = ""
            candidate_domains += [name for name in next_texts[4:6] if name.isidentifier()]
        elif not _is_only_iterated(next_texts[3:], preceding_texts):
            aliases_domain_map = True
    known_references = None if None in references else frozenset(filter(None, references))
    unique_domains = tuple(dict.fromkeys(candidate_domains))
    return RewrittenExpression("".join(token_texts), unique_domains, aliases_domain_map, known_references)


def _parse_reference(next_texts: list[str]) -> AttributeReference | None:
    """Return what `attributes["domain"].name` or `attributes["domain"]["name"]` reads, None for all other forms."""
    kind, opening, domain, closing, *following_tokens = next_texts
    if kind not in _DOMAIN_MAP_FIELDS or opening != "[" or closing != "]" or not _PLAIN_STRING.fullmatch(domain):
        return None
    if following_tokens[0] == "." and following_tokens[1].isidentifier() and following_tokens[2] != "(":
        return AttributeReference(kind, domain[1:-1], following_tokens[1])
    if following_tokens[0] == "[" and following_tokens[2] == "]" and _PLAIN_STRING.fullmatch(following_tokens[1]):
        return AttributeReference(kind, domain[1:-1], following_tokens[1][1:-1])
    return None


def _is_key_lookup(next_texts: list[str]) -> bool:
    """Return whether the tokens after a map of domains index it or select from it."""
    if next_texts[0] == "[":
        return True
    if next_texts[0] != ".":
        return False
    following_tokens = next_texts[2:] if next_texts[1] == "?" else next_texts[1:]
    return following_tokens[0].isidentifier() and following_tokens[1] != "("


def _is_only_iterated(next_texts: list[str], preceding_tokens: list[str]) -> bool:
    """Return whether a map of domains is only iterated, measured or searched for a key."""
    return next_texts[:1] == ["."] or preceding_tokens[-1:] == ["in"] or preceding_tokens == ["size", "("]


def without_presence_tests(expression: str) -> str:
    """Replace `has()` tests of fields that every device has with `true`.

    The replacement is padded so that positions in error messages do not shift.
    """
    return _HAS_BUILTIN_FIELD.sub(lambda match: "true".ljust(len(match[0])), expression)


def _unquoted(string_literal: str) -> str:
    quoted_text = string_literal.lstrip("rRbB")
    quote_length = 3 if quoted_text[:3] in ('"""', "'''") and len(quoted_text) >= 6 else 1
    return quoted_text[quote_length:-quote_length]


def compile_problem(error_text: str) -> str:
    """Return the error message for a failed compilation.

    Raises:
        UnsupportedError: The expression uses a Kubernetes function that is not implemented.
    """
    error_body = error_text.removeprefix("INVALID_ARGUMENT: ").removesuffix(" [INVALID_ARGUMENT]")
    undeclared_names = set(_UNDECLARED_REFERENCE_ERROR.findall(error_body))
    unsupported_functions = sorted(undeclared_names & _UNSUPPORTED_FUNCTIONS) + _NO_LIST_OVERLOAD.findall(error_body)
    if unsupported_functions:
        raise UnsupportedError(
            f"the CEL function {unsupported_functions[0]} is not supported in device selectors",
            hint="write the selector without it",
        )
    error_body = _UNDEFINED_FIELD_ERROR.sub(r"undefined field '\1'", error_body)
    error_body = error_body.replace(QUANTITY_TYPE, "kubernetes.Quantity")
    return "compilation failed: " + _SEMVER_TYPE_PATTERN.sub("kubernetes.Semver", error_body)


def only_orders_mixed_numbers(error_text: str) -> bool:
    """Return whether all errors of a compilation are like `1 < 2.0`, which Kubernetes allows."""
    return len(_NUMERIC_ORDERING.findall(error_text)) == error_text.count("ERROR:") > 0


def missing_key(error_text: str) -> str | None:
    """Return the key that the text of a runtime problem says is missing."""
    return error_text.removeprefix(_MISSING_KEY) if error_text.startswith(_MISSING_KEY) else None


def with_optional_field_hint(error_text: str) -> str:
    """Append kube-scheduler's advice about optional fields to a missing-key error."""
    if _MISSING_KEY not in error_text:
        return error_text
    chaining_advice = "using CEL optional chaining (.? followed by orValue())"
    return f"{error_text}. consider {chaining_advice} or guarding the check with has() for optional fields"


def runtime_problem(error_text: str) -> str:
    """Return the error text of a failed evaluation."""
    error_body = re.sub(r"^[A-Z_]+: ", "", error_text)
    if match := _KEY_NOT_FOUND_ERROR.search(error_body):
        return f"{_MISSING_KEY}{match[1]}"
    if match := _NO_OVERLOAD_ERROR.search(error_body):
        if not match["name"].isidentifier():
            return "no such overload"
        type_names = ", ".join(_overload_type_names(match["target"], match["args"] or ""))
        return f"no such overload: {match['name'].removeprefix('k8s_')}({type_names})"
    if match := _INDEX_ERROR.search(error_body):
        return f"index out of bounds: {match[1]}"
    return {"divide by zero": "division by zero"}.get(error_body, error_body)


def _overload_type_names(receiver_type: str | None, args: str) -> Iterator[str]:
    for type_name in filter(None, [receiver_type, *args.split(", ")]):
        yield _UPSTREAM_TYPE_NAMES.get(type_name, type_name)
