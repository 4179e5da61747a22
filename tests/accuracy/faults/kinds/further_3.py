"""Further mistakes, written by another model that had not seen kschedctl's code."""

import copy

from tests.accuracy.faults import builders as b
from tests.accuracy.faults.case import Case, Fault, own_fault
from tests.accuracy.faults.names import key, object_path
from tests.support.manifests import HOSTNAME, ZONE, manifest

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
POD = "^/spec/template/spec"
DRA = "resource.k8s.io/v1"


def _deployment_with_claim(name: str, claim: dict) -> dict:
    """Return a Deployment with one replica that mounts a PVC."""
    item = b.workload(
        "Deployment", name, claim["metadata"]["namespace"], 50, 256, replicas=1, strategy={"type": "Recreate"}
    )
    b.pod_spec(item)["volumes"] = [
        {"name": "files", "persistentVolumeClaim": {"claimName": claim["metadata"]["name"]}}
    ]
    b.main_container(item)["volumeMounts"] = [{"name": "files", "mountPath": "/files"}]
    return item


def _deployment_spread_by_host(name: str, namespace: str, replicas: int) -> dict:
    """Return a small Deployment that spreads evenly over the untainted nodes."""
    item = b.workload("Deployment", name, namespace, 20, 64, replicas=replicas)
    b.pod_spec(item)["topologySpreadConstraints"] = [
        {
            "maxSkew": 1,
            "topologyKey": HOSTNAME,
            "whenUnsatisfiable": "DoNotSchedule",
            "nodeTaintsPolicy": "Honor",
            "labelSelector": {"matchLabels": {"app": name}},
            "matchLabelKeys": ["pod-template-hash"],
        }
    ]
    return item


# Faults in a release


def spot_exclusion_operator(case: Case) -> Fault:
    """Avoid spot nodes with DoesNotExist, as on GKE. On EKS, on-demand nodes have the capacity type label too."""
    item = case.ship()
    rule = {"key": "eks.amazonaws.com/capacityType", "operator": "DoesNotExist"}
    b.pod_spec(item).setdefault("affinity", {})["nodeAffinity"] = {
        REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}
    }
    field = rf"/affinity/nodeAffinity/{REQUIRED}/nodeSelectorTerms/0/matchExpressions(/0(/operator)?)?$"
    return own_fault(item, POD + field, r"DoesNotExist|capacityType")


def daemon_set_surge_with_host_port(case: Case) -> Fault:
    """Switch a DaemonSet with a host port to surge updates. The old pod holds the port that the new pod needs."""
    item = case.ship("node-exporter")
    item["spec"]["updateStrategy"] = b.rolling(case.rng.choice([1, "25%"]), 0)
    return own_fault(
        item, r"^/spec/updateStrategy(/rollingUpdate(/max(Surge|Unavailable))?)?$", r"maxSurge|updateStrategy"
    )


def affinity_instead_of_anti_affinity(case: Case) -> Fault:
    """Write podAffinity instead of podAntiAffinity. Replicas with a host port must then share a node."""
    item = case.ship("ingress")
    term = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": "ingress"}}}
    b.pod_spec(item)["affinity"] = {"podAffinity": {REQUIRED: [term]}}
    return own_fault(item, POD + r"/affinity(/podAffinity(/.*)?)?$", r"podAffinity|pod affinity")


def gpu_limit_copied_to_sidecar(case: Case) -> Fault:
    """Copy the GPU limit to a metrics sidecar. The pod then needs two GPUs, and each node has one."""
    item = case.ship("inference")
    sidecar = b.container("gpu-metrics")
    sidecar["resources"] = {"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {b.GPU: "1"}}
    b.pod_spec(item)["containers"].append(sidecar)
    return own_fault(item, POD + r"/containers/1/resources/(limits|requests)/nvidia\.com~1gpu$", r"gpu-metrics")


def spread_counts_tainted_nodes(case: Case) -> Fault:
    """Drop nodeTaintsPolicy from a hostname spread constraint. Tainted nodes then count as empty domains."""
    item = _deployment_spread_by_host("search", "batch", len(case.nodes("general")) + 2)
    item = case.ship_new(item)
    del b.pod_spec(item)["topologySpreadConstraints"][0]["nodeTaintsPolicy"]
    return own_fault(item, POD + r"/topologySpreadConstraints/0/nodeTaintsPolicy$", r"nodeTaintsPolicy")


def request_below_limit_ratio(case: Case) -> Fault:
    """Lower a memory request. The unchanged limit then exceeds the ratio that a LimitRange allows."""
    rule = {"type": "Container", "maxLimitRequestRatio": {"memory": "2"}}
    case.add_to_setup(manifest("v1", "LimitRange", "overcommit", case.namespace, spec={"limits": [rule]}))
    item = case.ship()
    memory = b.memory_request(item)
    b.main_container(item)["resources"]["requests"]["memory"] = f"{memory // 4}Mi"
    return own_fault(
        item, POD + r"/containers/0/resources/requests/memory$", rf"memory request|requests\.memory|{memory // 4}Mi"
    )


def scheduling_gate_without_controller(case: Case) -> Fault:
    """Copy a scheduling gate from a cluster that runs Kueue. Nothing in this cluster removes the gate."""
    item = case.ship("reports", "etl")
    b.pod_spec(item)["schedulingGates"] = [{"name": "kueue.x-k8s.io/admission"}]
    return own_fault(item, POD + r"/schedulingGates(/0(/name)?)?$", r"schedulingGates|kueue\.x-k8s\.io/admission")


# Faults in the cluster, followed by a routine release


def shared_claim_single_pod(case: Case) -> Fault:
    """Create a PVC as ReadWriteOncePod, although an application and its worker share it on one node."""
    claim = manifest(
        "v1",
        "PersistentVolumeClaim",
        "docs-files",
        "batch",
        spec={
            "accessModes": ["ReadWriteOncePod"],
            "storageClassName": "gp3",
            "resources": {"requests": {"storage": "20Gi"}},
        },
    )
    case.create(claim)
    case.create(_deployment_with_claim("docs", claim))
    worker = _deployment_with_claim("docs-worker", claim)
    term = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": "docs"}}}
    b.pod_spec(worker)["affinity"] = {"podAffinity": {REQUIRED: [term]}}
    case.release.append(worker)
    return Fault(key(worker), [key(claim)], r"^/spec/accessModes(/0)?$", r"ReadWriteOncePod")


def restored_volume_stale_claim_ref(case: Case) -> Fault:
    """Restore a PV with the UID of its deleted PVC. The PV stays Released, and the new PVC cannot bind to it."""
    zone = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [case.rng.choice(b.ZONES)]}]}
    reference = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": "batch", "name": "grafana-data"}
    volume = manifest(
        "v1",
        "PersistentVolume",
        "grafana-restored",
        spec={
            "capacity": {"storage": "20Gi"},
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "gp3",
            "persistentVolumeReclaimPolicy": "Retain",
            "csi": {"driver": "ebs.csi.aws.com", "volumeHandle": "vol-07c41e9b"},
            "claimRef": reference | {"uid": "5d0c7a52-93be-4f1a-8c36-b2e47f019ad4"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [zone]}},
        },
    )
    case.create(volume)
    claim = manifest(
        "v1",
        "PersistentVolumeClaim",
        "grafana-data",
        "batch",
        spec={
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "gp3",
            "volumeName": "grafana-restored",
            "resources": {"requests": {"storage": "20Gi"}},
        },
    )
    item = _deployment_with_claim("grafana", claim)
    case.release += [claim, item]
    return Fault(key(item), [key(volume)], r"^/spec/claimRef(/uid)?$", r"claimRef")


def placeholder_priority_sign(case: Case) -> Fault:
    """Omit the minus sign from the priority of overprovisioning pods. Real workloads can no longer preempt them."""
    priority = manifest("scheduling.k8s.io/v1", "PriorityClass", "overprovisioning", value=case.rng.choice([1, 10]))
    placeholder = b.workload("Deployment", "gpu-placeholder", "ml", 100, 128, replicas=1)
    b.main_container(placeholder)["resources"]["limits"][b.GPU] = "1"
    b.on_pool(placeholder, "gpu")
    b.pod_spec(placeholder)["priorityClassName"] = "overprovisioning"
    case.create(priority)
    case.create(placeholder)
    return Fault(key(case.ship("inference")), [key(priority)], r"^/value$", r"overprovisioning")


def runtime_class_node_selector(case: Case) -> Fault:
    """Make a RuntimeClass select a label that only the GPU Operator sets. This cluster does not run it."""
    runtime = case.add_to_setup(manifest("node.k8s.io/v1", "RuntimeClass", "nvidia", handler="nvidia"))
    item = case.get("inference")
    b.pod_spec(item)["runtimeClassName"] = "nvidia"
    item = case.ship_new(item)
    selector = {"nvidia.com/gpu.present": "true"}
    case.patch(runtime, {"scheduling": {"nodeSelector": selector}})
    return Fault(
        key(item), [key(runtime)], r"^/scheduling(/nodeSelector(/nvidia\.com~1gpu\.present)?)?$", r"gpu\.present"
    )


def volume_attach_limit_digit(case: Case) -> Fault:
    """Drop a digit from the CSI driver's attach limit on the data pool. A restarted pod cannot attach its volumes."""
    item = b.stateful_set("kafka", "data", 100, 3)
    templates = item["spec"]["volumeClaimTemplates"]
    templates.append(copy.deepcopy(templates[0]) | {"metadata": {"name": "logs"}})
    b.main_container(item)["volumeMounts"].append({"name": "logs", "mountPath": "/logs"})
    b.on_pool(item, "data")
    b.anti_affinity(item)
    item = case.ship_new(item)
    keys = []
    for name in (node["metadata"]["name"] for node in case.nodes("data")):
        driver = {"name": "ebs.csi.aws.com", "nodeID": name, "topologyKeys": [ZONE], "allocatable": {"count": 2}}
        csi_node = manifest("storage.k8s.io/v1", "CSINode", name, spec={"drivers": [driver]})
        case.edits.append({"method": "DELETE", "path": object_path(csi_node), "body": None})  # the count is immutable
        case.create(csi_node)
        keys.append(key(csi_node))
    return Fault(key(item), keys, r"^/spec/drivers/0/allocatable(/count)?$", r"allocatable|attach limit|volume limit")


def device_class_driver_name(case: Case) -> Fault:
    """Select a DRA driver by its project name instead of its driver name. The DeviceClass then matches no device."""

    def selectors(driver: str) -> dict:
        return {"selectors": [{"cel": {"expression": f'device.driver == "{driver}"'}}]}

    device_class = case.add_to_setup(manifest(DRA, "DeviceClass", "rdma-nic", spec=selectors("dra.net")))
    for name in (node["metadata"]["name"] for node in case.nodes("gpu")):
        case.add_to_setup(
            manifest(
                DRA,
                "ResourceSlice",
                f"{name}-dra.net",
                spec={
                    "driver": "dra.net",
                    "nodeName": name,
                    "pool": {"name": name, "generation": 1, "resourceSliceCount": 1},
                    "devices": [{"name": "eth1", "attributes": {"rdma": {"bool": True}}}],
                },
            )
        )
    case.patch(device_class, {"spec": selectors("dranet")})
    claim = manifest(
        DRA,
        "ResourceClaim",
        "feature-cache-nic",
        "ml",
        spec={"devices": {"requests": [{"name": "nic", "exactly": {"deviceClassName": "rdma-nic"}}]}},
    )
    item = b.workload("Deployment", "feature-cache", "ml", 250, 1024, replicas=1)
    b.on_pool(item, "gpu")
    b.pod_spec(item)["resourceClaims"] = [{"name": "nic", "resourceClaimName": "feature-cache-nic"}]
    b.main_container(item)["resources"]["claims"] = [{"name": "nic"}]
    case.release += [claim, item]
    return Fault(key(item), [key(device_class)], r"^/spec/selectors(/0(/cel(/expression)?)?)?$", r"dranet|selector")


# Faults in the cluster, followed by a routine drain


def pdb_selects_job_pods(case: Case) -> Fault:
    """Drop the component label from a PDB's selector. It then selects a Job's pod, and allows no evictions."""
    name = "app.kubernetes.io/name"
    component = "app.kubernetes.io/component"
    nodes = case.nodes("general")
    server = _deployment_spread_by_host("media", "batch", len(nodes))
    job = b.workload("Job", "media-reindex", "batch", 50, 128, parallelism=1) | {"apiVersion": "batch/v1"}
    del job["spec"]["selector"]
    b.pod_spec(job)["restartPolicy"] = "Never"
    for item, role in ((server, "server"), (job, "reindex")):
        item["spec"]["template"]["metadata"]["labels"] |= {name: "media", component: role}
        case.add_to_setup(item)
    policy = case.add_to_setup(
        manifest(
            "policy/v1",
            "PodDisruptionBudget",
            "media",
            "batch",
            spec={"maxUnavailable": 1, "selector": {"matchLabels": {name: "media", component: "server"}}},
        )
    )
    case.patch(policy, {"spec": {"selector": {"matchLabels": {component: None}}}})
    zones = [node["metadata"]["labels"][ZONE] for node in nodes]
    # Zonal workloads need a second node in the zone of the drained node.
    candidates = [node for node, zone in zip(nodes, zones, strict=True) if zones.count(zone) > 1]
    node = min(
        candidates,
        key=lambda node: (sum(app in ("web", "redis", "ingress") for app in case.apps_on(node)), -case.free_cpu(node)),
    )
    case.drain.append(node["metadata"]["name"])
    return Fault(key(server), [key(policy)], r"^/spec/selector(/|$)", r"selector")


def reserved_memory_digit(case: Case) -> Fault:
    """Reserve 10Gi instead of 1Gi for the system on the spare GPU node, and drain the other one."""
    spare, busy = sorted(case.nodes("gpu"), key=lambda node: "inference" in case.apps_on(node))
    capacity = int(spare["status"]["capacity"]["memory"].removesuffix("Ki"))
    case.patch(spare, {"status": {"allocatable": {"memory": f"{capacity - 10 * 1024**2}Ki"}}}, "/status")
    case.drain.append(busy["metadata"]["name"])
    return Fault(key(case.get("inference")), [key(spare)], r"^/status/allocatable/memory$", r"allocatable|reserved")


KINDS = [
    spot_exclusion_operator,
    placeholder_priority_sign,
    daemon_set_surge_with_host_port,
    restored_volume_stale_claim_ref,
    spread_counts_tainted_nodes,
    device_class_driver_name,
    request_below_limit_ratio,
    pdb_selects_job_pods,
    gpu_limit_copied_to_sidecar,
    shared_claim_single_pod,
    affinity_instead_of_anti_affinity,
    volume_attach_limit_digit,
    scheduling_gate_without_controller,
    runtime_class_node_selector,
    reserved_memory_digit,
]
