"""Two nodes in two zones, and the PDBs, quotas and volumes that restrict their pods."""

from tests.support.whatif import node, pod

WEB = {"app": "web"}
NODES = [node("a", "z1", cpu="4"), node("b", "z2", cpu="4")]
SIZE = {"storage": "1Gi"}
USER = pod("p", cpu="1", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "c"}}])
SPREAD = {
    "maxSkew": 1,
    "topologyKey": "topology.kubernetes.io/zone",
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": WEB},
}


def manifest(kind, version="v1", name="x", **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}} | fields


def pdb(status=None, **spec):
    data = manifest("PodDisruptionBudget", "policy/v1", spec={"selector": {"matchLabels": WEB}} | spec)
    return data | ({"status": status} if status else {})


QUOTA = manifest("ResourceQuota", spec={"hard": {"pods": "2"}})
CLASS = manifest("StorageClass", "storage.k8s.io/v1", "fast", provisioner="ebs.csi.aws.com")


def pvc(storage_class):
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": storage_class}
    return manifest("PersistentVolumeClaim", name="c", spec=spec | {"resources": {"requests": SIZE}})


def pv(storage_class, **spec):
    spec |= {"accessModes": ["ReadWriteOnce"], "storageClassName": storage_class, "capacity": SIZE}
    return manifest("PersistentVolume", name="v", spec=spec)
