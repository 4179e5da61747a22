"""The victims of a pod group's preemption, as reported for each member."""

import json
from pathlib import Path

import pytest

STORED = Path(__file__).parent / "golden"
CLUSTER = ("-c", "fixtures/gang/cluster.yaml")

pytestmark = pytest.mark.usefixtures("in_the_root")


def gang(name):
    return ("preempt", f"fixtures/gang/{name}.yaml", *CLUSTER)


@pytest.mark.parametrize(
    ("name", "code"), [("preempts", 0), ("too-big", 1), ("fits", 0), ("too-few", 1), ("no-group", 1)]
)
def test_output_matches_golden_file(run, golden, name, code):
    result = run(*gang(name))
    assert (result.code, result.err) == (code, "")
    golden(STORED / f"preempt-gang-{name}.txt", result.out)


def answers(run, *arguments):
    result = json.loads(run(*arguments, "-o", "json").out)
    return result.get("items", [result])


def test_each_member_reports_all_victims_and_its_nominated_node(run):
    result = answers(run, *gang("preempts"))
    assert {item["outcome"] for item in result} == {"Preempts"}
    assert {item["nominatedNode"] for item in result} == {"a1", "a2", "b1", "b2"}
    victims = [[(victim["name"], victim["node"]) for victim in item["victims"]] for item in result]
    assert all(item == [("web-0", "a1"), ("web-1", "a2"), ("batch-0", "b1")] for item in victims)
    assert all(item["group"]["outcome"] == "WaitingForPreemption" for item in result)
    assert all(item["aftermath"] is None for item in result)


BUDGET = """\
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: all, namespace: ml}
spec: {minAvailable: 1, selector: {matchExpressions: [{key: app, operator: Exists}]}}
status: {disruptionsAllowed: 1, currentHealthy: 2, desiredHealthy: 1, expectedPods: 2}
---
"""


def test_pdb_is_charged_for_victims_of_the_whole_group(run, tmp_path):
    path = tmp_path / "budget.yaml"
    path.write_text(BUDGET, encoding="utf-8")
    first = answers(run, *gang("preempts"), "-c", str(path))[0]
    charges = [[item["number"] for item in victim["budgets"]] for victim in first["victims"]]
    assert charges == [[1], [2], [3]]
    assert [victim["breaksBudget"] for victim in first["victims"]] == [False, True, True]


def test_extra_member_of_scheduled_group_does_not_preempt(run, tmp_path):
    text = Path("fixtures/gang/fits.yaml").read_text(encoding="utf-8")
    path = tmp_path / "more.yaml"
    last = text.split("---")[-1]
    more = [last.replace("train-2", f"train-{i}") for i in range(3, 9)]
    path.write_text("---".join([text, *more]), encoding="utf-8")
    result = answers(run, "preempt", str(path), *CLUSTER)
    outcomes = {item["pod"]["name"]: item["outcome"] for item in result}
    assert outcomes["train-0"] == "Scheduled"
    assert outcomes["train-8"] == "Unschedulable"
    output = run("preempt", str(path), *CLUSTER).out
    assert "train-8 would stay pending" in output
    assert "Its group is scheduled without it" in output


@pytest.mark.parametrize(
    ("gates", "outcomes"),
    [
        pytest.param("", {"Preempts"}, id="members preempt"),
        pytest.param(",WorkloadAwarePreemption=true", {"Preempts", "Unschedulable"}, id="the group preempts"),
    ],
)
def test_each_member_reports_all_victims_in_1_36(run, gates, outcomes):
    on = f"GenericWorkload=true,GangScheduling=true{gates}"
    result = answers(run, *gang("preempts"), "--kubernetes-version", "1.36", "--feature-gates", on)
    assert {item["podOutcome"] for item in result} == outcomes
    victims = [item["victims"] if item["podVictims"] is None else item["podVictims"] for item in result]
    assert {tuple(victim["name"] for victim in each) for each in victims} == {("batch-0", "batch-1")}
