"""Every command names the same cause, at the object that owns it, and verified fixes come first."""

import json

import pytest

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.diagnosis.causes.filter_wording import WORDING
from tests.support import manifests as m
from tests.support.causes import DATA, GPU, NO_REQUESTS, bound_claim, gpu_spec, owned, result, run
from tests.support.report_fixes import workload_fixes
from tests.support.screen_laws import assert_fits

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def pinned_to(node):
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}


LIMITS = {"limits": [{"type": "Container", "defaultRequest": {"cpu": "8"}}]}
LIMIT_RANGE = m.manifest("v1", "LimitRange", "defaults", m.NAMESPACE, spec=LIMITS)
SANDBOX = m.manifest("node.k8s.io/v1", "RuntimeClass", "box", handler="box", scheduling={"nodeSelector": {"box": "y"}})
NODES = [m.node("a1"), m.node("b1", "b")]
COMMANDS = ["explain", "simulate"]


def test_every_kind_of_rejection_has_wording():
    assert set(CauseCode) <= set(WORDING)


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(
    ("objects", "spec", "kind", "field"),
    [
        ([LIMIT_RANGE], NO_REQUESTS, "LimitRange", "spec.limits.defaultRequest.cpu"),
        ([SANDBOX], m.pod_spec(100, runtimeClassName="box"), "RuntimeClass", "scheduling.nodeSelector"),
        (bound_claim("c"), m.pod_spec(100, volumes=DATA), "PersistentVolume", "spec.nodeAffinity"),
        ([LIMIT_RANGE], m.pod_spec(8000), None, "spec.containers.0.resources.requests.cpu"),
    ],
)
def test_cause_names_the_owner_of_the_requirement(command, objects, spec, kind, field):
    cause = result(command, [*NODES, *objects], m.pod("p", spec))["cause"]
    assert ((cause["object"] or {}).get("kind"), cause["field"]) == (kind, field)


@pytest.mark.parametrize("command", COMMANDS)
def test_contradiction_names_both_sides(command):
    spec = m.pod_spec(100, volumes=DATA, nodeSelector={m.ZONE: "b"})
    text = result(command, [*NODES, *bound_claim("a")], m.pod("p", spec))["cause"]["text"]
    assert f"{m.ZONE}=b" in text
    assert "pvc-1" in text


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(("cpu", "partition", "is_old"), [(100, 0, True), (9000, 0, False), (100, 1, False)])
def test_stuck_pod_is_deleted_only_if_its_replacement_fits(command, cpu, partition, is_old):
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"partition": partition}}
    stateful_set = m.stateful_set("db", 1, m.pod_spec(cpu), updateStrategy=strategy)
    stuck_pod = owned("db-0", m.pod_spec(9000), "StatefulSet", "db", **{"controller-revision-hash": "db-1"})
    part = result(command, [*NODES, stateful_set | {"status": {"updateRevision": "db-2"}}, stuck_pod])
    entries = [change["entry"] for fix in workload_fixes(part) for change in fix["changes"]]
    assert (part["cause"]["code"] == "OldRevision") == is_old
    assert sum("delete" in entry or "evict" in entry for entry in entries) == is_old


@pytest.mark.parametrize("command", COMMANDS)
def test_daemon_set_pod_on_a_full_node_gets_a_priority(command):
    cluster = [
        *NODES,
        m.workload("DaemonSet", "agent", m.pod_spec(100, nodeSelector={m.ZONE: "a"})),
        owned("agent-1", m.pod_spec(100, affinity=pinned_to("a1"), nodeSelector={m.ZONE: "a"}), "DaemonSet", "agent"),
        owned("web-1", m.pod_spec(4000, nodeName="a1"), "ReplicaSet", "web"),
    ]
    part = result(command, cluster)
    assert part["cause"]["object"]["kind"] == "DaemonSet"
    assert workload_fixes(part)[0]["kinds"] == ["priority"]


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(("first_owner", "code"), [("train", "WholeJob"), ("other", "InsufficientResource")])
def test_job_that_holds_what_it_lacks_is_counted_as_a_whole(command, first_owner, code):
    node = m.node("gpu")
    node["status"]["allocatable"] = node["status"]["allocatable"] | {GPU: "4"}
    master = owned("master-0", gpu_spec(1, nodeName="gpu"), "PyTorchJob", first_owner)
    assert (
        result(command, [node, master, owned("worker-0", gpu_spec(4), "PyTorchJob", "train")])["cause"]["code"] == code
    )


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(("team", "kind"), [("ml", "NodePool"), ("other", None)])
def test_only_the_pods_own_pool_is_a_cause(command, team, kind):
    node_class = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"}
    requirements = [{"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64"]}]
    template = {
        "metadata": {"labels": {"team": "ml"}},
        "spec": {"nodeClassRef": node_class, "requirements": requirements},
    }
    pool = m.manifest("karpenter.sh/v1", "NodePool", "ml", spec={"template": template})
    pod = m.pod("p", m.pod_spec(100, nodeSelector={"team": team, "kubernetes.io/arch": "arm64"}))
    assert (result(command, [*NODES, pool], pod)["cause"]["object"] or {}).get("kind") == kind


@pytest.mark.parametrize("in_release", [True, False])
def test_hook_that_needs_a_later_pvc_is_a_fault_of_order(in_release):
    hook = m.pod("migrate", m.pod_spec(100, volumes=DATA, restartPolicy="Never"))
    hook["metadata"]["annotations"] = {"helm.sh/hook": "pre-install,pre-upgrade"}
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
    part = result("simulate", [*NODES, m.storage_class()], hook, m.pod("web", m.pod_spec(100)), *[claim] * in_release)
    assert (part["cause"]["code"] == "ReleaseOrder") == in_release
    assert bool(workload_fixes(part)) != in_release


@pytest.mark.parametrize("command", COMMANDS)
def test_quota_that_demands_requests_is_not_raised(command):
    cluster = [*NODES, m.quota({"requests.cpu": "100", "limits.memory": "1Ti"})]
    output = " ".join(run(command, cluster, m.pod("p", NO_REQUESTS)).stdout.split())
    assert "requests.cpu, limits.memory" in output
    assert "LimitRange" in output
    assert "Raise" not in output


def test_success_keeps_its_scores_among_many_notes(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    nodes = [m.node(f"ip-10-0-{index}-17.eu-west-1.compute.internal", cpu=4000 + 900 * index) for index in range(9)]
    cluster = [
        *nodes,
        m.node("batch", tainted=True),
        owned("web-1", m.pod_spec(100, nodeName="batch"), "ReplicaSet", "web"),
    ]
    lines = run(
        "explain", cluster, m.deployment("api", 3, m.pod_spec(2000, **m.zone_spread("api")))
    ).stdout.splitlines()
    assert_fits("\n".join(lines))
    assert any("TOTAL" in line for line in lines)


@pytest.mark.slow
@pytest.mark.parametrize("command", ["explain", "preempt"])
@pytest.mark.parametrize("in_cluster", [True, False])
def test_many_causes_fit_one_screen(monkeypatch, command, in_cluster):
    monkeypatch.setenv("COLUMNS", "80")
    nodes = [m.node(f"ip-10-0-{index}-17.eu-west-1.compute.internal") for index in range(30)]
    specs = [
        m.pod_spec(5000 + index) if index % 2 else m.pod_spec(100, nodeSelector={"team": f"t{index}"})
        for index in range(20)
    ]
    pods = [m.pod(f"pod-{index}", spec) for index, spec in enumerate(specs)]
    lines = (run(command, [*nodes, *pods]) if in_cluster else run(command, nodes, *pods)).stdout.splitlines()
    assert len(lines) <= 40
    assert any(line.startswith("  Next step") for line in lines[:24])


def labeled_node(name, **labels):
    node = m.node(name)
    node["metadata"]["labels"] |= labels
    return node


FULL_NODE = [labeled_node("old", role="api"), owned("hog-1", m.pod_spec(3900, nodeName="old"), "StatefulSet", "hog")]
API = m.pod("api", m.pod_spec(1000, nodeSelector={"role": "api"}))


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(
    ("labels", "is_busy", "code"),
    [
        ({"node-role": "api"}, False, "MislabeledNodes"),
        ({"role": "API"}, False, "MislabeledNodes"),
        ({"role": "API"}, True, "InsufficientResource"),
        ({"role": "batch"}, False, "InsufficientResource"),
    ],
)
def test_empty_node_with_nearly_the_label_is_the_cause(command, labels, is_busy, code):
    others = [owned("web-1", m.pod_spec(100, nodeName="spare"), "StatefulSet", "web")] * is_busy
    cause = result(command, [*FULL_NODE, labeled_node("spare", **labels), *others], API)["cause"]
    assert (cause["code"], "spare" in cause["text"]) == (code, code == "MislabeledNodes")
    assert "StatefulSet shop/hog" in cause["text"]


def test_drain_names_only_the_cordons_of_the_input():
    spare = labeled_node("spare", role="api") | {"spec": {"unschedulable": True}}
    pod = owned("api-1", API["spec"] | {"nodeName": "leaving"}, "ReplicaSet", "api")
    cluster = [*FULL_NODE, spare, labeled_node("leaving", role="api"), pod]
    text = run("drain", cluster, flags=("leaving", "-o", "json")).report["pending"][0]["cause"]["text"]
    assert ("spare" in text, "leaving" in text) == (True, False)


@pytest.mark.parametrize(
    ("kind", "namespace", "culprit"),
    [("podAffinity", "shared", "namespace shared"), ("podAntiAffinity", m.NAMESPACE, "StatefulSet shop/cache")],
)
def test_affinity_cause_names_the_other_side(kind, namespace, culprit):
    term = {"labelSelector": {"matchLabels": {"tier": "cache"}}, "topologyKey": m.HOSTNAME}
    affinity = {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}
    running = owned("cache-0", m.pod_spec(100, nodeName="a1"), "StatefulSet", "cache", tier="cache")
    running["metadata"]["namespace"] = namespace
    new = m.pod("new", m.pod_spec(100))
    (new if kind == "podAffinity" else running)["spec"] |= affinity
    new["metadata"]["labels"] |= {"tier": "cache"} if kind == "podAntiAffinity" else {}
    assert culprit in result("explain", [m.node("a1"), running], new)["cause"]["text"]


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(("name", "is_missing"), [("shop-high", True), ("shop-critical", False)])
def test_priority_class_that_the_cluster_lacks_is_a_no(command, name, is_missing):
    values = {"system-cluster-critical": 2_000_000_000, "shop-critical": 1000}
    classes = [m.manifest("scheduling.k8s.io/v1", "PriorityClass", key, value=value) for key, value in values.items()]
    release = m.deployment("web", 1, m.pod_spec(100, priorityClassName=name))
    report = run(command, [*FULL_NODE, *NODES, *classes], release, flags=("-o", "json")).report
    assert report["verdict"] == ("no" if is_missing else "yes")
    assert ("closest name is shop-critical" in json.dumps(report)) == is_missing


def test_pod_that_selects_a_tainted_architecture_gets_the_toleration():
    arm = labeled_node("arm", **{"kubernetes.io/arch": "arm64"})
    arm["spec"] = {"taints": [{"key": "arch", "value": "arm64", "effect": "NoSchedule"}]}
    pod = m.pod("app", m.pod_spec(100, nodeSelector={"kubernetes.io/arch": "arm64"}))
    fix = workload_fixes(result("explain", [*NODES, arm], pod))[0]
    assert (fix["kinds"][0], fix["risk"]) == ("toleration", "trade-off")


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("agent_selector", [{m.ZONE: "a"}, {}])
def test_startup_taint_on_some_selected_nodes_is_counted_and_traced(command, agent_selector):
    unready = [m.node(name, "b") for name in ("b1", "b2", "b3")]
    for node in unready:
        node["spec"] = {"taints": [{"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"}]}
    agent_spec = m.pod_spec(10, nodeSelector=agent_selector, tolerations=[{"operator": "Exists"}])
    cluster = [m.node("a1", cpu=500), m.node("batch", cpu=500, tainted=True), *unready]
    cluster.append(m.workload("DaemonSet", "cilium", agent_spec))
    cause = result(command, cluster, m.pod("app", m.pod_spec(1000, nodeSelector={"pool": "general"})))["cause"]
    assert "b1, b2 and b3" in cause["text"]
    assert (cause["code"] == "NodeAgent") == bool(agent_selector)


def lowered_requests(report):
    (fix,) = (fix for fix in report["fixes"] if fix["kinds"] == ["request"])
    return [operation["value"] for change in fix["changes"] for operation in change["patch"]]


def test_lower_request_of_a_container_leaves_room_for_the_overhead():
    box = m.manifest("node.k8s.io/v1", "RuntimeClass", "box", handler="box", overhead={"podFixed": {"cpu": "500m"}})
    report = result("explain", [*NODES, box], m.pod("app", m.pod_spec(3800, runtimeClassName="box")))
    assert lowered_requests(report) == ["3100m"]


def test_one_of_several_containers_sheds_the_whole_excess():
    spec = m.pod_spec(2200)
    spec["containers"].append(spec["containers"][0] | {"name": "proxy"})
    assert lowered_requests(result("explain", NODES, m.pod("app", spec))) == ["1400m"]


def test_daemon_set_pod_on_a_full_node_gets_priority_last():
    cluster = [m.node("a1"), owned("cache-0", m.pod_spec(3800, nodeName="a1"), "StatefulSet", "cache")]
    cluster.append(owned("agent-1", m.pod_spec(500, affinity=pinned_to("a1")), "DaemonSet", "agent"))
    step = result("explain", cluster)["cause"]["nextStep"]
    assert step.index("Free 300m") < step.index("PriorityClass")


def pending_on_local_volume(host):
    claim, volume, storage_class = bound_claim("a")
    term = {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": [host]}]}
    volume["spec"]["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    pod = owned("db-1", m.pod_spec(100, volumes=DATA), "StatefulSet", "db")
    pod["status"]["conditions"] = [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]
    return [claim, volume, storage_class, pod]


@pytest.mark.parametrize("host", ["lost", "c1"])
def test_node_of_a_local_volume_is_called_gone_only_if_it_is(host):
    cordoned = m.node("c1") | {"spec": {"unschedulable": True}}
    cause = result("explain", [*NODES, cordoned, *pending_on_local_volume(host)])["cause"]
    assert ("no longer exists" in cause["text"]) == ("delete PVC data" in cause["nextStep"]) == (host == "lost")


@pytest.mark.parametrize(("volume_day", "is_new"), [("02", True), ("01", False)])
def test_local_volume_as_new_as_its_pod_is_not_said_to_have_lost_its_node(volume_day, is_new):
    claim, volume, storage_class, pod = pending_on_local_volume("example")
    volume["metadata"]["creationTimestamp"] = f"2026-01-{volume_day}T00:00:00Z"
    pod["metadata"]["creationTimestamp"] = "2026-01-02T00:00:00Z"
    cause = result("explain", [*NODES, claim, volume, storage_class, pod])["cause"]
    assert ("nodeAffinity" in cause["nextStep"]) == ("no longer" not in cause["text"]) == is_new


def test_pdb_that_waits_for_an_already_pending_pod_gives_its_step():
    running = owned("db-0", m.pod_spec(100, nodeName="a1"), "StatefulSet", "db")
    running["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    cluster = [*NODES, m.node("c1") | {"spec": {"unschedulable": True}}, running, m.pdb("db", minAvailable=1)]
    report = run("drain", [*cluster, *pending_on_local_volume("c1")], flags=("a1", "-o", "json")).report
    assert "Uncordon c1" in report["deadlocks"][0]["nextStep"]
