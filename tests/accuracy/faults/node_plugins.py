"""Stand-ins for the CSI node plugin, the GPU device plugin and the pod garbage collector."""

from tests.accuracy.faults.builders import CSI_DRIVER, GPU
from tests.accuracy.faults.healthy import DEVICE_PLUGIN
from tests.accuracy.faults.names import create_path
from tests.support import node_agents
from tests.support.control_plane import ControlPlane
from tests.support.manifests import ZONE, manifest


def sync(plane: ControlPlane) -> None:
    nodes = {node["metadata"]["name"]: node for node in plane.items("/api/v1/nodes")}
    pods = [pod for pod in plane.items("/api/v1/pods") if "nodeName" in pod["spec"]]
    for pod in pods:
        if pod["spec"]["nodeName"] not in nodes:
            node_agents.remove_pod(plane, pod)
    plugin_nodes = {pod["spec"]["nodeName"] for pod in pods if pod["metadata"]["labels"]["app"] == DEVICE_PLUGIN}
    for name, node in nodes.items():
        _register_csi_driver(plane, name)
        gpus = "1" if name in plugin_nodes else "0"
        if node["status"]["allocatable"].get(GPU) not in (None, gpus):
            status = {"capacity": {GPU: gpus}, "allocatable": {GPU: gpus}}
            plane.request("PATCH", f"/api/v1/nodes/{name}/status", {"status": status})


def _register_csi_driver(plane, node_name):
    driver = {"name": CSI_DRIVER, "nodeID": node_name, "topologyKeys": [ZONE], "allocatable": {"count": 25}}
    csi_node = manifest("storage.k8s.io/v1", "CSINode", node_name, spec={"drivers": [driver]})
    plane.request("POST", create_path(csi_node), csi_node, allow=(409,))
