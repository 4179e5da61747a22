"""One step of a fix: an instruction, the changes that carry it out, and their consequences.

For example, the step "Uncordon n6" has the kind `UNCORDON` and the one change `Cordon("n6", False)`. The simulation
that tests the step, the printed `kubectl uncordon n6` and the entry in a saved `--changes` file are all derived from
that change, so they cannot disagree.

A proposal for one pod starts out as a `CandidateStep` (see `candidate.py`), and becomes a step later.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.description import StepDescription
from kschedctl.diagnosis.causes.steps.kinds import FixKind

if TYPE_CHECKING:
    from kschedctl.diagnosis.causes.steps.candidate_fix import CandidateFix
    from kschedctl.objects.reporting.proposal import Proposal
    from kschedctl.whatif.changes.changes import Change


class ChangeStep(StepDescription, frozen=True):
    """Changes that are made for one reason.

    Attributes:
        changes: All that the step does, as `--changes` would do it.
        manual_changes: The changes among `changes` for which no command may be printed.
        subject: What the step changes, if that is one object, such as `PodDisruptionBudget shop/web`.
        places: The workloads in which to make the changes, if `text` does not name them.
        scaled: The workload that gets more replicas, if any.
        origin: The candidates that `text` joins, with their test, if the step was found for one pod.
        proposal: The advice of a finding or a cause that the step carries out, if any.
        purpose: What new nodes are for, such as `all pods to fit`. Reports say that if they follow another step.
        usage_notes: A sentence on what the pods use, for each request that the step lowers.
    """

    # These two fields are repeated so that they can be passed by position.
    kind: FixKind
    text: str = ""
    changes: tuple[Change, ...] = ()
    manual_changes: tuple[Change, ...] = ()
    subject: str = ""
    places: tuple[str, ...] = ()
    scaled: WorkloadKey | None = None
    origin: CandidateFix | None = None
    purpose: str = ""
    usage_notes: tuple[str, ...] = ()
    proposal: Proposal | None = None

    @property
    def instructions(self) -> tuple[StepDescription, ...]:
        """The single instructions of the step: those of its origin, or else the step itself."""
        return self.origin.steps if self.origin else (self,)

    @property
    def unscheduled_count(self) -> int:
        """How many replicas the test of its `origin` has left without a node."""
        return (self.origin.verification.unscheduled_replicas or 0) if self.origin else 0

    def as_candidate(self) -> CandidateStep:
        """Return a candidate that makes the same changes."""
        return CandidateStep(explicit_changes=self.changes, **self.description_fields())

    def replaces(self, earlier: ChangeStep) -> bool:
        """Return whether this step raises the same quota or pool limit as an earlier one, which is then redundant."""
        raises_limit = self.kind in (FixKind.QUOTA, FixKind.POOL_LIMIT)
        return raises_limit and self.kind == earlier.kind and self.subject == earlier.subject


Steps = tuple[ChangeStep, ...]


def changes_of(steps: Iterable[ChangeStep]) -> list[Change]:
    """Return the changes of some steps, in order."""
    return [change for step in steps for change in step.changes]
