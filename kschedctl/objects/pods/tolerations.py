"""Matching of tolerations against taints (upstream `ToleratesTaint`)."""

from __future__ import annotations

import re
from collections.abc import Iterable

from kschedctl.objects.constraints import Toleration
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.node import Taint

_CANONICAL_INTEGER = re.compile(r"0|-?[1-9][0-9]*")


def tolerates(toleration: Toleration, taint: Taint, *, allow_comparison: bool = False) -> bool:
    """Return whether a toleration matches a taint.

    An empty operator means Equal, and an empty effect or key matches any. Lt and Gt match only if
    `allow_comparison` (feature gate TaintTolerationComparisonOperators) is set.
    """
    if toleration.effect and toleration.effect != taint.effect:
        return False
    if toleration.key and toleration.key != taint.key:
        return False
    match toleration.operator:
        case "" | "Equal":
            return toleration.value == taint.value
        case "Exists":
            return True
        case "Lt" | "Gt" if allow_comparison:
            return _compare_numeric_values(toleration, taint)
    return False


def is_tolerated(tolerations: Iterable[Toleration], taint: Taint, *, allow_comparison: bool = False) -> bool:
    """Return whether any of the tolerations tolerates the taint."""
    return any(tolerates(toleration, taint, allow_comparison=allow_comparison) for toleration in tolerations)


def _compare_numeric_values(toleration: Toleration, taint: Taint) -> bool:
    toleration_value = _parse_canonical_int(toleration.value)
    taint_value = _parse_canonical_int(taint.value)
    if toleration_value is None or taint_value is None:
        return False
    return taint_value < toleration_value if toleration.operator == "Lt" else taint_value > toleration_value


def _parse_canonical_int(text: str) -> int | None:
    return parse_int(text) if _CANONICAL_INTEGER.fullmatch(text) else None
