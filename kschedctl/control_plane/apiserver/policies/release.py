"""What policies need to know about a release: its manifests as written, and what its deploy tool adds to them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.policies import PolicyRequest
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import AdmissionInputs
from kschedctl.control_plane.workloads.release import Release
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.products.deploy_tools import CHART_LABEL, HELM, DeployTool
from kschedctl.sources.recorded.full_objects import Key

_UNKNOWN_VALUE: Final = "unknown"


class WrittenRelease:
    """The manifests of a question."""

    def __init__(self, inputs: AdmissionInputs) -> None:
        self._inputs = inputs
        manifests = inputs.release
        by_id = manifests.documents_by_id()
        self.documents: dict[Key, Mapping[str, Any]] = {
            key_of(obj): by_id[id(obj)] for obj in manifests.objects if id(obj) in by_id
        }
        sources = manifests.raw_input.documents if manifests.raw_input else ()
        self._rendered_ids = {id(source.data) for source in sources if source.position.template}

    @cached_property
    def _release(self) -> Release:
        return Release(self._inputs.release.objects, self._inputs.cluster.store)

    def as_deployed(self, view: PolicyRequest, request: AdmissionRequest) -> Iterator[PolicyRequest]:
        """Yield a manifest's request with the metadata of its deploy tool, and without if that tool is a guess."""
        if managers := self._release.managers:
            for tool in managers:
                view = _with_metadata(view, tool, request)
            yield view
            return
        yield view
        labels = view.document["metadata"].get("labels", {})
        is_chart = (
            id(request.document) in self._rendered_ids
            or bool(request.place and request.place.template)
            or CHART_LABEL in labels.items()
        )
        if is_chart or self._release.tool is not HELM:
            tool = self._release.tool
            yield replace(_with_metadata(view, tool, request), assumption=f"the metadata that {tool.name} adds")


def _with_metadata(view: PolicyRequest, tool: DeployTool, request: AdmissionRequest) -> PolicyRequest:
    metadata = dict(view.document["metadata"])
    if not tool.marks_hooks and tool.hooks.keys() & Field("", metadata)["annotations"].mapping.keys():
        return view
    guessed_keys: list[str] = []
    for part, added in tool.added_metadata.items():
        written = Field("", metadata)[part].mapping
        known = {**written, **(getattr(request.old_object.metadata, part) if request.old_object else {})}
        metadata[part] = {**written, **{key: value or known.get(key, _UNKNOWN_VALUE) for key, value in added.items()}}
        guessed_keys += (key for key, value in added.items() if not value and key not in known)
    return replace(
        view, document={**view.document, "metadata": metadata}, open_fields=(*view.open_fields, *guessed_keys)
    )
