"""An export is dated by its heartbeats, Events and Leases, and then behaves like a snapshot."""

import json

import pytest

from kschedctl import Cluster
from kschedctl.sources.load import load
from kschedctl.sources.snapshot_conversion import to_snapshot
from kschedctl.sources.snapshots.writer import save_snapshot
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s

pytestmark = pytest.mark.usefixtures("in_tmp_path")

YEAR = 525_600
OLD = [s.aged(m.node("silent"), 5 * YEAR), s.pod("old", on="silent", age=YEAR)]
NODES = [s.node("a1"), s.node("a2")]


def beating(name, age, status="True"):
    result = m.node(name)
    result["status"]["conditions"] = [{"type": "Ready", "status": status, "lastHeartbeatTime": s.ago(age)}]
    return result


def written(objects):
    with open("export.json", "w") as file:
        json.dump(m.as_list(objects), file)
    return "export.json"


DATED = {
    "heartbeat": [beating("a1", 0), beating("a2", 4)],
    "the only live node": [beating("a1", 0), beating("a2", 900, "Unknown"), beating("a3", 900, "Unknown")],
    "Event": [s.event(OLD[0], "Rebooted", age=0)],
    "Lease": [s.lease("kube-scheduler", 90), s.lease("kube-controller-manager")],
    "pod after the heartbeats": [beating("a1", 4), s.pod("new", age=0)],
    "pods long after the heartbeats": [beating("a1", 90), s.pod("new", age=0), s.pod("newer", age=1)],
    "future heartbeat": [beating("a1", 0), beating("a2", -YEAR)],
    "future Event": [*NODES, s.event(OLD[0], "Rebooted", age=-60)],
    "future Event without heartbeats": [s.event(OLD[0], "A", age=0), s.event(OLD[0], "B", age=-YEAR)],
    "future Lease": [*NODES, s.lease("kube-scheduler", -YEAR)],
    "future pod": [*NODES, s.pod("new", age=-YEAR)],
}


@pytest.mark.parametrize("name", DATED)
def test_export_and_its_conversion_have_the_latest_plausible_time(name):
    save_snapshot(to_snapshot(load([written([*OLD, *DATED[name]])]), []), "converted.json")
    for cluster in map(Cluster.load, ["export.json", "converted.json"]):
        assert cluster.records.time.now == cluster.session.cluster.looked_at / 1e9 == s.NOW.timestamp()
        assert cluster.taken_at is None


@pytest.mark.parametrize("objects", [OLD, [m.node("a1")], []])
def test_handwritten_input_has_no_time(objects):
    cluster = Cluster.load(written([m.node("b1"), *objects]))
    assert (cluster.session.cluster.looked_at, cluster.records.time.is_known) == (None, False)


@pytest.mark.parametrize(("overdue_minutes", "passed"), [(-1, True), (20, False)])
def test_drain_waits_for_a_pod_within_its_grace_period(overdue_minutes, passed):
    web = s.deployment("web", spec=m.pod_spec(3000))
    ending = s.pod("ending", on="a2", spec=m.pod_spec(3000), deletionTimestamp=s.ago(overdue_minutes))
    path = written([*NODES, *web, s.pod("web-1", web[1]), ending])
    assert cli.run("drain", "a1", "-c", path, "-o", "json").passed is passed
