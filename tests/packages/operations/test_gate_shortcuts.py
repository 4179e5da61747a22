"""Each shortcut of a gate gives the verdict of the general path."""

import random
from collections import Counter

import pytest

from kschedctl.operations.gate import largest_size, outdated_base, scenario
from kschedctl.operations.gate import report as gate_report
from kschedctl.operations.shared.decision import Decision, decide
from kschedctl.whatif.scenarios import loss_comparison, margins
from kschedctl.whatif.scenarios.loss_comparison import ComparedPools, _Runs
from kschedctl.whatif.scenarios.loss_trials import LossMeasurement, ResourceShortage
from tests.support import manifests as m
from tests.support.pull_requests import app, resource

SURVIVE = ("--survive", "nodes=1", "--fail-mode", "gone", "--no-fixes")
WITH_FIXES = (*SURVIVE[:-1], "--orders", "4")
NODES = [m.node(f"{zone}{number}", zone) for zone in "ab" for number in (1, 2)]


def test_further_failures_without_the_change_never_blame_it():
    rng = random.Random(0)

    def outcome(chance):
        amounts = Counter(
            {harm: rng.randint(1, 3) for harm in ("a", ResourceShortage(frozenset(), "cpu")) if rng.random() < chance}
        )
        return LossMeasurement(amounts, {harm: {harm} for harm in amounts}, {harm: harm for harm in amounts})

    def runs(side):
        return _Runs([{(loss,): each for loss, each in zip("xyz", run, strict=True) if each.causes} for run in side])

    losses = [(loss,) for loss in "xyz"]
    blameless_count = 0
    for _ in range(1000):
        chance, likeness = rng.random(), rng.random()
        after = [[outcome(chance) for _ in range(3)] for _ in range(rng.choice((1, 2, 5, 10, 20)))]
        before = [[each if rng.random() < likeness else outcome(chance) for each in run] for run in after]
        part = [
            [old if new.causes else new for old, new in zip(*pair, strict=True)]
            for pair in zip(before, after, strict=True)
        ]
        partly, fully = (ComparedPools(frozenset(), runs(side), runs(after), losses) for side in (part, before))

        assert fully.is_blameless or not partly.is_blameless
        assert partly.is_always_worse or not fully.is_always_worse
        blameless_count += partly.is_blameless
    assert blameless_count > 100


def random_change(seed):
    """Return two revisions for a pool that barely survives the loss of a node, or barely does not."""
    rng = random.Random(seed)
    sizes = [(rng.randint(2, 3), rng.choice((700, 1100, 1500))) for _ in range(4)]
    base = [app(f"app{index}", *size) for index, size in enumerate(sizes)]
    return [*base, app("web", 1, 100)], [*base, app("web", rng.choice((2, 2, 9)), 100)]


@pytest.mark.parametrize("seed", range(8))
@pytest.mark.slow("0", "1", "2")
def test_lazy_base_gives_the_same_report(gate, monkeypatch, seed):
    arguments = (*random_change(seed), *SURVIVE, "--orders", "6")
    _, lazy = gate(*arguments, nodes=NODES)
    failures = loss_comparison._Side.failures
    monkeypatch.setattr(loss_comparison._Side, "failures", lambda *args: failures(*args[:3]))

    assert gate(*arguments, nodes=NODES)[1] == lazy


def growth_in_short_pool(seed):
    """Return two revisions for a pool that lacks the capacity for the loss of a node in both."""
    rng = random.Random(seed)
    base = [app(f"app{index}", 3, rng.choice((900, 1000, 1100))) for index in range(4)]
    return [*base, app("web", 1, 200)], [*base, app("web", rng.randint(8, 10), 200)]


def smaller_size(report):
    (fix,) = (fix for fix in report["fixes"] if fix["kinds"] == ["undo"])
    return fix["changes"][0]["patch"][0]["value"], fix["text"].endswith(" passes")


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.slow("0")
def test_candidates_share_the_base_and_give_the_same_report(gate, monkeypatch, seed):
    arguments = (*growth_in_short_pool(seed), *WITH_FIXES)
    monkeypatch.setattr(largest_size, "_CYCLES_TO_STEP_UP", 10**6)
    measurements = loss_comparison.KnownBases.measurements
    used = []
    monkeypatch.setattr(
        loss_comparison.KnownBases, "measurements", lambda *args: used.append(measurements(*args)) or used[-1]
    )
    _, shared = gate(*arguments, nodes=NODES)
    monkeypatch.setattr(loss_comparison.KnownBases, "measurements", lambda *_: loss_comparison._Measurements())

    assert gate(*arguments, nodes=NODES)[1] == shared
    assert 1 < len(set(map(id, used))) < len(used)  # a fix that adds nodes has a base of its own


def test_decisions_share_their_losses_and_give_the_same_report(gate, monkeypatch):
    arguments = (*growth_in_short_pool(0), *WITH_FIXES)
    monkeypatch.setattr(Decision, "has_alternatives", True)  # so that each fix is decided again
    used = []
    known_bases = loss_comparison.KnownBases
    monkeypatch.setattr(scenario, "KnownBases", lambda trials: used.append(trials) or known_bases(trials))
    _, shared = gate(*arguments, nodes=NODES)
    monkeypatch.setattr(scenario, "KnownBases", lambda _: known_bases())

    assert gate(*arguments, nodes=NODES)[1] == shared
    assert len(set(map(id, used))) == 1 < len(used)


def test_trials_build_no_report(gate, monkeypatch):
    monkeypatch.setattr(Decision, "has_alternatives", True)
    built = []
    build = gate_report.scenario_report
    monkeypatch.setattr(gate_report, "scenario_report", lambda *args: built.append(args) or build(*args))

    _, report = gate([app("web", 1, 3000)], [app("web", 5, 3000)], nodes=NODES)

    assert report["fixes"]
    assert len(built) == 1


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("max_cycles", [0, 10**6])
@pytest.mark.rotates("seed")
def test_size_is_called_the_largest_only_if_the_next_fails(gate, monkeypatch, seed, max_cycles):
    base, head = growth_in_short_pool(seed)
    monkeypatch.setattr(largest_size, "_CYCLES_TO_STEP_UP", max_cycles)

    def passes(replicas):
        resized = [*head[:-1], app("web", replicas, 200)]
        return gate(base, resized, *WITH_FIXES, "--no-fixes", nodes=NODES)[0].code == 0

    replicas, is_called_largest = smaller_size(gate(base, head, *WITH_FIXES, nodes=NODES)[1])

    assert passes(replicas)
    assert not (is_called_largest and passes(replicas + 1))
    assert is_called_largest or not max_cycles


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.slow("0", "1", "2")
def test_skipped_zone_warning_changes_no_report(gate, monkeypatch, seed):
    arguments = (*random_change(seed), "--no-fixes")
    _, brief = gate(*arguments, nodes=NODES)
    monkeypatch.setattr(margins, "_had_no_margin", lambda *_: False)

    assert gate(*arguments, nodes=NODES)[1] == brief


@pytest.mark.parametrize(
    ("head", "is_skipped"),
    [
        (app("web", 2, 100), True),
        (app("web", 9, 100), False),
        (app("web", 2, 100, nodeSelector={m.ZONE: "a"}), False),
    ],
)
def test_zone_warning_is_skipped_only_for_negligible_growth(gate, monkeypatch, head, is_skipped):
    answers = []
    had_no_margin = margins._had_no_margin
    monkeypatch.setattr(margins, "_had_no_margin", lambda *args: answers.append(had_no_margin(*args)) or answers[-1])
    gate([app("big", 12, 1000), app("web", 1, 100)], [app("big", 12, 1000), head], nodes=NODES)

    assert set(answers) == {is_skipped}


def test_margins_are_worked_out_only_for_the_reported_state(gate, monkeypatch):
    calls = []
    lost_margins = scenario.lost_margins
    monkeypatch.setattr(scenario, "lost_margins", lambda *args: calls.append(args) or lost_margins(*args))

    def in_three_states(*arguments):
        return [decide(*arguments) for _ in range(3)][-1]

    monkeypatch.setattr(scenario, "decide", in_three_states)
    _, result = gate([app("web", 1, 2000)], [app("web", 4, 2000)])

    assert len(calls) == 1
    assert result["impact"]["lostMargins"]


def scaled_by_autoscaler(replicas):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "api"}
    autoscaler = resource("autoscaling/v2", "HorizontalPodAutoscaler", "api", scaleTargetRef=target, maxReplicas=8)
    return [app("api", replicas, 1000), autoscaler]


@pytest.mark.parametrize(
    ("api", "is_tried"),
    [
        (scaled_by_autoscaler(2), False),
        (scaled_by_autoscaler(2)[:1], True),
        ([app("api", 2, 1000, image="example.com/app:2"), scaled_by_autoscaler(2)[1]], True),
    ],
    ids=["kept", "autoscaler deleted", "restarted"],
)
def test_live_count_that_an_autoscaler_keeps_is_not_tried_again(gate, monkeypatch, api, is_tried):
    arguments = (scaled_by_autoscaler(2), [*api, app("web", 2, 1000)], *SURVIVE)
    find_drift = outdated_base.find_drift
    drifts = {}
    monkeypatch.setattr(outdated_base, "find_drift", lambda *args: drifts.update(find_drift(*args)) or drifts)
    _, short = gate(*arguments, nodes=NODES, running=scaled_by_autoscaler(6))
    monkeypatch.setattr(outdated_base, "find_drift", lambda *args: find_drift(*args[:3]))

    assert gate(*arguments, nodes=NODES, running=scaled_by_autoscaler(6))[1] == short
    assert bool(drifts) == is_tried
