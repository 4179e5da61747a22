"""Replay a real API server's recorded answers."""

import pytest

from tests.accuracy.admission_differential.comparison import RECORDING, our_answer, read_cases
from tests.accuracy.admission_differential.generator import generate

CASES = read_cases(RECORDING)
KNOWN_MISSES = {
    300217: "snapshots drop the AppArmor annotations of a pod",
    300227: "the schedule of a live CronJob is not read, and may already have had a time zone",
    300235: "an omitted field is no change",
}
"""Seeds that the server rejects and kschedctl accepts, each with the reason."""


def test_recording_matches_the_generator():
    assert [case["manifest"] for case in CASES] == [generate(case["seed"])["manifest"] for case in CASES]


@pytest.mark.parametrize("part", range(4))
def test_rejects_what_the_api_server_rejects(tmp_path, part):
    cases = CASES[part::4]
    answers = ((case, our_answer(case, tmp_path, as_snapshot=part == 3)[0]) for case in cases)
    wrong = {case["seed"] for case, answer in answers if (answer != "accept") != bool(case["apply"] or case["create"])}
    assert wrong == KNOWN_MISSES.keys() & {case["seed"] for case in cases}
