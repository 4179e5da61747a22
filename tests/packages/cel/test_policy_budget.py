"""One budget covers all expressions of a policy."""

import pytest

from kschedctl.cel.policy_scope import ExpressionFailure, PolicyScope

CONTAINERS = [{"name": f"c{i}", "env": [{"name": "A", "value": "b" * 50}] * 40} for i in range(12)]
HUNDRED = str(list(range(100)))


def scope(variables, containers=()):
    return PolicyScope({"object": {"containers": list(containers)}}, {}, (), variables)


def chain(first, step, count):
    return {"v0": first} | {f"v{i + 1}": step.replace("@", f"variables.v{i}") for i in range(count)}


@pytest.mark.parametrize(
    ("first", "step", "count"),
    [
        ("[1]", "@ + @", 21),
        ("'aaaaaaaa'", "@ + @", 23),
        ("'aa'", "[@, @]", 20),
        ("'aaa'", "@.replace('a', @)", 4),
        ("'a'", f"{HUNDRED}.map(x, @)", 3),
    ],
    ids=["lists", "strings", "nesting", "replace", "map"],
)
def test_variables_cannot_multiply_a_value_without_limit(first, step, count):
    variables = chain(first, step, count)
    assert scope(variables).evaluate("size(variables.v1) > 0") is True
    result = scope(variables).evaluate(f"size(variables.v{count}) > 0")
    assert isinstance(result, ExpressionFailure)
    assert result.is_unknown


def test_expressions_that_pass_alone_exceed_the_budget_together():
    policy = scope(chain("'aaaaaaaa'", "@ + @", 15))
    results = [policy.evaluate(f"size(variables.v15) > {i}") for i in range(50)]
    assert results[0] is True
    assert results[-1].is_unknown


def test_ordinary_variables_of_a_large_pod_stay_within_the_budget():
    policy = scope({"all": "object.containers + []", "names": "variables.all.map(c, c.name)"}, CONTAINERS)
    for i in range(30):
        assert policy.evaluate(f"variables.all.all(c, c.name != '{i}') && variables.names.join(',') != ''") is True
