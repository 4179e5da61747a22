"""Apply `-n` to manifests as kubectl does, and to the output of a chart as Helm does."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.errors import InputError
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.manifest_spec import pod_spec_of
from kschedctl.objects.meta import TopLevel
from kschedctl.products.deploy_tools import CHART_LABEL
from kschedctl.sources.files.content import CHART_PREFIX
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.operators.embedded_template import embedded_template_path


class DefaultNamespace(str):
    """A kubeconfig context's namespace. Unlike one passed with `-n`, it allows objects in other namespaces."""


def explicit_namespace(namespace: str | None) -> str | None:
    """Return the namespace unless it is only a default."""
    return None if isinstance(namespace, DefaultNamespace) else namespace


def with_default_namespace(obj: TopLevel, namespace: str | None) -> TopLevel:
    """Set the namespace of a namespaced object that has none."""
    if not namespace or obj.metadata.namespace or not KIND_BY_TYPE[type(obj)].namespaced:
        return obj
    return replace(obj, metadata=replace(obj.metadata, namespace=str(namespace)))


def namespace_conflicts(loaded_objects: LoadedObjects, namespace: str | None) -> Iterator[InputError]:
    """Yield an error for each object whose namespace conflicts with `-n`. For Helm, that is only a default."""
    if not explicit_namespace(namespace):
        return
    objects = {i: obj for i, obj in enumerate(loaded_objects.objects) if KIND_BY_TYPE[type(obj)].namespaced}
    places = {i: loaded_objects.place_of(i) for i in objects}
    helm_files = {
        places[i].file
        for i, obj in objects.items()
        if places[i].template or CHART_LABEL in obj.metadata.labels.items()
    }
    # This is what `helm template` writes without -n. The release would be evaluated in the wrong namespace.
    lacked_namespace = {obj.metadata.namespace for obj in objects.values() if pod_spec_of(obj)} == {"default"}
    derived = {i for document in loaded_objects.documents for i in document.object_indexes[:-1]}
    for i, obj in objects.items():
        # A custom resource is reported once, through its last workload. A chart was rendered with -n.
        if i in derived or (places[i].file or "").startswith(CHART_PREFIX):
            continue
        written = obj if embedded_template_path(obj) is None else obj.metadata.controller or obj
        is_from_helm = places[i].file in helm_files
        if obj.metadata.namespace in ("", namespace) or (is_from_helm and not lacked_namespace):
            continue
        yield InputError(
            f"{written.kind} {obj.namespace}/{written.name} has a namespace that does not match -n {namespace}",
            place=places[i],
            hint=f"Pass -n {namespace} to helm template too, or omit it here."
            if is_from_helm
            else "For manifests in several namespaces, omit -n and any namespace key of a scenario.",
        )
