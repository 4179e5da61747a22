"""A pool of four nodes in two zones, and the node types that it can move to."""

from tests.support import manifests as m
from tests.support.cases import Case, labeled, patched
from tests.support.check_clusters import NODES, app, running

TYPE = "node.kubernetes.io/instance-type"
POOL = [labeled(m.node(name, zone), {TYPE: "medium"}) for name, zone in NODES.items()]
GKE_STATUS = {"allocatable": {"cpu": "3920m", "memory": "12930Mi"}}
GKE_POOL = [patched(labeled(node, {"cloud.google.com/gke-nodepool": "general"}), status=GKE_STATUS) for node in POOL]
WEB = app("web", *NODES, cpu=1500)
RECREATE = {"type": "Recreate"}
_BASICS = [
    m.pdb("nothing", maxUnavailable=1),
    m.manifest("v1", "Namespace", m.NAMESPACE),
    m.storage_class(),
    *running(m.workload("DaemonSet", "agent", m.pod_spec(100)), *NODES),
]


def shape(name, cpu, price, *, pods=110, field="allocatable", **fields):
    status = {field: {"cpu": cpu, "memory": f"{4 * cpu}Gi", "pods": pods}}
    return {"name": name, "pricePerHour": price, "node": {"status": status}, **fields}


SHAPES = [shape("small", 2, 0.1), shape("medium", 4, 0.2), shape("large", 8, 0.35)]
NOMINAL = [shape("nominal", 2, 0.1, field="capacity")]


def move(target, objects=WEB, command="simulate", *, pool="general", nodes=POOL, shapes=SHAPES, **files):
    """Return a command that moves the pool to `target`, which may be empty."""
    files.setdefault("types", {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": shapes})
    change = f"{pool}={target}".removesuffix("=")
    return Case(
        f"{command} --replace-pool {change} --instance-types types.json", [*nodes, *_BASICS, *objects], **files
    )


def hpa(maximum):
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "maxReplicas": maximum}
    return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec)
