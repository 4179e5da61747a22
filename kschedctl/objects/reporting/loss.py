"""What a change gives up, and the words that announce it."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from enum import StrEnum
from typing import Annotated, Final

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.objects.text.phrases import as_sentence, format_names, lower_first


class LossKind(StrEnum):
    """The kinds of loss, the worst first."""

    DATA = "data"
    POSSIBLE_DATA = "possible-data"
    """The input lacks a policy that decides whether the data stays."""
    CLAIM = "claim"
    """A PVC is deleted, but its PV is retained."""
    VOLUME = "volume"
    """A workload goes on without a volume, which stays."""
    SANDBOX = "sandbox"
    POD = "pod"
    JOB_PROGRESS = "job-progress"
    OUTAGE = "outage"


_WORDS: Final = {
    LossKind.DATA: ("the volume's data", "the data in {} would be deleted", "PVC"),
    LossKind.POSSIBLE_DATA: ("a possible loss of data", "the data in {} may be deleted", "PVC"),
    LossKind.CLAIM: ("a PVC", "{} would be deleted, but not the data", "PVC"),
    LossKind.VOLUME: ("the volume's data", "it no longer has the data in {}", "PV"),
    LossKind.SANDBOX: ("any sandbox that the RuntimeClass provides", "", ""),
    LossKind.POD: ("a pod that nothing recreates", "{} would not be recreated", "pod"),
    LossKind.JOB_PROGRESS: ("the Job's progress", "{} would be interrupted", "Job"),
    LossKind.OUTAGE: ("an outage", "every ready pod of {} would stop", ""),
}
"""For each kind: what completes "At the cost of", the clause that names the objects, and their noun."""


class ChangeLoss(ReportObject, frozen=True):
    """Data, work or availability that a change gives up."""

    kind: Annotated[LossKind, doc("What is lost.")]
    name: Annotated[str, doc("The PVC, pod, workload or other object, as namespace/name if it has a namespace.")]
    reason: Annotated[str, doc("Why a PVC is deleted, as a clause. Empty if the change names it.")] = ""
    volume: Annotated[str, doc("The PV of a deleted PVC, if it is known.")] = ""

    @property
    def destroys_data(self) -> bool:
        """Whether a disk is erased, or the input cannot rule that out."""
        return self.kind in (LossKind.DATA, LossKind.POSSIBLE_DATA)


def worst_first(losses: Iterable[ChangeLoss]) -> list[ChangeLoss]:
    """Sort losses by kind and name."""
    return sorted(losses, key=lambda loss: (list(LossKind).index(loss.kind), loss.name, loss.reason))


def at_the_cost_of(losses: Iterable[ChangeLoss], instruction: str) -> str:
    """Put the losses first, so that no one acts on an instruction without having read them."""
    costs = dict.fromkeys(_WORDS[loss.kind][0] for loss in worst_first(losses))
    return f"At the cost of {' and '.join(costs)}, {lower_first(instruction)}" if costs else instruction


def loss_clauses(losses: Iterable[ChangeLoss]) -> Iterator[str]:
    """Name what is lost, in one clause for each kind and reason."""
    groups = group_pairs(((loss.kind, loss.reason), loss.name) for loss in worst_first(losses) if loss.name)
    for (kind, reason), names in groups.items():
        _, template, noun = _WORDS[kind]
        if clause := template.format(_listed(noun, names)):
            yield f"{clause}, because {reason}" if reason else clause


def _listed(noun: str, names: Sequence[str]) -> str:
    text = format_names(names, 2) if len(names) > 2 else " and ".join(names)
    return f"{noun}{'s' if len(names) > 1 else ''} {text}" if noun else text


def safeguard(losses: Iterable[ChangeLoss]) -> str:
    """Return the instruction that keeps the data, or an empty string if no data is at risk."""
    volumes = [loss.volume for loss in worst_first(losses) if loss.destroys_data]
    names = _listed("PV", volumes) if all(volumes) else "each PV"
    return f"To keep the data, first set the reclaim policy of {names} to Retain" if volumes else ""


def loss_sentences(losses: Collection[ChangeLoss]) -> list[str]:
    """Say what is lost, and how to keep the data."""
    return [as_sentence(clause) for clause in (*loss_clauses(losses), safeguard(losses)) if clause]
