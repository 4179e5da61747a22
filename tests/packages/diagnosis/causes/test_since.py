"""`--since` names the fewest differences from an earlier state that block a workload."""

import json
import re
from pathlib import Path

import pytest

from kschedctl import Cluster, explain_existing
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import SPEC, first_paths, owned
from tests.support.input_files import write_files

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CPU = f"{SPEC}/containers/0/resources/requests/cpu"
DISK = "/metadata/labels/disk"
ON_SSD = {"nodeSelector": {"disk": "ssd"}}
EXPLAIN = f"explain {m.NAMESPACE}/deployment/web"


def node(name, zone="b", cpu=4000, taint="", **labels):
    result = m.node(name, zone, cpu)
    result["metadata"]["labels"] |= labels
    result["spec"]["taints"] = [{"key": taint, "effect": "NoSchedule"}] if taint else []
    return result


def app(name, cpu, *nodes, suffix="", **fields):
    deployment, replica_set = s.deployment(name, len(nodes), m.pod_spec(cpu, **fields))
    pods = (s.pod(f"{name}-{suffix}{index}", replica_set, on=on) for index, on in enumerate(nodes))
    return [deployment, replica_set, *pods]


A1 = node("a1", "a", disk="ssd")
B1 = node("b1", disk="ssd")
WEB = app("web", 3000, "a1", **ON_SSD)
HEALTHY = [A1, B1, *WEB]
UNLABELED = [A1, node("b1"), *WEB]
RELEASE = [m.deployment("web", 1, m.pod_spec(3000, image="app:2", **ON_SSD))]
BOTH_RUNNING = [A1, B1, *app("web", 3000, "a1", "b1", **ON_SSD)]
ONE_PENDING = app("web", 3000, "a1", "", **ON_SSD)
COMMANDS = ["explain r.json", "simulate -f r.json", "gate -f r.json", "drain a1", "check --fail-on degraded"]
# The states before and after b1 loses its label. A named workload fails only if it lacks a pod.
LOST_LABEL = {EXPLAIN: (BOTH_RUNNING, [A1, node("b1"), *ONE_PENDING])} | dict.fromkeys(COMMANDS, (HEALTHY, UNLABELED))


def report_since(command, earlier, current, release=RELEASE):
    return cli.ask_json(f"{command} --since old.json", current, old=earlier, r=release).report


def changed(report):
    """Return the leading settings that come from the earlier state."""
    settings = report["blocked"][0]["cause"]["settings"]
    leading = settings[: sum(setting["source"] == "old.json" for setting in settings)]
    return [(setting["object"]["name"], setting["path"], setting["before"]) for setting in leading]


def notes(report):
    findings = (finding for item in report.get("items", [report]) for finding in item["findings"])
    return {finding["code"] for finding in findings if finding["code"].startswith("since-")}


def snapshot(objects, **header):
    return {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot", "items": objects, **header}


@pytest.mark.slow
@pytest.mark.parametrize("command", LOST_LABEL)
def test_lost_label_is_named_and_restored(command):
    earlier, current = ([*state, m.pdb("web", maxUnavailable=1)] for state in LOST_LABEL[command])
    report = report_since(f"{command} --save-fix fix.yaml", earlier, current)
    assert changed(report) == [("b1", DISK, "ssd")]
    assert (report["fixes"][0]["proof"], first_paths(report)) == ("passes", [DISK])
    cli.run(*command.split(), "-c", "cluster.json", "--changes", "fix.yaml", exit_codes=[0])


@pytest.mark.parametrize("command", LOST_LABEL)
def test_terminal_shows_the_old_value_without_fixes(command):
    earlier, current = LOST_LABEL[command]
    write_files(old=earlier, cluster=current, r=RELEASE)
    text = cli.run(*command.split(), "-c", "cluster.json", "--since", "old.json", "--no-fixes").stdout
    assert re.search(r"In old\.json, .*disk.* was ssd", " ".join(text.split()))


@pytest.mark.parametrize("command", LOST_LABEL)
def test_terminal_says_that_the_earlier_state_fails_too(command):
    _, current = LOST_LABEL[command]
    write_files(old=current, cluster=current, r=RELEASE)
    text = cli.run(*command.split(), "-c", "cluster.json", "--since", "old.json", "--no-fixes").stdout
    assert "in old.json too" in " ".join(text.split())


@pytest.mark.parametrize(("old_node", "words"), [(B1, "disk of Node b1 was ssd"), (node("b1"), "in old.json too")])
def test_overview_of_stuck_workloads_shows_the_result(old_node, words):
    stuck = [obj for index in range(5) for obj in app(f"app{index}", 100 + index, "", **ON_SSD)]
    write_files(old=[old_node, *stuck], cluster=[node("b1"), *stuck], r=RELEASE)
    assert words in " ".join(cli.run("explain", "-c", "cluster.json", "--since", "old.json").stdout.split())


def test_pass_stays_as_it_is():
    report = report_since("gate -f r.json", UNLABELED, HEALTHY)
    assert report == cli.run("gate", "-f", "r.json", "-c", "cluster.json", "-o", "json").report


def test_two_independent_faults_are_restored_together():
    report = report_since(EXPLAIN, BOTH_RUNNING, [A1, node("b1", taint="repair", rack="7"), *ONE_PENDING])
    assert sorted(changed(report)) == [("b1", DISK, "ssd"), ("b1", "/spec/taints/0", "")]
    paths = [{op["path"] for change in fix["changes"] for op in change["patch"]} for fix in report["fixes"]]
    assert {DISK, "/spec/taints/0"} in paths


def test_two_changes_that_only_fail_together_are_both_named():
    earlier = [A1, B1, *app("web", 2100, "a1"), *app("cache", 500, "b1")]
    report = report_since("drain a1", earlier, [A1, B1, *app("web", 3000, "a1"), *app("cache", 1500, "b1")])
    assert sorted(changed(report)) == [("cache", CPU, "500m"), ("web", CPU, "2100m")]


@pytest.mark.parametrize(
    ("before", "expected"),
    [([], ("cache", "", "")), (app("cache", 800, "b1", suffix="old"), ("cache", "/spec/replicas", "1"))],
    ids=["new", "scaled"],
)
def test_neighbor_is_named_and_never_deleted(before, expected):
    report = report_since("gate -f r.json", [*HEALTHY, *before], [*HEALTHY, *app("cache", 800, "b1", "b1")])
    assert changed(report) == [expected]
    assert not any("delete" in change["entry"] for fix in report["fixes"] for change in fix["changes"])


def test_replaced_nodes_are_matched_by_pool_and_zone():
    earlier = [node("z", "a", disk="ssd"), node("y", disk="ssd"), *app("web", 3000, "z", suffix="old", **ON_SSD)]
    assert changed(report_since("drain a1", earlier, UNLABELED)) == [("b1", DISK, "ssd")]


def test_shrunken_pool_is_a_difference():
    report = report_since("drain a1", HEALTHY, [A1, *WEB])
    assert changed(report) == [("b1", "", "1")]
    assert report["fixes"][0]["changes"][0]["object"]["kind"] == "NewNode"


@pytest.mark.parametrize(
    ("now", "path"),
    [
        (node("b2", cpu=2000, disk="ssd"), "/status/allocatable/cpu"),
        (node("b2", taint="node.kubernetes.io/disk-pressure", disk="ssd"), "/status/conditions"),
    ],
)
def test_what_a_node_reports_is_named_but_not_restored(now, path):
    report = report_since("gate -f r.json", HEALTHY, [A1, now, *WEB])
    assert [setting[:2] for setting in changed(report)] == [("b2", path)]
    assert path not in str([fix["changes"] for fix in report["fixes"]])


def test_calling_a_rollout_off_is_no_pass():
    report = report_since("gate -f r.json", UNLABELED, UNLABELED)
    assert (changed(report), notes(report)) == ([], {"since-failed-too"})


def test_new_replica_does_not_stand_in_for_the_rollout():
    release = [m.deployment("web", 2, m.pod_spec(3000, image="app:2", **ON_SSD))]
    assert changed(report_since("gate -f r.json --no-fixes", HEALTHY, HEALTHY, release)) == [
        ("web", "/spec/replicas", "1")
    ]


def test_scaling_back_to_zero_is_no_pass():
    assert changed(report_since("explain", [A1, *app("web", 9000)], [A1, *app("web", 9000, "")])) == []


def test_pending_pod_is_admitted_again_with_the_old_default():
    def limit_range(cpu):
        limits = [{"type": "Container", "defaultRequest": {"cpu": cpu}}]
        return m.manifest("v1", "LimitRange", "defaults", m.NAMESPACE, spec={"limits": limits})

    container = {"name": "main", "image": "app"}
    owners = s.deployment("web", 1, {"containers": [container]})
    pod = s.pod(
        "web-1", owners[1], on="", spec={"containers": [container | {"resources": {"requests": {"cpu": "100"}}}]}
    )
    report = report_since("explain", [A1, limit_range("100m"), *owners], [A1, limit_range("100"), *owners, pod])
    assert changed(report) == [("defaults", "/spec/limits/0/defaultRequest/cpu", "100m")]


@pytest.mark.parametrize(("header", "is_new"), [({}, True), ({"storedKinds": ["nodes", "pods"]}, False)])
def test_kind_that_was_not_recorded_is_no_difference(header, is_new):
    earlier = snapshot(HEALTHY, takenAt=s.ago(900), **header)
    report = report_since("gate -f r.json --no-fixes", earlier, [*HEALTHY, m.quota({"pods": "1"})])
    assert bool(changed(report)) == is_new


@pytest.mark.parametrize(("release", "count"), [("0.1.0", 0), ("0.7.0", 1)])
def test_field_that_an_older_release_did_not_store_is_no_difference(release, count):
    current = [A1, B1, *app("web", 3000, "a1", activeDeadlineSeconds=60, **ON_SSD)]
    write_files(old=snapshot(HEALTHY, takenBy=f"kschedctl {release}"), cluster=current, r=RELEASE)
    cluster = Cluster.load("cluster.json").since("old.json")
    assert len(cluster.comparison.differences(cluster.release)) == count


@pytest.mark.parametrize(
    ("uid", "age", "code"),
    [("other", 900, "since-other-cluster"), ("1", 0, "since-newer"), ("1", 900, "since-changed")],
)
def test_only_the_past_of_the_same_cluster_is_compared(uid, age, code):
    def state(objects, uid, age):
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": m.NAMESPACE, "uid": uid}}
        return snapshot([*objects, namespace], takenAt=s.ago(age))

    report = report_since("drain a1 --no-fixes", state(HEALTHY, uid, age), state(UNLABELED, "1", 5))
    assert (report["verdict"], notes(report)) == ("no", {code})


@pytest.mark.parametrize(
    ("path", "words"), [("none.json", "none.json"), ("r.json", "has no Nodes"), ("24h", "expects a snapshot file")]
)
def test_bad_input_is_an_error(path, words):
    write_files(old=HEALTHY, cluster=HEALTHY, r=RELEASE)
    assert words in cli.run("check", "-c", "cluster.json", "--since", path, exit_codes=[2]).stderr


def test_python_api():
    write_files(old=BOTH_RUNNING, cluster=[A1, node("b1"), *ONE_PENDING])
    report = explain_existing(Cluster.load("cluster.json").since("old.json"), "web", m.NAMESPACE, "deployment")
    assert report.blocked_workloads[0].cause.settings[0].before == "ssd"


def test_pod_without_a_controller_is_compared_with_itself():
    def state(disk, on):
        return [A1, s.pod("solo", on=on, spec=m.pod_spec(100, nodeSelector={"disk": disk}))]

    assert changed(report_since("explain", state("ssd", "a1"), state("hdd", ""))) == [
        ("solo", "/spec/nodeSelector/disk", "ssd")
    ]


def test_operator_with_more_pods_is_named():
    def runners(*names):
        return [owned(name, m.pod_spec(800, nodeName="b1"), "RunnerSet", "ci") for name in names]

    report = report_since("drain a1", [*HEALTHY, *runners("x")], [*HEALTHY, *runners("y", "z")])
    (setting,) = (setting for note in report["findings"] for setting in note["settings"])
    assert (setting["object"]["name"], setting["before"], setting["value"]) == ("ci", "1", "2")


def test_scale_down_that_leaves_a_pdb_no_slack_is_named():
    budget = m.pdb("web", minAvailable=1)
    report = report_since(
        "drain a1", [A1, B1, budget, *app("web", 100, "a1", "b1")], [A1, B1, budget, *app("web", 100, "a1")]
    )
    assert changed(report) == [("web", "/spec/replicas", "2")]


def test_replaced_node_that_a_workload_names_is_lost():
    pinned = {"nodeSelector": {m.HOSTNAME: "b1"}}
    report = report_since(
        "explain", [B1, *app("web", 100, "b1", **pinned)], [node("b2"), *app("web", 100, "", **pinned)]
    )
    assert changed(report) == [("b1", "", "present")]


def test_label_that_describes_the_machine_is_not_restored():
    amd64 = {"kubernetes.io/arch": "amd64"}
    current = [node("b2", **{"kubernetes.io/arch": "arm64"}), *app("web", 100, "", nodeSelector=amd64)]
    report = report_since("explain", [node("b1", **amd64), *app("web", 100, "b1", nodeSelector=amd64)], current)
    assert changed(report) == [("b2", "/metadata/labels/kubernetes.io~1arch", "amd64")]
    assert not any(change["object"]["kind"] == "Node" for fix in report["fixes"] for change in fix["changes"])


@pytest.mark.parametrize("expectation", [{"survives": {"nodes": 1}}, {"drainable": "a1"}])
def test_failed_expectation_of_a_scenario_is_explained(expectation):
    scenario = {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "Scenario",
        "metadata": {"name": "loss"},
        "expectations": expectation,
    }
    Path("scenario.json").write_text(json.dumps(scenario))
    assert changed(report_since("gate scenario.json --no-fixes", HEALTHY, UNLABELED)) == [("b1", DISK, "ssd")]


def test_cordon_of_the_request_is_not_undone_by_a_fix():
    report = report_since(f"{EXPLAIN} --cordon b1", BOTH_RUNNING, [A1, B1, *ONE_PENDING])
    assert report["verdict"] == "no"
    assert not any("uncordon" in change["entry"] for fix in report["fixes"] for change in fix["changes"])
