"""Filter reasons in a few words. The diagnostic above them has the details of the one that matters."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.model import PodSummary, WorkloadSummary

_MAX_WIDTH: Final = 46
_TAINT_TITLES: Final = {
    "node.kubernetes.io/not-ready": "Node is NotReady",
    "node.kubernetes.io/unreachable": "Node is unreachable",
    "node-role.kubernetes.io/control-plane": "Untolerated control-plane taint",
}
_TITLES: Final[dict[str, str]] = {
    CauseCode.UNTOLERATED_TAINT: "Untolerated taint {key}",
    CauseCode.NODE_SELECTOR: "Does not match nodeSelector {key}",
    CauseCode.NODE_AFFINITY: "Does not match node affinity {key}",
    CauseCode.PROFILE_NODE_AFFINITY: "Node affinity of the scheduler profile",
    CauseCode.HOST_PORT: "Host port {key} is in use",
    CauseCode.POD_AFFINITY: "Pod affinity finds no pod {here}",
    CauseCode.POD_ANTI_AFFINITY: "Pod anti-affinity to a pod {here}",
    CauseCode.EXISTING_POD_ANTI_AFFINITY: "Anti-affinity of another pod {here}",
    CauseCode.SPREAD_SKEW: "Topology spread by {domain} exceeds maxSkew",
    CauseCode.SPREAD_MIN_DOMAINS: "Topology spread by {domain} misses minDomains",
    CauseCode.SPREAD_LABEL: "No {key} label to spread by",
    CauseCode.PVC_UNUSABLE: "PVC {name} cannot be used",
    CauseCode.VOLUME_NOT_FOUND: "The volume of PVC {name} is missing",
    CauseCode.VOLUME_TOPOLOGY: "Cannot mount PVC {name} here",
    CauseCode.NO_MATCHING_VOLUME: "No volume for PVC {name}",
    CauseCode.STORAGE_CAPACITY: "Not enough free storage",
    CauseCode.VOLUME_IN_USE: "Another pod uses the volume",
    CauseCode.VOLUME_ATTACH_LIMIT: "Volume attach limit of {key}",
    CauseCode.CSI_DRIVER_MISSING: "CSI driver {key} is missing",
    CauseCode.DEVICES: "Cannot allocate the requested devices",
}


def short_text(text: str, cause: Cause, pod: PodSummary | None = None) -> str:
    """Return a reason's text if that fits on a row, or else its title."""
    if cause.code == CauseCode.UNTOLERATED_TAINT and cause.key in _TAINT_TITLES:
        return _TAINT_TITLES[cause.key]
    if pod and is_daemon_set_pin(cause, pod.workload or pod.owner):
        return "The pod is pinned to another node"
    title = _TITLES.get(cause.code, "")
    domain = cause.key.rpartition("/")[2].replace("hostname", "node")
    fields = {"key": cause.key, "name": cause.name, "domain": domain}
    lacks_field = any(f"{{{field}}}" in title and not value for field, value in fields.items())
    if len(text) <= _MAX_WIDTH or not title or lacks_field:
        return text
    return title.format(**fields, here="on this node" if domain == "node" else f"in this {domain}")


def is_daemon_set_pin(cause: Cause, owner: NamedObject | WorkloadSummary | None) -> bool:
    """Return whether a cause is the node affinity with which a DaemonSet ties each of its pods to one node."""
    return owner is not None and owner.kind == "DaemonSet" and cause == Cause(CauseCode.NODE_AFFINITY)
