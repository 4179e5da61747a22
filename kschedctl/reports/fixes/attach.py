"""Put fixes in a report, or in a part of one."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.causes.steps.fix_keys import with_advice_fixes
from kschedctl.reports.fixes.build import fix_report

_Part = TypeVar("_Part", bound=Struct)


def with_fixes(report: _Part, fixes: Sequence[Fix], key: str = "fixes") -> _Part:
    """Return a copy with fixes under `key`."""
    return replace(report, **{key: list(map(fix_report, fixes))})


def with_further_fixes(report: _Part, fixes: Sequence[Fix]) -> _Part:
    """Return a copy with the fixes that have come from testing its advice."""
    fields: Any = report  # Each kind of report declares its own `fixes`.
    return replace(report, fixes=with_advice_fixes(fields.fixes, list(map(fix_report, fixes))))
