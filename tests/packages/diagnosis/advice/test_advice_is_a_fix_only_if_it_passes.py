"""Advice that has the form of a change is tested against the user's own question, and is a fix only if it passes."""

import pytest

from kschedctl.operations.simulate import rollout_notes
from tests.gallery import causes, doubts
from tests.support import chains, check_cases, cli, karpenter
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.builders import ZONE, node, pod
from tests.support.cases import Case, annotated, container, cron_job, gate, job, labeled, patched, web, with_fix
from tests.support.check_clusters import app, hpa, running
from tests.support.cli import ask_json
from tests.support.failed_launches import make_unreachable
from tests.support.findings import scaled_object

pytestmark = pytest.mark.usefixtures("in_tmp_path")
commands = pytest.mark.parametrize("command", ["gate", "simulate", "explain"])
OS = "kubernetes.io/os"
NODES = [m.node("a1"), m.node("b1", "b")]
EVERY_TAINT = {"tolerations": [{"operator": "Exists"}]}


def passing_fixes(case):
    """Return the fixes of a question that fails, after checking that it passes with each."""
    report = case.run().report
    assert report["verdict"] == "no"
    for fix in report["fixes"]:
        assert fix["proof"] == "passes"
        assert with_fix(case, fix)["verdict"] != "no"
    return report["fixes"]


def edits(fix):
    """Return the last part of each patched path, with the new value. A removal has None."""
    operations = (operation for change in fix["changes"] for operation in change["patch"])
    return [(operation["path"].rpartition("/")[2], operation.get("value")) for operation in operations]


def sysctls(*names, **others):
    return web(securityContext={"sysctls": [{"name": name, "value": "1"} for name in names], **others})


def memory(request, limit):
    return container(resources={"requests": {"memory": request}, "limits": {"memory": limit}})


ABOVE_LIMIT = container(resources={"requests": {"cpu": "2"}, "limits": {"cpu": "1"}})
AGENT = m.workload("DaemonSet", "agent", m.pod_spec(100))
WRONG_MANIFESTS = {
    "misspelled value": (web(dnsPolicy="clusterfirst"), [[("dnsPolicy", "ClusterFirst")]]),
    "one of two values": (
        job(pod={"restartPolicy": "Always"}),
        [[("restartPolicy", "OnFailure")], [("restartPolicy", "Never")]],
    ),
    "missing value": (
        cron_job(pod={"restartPolicy": None}),
        [[("restartPolicy", "OnFailure")], [("restartPolicy", "Never")]],
    ),
    "choice that is called invalid": (
        patched(m.stateful_set("db", 1, s.SPEC), spec={"podManagementPolicy": "Paralel"}),
        [[("podManagementPolicy", "Parallel")]],
    ),
    "one of many values": (web(dnsPolicy="Quick"), []),
    "forbidden field": (web(activeDeadlineSeconds=60), [[("activeDeadlineSeconds", None)]]),
    "two errors": (
        web(activeDeadlineSeconds=60, restartPolicy="Never"),
        [[("restartPolicy", "Always"), ("activeDeadlineSeconds", None)]],
    ),
    "error at the parent": (patched(AGENT, spec={"updateStrategy": {"type": "ondelete"}}), [[("type", "OnDelete")]]),
    "error at another path": (web(os={"name": "Linux"}), [[("name", "linux")]]),
    "error at a path that does not exist": (
        web(
            volumes=[{"name": "v", "emptyDir": {}}],
            **container(volumeMounts=[{"name": "v", "mountPath": "/v", "mountPropagation": "none"}]),
        ),
        [],
    ),
    "request above its limit": (web(**ABOVE_LIMIT), [[("cpu", "2")], [("cpu", "1")]]),
    "limit without a unit": (web(**memory("256m", "512m")), [[("memory", "512Mi"), ("memory", "256Mi")]]),
    "request above a limit without a unit": (web(**memory("256Mi", "512m")), [[("memory", "512Mi")]]),
    "only sysctl": (sysctls("vm.swappiness"), [[("securityContext", None)]]),
    "sysctl beside a user": (sysctls("vm.swappiness", runAsUser=1), [[("sysctls", None)]]),
    "two of three sysctls": (
        sysctls("vm.swappiness", "net.ipv4.tcp_syncookies", "fs.file-max"),
        [[("0", None), ("1", None)]],
    ),
    "pod that fits nowhere": (web(cpu=300_001, restartPolicy="Never"), []),
}


@commands
@pytest.mark.parametrize(("manifest", "expected"), WRONG_MANIFESTS.values(), ids=WRONG_MANIFESTS)
@pytest.mark.rotates("command")
def test_wrong_manifest_gets_the_edits_that_pass(command, manifest, expected):
    assert list(map(edits, passing_fixes(Case(command, NODES, [manifest])))) == expected


@pytest.mark.parametrize(
    ("autoscaler", "field"),
    [
        (hpa(1, 3), "maxReplicas"),
        (scaled_object(scaleTargetRef={"name": "web"}, maxReplicaCount=3), "maxReplicaCount"),
    ],
)
@pytest.mark.parametrize(("replicas", "fits"), [(4, True), (400, False)])
def test_maximum_is_raised_to_a_requested_count_only_if_that_fits(autoscaler, field, replicas, fits):
    case = Case(f"simulate --scale shop/deploy/web={replicas}", [*NODES, *app("web", "a1"), autoscaler])

    fixes = [fix for fix in case.run().report["fixes"] if fix["proof"] == "passes"]

    assert ([(field, replicas)] in map(edits, fixes)) == fits


REPEATED_ENTRIES = {
    "variable": ({"env": [{"name": "A", "value": "old"}, {"name": "A", "value": "new"}]}, [[("0", None)]]),
    "same port": ({"ports": [{"containerPort": 80}] * 2}, [[("0", None)]]),
    "port with two names": ({"ports": [{"containerPort": 80, "name": name} for name in ("http", "metrics")]}, []),
}


@pytest.mark.parametrize(("fields", "expected"), REPEATED_ENTRIES.values(), ids=REPEATED_ENTRIES)
def test_repeated_entry_is_removed_only_if_it_has_no_effect(fields, expected):
    release = [labeled(web(**container(**fields)), {"app.kubernetes.io/managed-by": "Helm"})]

    report = Case("gate", [*NODES, *app("api", "a1")], release).run().report

    assert "apply-may-fail" in open_doubts(report)
    assert list(map(edits, report["fixes"])) == expected


@commands
def test_invalid_bare_pod_is_edited(command):
    case = Case(command, NODES, [m.pod("solo", m.pod_spec(100, restartPolicy="never"))])

    (fix,) = case.run().report["fixes"]

    assert edits(fix) == [("restartPolicy", "Never")]
    assert open_doubts(with_fix(case, fix)) in ([], ["no-pods"])


def test_misspelled_namespace_is_not_created():
    namespaces = [m.manifest("v1", "Namespace", name) for name in ("default", "kube-system")]

    report = Case("gate", [*NODES, *namespaces], [patched(web(), metadata={"namespace": "defualt"})]).run().report

    assert (report["verdict"], report["fixes"], report["blocked"][0]["cause"]["commands"]) == ("no", [], [])


def test_edit_that_blocks_a_drain_is_not_the_first_fix():
    pdb = m.pdb("web", minAvailable=1, maxUnavailable=0)

    fixes = passing_fixes(gate({"drainable": "a1"}, [*NODES, *app("web", "a1", "b1")], [pdb]))

    assert edits(fixes[0]) == [("maxUnavailable", None)]


@commands
@pytest.mark.parametrize(("replicas", "kinds"), [(1, ["edit"]), (3, ["edit", "new-node"])])
def test_missing_namespace_is_created_with_the_nodes_that_its_pods_need(command, replicas, kinds):
    namespaces = [m.manifest("v1", "Namespace", name) for name in ("default", "kube-system")]

    (fix,) = passing_fixes(Case(command, [*NODES, *namespaces], [web(replicas, 3000)]))

    assert fix["kinds"] == kinds
    assert fix["changes"][0]["commands"] == ["kubectl create namespace shop"]


@commands
@pytest.mark.parametrize(("other_os", "kinds"), [("windows", [["edit", "toleration"]]), ("linux", [])])
def test_operating_system_is_selected_only_if_the_pods_then_fit(command, other_os, kinds):
    tainted = patched(m.node("b1"), spec={"taints": [{"key": "os", "value": other_os, "effect": "NoSchedule"}]})
    nodes = [labeled(m.node("a1"), {OS: "linux"}), labeled(tainted, {OS: other_os})]

    fixes = passing_fixes(Case(command, nodes, [web(os={"name": "windows"})]))

    assert [fix["kinds"] for fix in fixes] == kinds


@pytest.mark.parametrize(("cpu", "fix_count"), [(100, 1), (90_001, 0)])
def test_daemon_set_tolerates_a_taint_only_if_its_pods_then_fit(cpu, fix_count):
    release = [m.workload("DaemonSet", "agent", m.pod_spec(cpu))]

    assert len(passing_fixes(Case("gate", [m.node("a1", tainted=True)], release))) == fix_count


def test_narrower_toleration_keeps_the_tainted_nodes_that_the_pods_use():
    nodes = [m.node("a1", cpu=16_000, tainted=True), m.node("b1", tainted=True)]

    (fix,) = passing_fixes(Case("drain a1", [*nodes, *app("web", "a1", pod=EVERY_TAINT)]))

    assert edits(fix) == [
        ("0", None),
        ("-", {"key": m.POOL_TAINT["key"], "operator": "Exists", "effect": "NoSchedule"}),
    ]


@pytest.mark.parametrize(("strategy", "is_outage"), [("RollingUpdate", False), ("Recreate", True)])
def test_edit_that_stops_all_pods_says_so_first(strategy, is_outage):
    workload = app("web", "a1", pod=EVERY_TAINT, strategy={"type": strategy})

    (fix,) = passing_fixes(Case("drain a1", [m.node("a1", cpu=16_000), m.node("b1"), *workload]))

    assert fix["text"].startswith("At the cost of an outage") is is_outage


def test_pod_that_returns_to_the_only_node_also_gets_another_node():
    (fix,) = passing_fixes(Case("drain a1", [m.node("a1"), *app("web", "a1", pod=EVERY_TAINT)]))

    assert fix["kinds"] == ["edit", "new-node"]


def test_pod_that_is_never_evicted_survives_with_the_default_tolerations():
    cluster = [*NODES, *app("web", "a1", pod=EVERY_TAINT)]

    (fix,) = passing_fixes(gate({"survives": {"nodes": 1}}, cluster, options="--fail-mode unreachable"))

    assert edits(fix) == [("0", None)]


def test_maximum_of_an_hpa_is_raised_for_growth():
    (fix,) = passing_fixes(Case("capacity", [*NODES, *app("web", "a1", "b1"), hpa(1, 2)]))

    assert edits(fix) == [("maxReplicas", 3)]


@pytest.mark.parametrize(("selector", "fix_count"), [({}, 1), ({m.ZONE: "b"}, 0)])
def test_pod_joins_the_user_of_its_volume_only_if_it_can(selector, fix_count):
    cluster = check_cases.CASES["multi-attach"]["other node"][1].files["cluster"]
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]

    fixes = passing_fixes(Case("simulate", cluster, [web(volumes=volumes, nodeSelector=selector)]))

    assert [edits(fix)[0][0] for fix in fixes] == ["affinity"] * fix_count


@pytest.mark.parametrize(
    ("cause", "field"),
    [
        ("ScaledToZero", "replicas"),
        ("DrainDeadlock", "unschedulable"),
        ("Cycle", "requiredDuringSchedulingIgnoredDuringExecution"),
    ],
)
def test_endless_wait_is_broken(cause, field):
    case = causes.CASES[cause]

    fix = case.run().report["fixes"][0]

    assert edits(fix)[0][0] == field
    assert with_fix(case, fix)["verdict"] != "no"


@pytest.mark.parametrize(("is_tainted", "fix_count"), [(False, 1), (True, 0)])
def test_pod_that_bypasses_the_scheduler_selects_its_node_only_if_it_may_run_there(is_tainted, fix_count):
    workload = s.observed(m.stateful_set("db", 1, s.with_pvc("data") | {"nodeName": "a1"}))
    pod = s.pod("db-0", workload, waiting="ContainerCreating")
    cluster = [s.node("a1", tainted=is_tainted), m.storage_class(), s.pvc("data"), workload, pod]

    fixes = passing_fixes(Case("explain", cluster))

    assert [edits(fix)[0] for fix in fixes] == [("nodeName", None)] * fix_count


def test_fix_for_a_pending_autoscaler_claims_nothing_about_the_pods_that_wait_for_it():
    autoscaler = m.pod_spec(600, image="registry.k8s.io/autoscaling/cluster-autoscaler:v1.36.1")
    cluster = [s.node("a1"), s.pod("filler", spec=m.pod_spec(3500))]
    cluster += [*chains.pending("root", autoscaler), *chains.pending("web", m.pod_spec(1000))]

    fix = Case("explain pod/web-abc-1 -n shop", cluster).run().report["fixes"][0]

    assert ([workload["name"] for workload in fix["helps"]], fix["proof"]) == (["root"], "partial")


def karpenter_case(command, requirement, workload):
    cluster = karpenter.cluster(karpenter.pool(karpenter.requirement(*requirement)), karpenter.node_class("abc"))
    return Case(f"{command} --autoscale --instance-types types.json", cluster, [workload], types=karpenter.EC2_TYPES)


CPUS = "karpenter.k8s.aws/instance-cpu"
CAPACITY_TYPE = "karpenter.sh/capacity-type"
IN_ZONE_C = karpenter.web(nodeSelector={m.ZONE: "zone-c"})
NARROW_POOLS = {
    "In": ((m.ZONE, "In", "zone-a", "zone-b"), IN_ZONE_C, [[("-", "zone-c")]]),
    "NotIn": ((m.ZONE, "NotIn", "zone-d", "zone-c"), IN_ZONE_C, [[("1", None)]]),
    "Lt": ((CPUS, "Lt", "5"), karpenter.web(cpu="10"), [[("values", ["17"])]]),
    "no subnet": ((m.ZONE, "In", "zone-a", "zone-b"), karpenter.web(nodeSelector={m.ZONE: "far-away"}), []),
    "architecture": (
        ("kubernetes.io/arch", "In", "amd64"),
        karpenter.web(nodeSelector={"kubernetes.io/arch": "arm64"}),
        [],
    ),
    "Spot": ((CAPACITY_TYPE, "In", "on-demand"), karpenter.web(nodeSelector={CAPACITY_TYPE: "spot"}), []),
}


@commands
@pytest.mark.parametrize(("requirement", "workload", "expected"), NARROW_POOLS.values(), ids=NARROW_POOLS)
@pytest.mark.rotates("command")
def test_node_pool_is_widened_only_if_that_helps_and_spares_its_other_pods(command, requirement, workload, expected):
    fixes = passing_fixes(karpenter_case(command, requirement, workload))

    assert [edits(fix) for fix in fixes if fix["changes"][0]["object"]["kind"] == "NodePool"] == expected


@pytest.mark.parametrize(("name", "is_editable"), [("general-purpose", False), ("general", True)])
def test_built_in_node_pool_is_never_patched(name, is_editable):
    node_class = {"group": "eks.amazonaws.com", "kind": "NodeClass", "name": "default"}
    pool = karpenter.pool(karpenter.requirement(CPUS, "Lt", "5"))
    pool = patched(pool, metadata={"name": name}, spec={"template": {"spec": {"nodeClassRef": node_class}}})
    command = "gate --autoscale --instance-types types.json"

    report = Case(command, karpenter.cluster(pool), [karpenter.web(cpu="10")], types=karpenter.EC2_TYPES).run().report

    patched_kinds = {change["object"]["kind"] for fix in report["fixes"] for change in fix["changes"]}
    assert ("NodePool" in patched_kinds) is is_editable


def open_doubts(report):
    return [finding["code"] for finding in report["findings"] if finding["weight"] == "unknown"]


@pytest.mark.parametrize(
    "code",
    [
        "hpa-maximum-reached",
        "hpa-at-maximum",
        "replicas-may-fall",
        "pod-may-return",
        "pod-os-mismatch",
    ],
)
def test_fix_for_a_doubt_removes_it(code):
    case = doubts.CASES.get(code) or next(
        case for weights, case in check_cases.CASES[code].values() if "unknown" in weights
    )
    report = case.run().report
    assert code in open_doubts(report)

    after = with_fix(case, report["fixes"][0])

    assert after["verdict"] != "no"
    assert set(open_doubts(after)) <= set(open_doubts(report)) - {code}


@pytest.mark.parametrize("command", ["gate", "simulate"])
@pytest.mark.parametrize(("amount", "expected"), [("512m", [[("memory", "512Mi")]]), ("51200m", []), ("512Mi", [])])
def test_unit_is_corrected_only_if_the_pod_then_fits(command, amount, expected):
    case = Case(command, [*NODES, *app("api", "a1")], [web(**container(resources={"requests": {"memory": amount}}))])

    result = case.run()

    assert result.exit_code == (0 if amount.endswith("Mi") else 2)
    assert list(map(edits, result.report["fixes"])) == expected
    assert case.report()["fixes"] == []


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


LABELS = {"app": "web"}
SPREAD = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-old", "controller": True}


def deployment(image):
    spec = {
        "containers": [{"name": "web", "image": image, "resources": {"requests": {"cpu": "1"}}}],
        "topologySpreadConstraints": [SPREAD | {"labelSelector": {"matchLabels": LABELS}}],
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": {
            "replicas": 4,
            "selector": {"matchLabels": LABELS},
            "strategy": {"rollingUpdate": {"maxSurge": 4, "maxUnavailable": 0}},
            "template": {"metadata": {"labels": LABELS}, "spec": spec},
        },
    }


def uneven_note(report):
    (note,) = [finding for finding in report["findings"] if finding["code"] == "uneven-spread"]
    return note


@pytest.mark.parametrize(("limit", "cpu", "helps"), [(500, "8", True), (500, "500m", False), (0, "8", False)])
def test_match_label_keys_is_suggested_only_if_it_evens_the_rollout(ask, monkeypatch, limit, cpu, helps):
    monkeypatch.setattr(rollout_notes, "_MAX_PODS_TO_RESIMULATE", limit)
    old = [pod(f"web-{i}", "a", labels=LABELS | {"pod-template-hash": "old"}, owner=OWNER) for i in range(4)]
    cluster = [node("a", "a", cpu=cpu), node("b", "b", cpu="8"), deployment("web:1"), *old]
    code, report = ask("simulate -c cluster.json -f web.json", cluster=cluster, web=deployment("web:2"))
    note = uneven_note(report)
    assert code == 0
    assert ("matchLabelKeys" in note["nextStep"], note["nextStepTested"]) == (helps, helps)


@pytest.mark.usefixtures("in_tmp_path")
def test_constraint_that_workloads_share_keeps_counting_them_all():
    rule = SPREAD | {"labelSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}}
    fields = {"topologySpreadConstraints": [rule]}
    cluster = [node("a", "a", cpu="64"), node("b", "b", cpu="2")]
    cluster += [*app("one", "a", pod=fields), *app("two", "b", pod=fields)]
    report = ask_json("simulate", cluster, [m.deployment("two", 1, m.pod_spec(600, **fields))]).report
    note = uneven_note(report)["nextStep"]
    assert ("matchLabelKeys" in note, "maxSurge: 0" in note, "outage" in note) == (False, True, True)


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize("command", ["simulate", "gate", "gate --survive nodes=1"])
def test_advice_of_a_note_reaches_the_report_but_is_no_fix(command):
    old = [pod(f"web-{i}", "a", labels=LABELS | {"pod-template-hash": "old"}, owner=OWNER) for i in range(4)]
    cluster = [node("a", "a", cpu="8"), node("b", "b", cpu="8"), deployment("web:1"), *old]

    report = ask_json(command, cluster, [deployment("web:2")]).report

    assert (uneven_note(report)["nextStepTested"], report["fixes"]) == (True, [])
