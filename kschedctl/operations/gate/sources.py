"""Trace the findings of a gate from rendered manifests back to the repository."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from typing import BinaryIO

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.errors import InputError, Place
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.reports.gate.model import ChangeImpact, GateFinding, Margin, RepositorySource, ScenarioVerdict
from kschedctl.reports.model import Blocked, Caveat, SourcePlace
from kschedctl.sources.files.content import STDIN, Input, RenderedManifests
from kschedctl.sources.manifests.repository import Repository
from kschedctl.sources.manifests.value_origins import value_origins
from kschedctl.sources.parsing.provenance import ManifestDocument
from kschedctl.whatif.scenarios.scenario import Scenario


def repository_sources(
    scenario: Scenario,
    verdict: ScenarioVerdict,
    impact: ChangeImpact | None,
    release: ManifestSet,
    open_stdin: Callable[[], BinaryIO | None],
    blocked: Sequence[Blocked] = (),
) -> Iterator[RepositorySource]:
    """Yield the line to edit for each finding in a Helm template's or a kustomization's output."""
    margins = impact.lost_margins if impact else []
    items: list[GateFinding | Caveat | Margin] = [*verdict.findings, *verdict.blockers, *margins]
    places = {item.source: None for item in items if item.source}
    if not (places or verdict.blockers):
        return
    repository = Repository()
    paths = {"stdin": STDIN} | {path: path for path in scenario.manifests if isinstance(path, RenderedManifests)}
    objects = {
        (place.file, place.document): obj for obj, place in zip(release.objects, release.source_locations, strict=True)
    }
    documents = {
        (document.position.file, document.position.number): document
        for document in (release.raw_input.documents if release.raw_input else ())
    }

    @cache
    def lines_of(file: str) -> list[bytes]:
        if file in paths or os.path.isfile(file):  # a pipe cannot be read again
            with suppress(InputError):  # the rendered line is reported instead
                source = Input.from_path(paths.get(file, file), open_stdin() if file == "stdin" else None)
                return bytes(source.read()).splitlines()
        return []

    def source_of(place: SourcePlace) -> Place | None:
        obj = objects.get((place.file, place.document))
        line = place.line or 1
        kind, _, name = user_facing_key(obj) if obj else ("", "", "")
        document = documents.get((place.file or "", place.document))
        if document and (value_place := _failing_value(document, line, _blamed_paths(blocked, kind, name))):
            return value_place
        line_text = b"".join(lines_of(place.file or "")[line - 1 : line]).decode(errors="replace")
        return repository.source_of(Place(place.file, template=place.template), kind, name, line_text)

    scenario_place = SourcePlace.of(scenario.locate_field())
    for place in places:
        if place.file and place.file != scenario_place.file and (source := source_of(place)):
            yield RepositorySource(place, SourcePlace.of(source))
    # Code scanning requires a location, and without a scenario file only the manifests have one.
    if not scenario_place.file and release.source_locations:
        first_place = next((place for place in places if place.file), SourcePlace.of(release.source_locations[0]))
        source = source_of(first_place)
        yield RepositorySource(scenario_place, SourcePlace.of(source) if source else first_place)


def _blamed_paths(blocked: Sequence[Blocked], kind: str, name: str) -> list[str]:
    """Return the fields of an object that the causes name, the most likely first."""
    return [
        setting.path
        for entry in blocked
        for setting in entry.cause.settings
        if setting.path and setting.object and (setting.object.kind, setting.object.name) == (kind, name)
    ]


def _failing_value(document: ManifestDocument, line: int, blamed_paths: Sequence[str]) -> Place | None:
    """Locate the changed Helm value that sets a rendered line, or else a field that a cause names."""
    origins = value_origins(document)
    failing = [origin for origin in origins if document.position.line_of(origin.field) == line]
    failing += (
        origin for path in blamed_paths for origin in origins if f"{pointer(*origin.field)}/".startswith(f"{path}/")
    )
    return Place(failing[0].file, line=failing[0].line) if failing else None
