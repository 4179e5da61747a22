"""For the same loss, pods, threshold and seed, `gate`, `check`, `capacity` and `plan` agree."""

from random import Random

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.check_clusters import app
from tests.support.own_formats import catalogue

pytestmark = pytest.mark.usefixtures("in_tmp_path")

KINDS = [m.pdb("nothing", maxUnavailable=1), m.manifest("v1", "Namespace", "shop"), m.storage_class()]
SSD = {"disk": "ssd"}
CLASSES = [m.priority_class("high", 100), m.priority_class("low", -1)]
RULES = [
    {"nodeSelector": SSD},
    {"priorityClassName": "high", "priority": 100},
    {"priorityClassName": "low", "priority": -1, "image": "registry.k8s.io/pause:3.10"},
]
WITHOUT_SURGE = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
CLUSTER_COUNT = 40


def tight_cluster(seed, names=None):
    """Return 4 to 8 nodes with about enough free cpu to lose one. No pod is pinned to its node."""
    rng = Random(seed)
    count = rng.randint(4, 8)
    names = (names or [f"n{index}" for index in range(8)])[:count]
    ssd_nodes = names[: rng.randint(3, count)]
    nodes = [
        labeled(m.node(name, "ab"[index % 2]), SSD if name in ssd_nodes else {}) for index, name in enumerate(names)
    ]
    free = dict.fromkeys(names, 4000)
    spare = rng.randint(4500, 8000)
    workloads = []
    for name in (f"app{index}" for index in range(40)):
        cpu = rng.choice([200, 400, 700, 1000, 1400])
        rule = rng.choice([*RULES, m.one_per_node(name), m.zone_spread(name)]) if rng.random() < 0.3 else {}
        usable = [node for node in (ssd_nodes if "nodeSelector" in rule else names) if free[node] >= cpu]
        hosts = sorted(usable, key=lambda node: -free[node] * rng.uniform(0.6, 1))[: rng.randint(1, 3)]
        if hosts and sum(free.values()) - cpu * len(hosts) >= spare:
            free |= {host: free[host] - cpu for host in hosts}
            workloads += app(name, *hosts, cpu=cpu, pod=rule, strategy=WITHOUT_SURGE)
    return [*KINDS, *CLASSES, *sorted(nodes, key=lambda node: node["metadata"]["name"]), *workloads]


def ask(command, cluster, seed, **files):
    command += f" --fail-mode gone --no-fixes --seed {seed}"
    return cli.ask_json(command, cluster, exit_codes=cli.ANY_VERDICT, **files).report


def gate_verdict(cluster, seed=0):
    return ask("gate --survive nodes=1", cluster, seed)["verdict"]


def check_verdict(cluster, seed):
    """Read the node losses alone, at the threshold of one missing pod."""
    risks = ask("check --fail-on degraded", cluster, seed)["risks"]
    lasting = (risk for risk in risks if risk["event"] == "node-loss" and risk["effect"] in ("down", "degraded"))
    likelihoods = {risk["likelihood"] for risk in lasting if not risk["expected"]}
    return "no" if likelihoods - {"possible"} else "unknown" if likelihoods else "yes"


def capacity_verdict(cluster, seed):
    (pool,) = ask("capacity", cluster, seed)["pools"]
    loss = pool["nodeLoss"]
    return "yes" if loss["survives"] else "unknown" if loss["dependsOnOrder"] else "no"


def needs_nodes(cluster, seed):
    plan = ask("plan --survive nodes=1 --catalogue types.json", cluster, seed, types=catalogue("n0"))
    return plan["verdict"] != "yes" or plan["cost"] > 0


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(CLUSTER_COUNT))
def test_commands_agree_on_the_loss_of_a_node(seed, request):
    cluster = tight_cluster(seed + CLUSTER_COUNT * request.config.getoption("--law-seed"))
    asked_seed = seed % 3
    verdict = gate_verdict(cluster, asked_seed)

    assert check_verdict(cluster, asked_seed) == verdict
    assert capacity_verdict(cluster, asked_seed) == verdict
    assert needs_nodes(cluster, asked_seed) == (verdict != "yes")


REFERENCES = {
    "ConfigMap": {"containers": [m.pod_spec(500)["containers"][0] | {"envFrom": [{"configMapRef": {"name": "web"}}]}]},
    "ServiceAccount": {"serviceAccountName": "web"},
}
IN_EVERY_NAMESPACE = [
    m.manifest("v1", "ConfigMap", "kube-root-ca.crt", "shop"),
    m.manifest("v1", "ServiceAccount", "default", "shop"),
]


@pytest.mark.parametrize("hosts", [["n0"], ["n0", "n1"]], ids=["one replica", "two replicas"])
@pytest.mark.parametrize(("name", "verdict"), [("web", "yes"), ("other", "no")])
@pytest.mark.parametrize("kind", REFERENCES)
def test_commands_agree_on_a_replacement_that_needs_another_object(kind, name, verdict, hosts):
    nodes = [m.node(f"n{index}") for index in range(3)]
    workloads = [*app("web", *hosts, pod=REFERENCES[kind]), *app("api", "n1", "n2")]
    cluster = [*KINDS, *IN_EVERY_NAMESPACE, m.manifest("v1", kind, name, "shop"), *nodes, *workloads]

    (pool,) = ask("capacity", cluster, 0)["pools"]

    assert ask("gate --survive nodes=1", cluster, 0)["verdict"] == verdict
    assert check_verdict(cluster, 0) == verdict
    assert pool["nodeLoss"]["survives"] == (verdict == "yes")
    assert pool["nodeLoss"]["failingNodes"] == (hosts if verdict == "no" else [])
    assert (pool["growthAfterNodeLoss"]["percent"] is None) == (verdict == "no")
