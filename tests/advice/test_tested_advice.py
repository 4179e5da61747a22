"""Advice that can be simulated is a fix with a proof, and is not given if its trial fails."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, labeled, patched, web
from tests.support.check_clusters import app, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def fixes_and_screen(case):
    """Return the fixes and the whole text of a failing command. A complete fix must make it pass."""
    report = case.run("--save-fix", "fix.yaml").report
    assert report["verdict"] == "no"
    if report["fixes"] and report["fixes"][0]["proof"] != "partial":
        assert case.run("--changes", "fix.yaml").report["verdict"] != "no"
    return report["fixes"], " ".join(cli.run(*case.arguments, "-o", "wide").stdout.split())


def written_values(fix):
    return [
        operation["value"] for change in fix["changes"] for operation in change["patch"] if operation["op"] == "add"
    ]


def rollout_with_one_disk(command, replicas=1, annotations=None):
    """The new pod does not fit beside the old one, which holds their ReadWriteOnce volume."""
    claim = s.pvc("data", volumeName="disk") | {"status": {"phase": "Bound"}}
    claim = annotated(claim, {"pv.kubernetes.io/bind-completed": "yes"})
    volume = patched(m.zonal_volume(claim, "a"), metadata={"name": "disk"})
    driver = m.manifest("storage.k8s.io/v1", "CSIDriver", m.CSI_DRIVER, spec={"attachRequired": True})
    volumes = s.with_pvc("data")["volumes"]
    workload = running(annotated(web(1, 3000, volumes=volumes), annotations or {}), "a1")
    cluster = [m.node("a1"), m.node("a2"), m.storage_class(), driver, claim, volume, *workload]
    return Case(command, cluster, [web(replicas, 3000, volumes=volumes, image="example.com/app:2")])


@pytest.mark.parametrize("command", ["gate", "simulate"])
def test_recreate_is_tested_and_names_its_outage_first(command):
    fixes, screen = fixes_and_screen(rollout_with_one_disk(command))

    assert (fixes[0]["proof"], written_values(fixes[0])) == ("passes", [{"type": "Recreate"}])
    assert "Next step (tested): at the cost of an outage" in screen
    assert screen.count("to Recreate") == 1
    assert "--allow-caveat" not in screen


def test_recreate_is_not_advised_if_two_replicas_need_the_disk():
    _, screen = fixes_and_screen(rollout_with_one_disk("gate", replicas=2))

    assert "Recreate" not in screen


def test_deployment_of_a_deploy_tool_keeps_its_strategy_type():
    fixes, _ = fixes_and_screen(rollout_with_one_disk("gate", annotations={"meta.helm.sh/release-name": "web"}))

    assert written_values(fixes[0])[0]["rollingUpdate"] == {"maxSurge": 0, "maxUnavailable": 1}
    assert fixes[0]["text"].startswith("At the cost of an outage")


@pytest.mark.parametrize(("cpu", "helps"), [(100, True), (9000, False)])
def test_broken_replica_is_deleted_only_if_its_replacement_fits(cpu, helps):
    owner = m.stateful_set("web", 1, m.pod_spec(cpu, image="bad"))
    owner = s.observed(owner, replicas=1, currentRevision="web-bad", updateRevision="web-bad")
    pod = labeled(
        s.pod("web-0", owner, waiting="ImagePullBackOff"), {"controller-revision-hash": "web-bad", "app": "web"}
    )
    release = [m.stateful_set("web", 1, m.pod_spec(cpu, image="good"))]

    fixes, screen = fixes_and_screen(Case("gate", [s.node("a1"), owner, pod], release))

    assert [(fix["kinds"], fix["proof"]) for fix in fixes] == [(["move"], "assumed")] * helps
    assert screen.count("kubectl delete pod") == screen.count("): delete pod") == helps
    assert "--field-selector" not in screen  # the pod has a node


@pytest.mark.parametrize(("least_free", "requests"), [(60, ["60m"]), (10, []), (0, [])])
def test_daemon_set_request_must_fit_its_fullest_node(least_free, requests):
    pods = [
        s.pod(f"on-{node}", on=node, spec=m.pod_spec(4000 - free)) for node, free in (("a1", 90), ("a2", least_free))
    ]
    release = [m.workload("DaemonSet", "agent", m.pod_spec(100))]

    fixes, screen = fixes_and_screen(Case("gate", [s.node("a1"), s.node("a2"), *pods], release))

    assert [value for fix in fixes for value in written_values(fix)] == requests
    assert "Keep the" not in screen


@pytest.mark.parametrize(
    ("cpu", "volumes", "helps"),
    [(2000, [], True), (9000, [], False), (2000, [{"name": "data", "hostPath": {"path": "/srv/data"}}], False)],
    ids=["fits elsewhere", "fits nowhere", "has data there"],
)
def test_node_name_is_removed_only_if_the_pods_can_run_elsewhere(cpu, volumes, helps):
    release = [web(1, cpu, nodeName="a1", volumes=volumes)]

    fixes, screen = fixes_and_screen(Case("gate", [m.node("a1", cpu=1000), m.node("a2")], release))

    assert [fix["proof"] for fix in fixes] == ["passes"] * helps
    assert ("remove spec.nodename" in screen.lower()) is helps


def test_node_name_becomes_a_selector_so_that_the_pvc_binds():
    release = [s.pvc("data"), m.deployment("web", 1, s.with_pvc("data") | {"nodeName": "a1"})]

    fixes, _ = fixes_and_screen(Case("gate", [m.node("a1"), m.storage_class()], release))

    assert (fixes[0]["proof"], written_values(fixes[0])) == ("passes", [{m.HOSTNAME: "a1"}])


@pytest.mark.parametrize(("strategy", "helps"), [("RollingUpdate", True), ("Recreate", False)])
def test_second_replica_is_not_advised_for_a_singleton(strategy, helps):
    workload = app("web", "a1", strategy={"type": strategy})
    cluster = [m.node("a1"), m.node("a2"), *workload, m.pdb("web", minAvailable=1)]

    _, screen = fixes_and_screen(Case("drain a1", cluster))

    assert ("2 replicas" in screen or "second replica" in screen) is helps
