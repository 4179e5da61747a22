"""What an expression of a policy can decide, and what stays unknown."""

import pytest

from kschedctl.cel.policy_scope import ExpressionFailure, PolicyScope

UNKNOWN = ExpressionFailure("it reads hash")


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("object.labels['hash'] == '1'", UNKNOWN),
        ("object.labels[?'hash'].orValue('') == '1'", UNKNOWN),
        ("'hash' in object.labels", True),
        ("object.labels.all(key, key in ['hash'])", True),
        ("size(object.labels) < 1.5", True),
    ],
)
def test_only_the_value_of_a_generated_key_is_unknown(expression, expected):
    scope = PolicyScope({"object": {"labels": {"hash": "2"}}}, {}, (), {}, generated_keys=("hash",))

    assert scope.evaluate(expression) == expected
