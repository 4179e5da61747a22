"""Generate the healthy cluster that a fault is injected into."""

import random

from tests.accuracy.faults import builders as b
from tests.support import manifests as m

POD_SECURITY_LEVELS = {
    "shop": None,
    "payments": None,
    "data": "baseline",
    "ml": "baseline",
    "batch": None,
    "platform": "privileged",
}
DEVICE_PLUGIN = "nvidia-device-plugin"

_SERVICES = (
    ("shop", "web", 3),
    ("shop", "api", 3),
    ("shop", "cart", 2),
    ("payments", "gateway", 2),
    ("payments", "ledger", 3),
    ("platform", "ingress", 2),
)


def namespaces() -> list[dict]:
    items = []
    for name, level in POD_SECURITY_LEVELS.items():
        items.append(item := m.manifest("v1", "Namespace", name))
        item["metadata"]["labels"] = {"pod-security.kubernetes.io/enforce": level} if level else {}
    return items


def objects(seed: int) -> list[dict]:
    """Return three pools in three zones. The general pool is about 55% full, and every workload can roll out."""
    rng = random.Random(f"healthy-{seed}")
    general_nodes = 4 + seed % 2
    nodes = _nodes(rng, general_nodes)
    workloads = _daemon_sets() | _services(rng, general_nodes) | _back_ends(rng)
    items = [
        *nodes,
        m.priority_class("business-critical", 10000),
        m.manifest("storage.k8s.io/v1", "CSIDriver", b.CSI_DRIVER, spec={"attachRequired": True}),
        b.storage_class("gp3"),
        *workloads.values(),
        *(b.pdb(workloads[name], maxUnavailable=1) for name in ("web", "api", "ledger", "postgres")),
    ]
    return items + [b.quota(items, namespace) for namespace in ("shop", "payments") if rng.random() < 0.4]


def _nodes(rng, general_nodes):
    sizes = {"general": general_nodes, "data": 3, "gpu": 2}
    places = [(pool, b.ZONES[index % 3]) for pool, size in sizes.items() for index in range(size)]
    nodes = [b.node(rng, pool, zone, number) for number, (pool, zone) in enumerate(places)]
    for node in nodes[:3]:
        node["metadata"]["labels"][b.EDGE] = "true"
    return nodes


def _daemon_sets():
    names = ("log-agent", "node-exporter", DEVICE_PLUGIN)
    workloads = {name: b.workload("DaemonSet", name, "platform", 100, 128) for name in names}
    for item in workloads.values():
        b.pod_spec(item)["tolerations"] = [{"operator": "Exists"}]
    b.main_container(workloads["node-exporter"])["ports"] = [{"containerPort": 9100, "hostPort": 9100}]
    b.on_pool(workloads[DEVICE_PLUGIN], "gpu")
    return workloads


def _services(rng, general_nodes):
    workloads = {}
    for namespace, name, replicas in _SERVICES:
        cpu = 50 * round(general_nodes * rng.uniform(1.6, 3.0))
        memory = rng.choice([512, 768, 1024, 2048])
        workloads[name] = b.workload("Deployment", name, namespace, cpu, memory, replicas=replicas)
        if name != "ingress" and rng.random() < 0.4:
            b.on_pool(workloads[name], "general")
    b.spread_over_zones(rng, workloads["web"])
    b.anti_affinity(workloads["api"])
    b.anti_affinity(workloads["ledger"], required=False)
    b.pod_spec(workloads["ingress"])["nodeSelector"] = {b.EDGE: "true"}
    b.main_container(workloads["ingress"])["ports"] = [{"containerPort": 8443, "hostPort": 443}]
    return workloads


def _back_ends(rng):
    workloads = {
        "reports": b.workload("Deployment", "reports", "batch", 300, 512, replicas=2),
        "notifier": b.workload("Deployment", "notifier", "batch", 20, 64, replicas=1),
        "etl": b.workload("Deployment", "etl", "data", 250, 1024, replicas=2),
        "inference": b.workload("Deployment", "inference", "ml", 2000, 8192, replicas=1),
        "postgres": b.stateful_set("postgres", "data", rng.choice([500, 750]), 3),
        "redis": b.stateful_set("redis", "data", 250, 1),
    }
    b.main_container(workloads["inference"])["resources"]["limits"][b.GPU] = "1"
    workloads["postgres"]["spec"]["podManagementPolicy"] = rng.choice(["Parallel", "Parallel", "OrderedReady"])
    b.anti_affinity(workloads["postgres"])
    for name, pool in (("etl", "data"), ("postgres", "data"), ("inference", "gpu")):
        b.on_pool(workloads[name], pool)
    return workloads
