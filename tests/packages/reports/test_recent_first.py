"""An abandoned pod hides nothing that has just broken, and a summary counts or claims what it says."""

from itertools import combinations_with_replacement

import pytest
from msgspec.structs import replace

from kschedctl import Cluster, ExplainQuestion, explain_selection
from kschedctl.reports.check import overview
from kschedctl.reports.check.rows import risk_rows
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.report_list import ReportList
from kschedctl.writers.default_view import summarize
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.check_clusters import app, checked, nodes
from tests.support.input_files import write_list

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


def evicted(name):
    pod = s.pod(name, phase="Failed")
    pod["status"]["conditions"] = [s.condition("DisruptionTarget", "True", "TerminationByKubelet", age=1)]
    return pod


def names_by_row(report):
    return [[risk.workload.name for risk in row.risks] for row in risk_rows(report)]


@pytest.mark.parametrize("name", ["aaa", "zzz"])
@pytest.mark.parametrize("command", ["check", "explain", "simulate", "preempt"])
def test_recent_failure_precedes_an_old_pod_without_an_owner(command, name):
    cluster = [*NODES, *BLOCKED_DRAIN, stray(name), stray(f"{name}-2"), *stuck("web", HUGE, age=20)]
    text = cli.ask(f"{command} --no-fixes", cluster).stdout

    assert text.index("shop/web") < text.index(f"shop/{name}")


ONE_PROBLEM = {
    "stuck": stuck("web", HUGE, 20),
    "stuck for days": stuck("web", HUGE, 3 * DAY),
    "two workloads with one cause": [*stuck("api", TYPO, 20), *stuck("web", TYPO, 20)],
    "outage after a node loss": app("dns", "a1", "a1"),
}


def check_headline(*objects):
    return cli.ask_json("check -j1 --fail-on interrupted", [*NODES, *objects]).report["summary"]["headline"]


@pytest.mark.parametrize("problem", ONE_PROBLEM)
def test_abandoned_workload_leaves_the_only_other_problem_in_the_headline_of_check(problem):
    abandoned = stuck("aaa", m.pod_spec(100, nodeSelector={"retired": "true"}), 12 * DAY)

    assert check_headline(*ONE_PROBLEM[problem], *abandoned) == check_headline(*ONE_PROBLEM[problem])


@pytest.mark.parametrize(
    ("objects", "start"),
    [
        pytest.param([*stuck("api", TYPO, 20), *stuck("web", HUGE, 20)], "3 of 3 workloads", id="two causes"),
        pytest.param(BLOCKED_DRAIN, "1 of 2 workloads", id="a risk that passes"),
    ],
)
def test_headline_of_check_is_a_total_unless_one_other_problem_fails_it(objects, start):
    assert check_headline(*objects, stray("aaa")).startswith(start)


@pytest.mark.parametrize("others", [[], stuck("web", HUGE, 20), [*stuck("web", HUGE, 20), stray("aaa")]], ids=len)
def test_explain_has_one_finding_on_evictions_however_many_workloads_are_stuck(others):
    cluster = [*NODES, evicted("report"), *others]
    report = cli.ask_json("explain --no-fixes", cluster).report
    findings = [finding for part in (report, *report.get("items", ())) for finding in part["findings"]]

    assert [finding["code"] for finding in findings].count("recently-evicted") == 1


@pytest.mark.parametrize("output", ["table", "wide"])
def test_screen_of_the_only_pending_pod_names_an_eviction_once(output):
    cluster = [*NODES, evicted("report"), *stuck("web", m.pod_spec(100), 1)]

    assert cli.ask(f"explain -o {output}", cluster).text.count("shop/report was") == 1


@pytest.mark.parametrize(
    ("proof", "helped", "leader"),
    [("partial", ["web"], "own"), ("partial", ["web", "aaa"], "shared"), ("passes", ["web"], "shared")],
)
def test_partial_fix_for_one_item_of_a_list_follows_the_best_of_that_item(proof, helped, leader):
    write_list("cluster.json", [*NODES, stray("aaa"), *stuck("web", m.pod_spec(4500), 20)])
    reports = explain_selection(Cluster.load("cluster.json"), ExplainQuestion(suggest=True)).reports
    workloads = {entry.workload.name: entry.workload for report in reports for entry in report.blocked_workloads}
    best, *_, worst = next(report.fixes for report in reports if workloads["web"] in report.fixes[0].helps)
    shared = replace(worst, proof=proof, helps=[workloads[name] for name in helped])
    report_list = ReportList(reports)
    list(report_list)

    assert report_list.summary_with([shared]).fixes[0].key == {"own": best, "shared": shared}[leader].key


@pytest.mark.parametrize(("age", "leader"), [(12 * DAY, "own"), (3 * DAY, "shared")])
def test_one_change_for_all_rows_leads_unless_a_row_is_abandoned(age, leader):
    write_list("cluster.json", [*NODES, *stuck("aaa", TYPO, age), *stuck("web", m.pod_spec(4500), 20)])
    reports = explain_selection(Cluster.load("cluster.json"), ExplainQuestion(suggest=True)).reports
    workloads = {entry.workload.name: entry.workload for report in reports for entry in report.blocked_workloads}
    best, *_, worst = next(report.fixes for report in reports if workloads["web"] in report.fixes[0].helps)
    fixes = {
        "shared": replace(worst, proof="passes", helps=list(workloads.values())),
        "own": replace(best, proof="partial"),
    }

    def first_step(*fixes):
        return summarize(*reports, fixes=fixes).steps[0].text

    assert first_step(*fixes.values()) == first_step(fixes[leader])


UNUSABLE_CLAIMS = {
    "missing": lambda name: [],
    "terminating": lambda name: [s.aged(s.pvc(name, volumeName=name), 30, deletionTimestamp=s.ago(5))],
    "without its PV": lambda name: [s.pvc(name, volumeName=name) | {"status": {"phase": "Pending"}}],
    "without its class": lambda name: [s.pvc(name, storageClassName="gone")],
    "not provisioned": lambda name: [s.pvc(name, storageClassName="eager")],
}


@pytest.mark.parametrize(("first", "second"), list(combinations_with_replacement(UNUSABLE_CLAIMS, 2)))
def test_pvcs_share_a_cause_only_if_the_same_is_wrong_with_them(first, second):
    cluster = [*NODES, m.manifest("storage.k8s.io/v1", "StorageClass", "eager", provisioner="disk.example.com")]
    for name, fault in {"api": first, "web": second}.items():
        cluster += [*stuck(name, s.with_pvc(name), age=20), *UNUSABLE_CLAIMS[fault](name)]

    blocked = cli.ask_json("explain --no-fixes", cluster).report["blocked"]

    assert (len(blocked), len({entry["cause"]["key"] for entry in blocked})) == (2, len({first, second}))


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
