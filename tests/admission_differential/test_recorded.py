"""Replay a real API server's recorded answers."""

import pytest

from .comparison import RECORDING, our_rejection, read_cases
from .generator import generate

CASES = read_cases(RECORDING)
KNOWN_MISSES = {100110: "the exit codes in a live Job's podFailurePolicy are not read"}
"""Seeds that the server rejects and kschedctl accepts, each with the reason."""


def test_recording_matches_the_generator():
    assert [case["manifest"] for case in CASES] == [generate(case["seed"])["manifest"] for case in CASES]


@pytest.mark.slow(keep=2)
@pytest.mark.parametrize("part", range(4))
def test_rejects_what_the_api_server_rejects(tmp_path, part):
    cases = CASES[part::4]
    wrong = {
        case["seed"] for case in cases if bool(our_rejection(case, tmp_path)) != bool(case["apply"] or case["create"])
    }
    assert wrong == KNOWN_MISSES.keys() & {case["seed"] for case in cases}
