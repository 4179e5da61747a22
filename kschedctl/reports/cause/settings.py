"""Order the settings of a cause by the evidence in a report, and word them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.suspect import WITNESSES
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.reports.document import CHANGED_LABEL
from kschedctl.reports.model import Blocked, Caveat
from kschedctl.reports.suggest.fixes import FixReport

_MAX_SETTINGS: Final = 12
_MAX_CHANGE_ROWS: Final = 2


def with_evidence(entries: Iterable[Blocked], findings: Sequence[Caveat], fixes: Sequence[FixReport]) -> list[Blocked]:
    """Put first what a finding or a fix shows to have changed. Doing so twice gives the same result."""
    corrected = _corrected_settings(fixes)
    changed = dict[NamedObject, list[Setting]]()
    for finding in findings:
        for setting in (setting for setting in finding.settings if setting.source):
            for workload in finding.objects:
                changed.setdefault(workload, []).append(setting)

    def ordered(entry: Blocked) -> Blocked:
        settings = [*changed.get(entry.workload, ()), *corrected.get(entry.workload, ()), *entry.cause.settings]
        return replace(entry, cause=replace(entry.cause, settings=_most_precise(settings)))

    return list(map(ordered, entries))


def _corrected_settings(fixes: Sequence[FixReport]) -> dict[NamedObject, list[Setting]]:
    """Return what has changed about each workload, and then what its first fix corrects."""
    changed, corrected = dict[NamedObject, list[Setting]](), dict[NamedObject, list[Setting]]()
    for fix in fixes:
        for each in fix.corrects:
            if each.setting.before is not None:
                changed.setdefault(each.workload, []).append(each.setting)
        for workload in (each for each in fix.helps if each not in corrected):
            corrected[workload] = [each.setting for each in fix.corrects if each.workload == workload]
    settings = {each: [*changed.get(each, ()), *corrected.get(each, ())] for each in changed | corrected}
    for own in settings.values():  # more replicas only bring out the fault that a fix corrects
        own[:2] = sorted(own[:2], key=lambda each: each.path == "/spec/replicas")
    return settings


def _most_precise(settings: Sequence[Setting]) -> list[Setting]:
    """Drop repeats. A field takes the place of an earlier one that contains it."""
    kept: dict[tuple[NamedObject | None, str], Setting] = {}
    settings = settings[: 4 * _MAX_SETTINGS]
    for setting in settings:
        inner = [
            each for each in settings if each.object == setting.object and each.path.startswith(f"{setting.path}/")
        ]
        has_changed = setting.before is not None
        for each in (*inner[:1], *([setting] if has_changed or not inner else [])):
            kept.setdefault((each.object, each.path), each)
    return list(kept.values())[:_MAX_SETTINGS]


def change_rows(blocked: Sequence[Blocked]) -> list[tuple[str, str]]:
    """Say what has changed, once for each field and pair of values."""
    texts: dict[tuple[str, str | None, str | None], str] = {}
    for setting in (each for entry in blocked for each in entry.cause.settings if each.source):
        now = f"is {setting.value}" if setting.value else "is not set"
        before = f"was {setting.before}" if setting.before else "was not set"
        origin = "when the running pods were scheduled" if setting.source == WITNESSES else f"in {setting.source}"
        text = f"{setting.label} {now}, and {before} {origin}"
        texts.setdefault((setting.label.rpartition(".")[2], setting.value, setting.before), text)
    return [(CHANGED_LABEL, text) for text in list(texts.values())[:_MAX_CHANGE_ROWS]]
