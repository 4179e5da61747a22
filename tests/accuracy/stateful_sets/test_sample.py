"""Replay releases of StatefulSets that were recorded with the real controller."""

from pathlib import Path

import pytest

from tests.accuracy.record_files import read_records
from tests.accuracy.stateful_sets import compare, generate

RECORDS = read_records(Path(__file__).with_name("sample.jsonl.xz"))


@pytest.mark.parametrize("record", RECORDS, ids=lambda record: str(record["seed"]))
def test_gate_agrees_with_the_real_controller(record, tmp_path):
    assert compare.compare(record, tmp_path).agrees


@pytest.mark.parametrize("is_stuck", [True, False])
def test_sample_has_every_damage_and_both_policies(is_stuck):
    plans = [generate.plan(record["seed"]) for record in RECORDS if bool(record["unfinished"]) == is_stuck]

    assert {damage for plan in plans for damage in plan.damages.values()} == set(generate.DAMAGES)
    assert {plan.first.policy for plan in plans} == {"OrderedReady", "Parallel"}


def test_seed_fixes_the_release():
    for record in RECORDS:
        plan = generate.plan(record["seed"])
        assert [plan.release.manifest(plan.namespace)] == record["head"]
