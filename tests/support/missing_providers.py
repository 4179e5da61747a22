"""Clusters in which a network plugin, a provisioner or a cloud does not provide what a pod needs."""

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.autoscaled_nodes import karpenter
from tests.support.cases import labeled, patched, web
from tests.support.check_clusters import running
from tests.support.failed_launches import waiting_for_node

NO_NETWORK = "container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady"
SOLD_OUT = "creating instance, InsufficientInstanceCapacity: We currently do not have sufficient c4 capacity"
SELECTOR = {"selector": {"matchLabels": {"volume": "data"}}}
CLAIM_USER = web(volumes=s.with_pvc("data")["volumes"])


def unready_node(name, message=NO_NETWORK):
    taint = {"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}
    condition = s.condition("Ready", "False", "KubeletNotReady", message)
    return patched(s.node(name), spec={"taints": [taint]}, status={"conditions": [condition]})


def network_plugin(**fields):
    volumes = [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d"}}]
    return m.workload("DaemonSet", "flannel", m.pod_spec(100, hostNetwork=True, volumes=volumes, **fields))


TOLERANT_PLUGIN = network_plugin(tolerations=[{"operator": "Exists"}])


def disk_class(mode="WaitForFirstConsumer", provisioner="ebs.csi.aws.com"):
    return m.storage_class() | {"provisioner": provisioner, "volumeBindingMode": mode}


def new_claim(**fields):
    return m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC | fields)


def selected_volume(**fields):
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}}
    return labeled(m.manifest("v1", "PersistentVolume", "disk-1", spec=spec | fields), {"volume": "data"})


def failed_launch(reason="InsufficientCapacityError", message=SOLD_OUT, pool="general", age=2, refusal="no offering"):
    """Return a pending pod, Karpenter's refusal of it if any, and a Warning about a NodeClaim that is gone."""
    nodes = [s.node("a1")]
    objects = [*karpenter(nodes, 3), *nodes, *waiting_for_node("a1")]
    if refusal:
        objects.append(s.event(objects[-1], "FailedScheduling", refusal, component="karpenter"))
    node_claim = m.manifest("karpenter.sh/v1", "NodeClaim", f"{pool}-x7k2p")
    return [*objects, s.event(node_claim, reason, message, age, "karpenter")]


def pod_with_volume_in_zone_a(volume_created, cpu=500, mode="Immediate", **fields):
    """Return a StatefulSet whose pod has been pending since noon, and its volume from a time of that day."""
    owner = m.stateful_set("db", 1, m.pod_spec(cpu, **fields), zonal=True)
    _, claim, volume, pod = running(owner, "", zones={"": "a"})
    volume = patched(volume, metadata={"creationTimestamp": f"2025-01-01T{volume_created}Z"})
    pod = patched(pod, metadata={"creationTimestamp": "2025-01-01T12:00:00Z"})
    return [disk_class(mode, m.CSI_DRIVER), owner, claim, volume, pod]
