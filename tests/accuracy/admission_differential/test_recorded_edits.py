"""Replay the recorded answers to edits, and kubectl's results for strategic merge patches."""

import pytest

from tests.accuracy.admission_differential import edits, strategic_patches
from tests.accuracy.admission_differential.comparison import read_cases
from tests.accuracy.admission_differential.edit_generator import generate_edit

CASES = read_cases(edits.RECORDING)


def test_recording_matches_the_generator():
    assert [case["change"] for case in CASES] == [generate_edit(case["seed"])["change"] for case in CASES]


@pytest.mark.parametrize("part", range(2))
def test_manifest_change_and_server_agree(tmp_path, part):
    answers = ((case, edits.our_answers(case, tmp_path, as_snapshot=part == 0)) for case in CASES[part::2])
    assert [case["seed"] for case, pair in answers if edits.disagreements(case, pair)] == []


def test_strategic_merge_equals_kubectl():
    cases = read_cases(strategic_patches.RECORDING)
    assert [case["seed"] for case in cases if strategic_patches.our_result(case) != case["result"]] == []
