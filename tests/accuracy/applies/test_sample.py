"""Replay applies that kubectl, Helm 3 and Helm 4 made on a real API server, and check the generator."""

from pathlib import Path

import pytest

from tests.accuracy.applies import compare, generate
from tests.accuracy.record_files import read_records

RECORDS = read_records(Path(__file__).with_name("sample.jsonl.xz"))


@pytest.mark.parametrize("record", RECORDS, ids=lambda record: f"{record['tool']}-{record['seed']}")
def test_merge_is_what_the_api_server_stored(record, tmp_path):
    assert compare.classify(record, tmp_path) == ("right", "")


def test_sample_has_every_tool_and_kind_a_change_of_tool_and_both_refusals():
    assert {record["tool"] for record in RECORDS} == set(generate.TOOLS)
    assert {record["first"]["kind"] for record in RECORDS} == generate.SETTINGS.keys()
    assert any(record["earlierTool"] for record in RECORDS)
    assert {"conflict" in record["message"] for record in RECORDS if not record["applied"]} == {True, False}


def test_seed_fixes_the_triple():
    assert generate.triple(1) == generate.triple(1) != generate.triple(2)
