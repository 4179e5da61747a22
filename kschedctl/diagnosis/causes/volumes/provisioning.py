"""Detect why a pod's volume is not provisioned.

The provisioner may have reported a failure in an Event. Or the CSI driver may publish too little capacity.

Each class words one cause. Each public function returns its cause for a pending pod, or None if it does not apply.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name
from kschedctl.control_plane.scheduler.volumes.provisioning import volume_limit
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.diagnosis.causes.base import BlockCause, ComparisonCause, Remark, named
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.naming import kubectl_command
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, patch_candidate
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.selectors import lenient_selector
from kschedctl.objects.storage import CsiStorageCapacity, PersistentVolumeClaim, StorageClass
from kschedctl.objects.text.units import format_resource_amount

_MISSING_CLASS: Final = re.compile(r'storageclass\.storage\.k8s\.io "[^"]*" not found')


class ProvisioningFailed(BlockCause, frozen=True, kw_only=True):
    """A provisioner has recorded that it cannot create the volume of a PVC."""

    code: str = "Provisioning"
    names_fault: bool = True
    rules_out: frozenset[str] = frozenset({FixKind.STORAGE_CLASS, FixKind.NEW_VOLUME, FixKind.NEW_CLASS})
    claim: str
    message: str

    def text(self) -> str:
        """See `BlockCause.text`."""
        return f"the volume of PVC {self.claim} cannot be provisioned"

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        if self.message:
            yield Remark("Recorded", f"its ProvisioningFailed Event says: {self.message}")

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return "a volume cannot be provisioned"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return f"Correct the StorageClass or provisioner of PVC {self.claim}, as its Events describe"

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        return [kubectl_command("describe", "pvc", self.claim, namespace=self.owner.namespace)] if self.owner else []


def failed_provisioning(facts: PodFacts) -> ProvisioningFailed | None:
    """Return the cause if a PVC of the pod has a ProvisioningFailed Event.

    The PV controller also records that Event if no static PV matches or the StorageClass is missing. The objects show
    those faults more precisely, and also whether they still exist.
    """
    record = next((record for record in facts.records if record.reason == "ProvisioningFailed"), None)
    if record is None or facts.symptom.code == "StaticBinding" or _MISSING_CLASS.search(record.message):
        return None
    return ProvisioningFailed(owner=named(record.subject), claim=record.subject.name, message=record.message)


class ClaimTooLarge(ComparisonCause, frozen=True, kw_only=True):
    """A PVC requests more than `size`, the largest volume that its driver offers on the pod's nodes.

    `is_live` is set if the cluster has the PVC already, so that it cannot simply be edited.
    """

    code: str = CauseCode.STORAGE_CAPACITY
    field: str = "spec.resources.requests.storage"
    claim: PersistentVolumeClaim
    size: str
    is_live: bool = False

    def text(self) -> str:
        """See `BlockCause.text`."""
        request = self.claim.spec.resources.requests.get("storage")
        return (
            f"PVC {self.claim.name} requests {request}, but StorageClass "
            f"{claim_class_name(self.claim)} has at most {self.size} of capacity on its nodes"
        )

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return "there is not enough storage capacity for a PVC on the usable nodes"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        return f"{self._more_capacity}, or recreate the PVC with at most {self.size}"

    @property
    def _more_capacity(self) -> str:
        return f"Add storage capacity for StorageClass {claim_class_name(self.claim)}"

    def proposals(self, workload: WorkloadKey) -> Sequence[Proposal]:
        """See `BlockCause.proposals`."""
        operation = add_op(self.size, *self.field.split("."))
        smaller_claim = Proposal(
            f"Request {self.size} in PVC {self.claim.name}, if its data fits in that",
            patches=[ProposedPatch.of(workload_key(self.claim), operation)],
            names_object=True,
            other_advice=self._more_capacity,
            is_workaround=True,
            is_test_only=self.is_live,
        )
        return [smaller_claim]

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        return [kubectl_command("get", "csistoragecapacities", "-A")]


class NoCapacityPublished(ComparisonCause, frozen=True, kw_only=True):
    """A driver publishes no capacity for the eligible nodes, or zero. The scheduler takes both for a full disk.

    Attributes:
        claim: The name of the PVC.
        storage_class: The class of the PVC.
        is_zero: Whether a CSIStorageCapacity covers the pod's nodes, but offers nothing.
        publishes_any: Whether the class has a CSIStorageCapacity anywhere in the cluster.
    """

    code: str = CauseCode.STORAGE_CAPACITY
    field: str = "spec.storageCapacity"
    claim: str
    storage_class: StorageClass
    is_zero: bool
    publishes_any: bool

    def text(self) -> str:
        """See `BlockCause.text`."""
        amount = "only zero capacity" if self.is_zero else "no CSIStorageCapacity"
        return (
            f"CSIDriver {self.storage_class.provisioner} publishes {amount} for "
            f"StorageClass {self.storage_class.name}{' on its nodes' if self.publishes_any else ''}"
        )

    def details(self) -> Iterator[Remark]:
        """See `BlockCause.details`."""
        yield Remark("CapacityTracking", f"the driver has storageCapacity: true, so PVC {self.claim} fits at no size")

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        driver = self.storage_class.provisioner
        if self.is_zero:
            return (
                f"Free or add storage for StorageClass {self.storage_class.name}. If its disks are not full, check "
                "the driver's storage configuration"
            )
        if self.publishes_any:
            return f"Check that {driver} runs and has storage on those nodes, or let the pod use nodes where it does"
        return (
            f"Check the logs and the --enable-capacity flag of the provisioner of {driver}. If the cluster does have "
            "CSIStorageCapacity objects, add them to the input"
        )

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        return [kubectl_command("get", "csistoragecapacities", "-A")]

    def candidates(self) -> Iterator[CandidateStep]:
        """See `BlockCause.candidates`."""
        if self.owner and not self.publishes_any:
            text = f"Set storageCapacity: false in CSIDriver {self.owner.name}, unless it is meant to publish capacity"
            consequence = "The scheduler then ignores the driver's capacity."
            yield patch_candidate(
                FixKind.SETTING, text, self.owner, add_op(False, "spec", "storageCapacity"), consequence
            )


def storage_capacity(facts: PodFacts) -> BlockCause | None:
    """Return the cause if all of the pod's nodes lack storage capacity for a PVC.

    The result is `ClaimTooLarge` if a smaller PVC would fit, and otherwise `NoCapacityPublished`.
    """
    objects = facts.session.cluster.objects
    cause = facts.main.cause
    if cause.code != CauseCode.STORAGE_CAPACITY or not facts.has_one_obstacle:
        return None
    if any(limit.cause.code == CauseCode.VOLUME_TOPOLOGY for limit in facts.narrowing.limits):
        return None  # A volume's topology also narrows the nodes, so capacity alone would be half the explanation.
    nodes = facts.nodes
    claim = objects.find(PersistentVolumeClaim, cause.name, cause.namespace)
    if claim is None or (storage_class := objects.find(StorageClass, claim_class_name(claim))) is None:
        return None
    published = [
        capacity
        for capacity in objects.all(CsiStorageCapacity).values()
        if capacity.storage_class_name == storage_class.name
    ]
    largest_first = sorted(published, key=lambda capacity: -(volume_limit(capacity) or 0))
    all_node_labels = {label for node in nodes for label in node.metadata.labels.items()}
    largest = next(
        (capacity for capacity in largest_first if _applies_to_any_node(capacity, nodes, all_node_labels)), None
    )
    if largest is not None and (limit := volume_limit(largest)):
        size = format_resource_amount("storage", limit)
        is_live = facts.loaded.find(PersistentVolumeClaim, claim.name, claim.namespace) is not None
        return ClaimTooLarge(owner=named(claim), claim=claim, size=size, is_live=is_live)
    return NoCapacityPublished(
        owner=NamedObject(kind="CSIDriver", name=storage_class.provisioner),
        names_fault=not published,
        claim=claim.name,
        storage_class=storage_class,
        is_zero=largest is not None,
        publishes_any=bool(published),
    )


def _applies_to_any_node(
    capacity: CsiStorageCapacity, nodes: Sequence[Node], all_node_labels: set[tuple[str, str]]
) -> bool:
    """Return whether the nodeTopology of a CSIStorageCapacity selects any of the nodes.

    `all_node_labels` is the union of the nodes' labels. It rules out most capacities without a loop over the nodes.
    """
    if capacity.node_topology is None or not all_node_labels.issuperset(capacity.node_topology.match_labels.items()):
        return False
    selector = lenient_selector(capacity.node_topology)
    return any(selector.matches(node.metadata.labels) for node in nodes)
