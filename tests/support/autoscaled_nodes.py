"""Put nodes under Karpenter or Cluster Autoscaler. Each function labels them and returns the autoscaler's objects."""

import json

from tests.support import manifests as m

INSTANCE_TYPE = "node.kubernetes.io/instance-type"


def _millicores(node):
    return int(node["status"]["capacity"]["cpu"].removesuffix("m"))


def karpenter(nodes, spare):
    """Give each pool a NodePool with a cpu limit that allows `spare` more nodes, or no limit if that is None."""
    pools = {}
    for node in nodes:
        labels = node["metadata"]["labels"]
        labels |= {
            INSTANCE_TYPE: f"c{_millicores(node) // 1000}",
            "kubernetes.io/os": "linux",
            "kubernetes.io/arch": "amd64",
            "karpenter.sh/nodepool": labels["pool"],
            "karpenter.sh/capacity-type": "on-demand",
            "karpenter.sh/registered": "true",
            "karpenter.sh/initialized": "true",
        }
        pools.setdefault(labels["pool"], []).append(node)
    return [_node_pool(name, members, spare) for name, members in pools.items()]


def _node_pool(name, nodes, spare):
    # With several types, what fits under a limit depends on how pods are batched, in the real Karpenter too.
    only_type = {
        "key": INSTANCE_TYPE,
        "operator": "In",
        "values": [nodes[0]["metadata"]["labels"][INSTANCE_TYPE]],
    }
    node_class = {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"}
    template = {"nodeClassRef": node_class, "requirements": [only_type], **nodes[0]["spec"]}
    spec = {"template": {"metadata": {"labels": {"pool": name}}, "spec": template}}
    if spare is not None:
        spec["limits"] = {"cpu": (sum(map(_millicores, nodes)) + spare * _millicores(nodes[0])) // 1000}
    return m.manifest("karpenter.sh/v1", "NodePool", name, spec=spec)


def node_group_name(pool):
    """Return the name of an EKS node group in Cluster Autoscaler's status."""
    return f"eks-{pool}-12c4a7e8-0b1d-4f6a-9c3e-5d7f8a9b0c1d"


def cluster_autoscaler(nodes, spare):
    """Give each pool and zone an EKS node group that may grow by `spare` nodes."""
    sizes = {}
    for node in nodes:
        labels = node["metadata"]["labels"]
        group = labels["eks.amazonaws.com/nodegroup"] = f"{labels['pool']}-{labels[m.ZONE]}"
        sizes[group] = sizes.get(group, 0) + 1
    groups = [
        {
            "name": node_group_name(name),
            "health": {
                "status": "Healthy",
                "nodeCounts": {"registered": {"total": size, "ready": size}},
                "cloudProviderTarget": size,
                "minSize": 0,
                "maxSize": size + spare,
            },
        }
        for name, size in sizes.items()
    ]
    status = json.dumps({"autoscalerStatus": "Running", "nodeGroups": groups})
    return [m.manifest("v1", "ConfigMap", "cluster-autoscaler-status", "kube-system", data={"status": status})]


AUTOSCALERS = {"karpenter": karpenter, "cluster-autoscaler": cluster_autoscaler}
