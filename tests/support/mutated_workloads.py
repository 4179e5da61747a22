"""Three nodes of 4 cpu, and workloads whose running pods differ from their templates."""

import json
from copy import deepcopy

from tests.support.whatif import node, owned_replica_set, replica, workload

GKE = {"cloud.google.com/gke-nodepool": "pool"}
EKS = {"eks.amazonaws.com/nodegroup": "pool"}
AKS = {"kubernetes.azure.com/agentpool": "pool"}
OPENSHIFT = {"node.openshift.io/os_id": "rhcos"}
WEB = {"kind": "Deployment", "name": "web"}

BIN_PACKING = "gke.io/optimize-utilization-scheduler"
FARGATE = "fargate-scheduler"
POOL = "eks.amazonaws.com/nodegroup"


def nodes(labels=None):
    return [node(name, f"zone-{name}", labels=labels) for name in "abc"]


def manifest(version, kind, name="web", metadata=None, **spec):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **(metadata or {})}, "spec": spec}


def namespace(**metadata):
    return manifest("v1", "Namespace", "default", metadata)


def hpa(minimum, maximum, target=WEB, **fields):
    return manifest(
        "autoscaling/v2",
        "HorizontalPodAutoscaler",
        scaleTargetRef=target,
        minReplicas=minimum,
        maxReplicas=maximum,
        **fields,
    )


def scaled_object(annotations=None, **spec):
    metadata = {"annotations": {f"autoscaling.keda.sh/{k}": v for k, v in (annotations or {}).items()}}
    return manifest("keda.sh/v1alpha1", "ScaledObject", "web", metadata, scaleTargetRef={"name": "web"}, **spec)


def vpa(cpu=None, mode="Recreate", **policy):
    data = manifest(
        "autoscaling.k8s.io/v1",
        "VerticalPodAutoscaler",
        targetRef=WEB,
        updatePolicy={"updateMode": mode},
        resourcePolicy={"containerPolicies": [{"containerName": "*", **policy}]},
    )
    entries = [{"containerName": "c", "target": {"cpu": cpu}}] if cpu else []
    return data | {"status": {"recommendation": {"containerRecommendations": entries}}}


def container(name="c", cpu="1", limits=None, **fields):
    return {
        "name": name,
        "image": "app",
        "resources": {"requests": {"cpu": cpu}, "limits": limits or {}},
        **fields,
    }


def deployment(replicas=None, name="web", annotations=None, **fields):
    data = workload("Deployment", name, replicas, **fields)
    data["spec"]["template"]["metadata"]["annotations"] = annotations or {}
    return data


def running(on="ab", name="web", annotations=None, template=None, **mutated):
    """A Deployment, its ReplicaSet and one pod for each node name, whose spec has the `mutated` fields."""
    owner = deployment(len(on), name, annotations, pod=template or {})
    spec = owner["spec"]["template"]["spec"] | mutated
    labels = {"app": name, "pod-template-hash": "abc"}
    pods = [
        replica(f"{name}-abc-{i}", host, f"{name}-abc", labels=labels, **deepcopy(spec)) for i, host in enumerate(on)
    ]
    for pod in pods:
        pod["metadata"]["annotations"] = annotations or {}
    return [owner, owned_replica_set(f"{name}-abc", owner), *pods]


def counts(report):
    """The numbers of scheduled and pending pods."""
    return report["placed"], sum(len(group["pods"]) for group in report["pending"])


def messages(report, code):
    return [caveat["message"] for caveat in report["cluster"]["caveats"] if caveat["code"] == code]


def aks_scheduler(profile, **fields):
    data = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [profile],
    }
    return manifest(
        "aks.azure.com/v1alpha1", "SchedulerConfiguration", "upstream", rawConfig=json.dumps(data | fields)
    )


def openshift_scheduler(**spec):
    return manifest("config.openshift.io/v1", "Scheduler", "cluster", **spec)


def pool(names="abc", name="main", **fields):
    return [node(host, f"zone-{host}", labels={POOL: name}, **fields) for host in names]


def apps(cpu_by_name, on="abc"):
    return [
        item
        for name, cpu in cpu_by_name.items()
        for item in running(on, name, template={"containers": [container(cpu=cpu)]})
    ]


FULL = [*pool(), *apps({f"app{index}": "600m" for index in range(6)})]
PDB = manifest("policy/v1", "PodDisruptionBudget", selector={"matchLabels": {"app": "web"}}, minAvailable=1)
