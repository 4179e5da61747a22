"""Small clusters whose nodes get a device, a CSI driver or their network from a DaemonSet."""

from copy import deepcopy

from tests.support import manifests as m

GPU = "nvidia.com/gpu"
GPU_TAINT = {"key": GPU, "effect": "NoSchedule"}
OTHER_TAINT = {"key": "team", "value": "ml", "effect": "NoSchedule"}
STARTUP_TAINT = {"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"}
NOT_READY = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}
EVERY_TAINT = {"operator": "Exists"}
EBS = "ebs.csi.aws.com"
EBS_ZONE = "topology.ebs.csi.aws.com/zone"
INSTANCE_TYPE = "node.kubernetes.io/instance-type"
POOL = "cloud.google.com/gke-nodepool"
OTHER_PDB = m.pdb("other", maxUnavailable=1)
CREATED = "2026-01-01T00:00:00Z"


def node(name, *taints, gpus=1, instance_type="g5.xlarge", labels=(), pods=110):
    result = m.node(name)
    result["metadata"]["labels"] |= {INSTANCE_TYPE: instance_type, **dict(labels)}
    resources = result["status"]["allocatable"] | {"pods": str(pods)} | ({GPU: str(gpus)} if gpus else {})
    result["status"] |= {"allocatable": resources, "capacity": resources}
    return result | {"spec": {"taints": list(taints)}}


def daemon_set(name, *tolerations, cpu=10, **fields):
    spec = m.pod_spec(cpu, image=f"example.com/{name}:1", tolerations=list(tolerations), **fields)
    return m.workload("DaemonSet", name, spec, "kube-system")


def plugin(*tolerations, **fields):
    return daemon_set("nvidia-device-plugin", *tolerations, **fields)


def network_plugin(*tolerations, name="flannel-cni"):
    return daemon_set(name, *tolerations, hostNetwork=True)


def running(workload, *node_names):
    """Return a workload with one running pod on each of some nodes."""
    metadata = workload["metadata"]
    owner = {"apiVersion": "apps/v1", "kind": workload["kind"], "name": metadata["name"], "controller": True}
    pods = []
    for index, node_name in enumerate(node_names):
        spec = deepcopy(workload["spec"]["template"]["spec"]) | {"nodeName": node_name}
        pod = m.pod(f"{metadata['name']}-{index}", spec, metadata["namespace"])
        pod["metadata"] |= {
            "labels": {"app": metadata["name"]},
            "ownerReferences": [owner],
            "creationTimestamp": CREATED,
        }
        pods.append(pod | {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
    return [workload, *pods]


def model(replicas=1, *, gpus=1, tolerations=(GPU_TAINT, OTHER_TAINT), cpu=500, **fields):
    spec = m.pod_spec(cpu, tolerations=list(tolerations), **fields)
    if gpus:
        spec["containers"][0]["resources"]["limits"] = {GPU: str(gpus)}
    return m.stateful_set("model", replicas, spec, podManagementPolicy="Parallel")


def gpu_pool(*tolerations, taints=(GPU_TAINT,), **plugin_fields):
    """Return node g1, whose only GPU is in use. The pod of the device plugin may predate the taints."""
    return [
        node("g1", *taints),
        *running(plugin(*tolerations, **plugin_fields), "g1"),
        *running(model(), "g1"),
        OTHER_PDB,
    ]


def disk_pool(*tolerations, volume_label=m.ZONE):
    """Return the tainted node g1, with a CSI driver and a pod that uses one of its volumes."""
    driver = {"name": EBS, "nodeID": "g1", "topologyKeys": [EBS_ZONE, m.ZONE]}
    term = {"matchExpressions": [{"key": volume_label, "operator": "In", "values": ["a"]}]}
    volume = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "claimRef": {"namespace": m.NAMESPACE, "name": "data"},
        "csi": {"driver": EBS, "volumeHandle": "vol-1"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }
    claim_spec = m.CLAIM_SPEC | {"storageClassName": "", "volumeName": "disk"}
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=claim_spec, status={"phase": "Bound"})
    claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    mount = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    return [
        node("g1", OTHER_TAINT, gpus=0, labels={EBS_ZONE: "a"}),
        m.manifest("storage.k8s.io/v1", "CSINode", "g1", spec={"drivers": [driver]}),
        m.manifest("v1", "PersistentVolume", "disk", spec=volume, status={"phase": "Bound"}),
        claim,
        OTHER_PDB,
        *running(daemon_set("ebs-csi-node", *tolerations), "g1"),
        *running(model(gpus=0, volumes=[mount]), "g1"),
    ]


def small_nodes(autoscaler, *tolerations, **fields):
    """Return a node with room for 3 pods beside that of a log shipper, and an autoscaler."""
    only_node = node("g1", gpus=0, pods=4)
    return [only_node, *autoscaler([only_node], 5), *running(daemon_set("logs", *tolerations, **fields), "g1")]


def with_backlog(autoscaler, count, *tolerations, **fields):
    """Return `small_nodes` with a full node, and pods that are pending."""
    bound = [m.pod(f"bound-{index}", m.pod_spec(100, nodeName="g1")) for index in range(3)]
    pending = [m.pod(f"job-{index}", m.pod_spec(100)) for index in range(count)]
    return [*small_nodes(autoscaler, *tolerations, **fields), *bound, *pending]
