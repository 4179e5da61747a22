"""Common changes that harm nothing until a pod restarts, and one that leaves a workload short at once."""

from tests.accuracy.faults import builders as b
from tests.support import manifests as m

_ADMISSION_API = "admissionregistration.k8s.io/v1"


def _namespace(item):
    return item["metadata"]["namespace"]


# Nodes


def pool_label_removed(case):
    pool = case.rng.choice(["general", "data"])
    victim = case.workload() if pool == "general" else case.workload("etl", "postgres")
    b.on_pool(victim, pool)
    yield victim
    for node in case.nodes(pool):
        case.patch(node, {"metadata": {"labels": {b.POOL: None}}})


def taint_left(case):
    pool = case.rng.choice(["general", "data"])
    yield case.workload() if pool == "general" else case.workload("etl", "postgres")
    taint = {"key": "example.com/maintenance", "effect": "NoSchedule"}
    for node in case.nodes(pool):
        case.patch(node, {"spec": {"taints": [*node["spec"].get("taints", []), taint]}})


def nodes_cordoned(case):
    victim = case.workload("ingress", "postgres", "inference")
    yield victim
    pools = {"ingress": ("true", b.EDGE), "postgres": ("data",), "inference": ("gpu",)}
    nodes = case.nodes(*pools[victim["metadata"]["name"]])
    for node in case.rng.sample(nodes, len(nodes) - case.rng.choice([0, 1])):
        case.patch(node, {"spec": {"unschedulable": True}})


def last_node_in_zone(case):
    victim = case.workload("redis")
    yield victim
    (host,) = case.hosts(victim)
    for node in case.nodes("general"):
        if node is not host and node["metadata"]["labels"][m.ZONE] == host["metadata"]["labels"][m.ZONE]:
            case.delete(node)


# Admission


def quota_lowered(case):
    victim = case.workload()
    case.remove("ResourceQuota", _namespace(victim))
    quota = case.add(b.quota(case.objects, _namespace(victim)))
    yield victim
    cpu = b.usage(case.objects, _namespace(victim)) - case.rng.choice([50, b.cpu_request(victim)])
    case.patch(quota, {"spec": {"hard": {"requests.cpu": f"{cpu}m"}}})


def limit_range_tightened(case):
    victim = case.workload()
    yield victim
    limit = {"type": "Container", "max": {"memory": f"{b.memory_request(victim) - 128}Mi"}}
    case.create(m.manifest("v1", "LimitRange", "limits", _namespace(victim), spec={"limits": [limit]}))


def pod_security_enforced(case):
    victim = case.workload("web", "gateway", "ingress", "postgres")
    level = "restricted"
    if victim["metadata"]["name"] == "ingress":  # it has a host port
        level = "baseline"
    yield victim
    labels = {"pod-security.kubernetes.io/enforce": level}
    case.patch(m.manifest("v1", "Namespace", _namespace(victim)), {"metadata": {"labels": labels}})


def admission_policy_enforced(case):
    victim = case.workload()
    b.main_container(victim)["image"] = "legacy.example.com/app:1.0"
    yield victim
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    expression = "object.spec.containers.all(c, c.image.startsWith('registry.example.com/'))"
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": expression}]}
    binding = {"policyName": "registries", "validationActions": ["Deny"]}
    case.create(m.manifest(_ADMISSION_API, "ValidatingAdmissionPolicy", "registries", spec=policy))
    case.create(m.manifest(_ADMISSION_API, "ValidatingAdmissionPolicyBinding", "registries", spec=binding))


# Deleted objects


def priority_class_deleted(case):
    victim = case.workload("web", "ledger", "postgres")
    priority_class = case.add(m.priority_class("tier-1", 1000))
    b.pod_spec(victim)["priorityClassName"] = "tier-1"
    yield victim
    case.delete(priority_class)


def service_account_deleted(case):
    victim = case.workload("api", "gateway", "notifier", "log-agent")
    account = case.add(m.manifest("v1", "ServiceAccount", "app", _namespace(victim)))
    b.pod_spec(victim)["serviceAccountName"] = "app"
    yield victim
    case.delete(account)


def storage_class_deleted(case):
    """The StatefulSets use the class too, but their PVCs stay bound."""
    victim = case.workload()
    template = {"volumeClaimTemplate": {"spec": b.claim_spec()}}
    b.pod_spec(victim)["volumes"] = [{"name": "scratch", "ephemeral": template}]
    b.main_container(victim)["volumeMounts"] = [{"name": "scratch", "mountPath": "/scratch"}]
    yield victim
    case.delete(b.storage_class("gp3"))


# Workloads


def pdb_allows_nothing(case):
    victim = case.workload("cart", "gateway", "etl", "redis")
    yield victim
    rules = [{"maxUnavailable": 0}, {"minAvailable": "100%"}, {"minAvailable": victim["spec"]["replicas"]}]
    case.create(b.pdb(victim, **case.rng.choice(rules)))


def no_surge_capacity(case):
    victim = case.workload("inference")
    victim["spec"]["strategy"] = b.rolling(1, 0)
    yield victim
    trainer = b.workload("Deployment", "trainer", "ml", case.rng.choice([2000, 3000]), 4096, replicas=1)
    b.on_pool(trainer, "gpu")
    case.create(trainer)


def host_port_taken(case):
    victim = case.workload("ingress")
    yield victim
    proxy = b.workload("Deployment", "vpn", "platform", 50, 64, replicas=1)
    b.pod_spec(proxy)["nodeSelector"] = {b.EDGE: "true"}
    b.main_container(proxy)["ports"] = [{"containerPort": 443, "hostPort": 443}]
    case.create(proxy)


def anti_affinity_fills_pool(case):
    victim = case.workload("etl")
    b.anti_affinity(victim)
    yield victim
    case.patch(victim, {"spec": {"replicas": len(case.nodes("data"))}})


def affinity_target_scaled_to_zero(case):
    victim = case.workload("cart", "gateway")
    cache = b.workload("Deployment", "cache", _namespace(victim), 50, 128, replicas=3)
    case.objects.insert(0, cache)
    b.spread_over_zones(case.rng, cache)
    term = {"topologyKey": m.ZONE, "labelSelector": m.selector("cache")}
    b.pod_spec(victim)["affinity"] = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    yield victim
    case.patch(cache, {"spec": {"replicas": 0}})


def headroom_used_up(case):
    """A new workload takes the capacity that a node loss needs."""
    victim = case.workload()
    yield victim
    replicas = sum(case.free_cpu(node) // 600 for node in case.nodes("general"))
    case.create(b.workload("Deployment", "indexer", "batch", 600, 128, replicas=replicas))


def scaled_beyond_pool(case):
    victim = case.workload("ingress", "postgres", "inference")
    yield victim
    case.patch(victim, {"spec": {"replicas": 4}})


KINDS = [
    pool_label_removed,
    taint_left,
    nodes_cordoned,
    last_node_in_zone,
    quota_lowered,
    limit_range_tightened,
    pod_security_enforced,
    admission_policy_enforced,
    priority_class_deleted,
    service_account_deleted,
    storage_class_deleted,
    pdb_allows_nothing,
    no_surge_capacity,
    host_port_taken,
    anti_affinity_fills_pool,
    affinity_target_scaled_to_zero,
    headroom_used_up,
    scaled_beyond_pool,
]
