"""A fix: its steps, and how far simulations have verified them.

The user's command is called the question. Suppose that a drain leaves the pods of web and api pending. A fix that
schedules both has the reach `QUESTION`, and reports give it the proof `passes`. A fix that was sought for web and
helps only web has the reach `CAUSE`, and the proof `partial`. Only `search.proof` sets a reach, so that no report can
claim more than was simulated.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, IntEnum, auto
from typing import TYPE_CHECKING, Final

from msgspec import Struct

from kschedctl.diagnosis.causes.steps.candidate import pod_patches
from kschedctl.diagnosis.causes.steps.candidate_fix import Verification, joined_instructions
from kschedctl.diagnosis.causes.steps.description import highest_risk
from kschedctl.diagnosis.causes.steps.fix_keys import FixKey, fix_key
from kschedctl.diagnosis.causes.steps.kinds import Drawback, FixKind, FixScope, Harm, Proof, Risk, Trait
from kschedctl.diagnosis.causes.steps.step import Steps, changes_of
from kschedctl.objects.reporting.loss import LossKind
from kschedctl.whatif.trial_record import TrialRecord

if TYPE_CHECKING:
    from kschedctl.diagnosis.advice.definitions import Definitions
    from kschedctl.diagnosis.advice.patch_target import PatchTarget
    from kschedctl.diagnosis.causes.steps.candidate import CandidateSteps
    from kschedctl.objects.reporting.proposal import Proposal
    from kschedctl.whatif.changes.changes import Change

_HARM_BY_LOSS: Final = {
    LossKind.SANDBOX: Harm.POLICY,
    LossKind.POD: Harm.INTERRUPTION,
    LossKind.JOB_PROGRESS: Harm.INTERRUPTION,
    LossKind.OUTAGE: Harm.INTERRUPTION,
}
"""The other kinds of loss are about data."""


class FixReach(IntEnum):
    """How much is known to pass with a fix, from least to most."""

    FAILED = 0
    """The test has failed. Reports say why, and do not list the fix."""
    UNTESTED = 1
    """The budget has not allowed asking the question with the fix."""
    ONE_POD = 2
    """One pod gets a node. The question was not asked again."""
    PARTIAL = 3
    """The fix helps, but some of the pods that it was sought for stay blocked."""
    CAUSE = 4
    """The failure that the fix was sought for is gone, but the whole question is not known to pass."""
    QUESTION = 5
    """The user's command passes."""


class Bearing(Enum):
    """What a fix does about the cause. Only `search.blame` decides that."""

    REPAIR = auto()
    """It changes a setting that is in the way."""
    ROOM = auto()
    """It finds room, and no setting is to blame."""
    STOPGAP = auto()
    """It leaves the blamed settings as they are."""


class Fix(Struct, frozen=True):
    """Steps that the user must make together, with what simulations have shown about them.

    Attributes:
        steps: The steps, in the order in which to make them.
        cost: The relative effort, which ranks fixes with the same drawbacks.
        verification: Where the pod goes, in a fix for one workload.
        drawbacks: What counts against it. A later test that lowers its proof leaves them as they are.
        trial_risk: The risk that simulations have shown, such as an evicted pod that stays pending.
        bearing: Whether it repairs the cause.
        reach: How much passes with the fix.
        depends_on_order: Whether the fix works only in some orders of events.
        doubt: Why the answer with the fix is uncertain, if it depends on what is under way in the cluster.
        record: The causes that it clears, and those that remain.
        scope: What the fix was sought for.
        scenario: The only scenario of a gate in which the fix was tested.
        definitions: Where the changed objects are defined. The search sets this before it returns a fix.
        target: The objects that define the pod, in a fix for one workload.
        candidates: The candidates that a fix for one workload came from.
        combined_fixes: The fixes for single failures that this fix combines. Each has its own `definitions`.
    """

    steps: Steps
    cost: float = 0
    verification: Verification = Verification("", ())
    drawbacks: Sequence[Drawback] = ()
    trial_risk: Risk = Risk.SAFE
    bearing: Bearing = Bearing.ROOM
    reach: FixReach = FixReach.ONE_POD
    depends_on_order: bool = False
    doubt: str = ""
    record: TrialRecord = TrialRecord()
    scope: FixScope = "question"
    scenario: str | None = None
    definitions: Definitions | None = None
    target: PatchTarget | None = None
    candidates: CandidateSteps = ()
    combined_fixes: tuple[Fix, ...] = ()

    @property
    def text(self) -> str:
        """The steps as one instruction."""
        return joined_instructions([step.text for step in self.steps])

    @property
    def kinds(self) -> list[FixKind]:
        """The kinds of its steps, in order."""
        return [instruction.kind for step in self.steps for instruction in step.instructions]

    @property
    def changes(self) -> list[Change]:
        """All changes, as `--changes` takes them."""
        if self.combined_fixes:
            return [change for fix in self.combined_fixes for change in fix.changes]
        changes = changes_of(self.steps)
        return list(map(self.definitions.as_sent, changes)) if self.definitions else changes

    @property
    def key(self) -> FixKey:
        """What identifies the fix, and its report too."""
        from kschedctl.whatif.changes.change_entries import change_entry  # a question that passes has no fix

        return fix_key(map(change_entry, self._saved_changes), self.text)

    @property
    def _saved_changes(self) -> list[Change]:
        """The changes as a report has them, with separate patches for a manifest and its live object."""
        if self.definitions is None:
            return [change for fix in self.combined_fixes for change in fix._saved_changes] or self.changes
        return [part for change in self.changes for part in self.definitions.as_separate_patches(change)]

    @property
    def lacks_patch(self) -> bool:
        """Whether it edits a setting that the pod has and its template lacks, so that it is only an instruction."""
        return bool(pod_patches(self.candidates)) and not self.changes

    @property
    def proposal(self) -> Proposal | None:
        """The advice of a finding or a cause, if the fix consists of that alone."""
        return None if len(self.steps) > 1 else self.steps[0].proposal

    @property
    def is_workaround(self) -> bool:
        """Whether it belongs after all other fixes and advice."""
        return FixKind.WORKAROUND in self.kinds

    @property
    def risk(self) -> Risk:
        """The highest risk that a step declares or a simulation has shown."""
        return max(highest_risk(self.steps), self.trial_risk)

    @property
    def harms(self) -> list[Harm]:
        """The distinct side effects that simulations of the steps have shown."""
        harms = {harm for step in self.steps for harm in step.harms}
        return sorted(
            harms.union(_HARM_BY_LOSS.get(loss.kind, Harm.DATA) for step in self.steps for loss in step.losses)
        )

    @property
    def is_complete(self) -> bool:
        """Whether the user's command passes with the fix."""
        return self.reach is FixReach.QUESTION

    @property
    def removes_cause(self) -> bool:
        """Whether the fix ends the failure that it was sought for, even if other failures remain."""
        return self.reach >= FixReach.CAUSE

    @property
    def may_be_refused(self) -> bool:
        """Whether admission may refuse a change, for example through a policy that cannot be evaluated offline."""
        if self.definitions is None:
            return any(fix.may_be_refused for fix in self.combined_fixes)
        return self.definitions.may_refuse(changes_of(self.steps))

    @property
    def proof(self) -> Proof:
        """The word with which reports say how far the fix is verified. The weakest word that applies wins."""
        if self.reach is FixReach.UNTESTED:
            return "untested"
        if self.reach is FixReach.ONE_POD:
            return "one-pod"
        if not self.is_complete:
            return "partial"
        rests_on_assumption = (
            any(step.is_assumed for step in self.steps)
            or self.may_be_refused
            or any(Trait.ASSUMED in kind.traits for kind in self.kinds)
        )
        if rests_on_assumption or self.doubt:
            return "assumed"
        return "some-orders" if self.depends_on_order else "passes"
