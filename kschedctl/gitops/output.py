"""Write applications as files for the gate, with their outcomes as annotations."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path

from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import Document, Key, application_name, dump, key_of, mark, objects_in
from kschedctl.gitops.revision import RENDERERS
from kschedctl.gitops.unrendered import reduced_resource
from kschedctl.products.sync_errors import REASON, RENDERED, SYNC_ERROR
from kschedctl.sources.repository import RENDERED_SUFFIX


def annotated_documents(checkout: Checkout) -> dict[str, list[Document]]:
    """Return the resource and the objects of each application."""
    return {
        name: [_annotated(checkout, obj) for obj in (application.resource, *application.documents) if obj]
        for name, application in checkout.applications.items()
    }


def reason_of(application: RenderedApplication) -> str:
    """Return why an application fails or is uncertain."""
    if application.failure and application.failure.sync_error:
        return application.failure.message
    reasons = [*application.doubts, *([application.error.message] if application.error else [])]
    return "; ".join(dict.fromkeys(reasons))


def _annotated(checkout: Checkout, document: Document) -> Document:
    if isinstance(document, str):
        return document
    obj = {field: value for field, value in document.items() if field != "sops"}
    application = checkout.applications.get(application_name(obj)) if key_of(obj)[:2] in RENDERERS else None
    if application is None or not application.resource:
        return obj
    if application.state != "true" and obj.get("spec") == application.resource.get("spec"):
        obj = reduced_resource(application)
    annotations = {
        RENDERED: application.state,
        SYNC_ERROR: application.failure and application.failure.sync_error,
        REASON: reason_of(application) or "; ".join(dict.fromkeys(application.assumptions)),
    }
    obj["metadata"] = dict(obj["metadata"])
    mark([obj], "annotations", {name: str(value) for name, value in annotations.items() if value}, overwrites=True)
    return obj


def write_applications(
    directory: Path, documents: Mapping[str, list[Document]], names: Sequence[str], skipped_keys: set[Key]
) -> None:
    """Write a file for each of these applications. An object that several have goes to the last."""
    directory.mkdir(parents=True, exist_ok=True)
    for old_file in directory.glob(f"*{RENDERED_SUFFIX}"):
        old_file.unlink()
    objects = [obj for name in names for obj in objects_in(documents.get(name, ()))]
    last_copies = {key_of(obj): obj for obj in objects if key_of(obj) not in skipped_keys}
    dropped_ids = {id(obj) for obj in objects if last_copies.get(key_of(obj)) is not obj}
    for name in names:
        if kept := [document for document in documents.get(name, ()) if id(document) not in dropped_ids]:
            stem = re.sub(r"[^A-Za-z0-9_-]+", ".", name).strip(".")[:200] or "root"
            with (directory / f"{stem}{RENDERED_SUFFIX}").open("a", encoding="utf-8") as file:  # stems may collide
                file.write(dump(kept))
