"""Compares decisions with kube-scheduler's: always the shipped cases, and with `--full` those of `--corpus`."""

import pytest

from kschedctl.conformance.agreement import Agreement
from kschedctl.conformance.case_result import replay_cases
from kschedctl.conformance.golden_files import golden_files
from kschedctl.conformance.table import table_pieces
from kschedctl.writers.formats import DisplayOptions
from tests.support.conformance import KNOWN_AGREEMENT, corpus_files, verdict


def agreement_on(file):
    agreement = Agreement()
    for answer in replay_cases(file):
        agreement.add(file.category, answer)
    assert agreement.total.pods > 0
    return agreement


@pytest.mark.parametrize("file", golden_files([]), ids=lambda file: file.category)
def test_bundled_cases_match_kube_scheduler_decisions(file):
    result = agreement_on(file)
    assert result.total.agreeing == result.total.pods, "".join(table_pieces([result.report(3)], DisplayOptions()))


@pytest.mark.slow
@pytest.mark.corpus(["file"], corpus_files)
def test_full_corpus_agreement_matches_the_recorded_baseline(file):
    result = agreement_on(file)
    wrong = verdict(file.category, result.total.agreeing, result.total.pods)
    assert not wrong, wrong + "\n" + "".join(table_pieces([result.report(3)], DisplayOptions()))


@pytest.mark.corpus(["corpus"], lambda corpus: [pytest.param(corpus)])
def test_baseline_lists_only_existing_categories(corpus):
    assert KNOWN_AGREEMENT.keys() <= {case.id for case in corpus_files(corpus)}


@pytest.mark.parametrize(
    ("category", "agreeing", "pods", "wrong"),
    [
        pytest.param("listed", 1, 3, "", id="as listed"),
        pytest.param("listed", 0, 3, "before", id="fallen"),
        pytest.param("listed", 2, 3, "write 66.66", id="risen"),
        pytest.param("listed", 3, 3, "take its line out", id="reached"),
        pytest.param("other", 3, 3, "", id="whole"),
        pytest.param("other", 99_999, 100_000, "before", id="one pod short"),
    ],
)
def test_baseline_check_fails_if_agreement_falls_or_rises(monkeypatch, category, agreeing, pods, wrong):
    monkeypatch.setitem(KNOWN_AGREEMENT, "listed", (33.33, "a known gap"))
    result = verdict(category, agreeing, pods)
    assert bool(result) == bool(wrong)
    assert wrong in result
