"""Checks for patches that do more than they seem to."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.diagnosis.findings.wording import title_of
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.stages import Stage

PATCH_DROPS_FIELDS = register(
    "patch-drops-fields",
    Stage.APPLY,
    Weight.UNKNOWN,
    "`--patch` replaces a list, such as `containers`, and so drops fields that `kubectl patch` would keep.",
    "the patch drops fields of {}",
    "Use --strategic-patch instead of --patch to keep them",
    excuse=Excuse.SHARED,
)
PATCH_REPLACES_LIST = register(
    "patch-replaces-list",
    Stage.APPLY,
    Weight.NOTE,
    "`--patch` drops entries of a list that is never merged, such as `tolerations`, or fields that the input omits.",
    "the patch replaces a list of {}",
    "To keep them, repeat them in the patch",
)
_MAX_FIELDS: Final = 4


@runs_on(SettledCluster)
def dropped_fields(settled: SettledCluster) -> Iterator[Finding]:
    """Report what JSON merge patches removed without naming it."""
    for dropped in settled.result.api_state.dropped_fields:
        yield (PATCH_DROPS_FIELDS if dropped.are_mergeable else PATCH_REPLACES_LIST).finding(
            f"the patch of {title_of(dropped.key)} replaces whole lists, so it drops "
            f"{format_names(dropped.names, _MAX_FIELDS)}",
            [dropped.key],
            place=dropped.place,
        )
