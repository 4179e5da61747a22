"""Pod selection and output shared by `explain` and `preempt`."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from io import BytesIO
from typing import TYPE_CHECKING, BinaryIO, Generic, TypeVar

from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.objects.phrases import names_text
from kschedctl.objects.selectors import Selector
from kschedctl.observer import SILENT
from kschedctl.questions.ask import (
    PodQuestion,
    overview_of,
    question_of_existing,
    questions_of_manifests,
    questions_of_pending,
    questions_of_resizes,
)
from kschedctl.questions.explain import explain_not_started
from kschedctl.reports.document import Headline, ReportDocument
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.not_started import is_not_started
from kschedctl.reports.explain.overview import HeadlineOf, overview_document
from kschedctl.reports.model import Report
from kschedctl.reports.tone import Tone
from kschedctl.sources.namespacing import explicit_namespace
from kschedctl.whatif.evaluation.equal_pods import equal_pods
from kschedctl.whatif.evaluation.references import resolve_reference
from kschedctl.writers.kinds import Writer

from .change_options import PreparedChanges
from .errors import ExitCode
from .inputs import load_cluster, load_clusters, split_arguments
from .options import CandidateOptions, ClusterOptions, ReportOptions, SchedulerOptions
from .output import ReportedAnswers, emit_pieces, look_of

if TYPE_CHECKING:
    from kschedctl.cluster.pods import PodRecord
    from kschedctl.framework.timings import Timings
    from kschedctl.observer import Observer
    from kschedctl.questions.cluster import Cluster
    from kschedctl.reports.versions.model import ExplanationVersions

A = TypeVar("A", bound=Report)


class PodArguments(Struct, frozen=True):
    """The pods to evaluate. `pending` is set if they were listed from the cluster's pending pods."""

    question: Sequence[PodQuestion]
    pending: bool = False
    not_started: Sequence[Explanation] = ()
    """If no pod was named: reports on the pods that are bound but still Pending."""
    resizes: Sequence[PodQuestion] = ()
    """If no pod was named: the running pods whose deferred resize kube-scheduler would evaluate."""

    def answers(self, answer: Callable[[PodQuestion], A]) -> Iterable[A]:
        """Evaluate the pods. Pending pods can number thousands, so they are evaluated lazily."""
        questions = [*self.question, *self.resizes]
        return _LazyResults(questions, answer) if self.pending else [answer(one) for one in questions]


class _LazyResults(Struct, Generic[A], frozen=True):
    """Results that are computed during iteration."""

    question: Sequence[PodQuestion]
    answer: Callable[[PodQuestion], A]

    def __iter__(self) -> Iterator[A]:
        return map(self.answer, self.question)


class _Recorded(Struct, Generic[A], frozen=True):
    """Passes results to the writer and records what the exit code depends on."""

    answers: Iterable[A]
    verdicts: ReportedAnswers

    def __iter__(self) -> Iterator[A]:
        for answer in self.answers:
            self.verdicts.add(answer)
            yield answer


def asked_for(
    arguments: Sequence[str],
    candidates: CandidateOptions,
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
) -> PodArguments:
    """Load the cluster and select pods by manifest, name or label. The default is all pending pods.

    Raises:
        KschedError: An input is invalid, or the selection matches no pod.
    """
    paths, references = _split(arguments, candidates, selector)
    loaded = load_cluster(
        cluster,
        scheduler,
        observer,
        beside=paths,
        every_failure=every_failure,
        namespace=_fallback_namespace(candidates),
        timings=timings,
        allowed=allowed,
    )
    loaded = changes.made_in(loaded, candidates.namespace, candidates=bool(paths))
    namespace = None if candidates.all_namespaces else candidates.namespace
    if selector:
        return _selected_questions(loaded, _select(loaded, selector, candidates))
    if not paths and not references:
        namespace = explicit_namespace(namespace)
        pending = questions_of_pending(loaded, namespace)
        not_started = explain_not_started(loaded, namespace) if with_not_started else []
        resizes = questions_of_resizes(loaded, namespace) if with_resizes else []
        if (
            not (pending or not_started or resizes)
            and (elsewhere := _pending_elsewhere(loaded, namespace)) is not None
        ):
            raise elsewhere
        return PodArguments(pending, pending=True, not_started=not_started, resizes=resizes)
    return PodArguments(_questions(loaded, paths, references, namespace, sys.stdin.buffer, observer))


def asked_in_versions(
    arguments: Sequence[str],
    candidates: CandidateOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    versions: tuple[str, str],
    observer: Observer,
    changes: PreparedChanges,
    selector: str | None = None,
    allowed: Sequence[str] = (),
) -> list[ExplanationVersions]:
    """Select pods as `asked_for` does and explain them with two scheduler versions."""
    from kschedctl.questions.versions import api_changes_of, explain_in_versions, questions_of_both_pending

    paths, references = _split(arguments, candidates, selector)
    before, after = load_clusters(
        cluster,
        scheduler,
        observer,
        versions,
        beside=paths,
        every_failure=True,
        namespace=_fallback_namespace(candidates),
        allowed=allowed,
    )
    before, after = (
        changes.made_in(one, candidates.namespace, candidates=bool(paths)) for one in (before, after)
    )
    namespace = None if candidates.all_namespaces else candidates.namespace
    if selector:
        references = [f"{pod.namespace}/pod/{pod.name}" for pod in _select(before, selector, candidates)]
    if not paths and not references:
        namespace = explicit_namespace(namespace)
        pending = questions_of_both_pending((before, after), namespace)
        if not pending[0] and (elsewhere := _pending_elsewhere(before, namespace)) is not None:
            raise elsewhere
        return explain_in_versions(pending)
    stdin = sys.stdin.buffer.read() if "-" in paths else b""
    questions = [
        _questions(one, paths, references, namespace, BytesIO(stdin), note)
        for one, note in ((before, observer), (after, SILENT))
    ]
    api = api_changes_of((before, after), paths, namespace, stdin) if paths else []
    return explain_in_versions((questions[0], questions[1]), api)


def _fallback_namespace(candidates: CandidateOptions) -> str:
    """Return the namespace to read if cluster-wide listing is forbidden.

    For single pods, the context's namespace counts as explicit. Other commands read a partial cluster only with `-n`.
    """
    return str(candidates.namespace or "")


def _questions(
    loaded: Cluster,
    paths: Sequence[str],
    references: Sequence[str],
    namespace: str | None,
    stdin: BinaryIO,
    observer: Observer,
) -> list[PodQuestion]:
    question = questions_of_manifests(loaded, paths, namespace=namespace, stdin=stdin, observer=observer)
    resolved = [resolve_reference(loaded.objects, text, namespace) for text in references]
    return question + [question_of_existing(loaded, ref.name, ref.namespace, ref.kind) for ref in resolved]


def _split(
    arguments: Sequence[str], candidates: CandidateOptions, selector: str | None
) -> tuple[list[str], list[str]]:
    """Return the manifest paths and the object references. As in kubectl, `pods` may precede `-l`."""
    paths, references = split_arguments(arguments)
    if references in (["po"], ["pod"], ["pods"]) and selector:
        references = []
    paths = candidates.paths(paths)
    if selector and (paths or references):
        raise UsageError("-l selects pods in the cluster and cannot be combined with files or names")
    return paths, references


def _select(cluster: Cluster, selector: str, candidates: CandidateOptions) -> list[PodRecord]:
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


def _selected_questions(cluster: Cluster, pods: Sequence[PodRecord]) -> PodArguments:
    """Explain equivalent pending pods once, and running pods one by one."""
    pending = not pods[0].pod.node_name
    groups = equal_pods(cluster.session, pods) if pending else [[pod] for pod in pods]
    questions = [PodQuestion(cluster, first, cluster.place, equals=others) for first, *others in groups]
    return PodArguments(questions, pending=pending)


def _pending_elsewhere(cluster: Cluster, namespace: str | None) -> UsageError | None:
    """Return an error if only other namespaces have pending pods, which suggests a wrong `-n`."""
    others = sorted({one.pod.namespace for one in questions_of_pending(cluster)})
    if namespace is None or not others:
        return None
    return UsageError(
        f"no pending pods in namespace {namespace}",
        hint=f"Pods are pending in {names_text(others)}. Use -A, or pass a file or pod name.",
    )


def tell(
    candidates: PodArguments,
    answers: Iterable[A],
    write: Writer[A],
    headline: HeadlineOf,
    report: ReportOptions,
) -> ExitCode:
    """Print the results and return the exit code.

    A list of several pending pods starts with an overview.
    """
    above: list[ReportDocument] = []
    if candidates.pending and not (candidates.question or candidates.not_started or candidates.resizes):
        above = [ReportDocument(Headline(Tone.YES, "No pending pods in the cluster"))]
    if candidates.pending and candidates.question[1:]:
        # Building the overview raises any error before output starts.
        overview = overview_of(candidates.question)
        first, text = candidates.question[0], headline(overview)
        summary = first.cluster_summary
        if first.cluster.autoscales and (scale_up := first.scale_up()):
            summary, text = scale_up.summarize(summary), f"{text} (with autoscaling)"
        above = [overview_document(overview, text, summary)]
    recorded = _Recorded(answers, ReportedAnswers())
    emit_pieces(write(recorded, look_of(report), above), report)
    return recorded.verdicts.exit_code(report)
