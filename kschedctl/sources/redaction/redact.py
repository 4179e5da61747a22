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
from kschedctl.objects.usage import PodUsage, UsageSamples
from kschedctl.sources.redaction.cluster_autoscaler import with_resolved_groups
from kschedctl.sources.redaction.derived_names import DerivedName
from kschedctl.sources.redaction.names import NameCategory, NameCollector, NameMapper, NameReplacer
from kschedctl.sources.redaction.rules import rewrite_object
from kschedctl.sources.redaction.values import RedactionScope, uid
from kschedctl.sources.snapshots.completeness import PARTIAL_INPUT
from kschedctl.sources.snapshots.pod_templates import fold_pods, unfold_pods
from kschedctl.sources.snapshots.snapshot import Header, Note, PodRow, RecordedOrigin, Snapshot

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
    non_pod_objects = with_resolved_groups([obj for obj in snapshot.objects if not isinstance(obj, Pod)])
    encoded_templates, pod_rows = fold_pods(pods)
    templates = [msgspec.json.decode(encoded_template, type=Pod) for encoded_template in encoded_templates]
    name_collector = NameCollector()
    _rewrite_all(non_pod_objects, templates, pod_rows, name_collector)
    _record_derivations(pods, non_pod_objects, name_collector)
    name_replacer = NameReplacer(name_collector)
    objects = [*_rewrite_all(non_pod_objects, templates, pod_rows, name_replacer)]
    header = _redact_header(snapshot.header)
    if name_collector.inspects_strings:
        header = replace(header, notes=(*header.notes, _DEVICE_STRINGS_KEPT_NOTE))
    usage = UsageSamples.from_entries(_redact_samples(snapshot.usage, pods, name_replacer))
    return Redacted(Snapshot(header, objects, usage=usage), name_replacer.originals)


def _redact_samples(samples: UsageSamples, pods: list[Pod], names: NameMapper) -> Iterator[tuple[str, str, PodUsage]]:
    """Keep only the samples of these pods and their containers, because no other name has a replacement."""
    for pod, sample in samples.matched(pods):
        containers = tuple(replace(entry, name=names.text(entry.name)) for entry in sample.containers)
        yield names.namespace(pod.namespace), names.local(pod.namespace, pod.name), PodUsage(sample.time, containers)


def _rewrite_all(
    non_pod_objects: Iterable[TopLevel], templates: list[Pod], pod_rows: Iterable[PodRow], name_mapper: NameMapper
) -> list[TopLevel]:
    objects = [rewrite_object(obj, _redaction_scope(obj, name_mapper)) for obj in non_pod_objects]
    rewritten_templates = [rewrite_object(template, _redaction_scope(template, name_mapper)) for template in templates]
    template_scopes = [_redaction_scope(template, name_mapper) for template in templates]
    new_rows = [_redact_row(pod_row, template_scopes[pod_row.template]) for pod_row in pod_rows]
    return [*objects, *unfold_pods([pod for pod in rewritten_templates if isinstance(pod, Pod)], new_rows)]


def _redaction_scope(obj: TopLevel, name_mapper: NameMapper) -> RedactionScope:
    return RedactionScope(name_mapper, obj.namespace if KIND_BY_TYPE[type(obj)].namespaced else "")


def _redact_row(pod_row: PodRow, redaction_scope: RedactionScope) -> PodRow:
    return replace(
        pod_row,
        name=redaction_scope.names.local(redaction_scope.namespace, pod_row.name),
        uid=uid(pod_row.uid, redaction_scope),
        node_name=redaction_scope.names.cluster_scoped(NameCategory.NODE, pod_row.node_name),
    )


def _record_derivations(pods: Iterable[Pod], non_pod_objects: Iterable[TopLevel], name_mapper: NameMapper) -> None:
    """Record the names derived from others: StatefulSet pods and generated PVCs."""
    for pod in pods:
        if pod.name:
            _record_pod_derivations(pod, name_mapper)
    claims = [obj for obj in non_pod_objects if isinstance(obj, PersistentVolumeClaim)]
    for owner in (obj for obj in non_pod_objects if isinstance(obj, StatefulSet)):
        for template in owner.spec.volume_claim_templates:
            prefix = f"{template.name}-"
            claim_pattern = re.compile(re.escape(f"{prefix}{owner.name}") + f"({_ORDINAL.pattern})")
            for claim in claims:
                claim_name_match = claim_pattern.fullmatch(claim.name)
                if claim_name_match and claim.namespace == owner.namespace:
                    pod_name = f"{owner.name}{claim_name_match[1]}"
                    name_mapper.derived(owner.namespace, pod_name, DerivedName("", owner.name, claim_name_match[1]))
                    name_mapper.derived(owner.namespace, claim.name, DerivedName(prefix, pod_name, ""))


def _record_pod_derivations(pod: Pod, name_mapper: NameMapper) -> None:
    owner = pod.metadata.controller
    if owner is not None and owner.kind == "StatefulSet":
        suffix = pod.name.removeprefix(owner.name)
        if suffix != pod.name and _ORDINAL.fullmatch(suffix):
            name_mapper.derived(pod.namespace, pod.name, DerivedName("", owner.name, suffix))
    for name, derived_name in _claims_named_after(pod):
        name_mapper.derived(pod.namespace, name, derived_name)


def _claims_named_after(pod: Pod) -> Iterator[tuple[str, DerivedName]]:
    for volume in pod.spec.volumes:
        if volume.ephemeral is not None:
            yield (f"{pod.name}-{volume.name}", DerivedName("", pod.name, f"-{volume.name}", is_ephemeral_claim=True))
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
        missing=tuple(replace(missing_kind, message="") for missing_kind in header.missing),
        notes=tuple(
            Note(code=note.code, text=PARTIAL_INPUT.get(note.code, f"{note.code} (details redacted)"))
            for note in header.notes
        ),
        kept_annotations=(),
        policy_outcomes=header.policy_outcomes and {},  # their digests would confirm a guessed name
        served_kinds={},  # the API groups of a company's own operators carry its name
    )
