"""Snapshots from the middle of releases and drains on a real 1.34.3 control plane with a stand-in kubelet.

A record has the `snapshot`, the `release` or the node of the `drain`, and whether that has then `finished`.
"""

import json
import lzma
from pathlib import Path

import pytest

from tests.support import cli

pytestmark = pytest.mark.usefixtures("in_tmp_path")

with lzma.open(Path(__file__).with_name("records.jsonl.xz")) as lines:
    RECORDS = {f"{record['kind']}-{record['seed']}": record for record in map(json.loads, lines)}
STUCK = [name for name, record in RECORDS.items() if not record["finished"]]
HEALTHY = [name for name in RECORDS if name not in STUCK]
BLOCKED_EVICTION = "d-pdb"
BOUND_REPLACEMENTS = ("d-image", "d-shared")
"""Nothing proves that the drain has moved these pods, so its answer is unknown."""


def replay(record, command):
    command += " --no-fixes"
    return cli.ask_json(command, record["snapshot"], r=record.get("release"), exit_codes=cli.ANY_VERDICT)


def same_change(record):
    return f"drain {record['drain']}" if "drain" in record else "gate -f r.json"


@pytest.mark.parametrize("name", STUCK)
def test_repeating_a_change_repairs_nothing(name):
    record = RECORDS[name]
    verdict = replay(record, same_change(record)).report["verdict"]
    assert verdict == ("unknown" if record["kind"] in BOUND_REPLACEMENTS else "no")


@pytest.mark.slow
@pytest.mark.parametrize("name", STUCK)
def test_commands_name_the_same_cause(name):
    record = RECORDS[name]
    commands = [f"explain node/{record['drain']}"] if record["kind"] == BLOCKED_EVICTION else ["explain", "simulate"]
    if record["kind"] not in BOUND_REPLACEMENTS:
        commands.append(same_change(record))
    results = [replay(record, command) for command in commands]
    assert {result.exit_code for result in results} == {1}
    assert len({result.report["blocked"][0]["cause"]["type"] for result in results}) == 1


@pytest.mark.parametrize("name", HEALTHY)
def test_change_that_goes_on_to_finish_passes(name):
    record = RECORDS[name]
    assert [replay(record, command).exit_code for command in ("explain", "simulate", same_change(record))] == [0, 0, 0]


@pytest.mark.parametrize(
    ("name", "fields"), [("multi-attach-1", {"strategy": {"type": "Recreate"}}), ("too-few-19", {"replicas": 3})]
)
def test_stuck_rollout_ends_once_its_reason_is_gone(name, fields):
    release = RECORDS[name]["release"]
    repaired = RECORDS[name] | {"release": release | {"spec": release["spec"] | fields}}
    assert replay(repaired, "gate -f r.json").passed


@pytest.mark.parametrize(("replicas", "passes"), [(3, True), (4, False)])
def test_scaling_lets_a_rollout_go_on(replicas, passes):
    assert replay(RECORDS["too-few-19"], f"simulate --scale shop/deploy/web={replicas}").passed == passes
