"""A step names everything that has to change, and offers nothing that cannot work."""

import json
from itertools import permutations
from pathlib import Path

import pytest

from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.whatif.node_planning.own_node_types import own_node_types
from tests.support import cli
from tests.support import manifests as m
from tests.support.builders import made, node, pod
from tests.support.cases import Case
from tests.support.causes import bound_claim, owned, result, run
from tests.support.check_clusters import app
from tests.support.report_fixes import workload_fixes

pytestmark = pytest.mark.usefixtures("in_tmp_path")
both_commands = pytest.mark.parametrize("command", ["explain", "simulate"])
NO_NETWORK = "container runtime network not ready: NetworkPluginNotReady"


def not_ready(name, message=NO_NETWORK, pool="general"):
    node = m.node(name)
    node["metadata"]["labels"]["pool"] = pool
    node["spec"] = {"taints": [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]}
    condition = {"type": "Ready", "status": "False", "reason": "KubeletNotReady", "message": message}
    node["status"]["conditions"] = [condition]
    return node


@pytest.mark.parametrize(
    ("nodes", "copied"),
    [
        ([not_ready("n1"), not_ready("n2")], []),
        ([not_ready("n1")], []),
        ([not_ready("n1", "PLEG was active 3m ago"), not_ready("n2", "PLEG was active 14m ago")], []),
        ([not_ready("n1", pool="new"), not_ready("n2", pool="new"), m.node("n3")], ["n3"]),
        ([not_ready("n1", pool="new"), m.node("n2")], ["n1", "n2"]),
        ([not_ready("n1"), not_ready("n2"), m.node("n3")], ["n1"]),
        ([not_ready("n1"), not_ready("n2", "PLEG is not healthy")], ["n1"]),
        ([not_ready(name, "node is shutting down") for name in ("n1", "n2")], ["n1"]),
    ],
)
def test_nodes_with_a_shared_fault_are_no_node_type(nodes, copied):
    assert [node_type.like for node_type in own_node_types(list(map(made, nodes)), []).shapes] == copied


@both_commands
def test_shared_fault_is_quoted_and_no_node_is_added(command):
    cluster = [not_ready("n1"), not_ready("n2")]
    pod = m.pod("web", m.pod_spec(100))
    assert NO_NETWORK in result(command, cluster, pod)["cause"]["text"]
    assert "new-node" not in run(command, cluster, pod, flags=("-o", "json")).stdout


def test_one_not_ready_node_still_allows_a_new_one():
    report = result("explain", [not_ready("n1"), m.node("n2", cpu=500)], m.pod("web", m.pod_spec(1000)))
    assert "new-node" in {kind for fix in workload_fixes(report) for kind in fix["kinds"]}


def pending_replica(spec, **fields):
    pod = owned("db-0", spec, "StatefulSet", "db", **{"controller-revision-hash": "db-1"})
    pod["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    return [m.stateful_set("db", 1, spec, **fields) | {"status": {"updateRevision": "db-1"}}, pod]


ELSEWHERE = m.pod_spec(100, nodeSelector={m.ZONE: "nowhere"})
ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}
PARALLEL = {"podManagementPolicy": "Parallel"}


@both_commands
@pytest.mark.parametrize(
    ("objects", "is_deleted"),
    [
        (pending_replica(ELSEWHERE), True),
        (pending_replica(ELSEWHERE, **PARALLEL, **ON_DELETE), True),
        (pending_replica(ELSEWHERE, **PARALLEL), False),
        ([*pending_replica(m.pod_spec(3000)), m.pod("other", m.pod_spec(3000, nodeName="a1"))], False),
        ([owned("web-1", ELSEWHERE, "ReplicaSet", "web")], False),
    ],
)
def test_template_change_comes_with_the_deletion_that_it_needs(command, objects, is_deleted):
    step = result(command, [m.node("a1"), *objects])["cause"]["nextStep"]
    assert ("delete the pending pod" in step) == is_deleted


@pytest.mark.parametrize(
    ("fields", "version", "deleted"),
    [
        ({}, "1.37", ["db-0", "db-1"]),
        (PARALLEL | ON_DELETE, "1.37", ["db-0", "db-1"]),
        (PARALLEL, "1.34", ["db-0"]),  # The controller would wait until db-1 is ready, which may need a quorum.
        (PARALLEL, "1.35.0", ["db-0", "db-1"]),  # They have used up maxUnavailable.
        (PARALLEL, "1.37", []),
    ],
)
def test_fix_deletes_the_pending_replicas_that_their_controller_does_not_replace_at_once(fields, version, deleted):
    stateful_set, first = pending_replica(ELSEWHERE, **fields)
    stateful_set["spec"]["replicas"] = 2
    second = first | {"metadata": first["metadata"] | {"name": "db-1"}}

    report = cli.ask_json(
        f"explain --kubernetes-version {version}", [m.node("a1"), stateful_set, first, second]
    ).report

    fix = next(fix for fix in report["fixes"] if fix["changes"][0]["object"]["kind"] == "StatefulSet")
    assert (fix["proof"], [change["object"]["name"] for change in fix["changes"][1:]]) == ("passes", deleted)


@both_commands
def test_step_lists_the_zones_with_usable_nodes(command):
    nodes = [m.node("a1", "north"), m.node("b1", "south"), m.node("c1", "west", tainted=True)]
    step = result(command, nodes, m.stateful_set("db", 1, ELSEWHERE))["cause"]["nextStep"]
    assert [word for word in ("north", "south", "west", "delete") if word in step] == ["north", "south"]


def replica_with_volumes(**zones):
    """A pending StatefulSet pod with one bound PVC for each keyword, in that zone."""
    objects = [m.storage_class()]
    for name, zone in zones.items():
        claim = bound_claim(zone)[0]
        claim["metadata"] |= {"name": name, "uid": name}
        claim["spec"]["volumeName"] = f"pvc-{name}"
        objects += [claim, m.zonal_volume(claim, zone)]
    volumes = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in zones]
    return [*objects, *pending_replica(m.pod_spec(100, volumes=volumes))]


@both_commands
def test_all_claims_in_a_lost_zone_are_named(command):
    cause = result(command, [m.node("a1"), *replica_with_volumes(wal="c", blobs="c")])["cause"]
    assert all(name in cause[key] for name in ("wal", "blobs") for key in ("text", "nextStep"))


def test_claim_in_a_working_zone_is_not_to_be_deleted():
    cluster = [m.node("a1"), *replica_with_volumes(wal="c", blobs="a")]
    assert "blobs" not in result("explain", cluster)["cause"]["nextStep"]


def test_step_for_a_zone_that_stays_down_follows_the_new_node():
    text = " ".join(run("explain", [m.node("a1"), *replica_with_volumes(wal="c")]).stdout.split())
    assert text.index("add 1 node") < text.index("restore PVC wal")


def openshift(annotations):
    """A cluster whose default node selector leaves out one node."""
    worker = m.node("worker")
    namespace = m.manifest("v1", "Namespace", m.NAMESPACE)
    worker["metadata"]["labels"]["role"] = "app"
    namespace["metadata"]["annotations"] = annotations
    scheduler = m.manifest("config.openshift.io/v1", "Scheduler", "cluster", spec={"defaultNodeSelector": "role=app"})
    return [worker, m.node("infra"), namespace, scheduler]


@both_commands
def test_default_node_selector_is_turned_off_at_the_namespace(command):
    agent = m.workload("DaemonSet", "agent", m.pod_spec(10))
    cause = result(command, openshift({}), agent)["cause"]
    assert (cause["object"]["kind"], cause["field"]) == ("Namespace", "metadata.annotations")
    assert 'openshift.io/node-selector=""' in cause["nextStep"]
    assert "label-node" not in run(command, openshift({}), agent, flags=("-o", "json")).stdout
    assert run(command, openshift({"openshift.io/node-selector": ""}), agent).passed


@pytest.mark.parametrize(
    ("annotations", "fields"),
    [({"openshift.io/node-selector": "role=app"}, {}), ({}, {"nodeSelector": {"role": "app"}})],
)
def test_selector_that_someone_chose_is_not_blamed_on_the_default(annotations, fields):
    cluster = [obj for obj in openshift(annotations) if obj["metadata"]["name"] != "worker"]
    assert result("explain", cluster, m.deployment("web", 1, m.pod_spec(10, **fields)))["cause"]["object"] is None


TAINTS = ("node.kubernetes.io/unschedulable:NoSchedule", "a=b:NoSchedule", "c:NoExecute")


@pytest.mark.parametrize("taints", list(permutations(TAINTS)), ids=" ".join)
def test_fix_removes_all_blocking_taints_in_any_order(run, tmp_path, monkeypatch, taints):
    monkeypatch.chdir(tmp_path)
    Path("cluster.json").write_text(json.dumps(node("n1", cordoned=True, taints=taints)))
    Path("pod.json").write_text(json.dumps(pod("p")))
    result = run("explain", "pod.json", "-c", "cluster.json", "--suggest")
    assert (result.code, result.err) == (1, "")
    words = " ".join(result.out.split())
    assert "uncordon n1 and remove taint" in words
    assert "remove taint c:NoExecute from n1" in words
    assert "remove taint a=b:NoSchedule from n1" in words


def test_plan_reports_pod_with_unknown_scheduler_name(run, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shapes = [{"name": "a", "like": "n1", "pricePerHour": 1}]
    catalogue = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": shapes}
    Path("cluster.json").write_text(json.dumps(node("n1")))
    Path("pod.json").write_text(json.dumps(pod("p", schedulerName="other")))
    Path("catalogue.json").write_text(json.dumps(catalogue))
    result = run("plan", "pod.json", "--catalogue", "catalogue.json", "-c", "cluster.json")
    assert (result.code, result.err) == (1, "")
    assert "asks for the scheduler other" in " ".join(result.out.split())


@pytest.mark.parametrize(
    ("taint", "opened"),
    [
        pytest.param("a=b:PreferNoSchedule", True, id="a taint that keeps no pod away"),
        pytest.param("a=b:NoSchedule", False, id="a taint by which somebody closes the node"),
    ],
)
def test_uncordon_is_not_suggested_for_node_with_noschedule_taint(run, tmp_path, monkeypatch, taint, opened):
    monkeypatch.chdir(tmp_path)
    Path("cluster.json").write_text(json.dumps(node("n1", cordoned=True)))
    Path("pod.json").write_text(json.dumps(pod("p")))
    result = run("explain", "pod.json", "-c", "cluster.json", "--taint", f"n1 {taint}")
    assert (result.code, result.err) == (1, "")
    assert ("uncordon n1." in result.out) is opened


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(("zone", "is_tried"), [("a", False), ("b", True)])
def test_uncordon_is_tried_only_for_node_that_outlasts_the_loss(monkeypatch, zone, is_tried):
    kinds = set()
    simulate = Trials.result

    def recorded(self, question, steps):
        kinds.update(step.kind for step in steps)
        return simulate(self, question, steps)

    monkeypatch.setattr(Trials, "result", recorded)
    zones = {"a0": "a", "a1": "a", "a2": "a", "b0": "b", "b1": "b"}
    nodes = [*(m.node(*pair) for pair in zones.items()), node("spare", zone, cordoned=True)]
    Case("check", [*nodes, *app("web", "a0", "a1", "a2", cpu=3000)]).run()
    assert kinds
    assert (FixKind.UNCORDON in kinds) is is_tried


SOFT = {
    "maxSkew": 1,
    "topologyKey": m.HOSTNAME,
    "whenUnsatisfiable": "ScheduleAnyway",
    "labelSelector": m.selector("web"),
}


def check(*constraints, other_node_cpu=4000):
    workload = app("web", "a1", "a1", pod={"topologySpreadConstraints": list(constraints)})
    return (
        Case("check --fail-on interrupted", [m.node("a1"), m.node("a2", cpu=other_node_cpu), *workload]).run().report
    )


@pytest.mark.parametrize(
    ("constraint", "fields", "weakness"),
    [
        (SOFT, ["matchLabelKeys"], "old revision"),
        (SOFT | {"matchLabelKeys": ["pod-template-hash"]}, ["whenUnsatisfiable", "nodeTaintsPolicy"], "preference"),
    ],
)
def test_existing_constraint_is_edited(constraint, fields, weakness):
    report = check(constraint)
    fix = report["fixes"][0]

    paths = [operation["path"] for operation in fix["changes"][0]["patch"] if operation["op"] != "test"]
    assert paths == [f"/spec/template/spec/topologySpreadConstraints/0/{field}" for field in fields]
    assert all(field in fix["text"] for field in fields)
    assert weakness in report["blocked"][0]["cause"]["text"]


def test_constraint_on_another_key_stays():
    fix = check(SOFT | {"topologyKey": m.ZONE})["fixes"][0]

    assert fix["changes"][0]["patch"][-1]["path"].endswith("/topologySpreadConstraints/-")
    assert "matchLabelKeys" in fix["text"]


def test_edit_that_does_not_spread_the_pods_is_not_suggested():
    assert not any("spread-add" in fix["kinds"] for fix in check(SOFT, other_node_cpu=100)["fixes"])
