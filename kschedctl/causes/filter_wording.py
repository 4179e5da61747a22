"""For each kind of rejection: the cause as a clause, and the step that applies if no fix is verified."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl.causes.reasons import STATUS_TAINTS
from kschedctl.causes.reasons import ReasonGroup as ReasonGroup
from kschedctl.objects.phrases import format_names, lower_first
from kschedctl.objects.units import format_request
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.products.service_load_balancers import HOST_PORT_BALANCERS
from kschedctl.scheduler.framework.rejection_cause import CauseCode

STEP_BY_OUTCOME: Final[Mapping[str, str]] = {
    "NoProfile": "Check that a scheduler with that name runs in the cluster; without one, the pod stays Pending. "
    "If it is based on kube-scheduler, pass its configuration with --scheduler-config FILE",
    "Gated": "Check the controller that should remove the scheduling gate, or create the pod group and all its pods",
    "Invalid": "Correct that field in the manifest, or create the object that it names",
}

SEVERAL_BUDGETS: Final = "the Eviction API rejects pods that more than one PDB selects"
_KUEUE_STEPS: Final = {
    "kueue-quota-in-use": "Wait for workloads to finish, or raise the nominalQuota of the ClusterQueue",
    "kueue-exceeds-maximum": "Request less, or raise the nominalQuota or borrowingLimit of the ClusterQueue",
    "kueue-uncovered-resource": "Add the resource to a resource group of the ClusterQueue, or stop requesting it. "
    "A LimitRange or a RuntimeClass may add the request",
    "kueue-no-matching-flavor": "Edit the pod template and recreate the workload: add a toleration for the flavor's "
    "taint, or correct a selector that contradicts its nodeLabels. Waiting, more quota and more nodes do not help",
    "kueue-behind-head": "Set queueingStrategy: BestEffortFIFO in the ClusterQueue, so that workloads that fit idle "
    "quota can pass the first one, which may then wait longer. Or give this one a higher priority",
    "kueue-namespace-mismatch": "Label the namespace to match, or use another queue",
    "kueue-no-local-queue": "Create the LocalQueue, or correct the label kueue.x-k8s.io/queue-name",
    "kueue-no-cluster-queue": "Create the ClusterQueue, or use another LocalQueue",
    "kueue-no-priority-class": "Create the class, or correct its name",
    "kueue-endless-preemption": "Change the priorities, or the preemption policies of the ClusterQueues",
}

_NODE_DOWN_STEP: Final = (
    "The volume is on that node, so other nodes do not help: accept that the pod is down until the node is back, "
    "or copy or replicate its data first and then give the pod a new PVC"
)
LOCAL_VOLUME_STEPS: Final[Mapping[str, str]] = {
    CauseCode.CORDONED: _NODE_DOWN_STEP,
    CauseCode.VOLUME_TOPOLOGY: _NODE_DOWN_STEP,
    CauseCode.INSUFFICIENT_RESOURCE: "Free {missing} {key} on {first}. The volume is there, so new nodes do not help",
    CauseCode.TOO_MANY_PODS: "Move one pod off {first}. The volume is there, so new nodes do not help",
}
"""The steps for a pod whose volume ties it to one host."""

_SELECTION: Final = ("no node matches {requirement}", "Correct {requirement}, or add nodes that match it")
_ANTI_AFFINITY_STEP: Final = "Each conflicting pod needs its own {unit}: add {domain}, or run fewer of those pods"
WORDING: Final[Mapping[str, tuple[str, str]]] = {
    CauseCode.INSUFFICIENT_RESOURCE: (
        "not enough free {key} on {any}",
        "Free {missing} {key} on the closest eligible node, or add a node with {needs} free",
    ),
    "TooLarge": (
        "the {key} request is too large for {nodes}, even when empty",
        "Lower the {request} to what it needs ({ceiling}). If it needs {needs}, add a larger node type",
    ),
    "NotOffered": ("there is no {key} on {any}", "Add a node that offers {key} and that the pod can use"),
    CauseCode.TOO_MANY_PODS: ("the pod limit is reached on {nodes}", "Move one pod off {first}, or add a node"),
    CauseCode.CORDONED: ("a cordon rules out {nodes}", "Add a node like {first}, or uncordon it when that is safe"),
    "OutOfService": (
        "taint {key} marks {nodes} as out of service",
        "Replace {first}, or wait until it is back in service. Do not tolerate this taint",
    ),
    "ControlPlane": (
        "{lower_text} rules out {nodes}",
        "Add a worker node that the pod can use. Remove the taint only if the control plane is meant to run "
        "workloads, as in a single-node cluster",
    ),
    CauseCode.UNTOLERATED_TAINT: (
        "{lower_text} rules out {nodes}",
        "Give the pod nodes without taint {key}. Tolerate it only if those nodes are meant for this workload",
    ),
    CauseCode.NODE_NAME: ("spec.nodeName rules out {nodes}", "Correct or remove spec.nodeName"),
    CauseCode.NODE_SELECTOR: _SELECTION,
    CauseCode.NODE_AFFINITY: _SELECTION,
    "Zone": (_SELECTION[0], "Change {requirement} to allow a zone that has nodes{zones}"),
    CauseCode.VOLUME_TOPOLOGY: (
        "no node can reach {requirement}",
        "The volume cannot move: the pod is down until a node can reach it again. To run elsewhere, replicate or "
        "restore its data to a new PVC",
    ),
    CauseCode.PROFILE_NODE_AFFINITY: (
        "the addedAffinity of the pod's scheduler profile rules out {nodes}",
        "Let the pod select nodes that the profile allows, or set another schedulerName",
    ),
    CauseCode.NODE_FEATURE: (
        "kubelet feature {key} is missing on {nodes}",
        "Upgrade or configure a node's kubelet to support {key}",
    ),
    CauseCode.HOST_PORT: (
        "host port {key} is taken{holder} on {nodes}",
        "Each pod with that port needs its own node: use another port, or remove hostPort if a Service is enough",
    ),
    "BalancerPort": (
        "another LoadBalancer Service holds host port {key} on {nodes}",
        "{balancer} holds port {key} on every node. Choose another port, or share this one through an Ingress",
    ),
    CauseCode.POD_AFFINITY: (
        "pod affinity needs a matching pod {together}, which rules out {nodes}",
        "Start a matching pod on a node that this pod can use, or correct the affinity's labelSelector and namespaces",
    ),
    CauseCode.POD_ANTI_AFFINITY: ("anti-affinity to a pod {together} rules out {nodes}", _ANTI_AFFINITY_STEP),
    CauseCode.EXISTING_POD_ANTI_AFFINITY: (
        "the anti-affinity of running pods rules out {nodes}",
        _ANTI_AFFINITY_STEP,
    ),
    CauseCode.SPREAD_SKEW: (
        "one more pod on {any} would spread the replicas too unevenly across {domain} (maxSkew)",
        "Give the {unit} with the fewest replicas a node that takes one",
    ),
    CauseCode.SPREAD_MIN_DOMAINS: (
        "the spread constraint's minDomains requires more {domain} than exist, so the existing ones take no more "
        "replicas",
        "Add a {unit} with nodes that the pod can use",
    ),
    CauseCode.SPREAD_LABEL: (
        "label {key}, the topologyKey of a spread constraint, is missing on {nodes}",
        "Correct topologyKey {key}, or give the nodes that label",
    ),
    CauseCode.PVC_UNUSABLE: (
        "{claim} is not ready for use",
        "Check the status of {claim} and of its PV. Keep both: a new PVC gets an empty volume",
    ),
    CauseCode.VOLUME_NOT_FOUND: (
        "the PersistentVolume of {claim} is missing",
        "Restore that PV. Only if its data is not needed, recreate {claim}",
    ),
    CauseCode.NO_MATCHING_VOLUME: (
        "no PersistentVolume is available for {claim} on {any}",
        "Create a PersistentVolume that matches {claim}",
    ),
    CauseCode.STORAGE_CAPACITY: (
        "not enough storage capacity for {claim} on {any}",
        "Add storage capacity for its StorageClass, or request a smaller volume",
    ),
    CauseCode.VOLUME_IN_USE: (
        "another pod uses the pod's volume",
        "Wait until the other pod releases the volume, or give each pod its own PVC",
    ),
    CauseCode.VOLUME_ATTACH_LIMIT: (
        "the pod's volumes exceed the attach limit on {nodes}",
        "Add nodes, or use an instance type that allows more attached volumes",
    ),
    "TooManyVolumes": (
        "the pod has more volumes than {any} can attach, even when empty",
        "Use fewer volumes in each pod, or an instance type that attaches more. Further nodes like these do not help",
    ),
    CauseCode.CSI_DRIVER_MISSING: (
        "CSI driver {key} is not installed on {any}",
        "Run the node plugin of CSI driver {key} on those nodes",
    ),
    CauseCode.DEVICES: (
        "the devices that the pod claims are not available on {any}",
        "Add a node with matching devices, or correct the ResourceClaim's class and selectors",
    ),
    "DevicesInUse": (
        "the devices that the pod claims are taken{holder} on {nodes}",
        "Release the devices that are held{holder}, or add a node with such devices",
    ),
    CauseCode.RESIZE: ("the pod's resize does not fit on {any}", ""),
}
_UNITS: Final = {HOSTNAME: "node", ZONE: "zone"}


def wording_of(reason: ReasonGroup) -> tuple[str, str]:
    """Return the templates for a reason. A custom plugin's own text is its clause."""
    cause = reason.cause
    code = reason.cause.code
    if code == CauseCode.INSUFFICIENT_RESOURCE and reason.too_large:
        code = "NotOffered" if reason.max_allocatable == 0 else "TooLarge"
    elif code == CauseCode.VOLUME_ATTACH_LIMIT and reason.too_large:
        code = "TooManyVolumes"
    elif code == CauseCode.UNTOLERATED_TAINT and cause.key.startswith(STATUS_TAINTS):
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


def placeholders(reason: ReasonGroup) -> dict[str, str]:
    """Return the values of a reason for the templates."""
    cause = reason.cause
    needs = reason.needs or 0
    free = max(reason.closest_free or 0, 0)
    unit = _UNITS.get(cause.key, f"{cause.key} domain")
    amounts = format_request(cause.key, needs, free, reason.max_allocatable or 0, needs - free)
    return {
        **dict(zip(("needs", "free", "largest", "missing"), amounts, strict=True)),
        "key": cause.key,
        "request": f"{cause.key} request",
        "ceiling": f"the pod fits beside the running pods with at most {amounts[1]}"
        if free
        else "none is free, so other pods must also move",
        "text": reason.text,
        "lower_text": lower_first(reason.text),
        "unit": unit,
        "domain": f"{unit}s",
        "together": f"{'on' if cause.key == HOSTNAME else 'in'} the same {unit}",
        "claim": f"PVC {cause.name}" if cause.kind == "PersistentVolumeClaim" else "the pod's PVC",
        "holder": f" by {cause.kind} {cause.namespace}/{cause.name}" if cause.name else "",
        "balancer": _balancer(reason),
    }


def request_placeholders(reason: ReasonGroup, setters: Sequence[tuple[str, str]], overhead: int) -> dict[str, str]:
    """Return the values for a request that is too large, as amounts of the containers that set it."""
    key = reason.cause.key
    needs = (reason.needs or 0) - overhead
    free = (reason.closest_free or 0) - overhead
    amounts = format_request(key, needs, max(free, 0), needs - free, overhead)
    values = {"request": f"{key} request of {' '.join(setters[0])}", "needs": amounts[0]}
    ceiling = f"the pod fits beside the running pods with at most {amounts[1]}"
    if setters[1:]:
        names = format_names([name for _, name in setters], 4)
        values["request"] = f"pod's {key} request, the sum of containers {names},"
        ceiling = f"it fits with {amounts[2]} less in total"
    elif overhead:
        ceiling += f", plus {amounts[3]} of overhead"
    return values | {"ceiling": ceiling if free > 0 else "none is free, so other pods must also move"}


def _balancer(reason: ReasonGroup) -> str:
    return next((row.name for row in HOST_PORT_BALANCERS if reason.cause.name.startswith(row.prefix)), "")


def kueue_next_step(code: str) -> str:
    """Return the advice for the code of a hold, or an empty string if it is not one of Kueue's."""
    fallback = "Check the Workload and its queues with kubectl describe" if code.startswith("kueue-") else ""
    return _KUEUE_STEPS.get(code, fallback)
