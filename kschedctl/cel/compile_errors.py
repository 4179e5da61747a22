"""Find the names and types for which the API server does not compile an expression.

Our library has other functions than Kubernetes, so only its errors about operators and plain types count.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl.cel.policy_scope import checked_type
from kschedctl.cel.reads import MACROS, NAMESPACES, Read, Schema, code_of, reads_in

_FUNCTIONS: Final = (
    # The standard definitions, and cel-go's extensions for strings, lists and optional values
    "bool bytes contains double duration dyn endsWith has int matches size startsWith string timestamp type uint "
    "getDate getDayOfMonth getDayOfWeek getDayOfYear getFullYear getHours getMilliseconds getMinutes getMonth "
    "getSeconds charAt format indexOf join lastIndexOf lowerAscii replace reverse split substring trim upperAscii "
    "distinct first flatten last slice sort hasValue or orValue unwrapOpt value "
    # k8s.io/apiserver/pkg/cel/library
    "includes isSorted max min sum find findAll validate "
    "getEscapedPath getHost getHostname getPort getQuery getScheme isURL url "
    "cidr containsCIDR containsIP family ip isCanonical isCIDR isGlobalUnicast isIP isLinkLocalMulticast "
    "isLinkLocalUnicast isLoopback isUnspecified masked prefixLength "
    "allowed check error errored fieldSelector group labelSelector name namespace path reason resource "
    "serviceAccount subresource "
    "add asApproximateFloat asInteger compareTo isGreaterThan isInteger isLessThan isQuantity quantity sign sub "
    "isSemver major minor patch semver"
)
_CALLABLE: Final = frozenset((*_FUNCTIONS.split(), *MACROS, "in"))
_PLAIN_TYPES: Final = {"boolean": "bool", "integer": "int", "number": "double", "string": "string"}
_TYPED_FORMATS: Final = ("byte", "date", "date-time", "duration")
_OVERLOAD_ERROR: Final = re.compile(
    r"no matching overload for '([^\w']*_[^a-zA-Z']*|@in|contains|endsWith|matches|size|startsWith)' "
    r"applied to '([^']*)'"
)
_MAX_WORDS: Final = 5000
_MAX_LOOPS: Final = 100


def compile_error(expression: str, variables: Mapping[str, Schema], result_type: str = "") -> str:
    """Return the first error, or an empty string. `result_type` is `bool` or `string` if only that is allowed."""
    code = code_of(expression)
    if not is_checked(code):
        return ""
    reads = list(reads_in(code, variables))
    actual_type, errors = checked_type(_with_typed_reads(code, reads))
    if re.search(r"Syntax error: (mismatched|unexpected|unterminated)", errors):
        return "syntax error"
    if error := next((read.error for read in reads if read.error), "") or _unknown_function(code):
        return error
    for function, arguments in _OVERLOAD_ERROR.findall(errors):
        types = set(re.findall(r"[\w.]+", arguments.replace(".(", " ")))
        is_numeric_order = function[1] in "<>" and types <= {"int", "double"}
        if types <= {*_PLAIN_TYPES.values(), "list", "null_type"} and not is_numeric_order:
            return f"found no matching overload for '{function}' applied to '{arguments}'"
    is_wrong = result_type and actual_type != result_type and actual_type in _PLAIN_TYPES.values()
    return f"must evaluate to {result_type}" if is_wrong else ""


def is_checked(code: Sequence[str]) -> bool:
    """Return whether an expression has no quoted field name, and is small enough to be followed."""
    return "`" not in code and len(code) <= _MAX_WORDS and sum(word in MACROS for word in code) <= _MAX_LOOPS


def _unknown_function(code: Sequence[str]) -> str:
    for index, word in enumerate(code[:-1]):
        is_qualified = index > 1 and code[index - 1] == "." and code[index - 2] in NAMESPACES
        if code[index + 1] == "(" and word.isidentifier() and word not in _CALLABLE and not is_qualified:
            return f"undeclared reference to '{word}'"
    return ""


def _with_typed_reads(code: Sequence[str], reads: Sequence[Read]) -> str:
    """Return an expression for the environment of policies, in which each read has the type of its schema."""
    words = [f" {word} " if word[0].isalpha() or word[0] in "_'\"" else word for word in code]
    for read in reads:
        plain_type = _PLAIN_TYPES.get(str(read.schema.get("type")))
        is_tested = list(code[max(read.start - 2, 0) : read.start]) == ["has", "("]
        is_plain = plain_type and not is_tested and read.schema.get("format") not in _TYPED_FORMATS
        stand_in = f" {plain_type}(object) " if is_plain else " object.field "
        words[read.start : read.end] = [stand_in, *[""] * (read.end - read.start - 1)]
    return "".join(words)
