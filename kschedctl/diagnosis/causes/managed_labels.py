"""The node labels that a fix must not set, and the taints that a fix must not tolerate.

For example, labeling an amd64 node with kubernetes.io/arch=arm64 would satisfy the scheduler, but the pod would crash.
"""

from __future__ import annotations

import re
from typing import Final

from kschedctl.objects.node import Taint

_MANAGED_LABEL: Final = re.compile(
    r"(?!node-role\.|node-restriction\.)([^/]*\.)?(kubernetes\.io|k8s\.io|x-k8s\.io|karpenter\.sh|k8s\.aws|amazonaws\.com|aws\.com|eksctl\.io"
    r"|google\.com|gke\.io|azure\.com|openshift\.io|nvidia\.com|digitalocean\.com|oraclecloud\.com)/"
)
_TEMPORARY_STATE: Final = re.compile(
    r"maint|upgrad|drain|decom|retir|deprecat|migrat|reboot|repair|broken|faulty|quarantin|cordon|hold|freeze|frozen"
    r"|temp|debug|disabl|(no|not)[-_]?(schedul|ready|use)"
)


def is_managed_label(label_key: str) -> bool:
    """Return whether the kubelet, a cloud provider, a node pool or an autoscaler owns a node label."""
    managed_suffixes = ("/control-plane", "/master", "pool", "nodegroup")
    return bool(_MANAGED_LABEL.match(label_key)) or label_key.endswith(managed_suffixes)


def is_maintenance_taint(taint: Taint) -> bool:
    """Return whether a taint says that its node may be about to go down."""
    return "maintenance" in str(taint).lower()


def may_take_node_out_of_use(taint: Taint) -> bool:
    """Return whether a taint's words suggest that it keeps all new pods away, and reserves its node for none."""
    return bool(_TEMPORARY_STATE.search(f"{taint.key}={taint.value}".lower()))
