"""Explain untolerated taints."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.constraints import Toleration
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.well_known import NOT_READY_TAINT, UNREACHABLE_TAINT

_OPERATOR_WORDS = {"Lt": "below ", "Gt": "above "}


def untolerated_text(taint: Taint, tolerations: Sequence[Toleration]) -> str:
    """Name the taint, and any toleration that has its key but a different value or effect."""
    taint_text = f"Untolerated taint {taint}"
    if taint.key in (NOT_READY_TAINT, UNREACHABLE_TAINT):  # every pod tolerates NoExecute, and should not do more
        return taint_text
    near_misses = dict.fromkeys(
        _describe_difference(toleration, taint) for toleration in tolerations if toleration.key == taint.key
    )
    return f"{taint_text} (the pod only tolerates {' or '.join(near_misses)})" if near_misses else taint_text


def _describe_difference(toleration: Toleration, taint: Taint) -> str:
    """Describe how a toleration differs from the taint."""
    if toleration.effect and toleration.effect != taint.effect:
        return f"effect {toleration.effect}"
    return f"value {_OPERATOR_WORDS.get(toleration.operator, '')}{toleration.value or '(empty)'}"


def soft_taint_score_gap(tolerations: Sequence[Toleration], nodes: Sequence[Node]) -> str:
    """List each node's untolerated PreferNoSchedule taints."""
    gap_phrases = []
    for node in nodes:
        soft_taints = (taint for taint in node.spec.taints if taint.effect == "PreferNoSchedule")
        taints = [str(taint) for taint in soft_taints if not is_tolerated(tolerations, taint)]
        if taints:
            gap_phrases.append(f"{node.name} has taint {', '.join(taints)}")
    return "; ".join(gap_phrases)
