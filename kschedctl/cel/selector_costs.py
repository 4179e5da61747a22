"""The worst-case cost that the API server estimates for a device selector.

It follows cel-go's `checker.Cost`, with the `CostEstimator` of k8s.io/apiserver and the sizes that
k8s.io/dynamic-resource-allocation declares. Many functions lose the size of their result, and reading all of such a
value exceeds any limit.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from math import ceil
from typing import Final, NamedTuple

from kschedctl.cel.syntax import Expression, parse

_UNKNOWN_SIZE: Final = 2**64
_LIST_COST: Final = 10
_MAP_COST: Final = 30


class _Value(NamedTuple):
    """What is known about a result. `kind` is scalar, string, list, map, optional, opaque or any."""

    kind: str
    size: int = _UNKNOWN_SIZE
    key: _Value | None = None
    item: _Value | None = None


_Estimate = tuple[int, _Value]
"""A cost, and the result."""
_Scope = Mapping[str, _Value]

_SCALAR: Final = _Value("scalar", 1)
_STRING: Final = _Value("string")
_OPAQUE: Final = _Value("opaque")
_ANY: Final = _Value("any")
_ATTRIBUTE: Final = _Value("any", 64)
_DEVICE: Final = _Value("map")
_DEVICE_FIELDS: Final = {
    "driver": _Value("string", 63),
    "allowMultipleAllocations": _SCALAR,
    "attributes": _Value("map", 32, _Value("string", 63), _Value("map", 32, _Value("string", 32), _ATTRIBUTE)),
    "capacity": _Value("map", 32, _Value("string", 63), _Value("map", 32, _Value("string", 32), _Value("opaque", 0))),
}
_LOOP_COSTS: Final = {"all": (1, 3), "exists": (1, 4), "exists_one": (2, 2), "filter": (11, 13), "map": (11, 12)}
"""What the expansion of each macro adds, once and in every iteration."""
_ESCAPE: Final = re.compile(r"\\(?:[xX]..|u.{4}|U.{8}|[0-7]{3}|.)")


def max_selector_cost(expression: str) -> int:
    """Return the estimate for a selector that compiles.

    Raises:
        UnsupportedError: Its syntax is not supported.
    """
    return _estimate(parse(expression), {"device": _DEVICE})[0]


def _estimate(expression: Expression, scope: _Scope) -> _Estimate:
    match expression:
        case Expression("scalar"):
            return 0, _SCALAR
        case Expression("string", text):
            return 0, _Value("string", _literal_length(text))
        case Expression("name", name):
            return 1, scope.get(name, _OPAQUE)
        case Expression("call", "has", (Expression("select", _, (operand,)),)):
            return _estimate(operand, scope)[0], _SCALAR
        case Expression("call", "cel.bind", (variable, initial, body)):
            cost, value = _estimate(initial, scope)
            body_cost, result = _estimate(body, {**scope, variable.text: value})
            return _LIST_COST + cost + body_cost, result
        case Expression("call", "optMap" | "optFlatMap" as macro, (receiver, variable, body)):
            cost, value = _estimate(receiver, scope)
            body_cost, result = _estimate(body, {**scope, variable.text: _unsized(value.item)})
            return 2 * cost + _LIST_COST + 3 + body_cost, _optional(result) if macro == "optMap" else result
        case Expression("call", macro, (receiver, variable, *bodies)) if macro in _LOOP_COSTS:
            return _loop(macro, _estimate(receiver, scope), variable.text, bodies, scope)
    estimates = [_estimate(operand, scope) for operand in expression.operands]
    costs, values = [cost for cost, _ in estimates], [value for _, value in estimates]
    if expression[:2] == ("call", "?:"):
        return costs[0] + max(costs[1:]), _union(values[1:])
    own_cost, result = _operation(expression, values)
    return sum(costs) + own_cost, result


def _loop(macro: str, receiver: _Estimate, variable: str, bodies: Sequence[Expression], scope: _Scope) -> _Estimate:
    cost, collection = receiver
    element = collection.key or collection.item or _ANY
    estimates = [_estimate(body, {**scope, variable: element}) for body in bodies]
    fixed_cost, step_cost = _LOOP_COSTS[macro]
    cost += fixed_cost + collection.size * (step_cost + sum(body_cost for body_cost, _ in estimates))
    if macro not in ("map", "filter"):
        return cost, _SCALAR
    return cost, _Value("list", collection.size, item=_entry([estimates[-1][1] if macro == "map" else element]))


def _operation(expression: Expression, values: Sequence[_Value]) -> _Estimate:
    """Return the cost without that of the operands."""
    match expression.form, values:
        case "list", _:
            return _LIST_COST, _Value("list", len(values), item=_entry(values))
        case "map", _:
            return _MAP_COST, _Value("map", len(values) // 2, _entry(values[::2]), _entry(values[1::2]))
        case "select", [operand] if operand is _DEVICE:
            return 1, _DEVICE_FIELDS.get(expression.text, _ANY)
        case "select", [operand] if operand.kind == "optional":
            return 0, _optional(operand.item and operand.item.item)
        case "select", [operand]:  # unlike an index, a field name keeps only the size of an attribute
            return int(operand.kind == "map"), _ATTRIBUTE if operand.item is _ATTRIBUTE else _unsized(operand.item)
    literals = [int(each.text) if each.text.isdecimal() else None for each in expression.operands]
    name = expression.text
    return (
        _operator(name, values)
        or _string_function(name, values, expression.operands, literals)
        or _list_function(name, values, literals)
        or (1, _plain_result(name, values))
    )


def _operator(name: str, values: Sequence[_Value]) -> _Estimate | None:
    match name, values:
        case "&&" | "||", _:
            return 0, _SCALAR
        case "==", [left, right] if left.kind == right.kind == "opaque":
            return 1, _SCALAR
        case "==" | "!=" | "<" | "<=" | ">" | ">=", [left, right]:
            return _traversal(min(left.size, right.size)), _SCALAR
        case "in", [_, collection]:
            return 1 if collection.kind == "map" else collection.size, _SCALAR
        case "+", [left, right] if "scalar" not in (left.kind, right.kind):
            result = _union(values)._replace(size=left.size + right.size)
            return 1 if result.kind == "list" else _traversal(result.size), result
        case "[]" | "[?]", [collection, _] if collection.kind == "optional":
            return 1, _optional(collection.item and collection.item.item)
        case "[]", [collection, _]:
            return 1, collection.item or _ANY
        case "[?]", [collection, _]:
            return 1, _optional(collection.item)
    return None


def _string_function(
    name: str, values: Sequence[_Value], operands: Sequence[Expression], literals: Sequence[int | None]
) -> _Estimate | None:
    match name, values:
        case "startsWith" | "endsWith", [_, affix]:
            return _traversal(affix.size), _SCALAR
        case "contains", [text, part]:
            return _traversal(text.size) * _traversal(part.size), _SCALAR
        case "matches" | "find" | "findAll", [text, pattern, *_]:
            found = _Value("string", text.size) if name == "find" else _Value("list", text.size, item=_STRING)
            return _traversal(text.size + 1) * ceil(pattern.size / 4), _SCALAR if name == "matches" else found
        case "lowerAscii" | "upperAscii" | "substring" | "trim", [text, *_]:
            return _traversal(text.size), _Value("string", text.size)
        case "replace", [text, old, new, *_]:
            old_size = old.size if operands[1].form == "string" else 0
            size = ceil(text.size / old_size) * new.size if old_size else text.size + (text.size + 1) * new.size
            return _traversal(2 * text.size), _Value("string", text.size if 0 < old_size >= new.size else size)
        case "split", [text, _, *limit]:
            count = literals[2] if limit else None
            return _traversal(2 * text.size), _Value("list", text.size if count is None else count, item=_STRING)
        case "quantity" | "semver", [text, *_]:
            return _traversal(text.size), _OPAQUE
        case "isQuantity" | "isSemver" | "indexOf" | "lastIndexOf", [text, *_]:
            return _traversal(text.size), _SCALAR
        case "format", [text, _]:
            return _traversal(text.size), _STRING
        case "strings.quote", [text]:
            return _traversal(text.size), _Value("string", 2 * text.size + 2)
        case "string", [value] if value.kind == "any":  # it might be bytes
            return max(_traversal(value.size), 1), _Value("string", value.size)
        case "bytes", [text]:
            return _traversal(text.size), _Value("string", 4 * text.size)
    return None


def _list_function(name: str, values: Sequence[_Value], literals: Sequence[int | None]) -> _Estimate | None:
    def new_list(size: int, item: _Value | None, cost_per_item: float = 1) -> _Estimate:
        return ceil(min(size, _UNKNOWN_SIZE) * cost_per_item) + 1 + _LIST_COST, _Value(
            "list", size, item=_unsized(item)
        )

    match name, values:
        case "lists.range", _:
            return new_list(_UNKNOWN_SIZE if literals[0] is None else literals[0], _SCALAR)
        case "slice", [items, _, _]:
            end = items.size if literals[2] is None else literals[2]
            return new_list(max(end - (literals[1] or 0), 0), items.item)
        case "reverse", [items]:
            return new_list(items.size, items.item)
        case "flatten", [items, *_]:
            return new_list(items.size, items.item and items.item.item)
        case "distinct" | "sort", [items]:
            sorts_text = name == "sort" and _unsized(items.item).kind in ("string", "any")
            return new_list(items.size**2, items.item, 2.1 if sorts_text else 2)
        case "sets.contains" | "sets.intersects" | "sets.equivalent", [left, right]:
            return 1 + left.size * right.size * (2 if name == "sets.equivalent" else 1), _SCALAR
        case "isSorted" | "sum" | "min" | "max" | "includes", [items, *_]:
            item = _unsized(items.item)
            cost = items.size * (1 + _traversal(item.size) if item.kind == "string" else 1)
            return cost, _SCALAR if name in ("isSorted", "includes") else item
        case "join", [items, *separator]:
            size = items.size * _UNKNOWN_SIZE if items.kind == "list" else 0
            size += sum(each.size for each in separator) * max(items.size - 1, 0)
            return _traversal(size), _Value("string", size)
    return None


def _plain_result(name: str, values: Sequence[_Value]) -> _Value:
    """Return the result of a function that costs 1."""
    match name, values:
        case "dyn", [value]:
            return _Value("any", value.size, value.key, value.item)
        case "string" | "charAt", _:
            return _STRING
        case "add" | "sub" | "type", _:
            return _OPAQUE
        case "value" | "orValue", [optional, *_]:
            return _unsized(optional.item)
        case "or", [optional, _]:
            return optional
        case "first" | "last", [items]:
            return _optional(items.item)
    return _optional(values[0] if values else None) if name.startswith("optional.") else _SCALAR


def _traversal(size: int) -> int:
    return ceil(min(size, _UNKNOWN_SIZE) * 0.1)


def _literal_length(literal: str) -> int:
    quoted = literal.lstrip("rRbB")
    quote_length = 3 if len(quoted) >= 6 and quoted[:3] in ('"""', "'''") else 1
    text = quoted[quote_length:-quote_length]
    return len(text if "r" in literal[: -len(quoted)].lower() else _ESCAPE.sub(".", text))


def _unsized(value: _Value | None) -> _Value:
    """Return only the type of a value."""
    if value is None or value.kind == "scalar":
        return value or _ANY
    return _Value(value.kind, key=value.key and _unsized(value.key), item=value.item and _unsized(value.item))


def _optional(value: _Value | None) -> _Value:
    item = _unsized(value)
    return _Value("optional", item.size, item=item)


def _entry(values: Sequence[_Value]) -> _Value:
    """Return the entry of a new list or map, which keeps its own size, but not those of its entries."""
    return _unsized(_union(values))._replace(size=max(value.size for value in values)) if values else _Value("any", 0)


def _union(values: Sequence[_Value]) -> _Value:
    kind = next((value.kind for value in values if value.kind != "any"), "any")
    keys, items = [value.key for value in values if value.key], [value.item for value in values if value.item]
    size = max(value.size for value in values)
    return _Value(kind, size, _union(keys) if keys else None, _union(items) if items else None)
