"""A fix as public changes. Its trial, its commands and its saved form all come from them."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.advice.change_commands import Definitions
from kschedctl.causes.steps.edits import FixStep, ObjectPatch, Reference
from kschedctl.causes.steps.kinds import Proof, Risk, Trait, has_trait
from kschedctl.causes.suspect import SuspectField
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import JsonPatch, reference_key
from kschedctl.workloads import WorkloadKey


class ChangeStep(Struct, frozen=True):
    """Changes that are made for one reason.

    Attributes:
        kind: A key of `FIX_KINDS`.
        text: The step as an instruction. Empty if it only adds nodes.
        changes: All that it does.
        subject: What it changes, if that is one object.
        risk: Its risk, if that differs from its kind's.
        consequence: What to expect, if that differs from its kind's.
        workloads: Those that it changes, which must get their pods for it to be worth its trade-off.
        places: The workloads in which to make it, if `text` does not say so.
        scaled: The workload that gets more replicas, if any.
        manual: The changes that need a person, such as a repair or a value that only the user knows.
        evidence: What shows that the settings which it changes are at fault.
    """

    kind: str
    text: str = ""
    changes: tuple[Change, ...] = ()
    subject: str = ""
    risk: Risk | None = None
    consequence: str = ""
    workloads: frozenset[WorkloadKey] = frozenset()
    places: tuple[str, ...] = ()
    scaled: WorkloadKey | None = None
    manual: tuple[Change, ...] = ()
    evidence: tuple[SuspectField, ...] = ()

    def replaces(self, earlier: ChangeStep) -> bool:
        """Return whether it raises a limit again, so that the earlier step has no effect left."""
        return self.kind in ("quota", "pool-limit") and (self.kind, self.subject) == (earlier.kind, earlier.subject)

    def commands(self, definitions: Definitions) -> list[list[str]]:
        """Return the commands of each change."""
        return [
            [] if change in self.manual else definitions.commands(change, self.changes[index + 1 :])
            for index, change in enumerate(self.changes)
        ]

    def as_candidate(self) -> FixStep:
        """Return the step as a part of a fix for one workload."""
        patches = (change for change in self.changes if isinstance(change, JsonPatch))
        edits = tuple(
            ObjectPatch(Reference(*reference_key(each.reference)), tuple(each.operations)) for each in patches
        )
        return FixStep(
            self.kind,
            self.text,
            edits,
            changes=self.changes,
            note=self.consequence,
            risk=self.risk,
            evidence=self.evidence,
        )


Steps = tuple[ChangeStep, ...]


class Fix(Struct, frozen=True):
    """Steps that were verified together.

    Attributes:
        steps: The steps.
        is_complete: Whether the question passes with them.
        remaining: The workloads that still lack pods.
        depends_on_order: Whether it passes in some orders of events only.
        helps: The workloads that are blocked without it, and not with it.
        is_for_one_pod: Whether only one pod was scheduled with it, instead of asking the question again.
    """

    steps: Steps
    is_complete: bool
    remaining: frozenset[WorkloadKey] = frozenset()
    depends_on_order: bool = False
    helps: frozenset[WorkloadKey] = frozenset()
    is_for_one_pod: bool = False

    @property
    def changes(self) -> list[Change]:
        """The changes of all steps, in order."""
        return [change for step in self.steps for change in step.changes]

    @property
    def proof(self) -> Proof:
        """How far it is verified."""
        if not self.is_complete:
            return "one-pod" if self.is_for_one_pod else "partial"
        if any(has_trait(step.kind, Trait.ASSUMED) for step in self.steps):
            return "assumed"
        return "some-orders" if self.depends_on_order else "passes"
