"""Relate the objects and settings that a report names to the fields of a rendered pull request."""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import cached_property

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.gitops.charts.secrecy import public_texts
from kschedctl.gitops.edits.secret_lines import SecretLines
from kschedctl.gitops.pull_request import PullRequest
from kschedctl.gitops.tracing.field_changes import field_changes
from kschedctl.gitops.tracing.fields import Field
from kschedctl.gitops.tracing.source import WorkingTree
from kschedctl.gitops.tracing.tracer import Origin, Tracer
from kschedctl.objects.patches.json_patch import pointer_tokens
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.sources.files.content import RENDERED_PREFIX


def is_rendered(file: str | None) -> bool:
    """Return whether a report's file is an application that the gate has rendered."""
    return (file or "").startswith(RENDERED_PREFIX)


class RenderedFields:
    """The fields of one pull request, with their tracer."""

    def __init__(self, pull_request: PullRequest) -> None:
        self.pull_request = pull_request
        self.tracer = Tracer(WorkingTree(pull_request))

    @cached_property
    def secrets(self) -> SecretLines:
        """Which lines of the repository a report may repeat."""
        objects = [*self.tracer.objects.values(), *self.tracer.base_objects.values()]
        restorable = [revert.text for revert in self.tracer.files.reverts]
        return SecretLines(objects, public_texts(objects), restorable_texts=restorable)

    def key_of(self, subject: NamedObject | None) -> WorkloadKey | None:
        """Return the key of a rendered object, whose manifest may lack the namespace."""
        if subject is None:
            return None
        keys = (WorkloadKey(subject.kind, namespace, subject.name) for namespace in (subject.namespace or "", ""))
        return next((key for key in keys if key in self.tracer.objects), None)

    def field_of(self, setting: Setting) -> Field | None:
        """Return the field of a setting. For a mapping or a list, that is the first changed field in it."""
        if (key := self.key_of(setting.object)) is None:
            return None
        field = Field.at(key, self.tracer.objects[key], pointer_tokens(setting.path) if setting.path else ())
        inner = (each for each in self.changed_fields(key) if each.steps[: len(field.steps)] == field.steps)
        return next(inner, field if field.steps else None)

    def changed_fields(self, key: WorkloadKey) -> Iterator[Field]:
        """Yield the fields of an object that differ from the base revision. Labels and annotations come last."""
        obj, before = self.tracer.objects[key], self.tracer.base_objects.get(key)
        changes = field_changes(key, before, obj) if before else ()
        for change in sorted(changes, key=lambda change: (change.path[0] != "spec", "metadata" in change.path)):
            yield Field.at(key, obj, change.path)

    def origin_of(self, field: Field | None) -> Origin | None:
        """Return where a field is set, with the file as the user would type it."""
        origin = self.tracer.origin_of(field) if field else None
        return origin and origin._replace(file=self.typed_path(origin.file))

    def typed_path(self, name: str) -> str:
        """Return the path of a repository's file from the working directory."""
        return os.path.relpath(self.pull_request.root / name, self.pull_request.base.directory)
