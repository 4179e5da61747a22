"""Builders of the manifests of a cluster on AWS. CPU amounts are millicores, and memory amounts are Mi."""

import random

from tests.support import manifests as m
from tests.support.manifests import HOSTNAME, ZONE, manifest

POOL = "node.example.com/pool"
EDGE = "node.example.com/edge"
INSTANCE_TYPE = "node.kubernetes.io/instance-type"
GPU = "nvidia.com/gpu"
CSI_DRIVER = "ebs.csi.aws.com"
ZONES = ["eu-west-1a", "eu-west-1b", "eu-west-1c"]
WORKLOAD_KINDS = ("Deployment", "StatefulSet", "DaemonSet")

_NODE_TYPES = {  # the instance type, CPU, memory and pods of each pool
    "general": ("m5.xlarge", 3920, 14800, 58),
    "data": ("r5.large", 1930, 14900, 29),
    "gpu": ("g4dn.xlarge", 3920, 14800, 29),
}


def node(rng: random.Random, pool: str, zone: str, number: int) -> dict:
    name = f"ip-10-0-{16 * (ZONES.index(zone) + 1) + number}-{rng.randint(10, 250)}.eu-west-1.compute.internal"
    instance_type, cpu, memory, pods = _NODE_TYPES[pool]
    resources = {
        "cpu": f"{cpu}m",
        "memory": f"{memory * 1024}Ki",
        "pods": str(pods),
        "ephemeral-storage": "76224326324",
    }
    if pool == "gpu":
        resources[GPU] = "1"
    status = {
        "capacity": resources,
        "allocatable": resources,
        "nodeInfo": {"kubeletVersion": "v1.34.3"},
        "conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady"}],
    }
    spec = {} if pool == "general" else {"taints": [{"key": "dedicated", "value": pool, "effect": "NoSchedule"}]}
    item = manifest("v1", "Node", name, spec=spec, status=status)
    item["metadata"]["labels"] = {
        HOSTNAME: name,
        ZONE: zone,
        POOL: pool,
        "topology.kubernetes.io/region": "eu-west-1",
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": "amd64",
        INSTANCE_TYPE: instance_type,
        "eks.amazonaws.com/nodegroup": pool,
        "eks.amazonaws.com/capacityType": "ON_DEMAND",
    }
    return item


# Workloads


def container(name: str) -> dict:
    return {"name": name, "image": f"registry.example.com/{name}:1.0"}


def workload(kind: str, name: str, namespace: str, cpu: int, memory: int, **fields) -> dict:
    resources = {"requests": {"cpu": f"{cpu}m", "memory": f"{memory}Mi"}, "limits": {"memory": f"{memory}Mi"}}
    return m.workload(kind, name, {"containers": [container(name) | {"resources": resources}]}, namespace, **fields)


def claim_spec(storage_class: str = "gp3") -> dict:
    resources = {"requests": {"storage": "50Gi"}}
    return {"accessModes": ["ReadWriteOnce"], "storageClassName": storage_class, "resources": resources}


def stateful_set(name: str, namespace: str, cpu: int, replicas: int, storage_class: str = "gp3") -> dict:
    item = workload("StatefulSet", name, namespace, cpu, 2048, replicas=replicas, serviceName=name)
    item["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim_spec(storage_class)}]
    main_container(item)["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    return item


def pod_spec(item: dict) -> dict:
    return item["spec"]["template"]["spec"]


def main_container(item: dict) -> dict:
    return pod_spec(item)["containers"][0]


def cpu_request(item: dict) -> int:
    return m.cpu_request(pod_spec(item))


def memory_request(item: dict) -> int:
    return int(main_container(item)["resources"]["requests"]["memory"].removesuffix("Mi"))


def set_image(item: dict, tag: str) -> None:
    main_container(item)["image"] = main_container(item)["image"].rsplit(":", 1)[0] + ":" + tag


def rolling(surge: int, unavailable: int) -> dict:
    return {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}


def on_pool(item: dict, pool: str) -> None:
    pod_spec(item)["nodeSelector"] = {POOL: pool}
    if pool != "general":
        toleration = {"key": "dedicated", "operator": "Equal", "value": pool, "effect": "NoSchedule"}
        pod_spec(item)["tolerations"] = [toleration]


def spread_over_zones(rng: random.Random, item: dict) -> None:
    options = {}
    if item["kind"] == "Deployment" and rng.random() < 0.35:
        options["matchLabelKeys"] = ["pod-template-hash"]
    if rng.random() < 0.25:
        options["nodeTaintsPolicy"] = "Honor"
    pod_spec(item).update(m.zone_spread(item["metadata"]["name"], **options))


def anti_affinity(item: dict, topology_key: str = HOSTNAME, *, required: bool = True) -> None:
    term = {"topologyKey": topology_key, "labelSelector": m.selector(item["metadata"]["name"])}
    if required:
        rules = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    else:
        rules = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": term}]}
    pod_spec(item)["affinity"] = {"podAntiAffinity": rules}


def node_affinity(item: dict, *expressions: dict) -> None:
    terms = {"nodeSelectorTerms": [{"matchExpressions": list(expressions)}]}
    rules = {"requiredDuringSchedulingIgnoredDuringExecution": terms}
    pod_spec(item).setdefault("affinity", {})["nodeAffinity"] = rules


# Policies


def pdb(item: dict, name: str = "", **rule: int | str) -> dict:
    metadata = item["metadata"]
    spec = {**rule, "selector": item["spec"]["selector"]}
    return manifest("policy/v1", "PodDisruptionBudget", name or metadata["name"], metadata["namespace"], spec=spec)


def usage(objects: list[dict], namespace: str, request=cpu_request) -> int:
    """Add up a request over all replicas of a namespace's Deployments."""
    return sum(
        request(item) * item["spec"]["replicas"]
        for item in objects
        if item["kind"] == "Deployment" and item["metadata"]["namespace"] == namespace
    )


def quota(objects: list[dict], namespace: str) -> dict:
    """Return a ResourceQuota of a little more than twice a namespace's usage."""
    cpu = usage(objects, namespace)
    memory = usage(objects, namespace, memory_request)
    hard = {"requests.cpu": str(2 * cpu // 1000 + 1), "requests.memory": f"{2 * memory // 1024 + 1}Gi"}
    return manifest("v1", "ResourceQuota", "compute", namespace, spec={"hard": hard})


def storage_class(name: str, provisioner: str = CSI_DRIVER, **fields) -> dict:
    fields |= {"provisioner": provisioner, "volumeBindingMode": "WaitForFirstConsumer"}
    return manifest("storage.k8s.io/v1", "StorageClass", name, **fields)
