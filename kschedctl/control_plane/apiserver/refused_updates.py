"""Find the immutable fields that a manifest changes in an object that has no pods."""

from __future__ import annotations

from kschedctl.control_plane.admission.rejection import FieldProblem, RuleViolation
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.admission.validation.object_types import type_of
from kschedctl.control_plane.admission.validation.other_updates import other_update_problems
from kschedctl.control_plane.admission.validation.placeholders import with_marked_capitals
from kschedctl.control_plane.apiserver.earlier_versions import Document, EarlierVersions, with_kept_fields
from kschedctl.control_plane.apiserver.guessed_values import with_placeholders
from kschedctl.control_plane.apiserver.policies.documents import typed_document
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.objects.core import PriorityClass, ResourceQuota
from kschedctl.objects.dra import ResourceClaim, ResourceClaimTemplate
from kschedctl.objects.storage import CsiDriver, StorageClass
from kschedctl.sources.applied.fingerprints import with_fingerprints
from kschedctl.sources.parsing.placeholder_text import is_placeholder
from kschedctl.sources.stored_forms.reduction import reduce_object

_TYPED_KINDS = (CsiDriver, PriorityClass, ResourceClaim, ResourceClaimTemplate, ResourceQuota, StorageClass)
"""A snapshot has some of their immutable fields."""
_DATA_TYPES = ("v1/ConfigMap", "v1/Secret")
_DATA_FIELDS = ("data", "binaryData")


def refused_update(
    request: AdmissionRequest, document: Document, earlier: EarlierVersions, *, is_exact: bool
) -> RuleViolation | None:
    """Return the first such field. With `is_exact`, the request's object is the known result of the apply."""
    old, new = request.old_object, request.object
    if old is None and new is not None and request.key.kind != "Service":  # a snapshot has only some Services
        return None
    violation = _refused_change(request, document, earlier)
    if (violation and violation.is_certain) or old is None or new is None or not isinstance(old, _TYPED_KINDS):
        return violation
    live, written = (typed_document(reduce_object(each)) for each in (old, new))
    result = written if is_exact else with_kept_fields(written, live, {})
    problem = next(other_update_problems(live, with_marked_capitals(result, earlier.manifest)), None)
    is_certain = any(other_update_problems(live, with_marked_capitals(result)))
    return _violation(problem, _undo_step(request), is_certain=is_certain) or violation


def _undo_step(request: AdmissionRequest) -> str:
    return f"Undo that change, or give the {request.key.kind} a new name"


def _refused_change(request: AdmissionRequest, document: Document, earlier: EarlierVersions) -> RuleViolation | None:
    """Compare whole documents. The base revision proves no refusal, because it may never have been applied."""
    kind = request.key.kind
    live = earlier.live
    if not (live or earlier.manifest):
        return None
    written, manifest = _comparable(document), _comparable(earlier.manifest)
    if not live:
        problem = next(other_update_problems(manifest, written), None)
        step = f"If the base revision is deployed, undo that change or give the {kind} a new name"
        return _violation(problem, step, is_certain=False)
    if type_of(document) not in _DATA_TYPES:
        if not any(other_update_problems(live, with_kept_fields(written, live, manifest))):
            return None  # a CRD is large, and marking it takes time
        written = with_marked_capitals(written, manifest)  # a word that differs from the live one was replaced
    elif not _has_keys(live):  # an export may have been stripped of its data
        live = {**live, **{name: written[name] for name in _DATA_FIELDS}}
    elif not manifest and _has_keys(written):  # no other writer can have added a key to immutable data
        manifest = {name: live[name] for name in _DATA_FIELDS}
    problem = next(other_update_problems(live, with_kept_fields(written, live, manifest)), None)
    # The apply may keep a field that the manifest has dropped, and a pipeline may replace a part of a value.
    is_certain = any(other_update_problems(live, with_kept_fields(_literal(document), live, {})))
    return _violation(problem, _undo_step(request), is_certain=is_certain)


def _violation(problem: FieldProblem | None, step: str, *, is_certain: bool) -> RuleViolation | None:
    return RuleViolation.of(problem, rule="apply-rejected", next_step=step, is_certain=is_certain) if problem else None


def _has_keys(document: Document) -> bool:
    return any(key != "" for name in _DATA_FIELDS for key in document[name])


def _comparable(document: Document) -> Document:
    """Return a manifest whose data are fingerprints, as those of a Secret already are. A guess has none."""
    masked = with_placeholders(document)
    if type_of(document) not in _DATA_TYPES:
        return masked
    fingerprints = Field("", document if document["kind"] == "Secret" else with_fingerprints(document))
    data = {}
    for name in _DATA_FIELDS:
        values = Field("", document)[name].mapping
        guessed = {key: "" for key, text in Field("", masked)[name].mapping.items() if text != values.get(key)}
        data[name] = fingerprints[name].mapping | guessed
    return {**masked, **data}


def _literal(document: Document) -> Document:
    """Return a `_comparable` manifest in which no value that may have a placeholder can differ."""
    comparable = _comparable(document)
    if type_of(document) != "v1/ConfigMap":
        return comparable if type_of(document) in _DATA_TYPES else with_marked_capitals(comparable)
    entries = Field("", with_marked_capitals(document))["data"].entries
    unknown = {key: "" for key, entry in entries.items() if is_placeholder(entry.text)}
    return {**comparable, "data": comparable["data"] | unknown}
