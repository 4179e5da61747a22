"""Find the rejected node that comes closest to fitting the pod."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.framework.cause import CauseCode
from kschedctl.objects.phrases import plural
from kschedctl.objects.units import amount_phrase, amount_texts, subtraction_texts
from kschedctl.reports.explain.model import Closest, Failure, FailureDetail, NodeReport
from kschedctl.reports.explain.reasons import is_taint_of_cordon, refused_alike


def closest_node(nodes: Sequence[NodeReport]) -> Closest | None:
    """Describe the closest of the rejected nodes, or return None if there are fewer than two."""
    if len([node for node in nodes if node.all_failures]) < 2:
        return None
    (best,) = nearest_nodes(nodes, 1)
    return Closest(node=best.name, text=_lacks(best.all_failures))


def nearest_nodes(nodes: Sequence[NodeReport], most: int) -> list[NodeReport]:
    """Return up to `most` nodes, closest first. Ties keep their order."""
    known = [node for node in nodes if node.all_failures]
    # Nodes with identical rejections share one list of failures.
    distances = {id(failures): _distance(failures) for failures, _ in refused_alike(known)}
    return sorted(known, key=lambda node: distances[id(node.all_failures)])[:most]


def _distance(failures: Sequence[Failure]) -> tuple[int, int, float]:
    """Rank by constraint failures, then resource shortages, then the largest relative shortfall.

    A cordon and its taint count as one failure.
    """
    found = [[d for d in f.details if not is_taint_of_cordon(d, failures)] for f in failures]
    short = [detail for details in found for detail in details if _is_amount(detail)]
    other = sum(
        (len(details) if failure.details else 1) - sum(map(_is_amount, details))
        for failure, details in zip(failures, found, strict=True)
    )
    return other, len(short), max((_shortfall(detail) for detail in short), default=0.0)


def _is_amount(detail: FailureDetail) -> bool:
    return detail.needs is not None


def _shortfall(detail: FailureDetail) -> float:
    needs, free = detail.needs or 0, detail.free or 0
    # No eviction makes the node larger.
    beyond = 1.0 if detail.total is not None and detail.total < needs else 0.0
    return beyond + (needs - free) / max(needs, 1)


def _lacks(failures: Sequence[Failure]) -> str:
    details = [d for failure in failures for d in failure.details if not is_taint_of_cordon(d, failures)]
    if details and all(map(_is_amount, details)):
        return " and ".join(map(_short_of, details))
    texts = [detail.text for detail in details] or [r for f in failures for r in f.reasons]
    return f"fails {plural(len(texts), 'check')}: {'; '.join(texts)}"


def _short_of(detail: FailureDetail) -> str:
    what, needs, free, total = detail.subject, detail.needs or 0, detail.free or 0, detail.total
    limit, state = (total, "allocatable") if total is not None and total < needs else (free, "free")
    if limit > 0 and (exact := subtraction_texts(what, needs, limit)) != amount_texts(what, (needs, limit)):
        return (
            f"needs {amount_phrase(what, needs - limit, more=True)} (requests {exact[0]}, {exact[1]} {state})"
        )
    if total is None:
        missing, left = amount_texts(what, (needs - free, free))
        return f"needs {missing} more {what} ({left} free)"
    if detail.cause.code == CauseCode.TOO_MANY_PODS:
        return f"is at its limit of {plural(total, 'pod')}"
    if total < needs:
        whole, missing = amount_texts(what, (total, needs - total))
        return f"needs {missing} more {what} (only {whole} allocatable)"
    if free < 0:
        missing, asked, whole = amount_texts(what, (needs - free, total - free, total))
        return f"needs {missing} more {what} (its pods request {asked} of {whole})"
    left, whole = amount_texts(what, (free, total))
    return f"needs {amount_phrase(what, needs - free, more=True)} ({left} of {whole} free)"
