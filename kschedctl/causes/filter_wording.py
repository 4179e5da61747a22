"""For each kind of rejection: the clause that its reason alone supports, and the step if no fix passes its test."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl.causes.naming import NamedNodes, domain_noun, title
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.objects.phrases import format_names
from kschedctl.objects.report_object import NamedObject
from kschedctl.objects.taint_roles import is_status_taint
from kschedctl.objects.units import format_request
from kschedctl.objects.well_known import HOSTNAME, NOT_READY_TAINT, UNREACHABLE_TAINT, ZONE
from kschedctl.products.service_load_balancers import HOST_PORT_BALANCERS
from kschedctl.scheduler.framework.rejection_cause import CauseCode

STEP_BY_OUTCOME: Final[Mapping[str, str]] = {
    "NoProfile": "Check that a scheduler with that name runs in the cluster; without one, the pod stays Pending. "
    "If it is based on kube-scheduler, pass its configuration with --scheduler-config FILE",
    "Gated": "Check the controller that should remove the scheduling gate, or create the pod group and all its pods",
    "Invalid": "Correct that field in the manifest, or create the object that it names",
    "Error": "Correct the value, or check the plugin or extender, that the error names",
}

SEVERAL_BUDGETS: Final = "the Eviction API rejects pods that more than one PDB selects"

_NODE_DOWN_STEP: Final = (
    "Plan for the pod to be down until the node of its volume is back. "
    "To run it elsewhere, first copy its data to a new PVC"
)
LOCAL_VOLUME_STEPS: Final[Mapping[str, str]] = {
    CauseCode.CORDONED: _NODE_DOWN_STEP,
    CauseCode.VOLUME_TOPOLOGY: _NODE_DOWN_STEP,
    CauseCode.INSUFFICIENT_RESOURCE: "Free {missing} {key} on {first}. The volume is there, so new nodes do not help",
    CauseCode.TOO_MANY_PODS: "Move one pod off {first}. The volume is there, so new nodes do not help",
}
"""The steps for a pod whose volume ties it to one host."""

_SELECTION: Final = ("no node matches {requirement}", "Add a node that matches {requirement}, or correct that rule")
_ANTI_AFFINITY_STEP: Final = "Add {new_domain} for each pending pod, or run fewer of the conflicting pods"
_UNTOLERATED: Final = "it does not tolerate the taint {key} on {nodes}"
WORDING: Final[Mapping[str, tuple[str, str]]] = {
    CauseCode.INSUFFICIENT_RESOURCE: (
        "there is not enough free {key} on {nodes}",
        "Add a node like {first} with at least {needs} {key} free",
    ),
    "TooLarge": (
        "the {key} request is too large for {nodes}, even when empty",
        "Add a node with more than {needs} {key}. If the pod needs less, lower the {request}{ceiling}",
    ),
    "NotOffered": ("there is no {key} on {nodes}", "Add a node that offers {key} and that the pod can use"),
    CauseCode.TOO_MANY_PODS: ("{nodes_are} at the pod limit", "Add a node like {first}, or move one pod off it"),
    CauseCode.CORDONED: ("{nodes_are} cordoned", "Add a node like {first}, or uncordon it when that is safe"),
    "OutOfService": (
        "{nodes_are} out of service, with taint {key}",
        "Repair or replace {first}. Do not tolerate this taint",
    ),
    "ControlPlane": (
        _UNTOLERATED,
        "Add a worker node that the pod can use. Remove the taint only if the control plane is meant to run workloads",
    ),
    CauseCode.UNTOLERATED_TAINT: (
        _UNTOLERATED,
        "Add a node without taint {key}. Tolerate it only if those nodes are meant for this workload",
    ),
    CauseCode.NODE_NAME: ("its spec.nodeName rules out {nodes}", "Correct or remove spec.nodeName"),
    CauseCode.NODE_SELECTOR: _SELECTION,
    CauseCode.NODE_AFFINITY: _SELECTION,
    "Zone": (_SELECTION[0], "Change {requirement} to allow {zones}"),
    CauseCode.VOLUME_TOPOLOGY: (
        "no node can reach {requirement}",
        "Add a node that can reach the volume. To run the pod elsewhere, restore its data to a new PVC",
    ),
    CauseCode.PROFILE_NODE_AFFINITY: (
        "the addedAffinity of its scheduler profile rules out {nodes}",
        "Let the pod select nodes that the profile allows, or set another schedulerName",
    ),
    CauseCode.NODE_FEATURE: (
        "it needs the kubelet feature {key}, which is missing on {nodes}",
        "Upgrade or configure the kubelet of {first} to support {key}",
    ),
    CauseCode.HOST_PORT: (
        "its host port {key} is taken{holder} on {nodes}",
        "Use another host port than {key}, or remove hostPort if a Service is enough",
    ),
    "BalancerPort": (
        "{balancer} already uses host port {key} for another LoadBalancer Service on {nodes}",
        "Give the Service another port than {key}, or share that port through an Ingress",
    ),
    CauseCode.POD_AFFINITY: (
        "its pod affinity needs a matching pod {together}, which rules out {nodes}",
        "Start a matching pod on a node that this pod can use, or correct the affinity's labelSelector",
    ),
    CauseCode.POD_ANTI_AFFINITY: ("its anti-affinity to a pod {together} rules out {nodes}", _ANTI_AFFINITY_STEP),
    CauseCode.EXISTING_POD_ANTI_AFFINITY: (
        "the anti-affinity of running pods keeps it off {nodes}",
        _ANTI_AFFINITY_STEP,
    ),
    CauseCode.SPREAD_SKEW: (
        "one more pod would exceed the maxSkew of its spread over {unit}s",
        "Add capacity for one pod to the {unit} with the fewest replicas",
    ),
    CauseCode.SPREAD_MIN_DOMAINS: (
        "the minDomains of its spread constraint asks for more {unit}s than exist",
        "Add {new_domain} that the pod can use",
    ),
    CauseCode.SPREAD_LABEL: (
        "its spread constraint has topologyKey {key}, but that label is missing on {nodes}",
        "Give the nodes the label {key}, or correct the topologyKey",
    ),
    CauseCode.PVC_UNUSABLE: (
        "{claim} is not ready for use",
        "Read the status and Events of {claim}. Do not delete it, because a new PVC gets an empty volume",
    ),
    CauseCode.VOLUME_NOT_FOUND: (
        "the PersistentVolume of {claim} is missing",
        "Restore that PV. Only if its data is not needed, recreate {claim}",
    ),
    CauseCode.NO_MATCHING_VOLUME: (
        "no PersistentVolume for {claim} is available on {nodes}",
        "Create a PersistentVolume that matches {claim}",
    ),
    CauseCode.STORAGE_CAPACITY: (
        "there is not enough storage capacity for {claim} on {nodes}",
        "Add storage for {claim} on {first}. If its disks are not full, repair the CSI driver that publishes "
        "their CSIStorageCapacity",
    ),
    CauseCode.VOLUME_IN_USE: (
        "another pod uses {claim}, which only one pod can mount",
        "Give each pod its own PVC, or wait until the other pod releases the volume",
    ),
    CauseCode.VOLUME_ATTACH_LIMIT: (
        "its volumes would exceed the attach limit on {nodes}",
        "Add a node like {first}, or use an instance type that attaches more volumes",
    ),
    "TooManyVolumes": (
        "its volumes alone exceed the attach limit of {nodes}",
        "Use an instance type that attaches more volumes, or give each pod fewer",
    ),
    "LowAttachLimit": (
        "CSINode {first} has an attach limit of {attach_limit} for {key}, but the pod needs {needs}",
        "Check the volume attach limit that the node plugin of {key} reports as allocatable.count. "
        "If it is right, use an instance type that attaches more volumes",
    ),
    CauseCode.CSI_DRIVER_MISSING: (
        "its volume needs CSI driver {key}, which is missing on {nodes}",
        "Run the node plugin of CSI driver {key} on {first}",
    ),
    CauseCode.DEVICES: (
        "the devices that it claims are unavailable on {nodes}",
        "Add a node with matching devices, or correct the ResourceClaim's class and selectors",
    ),
    "DevicesInUse": (
        "the devices that it claims are in use{holder}",
        "Add a node with such devices, or release those in use{holder}",
    ),
    CauseCode.RESIZE: ("its new size does not fit on {nodes}", ""),
}
_NODE_STATES: Final = {
    NOT_READY_TAINT: "NotReady",
    UNREACHABLE_TAINT: "unreachable",
    "node.kubernetes.io/disk-pressure": "under disk pressure",
    "node.kubernetes.io/memory-pressure": "under memory pressure",
    "node.kubernetes.io/pid-pressure": "under PID pressure",
    "node.kubernetes.io/network-unavailable": "without a network",
    "node.cloudprovider.kubernetes.io/uninitialized": "not initialized by the cloud controller",
}

_MIN_USUAL_ATTACH_LIMIT: Final = 4
"""A lower limit is more likely a wrong setting of the driver than that of the instance type."""


def node_state(taint_key: str) -> str:
    """Return what a status taint says about a node, such as `NotReady`."""
    return _NODE_STATES.get(taint_key, "out of service")


def wording_of(reason: ReasonGroup) -> tuple[str, str]:
    """Return the templates for a reason. A custom plugin's own text is its clause."""
    cause = reason.cause
    code = reason.cause.code
    if code == CauseCode.INSUFFICIENT_RESOURCE and reason.too_large:
        code = "NotOffered" if reason.max_allocatable == 0 else "TooLarge"
    elif code == CauseCode.VOLUME_ATTACH_LIMIT and reason.too_large:
        code = "LowAttachLimit" if (reason.max_allocatable or 0) < _MIN_USUAL_ATTACH_LIMIT else "TooManyVolumes"
    elif code == CauseCode.UNTOLERATED_TAINT and is_status_taint(cause.key):
        code = "OutOfService"
    elif code == CauseCode.UNTOLERATED_TAINT and cause.key.endswith(("/control-plane", "/master")):
        code = "ControlPlane"
    elif code in (CauseCode.NODE_SELECTOR, CauseCode.NODE_AFFINITY) and cause.key == ZONE:
        code = "Zone"
    elif code == CauseCode.HOST_PORT and _balancer(reason):
        code = "BalancerPort"
    elif code == CauseCode.DEVICES and cause.name:
        code = "DevicesInUse"
    return WORDING.get(code, ("{text}", ""))


def placeholders(reason: ReasonGroup, nodes: NamedNodes) -> dict[str, str]:
    """Return the values of a reason for the templates."""
    cause = reason.cause
    needs = reason.needs or 0
    free = max(reason.closest_free or 0, 0)
    unit = domain_noun(cause.key)
    holder = NamedObject(kind=cause.kind, namespace=cause.namespace, name=cause.name)
    amounts = format_request(cause.key, needs, free, reason.max_allocatable or 0, needs - free)
    return {
        **dict(zip(("needs", "free", "largest", "missing"), amounts, strict=True)),
        "key": cause.key,
        "request": f"{cause.key} request",
        "ceiling": f" to at most {amounts[1]}" if free else "",
        "attach_limit": f"at most {amounts[2]}" if reason.max_allocatable and reason.nodes[1:] else amounts[2],
        "text": reason.text,
        "unit": unit,
        "new_domain": "a node" if cause.key == HOSTNAME else f"a node with another {cause.key}",
        "nodes": str(nodes),
        "nodes_are": nodes.are,
        "first": nodes.names[0],
        "together": f"{'on' if cause.key == HOSTNAME else 'in'} the same {unit}",
        "claim": f"PVC {cause.name}" if cause.kind == "PersistentVolumeClaim" else "its volume",
        "holder": f" by {title(holder)}" if cause.name else "",
        "balancer": _balancer(reason),
    }


def request_placeholders(reason: ReasonGroup, setters: Sequence[tuple[str, str]], overhead: int) -> dict[str, str]:
    """Return the values for a request that is too large, as amounts of the containers that set it."""
    key = reason.cause.key
    needs = (reason.needs or 0) - overhead
    free = (reason.closest_free or 0) - overhead
    amounts = format_request(key, max(free, 0), needs - free)
    request = f"{key} request of {' '.join(setters[0])}"
    ceiling = f" to at most {amounts[0]}"
    if setters[1:]:
        request = f"{key} requests of containers {format_names([name for _, name in setters], 4)}"
        ceiling = f" by {amounts[1]} in total"
    return {"request": request, "ceiling": ceiling if free > 0 else ""}


def shortage_clause(reason: ReasonGroup, nodes: NamedNodes, demand: str) -> str:
    """Compare a request with the best of some nodes. The amount follows the `demand`, such as `each pod requests`."""
    resource = reason.cause.key
    amount, state = (reason.max_allocatable, "allocatable") if reason.too_large else (reason.closest_free, "free")
    needs, available = format_request(resource, reason.needs or 0, amount or 0)
    if amount and amount > 0:
        supply = nodes.have_at_most(
            f"{available} cpu {state}" if resource == "cpu" and available.isdecimal() else f"{available} {state}"
        )
    else:
        supply = f"{nodes.none} has any" if nodes.is_group else f"{nodes.have} none"
        supply += "" if reason.too_large else " free"
    return f"{demand} {needs} {resource}, but {supply}"


def _balancer(reason: ReasonGroup) -> str:
    return next((row.name for row in HOST_PORT_BALANCERS if reason.cause.name.startswith(row.prefix)), "")
