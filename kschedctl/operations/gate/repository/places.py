"""Point at the lines of a repository, since the rendered manifests are not files that a user can open."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.search_limits import OutOfBudgetError
from kschedctl.errors import InputError, InputErrors, KschedError, Place, problems_of
from kschedctl.gitops.documents import application_name, key_of, objects_in
from kschedctl.gitops.edits.text import line_at
from kschedctl.gitops.edits.yaml_text import documents_in
from kschedctl.gitops.tracing.fields import Field
from kschedctl.gitops.tracing.tracer import Origin
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.operations.gate.places import FinalPlaces
from kschedctl.operations.gate.repository.rendered_fields import RenderedFields, is_rendered
from kschedctl.operations.gate.repository.runner import rendered_texts
from kschedctl.operations.gate.runs import ScenarioRun
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.gate.model import RepositorySource
from kschedctl.reports.model import SourcePlace
from kschedctl.sources.parsing.untyped_data import scalars_in
from kschedctl.sources.parsing.yaml_line_numbers import yaml_line_map


class RepositoryPlaces:
    """Traces the settings of the scenarios' causes, and the sources of what they ask the user to act on."""

    def __init__(self, fields: RenderedFields, scenarios: Sequence[ScenarioRun]) -> None:
        self._fields = fields
        self._settings = [setting for each in scenarios for entry in each.causes for setting in entry.cause.settings]
        self._named = {(setting.object, setting.path) for setting in self._settings}
        self._places: dict[SourcePlace, SourcePlace] = {}
        for scenario in scenarios:
            margins = scenario.details.impact.lost_margins if scenario.details.impact else []
            caveats = [caveat for caveat in scenario.caveats if caveat.blocks or caveat.is_open]
            violations = scenario.facts.verdict.findings if scenario.facts else []
            findings = [part for finding in violations for part in (finding, *finding.parts[:1])]
            for place in (item.source for items in (findings, caveats, margins) for item in items):
                if place and is_rendered(place.file) and place not in self._places:
                    self._places[place] = self._traced(place) or scenario.details.in_repository(place)

    def located(
        self, runs: Sequence[ScenarioRun], fixes: Sequence[FixReport]
    ) -> tuple[list[ScenarioRun], list[FixReport]]:
        """Return the runs and the fixes of a gate with the places in the repository."""
        places = FinalPlaces(self._line, self._setting)
        located_runs = []
        for run in runs:
            located = places.given_to(run)
            sources = list(map(self._source, run.details.repository_sources))
            located_runs.append(replace(located, details=replace(located.details, repository_sources=sources)))
        return located_runs, places.given_to(list(fixes))

    def _line(self, place: SourcePlace) -> SourcePlace:
        return self._places.get(place, place)

    def _source(self, entry: RepositorySource) -> RepositorySource:
        """Its source is only a template, to which it must not lead back from a traced line."""
        place = entry.rendered if entry.rendered.file else next(iter(self._places), entry.rendered)
        source = self._places.get(place) or (None if entry.rendered.file else self._first_changed_line())
        return replace(entry, source=source or self._line(entry.source))

    def _first_changed_line(self) -> SourcePlace | None:
        """A problem of no single object belongs to the change, and not to the first manifest that it reaches."""
        files = self._fields.tracer.files
        if (edit := next(iter(files.added_ranges or files.reverts), None)) is None or not files.text(edit.file):
            return None
        line = line_at(files.text(edit.file), edit.start)
        return SourcePlace(file=self._fields.typed_path(edit.file), document=None, line=line)

    def _setting(self, setting: Setting) -> Setting:
        if not is_rendered(setting.file):
            return setting
        is_named = (setting.object, setting.path) in self._named
        origin = self._origin_of(self._fields.field_of(setting)) if is_named else None
        return replace(setting, file=origin.file, line=origin.line) if origin else replace(setting, line=None)

    def located_error(self, error: KschedError) -> KschedError:
        """Return an error with the lines that set the invalid values."""
        problems = []
        for problem in problems_of(error):
            place = problem.place
            _, on_line = self._at(SourcePlace.of(place)) if place and is_rendered(place.file) else (None, ())
            if place and (origin := self._origin_of(next(iter(on_line), None))):
                place = Place(origin.file, line=origin.line, field=place.field)
                problem = InputError(problem.message, place=place, hint=problem.hint)
            problems.append(problem)
        return problems[0] if len(problems) == 1 else InputErrors(problems)

    def _traced(self, place: SourcePlace) -> SourcePlace | None:
        tracer = self._fields.tracer
        key, _ = self._at(place)
        with suppress(OutOfBudgetError):  # A less likely suspect must not stand in for one that was not traced.
            if key and (origin := tracer.origin_of_failure(application_name(tracer.objects[key]))):
                return SourcePlace(file=self._fields.typed_path(origin.file), document=None, line=origin.line)
            for field in self._suspects(place):
                if origin := self._fields.origin_of(field):
                    return SourcePlace(file=origin.file, document=None, line=origin.line)
        return None

    def _origin_of(self, field: Field | None) -> Origin | None:
        with suppress(OutOfBudgetError):
            return self._fields.origin_of(field)
        return None

    def _suspects(self, place: SourcePlace) -> Iterator[Field]:
        """Yield the fields behind a rendered line, the likeliest first. What the change has set precedes the rest."""
        key, on_line = self._at(place)
        if key is None:
            return
        own_settings = (setting for setting in self._settings if self._fields.key_of(setting.object) == key)
        named = [*on_line, *filter(None, map(self._fields.field_of, own_settings))]
        yield from filter(self._fields.tracer.is_changed, named)
        yield from named
        yield from list(self._fields.changed_fields(key))[:1]

    def _at(self, place: SourcePlace) -> tuple[WorkloadKey | None, Sequence[Field]]:
        """Return the object that has a rendered line, and the field of its spec that is on that line."""
        text = rendered_texts(self._fields.pull_request.rendering).get(place.file or "", "")
        earlier = [each for each in documents_in("", text) if line_at(text, each.start) <= (place.line or 0)]
        if not earlier or not any(obj.get("kind") and obj.get("apiVersion") for obj in objects_in([earlier[-1].data])):
            return None, ()
        document = earlier[-1]
        key = WorkloadKey(*key_of(document.data)[1:])
        if key not in self._fields.tracer.objects:
            return None, ()
        lines = yaml_line_map(document.text.encode(), line_at(text, document.start))
        paths = (path for path, _ in scalars_in(document.data.get("spec"), ("spec",)))
        return key, [Field.at(key, document.data, path) for path in paths if lines.line_of(path) == place.line]
