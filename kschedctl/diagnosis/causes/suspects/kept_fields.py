"""Relate a blocked workload to the live fields that its apply keeps, which no line of its manifest shows."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.suspect import Suspect, SuspectField, field_label, value_text
from kschedctl.objects.patches.json_patch import pointer, pointer_tokens, remove_op
from kschedctl.objects.reporting.report_object import Setting

if TYPE_CHECKING:
    from kschedctl.control_plane.workloads.merge.documents import KeptField

_NEEDS: Final = ("containers", "initContainers", "resources", "volumes", "resourceClaims", "securityContext")
"""Someone has added them because the pods need them, so a smaller value may be a fix, but their removal is none."""


def kept_field_of(setting: Setting, release: ManifestSet) -> KeptField | None:
    """Return the kept field that has a setting in it, if someone has set that field."""
    merge = release.merges.get(key_of_named(setting.object)) if setting.object else None
    field = merge.kept_field_at(setting.path) if merge else None
    return field if field and field.is_setting else None


def kept_field_sentences(settings: Sequence[Setting], release: ManifestSet) -> list[str]:
    """Say who has set those of a cause's settings that the manifests lack."""
    sentences: dict[str, str] = {}
    for setting in settings:
        if field := kept_field_of(setting, release):
            label = field_label(pointer_tokens(setting.path))
            sentences.setdefault(
                field.name,
                f"The setting {label} does not come from the manifest: {field.setter} has set it in the cluster, "
                "and the apply keeps it.",
            )
    return list(sentences.values())


def kept_field_suspects(key: WorkloadKey, release: ManifestSet) -> Iterator[Suspect]:
    """Yield the removal of each kept field that restricts a workload, such as a nodeSelector that was set by hand."""
    merge = release.merges.get(key)
    for field in merge.kept if merge else ():
        if field.is_setting and not any(name in _NEEDS for name in field.keyed_path):
            label = field_label(field.path)
            evidence = SuspectField(key, pointer(*field.path), label, now=value_text(field.value))
            operations = (remove_op(*field.path),)
            yield Suspect(f"Remove {label}", (evidence,), operations, looks_meant=True, kind=FixKind.SETTING)
