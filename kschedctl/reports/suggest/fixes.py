"""The model of a fix as a list of changes, which `--save-fix` writes and `--changes` reads."""

from __future__ import annotations

from typing import Annotated, Any, Final

from kschedctl.causes.steps.kinds import Proof
from kschedctl.objects.report_object import NamedObject, ReportObject, Setting, doc


class FixChange(ReportObject, frozen=True, kw_only=True):
    """One change of a fix."""

    object: Annotated[
        NamedObject, doc("What it changes. For new nodes, the kind is NewNode and the name is the copied node's.")
    ]
    file: Annotated[str | None, doc("The manifest in which to make it, or null if it is made in the cluster.")]
    patch: Annotated[list[dict[str, Any]], doc("Its effect as a JSON Patch (RFC 6902). Empty if it has no such form.")]
    commands: Annotated[list[str], doc("Shell commands that make it. Empty if kubectl cannot.")]
    entry: Annotated[dict[str, Any], doc("The change as an entry of `changes` in a scenario or a `--changes` file.")]


class Correction(ReportObject, frozen=True, kw_only=True):
    """A setting that blocks a workload."""

    workload: NamedObject
    setting: Setting


class FixReport(ReportObject, frozen=True, kw_only=True):
    """Changes that were simulated together, by asking the same question again."""

    text: Annotated[str, doc("The fix as instructions.")]
    proof: Annotated[
        Proof,
        doc(
            "`passes` if the answer is then yes, `some-orders` if only in some orders of events, `partial` if it is "
            "still no, `one-pod` if only one pod was scheduled with it, and `assumed` if a repair is assumed to work."
        ),
    ]
    risk: Annotated[str, doc("`safe`, `trade-off` or, only with --suggest, `disruptive`.")]
    helps: Annotated[list[NamedObject], doc("The workloads that are no longer blocked.")]
    changes: Annotated[list[FixChange], doc("The changes, in order. All of them are needed.")]
    corrects: Annotated[list[Correction], doc("What it corrects. Empty if it only makes up for capacity.")] = []
    scenario: Annotated[str | None, doc("In a gate, the only scenario that it was verified with.")] = None


FIXES_DOC: Final = doc(
    "Fixes for the whole question as lists of changes, the preferred one first. Empty if the command suggests none."
)
IF_ADMITTED: Final = "assuming that admission accepts the change"


def proof_text(proof: Proof) -> str:
    """Say how far a fix is verified."""
    return {
        "passes": "verified by simulation",
        "some-orders": "verified by simulation, but not in every order of events",
        "partial": "verified by simulation for a part of the problem",
        "one-pod": "verified for one pod only",
        "assumed": "assuming that the repair works",
    }[proof]


def not_verified(advice: str) -> str:
    """Mark advice that was not simulated."""
    return advice and f"{advice} (not verified)"
