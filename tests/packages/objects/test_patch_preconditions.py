"""A patch by index applies to the object that it was made for, and fails once its entry has moved."""

import copy

import pytest

from kschedctl.objects.patches.json_patch import add_op, apply_patch, remove_op, replace_op, value_at
from kschedctl.objects.patches.patch_preconditions import with_preconditions
from tests.support.printed_steps import apply_printed_patch

DOCUMENT = {
    "tolerations": [{"operator": "Exists"}, {"key": "team", "value": "a"}],
    "containers": [{"name": "main", "ports": [{"containerPort": 80, "hostPort": 80}]}],
    "requirements": [{"key": "zone", "values": ["a", "b"]}],
    "accessModes": ["ReadWriteOnce"],
}
PATCHES = {
    "field": ([add_op("b", "tolerations", 1, "value")], "/tolerations", {"key": "gpu"}),
    "wider entry": ([remove_op("tolerations", 0)], "/tolerations", {"key": "gpu", "operator": "Exists"}),
    "shifting": ([remove_op("tolerations", 0), add_op("b", "tolerations", 0, "value")], "/tolerations", {"key": "x"}),
    "whole list": ([add_op([], "tolerations")], "/tolerations", {"key": "gpu"}),
    "named parent": (
        [remove_op("containers", 0, "ports", 0)],
        "/containers",
        DOCUMENT["containers"][0] | {"name": "sidecar"},
    ),
    "inner entry": ([remove_op("containers", 0, "ports", 0)], "/containers/0/ports", {"containerPort": 81}),
    "inner value": ([replace_op("c", "requirements", 0, "values", 1)], "/requirements/0/values", "d"),
    "value": ([replace_op("ReadWriteMany", "accessModes", 0)], "/accessModes", "ReadOnlyMany"),
}


@pytest.mark.parametrize(("operations", "list_path", "inserted"), PATCHES.values(), ids=PATCHES)
def test_patch_fails_only_after_an_insertion(operations, list_path, inserted):
    guarded = with_preconditions(DOCUMENT, operations)
    assert apply_printed_patch(DOCUMENT, guarded) == apply_patch(DOCUMENT, operations)
    changed = copy.deepcopy(DOCUMENT)
    value_at(changed, list_path).insert(0, inserted)
    with pytest.raises(AssertionError):
        apply_printed_patch(changed, guarded)


def test_fields_that_a_snapshot_drops_do_not_fail_the_patch():
    operations = [remove_op("containers", 0, "ports", 0, "hostPort")]
    real = apply_patch(DOCUMENT, [add_op("http", "containers", 0, "ports", 0, "name")])
    assert apply_printed_patch(real, with_preconditions(DOCUMENT, operations)) == apply_patch(real, operations)
