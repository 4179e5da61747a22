"""A cause is about the nodes and the pool that the pod is meant for."""

import random

import pytest

from kschedctl.control_plane.autoscaling.results import AutoscalerName, NoScaleUpCode, NoScaleUpReason, PoolLimit
from kschedctl.control_plane.scheduler.cycle.schedule_one import with_every_failure
from kschedctl.simulation.store import Store
from kschedctl.whatif.own_nodes import marks_foreign_node, node_demands, own_nodes
from kschedctl.whatif.own_pools import own_pools
from tests.support import builders as b
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.autoscaled_nodes import karpenter
from tests.support.causes import DATA, GPU, bound_claim, gpu_spec, owned, run
from tests.support.check_clusters import app, running
from tests.support.own_nodes import CONTROL_PLANE, UNREACHABLE, gpu_node, pool_node

pytestmark = pytest.mark.usefixtures("in_tmp_path")
WORKERS = [pool_node("a1"), pool_node("b1", zone="b")]
MASTER = pool_node("cp", "masters", CONTROL_PLANE)


def cause_of(command, cluster, *release):
    name, *flags = command.split()
    return run(name, cluster, *release, flags=(*flags, "--no-fixes", "-o", "json")).report["blocked"][0]["cause"]


def web(replicas=1, cpu=3000, **fields):
    return m.deployment("web", replicas, m.pod_spec(cpu, **fields))


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(20))
def test_objects_and_rejections_give_the_same_own_nodes(seed):
    generator = random.Random(seed)
    nodes = [*WORKERS, MASTER, gpu_node("g1"), pool_node("dead", "general", UNREACHABLE), m.node("t1", tainted=True)]
    options = {"volumes": DATA, "nodeSelector": {"pool": "general"}, "tolerations": [m.POOL_TAINT]}
    fields = {name: value for name, value in options.items() if generator.random() < 0.4}
    spec = gpu_spec(2, **fields) if generator.random() < 0.4 else m.pod_spec(9000, **fields)
    session = b.session(nodes, bound_claim(generator.choice("ab")))
    decision = with_every_failure(b.decide(session, m.pod("web", spec)))
    cluster = session.cluster

    unmarked = {
        name
        for name, row in cluster.nodes.row_of.items()
        if not any(marks_foreign_node(detail.cause, detail.total) for detail in decision.row_details(row))
    }

    assert own_nodes(decision.pod.pod, cluster.nodes.objects, cluster.objects.find).names == unmarked


def test_selecting_reserved_nodes_overrides_their_reservation():
    cause = cause_of("explain", [*WORKERS, MASTER], web(nodeSelector={CONTROL_PLANE: ""}))

    assert cause["code"] == "UntoleratedTaint"


def test_taint_that_came_after_the_pods_is_the_cause():
    cluster = [*WORKERS, pool_node("c1", "general", "hold", zone="c"), *app("db", "c1")]

    assert cause_of("explain", cluster, web(nodeSelector={m.ZONE: "c"}))["code"] == "UntoleratedTaint"


def test_missing_pvc_leads_whatever_the_nodes():
    cluster = [*WORKERS, s.pvc("other"), m.storage_class()]

    assert cause_of("explain", cluster, web(volumes=DATA, nodeSelector={"disk": "ssd"}))["code"] == "PVCUnusable"


@pytest.mark.parametrize(
    ("taint", "cpu", "replicas", "leads"),
    [
        (UNREACHABLE, 4000, 3, True),
        (UNREACHABLE, 4000, 9, False),
        (UNREACHABLE, 2000, 3, False),
        ("ToBeDeletedByClusterAutoscaler", 4000, 3, False),
        ("node.kubernetes.io/unschedulable", 4000, 3, False),
    ],
)
def test_dead_node_leads_only_if_its_return_would_place_most_pods(taint, cpu, replicas, leads):
    cause = cause_of("gate", [*WORKERS, pool_node("a2", "general", taint, cpu=cpu)], web(replicas))

    assert ("a2 in pool general" in cause["reason"]) is leads
    assert (cause["settings"][0]["object"]["name"] == "a2") is leads


def test_dead_node_comes_before_the_limit_of_its_pool():
    nodes = [pool_node("a1"), pool_node("a2", "general", UNREACHABLE)]

    cause = cause_of("gate --autoscale", [*nodes, *karpenter(nodes, 0)], web(2))

    assert "a2 in pool general is unreachable" in cause["reason"]
    assert "NodePool general has limits.cpu" in cause["evidence"][0]


def test_shortage_of_gpus_names_their_pool():
    cause = cause_of("gate", [*WORKERS, gpu_node("g1"), gpu_node("g2")], m.deployment("web", 3, gpu_spec(1)))

    assert "in pool gpu" in cause["reason"]


def test_removed_node_is_still_the_pods_own():
    cluster = [*WORKERS, gpu_node("g1"), *running(m.deployment("web", 1, gpu_spec(1)), "g1")]

    assert "g1 in pool gpu" in cause_of("simulate --remove-node g1", cluster)["reason"]


def test_only_matching_pv_points_to_its_tainted_node():
    terms = [{"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": ["cp"]}]}]
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": "zonal"}
    volume = common | {"capacity": {"storage": "9Gi"}, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    storage = [
        m.storage_class() | {"provisioner": "kubernetes.io/no-provisioner"},
        m.manifest("v1", "PersistentVolume", "disk", spec=volume),
        s.pvc("data", **common, resources={"requests": {"storage": "5Gi"}}),
    ]

    assert CONTROL_PLANE in cause_of("explain", [*WORKERS, MASTER, *storage], web(volumes=DATA))["reason"]


@pytest.mark.parametrize("fields", [{"nodeSelector": {m.ZONE: "b"}}, {"cpu": 3800}])
def test_other_user_of_a_pvc_is_named(fields):
    cluster = [*WORKERS, *bound_claim("a"), *app("packer", "a1", pod={"volumes": DATA})]

    cause = cause_of("gate", cluster, web(volumes=DATA, **fields))

    assert "shop/packer" in " ".join(cause["evidence"])


def test_daemon_set_names_its_priority_and_all_short_nodes():
    agent = s.observed(m.workload("DaemonSet", "agent", m.pod_spec(500)), desiredNumberScheduled=2)
    pods = []
    for node in ("a1", "b1"):
        terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}]
        affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
        pods.append(s.pod(f"agent-{node}", agent, on="", spec=m.pod_spec(500, affinity=affinity)))

    cause = cause_of("explain", [*WORKERS, agent, *pods, *app("db", "a1", "b1", cpu=3800)])

    assert "priority of 0" in cause["reason"]
    assert "a1 and b1" in cause["evidence"][0]


def refusal(pool, code, **fields):
    return NoScaleUpReason(AutoscalerName.CLUSTER_AUTOSCALER, pool, code, "", **fields)


WITHOUT_GPUS = refusal("cpu", NoScaleUpCode.INCOMPATIBLE, is_too_small=True, shortages=((GPU, 0),))
TOO_FEW_GPUS = refusal("small", NoScaleUpCode.INCOMPATIBLE, is_too_small=True, shortages=((GPU, 1),))
WITHOUT_TEMPLATE = refusal("empty", NoScaleUpCode.UNKNOWN)
AT_LIMIT = refusal("gpu", NoScaleUpCode.UNKNOWN, limits=(PoolLimit("nodes", "1", "1"),))


@pytest.mark.parametrize(
    ("reasons", "own", "unknown"),
    [
        ([WITHOUT_GPUS, WITHOUT_TEMPLATE], [], [WITHOUT_TEMPLATE]),
        ([WITHOUT_TEMPLATE, TOO_FEW_GPUS, AT_LIMIT], [AT_LIMIT, TOO_FEW_GPUS], []),
    ],
)
def test_own_node_groups_of_a_gpu_pod(reasons, own, unknown):
    find = Store(()).find

    pools = own_pools(node_demands(b.made(m.pod("web", gpu_spec(2))), find), reasons, (), find)

    assert (pools.own, pools.unknown) == (own, unknown)


@pytest.mark.parametrize("is_common", [True, False])
def test_selector_is_learned_only_if_all_workloads_of_the_namespace_have_it(is_common):
    selector = {"nodeSelector": {m.ZONE: "a"}}
    deployment, replica_set = s.deployment("db", 1, m.pod_spec(2000))
    mutated = s.pod("db-1", replica_set, spec=m.pod_spec(2000, **selector))
    other = owned("api-1", m.pod_spec(100, nodeName="a1", **(selector if is_common else {})), "ReplicaSet", "api")

    result = run("explain", [*WORKERS, deployment, replica_set, mutated, other], m.pod("new", m.pod_spec(3000)))

    assert result.exit_code == int(is_common)
