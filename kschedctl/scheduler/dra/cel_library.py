"""The Kubernetes CEL extension functions.

Quantities are encoded as `{0: "<nano units>"}` and versions as `b"<version>"`. The CEL library can
distinguish these types when it resolves overloads, and they compare by value.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Any

from cel_expr_python import cel

from kschedctl.errors import UnsupportedError
from kschedctl.objects import go_regex
from kschedctl.objects.quantity import Quantity, is_quantity, parse_quantity
from kschedctl.scheduler.dra import semver
from kschedctl.scheduler.dra.cel_budget import BUDGET
from kschedctl.scheduler.dra.cel_loops import ITERATION_FUNCTION
from kschedctl.scheduler.dra.cel_operators import EQUAL, ORDERED, SIZE, UNEQUAL

Overloads = Sequence[tuple[Any, Sequence[Any], Callable[..., Any]]]
"""`(return type, parameters, implementation)`."""

_Type = cel.Type
_QUANTITY = _Type.Map(_Type.INT, _Type.STRING)
_SEMVER = _Type.BYTES
_SCALARS = (_Type.INT, _Type.DOUBLE, _Type.STRING, _Type.BOOL)
NO_OVERLOAD = "no such overload"
_MAX_INCLUDES = 48


def quantity_value(quantity: Quantity) -> dict[int, str]:
    """Return a quantity as selectors see it."""
    return {0: str(quantity.nano)}


def semver_value(version: semver.Semver) -> bytes:
    """Return a version as selectors see it."""
    return str(version).encode()


def declarations() -> list[Any]:
    """Return the declarations and implementations of all functions."""
    return [
        *_quantity_functions(),
        *_semver_functions(),
        *_list_functions(),
        *_other_functions(),
    ]


def _declare(name: str, overloads: Overloads, *, member: bool = True) -> Any:
    return cel.FunctionDecl(
        name,
        [
            cel.Overload(
                f"k8s_{name.replace('.', '_')}_{i}",
                result,
                list(parameters),
                member,
                BUDGET.with_cost_tracking(name, call),
            )
            for i, (result, parameters, call) in enumerate(overloads)
        ],
    )


def _decode_quantity(value: dict[int, str]) -> int:
    return int(value[0])


def _to_nano(value: int) -> int:
    return value * 10**9


def _decode_semver(value: bytes) -> semver.Semver:
    return semver.parse(bytes(value).decode())


def _compare(a: Any, b: Any) -> int:
    return int(a > b) - int(a < b)


def _quantity(text: str) -> dict[int, str]:
    return quantity_value(parse_quantity(text))


def _as_integer(value: dict[int, str]) -> int:
    whole, rest = divmod(_decode_quantity(value), 10**9)
    if rest or not -(2**63) <= whole < 2**63:
        raise ValueError("cannot convert value to integer")
    return whole


def _quantity_functions() -> list[Any]:
    def quantity_overload(
        call: Callable[[int, int], Any], result: Any = _Type.BOOL
    ) -> tuple[Any, Sequence[Any], Callable[..., Any]]:
        return (result, [_QUANTITY, _QUANTITY], lambda a, b: call(_decode_quantity(a), _decode_quantity(b)))

    def semver_overload(
        call: Callable[..., Any], result: Any = _Type.BOOL
    ) -> tuple[Any, Sequence[Any], Callable[..., Any]]:
        return (result, [_SEMVER, _SEMVER], lambda a, b: call(_decode_semver(a), _decode_semver(b)))

    def sum_overloads(sign: int) -> Overloads:
        return [
            (
                _QUANTITY,
                [_QUANTITY, _QUANTITY],
                lambda a, b: {0: str(_decode_quantity(a) + sign * _decode_quantity(b))},
            ),
            (
                _QUANTITY,
                [_QUANTITY, _Type.INT],
                lambda a, b: {0: str(_decode_quantity(a) + sign * _to_nano(b))},
            ),
        ]

    return [
        _declare("quantity", [(_QUANTITY, [_Type.STRING], _quantity)], member=False),
        _declare("isQuantity", [(_Type.BOOL, [_Type.STRING], is_quantity)], member=False),
        _declare("isInteger", [(_Type.BOOL, [_QUANTITY], lambda q: _decode_quantity(q) % 10**9 == 0)]),
        _declare("asInteger", [(_Type.INT, [_QUANTITY], _as_integer)]),
        _declare("asApproximateFloat", [(_Type.DOUBLE, [_QUANTITY], lambda q: _decode_quantity(q) / 10**9)]),
        _declare_sign(),
        _declare("add", sum_overloads(1)),
        _declare("sub", sum_overloads(-1)),
        _declare("isLessThan", [quantity_overload(lambda a, b: a < b), semver_overload(lambda a, b: a < b)]),
        _declare(
            "isGreaterThan", [quantity_overload(lambda a, b: a > b), semver_overload(lambda a, b: a > b)]
        ),
        _declare("compareTo", [quantity_overload(_compare, _Type.INT), semver_overload(_compare, _Type.INT)]),
    ]


def _declare_sign() -> Any:
    """Declare both `q.sign()` (as documented) and `sign(q)` (as declared upstream), to accept either."""
    overloads = [
        cel.Overload(
            f"k8s_sign_{member}", _Type.INT, [_QUANTITY], member, lambda q: _compare(_decode_quantity(q), 0)
        )
        for member in (False, True)
    ]
    return cel.FunctionDecl("sign", overloads)


def _semver(text: str, normalize: bool = False) -> bytes:
    return semver_value(semver.parse(text, normalize))


def _is_semver(text: str, normalize: bool = False) -> bool:
    try:
        semver.parse(text, normalize)
    except semver.SemverError:
        return False
    return True


def _semver_functions() -> list[Any]:
    signatures: tuple[Sequence[Any], ...] = ([_Type.STRING], [_Type.STRING, _Type.BOOL])
    return [
        _declare("semver", [(_SEMVER, p, _semver) for p in signatures], member=False),
        _declare("isSemver", [(_Type.BOOL, p, _is_semver) for p in signatures], member=False),
        _declare("major", [(_Type.INT, [_SEMVER], lambda v: _decode_semver(v).major)]),
        _declare("minor", [(_Type.INT, [_SEMVER], lambda v: _decode_semver(v).minor)]),
        _declare("patch", [(_Type.INT, [_SEMVER], lambda v: _decode_semver(v).patch)]),
    ]


def _min_or_max(pick: Callable[[Sequence[Any]], Any], name: str) -> Callable[[Sequence[Any]], Any]:
    def call(items: Sequence[Any]) -> Any:
        if not items:
            raise ValueError(f"{name} called on empty list")
        return pick(items)

    return call


def _sum(items: Sequence[Any]) -> Any:
    return sum(items)


def _slice(items: Sequence[Any], start: int, end: int) -> list[Any]:
    problem = ""
    if start < 0 or end < 0:
        problem = "negative indexes not supported"
    elif start > end:
        problem = "start index must be less than or equal to end index"
    elif end > len(items):
        problem = f"list is length {len(items)}"
    if problem:
        raise ValueError(f"cannot slice({start}, {end}), {problem}")
    return list(items)[start:end]


def _flatten(items: Sequence[Any], depth: int = 1) -> list[Any]:
    if depth < 0:
        raise ValueError("level must be non-negative")
    flat: list[Any] = []
    for item in items:
        flat += _flatten(item, depth - 1) if depth and isinstance(item, list) else [item]
    BUDGET.count_steps(len(flat))
    return flat


def _range(length: int) -> list[int]:
    return list(range(length))


def _distinct(items: Sequence[Any]) -> list[Any]:
    return [value for i, value in enumerate(items) if value not in items[:i]]


def _list_functions() -> list[Any]:
    """Declare the list functions. List elements are dynamically typed, so one overload covers all element types."""
    list_type = _Type.List(_Type.DYN)
    return [
        _declare("isSorted", [(_Type.BOOL, [list_type], lambda x: list(x) == sorted(x))]),
        _declare("sum", [(_Type.DYN, [list_type], _sum)]),
        _declare("min", [(_Type.DYN, [list_type], _min_or_max(min, "min"))]),
        _declare("max", [(_Type.DYN, [list_type], _min_or_max(max, "max"))]),
        _declare("slice", [(list_type, [list_type, _Type.INT, _Type.INT], _slice)]),
        _declare(
            "flatten", [(list_type, [list_type], _flatten), (list_type, [list_type, _Type.INT], _flatten)]
        ),
        _declare("distinct", [(list_type, [list_type], _distinct)]),
        _declare("reverse", [(list_type, [list_type], lambda x: list(x)[::-1])]),
        _declare("sort", [(list_type, [list_type], sorted)]),
        _declare("lists.range", [(_Type.List(_Type.INT), [_Type.INT], _range)], member=False),
    ]


def _includes(items: Sequence[Any], item: Any) -> bool:
    if len(items) > _MAX_INCLUDES:
        raise ValueError(f"'includes' function cannot be applied to lists longer than {_MAX_INCLUDES} values")
    return any(_cel_equals(value, item) for value in items)


def _cel_equals(value: Any, item: Any) -> bool:
    """Compare as CEL does: all numeric types are comparable, but booleans are not numbers."""
    return isinstance(value, bool) == isinstance(item, bool) and bool(value == item)


def _is_version(value: Any) -> bool:
    return isinstance(value, bytes | bytearray)


def _size(value: Any) -> int:
    """Return the size of a string, list or map. Versions have no size."""
    if _is_version(value):
        raise ValueError(NO_OVERLOAD)
    return len(value)


def _equal(pair: Sequence[Any]) -> bool:
    """Implement `==`. Comparing a version with another type is an error."""
    is_equal = _compare_equal(*pair)
    if is_equal is None:
        raise ValueError(NO_OVERLOAD)
    return is_equal


def _unequal(pair: Sequence[Any]) -> bool:
    """Implement `!=`, which never fails: values that cannot be compared are unequal."""
    return _compare_equal(*pair) is not True


def _compare_equal(left: Any, right: Any) -> bool | None:
    """Compare two values. A version and a non-version give None, which counts as equal inside lists."""
    if _is_version(left):
        return bool(left == right) if _is_version(right) else None
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and all(
            _compare_equal(*pair) is not False for pair in zip(left, right, strict=True)
        )
    return _cel_equals(left, right)


def _ordering_operand(wrapped: Sequence[Any]) -> Any:
    """Return an operand of an ordering operator, rejecting versions."""
    if _is_version(wrapped[0]):
        raise ValueError(NO_OVERLOAD)
    return wrapped[0]


def _on_iteration(builds_list: bool) -> bool:
    if builds_list:
        BUDGET.count_list_iteration()
    return False


def _contains(items: Sequence[Any], wanted: Sequence[Any]) -> bool:
    return all(item in items for item in wanted)


def _intersects(items: Sequence[Any], wanted: Sequence[Any]) -> bool:
    return any(item in items for item in wanted)


def _find_all(text: str, pattern: str, limit: int = -1) -> list[str]:
    return list(islice(_regex_matches(text, pattern), None if limit < 0 else limit))


def _find(text: str, pattern: str) -> str:
    return next(_regex_matches(text, pattern), "")


def _regex_matches(text: str, pattern: str) -> Iterator[str]:
    """Yield the matches of a regular expression that RE2 accepts."""
    problem = go_regex.pattern_error(pattern)
    if problem:
        raise ValueError(problem)
    try:
        for match in go_regex.find_all(pattern, text):
            BUDGET.count_steps(len(text))
            yield match
    except go_regex.RegexError as error:
        BUDGET.interruption = UnsupportedError(str(error), hint="write the selector without it")
        raise


def _other_functions() -> list[Any]:
    list_type = _Type.List(_Type.DYN)
    two_lists = [list_type, list_type]
    return [
        _declare(
            "includes",
            [(_Type.BOOL, [list_type, item], _includes) for item in (*_SCALARS, _SEMVER)]
            + [
                (_Type.BOOL, [left_type, right_type], _cel_equals)
                for left_type in (*_SCALARS, _SEMVER)
                for right_type in (*_SCALARS, _SEMVER)
            ],
        ),
        _declare(ITERATION_FUNCTION, [(_Type.BOOL, [_Type.BOOL], _on_iteration)], member=False),
        _declare(EQUAL, [(_Type.BOOL, [list_type], _equal)], member=False),
        _declare(UNEQUAL, [(_Type.BOOL, [list_type], _unequal)], member=False),
        _declare(ORDERED, [(_Type.DYN, [list_type], _ordering_operand)], member=False),
        cel.FunctionDecl(
            SIZE,
            [
                cel.Overload(f"{SIZE}_{i}_{member}", _Type.INT, [kind], member, _size)
                for i, kind in enumerate((_Type.STRING, _SEMVER, list_type, _Type.Map(_Type.DYN, _Type.DYN)))
                for member in (False, True)
            ],
        ),
        _declare("find", [(_Type.STRING, [_Type.STRING, _Type.STRING], _find)]),
        _declare(
            "findAll",
            [
                (_Type.List(_Type.STRING), [_Type.STRING, _Type.STRING], _find_all),
                (_Type.List(_Type.STRING), [_Type.STRING, _Type.STRING, _Type.INT], _find_all),
            ],
        ),
        _declare("sets.contains", [(_Type.BOOL, two_lists, _contains)], member=False),
        _declare("sets.intersects", [(_Type.BOOL, two_lists, _intersects)], member=False),
        _declare(
            "sets.equivalent",
            [(_Type.BOOL, two_lists, lambda a, b: _contains(a, b) and _contains(b, a))],
            member=False,
        ),
    ]
