"""CEL device selectors: the device fields they can read, and their error messages."""

from __future__ import annotations

import pytest

from kschedctl.control_plane.scheduler.dra import cel
from kschedctl.control_plane.scheduler.dra.cel import DeviceSelectors, format_referenced_attributes
from kschedctl.control_plane.scheduler.dra.cel_problem import CelProblem
from kschedctl.control_plane.scheduler.dra.devices import DeviceSelectorInput
from kschedctl.errors import UnsupportedError
from kschedctl.objects.dra import DeviceAttribute
from kschedctl.objects.quantity import parse_quantity

GPU = DeviceSelectorInput(
    "gpu.example.com",
    {
        "model": DeviceAttribute(string_value="a100"),
        "numa": DeviceAttribute(int_value=0),
        "driverVersion": DeviceAttribute(version_value="1.10.0"),
        "ecc": DeviceAttribute(bool_value=True),
        "other.example.com/slot": DeviceAttribute(int_value=7),
    },
    {"memory": parse_quantity("80Gi")},
    allow_multiple_allocations=False,
)
DOMAIN = 'device.attributes["gpu.example.com"]'
MEMORY = 'device.capacity["gpu.example.com"].memory'


@pytest.fixture(scope="module")
def selectors() -> DeviceSelectors:
    return DeviceSelectors()


@pytest.mark.parametrize(
    "expression",
    [
        'device.driver == "gpu.example.com"',
        "!device.allowMultipleAllocations",
        f'{DOMAIN}.model in ["h100", "a100"]',
        f"{DOMAIN}.ecc",
        f"{DOMAIN}.numa < 1.5",
        f'{DOMAIN}.numa != "0"',
        f'{DOMAIN}.driverVersion.isGreaterThan(semver("1.9.0"))',
        f'{DOMAIN}.driverVersion == semver("v1.10", true)',
        f"{DOMAIN}.driverVersion.minor() == 10",
        'device.attributes["other.example.com"].slot == 7',
        f'{MEMORY}.compareTo(quantity("40Gi")) >= 0',
        f'{MEMORY} == quantity("81920Mi")',
        f'{MEMORY}.sub(quantity("80Gi")).sign() == 0',
        f'{MEMORY}.add(1).isGreaterThan(quantity("80Gi"))',
        f"{MEMORY}.isInteger() && {MEMORY}.asInteger() == 85899345920",
        f'!has({DOMAIN}.missing) && !("missing" in {DOMAIN})',
        '!has(device.attributes["unknown"].x)',
        "has(device.attributes.unknown)",
        '!("unknown" in device.attributes)',
        "device.attributes.size() == 2",
        "device.attributes.exists(d, device.attributes[d].numa == 0)",
        'device.attributes[?"unknown"].?x.orValue(2) == 2',
        f"cel.bind(a, {DOMAIN}, a.numa == 0 && a.ecc)",
        f"{DOMAIN}.missing || true",
        "[1, 2, 3].sum() == 6 && [1, 2].isSorted() && [3, 1].max() == 3",
        'device.driver.includes("gpu.example.com") && ["a"].includes("a")',
        "sets.contains([1, 2], [1]) && sets.equivalent([1, 2], [2, 1])",
        '"a1b22".findAll("[0-9]+") == ["1", "22"]',
        'isQuantity("1Gi") && !isQuantity("x") && isSemver("1.2.3") && !isSemver("1.2")',
        'device.driver == """gpu.example.com""" // device.attributes["x"].y',
        f'sign({MEMORY}.sub(quantity("80Gi"))) == 0',
        "[1, 2, 3].slice(1, 2) == [2] && size([[[1]], [[2], [3]]].flatten(2)) == 3",
        'has(device.driver) && has( device.attributes ) && has(device.capacity["gpu.example.com"].memory)',
        '!has(device.attributes["un" + "known"].x) && size(device.attributes["un" + "known"]) == 0',
        f'!("x" in device.attributes[{DOMAIN}.model]) && !({DOMAIN}.model in device.attributes)',
        'cel.bind(all, device.attributes, has(all["gpu.example.com"].model))',
    ],
)
def test_supported_cel_expressions_match_the_device(selectors: DeviceSelectors, expression: str) -> None:
    assert selectors.matches(expression, GPU) is True


@pytest.mark.parametrize(
    ("expression", "text"),
    [
        (f'{DOMAIN}.missing == "x"', "no such key: missing"),
        ('device.attributes["unknown"].x == 1', "no such key: x"),
        ("device.attributes.unknown.x == 1", "no such key: x"),
        (f"{DOMAIN}.model < 3", "no such overload"),
        (f"{DOMAIN}.numa && true", "no such overload"),
        ("lists.range(2000000).size() > 1", "operation cancelled: actual cost limit exceeded"),
        (
            f'{DOMAIN}.model.compareTo(quantity("1")) == 0',
            "no such overload: compareTo(string, kubernetes.Quantity)",
        ),
        (
            'quantity("x") == quantity("1")',
            "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'",
        ),
        ('semver("1.2") == semver("1.2.0")', "No Major.Minor.Patch elements found"),
        (
            f"{DOMAIN}.numa",
            "CEL result of type int could not be converted to bool: unsupported type conversion from 'int' to bool",
        ),
        (f"1 / {DOMAIN}.numa == 1", "division by zero"),
        ("[1][3] == 1", "index out of bounds: 3"),
        ("[1].slice(0, 2) == []", "cannot slice(0, 2), list is length 1"),
        ("[1].slice(1, 0) == []", "cannot slice(1, 0), start index must be less than or equal to end index"),
        ('device.attributes["un" + "known"].x == 1', "no such key: x"),
        (
            'dyn(semver("1.2.3"))',
            "CEL result of type kubernetes.Semver could not be converted to bool: "
            "type conversion error from 'Semver' to 'bool'",
        ),
        (
            'dyn(quantity("1"))',
            "CEL result of type kubernetes.Quantity could not be converted to bool: "
            "type conversion error from 'Quantity' to 'bool'",
        ),
    ],
)
def test_runtime_errors_have_the_upstream_message(selectors: DeviceSelectors, expression: str, text: str) -> None:
    assert selectors.matches(expression, GPU) == CelProblem("runtime", text)


@pytest.mark.parametrize(
    ("expression", "start"),
    [
        ("1", "must evaluate to bool or the unknown type, not int"),
        ("device.driver ==", "compilation failed: ERROR: <input>:1:17: Syntax error: mismatched input"),
        ("device.foo == 1", "compilation failed: ERROR: <input>:1:7: undefined field 'foo'"),
        (
            f'{MEMORY} > quantity("1")',
            "compilation failed: ERROR: <input>:1:43: found no matching overload for '_>_' "
            "applied to '(kubernetes.Quantity, kubernetes.Quantity)'",
        ),
        ("nofunction(1)", "compilation failed: ERROR: <input>:1:11: undeclared reference to 'nofunction'"),
    ],
)
def test_compile_errors_have_the_upstream_message(selectors: DeviceSelectors, expression: str, start: str) -> None:
    problem = selectors.matches(expression, GPU)
    assert isinstance(problem, CelProblem)
    assert problem.kind == "compile"
    assert problem.message.startswith(start)


@pytest.mark.parametrize(
    ("entries", "compiles"),
    [('1, "a"', False), ("1, 2.5", False), ("1, -2", True), ('dyn(1), dyn("a")', True), ('"[1, true]", "a"', True)],
)
def test_list_of_constants_must_have_one_type(selectors: DeviceSelectors, entries: str, compiles: bool) -> None:
    assert (selectors.matches(f"size([{entries}]) == 2", GPU) is True) == compiles


@pytest.mark.parametrize(
    ("attribute", "text"),
    [
        (DeviceAttribute(int_values=(1, 2)), "attribute odd: unsupported attribute value"),
        (
            DeviceAttribute(version_value="1.2"),
            "attribute odd: parse semantic version: No Major.Minor.Patch elements found",
        ),
    ],
    ids=["list", "version"],
)
def test_invalid_attribute_is_an_error_even_if_the_selector_ignores_it(
    selectors: DeviceSelectors, attribute: DeviceAttribute, text: str
) -> None:
    odd = DeviceSelectorInput("drv", {"odd": attribute}, {}, allow_multiple_allocations=False)
    assert selectors.matches("true", odd) == CelProblem("runtime", text)


@pytest.mark.parametrize(
    ("expression", "name"),
    [
        ('isIP("1.2.3.4")', "isIP"),
        ("device.attributes.exists(k, v, v.numa == 0)", "exists"),
        ('["a"].indexOf("a") == 0', "indexOf"),
    ],
)
def test_unimplemented_cel_function_is_reported_as_unsupported(
    selectors: DeviceSelectors, expression: str, name: str
) -> None:
    with pytest.raises(UnsupportedError, match=f"function {name} is not supported"):
        selectors.matches(expression, GPU)


@pytest.mark.parametrize(
    "expression",
    [
        'cel.bind(all, device.attributes, has(all["unknown"].x))',
        '[device.capacity].exists(all, has(all["unknown"].x))',
        '(device.attributes)["unknown"].x == 1',
    ],
)
def test_aliased_attribute_domain_lookup_is_reported_as_unsupported(
    selectors: DeviceSelectors, expression: str
) -> None:
    with pytest.raises(UnsupportedError, match="cannot determine which domains"):
        selectors.matches(expression, GPU)


def test_too_costly_expression_is_reported_as_unsupported(selectors: DeviceSelectors) -> None:
    with pytest.raises(UnsupportedError, match="too costly"):
        selectors.matches("lists.range(200).all(x, lists.range(200).all(y, x + y >= 0))", GPU)


def test_explanation_shows_the_attributes_that_the_selector_reads() -> None:
    assert format_referenced_attributes(GPU, f'{DOMAIN}.model == "h100"') == "model=a100"


ODD = [
    {"odd": DeviceAttribute(int_values=(1, 2))},
    {"odd": DeviceAttribute(version_value="1.2")},
]
SEEN = [
    *(
        {"numa": DeviceAttribute(int_value=n), "gpu.example.com/model": DeviceAttribute(string_value="a")}
        for n in (0, 1)
    ),
    {"gpu.example.com/numa": DeviceAttribute(int_value=1)},
    {"nic.example.com/numa": DeviceAttribute(int_value=0), "model": DeviceAttribute(string_value="b")},
    {"numa": DeviceAttribute(bool_value=True), "extra": DeviceAttribute(bool_value=True)},
    {"numa": DeviceAttribute(string_value="0"), "model": DeviceAttribute(version_value="1.0.0")},
    {},
    *ODD,
]
DEVICES = [
    DeviceSelectorInput(driver, attributes, capacity, shared)
    for driver in ("gpu.example.com", "nic.example.com")
    for attributes in SEEN
    for capacity in (
        {},
        {"memory": parse_quantity("80Gi")},
        {"gpu.example.com/memory": parse_quantity("1Gi")},
    )
    for shared in (False, True)
]


@pytest.mark.parametrize(
    "expression",
    [
        "true",
        'device.driver == "gpu.example.com" && !device.allowMultipleAllocations',
        f"{DOMAIN}.numa == 1",
        f"{DOMAIN}['numa'] == 0 || {DOMAIN}.model == 'a'",
        f"has({DOMAIN}.numa) && {DOMAIN}.numa < 1",
        'device . attributes [ "gpu.example.com" ] . numa == 1 // device.driver',
        f'{MEMORY}.compareTo(quantity("40Gi")) > 0 && {DOMAIN}.numa == 0',
        f'"numa" in {DOMAIN}',
        f'{DOMAIN}.exists(id, id == "extra")',
        f'{DOMAIN}.?numa.orValue(5) == 5 || {DOMAIN}[?"extra"].hasValue()',
        'device.attributes["gpu.example.com"][device.driver == "x" ? "numa" : "model"] == "a"',
        "device.attributes.size() == 1",
        f"cel.bind(own, {DOMAIN}, own.numa == 1)",
        r'device.attributes["gpu\u002eexample.com"].numa == 1',
        f"[{DOMAIN}].exists(own, has(own.extra))",
    ],
)
def test_cached_selector_results_equal_per_device_evaluation(selectors: DeviceSelectors, expression: str) -> None:
    """Whatever a selector reads, cached results equal the result for each device alone."""
    shared = [selectors.matches(expression, device) for device in DEVICES]
    alone = []
    for device in DEVICES:
        selectors._results_by_values.clear()
        selectors._results_by_device.clear()
        alone.append(selectors.matches(expression, device))
    assert shared == alone
    assert len({str(answer) for answer in alone}) > 1
    assert all(isinstance(a, CelProblem) for a, d in zip(alone, DEVICES, strict=True) if "odd" in d.attributes)


def test_selector_runs_once_for_devices_differing_in_unread_attributes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    asked: list[DeviceSelectorInput] = []
    answer = cel._evaluate_program
    monkeypatch.setattr(
        cel,
        "_evaluate_program",
        lambda program, device, read: asked.append(device) or answer(program, device, read),
    )
    own = [{"numa": DeviceAttribute(int_value=i % 2), "serial": DeviceAttribute(int_value=i)} for i in range(9)]
    devices = [
        DeviceSelectorInput("gpu.example.com", attributes, {}, allow_multiple_allocations=False) for attributes in own
    ]
    selectors = DeviceSelectors()
    result = [selectors.matches(f"{DOMAIN}.numa == 1", device) for device in devices]
    assert result == [i % 2 == 1 for i in range(9)]
    assert asked == devices[:2]


LISTED = DeviceSelectorInput(
    "gpu.example.com",
    {
        "numa": DeviceAttribute(int_values=(0, 1)),
        "links": DeviceAttribute(string_values=("a", "b")),
        "on": DeviceAttribute(bool_values=(True,)),
        "api": DeviceAttribute(version_values=("1.0.0", "2.0.0")),
        "one": DeviceAttribute(version_value="1.0.0"),
        "ecc": DeviceAttribute(bool_value=True),
    },
    {},
    allow_multiple_allocations=False,
)


@pytest.mark.parametrize(
    ("expression", "selects"),
    [
        (f"{DOMAIN}.numa.includes(1)", True),
        (f"1 in {DOMAIN}.numa && size({DOMAIN}.numa) == 2", True),
        (f'{DOMAIN}.links.exists(l, l == "b")', True),
        (f'{DOMAIN}.links.includes("c")', False),
        (f'{DOMAIN}.api.includes(semver("2.0.0"))', True),
        (f'{DOMAIN}.one.includes(semver("1.0.0"))', True),
        (f'{DOMAIN}.one.includes(semver("1.2.0"))', False),
        (f'{DOMAIN}.ecc.includes("x")', False),
        (f"{DOMAIN}.on.includes(1)", False),
    ],
)
def test_selectors_can_match_list_type_attributes(expression: str, selects: bool) -> None:
    assert DeviceSelectors(lists=True).matches(expression, LISTED) is selects


def test_list_attribute_is_an_error_without_the_feature_gate(selectors: DeviceSelectors) -> None:
    problem = CelProblem("runtime", "attribute numa: unsupported attribute value")
    assert selectors.matches(f"{DOMAIN}.ecc", LISTED) == problem


@pytest.mark.parametrize(
    ("valid", "invalid"),
    [
        ('["a", device.driver]', "[1, device.driver]"),
        ('[{d}.model, {d}["numa"]]', '["a", {d}.model]'),
        ("[{d}.numa + 1, 1]", "[{d}.numa + {d}.numa, 1]"),
        ("[[1], []]", '[[1], ["a"]]'),
        ('{"a": 1, "b": 1 + 1}', '{"a": 1, "b": {d}.numa}'),
        ('{"a": 1, "b": 1}', '{"a": 1, 2: 1}'),
        ('[quantity("1"), device.capacity["drv"].m]', '[semver("1.0.0"), {d}.version]'),
        ("[?optional.of(2), 1]", "[?{d}.?numa, 1]"),
        ("[1].map(x, [x, 2])", '[1].map(x, [x, "a"])'),
        ("cel.bind(x, {d}, [x.numa, x.model])", "cel.bind(x, {d}, [x.numa, 1])"),
        ('"%s %d".format(["a", 1])', '["a", 1]'),
        ("[[1].sum(), 1]", "[1, null]"),
        ('[quantity("1").asApproximateFloat() > 0, 1 < 2.0]', '[1 < 2.0, 1 < "a"]'),
    ],
)
def test_literals_and_comparisons_compile_as_in_kube_apiserver(
    selectors: DeviceSelectors, valid: str, invalid: str
) -> None:
    expressions = (f"true || size({each.replace('{d}', DOMAIN)}) > 0" for each in (valid, invalid))

    assert [selectors.matches(expression, GPU) is True for expression in expressions] == [True, False]
