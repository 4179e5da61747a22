"""Builders of releases as Helm, Argo CD and Flux deploy them, and a one-node cluster for them."""

from tests.support.builders import node, pod

CLUSTER = [node("n1"), pod("dns", "n1", namespace="kube-system")]
SIMULATE = "simulate -c cluster.json -f chart.json"
OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-1"}
LABELS = {"app": "web", "pod-template-hash": "1"}
ARGO = "argocd.argoproj.io/"
FLUX = "kustomize.toolkit.fluxcd.io/"
COMPLETE = {"status": {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]}}
CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "data"},
    "spec": {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "disk",
        "resources": {"requests": {"storage": "1Gi"}},
    },
}
VOLUMES = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
KUSTOMIZATION = ("kustomize.toolkit.fluxcd.io/v1", "Kustomization")
INSTANCE = {"app.kubernetes.io/instance": "shop"}
CHART = INSTANCE | {"app.kubernetes.io/managed-by": "Helm"}
CSI_NODE = {"apiVersion": "storage.k8s.io/v1", "kind": "CSINode", "metadata": {"name": "n1"}, "spec": {"drivers": []}}


def template(app, cpu, **spec):
    return {"metadata": {"labels": {"app": app}}, "spec": pod(app, cpu=cpu, **spec)["spec"]}


def web(replicas=3, cpu="1"):
    spec = {
        "replicas": replicas,
        "selector": {"matchLabels": {"app": "web"}},
        "template": template("web", cpu),
    }
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec}


def helm_hook(events, cpu="2", name="migrate", *, weight="0", parallelism=1, **spec):
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "annotations": {"helm.sh/hook": events, "helm.sh/hook-weight": weight}},
        "spec": {"parallelism": parallelism, "template": template(name, cpu, restartPolicy="Never", **spec)},
    }


def as_pod(job):
    return job | {"apiVersion": "v1", "kind": "Pod", "spec": job["spec"]["template"]["spec"]}


def scheduled(report):
    return {workload["name"]: workload["placed"] for workload in report["workloads"]}


RUNNING = [*CLUSTER, web(), *(pod(f"web-1-{i}", "n1", cpu="1", owner=OWNER, labels=LABELS) for i in range(3))]


def annotated(obj, annotations):
    metadata = obj["metadata"]
    return obj | {"metadata": metadata | {"annotations": metadata.get("annotations", {}) | annotations}}


def wave(obj, number):
    return annotated(obj, {f"{ARGO}sync-wave": str(number)})


def job(cpu, name="migrate", **spec):
    job_spec = {"template": template(name, cpu, restartPolicy="Never", **spec)}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": job_spec}


def argo_hook(events, cpu, name="migrate", **spec):
    return annotated(job(cpu, name, **spec), {f"{ARGO}hook": events})


def deployment(name, replicas, cpu="1", **pod_spec):
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}}
    return web() | {"metadata": {"name": name}, "spec": spec | {"template": template(name, cpu, **pod_spec)}}


def blockers(report):
    return {w["name"]: (w["blockedBy"]["code"], w["blockedBy"]["name"]) for w in report["workloads"] if w["blockedBy"]}


def storage_class(mode):
    header = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "disk"}}
    return header | {"provisioner": "example.com/disk", "volumeBindingMode": mode}


OLD = [*CLUSTER, deployment("old", 3)] + [
    pod(f"old-1-{i}", "n1", cpu="1", owner=owner, labels={"app": "old", "pod-template-hash": "1"})
    for owner in [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "old-1"}]
    for i in range(3)
]


def labeled(obj, labels, **metadata):
    return obj | {"metadata": obj["metadata"] | {"labels": labels} | metadata}


WITH_DISK = [*CLUSTER, CSI_NODE, storage_class("WaitForFirstConsumer")]


def with_spec(obj, **spec):
    return obj | {"spec": obj["spec"] | spec}


def with_live(cluster, mark, entries):
    return [mark(obj, entries) if obj["kind"] == "Deployment" else obj for obj in cluster]


def member(obj, name):
    return labeled(obj, {f"{FLUX}name": name, f"{FLUX}namespace": "flux-system"})
