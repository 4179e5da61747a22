"""The model of a fix as a list of changes, which `--save-fix` writes and `--changes` reads."""

from __future__ import annotations

from typing import Annotated, Any, Final, Literal

from kschedctl.reports.model import NamedObject, ReportObject, doc

Proof = Literal["passes", "some-orders", "partial", "assumed"]


class FixChange(ReportObject, frozen=True, kw_only=True):
    """One change of a fix."""

    object: Annotated[
        NamedObject, doc("What it changes. For new nodes, the kind is NewNode and the name is the copied node's.")
    ]
    file: Annotated[str | None, doc("The manifest in which to make it, or null if it is made in the cluster.")]
    patch: Annotated[list[dict[str, Any]], doc("A JSON Patch (RFC 6902). Empty if the change is not one.")]
    commands: Annotated[list[str], doc("Shell commands that make it. Empty if kubectl cannot.")]
    entry: Annotated[dict[str, Any], doc("The change as an entry of `changes` in a scenario or a `--changes` file.")]


class FixReport(ReportObject, frozen=True, kw_only=True):
    """Changes that were simulated together, by asking the same question again."""

    text: Annotated[str, doc("The fix as instructions.")]
    proof: Annotated[
        Proof,
        doc(
            "`passes` if the answer is then yes, `some-orders` if only in some orders of events, `partial` if a part "
            "of the problem remains, and `assumed` if the simulation assumes that a repair works."
        ),
    ]
    risk: Annotated[str, doc("`safe` or `trade-off`.")]
    helps: Annotated[list[NamedObject], doc("The workloads that are no longer blocked.")]
    changes: Annotated[list[FixChange], doc("The changes, in order. All of them are needed.")]
    scenario: Annotated[str | None, doc("In a gate, the scenario that it is for and was verified with.")] = None


FIXES_DOC: Final = doc("Fixes for the whole question as lists of changes, the preferred one first.")
