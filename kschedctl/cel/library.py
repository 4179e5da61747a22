"""The Kubernetes CEL extension functions.

Quantities are encoded as `{0: "<nano units>"}` and versions as `b"<version>"`. The CEL library can
distinguish these types when it resolves overloads, and they compare by value.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from ipaddress import ip_address, ip_network
from itertools import islice
from typing import Any
from urllib.parse import urlsplit

from cel_expr_python import cel

from kschedctl.cel import semver
from kschedctl.cel.budget import BUDGET
from kschedctl.cel.loops import ITERATION_FUNCTION
from kschedctl.cel.operators import EQUAL, ORDERED, SIZE, UNEQUAL
from kschedctl.errors import UnsupportedError
from kschedctl.objects import name_validation
from kschedctl.objects.go import regex as go_regex
from kschedctl.objects.quantity import Quantity, is_quantity, parse_quantity

Overloads = Sequence[tuple[Any, Sequence[Any], Callable[..., Any]]]
"""`(return type, parameters, implementation)`."""

_Type = cel.Type
_QUANTITY = _Type.Map(_Type.INT, _Type.STRING)
_SEMVER = _Type.BYTES
_SCALARS = (_Type.INT, _Type.DOUBLE, _Type.STRING, _Type.BOOL)
NO_OVERLOAD = "no such overload"
_MAX_INCLUDES = 48
_FORMATS: dict[str, Callable[[str], Sequence[str]]] = {
    "dns1123Label": name_validation.dns_label_problems,
    "dns1123Subdomain": name_validation.dns_subdomain_problems,
    "labelValue": name_validation.label_value_problems,
    "qualifiedName": name_validation.label_key_problems,
}
_AUTHORIZER = "allowed check errored group name namespace path reason resource serviceAccount subresource"


def quantity_value(quantity: Quantity) -> dict[int, str]:
    """Return a quantity as selectors see it."""
    return {0: str(quantity.nano)}


def semver_value(version: semver.Semver) -> bytes:
    """Return a version as selectors see it."""
    return str(version).encode()


def declarations() -> list[Any]:
    """Return the declarations and implementations of all functions."""
    return [*_quantity_functions(), *_semver_functions(), *_list_functions(), *_other_functions()]


def policy_declarations(read_unknown: Callable[[str], None]) -> list[Any]:
    """Return the functions that only admission policies have. URLs, IPs and CIDRs are represented by their text."""
    text = _Type.STRING
    boolean = _Type.BOOL
    parsers = {("url", "isURL"): _url, ("ip", "isIP"): _ip, ("cidr", "isCIDR"): _cidr}
    members: dict[str, Overloads] = {
        "getScheme": [(text, [text], lambda url: urlsplit(url).scheme)],
        "getHost": [(text, [text], lambda url: urlsplit(url).netloc.rpartition("@")[2])],
        "getHostname": [(text, [text], lambda url: urlsplit(url).hostname or "")],
        "k8s_dyn": [(_Type.DYN, [_Type.DOUBLE], float)],
        "family": [(_Type.INT, [text], lambda ip: ip_address(ip).version)],
        "containsIP": [(boolean, [text, text], lambda cidr, ip: ip_address(ip) in ip_network(cidr, strict=False))],
    }
    items = (*_SCALARS, _Type.List(_Type.DYN), _Type.Map(_Type.DYN, _Type.DYN))
    for name, pick, find in (("k8s_indexOf", min, str.find), ("k8s_lastIndexOf", max, str.rfind)):
        in_lists = ((_Type.INT, [_Type.List(_Type.DYN), item], partial(_index_of, pick)) for item in items)
        members[name] = [*in_lists, (_Type.INT, [text, text], find)]
    # A callback cannot return an optional, so `policy_scope` takes the first element of this list, if it has one.
    members["validate"] = [(_Type.List(_Type.DYN), [text, text], _format_problems)]
    # The authorizer is unknown, so these only have to compile.
    members |= {name: [(_Type.DYN, [text] * count, str) for count in (1, 2, 3)] for name in _AUTHORIZER.split()}
    functions: dict[str, Overloads] = {"k8s_unknown": [(_Type.DYN, [text], read_unknown)]}
    functions |= {f"format.{name}": [(text, [], partial(str, name))] for name in _FORMATS}
    for (name, test_name), parse in parsers.items():
        functions |= {name: [(text, [text], parse)], test_name: [(boolean, [text], partial(_parses, parse))]}
    return [
        *(_declare(name, overloads) for name, overloads in members.items()),
        *(_declare(name, overloads, is_member_function=False) for name, overloads in functions.items()),
    ]


def _index_of(pick: Callable[..., int], list_items: Sequence[Any], item: Any) -> int:
    return pick((index for index, value in enumerate(list_items) if _cel_equals(value, item)), default=-1)


def _format_problems(format_name: str, text: str) -> list[list[str]]:
    problems = _FORMATS[format_name](text)
    return [list(problems)] if problems else []


def _url(text: str) -> str:
    if not (text.startswith("/") or urlsplit(text).scheme) or " " in urlsplit(text).netloc:
        raise ValueError("invalid URI for request")
    return text


def _ip(text: str) -> str:
    return str(ip_address(text))


def _cidr(text: str) -> str:
    int(text.partition("/")[2])  # Python also accepts a bare address
    ip_network(text, strict=False)
    return text


def _parses(parse: Callable[..., object], *arguments: object) -> bool:
    try:
        parse(*arguments)
    except ValueError:
        return False
    return True


def _declare(name: str, overloads: Overloads, *, is_member_function: bool = True) -> Any:
    prefix = f"k8s_{name.replace('.', '_')}"
    declared = [
        cel.Overload(
            f"{prefix}_{i}", result, list(parameters), is_member_function, BUDGET.with_cost_tracking(name, run)
        )
        for i, (result, parameters, run) in enumerate(overloads)
    ]
    return cel.FunctionDecl(name, declared)


def _decode_quantity(encoded_quantity: dict[int, str]) -> int:
    return int(encoded_quantity[0])


def _to_nano(value: int) -> int:
    return value * 10**9


def _decode_semver(encoded_version: bytes) -> semver.Semver:
    return semver.parse(bytes(encoded_version).decode())


def _compare(left: Any, right: Any) -> int:
    return int(left > right) - int(left < right)


def _quantity(text: str) -> dict[int, str]:
    return quantity_value(parse_quantity(text))


def _as_integer(encoded_quantity: dict[int, str]) -> int:
    whole_units, nano_remainder = divmod(_decode_quantity(encoded_quantity), 10**9)
    if nano_remainder or not -(2**63) <= whole_units < 2**63:
        raise ValueError("cannot convert value to integer")
    return whole_units


def _quantity_functions() -> list[Any]:
    def comparisons(compare: Callable[[Any, Any], Any], result_type: Any = _Type.BOOL) -> Overloads:
        return [
            (
                result_type,
                [_QUANTITY, _QUANTITY],
                lambda left, right: compare(_decode_quantity(left), _decode_quantity(right)),
            ),
            (
                result_type,
                [_SEMVER, _SEMVER],
                lambda left, right: compare(_decode_semver(left), _decode_semver(right)),
            ),
        ]

    def sum_overloads(sign: int) -> Overloads:
        def add(quantity: dict[int, str], nano: int) -> dict[int, str]:
            return {0: str(_decode_quantity(quantity) + sign * nano)}

        return [
            (_QUANTITY, [_QUANTITY, _QUANTITY], lambda left, right: add(left, _decode_quantity(right))),
            (_QUANTITY, [_QUANTITY, _Type.INT], lambda left, right: add(left, _to_nano(right))),
        ]

    return [
        _declare("quantity", [(_QUANTITY, [_Type.STRING], _quantity)], is_member_function=False),
        _declare("isQuantity", [(_Type.BOOL, [_Type.STRING], is_quantity)], is_member_function=False),
        _declare("isInteger", [(_Type.BOOL, [_QUANTITY], lambda value: _decode_quantity(value) % 10**9 == 0)]),
        _declare("asInteger", [(_Type.INT, [_QUANTITY], _as_integer)]),
        _declare("asApproximateFloat", [(_Type.DOUBLE, [_QUANTITY], lambda value: _decode_quantity(value) / 10**9)]),
        _declare_sign(),
        _declare("add", sum_overloads(1)),
        _declare("sub", sum_overloads(-1)),
        _declare("isLessThan", comparisons(lambda left, right: left < right)),
        _declare("isGreaterThan", comparisons(lambda left, right: left > right)),
        _declare("compareTo", comparisons(_compare, _Type.INT)),
    ]


def _declare_sign() -> Any:
    """Declare both `q.sign()` (as documented) and `sign(q)` (as declared upstream), to accept either."""

    def sign(quantity: dict[int, str]) -> int:
        return _compare(_decode_quantity(quantity), 0)

    overloads = [
        cel.Overload(f"k8s_sign_{is_member}", _Type.INT, [_QUANTITY], is_member, sign) for is_member in (False, True)
    ]
    return cel.FunctionDecl("sign", overloads)


def _semver(text: str, normalize: bool = False) -> bytes:
    return semver_value(semver.parse(text, normalize))


def _semver_functions() -> list[Any]:
    signatures: tuple[Sequence[Any], ...] = ([_Type.STRING], [_Type.STRING, _Type.BOOL])
    is_semver = partial(_parses, semver.parse)
    return [
        _declare("semver", [(_SEMVER, types, _semver) for types in signatures], is_member_function=False),
        _declare("isSemver", [(_Type.BOOL, types, is_semver) for types in signatures], is_member_function=False),
        _declare("major", [(_Type.INT, [_SEMVER], lambda encoded_version: _decode_semver(encoded_version).major)]),
        _declare("minor", [(_Type.INT, [_SEMVER], lambda encoded_version: _decode_semver(encoded_version).minor)]),
        _declare("patch", [(_Type.INT, [_SEMVER], lambda encoded_version: _decode_semver(encoded_version).patch)]),
    ]


def _min_or_max(select_extreme: Callable[[Sequence[Any]], Any], name: str) -> Callable[[Sequence[Any]], Any]:
    def implementation(list_items: Sequence[Any]) -> Any:
        if not list_items:
            raise ValueError(f"{name} called on empty list")
        return select_extreme(list_items)

    return implementation


def _sum(list_items: Sequence[Any]) -> Any:
    return sum(list_items)


def _slice(list_items: Sequence[Any], start: int, end: int) -> list[Any]:
    error_text = ""
    if start < 0 or end < 0:
        error_text = "negative indexes not supported"
    elif start > end:
        error_text = "start index must be less than or equal to end index"
    elif end > len(list_items):
        error_text = f"list is length {len(list_items)}"
    if error_text:
        raise ValueError(f"cannot slice({start}, {end}), {error_text}")
    return list(list_items)[start:end]


def _flatten(list_items: Sequence[Any], depth: int = 1) -> list[Any]:
    if depth < 0:
        raise ValueError("level must be non-negative")
    flattened_items: list[Any] = []
    for item in list_items:
        flattened_items += _flatten(item, depth - 1) if depth and isinstance(item, list) else [item]
    BUDGET.count_steps(len(flattened_items))
    return flattened_items


def _range(length: int) -> list[int]:
    return list(range(length))


def _distinct(list_items: Sequence[Any]) -> list[Any]:
    return [value for i, value in enumerate(list_items) if value not in list_items[:i]]


def _list_functions() -> list[Any]:
    """Declare the list functions. List elements are dynamically typed, so one overload covers all element types."""
    list_type = _Type.List(_Type.DYN)
    return [
        _declare("isSorted", [(_Type.BOOL, [list_type], lambda list_value: list(list_value) == sorted(list_value))]),
        _declare("sum", [(_Type.DYN, [list_type], _sum)]),
        _declare("min", [(_Type.DYN, [list_type], _min_or_max(min, "min"))]),
        _declare("max", [(_Type.DYN, [list_type], _min_or_max(max, "max"))]),
        _declare("slice", [(list_type, [list_type, _Type.INT, _Type.INT], _slice)]),
        _declare("flatten", [(list_type, [list_type], _flatten), (list_type, [list_type, _Type.INT], _flatten)]),
        _declare("distinct", [(list_type, [list_type], _distinct)]),
        _declare("reverse", [(list_type, [list_type], lambda list_value: list(list_value)[::-1])]),
        _declare("sort", [(list_type, [list_type], sorted)]),
        _declare("lists.range", [(_Type.List(_Type.INT), [_Type.INT], _range)], is_member_function=False),
    ]


def _includes(list_items: Sequence[Any], item: Any) -> bool:
    if len(list_items) > _MAX_INCLUDES:
        raise ValueError(f"'includes' function cannot be applied to lists longer than {_MAX_INCLUDES} values")
    return any(_cel_equals(value, item) for value in list_items)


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


def _equal(operands: Sequence[Any]) -> bool:
    """Implement `==`. Comparing a version with another type is an error."""
    is_equal = _compare_equal(*operands)
    if is_equal is None:
        raise ValueError(NO_OVERLOAD)
    return is_equal


def _unequal(operands: Sequence[Any]) -> bool:
    """Implement `!=`, which never fails: values that cannot be compared are unequal."""
    return _compare_equal(*operands) is not True


def _compare_equal(left: Any, right: Any) -> bool | None:
    """Compare two values. A version and a non-version give None, which counts as equal inside lists."""
    if _is_version(left):
        return bool(left == right) if _is_version(right) else None
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and all(
            _compare_equal(*operands) is not False for operands in zip(left, right, strict=True)
        )
    return _cel_equals(left, right)


def _ordering_operand(wrapped_operand: Sequence[Any]) -> Any:
    """Return an operand of an ordering operator, rejecting versions."""
    if _is_version(wrapped_operand[0]):
        raise ValueError(NO_OVERLOAD)
    return wrapped_operand[0]


def _on_iteration(builds_list: bool) -> bool:
    if builds_list:
        BUDGET.count_list_iteration()
    return False


def _contains(list_items: Sequence[Any], wanted_items: Sequence[Any]) -> bool:
    return all(item in list_items for item in wanted_items)


def _intersects(list_items: Sequence[Any], wanted_items: Sequence[Any]) -> bool:
    return any(item in list_items for item in wanted_items)


def _find_all(text: str, pattern: str, limit: int = -1) -> list[str]:
    return list(islice(_regex_matches(text, pattern), None if limit < 0 else limit))


def _find(text: str, pattern: str) -> str:
    return next(_regex_matches(text, pattern), "")


def _regex_matches(text: str, pattern: str) -> Iterator[str]:
    """Yield the matches of a regular expression that RE2 accepts."""
    error_text = go_regex.pattern_error(pattern)
    if error_text:
        raise ValueError(error_text)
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
    scalars = (*_SCALARS, _SEMVER)
    in_list: Overloads = [(_Type.BOOL, [list_type, item], _includes) for item in scalars]
    in_scalar: Overloads = [(_Type.BOOL, [left, right], _cel_equals) for left in scalars for right in scalars]
    return [
        _declare("includes", [*in_list, *in_scalar]),
        _declare(ITERATION_FUNCTION, [(_Type.BOOL, [_Type.BOOL], _on_iteration)], is_member_function=False),
        _declare(EQUAL, [(_Type.BOOL, [list_type], _equal)], is_member_function=False),
        _declare(UNEQUAL, [(_Type.BOOL, [list_type], _unequal)], is_member_function=False),
        _declare(ORDERED, [(_Type.DYN, [list_type], _ordering_operand)], is_member_function=False),
        cel.FunctionDecl(
            SIZE,
            [
                cel.Overload(f"{SIZE}_{i}_{is_member_function}", _Type.INT, [operand_type], is_member_function, _size)
                for i, operand_type in enumerate((_Type.STRING, _SEMVER, list_type, _Type.Map(_Type.DYN, _Type.DYN)))
                for is_member_function in (False, True)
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
        _declare("sets.contains", [(_Type.BOOL, two_lists, _contains)], is_member_function=False),
        _declare("sets.intersects", [(_Type.BOOL, two_lists, _intersects)], is_member_function=False),
        _declare(
            "sets.equivalent",
            [(_Type.BOOL, two_lists, lambda left, right: _contains(left, right) and _contains(right, left))],
            is_member_function=False,
        ),
    ]
