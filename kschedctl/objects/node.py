"""Nodes."""

from collections.abc import Sequence

from msgspec import field
from msgspec.structs import force_setattr

from kschedctl.objects.meta import Int64, KubeObject, ResourceList, TimedCondition, TopLevel
from kschedctl.objects.well_known import CORDON_TAINT, UNREACHABLE_TAINT


class Taint(KubeObject, frozen=True):
    """A taint of a node. Only that of a cordon keeps its time, so that the same taint is equal on all nodes."""

    key: str = ""
    value: str = ""
    effect: str = ""
    time_added: str | None = None

    def __post_init__(self) -> None:
        if self.time_added and self.key != CORDON_TAINT:
            force_setattr(self, "time_added", None)

    def __str__(self) -> str:
        """Return the way kubectl prints it: `key=value:Effect`."""
        return f"{self.key}={self.value}:{self.effect}" if self.value else f"{self.key}:{self.effect}"

    @property
    def is_hard(self) -> bool:
        """Whether the taint blocks scheduling of pods that do not tolerate it."""
        return self.effect in ("NoSchedule", "NoExecute")


class PodPreemptionPolicy(KubeObject, frozen=True):
    """Restrictions on preemption on a node (since 1.37)."""

    disable_resize_preemption: tuple[str, ...] = ()


class NodeSpec(KubeObject, frozen=True):
    """`spec` of a node."""

    unschedulable: bool = False
    taints: tuple[Taint, ...] = ()
    pod_preemption_policy: PodPreemptionPolicy | None = None
    provider_id: str = field(default="", name="providerID")

    unread_fields = "configSource externalID podCIDR podCIDRs"

    @property
    def forbids_resize_preemption(self) -> bool:
        """Whether preemption for in-place resizes is disabled on the node."""
        preemption_policy = self.pod_preemption_policy
        return preemption_policy is not None and bool(preemption_policy.disable_resize_preemption)


class ContainerImage(KubeObject, frozen=True):
    """A container image that is present on the node."""

    names: tuple[str, ...] = ()
    size_bytes: Int64 = 0


class NodeSystemInfo(KubeObject, frozen=True):
    """`status.nodeInfo` of a node."""

    kubelet_version: str = ""
    os_image: str = ""


class NodeStatus(KubeObject, frozen=True):
    """`status` of a node."""

    capacity: ResourceList = {}
    allocatable: ResourceList = {}
    images: tuple[ContainerImage, ...] = ()
    conditions: tuple[TimedCondition, ...] = ()
    declared_features: tuple[str, ...] = ()
    node_info: NodeSystemInfo | None = None

    unread_fields = "addresses config daemonEndpoints features phase runtimeHandlers volumesAttached volumesInUse"


class Node(TopLevel, frozen=True):
    """A node. Scheduling uses `status.allocatable`, which admission defaults to `capacity` if it is absent."""

    spec: NodeSpec = NodeSpec()
    status: NodeStatus = NodeStatus()
    kschedctl_kubectl_labels: tuple[str, ...] = ()
    """The keys of the labels that only kubectl manages, if `managedFields` show any."""
    kschedctl_kubectl_taints: bool = False
    """Whether kubectl was the last to write its taints."""

    @property
    def is_down(self) -> bool:
        """Whether it is tainted as not ready or unreachable."""
        down_keys = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
        return any(taint.key in down_keys for taint in self.spec.taints)


def changed_rows(old_nodes: Sequence[Node], new_nodes: Sequence[Node]) -> list[int] | None:
    """Return the indices at which the Node object changed, or None if the lists name different nodes."""
    if len(old_nodes) != len(new_nodes):
        return None
    rows = [row for row, (old, new) in enumerate(zip(old_nodes, new_nodes, strict=True)) if old is not new]
    return rows if all(old_nodes[row].name == new_nodes[row].name for row in rows) else None


def is_unreachable(node: Node) -> bool:
    """Return whether the node controller has lost contact with a node's kubelet."""
    return any(taint.key == UNREACHABLE_TAINT for taint in node.spec.taints)


def allocatable_of(node: Node) -> ResourceList:
    """Return a node's allocatable resources, which default to its capacity."""
    return node.status.allocatable or node.status.capacity
