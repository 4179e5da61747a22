"""Counting agreement."""

import pytest

from kschedctl.conformance.agreement import Agreement
from kschedctl.conformance.case_result import CaseResult, ReplayFailure, replay_cases
from kschedctl.conformance.golden_files import golden_files
from kschedctl.conformance.scenario import GoldenCase
from kschedctl.conformance.table import table_pieces
from kschedctl.writers.formats import DisplayOptions
from tests.support.conformance import case, write

RIGHT = {"pod": "default/p0", "outcome": "Gated", "gated": "waiting"}
WRONG = RIGHT | {"gated": "going"}


@pytest.fixture
def scenario(tmp_path):
    [answer] = replay_cases(golden_files([str(write(tmp_path / "x.jsonl", case(results=[RIGHT])))])[0])
    return answer.case.scenario


def count(scenario, *pairs, **failure):
    """Compute the agreement for one case from pairs of golden and actual results."""
    expected = tuple(want for want, _ in pairs)
    results = tuple(got for _, got in pairs if got is not None)
    agreement = Agreement()
    agreement.add("node", CaseResult(GoldenCase("c1", scenario, expected, {}), results, **failure))
    return agreement


def test_agreeing_differing_and_missing_results_are_counted(scenario):
    agreement = count(scenario, (RIGHT, RIGHT), (RIGHT, WRONG), (RIGHT, None))
    assert agreement.total.counts() == agreement.categories["node"].counts()
    assert (agreement.total.pods, agreement.total.agreeing, agreement.total.other_differences) == (3, 1, 2)
    assert agreement.fields == {"gated": 1, "missing": 1}


def test_results_beyond_the_expected_ones_are_not_counted(scenario):
    agreement = Agreement()
    agreement.add("node", CaseResult(GoldenCase("c1", scenario, (RIGHT,), {}), (RIGHT, WRONG)))
    assert (agreement.total.pods, agreement.total.agreeing) == (1, 1)


def test_case_without_expected_results_is_not_counted(scenario):
    agreement = Agreement()
    agreement.add("node", CaseResult(GoldenCase("c1", scenario, None, {}), (RIGHT,)))
    assert agreement.cases == agreement.total.pods == 0
    assert agreement.total.percent == 0.0


def test_unsupported_case_is_counted_with_its_reason(scenario):
    agreement = count(scenario, (RIGHT, None), failure=ReplayFailure.UNSUPPORTED, reason="needs X")
    assert agreement.total.unsupported == 1
    assert agreement.failures == {(ReplayFailure.UNSUPPORTED, "needs X"): 1}
    assert agreement.fields == {}


def test_crash_counts_as_a_difference(scenario):
    agreement = count(scenario, (RIGHT, None), failure=ReplayFailure.CRASHED, reason="KeyError: 'x'")
    assert (agreement.total.unsupported, agreement.total.other_differences) == (0, 1)
    assert agreement.fields == {"crashed": 1}


def test_table_shows_per_category_totals_when_all_pods_agree(scenario):
    text = "".join(table_pieces([count(scenario, (RIGHT, RIGHT)).report(3)], DisplayOptions()))
    assert text.splitlines() == [
        "✓ All 1 pod in 1 case decided as kube-scheduler does",
        "",
        "category  pods  agree  percent  preemption only  unsupported  otherwise",
        "node         1      1   100.00                0            0          0",
    ]


def test_table_shows_expected_and_actual_values_of_differences(scenario):
    text = "".join(
        table_pieces([count(scenario, (RIGHT, RIGHT), (RIGHT, WRONG)).report(1)], DisplayOptions(unicode=False))
    )
    assert text.splitlines()[0] == "no: 1 of 2 pods in 1 case decided as kube-scheduler does (50.00%)"
    assert text.splitlines()[4:] == [
        "",
        "first difference in",
        "       1  gated",
        "",
        "node: c1 default/p0: gated",
        '  want  "waiting"',
        '  got   "going"',
    ]


def test_quiet_output_is_a_single_line(scenario):
    assert (
        "".join(table_pieces([count(scenario, (RIGHT, WRONG)).report(1)], DisplayOptions(quiet=True))).count("\n") == 1
    )
