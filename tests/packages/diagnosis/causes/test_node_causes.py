"""Causes in node agents, published storage capacity, topology values and deadlocked jobs."""

import pytest

from tests.support import manifests as m
from tests.support.cases import patched
from tests.support.causes import DATA, GPU, gpu_spec, owned, result, run

pytestmark = [pytest.mark.usefixtures("in_tmp_path"), pytest.mark.parametrize("command", ["explain", "simulate"])]
TOLERANT = {"tolerations": [{"key": m.POOL_TAINT["key"], "operator": "Exists"}]}
NODES = [m.node("a1"), m.node("g1", tainted=True)]
PCI = {"feature.node.kubernetes.io/pci-10de.present": "true"}
PLUGIN = "nvidia-device-plugin"


def agent(name, **fields):
    return m.workload("DaemonSet", name, m.pod_spec(10, **fields))


def crashing(name):
    pod = owned(f"{name}-x", m.pod_spec(10, nodeName="g1", **TOLERANT), "DaemonSet", name)
    pod["status"]["containerStatuses"] = [{"name": "main", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]
    return pod


@pytest.mark.parametrize(
    ("agents", "name", "field"),
    [
        ([agent(PLUGIN)], PLUGIN, "tolerations"),
        ([agent(PLUGIN, nodeSelector=PCI, **TOLERANT)], PLUGIN, "nodeSelector"),
        ([agent(PLUGIN, nodeSelector=PCI, **TOLERANT), agent("nfd-worker")], "nfd-worker", "tolerations"),
        ([agent(PLUGIN, **TOLERANT), crashing(PLUGIN)], PLUGIN, ""),
    ],
)
def test_missing_resource_is_traced_to_its_agent(command, agents, name, field):
    report = result(command, [*NODES, *agents], m.pod("train", gpu_spec(1, **TOLERANT)))
    cause = report["cause"]
    code = "InsufficientResource" if field == "nodeSelector" else "NodeAgent"  # g1 may really have no GPU.
    assert (cause["code"], cause["object"]["name"], cause["field"].rpartition(".")[2]) == (code, name, field)
    changed = [change["object"]["name"] for fix in report["fixes"] for change in fix["changes"]]
    assert changed == ([name] if field == "tolerations" else [])


@pytest.mark.parametrize("is_crashing", [True, False])
def test_repair_comes_before_a_new_node_if_the_agent_runs_on_the_nodes(command, is_crashing):
    agents = [agent(PLUGIN), crashing(PLUGIN)] if is_crashing else [agent(PLUGIN, nodeSelector=PCI)]
    cause = result(command, [m.node("g1"), *agents], m.pod("train", gpu_spec(1)))["cause"]
    assert (cause["decisive"], cause["nextStep"].split()[0]) == (False, "Repair" if is_crashing else "Add")


def test_agents_misspelled_selector_is_corrected_before_any_node_is_relabeled(command):
    cluster = [m.node("g1"), agent(PLUGIN, nodeSelector={"pool": "generals"})]
    cause = result(command, cluster, m.pod("train", gpu_spec(1)))["cause"]
    assert cause["decisive"]
    assert "pool=generals to pool=general" in cause["nextStep"]


def test_agent_without_a_fault_is_not_blamed(command):
    cluster = [*NODES, agent(PLUGIN, **TOLERANT), agent("amd-device-plugin")]
    pod = m.pod("train", gpu_spec(1, **TOLERANT))
    assert result(command, cluster, pod)["cause"]["object"] is None
    text = run(command, cluster, pod).stdout
    assert GPU in text
    assert "verified" not in text


def test_startup_taint_is_traced_to_its_agent(command):
    node = m.node("g1") | {"spec": {"taints": [{"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"}]}}
    everywhere = {"tolerations": [{"operator": "Exists"}]}
    cluster = [node, agent("cilium-envoy", **everywhere), agent("cilium", **everywhere), crashing("cilium")]
    assert result(command, cluster, m.pod("web", m.pod_spec(100)))["cause"]["object"]["name"] == "cilium"


UNINITIALIZED = {"key": "node.cloudprovider.kubernetes.io/uninitialized", "value": "true", "effect": "NoSchedule"}
ROLE = "node-role.kubernetes.io/control-plane"
MANAGER = "example-cloud-controller-manager"
EVERYWHERE = {"tolerations": [{"operator": "Exists"}]}


def uninitialized_nodes(role_value="true"):
    taints = [UNINITIALIZED, {"key": ROLE, "effect": "NoSchedule"}]
    control_plane = patched(m.node("g1"), metadata={"labels": {ROLE: role_value}}, spec={"taints": taints})
    return [control_plane, patched(m.node("a1"), spec={"taints": [UNINITIALIZED]})]


@pytest.mark.parametrize(
    ("role_value", "objects", "field", "is_patched"),
    [
        ("true", [agent(MANAGER, nodeSelector={ROLE: ""}, **EVERYWHERE)], "nodeSelector", True),
        ("", [agent(MANAGER, nodeSelector={ROLE: "true"}, **EVERYWHERE)], "nodeSelector", True),
        ("", [agent(MANAGER, nodeSelector={"master": "true"}, **EVERYWHERE)], "nodeSelector", False),
        ("", [agent(MANAGER, nodeSelector={ROLE: ""}, tolerations=[UNINITIALIZED])], "tolerations", True),
        ("", [agent(MANAGER, nodeSelector={ROLE: ""}, **EVERYWHERE), crashing(MANAGER)], "", False),
    ],
)
def test_taint_is_traced_to_a_controller_on_other_nodes(command, role_value, objects, field, is_patched):
    report = result(command, [*uninitialized_nodes(role_value), *objects], m.pod("web", m.pod_spec(100)))
    cause = report["cause"]
    assert (cause["code"], cause["object"]["name"], cause["field"].rpartition(".")[2]) == ("NodeAgent", MANAGER, field)
    changed = [change["object"]["name"] for fix in report["fixes"] for change in fix["changes"]]
    assert (MANAGER in changed) == is_patched


WORKING = owned(f"{MANAGER}-y", m.pod_spec(10, nodeName="a1"), "DaemonSet", MANAGER) | {"status": {"phase": "Running"}}
ELSEWHERE = {"status": {"desiredNumberScheduled": 1, "currentNumberScheduled": 1}}


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param([agent(PLUGIN, nodeSelector=PCI, **EVERYWHERE)], id="another DaemonSet has no node"),
        pytest.param([agent(MANAGER, **EVERYWHERE), crashing(MANAGER), WORKING], id="one replica works"),
        pytest.param([agent(MANAGER, nodeSelector=PCI, **EVERYWHERE) | ELSEWHERE], id="the input lacks its node"),
    ],
)
def test_controller_that_may_work_is_not_blamed(command, objects):
    cause = result(command, [*uninitialized_nodes(), *objects], m.pod("web", m.pod_spec(100)))["cause"]
    assert cause["code"] == "UntoleratedTaint"


@pytest.mark.parametrize(("size", "kind"), [(None, "CSIDriver"), ("0", "CSIDriver"), ("1Mi", "PersistentVolumeClaim")])
def test_storage_capacity(command, size, kind):
    driver = m.manifest("storage.k8s.io/v1", "CSIDriver", m.CSI_DRIVER, spec={"storageCapacity": True})
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
    fields = {"storageClassName": "zonal", "nodeTopology": {}, "capacity": size}
    published = [m.manifest("storage.k8s.io/v1", "CSIStorageCapacity", "c", m.NAMESPACE, **fields)] * bool(size)
    cluster = [*NODES, driver, claim, m.storage_class(), *published]
    cause = result(f"{command} --no-fixes", cluster, m.pod("db", m.pod_spec(100, volumes=DATA)))["cause"]
    assert (cause["object"]["kind"], cause["decisive"]) == (kind, size is None)


def test_too_few_values_of_a_topology_key(command):
    term = {"labelSelector": m.selector("web"), "topologyKey": "pool"}
    rule = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    spec = m.pod_spec(100, affinity=rule)
    pods = [
        owned("web-0", spec | {"nodeName": "a1"}, "StatefulSet", "web"),
        owned("web-1", spec, "StatefulSet", "web"),
    ]
    cluster = [m.node("a1"), m.node("a2"), m.stateful_set("web", 2, spec), *pods]
    cause = result(f"{command} --no-fixes", cluster)["cause"]
    assert cause["field"] == "spec.template.spec.affinity.podAntiAffinity"
    assert "span only 1" in cause["text"]


@pytest.mark.parametrize("has_progress", [False, True])
def test_drivers_that_hold_the_capacity_of_their_executors(command, has_progress):
    running = m.pod_spec(1300, nodeName="a1", restartPolicy="Never")
    third = owned("x-0", running, "Pod", "x") if has_progress else m.pod("web", m.pod_spec(1300, nodeName="a1"))
    executors = [owned(f"{name}-1", m.pod_spec(1000), "Pod", name) for name in "xy"]
    cluster = [m.node("a1"), m.pod("x", running), m.pod("y", running), third, *executors]
    assert (result(command, cluster)["cause"]["code"] == "Deadlock") != has_progress
    assert "explain pod/x " not in run(command, cluster).stdout
