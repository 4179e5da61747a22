"""The line below every verdict: the scheduler, the cluster, and the snapshot's age."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from kschedctl import CapacityQuestion, DrainQuestion, SimulationQuestion, capacity, drain, simulate
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain
from kschedctl.operations.preempt.api import preempt
from kschedctl.reports.wording.header import header_line
from kschedctl.reports.wording.sentences import format_duration
from tests.support import cli
from tests.support.fixture_files import TEST_DATA

FIXTURES = Path(__file__).parents[3] / "fixtures"
POD = str(FIXTURES / "explain-nowhere/pod.yaml")
TAKEN = datetime(2026, 3, 1, 10, tzinfo=UTC)


@pytest.fixture
def cluster():
    return Cluster.load(str(TEST_DATA / "snapshots/shop.json"))


REPORTS = {
    "explain": lambda cluster: explain(cluster, POD)[0],
    "preempt": lambda cluster: preempt(cluster, POD)[0],
    "simulate": lambda cluster: simulate(cluster, SimulationQuestion(manifests=[POD])),
    "drain": lambda cluster: drain(cluster, DrainQuestion(nodes=["w1"])),
    "capacity": lambda cluster: capacity(cluster, CapacityQuestion(manifests=[POD])),
}


@pytest.mark.parametrize("report", REPORTS.values(), ids=REPORTS)
def test_every_report_header_shows_snapshot_age(cluster, report):
    made = report(cluster)

    assert header_line(made, TAKEN.replace(minute=4)).endswith("shop.json (shop), taken 4 min ago")
    assert header_line(made, TAKEN).endswith("shop.json (shop), taken 0 s ago")
    assert header_line(made).endswith("shop.json (shop), taken 2026-03-01T10:00:00Z")


def test_header_omits_unknown_snapshot_time():
    cluster = Cluster.load(str(FIXTURES / "release-shop/cluster.yaml"))

    assert header_line(drain(cluster, DrainQuestion(nodes=["w1"])), TAKEN).endswith("cluster.yaml")


@pytest.mark.parametrize(
    ("seconds", "told"),
    [(0, "0 s"), (59, "59 s"), (60, "1 min"), (3_599, "59 min"), (86_399, "23 h"), (900_000, "10 d")],
)
def test_durations_are_formatted_in_the_largest_whole_unit(seconds, told):
    assert format_duration(seconds) == told


def test_pages_give_the_time_of_the_snapshot_and_not_its_age(in_tmp_path):
    inputs = ("-f", POD, "-c", str(TEST_DATA / "snapshots/shop.json"))
    result = cli.run("gate", *inputs, "--no-fixes", "-o", "html", "--output-file", "html=gate.html")

    for page in (result.stdout, Path("gate.html").read_text()):
        assert "taken 2026-03-01T10:00:00Z" in page
