"""A lower bound of the cost that the API server estimates for a rule of a CRD, after apiextensions-apiserver.

The estimate assumes the largest value that the schema allows, or that fits in a request. The bound counts the reads,
their loops and the searches in them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import ceil, prod
from typing import Final

from kschedctl.cel.compile_errors import is_checked
from kschedctl.cel.reads import LOOPS, Read, Schema, code_of, part_of, reads_in

MAX_RULE_COST: Final = 10_000_000
_REQUEST_BYTES: Final = 3 * 1024 * 1024 - 2
_BYTES_PER_CHARACTER: Final = 4
_MIN_BYTES: Final = {"boolean": 4, "integer": 1, "number": 1}
_MAX_TIME_BYTES: Final = 22
_LOOP_STEP_COST: Final = 2
_STRING_SCANS: Final = (
    *("cidr", "ip", "isCIDR", "isIP", "isQuantity", "quantity", "url", "validate"),
    *("lowerAscii", "replace", "split", "substring", "trim", "upperAscii"),
)


def min_rule_cost(expression: str, variables: Mapping[str, Schema], parents: Sequence[Schema]) -> int:
    """Return the bound for all values of `self`. `parents` are the lists and maps that hold it."""
    code = code_of(expression)
    if not is_checked(code):
        return 0
    bounds = [_declared_size(parent) for parent in parents]
    fitting_count = _REQUEST_BYTES // (_min_bytes(variables["self"]) + 1)
    count = fitting_count if None in bounds else prod(bound or 0 for bound in bounds)
    costs = [prod(map(_max_size, read.loops)) * _step_cost(code, read) for read in reads_in(code, variables)]
    # Of the branches of a conditional, only the costlier one counts.
    return count * (max(costs, default=0) if "?" in code else sum(costs))


def _step_cost(code: Sequence[str], read: Read) -> int:
    before = ["", "", "", "", *code[max(read.start - 4, 0) : read.start]]
    selection_cost = before[-2] != "has" and read.end > read.start + 1
    loop_cost = _LOOP_STEP_COST if before[-1] == "," and before[-4] in LOOPS else 0
    return 1 + selection_cost + loop_cost + _scan_cost(read.schema, before, code[read.end : read.end + 5])


def _scan_cost(schema: Schema, before: Sequence[str], after: Sequence[str]) -> int:
    """Return the cost of the function that gets a string or a list, if it reads all of that."""
    size = _max_size(schema)
    item = part_of(schema, "items")
    match after:
        case [".", "matches" | "find" | "findAll", "(", pattern, ")"] if pattern[-1] in "'\"":
            return ceil(size / 10) * ceil(_min_length(pattern) / 4)
        case [".", "contains", "(", text, ")"] if text[-1] in "'\"":
            return ceil(size / 10) * ceil(_min_length(text) / 10)
        case [".", "indexOf" | "lastIndexOf" | "isSorted" | "max" | "min" | "sum", *_] if item:
            return size * (1 + _max_size(item) // 10)
        case [".", name, *_]:
            return size // 10 if name in _STRING_SCANS and not item else 0
        case [")", *_] if before[-1] == "(" and before[-2] in _STRING_SCANS:
            return size // 10
    return size if item and before[-1] == "in" and "[" not in after[:1] else 0


def _min_length(literal: str) -> int:
    return len(literal.lstrip("rR").strip("'\"").replace("\\", ""))


def _declared_size(schema: Schema) -> int | None:
    sizes = (schema.get(keyword) for keyword in ("maxItems", "maxProperties", "maxLength"))
    return next((max(size, 0) for size in sizes if isinstance(size, int)), None)


def _max_size(schema: Schema) -> int:
    """Return the number of entries or bytes, or 1 if that is not known."""
    declared = _declared_size(schema)
    if schema.get("type") == "string" and not (schema.get("format") or schema.get("enum")):
        return _REQUEST_BYTES if declared is None else declared * _BYTES_PER_CHARACTER
    for keyword, separator_bytes in (("items", 1), ("additionalProperties", 6)):
        if entry := part_of(schema, keyword):
            return _REQUEST_BYTES // (_min_bytes(entry) + separator_bytes) if declared is None else declared
    return 1


def _min_bytes(schema: Schema) -> int:
    """Return the size of the shortest JSON of a value."""
    if schema.get("type") == "string" and schema.get("format"):
        return _MAX_TIME_BYTES
    properties = part_of(schema, "properties")
    required = schema.get("required")
    names = [name for name in properties if isinstance(required, list) and name in required]
    fields = ((str(name), part_of(properties, name)) for name in names)
    field_bytes = sum(len(name) + _min_bytes(field) + 4 for name, field in fields if "default" not in field)
    return _MIN_BYTES.get(str(schema.get("type")), 2) + field_bytes
