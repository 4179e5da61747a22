"""Combining patches that were each written against the original objects."""

from __future__ import annotations

from copy import deepcopy

import pytest

from kschedctl.diagnosis.advice.patch_composition import compose_patches
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.costs import COSTS, cheapest_first, fix_cost
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch, PodPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.patches.json_patch import add_op, apply_patch, remove_op

_NODE = Reference("Node", "", "n1")


def _of_pod(*operations, kind="request"):
    return CandidateStep(kind, str(operations), (PodPatch(operations),))


@pytest.mark.parametrize(
    ("document", "changes", "expected"),
    [
        pytest.param(
            {"spec": {}},
            [_of_pod(add_op([1], "spec", "tolerations")), _of_pod(add_op([2], "spec", "tolerations"))],
            {"spec": {"tolerations": [1, 2]}},
            id="two that make the same list",
        ),
        pytest.param(
            {"spec": {}},
            [
                _of_pod(add_op({"requests": {"cpu": 1}}, "spec", "resources")),
                _of_pod(add_op({"requests": {"memory": 2}}, "spec", "resources")),
            ],
            {"spec": {"resources": {"requests": {"cpu": 1, "memory": 2}}}},
            id="two that make the same object",
        ),
        pytest.param(
            {"spec": {"taints": [0, 1, 2]}},
            [_of_pod(remove_op("spec", "taints", at)) for at in (0, 2)],
            {"spec": {"taints": [1]}},
            id="two entries of a list go",
        ),
        pytest.param(
            {"spec": {"terms": [{"key": "a"}, {"key": "b"}]}},
            [_of_pod(remove_op("spec", "terms", 0)), _of_pod(add_op("c", "spec", "terms", 1, "key"))],
            {"spec": {"terms": [{"key": "c"}]}},
            id="one entry goes, and the next one changes",
        ),
        pytest.param(
            {"spec": {"taints": [0, 1, 2, 3]}},
            [
                _of_pod(remove_op("spec", "taints", 3), remove_op("spec", "taints", 0)),
                _of_pod(remove_op("spec", "taints", 1)),
            ],
            {"spec": {"taints": [2]}},
            id="one change takes several out",
        ),
    ],
)
def test_patches_to_the_same_field_compose_without_conflict(document, changes, expected):
    result = compose_patches(changes, lambda target: deepcopy(document))
    assert result.documents == {None: expected}
    operations = [o for step in result.steps for edit in step.edits for o in edit.operations]
    assert apply_patch(document, operations) == expected


def test_patches_are_composed_separately_for_each_object():
    changes = [
        CandidateStep(FixKind.TAINT, "a", (ObjectPatch(_NODE, (remove_op("spec", "taints", 0),)),)),
        _of_pod(add_op(1, "spec", "priority")),
    ]
    result = compose_patches(changes, lambda target: {"spec": {"taints": [1]} if target else {}})
    assert result.documents == {None: {"spec": {"priority": 1}}, _NODE: {"spec": {"taints": []}}}


def test_patch_to_a_missing_path_raises_lookup_error():
    with pytest.raises(LookupError):
        compose_patches([_of_pod(remove_op("spec", "affinity", "podAffinity"))], lambda target: {"spec": {}})


def test_fix_combinations_are_generated_cheapest_first():
    parts = [[(_of_pod(kind=kind),) for kind in kinds] for kinds in (("evict", "wait"), ("taint", "request"))]
    result = [fix_cost(changes) for changes in cheapest_first(parts, COSTS)]
    assert result == sorted(result)
    assert len(result) == 4


@pytest.mark.parametrize(
    ("parts", "expected"), [pytest.param([], [()], id="no parts"), pytest.param([[]], [], id="an empty part")]
)
def test_no_parts_yield_one_empty_combination_and_empty_part_none(parts, expected):
    assert list(cheapest_first(parts, COSTS)) == expected
