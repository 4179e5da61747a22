"""The parts of a diagnostic, as the writers receive them."""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum, auto
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.diagnosis.causes.steps.kinds import Approach
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.reports.answer_summary import UntestedReason
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.table import Table

MAX_SHOWN_STEPS: Final = 3


class ShownEdit(Struct, frozen=True):
    """The lines to remove and to add at a `location`, such as `web.yaml:25`."""

    location: str
    removed: Sequence[str] = ()
    added: Sequence[str] = ()


class StepAction(Struct, frozen=True):
    """One thing to do.

    Attributes:
        instruction: An imperative sentence without its full stop. It starts with any loss of data or service.
        price: Whole sentences on what it costs, and on where the change belongs.
        commands: Shell commands that can be pasted, each on one line. The terminal continues long ones.
        edits: The edits of manifests.
    """

    instruction: str
    price: Sequence[str] = ()
    commands: Sequence[str] = ()
    edits: Sequence[ShownEdit] = ()


class ShownIn(IntEnum):
    """The shortest view that has a step. Each view has all that the shorter ones have."""

    EVERY_VIEW = auto()
    SCREEN = auto()
    PAGE = auto()
    """A comment or an HTML page, which has room for an alternative of several actions."""
    WIDE = auto()


class NextStep(Struct, frozen=True):
    """Actions that are all needed. Only `diagnostic.steps` makes one.

    Attributes:
        actions: The actions, in order.
        proof: How far a simulation confirms them, such as `tested`. Empty if they cannot be simulated.
        limits: Whole sentences on what the test leaves open.
        failed_test: The sentences before it that say how the obvious step has failed its test, if it has.
        is_disruptive: Whether it has a loss, or empties a node.
        is_withheld: Whether only `--suggest` and `-o wide` print its commands and edits.
        approach: Whether it changes a setting, adds capacity or undoes a change. None for advice in words.
        further_options: The options with which to repeat the user's command, if that is the step.
        edited: The objects that it changes, and the workloads whose pods it changes. None for advice in words.
        serves: The keys of the causes that it is for. Empty if it is about the whole question.
        untested_because: Why it has no `proof`, if it is advice in words.
        shown_in: The shortest view that has it.
    """

    actions: Sequence[StepAction]
    proof: str = ""
    limits: Sequence[str] = ()
    failed_test: str = ""
    is_disruptive: bool = False
    is_withheld: bool = False
    approach: Approach | None = None
    further_options: Sequence[str] = ()
    edited: Sequence[NamedObject] | None = None
    serves: Sequence[str] = ()
    untested_because: UntestedReason | None = None
    shown_in: ShownIn = ShownIn.EVERY_VIEW


class Statement(Struct, frozen=True):
    """A cause, a doubt or a note.

    Attributes:
        text: One sentence without its full stop.
        evidence: Whole sentences that support it.
        advice: What its source offers to do about it.
        location: The responsible line in the manifests.
        scope: Whole sentences on what else it affects.
        workload: The first workload that it blocks, for a list that has no room for `text`.
        is_tabulated: Whether the command's own table lists it, so that the default view need not.
        asks_for_edit: Whether the step is to edit `location`, so that its commands only show something.
        step: What to do about it, once `diagnostic.steps` has chosen among its advice and the fixes.
    """

    text: str
    evidence: Sequence[str] = ()
    advice: Advice | None = None
    location: str = ""
    scope: Sequence[str] = ()
    workload: str = ""
    is_tabulated: bool = False
    asks_for_edit: bool = False
    step: NextStep | None = None


class CloserLook(Struct, frozen=True):
    """A command that shows one row of an overview in detail."""

    command: str
    label: str = "For another"


class Diagnostic(Struct, frozen=True):
    """What follows a headline.

    Attributes:
        evidence: Whole sentences that support the headline, the most important first.
        warnings: Whole sentences that the reader must know before acting, such as a loss. Every view shows them all.
        steps: The next step, and then its alternatives.
        acceptance: The sentence that says how to accept the doubts, a loss, or a failure that is not the change's.
        other_causes: The further causes, the worst first.
        doubts: What could change the verdict, apart from what the headline names.
        notes: What cannot change the verdict, but may need action.
        details: Labeled rows for `-o wide`, such as settings and the notes that need no action.
        lists_all_steps: Whether the user has asked for every alternative in full.
        awaits_nodes: Whether the headline says that the failure lasts only until an autoscaler adds nodes.
        leading_index: The position of the headline's workload among the blocked ones, if it names one.
        table: In an overview, the table between the headline and the evidence.
        closer_look: In an overview, what follows the steps.
        warning_commands: The commands that the last of `warnings` asks for.
    """

    evidence: Sequence[str] = ()
    warnings: Sequence[str] = ()
    steps: Sequence[NextStep] = ()
    acceptance: str = ""
    other_causes: Sequence[Statement] = ()
    doubts: Sequence[Statement] = ()
    notes: Sequence[Statement] = ()
    details: Sequence[tuple[str, str]] = ()
    lists_all_steps: bool = False
    awaits_nodes: bool = False
    leading_index: int | None = None
    table: Table | None = None
    closer_look: CloserLook | None = None
    warning_commands: Sequence[str] = ()

    @property
    def unlisted_causes(self) -> list[Statement]:
        """The further causes that have no row in `table`."""
        return [cause for cause in self.other_causes if not (self.table and cause.is_tabulated)]

    @property
    def listed_causes(self) -> list[Statement]:
        """The causes that have a row in `table`, so that their details can be folded."""
        return [cause for cause in self.other_causes if self.table and cause.is_tabulated]

    def steps_in(self, view: ShownIn) -> list[NextStep]:
        """Return the prefix of the steps that a view shows."""
        return [step for step in self.steps if step.shown_in <= view]

    @property
    def screen_steps(self) -> list[NextStep]:
        """The steps of the default view. An overview has no room for alternatives."""
        return self.steps_in(ShownIn.EVERY_VIEW if self.table else ShownIn.SCREEN)

    def with_all_commands(self) -> Diagnostic:
        """Return the diagnostic for a user who has asked to see the withheld commands too."""
        return replace(
            self,
            steps=[replace(step, is_withheld=False) for step in self.steps],
            other_causes=[
                replace(cause, step=cause.step and replace(cause.step, is_withheld=False))
                for cause in self.other_causes
            ],
        )
