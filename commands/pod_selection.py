"""Pod selection and output shared by `explain` and `preempt`."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from io import BytesIO
from typing import TYPE_CHECKING, BinaryIO, Generic, TypeVar

from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.objects.phrases import format_names
from kschedctl.objects.selectors import Selector
from kschedctl.observer import SILENT
from kschedctl.operations.explain import explain_not_started
from kschedctl.operations.pod_selection import (
    PodEvaluationRequest,
    overview_of,
    request_for_existing,
    requests_for_pending_pods,
    requests_for_resizes,
    requests_from_manifests,
)
from kschedctl.reports.document import Headline, ReportDocument
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.not_started import is_not_started
from kschedctl.reports.explain.pending_overview import HeadlineBuilder, overview_document
from kschedctl.reports.model import Report
from kschedctl.reports.tone import Tone
from kschedctl.sources.namespacing import explicit_namespace
from kschedctl.whatif.evaluation.equivalent_pods import group_equivalent_pods
from kschedctl.whatif.evaluation.references import resolve_reference
from kschedctl.writers.writer_loading import Writer

from .change_options import PreparedChanges
from .errors import ExitCode
from .inputs import load_cluster, load_clusters, split_arguments
from .options import ClusterOptions, ManifestOptions, ReportOptions, SchedulerOptions
from .output import ReportedAnswers, display_options, emit_chunks

if TYPE_CHECKING:
    from kschedctl.observer import Observer
    from kschedctl.operations.cluster import Cluster
    from kschedctl.reports.versions.model import ExplanationVersions
    from kschedctl.scheduler.cache.pod_table import PodRecord
    from kschedctl.scheduler.framework.timings import Timings

A = TypeVar("A", bound=Report)


class SelectedPods(Struct, frozen=True):
    """The pods to evaluate. `pending` is set if they were listed from the cluster's pending pods."""

    requests: Sequence[PodEvaluationRequest]
    pending: bool = False
    not_started: Sequence[Explanation] = ()
    """If no pod was named: reports on the pods that are bound but still Pending."""
    resizes: Sequence[PodEvaluationRequest] = ()
    """If no pod was named: the running pods whose deferred resize kube-scheduler would evaluate."""

    def evaluate(self, evaluate_pod: Callable[[PodEvaluationRequest], A]) -> Iterable[A]:
        """Evaluate the pods. Pending pods can number thousands, so they are evaluated lazily."""
        requests = [*self.requests, *self.resizes]
        return (
            _LazyResults(requests, evaluate_pod)
            if self.pending
            else [evaluate_pod(request) for request in requests]
        )


class _LazyResults(Struct, Generic[A], frozen=True):
    """Results that are computed during iteration."""

    requests: Sequence[PodEvaluationRequest]
    evaluate: Callable[[PodEvaluationRequest], A]

    def __iter__(self) -> Iterator[A]:
        return map(self.evaluate, self.requests)


class _OutcomeRecorder(Struct, Generic[A], frozen=True):
    """Passes results to the writer and records what the exit code depends on."""

    results: Iterable[A]
    verdicts: ReportedAnswers

    def __iter__(self) -> Iterator[A]:
        for result in self.results:
            self.verdicts.add(result)
            yield result


def select_pods(
    arguments: Sequence[str],
    candidates: ManifestOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    observer: Observer,
    *,
    changes: PreparedChanges,
    selector: str | None = None,
    every_failure: bool = False,
    timings: Timings | None = None,
    with_not_started: bool = False,
    with_resizes: bool = False,
    allowed: Sequence[str] = (),
) -> SelectedPods:
    """Load the cluster and select pods by manifest, name or label. The default is all pending pods.

    Raises:
        KschedError: An input is invalid, or the selection matches no pod.
    """
    paths, references = _split_pod_arguments(arguments, candidates, selector)
    loaded = load_cluster(
        cluster,
        scheduler,
        observer,
        other_paths=paths,
        every_failure=every_failure,
        namespace=_fallback_namespace(candidates),
        timings=timings,
        allowed=allowed,
    )
    loaded = changes.apply_to(loaded, candidates.namespace, has_manifests=bool(paths))
    namespace = None if candidates.all_namespaces else candidates.namespace
    if selector:
        return _selection_for_pods(loaded, _select_by_label(loaded, selector, candidates))
    if not paths and not references:
        namespace = explicit_namespace(namespace)
        pending = requests_for_pending_pods(loaded, namespace)
        not_started = explain_not_started(loaded, namespace) if with_not_started else []
        resizes = requests_for_resizes(loaded, namespace) if with_resizes else []
        if (
            not (pending or not_started or resizes)
            and (namespace_error := _wrong_namespace_error(loaded, namespace)) is not None
        ):
            raise namespace_error
        return SelectedPods(pending, pending=True, not_started=not_started, resizes=resizes)
    return SelectedPods(_pod_requests(loaded, paths, references, namespace, sys.stdin.buffer, observer))


def explain_with_versions(
    arguments: Sequence[str],
    candidates: ManifestOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    versions: tuple[str, str],
    observer: Observer,
    changes: PreparedChanges,
    selector: str | None = None,
    allowed: Sequence[str] = (),
) -> list[ExplanationVersions]:
    """Select pods as `select_pods` does and explain them with two scheduler versions."""
    from kschedctl.operations.version_comparison import (
        explain_in_versions,
        manifest_api_changes,
        pending_requests_by_version,
    )

    paths, references = _split_pod_arguments(arguments, candidates, selector)
    before, after = load_clusters(
        cluster,
        scheduler,
        observer,
        versions,
        other_paths=paths,
        every_failure=True,
        namespace=_fallback_namespace(candidates),
        allowed=allowed,
    )
    before, after = (
        changes.apply_to(version_cluster, candidates.namespace, has_manifests=bool(paths))
        for version_cluster in (before, after)
    )
    namespace = None if candidates.all_namespaces else candidates.namespace
    if selector:
        references = [
            f"{pod.namespace}/pod/{pod.name}" for pod in _select_by_label(before, selector, candidates)
        ]
    if not paths and not references:
        namespace = explicit_namespace(namespace)
        pending = pending_requests_by_version((before, after), namespace)
        if not pending[0] and (namespace_error := _wrong_namespace_error(before, namespace)) is not None:
            raise namespace_error
        return explain_in_versions(pending)
    stdin = sys.stdin.buffer.read() if "-" in paths else b""
    requests = [
        _pod_requests(version_cluster, paths, references, namespace, BytesIO(stdin), version_observer)
        for version_cluster, version_observer in ((before, observer), (after, SILENT))
    ]
    api_changes = manifest_api_changes((before, after), paths, namespace, stdin) if paths else []
    return explain_in_versions((requests[0], requests[1]), api_changes)


def _fallback_namespace(candidates: ManifestOptions) -> str:
    """Return the namespace to read if cluster-wide listing is forbidden.

    For single pods, the context's namespace counts as explicit. Other commands read a partial cluster only with `-n`.
    """
    return str(candidates.namespace or "")


def _pod_requests(
    loaded: Cluster,
    paths: Sequence[str],
    references: Sequence[str],
    namespace: str | None,
    stdin: BinaryIO,
    observer: Observer,
) -> list[PodEvaluationRequest]:
    requests = requests_from_manifests(loaded, paths, namespace=namespace, stdin=stdin, observer=observer)
    resolved = [resolve_reference(loaded.objects, text, namespace) for text in references]
    return requests + [request_for_existing(loaded, ref.name, ref.namespace, ref.kind) for ref in resolved]


def _split_pod_arguments(
    arguments: Sequence[str], candidates: ManifestOptions, selector: str | None
) -> tuple[list[str], list[str]]:
    """Return the manifest paths and the object references. As in kubectl, `pods` may precede `-l`."""
    paths, references = split_arguments(arguments)
    if references in (["po"], ["pod"], ["pods"]) and selector:
        references = []
    paths = candidates.paths(paths)
    if selector and (paths or references):
        raise UsageError("-l selects pods in the cluster and cannot be combined with files or names")
    return paths, references


def _select_by_label(cluster: Cluster, selector: str, candidates: ManifestOptions) -> list[PodRecord]:
    """Return the pending pods that match the selector, or the running ones if none is pending."""
    from kschedctl.whatif.changes.targets import parse_selector

    namespace = None if candidates.all_namespaces else candidates.namespace
    labels = Selector(parse_selector(selector))
    session = cluster.session
    not_started = [record for record in session.cluster.pods.records if is_not_started(record.pod)]
    for records in (session.pending(), not_started, session.cluster.pods.records):
        if pods := [r for r in records if namespace in (None, r.namespace) and labels.matches(r.pod.labels)]:
            return pods
    if namespace is None:
        raise UsageError(f"no pods match {selector!r}")
    raise UsageError(
        f"no pods match {selector!r} in namespace {namespace}", hint="Use -A to search all namespaces."
    )


def _selection_for_pods(cluster: Cluster, pods: Sequence[PodRecord]) -> SelectedPods:
    """Explain equivalent pending pods once, and running pods one by one."""
    pending = not pods[0].pod.node_name
    groups = group_equivalent_pods(cluster.session, pods) if pending else [[pod] for pod in pods]
    requests = [
        PodEvaluationRequest(cluster, first, cluster.place, equivalent_pods=others)
        for first, *others in groups
    ]
    return SelectedPods(requests, pending=pending)


def _wrong_namespace_error(cluster: Cluster, namespace: str | None) -> UsageError | None:
    """Return an error if only other namespaces have pending pods, which suggests a wrong `-n`."""
    namespaces = sorted({request.pod.namespace for request in requests_for_pending_pods(cluster)})
    if namespace is None or not namespaces:
        return None
    return UsageError(
        f"no pending pods in namespace {namespace}",
        hint=f"Pods are pending in {format_names(namespaces)}. Use -A, or pass a file or pod name.",
    )


def print_pod_results(
    selection: SelectedPods,
    results: Iterable[A],
    write: Writer[A],
    headline: HeadlineBuilder,
    report: ReportOptions,
) -> ExitCode:
    """Print the results and return the exit code.

    A list of several pending pods starts with an overview.
    """
    above: list[ReportDocument] = []
    if selection.pending and not (selection.requests or selection.not_started or selection.resizes):
        above = [ReportDocument(Headline(Tone.YES, "No pending pods in the cluster"))]
    if selection.pending and selection.requests[1:]:
        # Building the overview raises any error before output starts.
        overview = overview_of(selection.requests)
        first, text = selection.requests[0], headline(overview)
        summary = first.cluster_summary
        if first.cluster.autoscales and (scale_up := first.simulate_scale_up()):
            summary, text = scale_up.summarize(summary), f"{text} (with autoscaling)"
        above = [overview_document(overview, text, summary)]
    recorded = _OutcomeRecorder(results, ReportedAnswers())
    emit_chunks(write(recorded, display_options(report), above), report)
    return recorded.verdicts.exit_code(report)
