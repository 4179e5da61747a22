"""Select pods as `explain` does, and explain them in two versions."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.observer import SILENT, Observer
from kschedctl.operations.compare.versions import (
    ClusterPair,
    explain_in_versions,
    manifest_api_changes,
    pending_requests_by_version,
)
from kschedctl.operations.explain.named_workload import has_created_all_pods
from kschedctl.operations.explain.selection import PodSelection, named_requests, other_namespaces_hint, select_by_label
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.versions.model import ExplanationVersions
from kschedctl.sources.namespacing import explicit_namespace


def explain_selection_in_versions(
    clusters: ClusterPair, selection: PodSelection, observer: Observer = SILENT
) -> list[ExplanationVersions]:
    """Compare the scheduling cycle of each selected pod. The default is all pending pods."""
    first, second = clusters
    if selection.selector:
        pods = select_by_label(selection.changed(first), selection)
        selection = replace(selection, selector=None, references=[f"{pod.namespace}/pod/{pod.name}" for pod in pods])
    if not (selection.manifests or selection.references):
        first, second = selection.changed(first), selection.changed(second)
        namespace = explicit_namespace(selection.namespace)
        pending_requests = pending_requests_by_version((first, second), namespace)
        if not pending_requests[0] and (hint := other_namespaces_hint(first, namespace)):
            observer.note(hint)
        return explain_in_versions(pending_requests)
    requests = (
        list(map(_as_spare, named_requests(first, selection, observer))),
        list(map(_as_spare, named_requests(second, selection, SILENT))),
    )
    paths = selection.manifests
    return explain_in_versions(
        requests, manifest_api_changes(clusters, paths, selection.namespace, b"") if paths else []
    )


def _as_spare(request: PodEvaluationRequest) -> PodEvaluationRequest:
    """Let a complete workload pass although one more pod lacks room."""
    if request.base_cluster is None:
        return request
    pods = request.base_cluster.records.store.descendant_pods(request.owner)
    is_complete = has_created_all_pods(request.base_cluster, request.owner) and all(pod.spec.node_name for pod in pods)
    return replace(request, is_spare=is_complete)
