"""What the input shows about the object that a manifest updates, beyond the fields that are simulated."""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import AdmissionInputs
from kschedctl.sources.applied.applied_configuration import applied_configuration
from kschedctl.sources.applied.kept_annotations import LAST_APPLIED

Document = Mapping[str, Any]


class EarlierVersions(NamedTuple):
    """Each is empty if the input lacks it.

    Attributes:
        live: The object in an export. The data of a ConfigMap or Secret are fingerprints.
        manifest: The manifest in the base revision, or else what the live object shows of the last one.
    """

    live: Document
    manifest: Document


def earlier_versions(request: AdmissionRequest, document: Document, inputs: AdmissionInputs) -> EarlierVersions:
    """Find them for the manifest of a request."""
    live = exported_object(request, document, inputs)
    annotations = Field("", live).at("metadata.annotations").mapping
    if request.old_object is not None:
        annotations = annotations or request.old_object.metadata.annotations
    manifest = inputs.cached(_base_documents).get(_identity(document))
    return EarlierVersions(live, manifest or last_applied(annotations, document) or applied_configuration(live))


def exported_object(request: AdmissionRequest, document: Document, inputs: AdmissionInputs) -> Document:
    """Return the live object of a manifest, or an empty one. A simulated object that is recreated has none."""
    if request.object is not None and request.old_object is None:
        return {}
    namespace = Field("", document).at("metadata.namespace").text or request.key.namespace or inputs.release.namespace
    return (
        inputs.cluster.exported.find(str(document.get("apiVersion")), request.key.kind, namespace, request.key.name)
        or {}
    )


def with_kept_fields(written: Any, live: Any, earlier: Any) -> Any:
    """Return a manifest with the live fields that an apply may leave: those that no manifest has set."""
    if isinstance(written, dict) and isinstance(live, dict):
        earlier = earlier if isinstance(earlier, dict) else {}
        kept = {name: value for name, value in live.items() if name not in earlier}
        return kept | {
            name: with_kept_fields(each, live.get(name), earlier.get(name)) for name, each in written.items()
        }
    # A list is replaced, but the webhook that has completed its items would do so again.
    if isinstance(written, list) and isinstance(live, list) and len(written) == len(live):
        is_aligned = isinstance(earlier, list) and len(earlier) == len(live)
        return list(map(with_kept_fields, written, live, earlier if is_aligned else [None] * len(live)))
    return written


def last_applied(annotations: Mapping[str, Any], document: Document) -> Document:
    """Return the last-applied configuration among some annotations, if it has the type of a manifest."""
    with suppress(ValueError, RecursionError):
        manifest = json.loads(Field("", annotations)[LAST_APPLIED].text)
        if isinstance(manifest, dict) and _identity(manifest)[:2] == _identity(document)[:2]:
            return manifest
    return {}


def _base_documents(inputs: AdmissionInputs) -> dict[tuple[str, ...], Document]:
    return {_identity(document): document for document in inputs.release.base_documents}


def _identity(document: Document) -> tuple[str, ...]:
    paths = ("apiVersion", "kind", "metadata.namespace", "metadata.name")
    return tuple(Field("", document).at(path).text for path in paths)
