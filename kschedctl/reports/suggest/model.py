"""The models of `remedies` and `suggestions`, which repeat `fixes` for the scripts of earlier releases."""

from __future__ import annotations

from typing import Annotated, Any, Final

from kschedctl.diagnosis.causes.steps.kinds import Proof
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.fixes import RemedyChange


class TargetReference(ReportObject, frozen=True, kw_only=True):
    """An object by name."""

    kind: Annotated[str, doc("Kind.")]
    namespace: Annotated[str | None, doc("Namespace, or null if the kind is cluster-scoped.")]
    name: Annotated[str, doc("Name.")]


class EditReport(ReportObject, frozen=True, kw_only=True):
    """An edit to one object."""

    target: Annotated[TargetReference, doc("The object.")]
    file: Annotated[str | None, doc("The manifest that defines it, or null if it is in the cluster.")]
    patch: Annotated[list[dict[str, Any]], doc("A JSON Patch (RFC 6902). Empty if the object is added or deleted.")]
    words: Annotated[list[str], doc("The patch as text, one line per operation.")]
    added: Annotated[dict[str, Any] | None, doc("The object to create, if any.")]
    deleted: Annotated[bool, doc("Whether the object is deleted. With `added`, it is recreated.")]


class ChangeReport(ReportObject, frozen=True, kw_only=True):
    """One change."""

    kind: Annotated[str, doc("The kind of fix, as named in a `--costs` file.")]
    text: Annotated[str, doc("The change as an instruction.")]
    note: Annotated[str, doc("A remark specific to this change, if any.")]
    edits: Annotated[list[EditReport], doc("The edits to API objects.")]
    manual: Annotated[bool, doc("Whether it needs a person, such as a repair or a value that only you know.")] = False


class MoveReport(ReportObject, frozen=True, kw_only=True):
    """A running pod that has to leave its node."""

    pod: Annotated[str, doc("Namespace and name.")]
    source: Annotated[str, doc("The node that it leaves.")]
    returns: Annotated[bool, doc("Whether its controller creates a replacement pod.")]
    target: Annotated[str | None, doc("The replacement pod's node, or null if none is scheduled.")]
    may_come_first: Annotated[bool, doc("Whether the fix also works if the replacement pod is scheduled first.")]


class SuggestionReport(ReportObject, frozen=True, kw_only=True):
    """A fix that was verified by simulation."""

    text: Annotated[str, doc("The fix as an instruction.")]
    cost: Annotated[float, doc("The relative effort. Cheaper fixes come first, and disruptive ones last.")]
    node: Annotated[str, doc("The pod's node after the fix.")]
    nodes: Annotated[list[str], doc("All feasible nodes after the fix.")]
    preempts: Annotated[list[str], doc("The running pods that are preempted.")]
    moves: Annotated[list[MoveReport], doc("The running pods that leave their nodes.")]
    needs_new_pod: Annotated[bool, doc("Whether the pod must be recreated because it cannot be changed in place.")]
    changes: Annotated[list[ChangeReport], doc("The changes. All of them are needed.")]
    commands: Annotated[list[str], doc("Shell commands for the changes that kubectl can make, in order.")]
    risk: Annotated[str, doc("`safe`, `trade-off` or `disruptive`. Empty in reports from older versions.")] = ""
    consequence: Annotated[str, doc("What to expect from the fix, in one line.")] = ""
    remaining: Annotated[
        int | None, doc("How many replicas stay unscheduled, or null if only one pod was verified.")
    ] = None
    one_pod_only: Annotated[bool, doc("Whether other replicas may exist that the fix was not verified for.")] = False
    change_in: Annotated[str, doc("The owner, Helm release or GitOps source in which the change belongs, if any.")] = (
        ""
    )
    depends_on_order: Annotated[bool, doc("Whether it works in some orders of events only.")] = False
    unblocks: Annotated[str, doc("namespace/name of the PDB that no longer blocks the drain, if any.")] = ""
    may_be_refused: Annotated[bool, doc("Whether admission could not be decided for one of the changes.")] = False


class RemedyReport(ReportObject, frozen=True, kw_only=True):
    """Changes that were verified together, by asking the same question again."""

    changes: Annotated[list[RemedyChange], doc("The changes. All of them are needed.")]
    complete: Annotated[bool, doc("Whether the question passes with them. If not, they fix a part of it.")]
    remaining: Annotated[list[str], doc("The workloads that still lack pods.")] = []
    depends_on_order: Annotated[bool, doc("Whether it passes in some orders of events only.")] = False
    proof: Annotated[Proof | None, doc("In a failing `check`, how far they fix all of it, as in `fixes`.")] = None
    may_be_refused: Annotated[bool, doc("Whether admission could not be decided for one of the changes.")] = False


REMEDIES_DOC: Final = doc("Fixes for the whole question, best first. Empty if none was found.")
