"""The healthy cluster: three nodes, and three pods of one workload named `web`."""

import copy

from tests.support import manifests as m
from tests.support.manifests import NAMESPACE, manifest

KINDS = ("Deployment", "StatefulSet", "DaemonSet", "CronJob", "Operator")
"""`Operator` is a Deployment that a custom resource owns."""
REPLICAS = 3
IMAGE = "registry.example.com/web:1.0"
NEW_IMAGE = "registry.example.com/web:1.1"
NODE_LABELS = {"disk": "ssd", "rack": "r1", "kubernetes.io/os": "linux", "node.kubernetes.io/instance-type": "medium"}

NODES = [m.node(f"node-{zone}", zone) for zone in "abc"]
SHOP = manifest("v1", "Namespace", NAMESPACE)
ACCOUNT = manifest("v1", "ServiceAccount", "web", NAMESPACE)
CONFIG_MAP = manifest("v1", "ConfigMap", "web", NAMESPACE)
SECRET = manifest("v1", "Secret", "web", NAMESPACE)
PRIORITY_CLASS = m.priority_class("serving", 1000)
RUNTIME_CLASS = manifest("node.k8s.io/v1", "RuntimeClass", "sandbox", handler="runsc")
BASE = [*NODES, SHOP, ACCOUNT, CONFIG_MAP, SECRET, PRIORITY_CLASS, RUNTIME_CLASS]

CUSTOM_RESOURCE = manifest("example.com/v1", "Storefront", "web", NAMESPACE)
DEFINITION = manifest(
    "apiextensions.k8s.io/v1",
    "CustomResourceDefinition",
    "storefronts.example.com",
    spec={
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Storefront", "plural": "storefronts"},
        "versions": [
            {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
        ],
    },
)


def workload(kind: str, namespace: str, fields: dict, name: str = "web", image: str = IMAGE) -> dict:
    """Return a workload whose pod spec has some further `fields`."""
    spec = m.pod_spec(
        500,
        image=image,
        env={"MODE": "live"},
        serviceAccountName="web",
        priorityClassName="serving",
        runtimeClassName="sandbox",
        nodeSelector={"disk": "ssd"},
        **copy.deepcopy(fields),
    )
    spec["containers"][0]["envFrom"] = [{"configMapRef": {"name": "web"}}, {"secretRef": {"name": "web"}}]
    match kind:
        case "DaemonSet":
            return m.workload(kind, name, spec, namespace)
        case "StatefulSet":
            return m.stateful_set(name, REPLICAS, spec, namespace=namespace)
        case "CronJob":
            template = {"metadata": {"labels": {"app": name}}, "spec": spec | {"restartPolicy": "Never"}}
            job = {"spec": {"parallelism": REPLICAS, "completions": REPLICAS, "template": template}}
            return manifest("batch/v1", kind, name, namespace, spec={"schedule": "0 3 * * *", "jobTemplate": job})
    return m.deployment(name, REPLICAS, spec, namespace=namespace)


def owned(item: dict, owner: dict) -> dict:
    """Return an object with a stored one as its controller."""
    reference = {key: owner[key] for key in ("apiVersion", "kind")} | {"controller": True}
    reference |= {key: owner["metadata"][key] for key in ("name", "uid")}
    return item | {"metadata": item["metadata"] | {"ownerReferences": [reference]}}


def run_of(cron_job: dict, number: int) -> dict:
    """Follow `kubectl create job --from`."""
    spec = cron_job["spec"]["jobTemplate"]["spec"]
    return owned(manifest("batch/v1", "Job", f"web-{number}", cron_job["metadata"]["namespace"], spec=spec), cron_job)
