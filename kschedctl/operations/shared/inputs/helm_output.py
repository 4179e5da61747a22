"""Mark the manifests of a chart with what is known about the run of Helm that applies them."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.workloads.manifest_set import REFERENCED_KINDS, ManifestSet, record_of
from kschedctl.control_plane.workloads.release import is_hook
from kschedctl.errors import Place
from kschedctl.objects.meta import TopLevel
from kschedctl.operations.cluster import Cluster
from kschedctl.products.deploy_tools import HELM_ACTION
from kschedctl.sources.files.content import RenderedManifests
from kschedctl.sources.manifests.charts import RenderedChart
from kschedctl.sources.namespacing import DefaultNamespace
from kschedctl.sources.parsing.provenance import SkippedObject
from kschedctl.whatif.base_revision import with_unchanged_resources
from kschedctl.whatif.manifests import load_manifests


def as_applied_by_helm(manifests: ManifestSet, chart: RenderedChart, cluster: Cluster) -> ManifestSet:
    """Return the manifests with Helm's action, and with the objects of other kinds that it deletes."""
    if chart.stored.strip():
        previous = stored_release(chart, cluster)
        manifests = with_unchanged_resources(previous, manifests, cluster.objects)
        hooks = (obj for obj in manifests.skipped_objects if is_hook(record_of(obj)))  # no manifest stores them
        manifests = replace(manifests, base_objects=[*previous.skipped_objects, *hooks])
    elif dropped := list(_dropped_names(chart)):
        manifests = replace(manifests, base_objects=[*manifests.skipped_objects, *dropped])
    objects = (_with_annotation(obj, HELM_ACTION, chart.run.action) for obj in manifests.objects)
    return replace(manifests, objects=tuple(objects), helm=chart.run)


def stored_release(chart: RenderedChart, cluster: Cluster) -> ManifestSet:
    """Read the manifest of the revision that Helm upgrades."""
    stored = RenderedManifests("helm get manifest")
    stored.content = chart.stored
    namespace = DefaultNamespace(chart.run.namespace)
    return load_manifests([stored], namespace=namespace, pod_templates=cluster.pod_templates)


def _dropped_names(chart: RenderedChart) -> Iterator[SkippedObject]:
    for kind, namespace, name in chart.dropped:
        if kind in REFERENCED_KINDS:
            yield SkippedObject("v1", kind, Place(), {"metadata": {"name": name, "namespace": namespace}})


def _with_annotation(obj: TopLevel, key: str, value: str) -> TopLevel:
    return replace(obj, metadata=replace(obj.metadata, annotations={**obj.metadata.annotations, key: value}))
