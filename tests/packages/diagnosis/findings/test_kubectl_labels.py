"""A label that only kubectl manages may be lost with its node, and a snapshot keeps that fact."""

import pytest

from tests.support import cli
from tests.support import cluster_autoscaler as ca
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import labeled, patched
from tests.support.check_clusters import running
from tests.support.input_files import write_list
from tests.support.moving_clusters import deployment

pytestmark = pytest.mark.usefixtures("in_tmp_path")

POOL = "cloud.google.com/gke-nodepool"
REGISTERED = [m.HOSTNAME, m.ZONE, POOL]
BY_HAND = {"kubelet": REGISTERED, "kubectl-label": ["tier"]}
BY_KUBELET = {"kubelet": [*REGISTERED, "tier"]}
UPGRADE = "drain main --replace"


def node(name, keys_by_manager, age=600):
    entries = [
        {"manager": manager, "fieldsV1": {"f:metadata": {"f:labels": {f"f:{key}": {} for key in keys}}}}
        for manager, keys in keys_by_manager.items()
    ]
    return patched(s.node(name, age), metadata={"labels": {POOL: "main", "tier": "fast"}, "managedFields": entries})


def cluster(managers=BY_HAND, *others, selector=(("tier", "fast"),)):
    search, replica_set = s.deployment("search", 1, m.pod_spec(500, nodeSelector=dict(selector)))
    return [node("a1", managers), node("a2", managers), *others, search, replica_set, s.pod("search-1", replica_set)]


def is_doubted(command, objects, **files):
    report = cli.ask_json(f"{command} --no-fixes", objects, exit_codes=cli.ANY_VERDICT, **files).report
    return ("upgrade-loses-labels", "unknown") in {(each["code"], each["weight"]) for each in report["findings"]}


CLUSTERS = {
    "kubectl label": (cluster(), True),
    "kubectl edit": (cluster({"kubelet": REGISTERED, "kubectl-edit": ["tier"]}), True),
    "older node had it from the kubelet": (cluster(BY_HAND, node("a3", BY_KUBELET, 900)), True),
    "newer node has it from the kubelet": (cluster(BY_HAND, node("a3", BY_KUBELET, 60)), False),
    "kubelet": (cluster(BY_KUBELET), False),
    "shared with a controller": (cluster(BY_HAND | {"labeler": ["tier"]}), False),
    "kubectl has created the node": (cluster({"kubectl-create": [*REGISTERED, "tier"]}), False),
    "no managers": (cluster({}), False),
    "no pod needs it": (cluster(selector=()), False),
}


@pytest.mark.parametrize("name", CLUSTERS)
def test_upgrade_doubts_only_a_needed_label_that_was_set_by_hand(name):
    objects, expected = CLUSTERS[name]

    assert is_doubted(UPGRADE, objects) == expected


@pytest.mark.parametrize(("managers", "expected"), [(BY_HAND, True), (BY_KUBELET, False)])
def test_replacement_doubts_it_too(managers, expected):
    larger = patched(m.node("larger", cpu=8000), metadata={"labels": {"node.kubernetes.io/instance-type": "larger"}})
    objects = cluster(managers, patched(larger, metadata={"labels": {POOL: "other"}}))

    assert is_doubted("simulate --replace-pool main=larger:2", objects) == expected


def needing_label(replicas, cpu=3000):
    return m.deployment("index", replicas, m.pod_spec(cpu, nodeSelector={"tier": "fast"}))


@pytest.mark.parametrize(("managers", "expected"), [(BY_HAND, True), (BY_KUBELET, False)])
@pytest.mark.parametrize(
    ("command", "replicas"), [("gate", 3), ("simulate", 3), ("capacity", 1), ("gate --survive nodes=1", 2)]
)
def test_added_node_may_lack_it(command, replicas, managers, expected):
    question = f"{command} --add-node like=a1"

    assert is_doubted(question, cluster(managers), release=[needing_label(replicas)]) == expected


def test_added_node_is_not_doubted_if_the_pods_do_without_it():
    assert not is_doubted("gate --add-node like=a1", cluster(), release=[needing_label(3, cpu=100)])
    assert not is_doubted("gate --add-node like=a1", cluster(), release=[m.deployment("any", 3, m.pod_spec(3000))])


@pytest.mark.parametrize(
    ("managers", "template", "release", "expected"),
    [
        (BY_HAND, {}, needing_label(3), "unknown"),
        (BY_HAND, {"labels": {"tier": "fast"}}, needing_label(3), "yes"),
        (BY_HAND, {}, m.deployment("any", 3, m.pod_spec(3000)), "yes"),
        (BY_KUBELET, {}, needing_label(3), "yes"),
    ],
)
def test_node_of_cluster_autoscaler_may_lack_it(managers, template, release, expected):
    groups = ca.groups_file({"name": "main", "maxSize": 5, "template": template})
    objects = [*cluster(managers), m.pdb("none", minAvailable=1)]
    command = "gate --autoscale --node-groups groups.json --no-fixes"

    assert cli.ask_json(command, objects, [release], groups=groups).report["verdict"] == expected


@pytest.mark.parametrize("flags", [(), ("--redact", "names")])
def test_snapshot_keeps_who_manages_the_label(flags):
    cli.run("snapshot", "convert", write_list("export.json", cluster()), "-o", "snapshot.json", *flags)

    report = cli.run("drain", "*", "--replace", "-c", "snapshot.json", "--no-fixes", "-o", "json").report

    assert "upgrade-loses-labels" in {finding["code"] for finding in report["findings"]}


@pytest.mark.parametrize(
    ("ages", "template", "expected"),
    [((900, 600), {}, "unknown"), ((600, 900), {}, "yes"), ((900, 600), {"labels": {"rack": "a1"}}, "yes")],
    ids=["an old node has it", "the newest node has it", "the group declares it"],
)
def test_node_of_cluster_autoscaler_may_lack_a_label_in_which_the_group_differs(ages, template, expected):
    nodes = [labeled(s.node(name, age), {"rack": name}) for name, age in zip(("a1", "a2"), ages, strict=True)]
    groups = ca.groups_file({"name": "main", "maxSize": 5, "nodeSelector": {"pool": "general"}, "template": template})
    objects = [*nodes, *deployment("other", ["a1"], 100), m.pdb("none", minAvailable=1)]
    release = [m.deployment("web", 2, m.pod_spec(3000, nodeSelector={"rack": "a1"}))]
    command = "gate --autoscale --node-groups groups.json --no-fixes"

    assert cli.ask_json(command, objects, release, groups=groups).report["verdict"] == expected


DEDICATED = {"key": "dedicated", "effect": "NoSchedule"}


def tainted(name, manager):
    result = patched(node(name, BY_KUBELET), spec={"taints": [DEDICATED]})
    result["metadata"]["managedFields"].append({"manager": manager, "fieldsV1": {"f:spec": {"f:taints": {}}}})
    return result


@pytest.mark.parametrize("command", [UPGRADE, "simulate --replace-pool main=larger:2"])
@pytest.mark.parametrize(
    ("managers", "rival_selector", "expected"),
    [
        (("kubectl-taint", "kubectl-taint"), {}, True),
        (("kubelet", "kubelet"), {}, False),
        (("kubectl-taint", "kubelet"), {}, False),
        (("kubectl-taint", "kubectl-taint"), {POOL: "other"}, False),
    ],
    ids=["by hand", "by the pool", "a peer has it from the pool", "no other pod could come"],
)
def test_taint_that_was_set_by_hand_may_be_lost(command, managers, rival_selector, expected):
    other = labeled(m.node("larger", cpu=8000), {"node.kubernetes.io/instance-type": "larger", POOL: "other"})
    spec = m.pod_spec(500, nodeSelector={POOL: "main"}, tolerations=[DEDICATED | {"operator": "Exists"}])
    rival = running(m.deployment("rival", 1, m.pod_spec(100, nodeSelector=rival_selector)), "larger")
    objects = [*map(tainted, ("a1", "a2"), managers), other, *running(m.deployment("search", 1, spec), "a1"), *rival]

    assert is_doubted(command, objects) == expected


def dedicated_pool(manager, agent_cpu):
    """Return a full node with a taint, and another node with a DaemonSet that does not tolerate it."""
    agent = running(m.workload("DaemonSet", "agent", m.pod_spec(agent_cpu)), "b1") if agent_cpu else []
    other = labeled(m.node("b1"), {POOL: "other"})
    return [tainted("a1", manager), other, *running(dedicated("search"), "a1"), *agent]


def dedicated(name):
    spec = m.pod_spec(3000, nodeSelector={POOL: "main"}, tolerations=[DEDICATED | {"operator": "Exists"}])
    return m.deployment(name, 1, spec)


@pytest.mark.parametrize(
    ("manager", "agent_cpu", "expected"),
    [("kubectl-taint", 1500, True), ("kubelet", 1500, False), ("kubectl-taint", 0, False)],
    ids=["by hand", "by the pool", "no other pod could come"],
)
@pytest.mark.parametrize("command", ["gate", "simulate", "capacity", "explain"])
def test_added_node_may_lack_the_taint(command, manager, agent_cpu, expected):
    objects = dedicated_pool(manager, agent_cpu)

    assert is_doubted(f"{command} --add-node like=a1", objects, release=[dedicated("index")]) == expected


@pytest.mark.parametrize(("manager", "expected"), [("kubectl-taint", True), ("kubelet", False)])
def test_spare_node_may_lack_the_taint(manager, expected):
    release = [m.deployment("any", 1, m.pod_spec(100))]
    command = "gate --survive nodes=1 --add-node like=a1"

    assert is_doubted(command, dedicated_pool(manager, 1500), release=release) == expected


@pytest.mark.parametrize(
    ("agent_cpu", "release"), [(500, dedicated("index")), (1500, m.deployment("any", 1, m.pod_spec(100)))]
)
def test_added_node_is_not_doubted_if_the_pods_do_without_the_taint(agent_cpu, release):
    assert not is_doubted("gate --add-node like=a1", dedicated_pool("kubectl-taint", agent_cpu), release=[release])


@pytest.mark.parametrize(("node_name", "expected"), [("b1", False), ("", True)], ids=["running", "pending"])
@pytest.mark.parametrize("command", ["simulate", "capacity"])
def test_only_a_pod_that_needs_a_node_competes_for_the_added_one(command, node_name, expected):
    rival, replica_set = s.deployment("rival", 1, m.pod_spec(3000, priority=10))
    pod = s.pod("rival-1", replica_set)
    pod = patched(pod, spec={"nodeName": node_name}) | {"status": {"phase": "Running" if node_name else "Pending"}}
    filler = [] if node_name else running(m.deployment("filler", 1, m.pod_spec(3000, priority=10)), "b1")
    objects = [*dedicated_pool("kubectl-taint", 0), rival, replica_set, pod, *filler]

    assert is_doubted(f"{command} --add-node like=a1", objects, release=[dedicated("index")]) == expected
