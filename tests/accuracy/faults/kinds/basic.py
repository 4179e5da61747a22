"""Common mistakes in manifests, namespaces, pools and drains, and two harmless changes."""

import copy
import re

from tests.accuracy.faults import builders as b
from tests.accuracy.faults.case import Case, Fault, fault_in, own_fault
from tests.accuracy.faults.healthy import DEVICE_PLUGIN
from tests.accuracy.faults.names import key, object_path
from tests.support.manifests import ZONE, manifest

# Mistakes in one manifest


def memory_unit(case: Case) -> Fault:
    item = case.ship()
    amount = b.memory_request(item)
    for side in b.main_container(item)["resources"].values():
        side["memory"] = f"{amount}Gi"
    return own_fault(item, "/memory", rf"\b({amount}Gi|{amount / 1024:g}Ti)")


def cpu_unit(case: Case) -> Fault:
    item = case.ship()
    amount = b.main_container(item)["resources"]["requests"]["cpu"] = str(b.cpu_request(item))
    return own_fault(item, "/cpu", rf"\b{amount}(000m)?\b")


def selector_key(case: Case) -> Fault:
    item = case.ship()
    label = case.rng.choice(["node.example.com/pools", "nodes.example.com/pool", "pool", "node.example.com/Pool"])
    b.pod_spec(item)["nodeSelector"] = {label: "general"}
    return own_fault(item, "/nodeSelector", re.escape(label))


def selector_value(case: Case) -> Fault:
    item = case.ship()
    label, value = case.rng.choice(
        [
            (b.POOL, "genral"),
            (b.POOL, "General"),
            ("kubernetes.io/arch", "x86_64"),
            ("eks.amazonaws.com/capacityType", "on-demand"),
        ]
    )
    b.pod_spec(item)["nodeSelector"] = {label: value}
    return own_fault(item, "/nodeSelector", value)


def affinity_zone(case: Case) -> Fault:
    item = case.ship()
    zones = case.rng.choice([["us-east-1a", "us-east-1b"], ["eu-west1-a", "eu-west1-b"]])
    b.node_affinity(item, {"key": ZONE, "operator": "In", "values": zones})
    return own_fault(item, "/nodeAffinity", zones[0])


def topology_key(case: Case) -> Fault:
    item = case.ship()
    label = case.rng.choice(
        ["topology.kubernetes.io/zones", "failure-domain.beta.kubernetes.io/zone", "topology.k8s.io/zone"]
    )
    b.spread_over_zones(case.rng, item)
    b.pod_spec(item)["topologySpreadConstraints"][0]["topologyKey"] = label
    return own_fault(item, "/topologyKey", re.escape(label))


def priority_class(case: Case) -> Fault:
    item = case.ship()
    name = case.rng.choice(["business-critcal", "businesscritical"])
    b.pod_spec(item)["priorityClassName"] = name
    return own_fault(item, "/priorityClassName", name)


def service_account(case: Case) -> Fault:
    item = case.ship()
    name = item["metadata"]["name"]
    case.setup.append(manifest("v1", "ServiceAccount", f"{name}-runner", case.namespace))
    b.pod_spec(item)["serviceAccountName"] = f"{name}-runer"
    return own_fault(item, "/serviceAccount", f"{name}-runer")


def scheduler_name(case: Case) -> Fault:
    item = case.ship()
    b.pod_spec(item)["schedulerName"] = case.rng.choice(["default-schedular", "kube-scheduler"])
    return own_fault(item, "/schedulerName", "schedulerName|default-schedular|scheduler .?kube-scheduler")


def host_port(case: Case) -> Fault:
    item = case.ship()
    b.main_container(item)["ports"] = [{"name": "metrics", "containerPort": 9100, "hostPort": 9100}]
    return own_fault(item, "/hostPort", "9100")


def claim_name(case: Case) -> Fault:
    item = case.ship("cart" if case.namespace == "shop" else "gateway")
    case.release.insert(0, manifest("v1", "PersistentVolumeClaim", "uploads", case.namespace, spec=b.claim_spec()))
    b.pod_spec(item)["volumes"] = [{"name": "files", "persistentVolumeClaim": {"claimName": "upload"}}]
    return own_fault(item, "/volumes", r"\bupload\b")


def storage_class(case: Case) -> Fault:
    name = case.rng.choice(["gp-3", "gp2", "standard"])
    case.release.append(item := b.stateful_set("queue", case.namespace, 100, 2, name))
    return Fault(
        key(item), [key(item), f"{case.namespace}/PersistentVolumeClaim/data-queue-0"], "/storageClassName", name
    )


def pod_affinity_namespace(case: Case) -> Fault:
    item = case.ship("cart" if case.namespace == "shop" else "gateway")
    term = {"topologyKey": ZONE, "labelSelector": {"matchLabels": {"app": "redis"}}}
    b.pod_spec(item)["affinity"] = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    return own_fault(item, "/podAffinity.*/namespace", "namespace")


# Mistakes in one namespace


def quota_lowered(case: Case) -> Fault:
    case.setup.append(limit := b.quota(case.objects, case.namespace))
    cpu = b.usage(case.objects, case.namespace) + case.rng.choice([-500, 100])
    case.patch(limit, {"spec": {"hard": {"requests.cpu": f"{cpu}m"}}})
    return fault_in([limit], case.ship("web" if case.namespace == "shop" else "ledger"), "/hard", "cpu")


def limit_range_default(case: Case) -> Fault:
    spec = {"limits": [{"type": "Container", "default": {"cpu": "200m"}}]}
    case.create(limit := manifest("v1", "LimitRange", "guardrails", case.namespace, spec=spec))
    return fault_in([limit], case.ship(), "/limits", "default|200m")


def pod_security_label(case: Case) -> Fault:
    namespace = manifest("v1", "Namespace", case.namespace)
    case.patch(namespace, {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
    return fault_in([namespace], case.ship(), "/labels", "restricted")


# Mistakes that involve a pool or a given workload


def toleration_dropped(case: Case) -> Fault:
    item = case.ship("etl", "inference", "postgres")
    del b.pod_spec(item)["tolerations"]
    return own_fault(item, "/tolerations", "tolerat")


def toleration_effect(case: Case) -> Fault:
    item = case.ship("etl", "inference", "postgres")
    b.pod_spec(item)["tolerations"][0]["effect"] = "NoExecute"
    return own_fault(item, "/tolerations", "effect|NoExecute")


def anti_affinity_replicas(case: Case) -> Fault:
    case.release.append(item := case.get("api"))
    item["spec"]["replicas"] = len(case.nodes("general")) + 1
    return own_fault(item, "/replicas|/podAntiAffinity", "anti-affinity")


def surge_no_room(case: Case) -> Fault:
    case.setup.append(item := case.get("api"))
    item["spec"] |= {"replicas": len(case.nodes("general")), "strategy": b.rolling(0, 1)}
    case.release.append(item := copy.deepcopy(item))
    b.set_image(item, "1.1")
    item["spec"]["strategy"] = b.rolling(1, 0)
    return own_fault(item, "/strategy", "surge|maxUnavailable")


def replicas_typo(case: Case) -> Fault:
    case.release.append(item := case.get(case.rng.choice(["web", "ledger"])))
    item["spec"]["replicas"] = 33
    return own_fault(item, "/replicas", r"\b33\b")


def daemonset_grew(case: Case) -> Fault:
    item = case.ship("log-agent")
    cpu = min(map(case.free_cpu, case.all_nodes())) // 100 * 100 + 300
    b.main_container(item)["resources"]["requests"]["cpu"] = f"{cpu}m"
    return own_fault(item, "/cpu", rf"\b{cpu}m")


def node_label_removed(case: Case) -> Fault:
    name, label, value = case.rng.choice([("ingress", b.EDGE, "true"), ("etl", b.POOL, "data")])
    for item in (nodes := case.nodes(value, label)):
        case.patch(item, {"metadata": {"labels": {label: None}}})
    return fault_in(nodes, case.ship(name), "/labels", re.escape(label))


def taint_added(case: Case) -> Fault:
    name, pool = case.rng.choice([("etl", "data"), ("cart", "general")])
    taint = {"key": "maintenance", "value": "true", "effect": "NoSchedule"}
    for item in (nodes := case.nodes(pool)):
        case.patch(item, {"spec": {"taints": [*item["spec"].get("taints", []), taint]}})
    return fault_in(nodes, case.ship(name), "/taints", "maintenance")


def cordon_left_on(case: Case) -> Fault:
    spare = [node for node in case.nodes("true", b.EDGE) if "ingress" not in case.apps_on(node)]
    name, item = case.rng.choice([("postgres", case.rng.choice(case.nodes("data"))), ("ingress", spare[0])])
    case.patch(item, {"spec": {"unschedulable": True}})
    return fault_in([item], case.ship(name), "/unschedulable", "cordon")


def neighbour_grew(case: Case) -> Fault:
    item = case.get("reports")
    case.patch(item, {"spec": {"replicas": 2 + sum(case.free_cpu(node) // 300 for node in case.nodes("general"))}})
    return fault_in([item], case.ship("cart", "gateway"), "/replicas", r"cpu|replicas")


def max_pods(case: Case) -> Fault:
    counts = [len(case.pods_on(node)) for node in case.nodes("general")]
    for item in (nodes := case.nodes("general")):
        case.patch(
            item, {"status": {side: {"pods": str(max(counts))} for side in ("capacity", "allocatable")}}, "/status"
        )
    case.release.append(item := case.get("notifier"))
    item["spec"]["replicas"] += sum(max(counts) - count for count in counts) + 2
    return fault_in(nodes, item, "/pods", r"maxPods|pod (slot|limit)|(many|more) pods")


def gpu_gone(case: Case) -> Fault:
    plugin = case.get(DEVICE_PLUGIN)
    case.patch(plugin, {"spec": {"template": {"spec": {"nodeSelector": {b.POOL: "gpus"}}}}})
    return fault_in([plugin], case.ship("inference"), "/nodeSelector", "gpus|selector")


# Drains


def _spare_node(case: Case) -> dict:
    """Return a general node that has a sibling in its zone, and runs a workload with a PDB."""
    return next(node for node in case.nodes("general")[::-3] if {"web", "api", "ledger"} & set(case.apps_on(node)))


def _drained_workload(case: Case) -> dict:
    case.drain = [_spare_node(case)["metadata"]["name"]]
    return case.get(case.rng.choice(sorted({"web", "api", "ledger"} & set(case.apps_on(_spare_node(case))))))


def pdb_equals_replicas(case: Case) -> Fault:
    item = _drained_workload(case)
    case.patch(b.pdb(item), {"spec": {"maxUnavailable": None, "minAvailable": case.rng.choice([3, "100%"])}})
    return fault_in([b.pdb(item)], item, "/minAvailable|/maxUnavailable", "minAvailable")


def pdb_overlap(case: Case) -> Fault:
    item = _drained_workload(case)
    case.create(second := b.pdb(item, "keep-serving", minAvailable=1))
    return fault_in([second], item, "/selector|^$", "overlap|more than one|(two|2|several|both) (PDB|PodDis)")


def volume_zone_empty(case: Case) -> Fault:
    """Replace a data node with one in another zone."""
    old = case.nodes("data")[case.rng.choice([1, 2])]
    zone = b.ZONES[0]
    case.create(b.node(case.rng, "data", zone, 12))
    case.drain = [old["metadata"]["name"]]
    case.afterwards.append({"method": "DELETE", "path": object_path(old), "body": None})
    empty_zone = old["metadata"]["labels"][ZONE]
    return Fault(key(case.get("postgres")), [f"/NewNode/{empty_zone}"], "", empty_zone)


# Controls, which must pass


def harmless_release(case: Case) -> None:
    for name in ("api", "ledger", "postgres", "inference", "ingress", "log-agent"):
        case.ship(name)


def harmless_drain(case: Case) -> None:
    _drained_workload(case)


_INDEPENDENT_KINDS = [  # two of these in different namespaces do not affect each other
    memory_unit,
    cpu_unit,
    selector_key,
    selector_value,
    affinity_zone,
    topology_key,
    priority_class,
    service_account,
    scheduler_name,
    host_port,
    claim_name,
    storage_class,
    pod_affinity_namespace,
    quota_lowered,
    limit_range_default,
    pod_security_label,
]
KINDS = [
    *_INDEPENDENT_KINDS,
    toleration_dropped,
    toleration_effect,
    anti_affinity_replicas,
    surge_no_room,
    replicas_typo,
    daemonset_grew,
    node_label_removed,
    taint_added,
    cordon_left_on,
    neighbour_grew,
    max_pods,
    gpu_gone,
    pdb_equals_replicas,
    pdb_overlap,
    volume_zone_empty,
    harmless_release,
    harmless_drain,
]


def combine(case: Case, kind) -> list[tuple]:
    """Return the kinds to inject, each with its namespace. Sometimes add a second, independent one."""
    kinds = [kind]
    if kind in _INDEPENDENT_KINDS and case.rng.random() < 0.25:
        kinds.append(case.rng.choice([other for other in _INDEPENDENT_KINDS if other is not kind]))
    return list(zip(kinds, case.rng.sample(["shop", "payments"], 2), strict=False))
