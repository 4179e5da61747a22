"""Advice that has the form of a change is tested against the user's own question, and is a fix only if it passes."""

import pytest

from tests.gallery import causes, doubts
from tests.support import chains, check_cases, karpenter
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, container, cron_job, gate, job, labeled, patched, web, with_fix
from tests.support.check_clusters import app, hpa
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
