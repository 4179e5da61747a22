"""What an agent writes: into its Node, into that node's CSINode, or as ResourceSlices."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.meta import Condition
from kschedctl.objects.node import Node
from kschedctl.objects.storage import CsiNode, CsiNodeDriver
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.nodes.agents.evidence import AgentEvidence
from kschedctl.simulation.nodes.device_slices import copy_resource_slice
from kschedctl.simulation.nodes.network_plugins import NETWORK_FAULT
from kschedctl.simulation.nodes.node_edits import with_allocatable, with_label, with_taint
from kschedctl.simulation.state.added_nodes import Lack, Provision, Role
from kschedctl.simulation.state.api_state import ApiState

_NO_NETWORK: Final = Condition(type="Ready", status="False", message=NETWORK_FAULT)


def without(node: Node, lack: Lack, evidence: AgentEvidence) -> Node:
    """Return a node as it is before an agent has run there."""
    provision = lack.provision
    status = node.status
    if provision.is_resource:
        allocatable, capacity = (
            {name: amount for name, amount in amounts.items() if name != provision.key}
            for amounts in (status.allocatable, status.capacity)
        )
        return replace(node, status=replace(status, allocatable=allocatable, capacity=capacity))
    if provision.role is Role.NETWORK:
        conditions = (*(condition for condition in status.conditions if condition.type != "Ready"), _NO_NETWORK)
        node = replace(node, status=replace(status, conditions=conditions))
    for key in own_label_keys(provision, lack.witness, evidence):
        node = with_label(node, key, None)
    return with_taint(node, lack.taint) if lack.taint else node


def with_provision(node: Node, provision: Provision, model: Node, witness: Node, evidence: AgentEvidence) -> Node:
    """Return a node once an agent has run there. It gets the amounts and label values of `model`."""
    status = node.status
    if provision.is_resource:
        amounts = model.status.capacity | model.status.allocatable
        return with_allocatable(node, {provision.key: str(amounts[provision.key])})
    if provision.is_taint:
        taints = tuple(taint for taint in node.spec.taints if taint.key != provision.key)
        conditions = tuple(condition for condition in status.conditions if condition != _NO_NETWORK)
        return replace(node, spec=replace(node.spec, taints=taints), status=replace(status, conditions=conditions))
    for key in own_label_keys(provision, witness, evidence):
        value = model.metadata.labels.get(key)
        names_node = value is not None and value in (model.name, model.metadata.labels.get(HOSTNAME))
        node = with_label(node, key, node.name if names_node else value)
    return node


def own_label_keys(provision: Provision, witness: Node, evidence: AgentEvidence) -> list[str]:
    """Return the topology labels that a CSI driver adds. Nodes have those of Kubernetes without it."""
    keys = (key for driver in _registrations(provision, witness, evidence) for key in driver.topology_keys)
    return [key for key in keys if not key.partition("/")[0].endswith("kubernetes.io")]


def unregister(api_state: ApiState, node_name: str, provision: Provision) -> None:
    """Remove a driver from the CSINode of a node, or delete its ResourceSlices."""
    if provision.role is Role.CSI_PLUGIN and (csi_node := api_state.find(CsiNode, node_name)):
        drivers = tuple(driver for driver in csi_node.spec.drivers if driver.name != provision.key)
        api_state.put(replace(csi_node, spec=replace(csi_node.spec, drivers=drivers)))
    for device_slice in api_state.all(ResourceSlice) if provision.role is Role.DRA_PLUGIN else ():
        if (device_slice.spec.node_name, device_slice.spec.driver) == (node_name, provision.key):
            api_state.drop(device_slice)


def register(
    api_state: ApiState, node_name: str, provision: Provision, witness: Node, evidence: AgentEvidence
) -> None:
    """Give a node the CSINode entry or the ResourceSlices that a driver has on `witness`."""
    if (entries := _registrations(provision, witness, evidence)) and (csi_node := api_state.find(CsiNode, node_name)):
        others = (driver for driver in csi_node.spec.drivers if driver.name != provision.key)
        api_state.put(replace(csi_node, spec=replace(csi_node.spec, drivers=(*others, *entries))))
    for device_slice in evidence.slices_of(witness) if provision.role is Role.DRA_PLUGIN else ():
        if device_slice.spec.driver == provision.key:
            api_state.put(copy_resource_slice(device_slice, witness.name, node_name))


def _registrations(provision: Provision, node: Node, evidence: AgentEvidence) -> list[CsiNodeDriver]:
    csi_node = evidence.store.find(CsiNode, node.name) if provision.role is Role.CSI_PLUGIN else None
    return [driver for driver in csi_node.spec.drivers if driver.name == provision.key] if csi_node else []
