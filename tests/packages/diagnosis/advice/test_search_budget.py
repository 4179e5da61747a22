"""The budget of a search cuts alternatives, says so, and leaves the first fix as it is."""

import pytest

from kschedctl.diagnosis.advice import search_budget, search_limits, trials
from kschedctl.diagnosis.advice.search_budget import SearchBudget
from kschedctl.operations.shared.decision import Decision
from tests.support import manifests as m
from tests.support.budgets import limit_gate, spend_optional_cycles
from tests.support.cases import Case
from tests.support.check_clusters import app, nodes
from tests.support.own_formats import VERSION, catalogue

pytestmark = pytest.mark.usefixtures("in_tmp_path")

FULL = [*nodes(), *app("web", "a1", "a2", "b1", "b2", cpu=3000)]
LARGER = [m.deployment("api", 2, m.pod_spec(1100))]
CORDONED = m.node("a3", "a") | {"spec": {"unschedulable": True}}
SWEEP = VERSION | {"kind": "Sweep", "manifests": ["larger.json"], "axes": [{"seeds": [1]}]}
QUESTIONS = {
    "simulate": Case("simulate", FULL, LARGER),
    "gate": Case("gate", FULL, LARGER),
    "check": Case("check", [*FULL, *app("large", "", cpu=9000)]),
    "compare": Case("compare --scale shop/deployment/api=2", [*FULL, *app("api", "", cpu=1100)]),
    "sweep": Case("sweep sweep.json --jobs 1", FULL, sweep=SWEEP, larger=LARGER),
}


def is_cut(report):
    return any(finding["code"] == "search-cut" for finding in report["findings"])


@pytest.mark.parametrize("case", QUESTIONS.values(), ids=QUESTIONS)
def test_spent_budget_keeps_the_verdict_and_the_first_fix(case, monkeypatch):
    whole = case.run().report
    monkeypatch.setattr(search_budget, "_MIN_CYCLES", 0)
    monkeypatch.setattr(search_budget, "_REPEATS_OF_QUESTION", 0)

    cut = case.run().report
    continued = case.run("--suggest").report

    assert (is_cut(whole), is_cut(cut), is_cut(continued)) == (False, True, False)
    assert cut["verdict"] == whole["verdict"]
    assert cut["fixes"][0] in whole["fixes"]
    assert len(cut["fixes"]) < len(whole["fixes"])
    assert continued["fixes"] == whole["fixes"]


SELECTOR = {"nodeSelector": {m.ZONE: "aa"}}
PLAN = Case(
    "plan --catalogue types.json",
    FULL,
    [m.deployment("api", 2, m.pod_spec(100, **SELECTOR))],
    types=catalogue("a1"),
)


@pytest.mark.parametrize("case", [*QUESTIONS.values(), PLAN], ids=[*QUESTIONS, "plan"])
def test_question_too_large_to_search_names_the_option_that_searches_it(case, monkeypatch):
    whole = case.run().report
    monkeypatch.setattr(trials.Trials, "_estimate_cycles", lambda *_: trials.MAX_CYCLES // 3)

    cut = case.run().report
    continued = case.run("--suggest").report

    (note,) = (finding for finding in cut["findings"] if finding["code"] == "search-cut")
    assert "--suggest" in note["message"]
    assert cut["verdict"] == whole["verdict"]
    assert continued["fixes"][0]["changes"] == whole["fixes"][0]["changes"]


def test_longest_search_names_no_option(monkeypatch):
    monkeypatch.setattr(trials.Trials, "_estimate_cycles", lambda *_: 10**9)

    (note,) = (each for each in QUESTIONS["gate"].run("--suggest").report["findings"] if each["code"] == "search-cut")

    assert "--suggest" not in str(note)


@pytest.mark.parametrize("command", ["simulate", "gate"])
def test_alternative_is_left_out_if_the_other_states_cost_too_much(command, monkeypatch):
    case = Case(command, [*FULL, CORDONED], [m.deployment("api", 1, m.pod_spec(3000))])
    monkeypatch.setattr(Decision, "has_alternatives", True)
    whole = case.run().report
    monkeypatch.setattr(SearchBudget, "charge_question", spend_optional_cycles)

    cut = case.run().report

    assert (is_cut(whole), is_cut(cut)) == (False, True)
    assert len(whole["fixes"]) > 1
    assert cut["fixes"] == whole["fixes"][:1]


def test_first_edit_of_the_manifests_is_kept_after_the_optional_work_ends(monkeypatch):
    monkeypatch.setattr(Decision, "has_alternatives", True)
    monkeypatch.setattr(SearchBudget, "charge_question", spend_optional_cycles)

    fixes = QUESTIONS["gate"].run().report["fixes"]

    assert [change["file"] for fix in fixes for change in fix["changes"]] == [None, "release.json"]


SPREAD = [*nodes(), *app("web", "a1", "a2", "b1", "b2", cpu=1500)]
GATES = {
    "too large": QUESTIONS["gate"],
    "no spare node": Case("gate --survive nodes=1 --only-new", SPREAD, [m.deployment("api", 8, m.pod_spec(1000))]),
    "typo": Case("gate", SPREAD, [m.deployment("api", 2, m.pod_spec(100, **SELECTOR))]),
}


@pytest.mark.parametrize("case", GATES.values(), ids=GATES)
def test_gate_keeps_its_verdict_and_claims_no_more_under_any_limit(case, monkeypatch):
    whole = case.run().report
    proven = [fix["changes"] for fix in whole["fixes"] if fix["proof"] == "passes"]
    first_proofs = set()

    for cycles in (0, 5, 10, 20, 40, 80, 160, 5000):
        limit_gate(monkeypatch, cycles)
        result = case.run()
        fixes = result.report["fixes"]
        first_proofs.update(fix["proof"] for fix in fixes[:1])

        assert (result.report["verdict"], result.stderr) == (whole["verdict"], "")
        assert all(fix["changes"] in proven for fix in fixes[:1] if fix["proof"] == "passes")
        assert is_cut(result.report) or fixes == whole["fixes"]

    assert {"untested", "passes"} <= first_proofs
    limit_gate(monkeypatch, 0)
    assert case.run("--suggest").report["fixes"][0]["proof"] == "passes"


def test_limit_of_gate_grows_with_the_work_of_its_verdict():
    budget = SearchBudget.for_gate(0)
    budget.allow_for_question(3000)

    for _ in range(10):
        budget.charge_question()

    with pytest.raises(search_limits.OutOfBudgetError):
        budget.charge_question()
    assert budget.was_cut
