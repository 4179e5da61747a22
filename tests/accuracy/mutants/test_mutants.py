"""The cause names the mutated field, in a sample of the packed mutants."""

import random

import pytest

from tests.accuracy.mutants import records
from tests.accuracy.mutants.mutations import mutants
from tests.accuracy.mutants.patches import key
from tests.accuracy.mutants.score import evaluate, grade, missed_thresholds

SELECTOR = "/spec/template/spec/nodeSelector"
TYPO = {
    "id": f"Deployment{SELECTOR}/disk:typo",
    "objects": ["shop/Deployment/web"],
    "step": {"op": "replace", "path": f"{SELECTOR}/disk", "value": "nme"},
}
NO_FIX = {"proof": None, "changes": []}


def web_setting(path):
    return {"object": {"kind": "Deployment", "namespace": "shop", "name": "web"}, "path": path}


def node_setting(name, label="disk"):
    return {"object": {"kind": "Node", "name": name}, "path": f"/metadata/labels/{label}"}


@pytest.mark.slow
def test_sample_meets_the_thresholds():
    base = records.read()
    rows = [evaluate(base, case) for case in random.Random(1).sample(records.cases(base["mutants"]), 120)]
    unnamed = [f"{row['question']} {row['id']}" for row in rows if not row["named"]]
    assert missed_thresholds(rows, {"named": 90, "false": 0, "unanswered": 0}) == {}, unnamed


def test_generator_yields_the_packed_mutants_of_workloads():
    base = records.read()
    packed = [mutant for mutant in base["mutants"] if mutant["objects"][0] in map(key, base["release"])]
    generated = [(mutant["id"], mutant["step"]) for mutant in mutants(base["release"])]
    assert packed
    assert [mutant["id"] for mutant in packed if (mutant["id"], mutant["step"]) not in generated] == []


@pytest.mark.parametrize(
    ("settings", "is_named", "is_listed"),
    [
        pytest.param([web_setting(f"{SELECTOR}/disk")], True, True, id="field"),
        pytest.param([web_setting(SELECTOR)], True, True, id="rule"),
        pytest.param([web_setting("/spec/template/spec")], False, False, id="whole-template"),
        pytest.param([web_setting(f"{SELECTOR}/di")], False, False, id="other-field"),
        pytest.param([node_setting("a"), node_setting("b"), web_setting(SELECTOR)], True, True, id="after-a-pool"),
        pytest.param([node_setting("a"), node_setting("a", "os"), web_setting(SELECTOR)], False, True, id="third"),
    ],
)
def test_only_the_first_two_fields_are_named(settings, is_named, is_listed):
    row = grade(TYPO, {"settings": settings}, NO_FIX, [])
    assert (row["named"], row["listed"]) == (is_named, is_listed)


def test_fix_that_labels_a_node_with_the_typo_is_a_copy():
    label = node_setting("a")
    change = {"object": label["object"], "patch": [{"op": "add", "path": label["path"], "value": "nme"}]}
    row = grade(TYPO, {"settings": []}, {"proof": "passes", "changes": [change]}, [])
    assert (row["copied"], row["corrected"]) == (True, False)
