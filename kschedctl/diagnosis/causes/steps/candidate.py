"""A candidate: an untested proposal for getting one pod scheduled.

For a pod that a taint keeps off a node, one candidate is "Tolerate gpu=true:NoSchedule". Its edit patches the pod
itself, so testing it takes one scheduling cycle and no rollout. A candidate also has the hints with which the search
ranks, combines and deduplicates proposals.

A user must patch the pod's Deployment instead. So `advice` turns a candidate that works into a `ChangeStep`,
which has changes to the real objects, and neither edits nor hints.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.causes.steps.description import StepDescription
from kschedctl.diagnosis.causes.steps.edits import Edit, ObjectPatch, PodPatch, Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.patches.json_patch import Operation
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import lower_first
from kschedctl.whatif.changes.changes import AddNode, Change


class CandidateStep(StepDescription, frozen=True):
    """One proposed edit of a pod or of the objects around it.

    Attributes:
        edits: What the test for one pod does to the cluster. The step's changes are normally derived from the edits.
        explicit_changes: The step's changes, if they cannot be derived. For example, a scale-down is tested by
            evicting pods, but the user makes it by lowering `replicas`.
        cost_factor: A multiplier for the cost of the kind, such as the number of labels to add.
        dedup_key: Candidates of one kind with the same key are variants of one idea, and only the cheapest that works
            is reported. An empty key stands for the text.
        node_row: The row of the only node that the candidate can help, if there is just one.
        fits_on: The node on which the pod then fits, if the cause that proposes the candidate knows it.
        with_node_count: Returns the same candidate for another number of nodes, in case one is not enough.
        with_pod_count: Returns the same cut of a request, deep enough for that many pods to fit, or None.
        kept_share: The fraction of a request that is left after a cut.
        last_resort: What makes a disruptive candidate acceptable, so that a deeper cut gets the same condition.
    """

    # These two fields are repeated so that they can be passed by position.
    kind: FixKind
    text: str = ""
    edits: tuple[Edit, ...] = ()
    explicit_changes: tuple[Change, ...] = ()
    cost_factor: float = 1.0
    dedup_key: str = ""
    node_row: int | None = None
    fits_on: str = ""
    with_node_count: Callable[[int], CandidateStep] | None = None
    with_pod_count: Callable[[int], CandidateStep | None] | None = None
    kept_share: float = 1.0
    last_resort: LastResort | None = None

    @property
    def patches_pod(self) -> bool:
        """Whether the candidate edits the pod itself, and not only other objects."""
        return any(isinstance(edit, PodPatch) for edit in self.edits)


CandidateSteps = tuple[CandidateStep, ...]
"""Candidates that are tested together, such as a toleration and a smaller request for a tainted, nearly full node."""


class LastResort(Struct, frozen=True):
    """Some `kinds` of fix to try if no other passes, and the `condition` on which they are right, if there is one.

    Only the user can check such a condition, for example that "the pod can do with less". A cut that leaves less than
    `min_kept_share` of a request is not plausible even then.
    """

    kinds: tuple[FixKind, ...]
    condition: str = ""
    min_kept_share: float = 0.0

    def accepts(self, steps: CandidateSteps) -> bool:
        """Return whether no step cuts a request too deeply."""
        return all(step.kept_share >= self.min_kept_share for step in steps)

    def with_condition(self, steps: CandidateSteps) -> CandidateSteps:
        """Return candidates worded as "If CONDITION, ...". They count as a trade-off, so reports may show them."""
        if not self.condition:
            return steps
        first, *others = (replace(step, risk=Risk.TRADE_OFF, last_resort=self) for step in steps)
        first = replace(first, text=f"If {self.condition}, {lower_first(first.text)}", is_last_resort=True)
        return first, *others


def patch_candidate(
    kind: FixKind, text: str, target: NamedObject, operation: Operation, consequence: str = ""
) -> CandidateStep:
    """Return the candidate that sets or removes one field of the object `target`."""
    edit = ObjectPatch(Reference(target.kind, target.namespace or "", target.name), (operation,))
    return CandidateStep(kind, text, (edit,), consequence=consequence)


def edits_of(steps: Iterable[CandidateStep]) -> list[Edit]:
    """Return the edits of some candidates, in order."""
    return [edit for step in steps for edit in step.edits]


def node_additions(steps: Iterable[CandidateStep]) -> list[AddNode]:
    """Return the new nodes of some candidates. They need no edits, since the test makes these very changes."""
    return [change for step in steps for change in step.explicit_changes if isinstance(change, AddNode)]


def pod_patches(steps: Iterable[CandidateStep]) -> list[list[Operation]]:
    """Return each JSON Patch that some candidates apply to the pod itself, in order."""
    return [list(edit.operations) for edit in edits_of(steps) if isinstance(edit, PodPatch)]


def as_proposals(steps: Iterable[CandidateStep], workload: WorkloadKey) -> list[Proposal]:
    """Return the candidates that only patch objects, as the tests of a hint that asks for the same changes.

    They do not become fixes that way. Only the search for fixes weighs a candidate's risks.
    """
    from kschedctl.whatif.template_proposals import in_template  # Few causes have such a hint.

    proposals = []
    for step in steps:
        patches = []
        for edit in step.edits:
            if isinstance(edit, ObjectPatch):
                target = edit.target
                patches.append(ProposedPatch.of((target.kind, target.namespace, target.name), *edit.operations))
            elif isinstance(edit, PodPatch) and (operations := in_template(workload, edit.operations)):
                patches.append(ProposedPatch.of(workload, *operations))
        if patches and len(patches) == len(step.edits):
            proposals.append(Proposal(step.text, patches=patches, is_test_only=True))
    return proposals


def idea_key(steps: Iterable[CandidateStep]) -> object:
    """Return a key that is equal for variants of one idea, such as "Uncordon n1" and "Uncordon n2"."""
    key: list[tuple[FixKind, str]] = []
    for step in steps:
        if key and step.kind is FixKind.ROLLOUT:
            continue  # Another strategy only lets the earlier steps roll out.
        is_for_one_node = step.node_row is not None
        topic = "" if is_for_one_node else (step.dedup_key or step.text)
        key.append((step.kind, topic))
    return tuple(key)


def includes_steps(steps: CandidateSteps, required_steps: CandidateSteps) -> bool:
    """Return whether `steps` do at least all that `required_steps` do."""
    return all(any(_step_implies(step, required) for step in steps) for required in required_steps)


def _step_implies(step: CandidateStep, other_step: CandidateStep) -> bool:
    """Return whether `step` equals `other_step` or goes further, as a deeper cut of the same request does."""
    is_same_topic = step.kind is other_step.kind and step.dedup_key == other_step.dedup_key
    if is_same_topic and step.kind in (FixKind.REQUEST, FixKind.NODE_REPAIR):
        return step.cost_factor >= other_step.cost_factor
    return step.text == other_step.text
