"""One step of a fix. Its trial, its commands and its saved form all come from its changes."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes.steps.edits import Edit, ObjectPatch, PodPatch, Reference
from kschedctl.causes.steps.kinds import FixKind, Harm, Risk, StepLoss, Trait
from kschedctl.objects.json_patch import Operation
from kschedctl.objects.phrases import as_sentence, lower_first
from kschedctl.objects.report_object import NamedObject
from kschedctl.workloads.workload import WorkloadKey

if TYPE_CHECKING:
    from kschedctl.causes.suspect import SuspectField
    from kschedctl.whatif.changes.changes import Change


class ChangeStep(Struct, frozen=True):
    """Changes that are made for one reason.

    Attributes:
        kind: What sort of step it is.
        text: An instruction, such as `Uncordon n6`. Empty if it only adds nodes.
        edits: What it does to one pod and the objects around it. Without `changes`, those are derived from these.
        changes: All that it does, as `--changes` would.
        risk: Its risk, if that differs from its kind's.
        consequence: What to expect, if that differs from its kind's.
        loss: The data or service that it gives up, unless `text` says so. Reports state it first.
        harms: What its trial shows that it costs.
        is_assumed: Whether its trial takes something for granted that the input puts in doubt.
        is_last_resort: Whether it is offered only because nothing safer passes.
        evidence: What shows that the settings which it changes are at fault.
        subject: What it changes, if that is one object.
        workloads: Those that it changes, which must get their pods for it to be worth its trade-off.
        places: The workloads in which to make it, if `text` does not say so.
        change_in: The owner, Helm release or GitOps source that would undo a direct change.
        scaled: The workload that gets more replicas, if any.
        is_manual: Whether only the user knows a value, so that there is no command.
        manual: The single changes that have no command.
        parts: The steps for one pod that it makes in that pod's workload.
        cost_factor: A multiplier for its cost.
        dedup_key: Only the cheapest fix of each topic is reported. Defaults to the text.
        node_row: The only node that it can help, if there is just one.
        fits_on: Where the pod then fits, if its cause has tried that.
        with_node_count: Returns the same step for another number of nodes.
    """

    kind: FixKind
    text: str = ""
    edits: tuple[Edit, ...] = ()
    changes: tuple[Change, ...] = ()
    risk: Risk | None = None
    consequence: str = ""
    loss: StepLoss | None = None
    harms: frozenset[Harm] = frozenset()
    is_assumed: bool = False
    is_last_resort: bool = False
    evidence: tuple[SuspectField, ...] = ()
    subject: str = ""
    workloads: frozenset[WorkloadKey] = frozenset()
    places: tuple[str, ...] = ()
    change_in: str = ""
    scaled: WorkloadKey | None = None
    is_manual: bool = False
    manual: tuple[Change, ...] = ()
    parts: tuple[ChangeStep, ...] = ()
    cost_factor: float = 1.0
    dedup_key: str = ""
    node_row: int | None = None
    fits_on: str = ""
    with_node_count: Callable[[int], ChangeStep] | None = None

    @property
    def effect(self) -> str:
        """What to expect from it, in whole sentences."""
        return as_sentence(self.consequence or self.kind.consequence)

    @property
    def needs_person(self) -> bool:
        """Whether no command can make it."""
        return self.is_manual or Trait.MANUAL in self.kind.traits

    def replaces(self, earlier: ChangeStep) -> bool:
        """Return whether it raises a limit again, so that the earlier step has no effect left."""
        is_limit = self.kind in (FixKind.QUOTA, FixKind.POOL_LIMIT)
        return is_limit and (self.kind, self.subject) == (earlier.kind, earlier.subject)


Steps = tuple[ChangeStep, ...]


class LastResort(Struct, frozen=True):
    """Disruptive `kinds` of fix that are right on a `condition` which only the user can check."""

    kinds: tuple[FixKind, ...]
    condition: str

    def offered(self, step: ChangeStep) -> ChangeStep:
        """Return a step with the condition in its instruction."""
        text = f"If {self.condition}, {lower_first(step.text)}"
        return replace(step, text=text, risk=Risk.TRADE_OFF, is_last_resort=True)


def patch_step(
    kind: FixKind, text: str, target: NamedObject, operation: Operation, consequence: str = ""
) -> ChangeStep:
    """Return the step that sets or removes one field."""
    edit = ObjectPatch(Reference(target.kind, target.namespace or "", target.name), (operation,))
    return ChangeStep(kind, text, (edit,), consequence=consequence)


def changes_of(steps: Iterable[ChangeStep]) -> list[Change]:
    """Return the changes of some steps, in order."""
    return [change for step in steps for change in step.changes]


def highest_risk(steps: Iterable[ChangeStep]) -> Risk:
    """Return the highest risk among some steps. One that does harm is never safe."""
    return max(max(step.risk or step.kind.risk, Risk.TRADE_OFF if step.harms else Risk.SAFE) for step in steps)


def pod_patches(steps: Steps) -> list[list[Operation]]:
    """Return the patches of the pod itself, in order."""
    return [list(edit.operations) for step in steps for edit in step.edits if isinstance(edit, PodPatch)]
