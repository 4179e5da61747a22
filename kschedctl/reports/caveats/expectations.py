"""Caveats about a scenario's expectations, for `gate` and `sweep`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.objects.phrases import names_text
from kschedctl.reports.caveats.upgrades import upgrade_caveats
from kschedctl.reports.model import Caveat
from kschedctl.whatif.scenarios.checks import Check, Rule
from kschedctl.whatif.simulate import SimulationResult

_RULES_ON_SCHEDULED_PODS: Final = frozenset({Rule.HEADROOM, Rule.SURVIVES, Rule.DRAINABLE, Rule.UPGRADABLE})


def expectation_caveats(checks: Sequence[Check], result: SimulationResult) -> Iterator[Caveat]:
    """Yield what the checks assume or leave out."""
    for check in checks:
        if check.upgrade:
            yield from upgrade_caveats(check.upgrade)
    if all(check.passed for check in checks):  # a failure stands with or without the unscheduled pods
        yield from _unscheduled_caveats(checks, result)


def _unscheduled_caveats(checks: Sequence[Check], result: SimulationResult) -> Iterator[Caveat]:
    """Yield a caveat if checks may pass only because pods of the change have no node."""
    ignored = dict.fromkeys(_RULES_ON_SCHEDULED_PODS, result.unscheduled) | {
        Rule.MAX_PENDING: result.not_created
    }
    pairs = {
        (str(check.field[0]), str(task.workload))
        for check in checks
        for task in ignored.get(check.rule, ())
        if not task.was_pending
    }
    if pairs:
        fields, workloads = (names_text(sorted(set(names))) for names in zip(*pairs, strict=True))
        text = (
            f"{fields} passed without counting the unscheduled pods of {workloads}; "
            "add the expectation schedulable: all to see why they have no node"
        )
        yield Caveat(code="unscheduled-not-counted", message=text, may_change_answer=True)
