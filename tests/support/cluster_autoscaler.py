"""Builds clusters that run Cluster Autoscaler."""

import yaml

from tests.support.builders import node
from tests.support.whatif import workload

UUID = "1ec6a2b4-7d3f-9a10-5b2c-8e4f60d1a7c3"
EKS_POOL = "eks.amazonaws.com/nodegroup"
PREFIX = "cluster-autoscaler.kubernetes.io/"


def asg(pool):
    return f"eks-{pool}-{UUID}"


def member(name, pool="main", zone="a", labels=(), **more):
    return node(name, zone, labels={EKS_POOL: pool, **dict(labels)}, **more)


def annotated(obj, annotations, **metadata):
    return obj | {"metadata": obj["metadata"] | {"annotations": annotations} | metadata}


def config_map(name, **data):
    metadata = {"name": name, "namespace": "kube-system"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def group(name, size=1, maximum=10, minimum=0, target=None, scale_up="NoActivity"):
    health = {
        "status": "Healthy",
        "nodeCounts": {"registered": {"total": size, "ready": size}},
        "cloudProviderTarget": target or size,
        "minSize": minimum,
        "maxSize": maximum,
        "lastProbeTime": None,
    }
    return {"name": name, "health": health, "scaleUp": {"status": scale_up}}


def status(*groups, time="2026-01-01 00:30:00.5"):
    text = yaml.safe_dump({"autoscalerStatus": "Running", "nodeGroups": list(groups)})
    return config_map("cluster-autoscaler-status", status=f"time: {time} +0000 UTC\n{text}")


def priorities(text):
    return config_map("cluster-autoscaler-priority-expander", priorities=text)


def deployment(*flags, tag="v1.36.1", replicas=1):
    image = f"registry.k8s.io/autoscaling/cluster-autoscaler:{tag}"
    container = {"name": "main", "image": image, "command": ["./cluster-autoscaler"], "args": list(flags)}
    return workload("Deployment", "autoscaler", replicas, pod={"containers": [container]})


def groups_file(*groups, flags=()):
    return {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "NodeGroups",
        "groups": list(groups),
        "flags": list(flags),
    }


def spread(key, max_skew=1, **more):
    selector = {"matchLabels": {"app": "web"}}
    constraint = {"topologyKey": key, "maxSkew": max_skew, "whenUnsatisfiable": "DoNotSchedule"}
    return {"topologySpreadConstraints": [constraint | {"labelSelector": selector} | more]}
