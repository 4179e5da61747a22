"""An abandoned pod hides nothing that has just broken, and a summary counts or claims what it says."""

import pytest

from kschedctl.reports.check import overview
from kschedctl.reports.check.rows import risk_rows
from kschedctl.reports.layout.tone import Tone
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.check_clusters import app, checked, nodes

pytestmark = pytest.mark.usefixtures("in_tmp_path")

DAY = 24 * 60
NODES = [s.node("a1"), s.node("a2")]
TYPO = m.pod_spec(100, nodeSelector={"pool": "genral"})
HUGE = m.pod_spec(90_000)
BLOCKED_DRAIN = [*app("api", "a1", "a2"), m.pdb("api", minAvailable=2)]


def stuck(name, spec, age):
    deployment, replica_set = s.deployment(name, 1, spec)
    return [deployment, replica_set, s.unschedulable(f"{name}-abc-0", replica_set, age=age)]


def partly_running(name, age):
    deployment, replica_set = s.deployment(name, 2, m.pod_spec(3000, nodeSelector={m.HOSTNAME: "a1"}))
    pods = [s.pod(f"{name}-abc-0", replica_set, age=age), s.unschedulable(f"{name}-abc-1", replica_set, age=age)]
    return [deployment, replica_set, *pods]


def stray(name):
    return s.unschedulable(name, None, spec=TYPO, age=44 * DAY)


def names_by_row(report):
    return [[risk.workload.name for risk in row.risks] for row in risk_rows(report)]


@pytest.mark.parametrize("name", ["aaa", "zzz"])
@pytest.mark.parametrize("command", ["check", "explain", "simulate", "preempt"])
def test_recent_failure_precedes_an_old_pod_without_an_owner(command, name):
    cluster = [*NODES, *BLOCKED_DRAIN, stray(name), stray(f"{name}-2"), *stuck("web", HUGE, age=20)]
    text = cli.ask(f"{command} --no-fixes", cluster).stdout

    assert text.index("shop/web") < text.index(f"shop/{name}")


def test_step_of_simulate_changes_nothing_for_an_abandoned_pod():
    cordoned = [node | {"spec": {"unschedulable": True}} for node in NODES]
    report = cli.ask_json("simulate", [*cordoned, stray("aaa"), *stuck("web", m.pod_spec(100), age=20)]).report
    fix = report["fixes"][0]

    assert (fix["kinds"], [workload["name"] for workload in fix["helps"]]) == (["uncordon"], ["web"])
    assert fix["proof"] == "partial"


@pytest.mark.parametrize(
    ("age", "rows"),
    [
        (20, [["huge"], ["typo"], ["api"]]),
        (3 * DAY, [["huge"], ["typo"], ["api"]]),
        (8 * DAY, [["api"], ["huge", "typo"]]),
    ],
)
def test_only_abandoned_workloads_share_a_row_across_causes(age, rows, tmp_path):
    report = checked(tmp_path, *NODES, *BLOCKED_DRAIN, *stuck("huge", HUGE, age), *stuck("typo", TYPO, age))

    assert names_by_row(report) == rows


@pytest.mark.parametrize(
    ("objects", "name"),
    [
        pytest.param(stuck("web", HUGE, 8 * DAY), "shop/web", id="never started"),
        pytest.param([stray("shell")], "shop/shell", id="no owner"),
        pytest.param(stuck("web", HUGE, 3 * DAY), None, id="under a week"),
        pytest.param([s.unschedulable("shell", None, spec=TYPO, age=20)], None, id="new pod"),
        pytest.param([stray("shell"), *stuck("web", HUGE, 20)], None, id="beside an outage"),
        pytest.param(partly_running("web", 8 * DAY), None, id="one replica serves"),
    ],
)
def test_check_offers_to_delete_only_an_abandoned_workload(objects, name, tmp_path):
    report = checked(tmp_path, *NODES, *objects)

    expected = f"If {name} is no longer needed, delete it." if name else ""
    assert overview.decision(report, risk_rows(report)) == expected


def test_rows_that_fail_the_check_are_marked_and_come_first_unless_forgotten(tmp_path):
    report = checked(tmp_path, *NODES, *BLOCKED_DRAIN, stray("shell"), *stuck("old", HUGE, 2 * DAY))
    table = overview.risk_table(report, risk_rows(report))

    assert names_by_row(report) == [["old"], ["api"], ["shell"]]
    assert [row.cells[0] for row in table.rows] == [Tone.NO, Tone.MIXED, Tone.NO]


@pytest.mark.parametrize("command", ["gate", "simulate"])
def test_headline_counts_the_pending_pods_of_all_workloads(command):
    release = [m.deployment("api", 1, HUGE), m.deployment("web", 40, HUGE)]

    assert "41 pods of 2 workloads" in cli.ask(f"{command} -q --no-fixes", nodes(), release).stdout


@pytest.mark.parametrize(("names", "proof"), [(["api"], "passes"), (["api", "web"], "partial")])
def test_fix_claims_only_the_workloads_that_it_was_tested_for(names, proof, tmp_path):
    guarded = [obj for name in names for obj in (*app(name, "a1", "b1"), m.pdb(name, minAvailable=2))]
    report = checked(tmp_path, *nodes(), *guarded, fixes=True)

    for group, name in zip(report.groups, names, strict=False):
        assert ([workload.name for workload in group.fixes[0].helps], group.fixes[0].proof) == ([name], proof)
