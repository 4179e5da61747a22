"""Replay releases that were recorded on untidy clusters, and check the generator and the clock."""

import json
from pathlib import Path

import pytest

from tests.accuracy.record_files import read_records
from tests.accuracy.untidy import clock, compare, generate
from tests.accuracy.untidy.states import STATES
from tests.support.kinds import one_of_each_kind

RECORDS = read_records(Path(__file__).with_name("sample.jsonl.xz"))


def kinds_of(record):
    return {(compare.real_outcome(record), state) for state in record["states"]}


@pytest.mark.parametrize("record", one_of_each_kind(RECORDS, kinds_of, lambda record: str(record["seed"])))
def test_gate_passes_only_the_releases_that_fit(record, tmp_path):
    comparison = compare.compare(record, tmp_path)

    assert (comparison.verdict == "yes") == (comparison.real == compare.SPARE)
    assert comparison.verdict != "unknown" or comparison.codes


@pytest.mark.parametrize("outcome", [compare.FAILS, compare.SPARE])
def test_sample_has_every_state(outcome):
    records = [record for record in RECORDS if compare.real_outcome(record) == outcome]

    assert {state for record in records for state in record["states"]} == set(STATES)


def test_seed_fixes_the_scenario():
    for record in RECORDS:
        plan = generate.plan(record["seed"])
        assert (plan.scenario.states, plan.revisions()["head"]) == (record["states"], record["head"])


def test_timestamps_get_the_ages_of_the_scenario(monkeypatch):
    real_times = iter([1000, 1020.5, 1021, 1050.5, 1051])
    monkeypatch.setattr("tests.accuracy.untidy.clock.time.time", lambda: next(real_times))
    scenario_clock = clock.Clock()
    scenario_clock.jump_to(900)
    scenario_clock.jump_to(1000)
    monkeypatch.undo()
    real = [f"1970-01-01T00:{time}Z" for time in ("00:01", "17:00", "17:01", "17:31")]

    moved = json.loads(scenario_clock.with_scenario_times(json.dumps(real)))

    assert [1051 - clock.epoch_seconds(timestamp) for timestamp in moved] == [1050, 1000, 100, 0]
