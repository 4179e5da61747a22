"""Replay a real API server's recorded answers about admission policies."""

import pytest

from tests.accuracy.admission_differential.comparison import read_cases
from tests.accuracy.admission_differential.policies import RECORDING, our_answer


@pytest.mark.parametrize("part", range(2))
def test_denies_what_the_api_server_denies(tmp_path, part):
    cases = read_cases(RECORDING)[part::2]
    answers = [(bool(case["answer"]), our_answer(case, tmp_path)[0]) for case in cases]
    assert {(True, "denied"), (False, "allowed")} == {answer for answer in answers if answer[1] != "unknown"}
    assert sum(ours == "unknown" for _, ours in answers) <= len(cases) // 10
