"""Selectors that would never finish or would exhaust memory, and interrupts during evaluation."""

from unittest.mock import Mock

import pytest

from kschedctl.cel import library as cel_library
from kschedctl.cel.budget import COST_LIMIT_EXCEEDED, MAX_LIST_ITERATIONS, CostBudget, may_grow_beyond_memory
from kschedctl.control_plane.scheduler.dra.cel import DeviceSelectors
from kschedctl.control_plane.scheduler.dra.cel_problem import CelProblem
from kschedctl.control_plane.scheduler.dra.devices import DeviceSelectorInput
from kschedctl.errors import UnsupportedError
from tests.support.call_limit import max_calls

GPU = DeviceSelectorInput("gpu.example.com", {}, {}, allow_multiple_allocations=False)


def binding(first, count, step="{0}+{0}"):
    """Build an expression that doubles a string or list `count` times."""
    body = f"size(x{count}) > 0"
    for i in range(count, 0, -1):
        body = f"cel.bind(x{i}, {step.format(f'x{i - 1}')}, {body})"
    return f"cel.bind(x0, {first}, {body})"


@pytest.mark.parametrize(
    "expression",
    [
        "lists.range(100000).distinct().size() > 0",
        "sets.contains(lists.range(50000), lists.range(50000))",
        "sets.intersects(lists.range(50000), lists.range(100000).slice(50000, 100000))",
        "sets.equivalent(lists.range(50000), lists.range(50000))",
        "lists.range(9000).map(x, lists.range(9000)).size() > 0",
        "lists.range(2000000).size() > 0",
        "lists.range(9000).map(x, lists.range(500)).flatten().size() > 0",
    ],
)
@pytest.mark.parametrize("context", ["{}", "{} || true", "!({} && false)", "[1, 2].exists(i, i == 2 || {})"])
@pytest.mark.rotates("context")
def test_expensive_list_function_stops_at_the_cost_limit(expression, context):
    with max_calls(100_000 if ".map(" in expression else 5_000):
        assert DeviceSelectors().matches(context.format(expression), GPU) == CelProblem("runtime", COST_LIMIT_EXCEEDED)


def test_cost_is_charged_before_the_function_runs():
    function = Mock()
    with pytest.raises(ValueError, match=COST_LIMIT_EXCEEDED):
        CostBudget().with_cost_tracking("distinct", function)([0] * 1_000)
    function.assert_not_called()


@pytest.mark.parametrize("loop", ["map(x, {})", "map(x, true, {})", "filter(x, {})", " map // a, b\n ((x), {})"])
def test_loop_that_builds_a_list_stops_at_its_limit(monkeypatch, loop):
    calls = []
    monkeypatch.setattr(cel_library, "is_quantity", lambda text: calls.append(text) or True)
    loop = loop.format("isQuantity('1')")
    with pytest.raises(UnsupportedError, match="too costly"):
        DeviceSelectors().matches(f"sets.intersects([1], lists.range(50000).{loop})", GPU)
    assert len(calls) == MAX_LIST_ITERATIONS


@pytest.mark.parametrize("macro", ["all", "exists", "exists_one", "map", "filter"])
def test_loop_skips_its_body_after_the_cost_limit(monkeypatch, macro):
    """`sign` has no cost, so only the loop can keep it from running."""
    compare = Mock(return_value=1)
    monkeypatch.setattr(cel_library, "_compare", compare)
    loop = f"lists.range(100).{macro}(x, q.sign() == lists.range(2000000).size())"
    answer = DeviceSelectors().matches(f"cel.bind(q, quantity('1'), dyn({loop}))", GPU)
    assert (answer, compare.call_count) == (CelProblem("runtime", COST_LIMIT_EXCEEDED), 1)


def test_cheap_calls_with_long_lists_count_as_work(monkeypatch):
    monkeypatch.setattr("kschedctl.cel.budget._MAX_STEPS", 10_000)
    with pytest.raises(UnsupportedError, match="too costly"):
        DeviceSelectors().matches("cel.bind(l, lists.range(200), l.all(x, l.slice(0, 1) == [0]))", GPU)


@pytest.mark.parametrize(
    "expression",
    [
        f"lists.range({MAX_LIST_ITERATIONS}).filter(x, x == 7) == [7]",
        "lists.range(9000).all(x, x >= 0)",
        "[1u, 2u].map(x, x > 1u ? x : 0u).map(x, x + 1u) == [1u, 3u]",
        "[1, 2].map(x, x > 1, [x, 3].filter(y, y > x)) == [[3]]",
        "{'map': 1, 'all': 2}.exists_one(key, key == 'map')",
        "[0, 1].exists(x, 1 / x == 1)",
        "size('.map(x, y)') == 10",
        "['1.0.0'].map(v, semver(v)).all(v, v == semver('1.0.0'))",
        "['1Gi'].map(q, quantity(q))[0].isLessThan(quantity('2Gi'))",
    ],
)
def test_counting_iterations_does_not_change_results(expression):
    assert DeviceSelectors().matches(expression, GPU) is True


@pytest.mark.parametrize(
    ("expression", "answer"),
    [
        pytest.param('("a".replace("a", "b") + "c").replace("c", "d") == "bd"', True, id="replacing"),
        pytest.param('"aaaaaaaaaaaaaaaaaaaa!".find("(a+)+$") == ""', True, id="backtracking"),
        pytest.param('("%s" % "x") == "x"', None, id="no CEL"),
        pytest.param(binding('"ab"', 3), True, id="a few doublings"),
        pytest.param('"a".find("(") == ""', None, id="no expression"),
    ],
)
def test_ordinary_string_expressions_are_not_rejected_as_too_costly(expression, answer):
    result = DeviceSelectors().matches(expression, GPU)
    assert result is answer if answer is not None else isinstance(result, CelProblem)


@pytest.mark.parametrize(
    "expression",
    [
        pytest.param('"a"' + '.replace("a", "aaaaaaaaaa")' * 12 + ' == ""', id="replacements"),
        pytest.param('"a"' + ".replace(device.driver, device.driver)" * 3 + ' == ""', id="by what is not written"),
        pytest.param(binding('"aaaaaaaaaa"', 40), id="doubled text"),
        pytest.param(binding("[1, 2]", 40), id="doubled list"),
        pytest.param(binding("['a']", 3, "lists.range(9000).map(i, {0}.join(','))"), id="joined in a loop"),
        pytest.param(binding("'a'", 3, "'%s'.format([lists.range(9000).map(i, {0})])"), id="formatted in a loop"),
    ],
)
def test_expression_that_could_exhaust_memory_is_rejected(expression):
    assert may_grow_beyond_memory(expression)
    with pytest.raises(UnsupportedError, match="too costly") as refused:
        DeviceSelectors().matches(expression, GPU)
    assert len(str(refused.value)) < 400


@pytest.mark.parametrize(
    "expression",
    [
        pytest.param("(" * 40 + "true" + ")" * 40, id="brackets"),
        pytest.param("'a'" + " + 'a'" * 40 + " == 'a'", id="sums"),
        pytest.param("[" * 40 + "]" * 40 + ".size() > 0", id="lists"),
        pytest.param("(" * 40 + "semver('1.0.0') == semver('1.0.0')" + ")" * 40, id="with versions"),
    ],
)
def test_deeply_nested_expression_is_unsupported_rather_than_invalid(expression):
    """kube-scheduler can compile these expressions."""
    with pytest.raises(UnsupportedError, match="nested too deeply"):
        DeviceSelectors().matches(expression, GPU)


@pytest.mark.parametrize("kind", [KeyboardInterrupt, SystemExit])
def test_keyboard_interrupt_during_evaluation_propagates(monkeypatch, kind):
    def interrupted(*_):
        raise kind

    monkeypatch.setattr(cel_library.go_regex, "find_all", interrupted)
    with pytest.raises(kind):
        DeviceSelectors().matches('"a".find("a") == "a"', GPU)
    monkeypatch.undo()
    assert DeviceSelectors().matches('"a".find("a") == "a"', GPU) is True


@pytest.mark.parametrize("pattern", ["[[:alpha:]]+", "\\\\pL", "(?U)a+", "\\\\Qa\\\\E"])
def test_find_supports_re2_specific_regex_syntax(pattern):
    assert DeviceSelectors().matches(f'"a".find("{pattern}") == "a"', GPU) is True


def test_cost_budget_resets_for_each_device():
    selectors = DeviceSelectors()
    for name in ("a", "b", "c"):
        device = DeviceSelectorInput(name, {}, {}, allow_multiple_allocations=False)
        assert selectors.matches("lists.range(400000).sum() > size(device.driver)", device) is True
