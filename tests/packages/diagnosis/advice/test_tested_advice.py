"""Advice that can be simulated is a fix with a proof, and is not given if its trial fails."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, gate, job, labeled, patched, web
from tests.support.check_clusters import app, running
from tests.support.failed_launches import make_unreachable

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


@pytest.mark.parametrize(
    "expectation",
    [
        {"onNodes": [{"workload": "shop/deployment/web", "nodes": f"{m.ZONE}=b"}]},
        {"spread": [{"workload": "shop/deployment/web", "over": m.ZONE, "minDomains": 2}]},
    ],
)
@pytest.mark.parametrize(("cpu", "proofs"), [(4000, ["passes"]), (100, [])])
def test_placement_is_changed_only_if_the_expected_nodes_take_the_pods(expectation, cpu, proofs):
    avoided = m.node("b1", "b", cpu) | {"spec": {"taints": [{"key": "spare", "effect": "PreferNoSchedule"}]}}

    fixes, screen = fixes_and_screen(gate(expectation, [m.node("a1"), avoided], [web(2)]))

    assert [fix["proof"] for fix in fixes] == proofs
    assert "Make sure that" not in screen


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize(("agent_cpu", "kinds"), [(100, [["node-agent"]]), (9000, [])])
def test_repair_of_a_node_agent_is_a_fix_only_if_the_agent_then_runs(command, agent_cpu, kinds):
    agent = m.workload("DaemonSet", "nvidia-device-plugin", m.pod_spec(agent_cpu))
    containers = [{"name": "main", "image": "example.com/app:1", "resources": {"limits": {"nvidia.com/gpu": "1"}}}]
    release = [web(containers=containers, tolerations=[m.POOL_TAINT])]

    fixes, screen = fixes_and_screen(Case(command, [m.node("a1", tainted=True), agent], release))

    assert ("kubectl patch" in screen) is bool(kinds)
    assert [fix["kinds"] for fix in fixes] == kinds


@pytest.mark.parametrize(
    ("selector", "kinds"),
    [({}, [["out-of-service"]]), ({m.ZONE: "b"}, [["out-of-service", "new-node"]]), ({m.HOSTNAME: "b1"}, [])],
)
def test_out_of_service_taint_is_a_fix_only_if_the_released_pod_gets_a_node(selector, kinds):
    dead = s.node("b1", zone="b")
    make_unreachable(dead)
    owner = s.observed(m.stateful_set("web", 1, m.pod_spec(100, nodeSelector=selector)), replicas=1)
    pod = s.pod("web-0", owner, on="b1", ready=False, deletionTimestamp=s.ago(15))

    fixes, screen = fixes_and_screen(Case("explain", [s.node("a1"), dead, owner, pod]))

    assert ("out-of-service" in screen) is bool(kinds)
    assert [fix["kinds"] for fix in fixes] == kinds


@pytest.mark.parametrize(("cpu", "passes"), [(4000, True), (100, False)])
def test_force_is_offered_only_if_the_drain_then_succeeds(cpu, passes):
    cluster = [m.node("a1"), m.node("a2", cpu=cpu), s.pod("debug"), *app("web", "a1")]

    report = Case("drain a1", cluster).run().report

    forced = {
        "addedFlags": ["--force"],
        "command": "kubectl drain a1 --ignore-daemonsets --force",
        "leavesPodsPending": False,
        "losses": [
            {"kind": "pod", "name": "shop/debug", "reason": "", "volume": ""},
            {"kind": "outage", "name": "shop/web", "reason": "", "volume": ""},
        ],
    }
    assert report["passesWith"] == (forced if passes else None)


@pytest.mark.parametrize(("nodes", "is_offered"), [(["a1"], True), (["a1", "a2"], False)])
def test_pdb_is_bypassed_only_on_the_only_node(nodes, is_offered):
    cluster = [*map(m.node, nodes), labeled(s.pod("engine"), {"app": "engine"}), m.pdb("engine", minAvailable=1)]

    assert bool(Case("drain a1 --force", cluster).run().report["passesWith"]) == is_offered


def before_and_after_bad_image(**fields):
    old, old_set = s.deployment("web")
    new, new_set = s.deployment("web", 1, m.pod_spec(100, image="example.com/app:typo"), **fields)
    new_set["metadata"]["name"] = "web-new"
    shared = [s.node("a1"), old_set, s.pod("web-abc-1", old_set)]
    return [*shared, old], [*shared, new, new_set, s.pod("web-new-1", new_set, waiting="ImagePullBackOff")]


@pytest.mark.parametrize("paused", [False, True])
def test_rollback_is_advised_only_if_it_passes_its_test(paused):
    _, after = before_and_after_bad_image(paused=paused)

    cause = Case("explain", after).run().report["blocked"][0]["cause"]

    assert cause["nextStepTested"] != paused
    assert any("rollout undo" in command for command in cause["commands"]) != paused


def test_since_names_the_image_that_cannot_be_pulled():
    before, after = before_and_after_bad_image()

    cause = Case("explain --since before.json", after, before=before).report()["blocked"][0]["cause"]

    assert "example.com/app:1" in [setting["before"] for setting in cause["settings"]]


@pytest.mark.parametrize("command", ["explain", "gate"])
@pytest.mark.parametrize(
    ("workload", "kind"), [(web(cpu=6000), "request"), (web(nodeSelector={m.ZONE: "elsewhere"}), "selector-drop")]
)
def test_last_resort_is_tested_and_conditional(command, workload, kind):
    (fix, *_), _ = fixes_and_screen(Case(command, [m.node("a1")], [workload]))

    assert (fix["kinds"], fix["proof"]) == ([kind], "passes")
    assert fix["text"].startswith("If ")


def test_last_resort_is_left_out_beside_a_safer_fix():
    fixes, _ = fixes_and_screen(Case("gate", [m.node("a1"), *app("web", "a1")], [web(cpu=6000)]))

    assert [fix["kinds"] for fix in fixes] == [["request"], ["undo"], ["new-node"]]
    assert not any(fix["text"].startswith("If ") for fix in fixes)


@pytest.mark.parametrize(("kind", "proofs"), [("Deployment", ["passes"]), ("DaemonSet", [])])
def test_host_network_is_removed_except_from_a_node_agent(kind, proofs):
    namespace = labeled(m.manifest("v1", "Namespace", m.NAMESPACE), {"pod-security.kubernetes.io/enforce": "baseline"})
    workload = m.workload(kind, "probe", m.pod_spec(100, hostNetwork=True))

    fixes, _ = fixes_and_screen(Case("gate", [m.node("a1"), namespace], [workload]))

    assert [fix["proof"] for fix in fixes] == proofs


@pytest.mark.parametrize("command", ["gate", "simulate"])
def test_larger_pvc_passes_once_its_class_allows_expansion(command):
    storage_class = m.storage_class()
    claim = s.pvc("data", storageClassName=storage_class["metadata"]["name"])
    larger = patched(claim, spec={"resources": {"requests": {"storage": "900Gi"}}})
    cluster = [m.node("a1"), storage_class, claim | {"status": {"phase": "Bound"}}]

    (fix,), _ = fixes_and_screen(Case(command, cluster, [larger]))

    assert (fix["proof"], written_values(fix)) == ("passes", [True])
    assert fix["steps"][0]["commands"][0].startswith("kubectl patch storageclass")


def test_only_node_is_drained_past_its_pdbs():
    report = Case("drain a1", [m.node("a1"), *app("web", "a1"), m.pdb("web", minAvailable=1)]).run().report

    assert report["passesWith"]["addedFlags"] == ["--disable-eviction"]
    assert report["passesWith"]["leavesPodsPending"]


@pytest.mark.parametrize(("cpu", "values"), [(100, [[False]]), (900_000, [])])
def test_suspended_job_of_a_sync_wave_is_resumed_only_if_it_then_runs(cpu, values):
    release = [annotated(job(cpu=cpu, suspend=True), {"argocd.argoproj.io/sync-wave": "-1"}), web()]

    fixes, _ = fixes_and_screen(Case("simulate", [m.node("a1")], release))

    assert [written_values(fix) for fix in fixes if fix["kinds"] == ["edit"]] == values


@pytest.mark.parametrize(
    ("manifest", "step"),
    [
        (job(pod={"restartPolicy": "Always"}), "Set restartPolicy to OnFailure or Never"),
        (web(dnsPolicy="Cluster"), "Set dnsPolicy to ClusterFirstWithHostNet, ClusterFirst, Default or None"),
        (web(activeDeadlineSeconds=60), "Remove activeDeadlineSeconds"),
        (
            patched(web(), spec={"minReadySeconds": 700}),
            "Make spec.progressDeadlineSeconds greater than minReadySeconds",
        ),
    ],
)
def test_invalid_field_gets_the_edit_that_its_error_implies(manifest, step):
    report = Case("gate", [m.node("a1")], [manifest]).report()

    assert report["blocked"][0]["cause"]["nextStep"] == step
