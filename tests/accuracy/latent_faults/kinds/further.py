"""Less common changes that harm nothing until a pod restarts."""

from tests.accuracy.faults import builders as b
from tests.accuracy.faults.healthy import DEVICE_PLUGIN
from tests.support import manifests as m


def second_pdb(case):
    victim = case.workload("web", "api", "ledger", "postgres")
    yield victim
    case.create(b.pdb(victim, "availability", minAvailable=1))


def quota_requires_limits(case):
    victim = case.workload("cart", "gateway", "reports", "postgres")
    yield victim
    spec = {"hard": {"limits.cpu": "100"}}
    case.create(m.manifest("v1", "ResourceQuota", "limits", victim["metadata"]["namespace"], spec=spec))


def default_limit_below_request(case):
    victim = case.workload()
    yield victim
    spec = {"limits": [{"type": "Container", "default": {"cpu": f"{b.cpu_request(victim) - 50}m"}}]}
    case.create(m.manifest("v1", "LimitRange", "defaults", victim["metadata"]["namespace"], spec=spec))


def runtime_class_deleted(case):
    victim = case.workload()
    runtime_class = case.add(m.manifest("node.k8s.io/v1", "RuntimeClass", "gvisor", handler="runsc"))
    b.pod_spec(victim)["runtimeClassName"] = "gvisor"
    yield victim
    case.delete(runtime_class)


def claim_deleted(case):
    """The PVC stays in Terminating while a pod uses it."""
    victim = case.workload("cart", "gateway")
    common = {"accessModes": ["ReadWriteMany"], "storageClassName": ""}
    source = {"nfs": {"server": "nfs.example.com", "path": "/uploads"}, "capacity": {"storage": "10Gi"}}
    case.add(m.manifest("v1", "PersistentVolume", "uploads", spec=common | source))
    spec = common | {"volumeName": "uploads", "resources": {"requests": {"storage": "10Gi"}}}
    claim = case.add(m.manifest("v1", "PersistentVolumeClaim", "uploads", victim["metadata"]["namespace"], spec=spec))
    claim["metadata"]["finalizers"] = ["kubernetes.io/pvc-protection"]
    b.pod_spec(victim)["volumes"] = [{"name": "uploads", "persistentVolumeClaim": {"claimName": "uploads"}}]
    b.main_container(victim)["volumeMounts"] = [{"name": "uploads", "mountPath": "/uploads"}]
    yield victim
    case.delete(claim)


def spread_zone_tainted(case):
    victim = case.workload("web")
    b.pod_spec(victim)["topologySpreadConstraints"][0].pop("nodeTaintsPolicy", None)
    yield victim
    zone = case.rng.choice(b.ZONES)
    for node in case.nodes("general"):
        if node["metadata"]["labels"][m.ZONE] == zone:
            case.patch(node, {"spec": {"taints": [{"key": "example.com/evacuate", "effect": "NoSchedule"}]}})


def device_plugin_unscheduled(case):
    yield case.workload("inference")
    case.patch(case.get(DEVICE_PLUGIN), {"spec": {"template": {"spec": {"nodeSelector": {b.POOL: "gpus"}}}}})


def repelled_by_new_workload(case):
    yield case.workload("inference")
    benchmark = b.workload("Deployment", "benchmark", "ml", 100, 128, replicas=1)
    b.on_pool(benchmark, "gpu")
    term = {"topologyKey": m.HOSTNAME, "labelSelector": m.selector("inference")}
    b.pod_spec(benchmark)["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    case.create(benchmark)


def max_pods_lowered(case):
    yield case.workload()
    for node in case.nodes("general"):
        pods = {"pods": str(len(case.pods_on(node)))}
        case.patch(node, {"status": {"capacity": pods, "allocatable": pods}}, "/status")


def pod_without_controller(case):
    pod = m.pod("debug", {"containers": [b.container("debug")]}, "shop")
    yield pod
    case.create(pod)


KINDS = [
    second_pdb,
    quota_requires_limits,
    default_limit_below_request,
    runtime_class_deleted,
    claim_deleted,
    spread_zone_tainted,
    device_plugin_unscheduled,
    repelled_by_new_workload,
    max_pods_lowered,
    pod_without_controller,
]
