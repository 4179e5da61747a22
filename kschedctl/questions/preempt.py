"""The Python API of `preempt`: which pods a pod would preempt, on which node, and what happens to them.

    from kschedctl import Cluster, preempt

    for answer in preempt(Cluster.load("prod.json.gz"), "trainer.yaml"):
        print(answer.pod.full_name, answer.outcome, answer.nominated_node)
        for victim in answer.victims:
            print(victim.full_name, victim.priority, victim.owner)

Each result is a `kschedctl.reports.preempt.model.Preemption`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager
from typing import BinaryIO

from msgspec.structs import replace

from kschedctl.admission.invalid import Invalid
from kschedctl.cluster.pods import PodRecord
from kschedctl.errors import Place
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.ask import (
    PodQuestion,
    question_of_existing,
    questions_of_manifests,
    questions_of_pending,
)
from kschedctl.questions.cluster import Cluster
from kschedctl.reports.explain.build import ReportHead
from kschedctl.reports.preempt.build import answer_of, refusal_answer
from kschedctl.reports.preempt.model import Preemption
from kschedctl.reports.rooms.build import rooms_now
from kschedctl.scheduling.decision import Decision
from kschedctl.whatif.evaluation.explain import evaluating_resize, judging, running_on
from kschedctl.whatif.evaluation.preemption import PreemptionStudy, study


def preempt(
    cluster: Cluster,
    *paths: str,
    namespace: str | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> list[Preemption]:
    """Evaluate preemption for each pod in the manifests, and one replica of each workload, separately.

    The manifests' other objects are applied first.

    Raises:
        InputError: The manifests are invalid or contain no pod.
        InputErrors: There are several such problems.
        UnsupportedError: The result depends on an unsupported feature.
    """
    questions = questions_of_manifests(cluster, paths, namespace=namespace, stdin=stdin, observer=observer)
    return [preempt_question(one) for one in questions]


def preempt_existing(
    cluster: Cluster, name: str, namespace: str = "default", kind: str = "pod"
) -> Preemption:
    """Evaluate preemption for a pod in the cluster, or one more replica of a workload.

    A running pod is evaluated as if it were recreated, unless kube-scheduler would evaluate its deferred resize.

    Raises:
        UsageError: The object was not found, or would create no pod.
    """
    return preempt_question(question_of_existing(cluster, name, namespace, kind))


def preempt_pending(cluster: Cluster, namespace: str | None = None) -> Iterator[Preemption]:
    """Evaluate preemption for each pending pod separately, in one namespace or in all.

    Equivalent pods share one report and are listed in `pod.equal_pods`. Reports are built lazily.
    """
    return (preempt_question(one, rooms=False) for one in questions_of_pending(cluster, namespace))


def preempt_pod(cluster: Cluster, pod: Pod | PodRecord, place: Place | None = None) -> Preemption:
    """Evaluate preemption for a new or existing pod. `place` is its source location."""
    return preempt_question(PodQuestion(cluster, pod, place))


def preempt_question(question: PodQuestion, *, rooms: bool = True) -> Preemption:
    """Evaluate preemption for one pod. `rooms` includes every node's capacity in the report."""
    if not question.cluster.autoscales or (scale_up := question.scale_up()) is None:
        return _preempt(question, rooms=rooms)
    with scale_up.applied():
        report = _preempt(question, rooms=rooms)
    return replace(report, cluster=scale_up.summarize(report.cluster, with_victims=True))


def _preempt(question: PodQuestion, *, rooms: bool) -> Preemption:
    cluster, summary = question.cluster, question.cluster_summary  # before the pod is added
    node = running_on(cluster.session, question.pod)
    resizing = next((pod for pod in cluster.session.deferred_resizes if pod is question.pod), None)
    evaluation: AbstractContextManager[Decision | Invalid]
    if resizing is None:
        evaluation = judging(cluster.session, question.pod, question.others)
    else:
        evaluation = evaluating_resize(cluster.session, resizing)
    with evaluation as found:
        if isinstance(found, Invalid):
            summary = cluster.checked(summary, question.subject(found))
            head = ReportHead(cluster.scheduler_summary(None), summary)
            return refusal_answer(found, head, question.pod_summary(running_on=node))
        analysis = study(cluster.session, found)
        subject = question.subject(found, list(_all_victims(analysis)), is_resize=resizing is not None)
        summary = cluster.checked(summary, subject)
        profile = found.framework.profile if found.framework else None
        head = ReportHead(cluster.scheduler_summary(profile), summary)
        who = question.pod_summary(priority=found.pod.priority, running_on=node)
        profiles = [known.scheduler_name for known in cluster.scheduler.profiles]
        answer = answer_of(analysis, head, who, profiles)
        return replace(answer, rooms=rooms_now(found.cluster)) if rooms else answer


def _all_victims(analysis: PreemptionStudy) -> Iterator[PodRecord]:
    """Yield the victims, including those that the replacement pods preempt."""
    if analysis.of_group:
        yield from (analysis.decision.cluster.pods.records[pod] for pod in analysis.charges)
    remaining = list(analysis.cascade.victims) if analysis.cascade else []
    while remaining:
        victim = remaining.pop()
        remaining += victim.victims
        yield victim.pod
