"""Select the pods that `explain` and `preempt` are asked about."""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import chain
from typing import TYPE_CHECKING, Generic, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.diagnosis.findings.checks.past_preemptions import may_have_evictions
from kschedctl.errors import UsageError
from kschedctl.objects.core import Namespace
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import Selector
from kschedctl.objects.text.phrases import format_names
from kschedctl.observer import SILENT
from kschedctl.operations.explain.joint_trials import explain_together
from kschedctl.operations.shared.inputs.manifests import read_manifests
from kschedctl.operations.shared.inputs.pod_selection import (
    PodEvaluationRequest,
    caveats_if_none,
    is_new_in,
    request_for_reference,
    requests_for_pending_pods,
    requests_for_resizes,
    requests_from_manifests,
)
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.not_started import is_not_started
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat, NamedObject, Report
from kschedctl.sources.loading.paths import rereadable
from kschedctl.sources.namespacing import explicit_namespace
from kschedctl.whatif.evaluation.equivalent_pods import group_equivalent_pods
from kschedctl.writers.formats import Format

from .change_options import PreparedChanges
from .inputs import load_cluster, load_clusters
from .options import ClusterOptions, ManifestOptions, ReportOptions, SchedulerOptions
from .pod_arguments import split_arguments
from .question_scope import QuestionScope

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.control_plane.scheduler.framework.timings import Timings
    from kschedctl.observer import Observer
    from kschedctl.operations.cluster import Cluster
    from kschedctl.operations.explain.shortfalls import StuckWorkloads
    from kschedctl.reports.versions.model import ExplanationVersions

A = TypeVar("A", bound=Report)


class SelectedPods(Struct, frozen=True):
    """The pods to evaluate. `pending` is set if they were listed from the cluster's pending pods."""

    requests: Sequence[PodEvaluationRequest]
    pending: bool = False
    stuck: StuckWorkloads | None = None
    """If no pod was named: everything that the workloads lack. `requests` are its unscheduled pods."""
    resizes: Sequence[PodEvaluationRequest] = ()
    """If no pod was named: the running pods whose deferred resize kube-scheduler would evaluate."""
    namespace: str | None = None
    """If no pod was named: the namespace that was asked about."""
    hint: str = ""
    """If that namespace has no pending pods: where others are, and which nodes are down."""
    caveats: Sequence[Caveat] = ()
    """If nothing is pending: what may hide a pending pod from the input. Also `eviction_note`."""
    evicted: Sequence[Explanation] = ()
    """The reports on the named pods that no longer run, and on workloads that need none."""
    eviction_note: Caveat | None = None
    """If no pod was named: the recent evictions."""
    header: ReportHeader | None = None
    """If nothing is pending: the scheduler and the cluster, since no report names them."""

    @property
    def is_empty(self) -> bool:
        """Whether no pod was named, and none is pending or missing."""
        return self.pending and not (self.requests or (self.stuck and self.stuck.reports) or self.resizes)

    def shows_reports(self, report: ReportOptions, *, has_details: bool) -> bool:
        """Return whether the reports are printed. In the default format, a long list has only its overview."""
        is_default_output = report.output is Format.TABLE and not report.quiet and not has_details
        return not (is_default_output and self.stuck is not None and self.stuck.is_long)

    def shared_fixes(self) -> list[FixReport]:
        """Search for the fixes with which all of them pass."""
        from kschedctl.operations.explain.shortfalls import fixes_for_selection

        return fixes_for_selection(self.requests, self.stuck) if self.requests or self.stuck else []

    def fixes_for(self, workloads: Collection[NamedObject]) -> list[FixReport]:
        """Search for the fixes of some of the listed workloads."""
        from kschedctl.operations.explain.row_fixes import fixes_for_workloads

        if not self.pending:
            return self.shared_fixes()
        return fixes_for_workloads(workloads, self.requests, self.stuck)

    def evaluate(self, evaluate_pod: Callable[[PodEvaluationRequest], A]) -> Iterable[A]:
        """Evaluate the pods. Pending pods can number thousands, so they are evaluated lazily."""
        requests = [*self.requests, *self.resizes]
        return (
            _LazyResults(requests, evaluate_pod) if self.pending else [evaluate_pod(request) for request in requests]
        )

    def explain(self, explain_one: Callable[[PodEvaluationRequest], Explanation]) -> Iterable[Explanation]:
        """Explain the pods, and those that their workloads lack."""
        if any(request.base_cluster is not None for request in self.requests):
            from kschedctl.operations.explain.shortfalls import explain_missing_first

            return [
                *self.evicted,
                *explain_together(list(explain_missing_first(self.requests, explain_one)), self.requests),
            ]
        evaluated = self.evaluate(explain_one)
        if not self.pending:
            evaluated = explain_together(list(evaluated), self.requests)
        reports = chain(self.evicted, evaluated, self.stuck.reports if self.stuck else ())
        if (note := self.eviction_note) is None:
            return reports
        return (replace(report, recent_evictions=note.reason) for report in reports)


class _LazyResults(Struct, Generic[A], frozen=True):
    """Results that are computed during iteration."""

    requests: Sequence[PodEvaluationRequest]
    evaluate: Callable[[PodEvaluationRequest], A]

    def __iter__(self) -> Iterator[A]:
        return map(self.evaluate, self.requests)


def select_pods(
    arguments: Sequence[str],
    manifest_options: ManifestOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    observer: Observer,
    *,
    changes: PreparedChanges,
    selector: str | None = None,
    every_failure: bool = False,
    timings: Timings | None = None,
    with_shortfalls: bool = False,
    with_resizes: bool = False,
    with_victims: bool = False,
    allowed: Sequence[str] = (),
    loaded: Cluster | None = None,
) -> SelectedPods:
    """Load the cluster unless it is `loaded`, and select pods by manifest, name or label.

    The default is all pending pods.

    Raises:
        KschedError: An input is invalid, or the selection matches no pod.
    """
    manifest_paths, object_references = _split_pod_arguments(arguments, manifest_options, selector)
    loaded_cluster = loaded or load_cluster(
        cluster,
        scheduler,
        observer,
        other_paths=manifest_paths,
        every_failure=every_failure,
        timings=timings,
        allowed=allowed,
        scope=_scope(manifest_options, manifest_paths, object_references, changes, with_victims=with_victims),
    )
    if selector:
        changed_cluster = changes.apply_to(loaded_cluster)
        if with_shortfalls:
            return _selection_by_state(changed_cluster, selector, manifest_options)
        return _selection_for_pods(changed_cluster, _select_by_label(changed_cluster, selector, manifest_options))
    manifest_paths = [rereadable(path, sys.stdin.buffer) for path in manifest_paths]
    namespace = None if manifest_options.all_namespaces else manifest_options.namespace
    return select_after_changes(
        loaded_cluster, changes, manifest_paths, object_references, namespace, observer, with_shortfalls, with_resizes
    )


def select_after_changes(
    cluster: Cluster,
    changes: PreparedChanges,
    manifest_paths: Sequence[str],
    object_references: Sequence[str],
    namespace: str | None,
    observer: Observer,
    with_shortfalls: bool = False,
    with_resizes: bool = False,
) -> SelectedPods:
    """Change the cluster, and select pods by manifest or name, or else all pending pods."""
    if manifest_paths or object_references:
        reports: list[Explanation] = []
        if with_shortfalls and object_references:
            is_changed = bool(manifest_paths) or changes.options.has_changes
            object_references, reports = _sort_out(cluster, object_references, namespace, is_changed=is_changed)
        requests = _pod_requests(cluster, changes, manifest_paths, object_references, namespace, observer)
        return SelectedPods(requests, evicted=reports)
    cluster = changes.apply_to(cluster)
    namespace = explicit_namespace(namespace)
    stuck = _stuck_workloads(cluster, namespace) if with_shortfalls else None
    pending_requests = stuck.pending if stuck else requests_for_pending_pods(cluster, namespace)
    resize_requests = requests_for_resizes(cluster, namespace) if with_resizes else []
    selection = SelectedPods(pending_requests, True, stuck, resize_requests, namespace)
    if stuck and (note := _eviction_note(stuck)):
        selection = replace(selection, eviction_note=note, caveats=[note])
    if pending_requests or (stuck and stuck.reports) or resize_requests:
        return selection
    if Pod in cluster.absent or Node in cluster.absent:  # plain files do not say that they are only a part
        cluster.require_nodes()
    from kschedctl.whatif.down_nodes import down_nodes_text  # only an empty list needs it

    hint = f"{down_nodes_text(cluster.records, namespace)} {_other_namespaces_hint(cluster, namespace)}".strip()
    caveats = [*caveats_if_none(cluster, namespace), *selection.caveats]
    header = ReportHeader(cluster.scheduler_summary(None), cluster.summary)
    return replace(selection, hint=hint, caveats=caveats, header=header)


def _sort_out(
    cluster: Cluster, references: Sequence[str], namespace: str | None, *, is_changed: bool
) -> tuple[list[str], list[Explanation]]:
    """Return the pods and workloads to evaluate, and the reports on those that have no pod to schedule."""
    from kschedctl.operations.explain.idle_objects import explain_idle  # a manifest needs neither
    from kschedctl.whatif.evaluation.concerned_workloads import concerned_workloads

    remaining = []
    reports = []
    for text in references:
        for reference in concerned_workloads(cluster.records, text, namespace) or [text]:
            report = _evicted_report(cluster, reference, namespace)
            if report is None and not is_changed:  # a change may give it a pod
                report = explain_idle(cluster, reference, namespace)
            if report is not None:
                reports.append(report)
            elif reference == text or reference not in remaining:
                remaining.append(reference)
    return remaining, reports


def _evicted_report(cluster: Cluster, reference: str, namespace: str | None) -> Explanation | None:
    if not cluster.input.cached(may_have_evictions):
        return None
    from kschedctl.operations.explain.evicted_pods import explain_evicted  # few inputs have an eviction

    return explain_evicted(cluster, reference, namespace)


def _eviction_note(stuck: StuckWorkloads) -> Caveat | None:
    if not stuck.cluster.input.cached(may_have_evictions):
        return None
    from kschedctl.operations.explain.evicted_pods import recent_evictions_note  # few inputs have an eviction

    return recent_evictions_note(stuck)


def _stuck_workloads(cluster: Cluster, namespace: str | None) -> StuckWorkloads:
    from kschedctl.operations.explain.shortfalls import StuckWorkloads

    return StuckWorkloads(cluster, namespace)


def explain_with_versions(
    arguments: Sequence[str],
    manifest_options: ManifestOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    versions: tuple[str, str],
    observer: Observer,
    changes: PreparedChanges,
    selector: str | None = None,
    allowed: Sequence[str] = (),
) -> list[ExplanationVersions]:
    """Select pods as `select_pods` does and explain them with two scheduler versions."""
    from kschedctl.operations.compare.versions import (
        explain_in_versions,
        manifest_api_changes,
        pending_requests_by_version,
    )

    manifest_paths, references = _split_pod_arguments(arguments, manifest_options, selector)
    first, second = load_clusters(
        cluster,
        scheduler,
        observer,
        versions,
        other_paths=manifest_paths,
        every_failure=True,
        allowed=allowed,
        scope=_scope(manifest_options, manifest_paths, references, changes),
    )
    manifest_paths = [rereadable(path, sys.stdin.buffer) for path in manifest_paths]
    namespace = None if manifest_options.all_namespaces else manifest_options.namespace
    if selector:
        pods = _select_by_label(changes.apply_to(first), selector, manifest_options)
        references = [f"{pod.namespace}/pod/{pod.name}" for pod in pods]
    if not manifest_paths and not references:
        first = changes.apply_to(first)
        second = changes.apply_to(second)
        namespace = explicit_namespace(namespace)
        pending_requests = pending_requests_by_version((first, second), namespace)
        if not pending_requests[0] and (hint := _other_namespaces_hint(first, namespace)):
            observer.note(hint)
        return explain_in_versions(pending_requests)
    requests = (
        _pod_requests(first, changes, manifest_paths, references, namespace, observer),
        _pod_requests(second, changes, manifest_paths, references, namespace, SILENT),
    )
    api_changes = manifest_api_changes((first, second), manifest_paths, namespace, b"") if manifest_paths else []
    return explain_in_versions(requests, api_changes)


def _scope(
    options: ManifestOptions,
    paths: Sequence[str],
    references: Sequence[str],
    changes: PreparedChanges,
    *,
    with_victims: bool = False,
) -> QuestionScope:
    """Return what a selection of pods is about. The victims of a preemption can be in any namespace."""
    is_narrowed = not options.all_namespaces and (paths or references or explicit_namespace(options.namespace))
    is_cluster_wide = with_victims or not is_narrowed
    return QuestionScope(
        options.namespace, paths, references, changes.options.has_changes, is_cluster_wide, is_about_single_pods=True
    )


def _pod_requests(
    cluster: Cluster,
    changes: PreparedChanges,
    manifest_paths: Sequence[str],
    object_references: Sequence[str],
    namespace: str | None,
    observer: Observer,
) -> list[PodEvaluationRequest]:
    """Select the pods of the manifests, and then the named ones. The manifests' other objects apply to both."""

    def from_manifests() -> list[PodEvaluationRequest]:
        changed_cluster = changes.apply_to(cluster, manifest_paths, namespace)
        return requests_from_manifests(changed_cluster, manifest_paths, namespace=namespace, observer=observer)

    if not object_references:
        return from_manifests()
    requests = []
    if manifest_paths:
        release = read_manifests(cluster, manifest_paths, namespace=namespace, observer=observer)
        requests = from_manifests() if release.pods_and_workloads else []
        changed_cluster = changes.apply_after(release, cluster)
        object_references = [text for text in object_references if not is_new_in(release, cluster, text, namespace)]
    else:
        changed_cluster = changes.apply_to(cluster)
    return requests + [request_for_reference(changed_cluster, text, namespace) for text in object_references]


def _split_pod_arguments(
    arguments: Sequence[str], manifest_options: ManifestOptions, selector: str | None
) -> tuple[list[str], list[str]]:
    """Return the manifest paths and the object references. As in kubectl, `pods` may precede `-l`."""
    manifest_paths, object_references = split_arguments(arguments)
    if object_references in (["po"], ["pod"], ["pods"]) and selector:
        object_references = []
    manifest_paths = manifest_options.paths(manifest_paths)
    if selector and (manifest_paths or object_references):
        raise UsageError("-l selects pods in the cluster and cannot be combined with files or names")
    return manifest_paths, object_references


def _select_by_label(cluster: Cluster, selector: str, manifest_options: ManifestOptions) -> list[PodRecord]:
    """Return the pending pods that match the selector, or the running ones if none is pending."""
    from kschedctl.whatif.changes.targets import parse_selector

    namespace = None if manifest_options.all_namespaces else manifest_options.namespace
    label_selector = Selector(parse_selector(selector))
    session = cluster.session
    not_started = [record for record in session.cluster.pods.records if is_not_started(record.pod)]
    for records in (session.pending(), not_started, session.cluster.pods.records):
        in_namespace = (record for record in records if namespace in (None, record.namespace))
        if pods := [record for record in in_namespace if label_selector.matches(record.pod.labels)]:
            return pods
    if namespace is None:
        raise UsageError(f"no pods match {selector!r}")
    raise UsageError(f"no pods match {selector!r} in namespace {namespace}", hint="Use -A to search all namespaces.")


def _selection_by_state(cluster: Cluster, selector: str, options: ManifestOptions) -> SelectedPods:
    """Select as `_select_by_label` does, without hiding an unready pod. If all pods have finished, select those."""
    from kschedctl.whatif.changes.targets import parse_selector

    label_selector = Selector(parse_selector(selector))
    pods = [
        pod
        for pod in cluster.records.store.all(Pod)
        if options.all_namespaces or options.namespace in (None, pod.namespace)
        if label_selector.matches(pod.metadata.labels)
    ]
    if pods and all(pod.is_terminal for pod in pods):
        references = [f"{pod.namespace}/pod/{pod.name}" for pod in pods]
        return SelectedPods([], evicted=_sort_out(cluster, references, None, is_changed=False)[1])
    selection = _selection_for_pods(cluster, _select_by_label(cluster, selector, options))
    selected = {request.pod.full_name for request in selection.requests}
    unready = (pod for pod in pods if pod.status.phase == "Running" and not (is_ready(pod) or pod.is_terminating))
    hidden = (cluster.session.find(pod.namespace, pod.name) for pod in unready if pod.full_name not in selected)
    requests = [PodEvaluationRequest(cluster, record, cluster.place) for record in hidden if record]
    return SelectedPods([*selection.requests, *requests]) if requests else selection


def _selection_for_pods(cluster: Cluster, pods: Sequence[PodRecord]) -> SelectedPods:
    """Explain equivalent pending pods once, and running pods one by one."""
    is_pending = not pods[0].pod.node_name
    groups = group_equivalent_pods(cluster.session, pods) if is_pending else [[pod] for pod in pods]
    requests = [
        PodEvaluationRequest(cluster, first, cluster.place, equivalent_pods=others) for first, *others in groups
    ]
    return SelectedPods(requests, pending=is_pending)


def _other_namespaces_hint(cluster: Cluster, namespace: str | None) -> str:
    """Say where pods are pending, given a namespace that has none.

    Raises:
        UsageError: The input has no trace of that namespace, but has other Namespaces or pending pods.
    """
    namespaces = sorted({request.pod.namespace for request in requests_for_pending_pods(cluster)})
    if namespace is None:
        return ""
    hint = f"Pods are pending in {format_names(namespaces)}. Use -A, or pass a file or pod name." if namespaces else ""
    if all(namespace != (obj.name if type(obj) is Namespace else obj.metadata.namespace) for obj in cluster.objects):
        if hint:
            raise UsageError(f"no pending pods in namespace {namespace}", hint=hint)
        if namespace != "default" and any(type(obj) is Namespace for obj in cluster.objects):
            raise UsageError(f"namespace {namespace!r} not found", hint="Check -n, or use -A.")
    return hint
