"""A scheduler or controller manager that does not work is noticed, and a healthy one never is."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

from kschedctl.sources.load import load
from kschedctl.sources.snapshot_conversion import to_snapshot
from kschedctl.sources.snapshots.writer import save_snapshot
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.input_files import write_list

SCHEDULER = "kube-scheduler"
MANAGER = "kube-controller-manager"
OLD = s.deployment("old")
BASE = [s.node("a1"), s.node("a2"), *OLD, s.pod("old-1", OLD[1], age=50)]
WEB = m.deployment("web", 2, s.SPEC)
LIVE = [s.lease(SCHEDULER), s.lease(MANAGER)]
UNOBSERVED = s.aged(m.deployment("new", 1, s.SPEC), 4, generation=1)
SCALED = s.aged(s.deployment("scaled")[0], 60, generation=2)


def untried(age, **fields):
    return s.pod("untried", on="", age=age, spec=m.pod_spec(100, **fields))


def weights(report):
    return [finding["weight"] for finding in report["findings"] if finding["code"] == "control-plane-stalled"]


def ahead(node, minutes):
    node["status"]["conditions"][0]["lastHeartbeatTime"] = s.ago(-minutes)
    return node


STATES = {
    "expired Lease and an untried pod": ([s.lease(SCHEDULER, 5), untried(1)], "blocker"),
    "Lease far behind the other": ([s.lease(SCHEDULER, 20), s.lease(MANAGER)], "blocker"),
    "expired Lease alone": ([s.lease(SCHEDULER, 5)], "unknown"),
    "untried pod without a Lease": ([untried(3)], "unknown"),
    "leader that schedules nothing": ([*LIVE, untried(20)], "unknown"),
    "expired Lease and a new generation": ([s.lease(MANAGER, 5), SCALED], "blocker"),
    "unobserved workload without a Lease": ([UNOBSERVED], "unknown"),
    "new pod and generation": ([*LIVE, untried(0), SCALED], None),
    "new pod and generation without Leases": ([untried(1), SCALED], None),
    "Leases were listed earlier": ([s.lease(SCHEDULER, 5), s.lease(MANAGER, 5)], None),
    "pods were listed earlier": ([*LIVE, untried(3)], None),
    "change of leader": ([s.lease(SCHEDULER, 1), s.lease(MANAGER), untried(1)], None),
    "one node is ahead": ([ahead(s.node("a3"), 8), s.lease(SCHEDULER), untried(0)], None),
    "leader election was turned off": ([s.lease(SCHEDULER, 900), s.lease(MANAGER, 900)], None),
    "backlog": ([untried(3), s.pod("old-2", OLD[1], age=1)], None),
    "gated pod": ([untried(30, schedulingGates=[{"name": "example.com/later"}])], None),
    "pod of another scheduler": ([untried(30, schedulerName="other")], None),
}


@pytest.mark.parametrize("name", STATES)
def test_release_depends_on_a_working_control_plane(run_on, name):
    objects, weight = STATES[name]
    _, out = run_on("gate", [*BASE, *objects], [WEB], "-o", "json")
    assert weights(json.loads(out)) == [weight] * bool(weight)


@pytest.mark.parametrize("stopped", [SCHEDULER, MANAGER])
def test_every_command_has_the_check(run_on, command, stopped):
    leases = [s.lease(name, 20 * (name == stopped)) for name in (SCHEDULER, MANAGER)]
    code, out = run_on(command, [*BASE, *leases], [WEB], "-o", "json")
    assert (code, weights(json.loads(out))) == (1, ["blocker"])


@pytest.mark.parametrize(
    ("stopped", "manifest"),
    [
        (MANAGER, m.pod("bare", s.SPEC)),
        (SCHEDULER, m.deployment("pinned", 1, m.pod_spec(100, nodeName="a1"))),
        (SCHEDULER, m.deployment("foreign", 1, m.pod_spec(100, schedulerName="other"))),
    ],
)
def test_pods_that_do_not_need_the_component_are_not_concerned(run_on, stopped, manifest):
    objects = [*BASE, s.lease(stopped, 5), untried(3) if stopped == SCHEDULER else SCALED]
    _, out = run_on("gate", objects, [manifest], "-o", "json")
    assert weights(json.loads(out)) == []


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize("skew_minutes", [-30, 0, 9])
def test_clock_of_the_machine_that_takes_a_snapshot_may_differ(skew_minutes):
    write_list("c.json", [*BASE, *LIVE, untried(0), SCALED])
    Path("m.json").write_text(json.dumps(WEB))
    snapshot = to_snapshot(load(["c.json"]), [])
    header = replace(snapshot.header, taken_at=s.ago(-skew_minutes), latest_time="")
    save_snapshot(replace(snapshot, header=header), "snapshot.json")
    assert weights(cli.run("simulate", "-c", "snapshot.json", "-f", "m.json", "-o", "json").report) == []


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(("age", "codes"), [(5, ["control-plane-stalled"]), (0, [])])
def test_explain_lists_the_workloads_that_wait_for_the_controller_manager(age, codes):
    write_list("c.json", [*BASE, s.lease(MANAGER, age), UNOBSERVED])
    save_snapshot(to_snapshot(load(["c.json"]), []), "snapshot.json")
    for path in ("c.json", "snapshot.json"):
        reports = cli.run("explain", "-c", path, "-o", "json").report
        assert [report["shortfall"]["blockedBy"]["code"] for report in reports.get("items", [reports])] == codes
