"""The overview of `capacity` shows each pool's usage beside its requests."""

import pytest

from tests.support import cli
from tests.support import usage as u
from tests.support.cases import labeled

pytestmark = pytest.mark.usefixtures("in_tmp_path")

POOL = "general-purpose-on-demand"
NODES = [labeled(u.node(name), {"pool": POOL}) for name in ("a1", "b1")]
CLUSTER = [*NODES, *u.using(u.app("api", ["a1", "b1"], u.container(cpu=1000)), main=(350, 512)), *u.app("new", ["a1"])]


def test_pods_without_a_sample_count_at_their_requests():
    (pool,) = cli.ask_json("capacity --no-fixes", CLUSTER).report["pools"]

    assert pool["usage"] == {"used": {"cpu": 800, "memory": 2**31}, "sampledAt": u.SAMPLE_TIME, "unsampledPods": 1}


def test_table_has_the_shares_and_the_time_within_80_columns(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")

    result = cli.ask("capacity --no-fixes", CLUSTER)

    assert "2 26%/10% 21%/14%" in result.text
    assert u.SAMPLED in result.text
    assert max(map(len, result.stdout.splitlines())) <= 80
