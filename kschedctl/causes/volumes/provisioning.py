"""Volumes that do not get provisioned: a recorded failure, a lack of capacity, or the order of a release."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.causes.base import BlockCause, ComparisonCause, FixOrder, Remark, named
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.naming import kubectl_command
from kschedctl.causes.steps.candidate import CandidateStep, patch_candidate
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.json_patch import add_op
from kschedctl.objects.node import Node
from kschedctl.objects.report_object import NamedObject
from kschedctl.objects.selectors import lenient_selector
from kschedctl.objects.storage import CsiStorageCapacity, PersistentVolumeClaim, StorageClass
from kschedctl.objects.units import format_resource_amount
from kschedctl.products.deploy_tools import Phase
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.scheduler.volumes.claims import claim_class_name
from kschedctl.scheduler.volumes.provisioning import volume_limit
from kschedctl.workloads.release import ReleaseStep


class ProvisioningFailed(BlockCause, frozen=True, kw_only=True):
    """A provisioner has recorded that it cannot create the volume of a PVC."""

    code: str = "Provisioning"
    is_decisive: bool = True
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
    """Detect a recorded failure. The PV controller also records one whenever no static PV matches."""
    record = next((record for record in facts.records if record.reason == "ProvisioningFailed"), None)
    if record is None or facts.symptom.code == "StaticBinding":
        return None
    return ProvisioningFailed(owner=named(record.subject), claim=record.subject.name, message=record.message)


class ReleaseOrder(BlockCause, frozen=True, kw_only=True):
    """The release creates a PVC in a `step` that waits for the pod that needs it."""

    code: str = "ReleaseOrder"
    field: str = "metadata.annotations"
    is_decisive: bool = True
    fix_order: FixOrder = FixOrder.CANDIDATES_THEN_HINT
    name: str
    step: ReleaseStep

    def text(self) -> str:
        """See `BlockCause.text`."""
        tool = self.step.tool
        when = f"only after this {tool.name} hook has finished"
        if not tool.hooks:
            when = f"in a {tool.name} Kustomization that waits for this pod"
        elif tool.has_waves:
            when = f"only after this pod, in {tool.name} sync wave {self.step.wave}"
        return f"it needs {self.name}, which is created {when}"

    def summary(self) -> str:
        """See `BlockCause.summary`."""
        return "the release creates a PVC only after the pod that needs it"

    def hint(self) -> str:
        """See `BlockCause.hint`."""
        tool = self.step.tool
        if not tool.hooks:
            return f"Move {self.name} to this pod's Kustomization, or to one that it depends on"
        if tool.has_waves:
            return f"Give {self.name} this pod's hook phase, and the same or a lower {tool.weights[0]}"
        hint = (
            f"Make {self.name} an earlier hook, with the same {next(iter(tool.hooks))} and a lower {tool.weights[0]}"
        )
        return hint + ", or run the hook after the install" * (self.step.phase is Phase.MAIN)


def release_order(facts: PodFacts) -> ReleaseOrder | None:
    """Detect a PVC that is applied too late."""
    if all(reason.cause.code != CauseCode.PVC_UNUSABLE for reason in facts.reasons):
        return None
    needed = {(reason.cause.kind, reason.cause.namespace, reason.cause.name) for reason in facts.reasons}
    for step in facts.later_steps:
        for obj in (obj for obj in step.objects if (type(obj).__name__, obj.namespace, obj.name) in needed):
            return ReleaseOrder(owner=named(obj), name=f"PVC {obj.name}", step=step)
    return None


class ClaimTooLarge(ComparisonCause, frozen=True, kw_only=True):
    """A PVC requests more than its driver publishes for any eligible node."""

    code: str = CauseCode.STORAGE_CAPACITY
    field: str = "spec.resources.requests.storage"
    claim: PersistentVolumeClaim
    size: str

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
        name = claim_class_name(self.claim)
        return f"Add storage capacity for StorageClass {name}, or recreate the PVC with at most {self.size}"

    def hint_commands(self) -> list[str]:
        """See `BlockCause.hint_commands`."""
        return [kubectl_command("get", "csistoragecapacities", "-A")]


class NoCapacityPublished(ComparisonCause, frozen=True, kw_only=True):
    """A driver publishes no capacity for the eligible nodes, or zero. The scheduler takes both for a full disk."""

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
            f"StorageClass {self.storage_class.name}{' on its nodes' * self.publishes_any}"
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
            price = "The scheduler then ignores the driver's capacity."
            yield patch_candidate(FixKind.SETTING, text, self.owner, add_op(False, "spec", "storageCapacity"), price)


def storage_capacity(facts: PodFacts) -> BlockCause | None:
    """Compare a PVC with what its driver publishes for the eligible nodes."""
    objects = facts.session.cluster.objects
    cause = facts.main.cause
    if cause.code != CauseCode.STORAGE_CAPACITY or not facts.has_one_obstacle:
        return None
    if any(limit.cause.code == CauseCode.VOLUME_TOPOLOGY for limit in facts.narrowing.limits):
        return None  # the volume's topology has a say too, which only the comparison of both sides shows
    nodes = facts.nodes
    claim = objects.find(PersistentVolumeClaim, cause.name, cause.namespace)
    if claim is None or (storage_class := objects.find(StorageClass, claim_class_name(claim))) is None:
        return None
    published = [
        capacity
        for capacity in objects.all(CsiStorageCapacity).values()
        if capacity.storage_class_name == storage_class.name
    ]
    by_size = sorted(published, key=lambda capacity: -(volume_limit(capacity) or 0))
    labels = {label for node in nodes for label in node.metadata.labels.items()}
    largest = next((capacity for capacity in by_size if _covers(capacity, nodes, labels)), None)
    if largest is not None and (limit := volume_limit(largest)):
        return ClaimTooLarge(owner=named(claim), claim=claim, size=format_resource_amount("storage", limit))
    return NoCapacityPublished(
        owner=NamedObject(kind="CSIDriver", name=storage_class.provisioner),
        is_decisive=not published,
        claim=claim.name,
        storage_class=storage_class,
        is_zero=largest is not None,
        publishes_any=bool(published),
    )


def _covers(capacity: CsiStorageCapacity, nodes: Sequence[Node], labels: set[tuple[str, str]]) -> bool:
    if capacity.node_topology is None or not labels.issuperset(capacity.node_topology.match_labels.items()):
        return False
    selector = lenient_selector(capacity.node_topology)
    return any(selector.matches(node.metadata.labels) for node in nodes)
