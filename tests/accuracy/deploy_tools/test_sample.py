"""Replay releases that Helm 3, Helm 4 and Flux's library made on a real control plane, and check the generator."""

from pathlib import Path

import pytest

from tests.accuracy.deploy_tools import compare, generate
from tests.accuracy.record_files import read_records
from tests.support.kinds import one_of_each_kind

pytestmark = pytest.mark.usefixtures("without_fixes")

RECORDS = read_records(Path(__file__).with_name("sample.jsonl.xz"))


def kinds_of(record):
    return {(record["tool"], record["history"], compare.succeeds(record))}


@pytest.mark.parametrize("record", one_of_each_kind(RECORDS, kinds_of, "{0[tool]}-{0[seed]}".format))
def test_gate_agrees_with_the_deploy_tool(record, tmp_path):
    assert compare.classify(record, compare.predict(record, tmp_path)) in ("both pass", "both fail", "unknown, fails")


def test_sample_has_every_history_and_both_verdicts_of_every_tool():
    assert {record["history"] for record in RECORDS} == {"install", "upgrade", "failed-install", "failed-upgrade"}
    assert len({(record["tool"], compare.succeeds(record)) for record in RECORDS}) == 2 * len(generate.TOOLS)


def test_seed_fixes_the_scenario():
    assert generate.scenario(1, "helm4") == generate.scenario(1, "helm4") != generate.scenario(2, "helm4")
