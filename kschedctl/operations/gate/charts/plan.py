"""The ways in which Helm may apply a chart, and what stays in doubt."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct, field

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.finding import CheckDefinition, Finding
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.manifests.charts import RenderedChart


class UnknownFact(Struct, frozen=True):
    """A fact that only Helm's history or the cluster has. It is a doubt if it changes the answer.

    Attributes:
        check: The check that reports it.
        expected: The fact as the expected variant has it, as a clause that follows "if".
        other: The same for the other variant.
        objects: What it concerns.
        evidence: Why it is not known.
        next_step: How to settle it.
        commands: The commands for that.
    """

    check: CheckDefinition
    expected: str
    other: str
    objects: Sequence[WorkloadKey] = ()
    evidence: str = ""
    next_step: str = ""
    commands: Sequence[str] = ()

    def finding(self, problem: str, is_expected_worse: bool) -> Finding:
        """Return the doubt, given what goes wrong in the worse variant."""
        return self.check.finding(
            f"if {self.expected if is_expected_worse else self.other}, {problem}",
            self.objects,
            evidence=[self.evidence],
            next_step=self.next_step,
            commands=self.commands,
        )


class Variant(Struct, frozen=True):
    """The manifests that Helm applies, the live objects that it deletes, and the fact on which that rests."""

    manifests: RenderedChart
    pruned: tuple[TopLevel, ...] = ()
    fact: UnknownFact | None = None


class ChartPlan(Struct):
    """The variants, starting with the expected one, and the findings that hold for all of them."""

    variants: list[Variant] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
