"""Builders of nodes in named pools, with the taints that reserve them or report their state."""

from tests.support import manifests as m
from tests.support.causes import GPU

CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
UNREACHABLE = "node.kubernetes.io/unreachable"


def pool_node(name, pool="general", *taint_keys, zone="a", cpu=4000):
    node = m.node(name, zone, cpu)
    node["metadata"]["labels"]["pool"] = pool
    if CONTROL_PLANE in taint_keys:
        node["metadata"]["labels"][CONTROL_PLANE] = ""
    return node | {"spec": {"taints": [{"key": key, "effect": "NoSchedule"} for key in taint_keys]}}


def gpu_node(name):
    node = pool_node(name, "gpu", cpu=8000)
    for amounts in ("capacity", "allocatable"):
        node["status"][amounts][GPU] = "1"
    return node
