"""Small random clusters that are nearly full."""

import random

from tests.support import cluster_autoscaler as ca
from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.check_clusters import app, running

ZONES = {"n0": "a", "n1": "b", "n2": "c", "n3": "a", "n4": "b"}
TOLERATES = {"tolerations": [{"operator": "Exists"}]}
PENDING = {
    "too-large": (9000, {}),
    "mistyped": (100, {"nodeSelector": {"pool": "genral"}}),
    "no-toleration": (100, {"nodeSelector": {"pool": "batch"}}),
    "waits-for-capacity": (3900, {}),
}


def by_zone(kind, name):
    term = {"labelSelector": m.selector(name), "topologyKey": m.ZONE, "namespaces": [m.NAMESPACE, "kube-system"]}
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def tight_cluster(seed):
    """Return one with Cluster Autoscaler, zonal volumes and pending pods."""
    rng = random.Random(seed)
    objects = [
        m.storage_class(),
        ca.status(ca.group(ca.asg("main"), 5, rng.choice([5, 6, 9])), ca.group(ca.asg("batch"))),
    ]
    objects += [labeled(m.node(name, zone), {ca.EKS_POOL: "main"}) for name, zone in ZONES.items()]
    objects.append(labeled(m.node("dedicated", tainted=True), {ca.EKS_POOL: "batch"}))
    agent = m.workload(
        "DaemonSet", "agent", m.pod_spec(300, **TOLERATES), rng.choice([m.NAMESPACE, *["kube-system"] * 3])
    )
    objects += running(agent, *ZONES, "dedicated")
    free = dict.fromkeys(ZONES, 3700)
    for name in (f"app{index}" for index in range(6)):
        cpu = rng.choice([200, 500, 1300, 2100])
        hosts = []
        for host in rng.choices(list(ZONES), k=rng.randint(2, 6)):
            if free[host] >= cpu:
                free[host] -= cpu
                hosts.append(host)
        rules = [{}, {}, TOLERATES, m.one_per_node(name), m.zone_spread(name), m.zone_spread(name, minDomains=3)]
        rare = [by_zone("podAntiAffinity", other) for other in (name, "app0", "agent")]
        rare += [by_zone("podAffinity", "app0"), m.zone_spread("agent"), m.zone_spread(name, topologyKey=m.HOSTNAME)]
        spec = m.pod_spec(cpu, **rng.choice(rules * 3 + rare))
        is_store = rng.random() < 0.25
        workload = (
            m.stateful_set(name, len(hosts), spec, zonal=True) if is_store else m.deployment(name, len(hosts), spec)
        )
        objects += running(workload, *hosts, zones=ZONES)
    for name, (cpu, fields) in list(PENDING.items())[: rng.choice([3, 3, 4])]:
        objects += app(name, "", cpu=cpu, pod=fields)
    return objects


def separate_pools(seed):
    """Return one with three pools. At times a workload can use two of them, or can preempt a pool's agent."""
    rng = random.Random(seed)
    pools = ["web", "batch", "data"]
    objects = [m.priority_class("high", 10)]
    for pool, neighbor in zip(pools, [*pools[1:], pools[0]], strict=True):
        zones = {f"{pool}-{zone}": zone for zone in "abc"}
        objects += [labeled(m.node(name, zone), {"pool": pool}) for name, zone in zones.items()]
        agent = m.workload("DaemonSet", f"{pool}-agent", m.pod_spec(700, nodeSelector={"pool": pool}))
        objects += running(agent, *zones, zones=zones)
        for index in range(2):
            usable = [pool, neighbor] if rng.random() < 0.15 else [pool]
            term = {"matchExpressions": [{"key": "pool", "operator": "In", "values": usable}]}
            rules = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
            priority = {"priorityClassName": "high", "priority": 10} if rng.random() < 0.2 else {}
            fields = {"affinity": {"nodeAffinity": rules}, **priority}
            objects += app(f"{pool}-app{index}", *zones, cpu=rng.choice([700, 1100, 1500]), pod=fields)
    return objects
