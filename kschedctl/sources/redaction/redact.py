"""Redact the names in a snapshot."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.sources.completeness import PARTIAL_INPUT
from kschedctl.sources.pod_templates import fold_pods, unfold_pods
from kschedctl.sources.redaction.cluster_autoscaler import with_resolved_groups
from kschedctl.sources.redaction.derived_names import DerivedName
from kschedctl.sources.redaction.names import NameCategory, NameCollector, NameMapper, NameReplacer
from kschedctl.sources.redaction.rules import rewrite_object
from kschedctl.sources.redaction.values import RedactionScope, uid
from kschedctl.sources.snapshot import Header, Note, PodRow, RecordedOrigin, Snapshot

NAMES = "names"
"""The `Header.redacted` entry for replaced names."""

_DEVICE_STRINGS_KEPT_NOTE = Note(
    code="device-texts-kept",
    text="device attribute and selector strings were not redacted, because a selector inspects their content",
)
_ORDINAL = re.compile(r"-[0-9]+")


class Redacted(Struct, frozen=True):
    """A redacted snapshot, with `originals` mapping each replacement to the original name."""

    snapshot: Snapshot
    originals: Mapping[str, str]


def redact_names(snapshot: Snapshot) -> Redacted:
    """Replace names consistently without changing scheduling decisions."""
    pods = [obj for obj in snapshot.objects if isinstance(obj, Pod)]
    others = with_resolved_groups([obj for obj in snapshot.objects if not isinstance(obj, Pod)])
    texts, rows = fold_pods(pods)
    templates = [msgspec.json.decode(text, type=Pod) for text in texts]
    collected = NameCollector()
    _rewrite_all(others, templates, rows, collected)
    _record_derivations(pods, others, collected)
    replacements = NameReplacer(collected)
    objects = [*_rewrite_all(others, templates, rows, replacements)]
    header = _redact_header(snapshot.header)
    if collected.inspects_strings:
        header = replace(header, notes=(*header.notes, _DEVICE_STRINGS_KEPT_NOTE))
    return Redacted(Snapshot(header, objects), replacements.originals)


def _rewrite_all(
    others: Iterable[TopLevel], templates: list[Pod], rows: Iterable[PodRow], names: NameMapper
) -> list[TopLevel]:
    objects = [rewrite_object(obj, _scope(obj, names)) for obj in others]
    rewritten = [rewrite_object(template, _scope(template, names)) for template in templates]
    scopes = [_scope(template, names) for template in templates]
    new_rows = [_redact_row(row, scopes[row.template]) for row in rows]
    return [*objects, *unfold_pods([pod for pod in rewritten if isinstance(pod, Pod)], new_rows)]


def _scope(obj: TopLevel, names: NameMapper) -> RedactionScope:
    return RedactionScope(names, obj.namespace if KIND_BY_TYPE[type(obj)].namespaced else "")


def _redact_row(row: PodRow, scope: RedactionScope) -> PodRow:
    return replace(
        row,
        name=scope.names.local(scope.namespace, row.name),
        uid=uid(row.uid, scope),
        node_name=scope.names.cluster_scoped(NameCategory.NODE, row.node_name),
    )


def _record_derivations(pods: Iterable[Pod], others: Iterable[TopLevel], names: NameMapper) -> None:
    """Record the names derived from others: StatefulSet pods and generated PVCs."""
    for pod in pods:
        if pod.name:
            _record_pod_derivations(pod, names)
    claims = [obj for obj in others if isinstance(obj, PersistentVolumeClaim)]
    for owner in (obj for obj in others if isinstance(obj, StatefulSet)):
        for template in owner.spec.volume_claim_templates:
            prefix = f"{template.name}-"
            claim_pattern = re.compile(re.escape(f"{prefix}{owner.name}") + f"({_ORDINAL.pattern})")
            for claim in claims:
                match = claim_pattern.fullmatch(claim.name)
                if match and claim.namespace == owner.namespace:
                    pod_name = f"{owner.name}{match[1]}"
                    names.derived(owner.namespace, pod_name, DerivedName("", owner.name, match[1]))
                    names.derived(owner.namespace, claim.name, DerivedName(prefix, pod_name, ""))


def _record_pod_derivations(pod: Pod, names: NameMapper) -> None:
    owner = pod.metadata.controller
    if owner is not None and owner.kind == "StatefulSet":
        suffix = pod.name.removeprefix(owner.name)
        if suffix != pod.name and _ORDINAL.fullmatch(suffix):
            names.derived(pod.namespace, pod.name, DerivedName("", owner.name, suffix))
    for name, parts in _claims_named_after(pod):
        names.derived(pod.namespace, name, parts)


def _claims_named_after(pod: Pod) -> Iterator[tuple[str, DerivedName]]:
    for volume in pod.spec.volumes:
        if volume.ephemeral is not None:
            yield (
                f"{pod.name}-{volume.name}",
                DerivedName("", pod.name, f"-{volume.name}", is_ephemeral_claim=True),
            )
        elif volume.persistent_volume_claim is not None:
            name = volume.persistent_volume_claim.claim_name
            if name.endswith(f"-{pod.name}"):
                yield name, DerivedName(name.removesuffix(pod.name), pod.name, "")


def _redact_header(header: Header) -> Header:
    """Remove the origin and the free text from a header, since they may contain names."""
    return replace(
        header,
        origin=RecordedOrigin(),
        redacted=(NAMES,),
        missing=tuple(replace(entry, message="") for entry in header.missing),
        notes=tuple(
            Note(code=note.code, text=PARTIAL_INPUT.get(note.code, f"{note.code} (details redacted)"))
            for note in header.notes
        ),
        kept_annotations=(),
    )
