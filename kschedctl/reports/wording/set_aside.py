"""What an answer about capacity leaves out, because more nodes cannot help it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Annotated, Final

from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc
from kschedctl.reports.wording.sentences import join_names

SET_ASIDE_DOC: Final = doc("What the result leaves out, because more nodes cannot help it.")


class SetAside(ReportObject, frozen=True, kw_only=True):
    """What more nodes cannot help."""

    pending: Annotated[list[str], doc("Pods that are already pending, and that no new node would take.")] = []
    pinned: Annotated[list[NamedObject], doc("Workloads with a pod that cannot leave a lost node or zone.")] = []
    forgotten: Annotated[list[str], doc("Pods that have been pending for so long that nobody waits for them.")] = []
    stores: Annotated[list[NamedObject], doc("StatefulSets that have too few spare PVs for the growth.")] = []


def set_aside_sentences(set_aside: SetAside, lost: str = "node") -> Iterator[str]:
    """Name what was left out, and why."""
    if pods := set_aside.pending:
        state = f"{'are' if len(pods) > 1 else 'is'} already pending"
        yield f"The result leaves out {join_names(pods, 2)}, which {state}: more nodes of these types do not help."
    if pods := set_aside.forgotten:
        yield f"The result leaves out {join_names(pods, 2)}, which {'have' if pods[1:] else 'has'} long been pending."
    if set_aside.pinned:
        names = full_names(set_aside.pinned)
        yield f"The result leaves out pods of {names}, which cannot move if their {lost} is lost."
    if set_aside.stores:
        yield f"{full_names(set_aside.stores)} cannot grow without new PersistentVolumes, so that is left out."


def full_names(workloads: Sequence[NamedObject]) -> str:
    """Name the first workloads, and count the others."""
    return join_names([f"{workload.namespace}/{workload.name}" for workload in workloads], 2)
