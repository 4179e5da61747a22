"""A diagnosis goes past the symptom to the plugin, provisioner or cloud behind it. Each case has a healthy twin."""

import json

import pytest

from kschedctl.diagnosis.causes.steps.kinds import FixKind
from tests.support import cli
from tests.support import manifests as m
from tests.support import missing_providers as p
from tests.support import recorded_states as s
from tests.support.autoscaled_nodes import cluster_autoscaler
from tests.support.cases import Case, container, web
from tests.support.check_clusters import running
from tests.support.failed_launches import waiting_for_node
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")
MODES = ["Immediate", "WaitForFirstConsumer"]
SHARED = {"accessModes": ["ReadWriteMany"]}


def first_cause(report):
    return report["blocked"][0]["cause"]


@pytest.mark.parametrize(("message", "is_awaited"), [(p.NO_NETWORK, True), ("", True), ("PLEG is not healthy", False)])
def test_unready_nodes_wait_for_their_network_plugin(message, is_awaited):
    cluster = [p.unready_node("a1", message), p.unready_node("a2", message), p.network_plugin()]

    broken = Case("simulate", cluster, [web()]).report()
    repaired = Case("simulate", cluster, [web(), p.TOLERANT_PLUGIN]).report()

    assert (first_cause(broken)["code"] == "NodeAgent") == is_awaited
    assert repaired["verdict"] == ("unknown" if is_awaited else "no")


def test_plugin_whose_pod_predates_the_taint_is_not_blamed():
    cluster = [p.unready_node("a1"), *running(p.network_plugin(), "a1")]

    assert first_cause(Case("simulate", cluster, [web()]).report())["code"] != "NodeAgent"


def test_snapshot_keeps_why_a_kubelet_is_not_ready(tmp_path):
    write_list(tmp_path / "dump.json", [p.unready_node("a1")])

    cli.run("snapshot", "convert", "dump.json", "-o", "snapshot.json")

    assert p.NO_NETWORK in (tmp_path / "snapshot.json").read_text()


@pytest.mark.parametrize("command", ["gate", "explain"])
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize(
    ("provisioner", "objects", "verdict"),
    [
        ("ebs.csi.aws.com", [p.selected_volume(), p.new_claim(**p.SELECTOR)], "no"),
        ("ebs.csi.aws.com", [p.new_claim(**p.SELECTOR), p.selected_volume(storageClassName="zonal")], "yes"),
        ("rancher.io/local-path", [p.new_claim(**p.SELECTOR)], "no"),
        ("oracle.com/oci", [p.new_claim(**p.SELECTOR)], "yes"),
        ("ebs.csi.aws.com", [p.new_claim(**SHARED)], "no"),
        ("ebs.csi.aws.com", [p.new_claim(**SHARED, volumeMode="Block")], "yes"),
        ("efs.csi.aws.com", [p.new_claim(**SHARED)], "yes"),
    ],
)
@pytest.mark.rotates("command")
def test_refused_pvc_needs_an_existing_pv(command, mode, provisioner, objects, verdict):
    cluster = [obj for obj in s.BASE if obj["kind"] != "StorageClass"]

    report = Case(command, [*cluster, p.disk_class(mode, provisioner)], [*objects, p.CLAIM_USER]).report()

    assert report["verdict"] == verdict


@pytest.mark.parametrize(
    ("mode", "repair", "is_doubted"),
    [
        *((mode, p.selected_volume(storageClassName="zonal"), False) for mode in MODES),
        ("WaitForFirstConsumer", p.selected_volume(), True),
    ],
)
def test_provisioning_failure_is_moot_once_a_pv_matches(mode, repair, is_doubted):
    claim = s.pvc("data")
    cluster = [s.node("a1"), p.disk_class(mode), claim, s.event(claim, "ProvisioningFailed", "access denied")]

    report = Case("simulate", cluster, [repair, p.CLAIM_USER]).report()

    assert report["verdict"] != "no"
    assert any(finding["code"] == "recorded-start-failure" for finding in report["findings"]) == is_doubted


@pytest.mark.parametrize(
    ("fields", "quote"),
    [
        ({}, "InsufficientInstanceCapacity"),
        ({"message": "with fleet error(s), VcpuLimitExceeded: 32"}, "VcpuLimitExceeded"),
        ({"reason": "ImageGone", "message": "no such image"}, "no such image"),
        ({"reason": "FailedDraining"}, ""),
        ({"pool": "other"}, ""),
        ({"age": 45}, ""),
        ({"refusal": "no instance type has enough resources"}, ""),
    ],
)
def test_cause_quotes_a_current_failed_launch_of_the_own_pool(fields, quote):
    cause = json.dumps(first_cause(Case("simulate --autoscale", p.failed_launch(**fields)).report()))

    assert ("NodeClaim" in cause) == bool(quote)
    assert quote in cause


@pytest.mark.parametrize("has_groups", [False, True])
def test_autoscaler_without_groups_is_the_cause(has_groups):
    nodes = [s.node("a1")]
    (config_map,) = cluster_autoscaler(nodes if has_groups else [], 2)
    status = json.loads(config_map["data"]["status"]) | {"time": "2026-03-01 12:00:00 +0000 UTC"}
    autoscaler = m.deployment("autoscaler", 1, m.pod_spec(100, image="example.com/cluster-autoscaler:v1.34.0"))
    cluster = [*nodes, config_map | {"data": {"status": json.dumps(status)}}, autoscaler, *waiting_for_node("a1")]

    report = Case("simulate --autoscale", cluster).report()

    assert (report["verdict"] == "no") != has_groups
    assert ("--node-group-auto-discovery" in json.dumps(report["blocked"])) != has_groups


def test_port_conflict_of_a_daemon_set_names_its_holder_and_all_nodes():
    spec = s.SPEC | container(ports=[{"containerPort": 9100, "hostPort": 9100}]) | {"hostNetwork": True}
    cluster = [s.node("a1"), s.node("a2"), *running(m.workload("DaemonSet", "metrics", spec), "a1", "a2")]

    cause = first_cause(Case("simulate", cluster, [m.workload("DaemonSet", "exporter", spec)]).report())

    assert all(name in cause["reason"] for name in ("metrics", "a1", "a2"))
    # With hostNetwork, the API server rejects a hostPort that differs from its containerPort.
    assert all(field in cause["nextStep"] for field in ("containerPort", "hostPort"))


@pytest.mark.parametrize(("age", "is_cause"), [(2, True), (20, False)])
def test_launch_that_failed_while_the_pod_waited_needs_no_event_on_the_pod(age, is_cause):
    report = Case("explain", p.failed_launch(age=age, refusal="")).report()

    assert (first_cause(report)["code"] == "NodePool") == is_cause


@pytest.mark.parametrize(("size", "is_named"), [("1Gi", True), ("1Mi", False)])
def test_cause_names_the_pv_that_lacks_only_the_class(size, is_named):
    cluster = [s.node("a1"), p.disk_class("Immediate"), s.pvc("data"), p.selected_volume(capacity={"storage": size})]

    cause = first_cause(Case("simulate", cluster, [p.CLAIM_USER]).report())

    assert any("disk-1" in sentence for sentence in cause["evidence"]) == is_named


@pytest.mark.parametrize("command", ["explain", "simulate --no-autoscale"])
@pytest.mark.parametrize(("age", "is_advised"), [(2, False), (45, True)])
def test_no_fix_waits_for_an_autoscaler_whose_launches_fail(command, age, is_advised):
    fixes = Case(command, p.failed_launch(age=age, refusal="")).run().report["fixes"]

    assert any(step["kind"] == FixKind.AUTOSCALE for fix in fixes for step in fix["steps"]) == is_advised
