"""Run `explain` or `simulate` with two versions of kube-scheduler.

The results are the models in `kschedctl.reports.versions.model`, which `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Sequence
from io import BytesIO

from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.single_pod import explain_request
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest, requests_for_pending_pods
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.simulate.api import SimulationQuestion, simulate_with_report
from kschedctl.reports.versions.api_changes import api_changes
from kschedctl.reports.versions.build import compare_explanations, compare_simulations
from kschedctl.reports.versions.model import ApiChange, ExplanationVersions, SimulationVersions
from kschedctl.whatif.manifests import load_manifests

ClusterPair = tuple[Cluster, Cluster]
"""The same objects, with two schedulers."""


def pending_requests_by_version(
    clusters: ClusterPair, namespace: str | None = None
) -> tuple[list[PodEvaluationRequest], list[PodEvaluationRequest]]:
    """Select the pending pods for each version, grouping those that are equivalent in both."""
    requests_by_version = [requests_for_pending_pods(cluster, namespace) for cluster in clusters]
    group_index_by_pod = [
        {name: index for index, request in enumerate(own_requests) for name in _covered_pod_names(request)}
        for own_requests in requests_by_version
    ]
    names_by_group_pair: dict[tuple[int, int], list[str]] = {}
    for name, group_index in group_index_by_pod[0].items():
        names_by_group_pair.setdefault((group_index, group_index_by_pod[1][name]), []).append(name)
    requests = [[_request_for_pods(cluster, pods) for pods in names_by_group_pair.values()] for cluster in clusters]
    return requests[0], requests[1]


def _covered_pod_names(request: PodEvaluationRequest) -> list[str]:
    return [request.pod.full_name, *(pod_record.full_name for pod_record in request.equivalent_pods)]


def _request_for_pods(cluster: Cluster, pod_names: Sequence[str]) -> PodEvaluationRequest:
    pod_records = [cluster.session.find(*pod_name.split("/", 1)) for pod_name in pod_names]
    representative_pod, *equivalent_pods = (pod_record for pod_record in pod_records if pod_record is not None)
    return PodEvaluationRequest(cluster, representative_pod, cluster.place, equivalent_pods=equivalent_pods)


def explain_in_versions(
    requests: tuple[Sequence[PodEvaluationRequest], Sequence[PodEvaluationRequest]],
    api_differences: Sequence[ApiChange] = (),
) -> list[ExplanationVersions]:
    """Explain the same pods in two versions.

    Args:
        requests: The pods for each version, in the same order.
        api_differences: Manifest content that one version does not accept. It is reported with the first pod.
    """
    return [
        compare_explanations(
            explain_request(first_request), explain_request(second_request), () if index else api_differences
        )
        for index, (first_request, second_request) in enumerate(zip(*requests, strict=True))
    ]


def simulate_in_versions(
    clusters: ClusterPair, question: SimulationQuestion, stdin: bytes = b"", observer: Observer = SILENT
) -> SimulationVersions:
    """Run `simulate` in two versions. `stdin` is the content for the path `-`."""
    version_reports = []
    for cluster in (cluster.with_autoscaler_changes(question.changes) for cluster in clusters):
        cluster = question.with_default_autoscaling(cluster)
        manifest_set = PreparedSimulation.read(cluster, question, BytesIO(stdin), observer).release
        run = simulate_with_report(cluster, question, manifest_set, observer, BytesIO(stdin))
        version_reports.append(run.report)
    api_differences = api_changes(manifest_set.objects, [cluster.scheduler.gates for cluster in clusters])
    return compare_simulations(version_reports[0], version_reports[1], api_differences)


def manifest_api_changes(
    clusters: ClusterPair, paths: Sequence[str], namespace: str | None, stdin: bytes
) -> list[ApiChange]:
    """Return the manifest content that one of the two versions does not accept as written."""
    manifest_set = load_manifests(paths, namespace=namespace, stdin=BytesIO(stdin))
    return api_changes(manifest_set.objects, [cluster.scheduler.gates for cluster in clusters])
