"""Every view of an answer has its verdict. `compare_verdicts` runs this law on further inputs."""

import random

import pytest

from tests.laws.first_step_inputs import gallery_inputs, recorded_inputs
from tests.laws.input_runs import isolated
from tests.laws.same_verdict import claimed_successes, compare_views, headline_verdict

GALLERY, RECORDED = gallery_inputs(), recorded_inputs()
INPUTS = GALLERY | RECORDED
SAMPLE = {*random.Random(0).sample(sorted(GALLERY), 40), *random.Random(0).sample(sorted(RECORDED), 5)}


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in SAMPLE else pytest.mark.slow) for name in INPUTS]
)
def test_every_view_has_the_verdict(name):
    with isolated(INPUTS[name]) as command:
        comparison = compare_views(command)

    assert comparison.verdict is not None
    assert comparison.breaches == []


@pytest.mark.parametrize(
    ("keys", "names", "is_claimed"),
    [
        ({"possible": True}, "", True),
        ({"outcome": "Scheduled"}, "", True),
        ({}, "shop/web n1\n", True),
        ({"possible": False}, "shop/web n1\nshop/db <none>\n", False),
    ],
)
def test_success_beside_a_no_breaks_the_law(keys, names, is_claimed):
    assert any(claimed_successes({"kind": "Drain", "verdict": "no", **keys}, names)) == is_claimed


def test_headline_that_only_mentions_a_doubt_reads_as_a_yes():
    assert headline_verdict("! n1 can be drained, but the outcome is uncertain", {"verdict": "unknown"}) == "yes"
