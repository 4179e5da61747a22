"""The reasons why a node does not scale down."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.results import AutoscalerName
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod
from kschedctl.simulation.eviction.disruption_budgets import PdbState

NOT_SIMULATED: Final = "the pods of some nodes were not simulated elsewhere; check those with kschedctl drain"


class BlockerCode(StrEnum):
    """A rule that keeps a node."""

    NOT_MANAGED = "not-managed"
    NOT_INITIALIZED = "not-initialized"
    DISABLED = "disabled"
    NODE_ANNOTATION = "node-annotation"
    MINIMUM_SIZE = "minimum-size"
    NODE_POOL_BUDGET = "node-pool-budget"
    UTILIZATION = "utilization"
    POD_ANNOTATION = "pod-annotation"
    BARE_POD = "bare-pod"
    CUSTOM_CONTROLLER = "custom-controller"
    MISSING_CONTROLLER = "missing-controller"
    MINIMUM_REPLICAS = "minimum-replicas"
    SYSTEM_POD = "system-pod"
    LOCAL_STORAGE = "local-storage"
    PDB = "pdb"
    SEVERAL_PDBS = "several-pdbs"
    NO_OTHER_NODE = "no-other-node"
    SEVERAL_NEW_NODES = "several-new-nodes"
    NO_CHEAPER_NODE = "no-cheaper-node"
    SPOT_TO_SPOT = "spot-to-spot"
    LOW_SAVINGS = "low-savings"


_MESSAGE_TEMPLATES: Final = {
    BlockerCode.NOT_MANAGED: "Node belongs to no {subject}",
    BlockerCode.NOT_INITIALIZED: "Node is not initialized",
    BlockerCode.DISABLED: "{subject} sets {field} to {value}",
    BlockerCode.NODE_ANNOTATION: "Node is annotated {field}: {value}",
    BlockerCode.MINIMUM_SIZE: "Removal would leave {subject} below its minimum of {limit}",
    BlockerCode.NODE_POOL_BUDGET: "{subject} allows no disruption: {field} is {limit}",
    BlockerCode.UTILIZATION: "Pods request {value} of its {subject}; the threshold is {limit}",
    BlockerCode.POD_ANNOTATION: "Runs a pod annotated {field}: {value}",
    BlockerCode.BARE_POD: "Runs a pod without a controller",
    BlockerCode.CUSTOM_CONTROLLER: "Runs a pod of custom controller {subject}",
    BlockerCode.MISSING_CONTROLLER: "Runs a pod whose controller {subject} was not found",
    BlockerCode.MINIMUM_REPLICAS: "{subject} has fewer replicas than {field}={limit}",
    BlockerCode.SYSTEM_POD: "Runs a kube-system pod that has no PDB",
    BlockerCode.LOCAL_STORAGE: "Runs a pod with local storage ({value}){origin}",
    BlockerCode.PDB: "PDB {subject} allows no disruption: {value}",
    BlockerCode.SEVERAL_PDBS: "Cannot evict a pod that several PDBs select: {subject}",
    BlockerCode.NO_OTHER_NODE: "Runs a pod that fits on no other node{cause}",
    BlockerCode.SEVERAL_NEW_NODES: "Its pods would need {value} new nodes{cause}",
    BlockerCode.NO_CHEAPER_NODE: "Runs a pod that fits on no other node, nor on a cheaper new one{cause}",
    BlockerCode.SPOT_TO_SPOT: "Spot cannot replace spot, and a pod fits on no other node{cause}",
    BlockerCode.LOW_SAVINGS: "{subject} has the policy Balanced, and the move scores {value}, below {limit}",
}


class ScaleDownBlocker(Struct, frozen=True):
    """One reason why a node stays.

    Attributes:
        code: The rule.
        subject: The object, resource or constraint that it is about.
        field: The annotation, field path or flag behind it.
        value: The current value.
        limit: The bound that applies.
        condition: When it applies. Empty if it lasts until someone changes the cluster.
        pods: The pods involved, as `namespace/name`.
        is_preference: Whether the constraint is a preference that the autoscaler takes as a rule.
        title: A shorter form of `subject` for the message, if there is one.
        lifted_by: The flags that would each lift a threshold, with their values.
    """

    code: BlockerCode
    subject: str = ""
    field: str = ""
    value: str = ""
    limit: str = ""
    condition: str = ""
    pods: tuple[str, ...] = ()
    is_preference: bool = False
    title: str = ""
    lifted_by: tuple[str, ...] = ()

    @property
    def message(self) -> str:
        """The reason in words, without the pods."""
        template = _MESSAGE_TEMPLATES[self.code]
        if self.is_preference and self.code is not BlockerCode.SEVERAL_NEW_NODES:
            template = "Runs a pod whose preference counts as a rule{cause}"
        blocker_text = template.format(
            subject=self.title or self.subject,
            cause=self.subject and f": {self.subject}",
            origin=self.subject and f" that {self.subject} adds",
            field=self.field,
            value=self.value,
            limit=self.limit,
        )
        return f"{blocker_text} ({self.condition})" if self.condition else blocker_text


class Removal(Struct, frozen=True):
    """The result of simulating a node's pods elsewhere. `replacement` is the instance type that would take some."""

    blockers: Sequence[ScaleDownBlocker] = ()
    replacement: str = ""
    assumptions: Sequence[str] = ()


class NodeScaleDown(Struct, frozen=True):
    """What keeps an autoscaler from removing one node, what would replace it, and what could not be checked.

    `needed_after_others` is why a node without blockers stays once the other checked nodes are gone.
    `recorded` is the autoscaler's own reason to keep it. `owners` has the workload of each of its pods.
    `failing_jobs` are the Jobs that would not survive the eviction of those pods.
    """

    node: str
    autoscaler: AutoscalerName
    pool: str
    blockers: Sequence[ScaleDownBlocker]
    assumptions: Sequence[str] = ()
    replacement: str = ""
    allowed_by: str = ""
    needed_after_others: str = ""
    owners: Mapping[str, str] = {}
    recorded: str = ""
    recorded_before_change: bool = False
    failing_jobs: Sequence[str] = ()


def merge_blockers_by_reason(pod_blocker_pairs: Iterable[tuple[Pod, ScaleDownBlocker]]) -> list[ScaleDownBlocker]:
    """Merge the pods that have the same blocker."""
    pod_names_by_blocker = group_pairs((blocker, pod.full_name) for pod, blocker in pod_blocker_pairs)
    return [replace(blocker, pods=tuple(pod_names)) for blocker, pod_names in pod_names_by_blocker.items()]


def pdb_blockers(blocking_pdbs: list[PdbState]) -> Iterator[ScaleDownBlocker]:
    """Yield the blocker for the PDBs, if any, that refuse a pod's eviction."""
    names = " and ".join(pdb.name for pdb in blocking_pdbs)
    if len(blocking_pdbs) > 1:
        yield ScaleDownBlocker(BlockerCode.SEVERAL_PDBS, names)
    elif blocking_pdbs:
        yield ScaleDownBlocker(BlockerCode.PDB, names, "status.disruptionsAllowed", blocking_pdbs[0].blocking_reason())
