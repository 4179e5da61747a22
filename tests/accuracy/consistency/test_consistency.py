"""A quick sample of `python -m tests.accuracy.consistency`."""

import shlex

import pytest

from tests.accuracy.consistency.campaign import Campaign
from tests.accuracy.consistency.case import Comparison, by_exit_code
from tests.accuracy.consistency.clusters import FEATURES, FINDING_FEATURES, GeneratedCluster
from tests.accuracy.consistency.pairings import PAIRINGS
from tests.support import cli
from tests.support.autoscaled_nodes import AUTOSCALERS

# The higher seeds combine features in ways that are rare among the first few.
SEEDS = [*range(16), 36, 37, 57, 66, 95, 123, 130, 187, 287, 683, 1427, 11039, 11375, 20045]


@pytest.fixture(scope="module")
def tallies():
    campaign = Campaign()
    with cli.without_fixes():
        for seed in SEEDS:
            campaign.check(seed)
    return campaign.tallies


@pytest.mark.campaign
@pytest.mark.parametrize("pairing", PAIRINGS)
def test_equivalent_commands_agree_on_generated_clusters(tallies, pairing):
    assert not tallies[pairing].disagreements, "\n\n".join(tallies[pairing].disagreements)
    assert not tallies[pairing].errors, "\n\n".join(tallies[pairing].errors)


@pytest.mark.campaign
@pytest.mark.parametrize("pairing", PAIRINGS)
def test_sample_has_both_verdicts(tallies, pairing):
    tally = tallies[pairing]
    assert tally.yes > 0
    assert tally.no > 0


@pytest.mark.campaign
@pytest.mark.parametrize(
    "pairing", ["release/any-command", "change/any-command", "fail-domain/sweep:gone", "survives/plan:gone"]
)
def test_sample_compares_caveats(tallies, pairing):
    assert tallies[pairing].with_caveats > 0


def test_sample_seeds_cover_every_cluster_feature():
    assert {feature for seed in SEEDS for feature in GeneratedCluster(seed).features} == {
        *FEATURES,
        *FINDING_FEATURES,
        *AUTOSCALERS,
        "queue",
    }


@pytest.mark.usefixtures("without_fixes")
def test_printed_commands_reproduce_a_disagreement(tmp_path, monkeypatch):
    def different_questions(case):
        drain_all = case.run("drain", "*", "-c", "cluster.json")
        yield Comparison("Unrelated", by_exit_code(case.simulate()), by_exit_code(drain_all))

    monkeypatch.setitem(PAIRINGS, "unrelated", different_questions)
    [description] = Campaign(["unrelated"], keep=tmp_path).check(7)
    heading, cd, _, *commands = (shlex.split(line, comments=True) for line in description.splitlines())
    assert heading[:3] == ["seed", "7", "unrelated"]
    monkeypatch.chdir(cd[1])
    assert [cli.run(*command[1:]).passed for command in commands] == [True, False]
