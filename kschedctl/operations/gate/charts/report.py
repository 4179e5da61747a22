"""Finish the report on a chart: its steps in values, its places in templates, and no value that may be secret."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Any

import msgspec
from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import fix_errors
from kschedctl.gitops.charts.package import file_of_template
from kschedctl.gitops.documents import SOURCE
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.operations.gate.charts.runner import ChartRunner, ChartSession
from kschedctl.operations.gate.charts.steps import AskAgain, ChartSteps
from kschedctl.operations.gate.charts.traces import key_of_object
from kschedctl.operations.gate.charts.value_search import Objects
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.model import SourcePlace
from kschedctl.sources.known_secrets import known_secrets


def finished_report(report: Gate, charts: ChartRunner, ask_again: Sequence[AskAgain]) -> Gate:
    """Return the report for the chart's user. `ask_again` has an entry for each scenario."""
    steps = {
        scenario.name: ChartSteps(charts.sessions[scenario.name], scenario, ask)
        for scenario, ask in zip(report.scenarios, ask_again, strict=True)
        if scenario.name in charts.sessions
    }
    scenarios = report.scenarios
    fixes = report.fixes
    if steps:
        scenarios, fixes = [_with_fixes(scenario, [], lambda _: []) for scenario in scenarios], []
        with fix_errors():
            scenarios, fixes = _restated(report, steps)
    report = replace(report, scenarios=scenarios, fixes=fixes)
    for scenario in (scenario for scenario in scenarios if scenario.name in steps):
        report = _Templates(charts.sessions[scenario.name], scenario).located(report)
    # A command masks all its output, and saves the fixes whole. A program that calls the library has no such mask.
    return report if known_secrets() else charts.mask.masked(report)


def _restated(report: Gate, steps: Mapping[str, ChartSteps]) -> tuple[list[ScenarioResult], list[FixReport]]:
    scenarios = [
        _with_fixes(scenario, own.for_question(scenario.fixes), own.restated)
        if (own := steps.get(scenario.name))
        else scenario
        for scenario in report.scenarios
    ]
    if len(report.scenarios) <= 1:
        return scenarios, next(iter(steps.values())).for_question(report.fixes)
    fixes: list[FixReport] = []
    for fix in report.fixes:
        # A fix for all scenarios must pass in each.
        results = [each.restated([fix]) for name, each in steps.items() if fix.scenario in (None, name)]
        fixes += [] if not all(results) else results[0] if results else [fix]
    return scenarios, fixes


def _with_fixes(
    scenario: ScenarioResult, fixes: list[FixReport], restated: Callable[[Sequence[FixReport]], list[FixReport]]
) -> ScenarioResult:
    """Give a scenario its fixes, and restate those of its workloads."""
    scenario = replace(scenario, fixes=fixes)
    if (simulation := scenario.simulation) is None:
        return scenario
    simulation = simulation.with_revised_parts(lambda part: replace(part, fixes=restated(part.fixes)))
    return replace(scenario, simulation=simulation)


class _Templates:
    """Points at the templates of a chart, since the rendered manifests are not files that a user can open."""

    def __init__(self, session: ChartSession, scenario: ScenarioResult) -> None:
        self._session = session
        self._client = session.target.client
        self._scenario = scenario

    def located(self, part: Any) -> Any:
        """Return a report, or a part of one, with the places in templates."""
        if isinstance(part, SourcePlace | Setting) and part.file == self._session.target.label:
            return self._place(part) if isinstance(part, SourcePlace) else self._setting(part)
        if isinstance(part, msgspec.Struct):
            return type(part)(**{name: self.located(getattr(part, name)) for name in part.__struct_fields__})
        return list(map(self.located, part)) if type(part) is list else part

    def _place(self, place: SourcePlace) -> SourcePlace:
        if (file := self._file(place.template or "")) is None:
            return SourcePlace(file=self._client.name, document=None, line=None, template=place.template)
        source = self._scenario.in_repository(place)
        has_line = source.file is not None and os.path.abspath(source.file) == os.path.abspath(file)
        return SourcePlace(file=file, document=None, line=source.line if has_line else None)

    def _setting(self, setting: Setting) -> Setting:
        obj = self._objects.get(key_of_object(setting.object), {}) if setting.object else {}
        template = obj.get(SOURCE, "")
        return replace(setting, file=self._file(template) or template or self._client.name, line=None)

    def _file(self, template: str) -> str | None:
        """Return the path of a template, unless it is in a package."""
        path = file_of_template(self._client.files, template)
        file = path and os.path.normpath(os.path.join(self._client.name, path))
        return file if file and os.path.isfile(file) else None

    @cached_property
    def _objects(self) -> Objects:
        return self._session.objects(()) or {}
