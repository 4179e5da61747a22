"""JSON Patch operations."""

from __future__ import annotations

import pytest

from kschedctl.objects.patches.json_patch import add_op, add_with_parents, apply_patch, pointer, remove_op, replace_op


@pytest.mark.parametrize(
    ("data", "operation", "expected"),
    [
        pytest.param({"a": {}}, add_op(1, "a", "x.io/b"), {"a": {"x.io/b": 1}}, id="a key with a slash"),
        pytest.param({"a": {"~": 1}}, remove_op("a", "~"), {"a": {}}, id="a key with a tilde"),
        pytest.param({"a": [1, 3]}, add_op(2, "a", 1), {"a": [1, 2, 3]}, id="into a list"),
        pytest.param({"a": [1]}, add_op(2, "a", "-"), {"a": [1, 2]}, id="at the end of a list"),
        pytest.param({"a": [1, 2]}, remove_op("a", 0), {"a": [2]}, id="out of a list"),
        pytest.param({}, add_with_parents({}, 1, "a", "b", "-"), {"a": {"b": [1]}}, id="with what is on the way"),
        pytest.param({"a": True}, add_with_parents({"a": True}, 1, "a", "b"), {"a": {"b": 1}}, id="over a scalar"),
        pytest.param(
            {"a": {"b": [0]}},
            add_with_parents({"a": {"b": [0]}}, 1, "a", "b", "-"),
            {"a": {"b": [0, 1]}},
            id="beside others",
        ),
        pytest.param({"a": [1]}, replace_op(2, "a", 0), {"a": [2]}, id="replaced in a list"),
    ],
)
def test_add_remove_and_replace_apply_without_mutating_the_input(data, operation, expected):
    before = repr(data)
    assert apply_patch(data, [operation]) == expected
    assert repr(data) == before


def test_removing_a_missing_path_raises_lookup_error():
    with pytest.raises(LookupError):
        apply_patch({}, [remove_op("a", "b")])


def test_json_pointer_escapes_slash_and_tilde():
    assert pointer("spec", "nodeSelector", "a/b~c") == "/spec/nodeSelector/a~1b~0c"
