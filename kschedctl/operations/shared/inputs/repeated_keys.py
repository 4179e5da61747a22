"""Refuse a repeated YAML key if the release passes through Kustomize, as all that Flux deploys does."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.control_plane.apiserver.apply_method import ApplyMethods
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.release import Release
from kschedctl.errors import InputError
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.manifests.repository import Repository
from kschedctl.sources.parsing.provenance import ManifestDocument
from kschedctl.whatif.ordered_bundles import is_in_bundle


def repeated_key_errors(
    documents: Sequence[ManifestDocument], manifests: ManifestSet, cluster_objects: Sequence[TopLevel]
) -> Iterator[InputError]:
    """Yield an error for each repeated key that the deploy tool refuses."""
    methods = ApplyMethods(manifests, Release(manifests.objects, cluster_objects))
    repository = Repository()

    def refusing_tool(document: ManifestDocument) -> str:
        if document.object_indexes:
            applier = methods.of_object(manifests.objects[document.object_indexes[-1]]).applier
        else:
            applier = methods.of_document(document.data).applier
        if applier.refuses_repeated_keys:
            return applier.name
        if is_in_bundle(document.place, manifests.skipped_objects):
            return "Flux"
        return "Kustomize" if repository.is_in_kustomization(document.position.file) else ""

    # The items of a List share a position.
    refusals = {
        id(document.position): (document.position, tool) for document in documents if (tool := refusing_tool(document))
    }
    for position, tool in refusals.values():
        for repeated in position.repeated_keys:
            hint = f"Remove one of them. {tool} deploys this manifest, and refuses a repeated key."
            yield InputError(repeated.message, place=position.at_line(repeated.line), hint=hint)
