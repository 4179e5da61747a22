"""The Python API of `explain`: where a pod would be scheduled, or why it is unschedulable.

    from kschedctl import Cluster, explain, explain_existing

    cluster = Cluster.load("prod.json.gz")
    for answer in explain(cluster, "trainer.yaml"):
        print(answer.pod.full_name, answer.outcome, answer.selected_node)
        for group in answer.reasons:
            print(group.text, group.nodes)
    answer = explain_existing(cluster, "web-7", namespace="shop")

Each result is a `kschedctl.reports.explain.model.Explanation`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import BinaryIO

import msgspec

from kschedctl.admission.invalid import Invalid
from kschedctl.advice.costs import COSTS
from kschedctl.advice.guard import best_effort
from kschedctl.advice.limits import BRIEF, FULL, Limits
from kschedctl.cluster.pods import PodRecord
from kschedctl.errors import Place
from kschedctl.framework.configuration import Profile, SchedulerConfiguration
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.ask import (
    PodQuestion,
    question_of_existing,
    questions_of_manifests,
    questions_of_pending,
)
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.gates import deciding_gates
from kschedctl.questions.nodes import NodesAskedAbout, stories_of
from kschedctl.questions.policies import deciding_policies
from kschedctl.reports.explain.build import ReportHead, bound_explanation, explanation_of, refusal_of
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.not_started import is_not_started, not_started_report
from kschedctl.reports.explain.queue_state import queue_state, under_other_configuration
from kschedctl.reports.explain.rollout import predecessors_report
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.scheduling.node_search import sampling_target
from kschedctl.volumes.attached_elsewhere import ClaimUsers
from kschedctl.whatif.evaluation.explain import judging, running_on


def explain(
    cluster: Cluster,
    *paths: str,
    namespace: str | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> list[Explanation]:
    """Explain each pod in the manifests, and one replica of each workload, separately.

    The manifests' other objects are applied first, along with the PVCs and ResourceClaims that controllers
    would create.

    Raises:
        InputError: The manifests are invalid or contain no pod.
        InputErrors: There are several such problems.
        UnsupportedError: The result depends on an unsupported feature.
    """
    questions = questions_of_manifests(cluster, paths, namespace=namespace, stdin=stdin, observer=observer)
    return [explain_question(one) for one in questions]


def explain_existing(
    cluster: Cluster, name: str, namespace: str = "default", kind: str = "pod"
) -> Explanation:
    """Explain a pod in the cluster, or one more replica of a workload.

    A running pod is evaluated as if it were recreated.

    Raises:
        UsageError: The object was not found, or would create no pod.
    """
    return explain_question(question_of_existing(cluster, name, namespace, kind))


def explain_pending(cluster: Cluster, namespace: str | None = None) -> Iterator[Explanation]:
    """Explain each unscheduled pod separately, in one namespace or in all.

    Equivalent pods share one report and are listed in `pod.equal_pods`. Reports are built lazily to limit
    memory use.
    """
    return (explain_question(one, rooms=False) for one in questions_of_pending(cluster, namespace))


def explain_not_started(cluster: Cluster, namespace: str | None = None) -> list[Explanation]:
    """Explain the pods that are bound to a node but still Pending, in one namespace or in all."""
    records = cluster.session.cluster.pods.records
    bound = [r for r in records if is_not_started(r.pod) and namespace in (None, r.namespace)]
    return _explain_bound(cluster, bound) if bound else []


def _explain_bound(cluster: Cluster, records: Sequence[PodRecord]) -> list[Explanation]:
    state = cluster.session.cluster
    head, users = ReportHead(cluster.scheduler_summary(None), cluster.summary), ClaimUsers(state)
    return [
        bound_explanation(
            not_started_report(record, state, users),
            head,
            PodQuestion(cluster, record, cluster.place).pod_summary(
                priority=record.priority, running_on=record.pod.node_name
            ),
        )
        for record in records
    ]


def explain_pod(cluster: Cluster, pod: Pod, place: Place | None = None) -> Explanation:
    """Explain a pod that does not exist yet. `place` is its source location."""
    return explain_question(PodQuestion(cluster, pod, place))


def explain_question(
    question: PodQuestion,
    suggest: Limits | None = BRIEF,
    costs: Mapping[str, float] = COSTS,
    nodes: NodesAskedAbout | None = None,
    *,
    rooms: bool = True,
) -> Explanation:
    """Explain one pod.

    Args:
        question: The pod and its cluster.
        suggest: Limits of the search for fixes, or None to skip it.
        costs: The cost of each kind of fix.
        nodes: Nodes to report in detail.
        rooms: Whether to include every node's capacity.

    Raises:
        UsageError: A requested node was not found.
    """
    if nodes is None and isinstance(question.pod, PodRecord) and is_not_started(question.pod.pod):
        return _explain_bound(question.cluster, [question.pod])[0]
    if (scale_up := question.scale_up()) is None:
        return _explain(question, suggest, costs, nodes, rooms=rooms)
    with scale_up.applied():
        report = _explain(question, suggest, costs, nodes, rooms=rooms, has_new_nodes=scale_up.adds_nodes)
    fixes = report.suggestions if suggest is None else scale_up.fixes(report.suggestions)
    return msgspec.structs.replace(report, cluster=scale_up.summarize(report.cluster), suggestions=fixes)


def _explain(
    question: PodQuestion,
    suggest: Limits | None,
    costs: Mapping[str, float],
    nodes: NodesAskedAbout | None,
    *,
    rooms: bool,
    has_new_nodes: bool = False,
) -> Explanation:
    cluster, summary = question.cluster, question.cluster_summary  # before the pod is added
    node = running_on(cluster.session, question.pod)
    with judging(cluster.session, question.pod, question.others) as found:
        summary = cluster.checked(summary, question.subject(found))
        if isinstance(found, Invalid):
            head = ReportHead(cluster.scheduler_summary(None), summary)
            refusal = refusal_of(found, head, question.pod_summary(running_on=node))
            fixes = [] if suggest is None else _suggested(question, found, suggest, costs)
            return msgspec.structs.replace(
                refusal, suggestions=fixes, surprises=deciding_gates(question, found)
            )
        profile = found.framework.profile if found.framework else None
        head = ReportHead(cluster.scheduler_summary(profile), summary)
        report = explanation_of(
            found, head, question.pod_summary(priority=found.pod.priority, running_on=node)
        )
        # These notes compare with copies of the cluster, which lack the new nodes.
        notes = (
            [] if has_new_nodes else [*deciding_policies(question, found), *deciding_gates(question, found)]
        )
        if profile is not None and report.scored:
            percentage = _percentage(cluster.scheduler, profile)
            notes += filter(None, [unsampled_note(found.cluster.nodes.count, percentage)])
        if notes:
            report = msgspec.structs.replace(report, surprises=[*report.surprises, *notes])
        if suggest is not None and found.outcome in (Outcome.UNSCHEDULABLE, Outcome.GATED):
            report = msgspec.structs.replace(
                report,
                suggestions=_suggested(question, found, suggest, costs),
                searched="fully" if suggest is FULL else "briefly",
            )
        if rooms and report.nodes:
            from kschedctl.reports.rooms.build import rooms_now

            report = msgspec.structs.replace(report, rooms=rooms_now(found.cluster))
        if nodes is not None:
            report = msgspec.structs.replace(report, stories=stories_of(question, found, nodes, costs))
        if node is None and isinstance(question.pod, PodRecord):
            queue = queue_state(found)
            if report.scheduled and any(caveat.code == "scheduler-differs" for caveat in summary.caveats):
                queue = under_other_configuration(queue)
            report = msgspec.structs.replace(report, queue=queue)
        if node is None and (written := question.compared_with_written(found)) is not None:
            report = msgspec.structs.replace(report, written=written)
    if node is None and report.outcome == "Unschedulable":
        from kschedctl.advice.surge import BlockedPod, blocking_predecessors

        blocked = BlockedPod(cluster.session, question.pod, question.others, question.in_cluster)
        if (old := blocking_predecessors(blocked)) is not None:
            report = msgspec.structs.replace(report, predecessors=predecessors_report(old))
    if suggest is not None and report.group is not None and _speaks_for_its_group(question):
        report = msgspec.structs.replace(report, suggestions=_suggested_for_group(question, suggest, costs))
    return report


@best_effort
def _suggested(
    question: PodQuestion, found: Decision | Invalid, limits: Limits, costs: Mapping[str, float]
) -> list[SuggestionReport]:
    """Search for fixes for a single pod. Pod groups are searched separately."""
    from kschedctl.advice.search import suggestions, suggestions_for_rejected
    from kschedctl.advice.workload_proof import Progress
    from kschedctl.questions.home import home_of
    from kschedctl.reports.suggest.build import suggestion_reports

    session = question.cluster.session
    one_more_replica = question.in_cluster and isinstance(question.pod, Pod)
    progress = Progress(rolling=False if one_more_replica else None)
    if isinstance(found, Invalid):
        made = (
            suggestions_for_rejected(session, question.pod, progress) if isinstance(question.pod, Pod) else []
        )
    elif found.group or not found.pod.pod.source:
        made = []
    else:
        made = suggestions(
            session,
            question.pod,
            found,
            limits=limits,
            costs=costs,
            closed=question.cluster.closed,
            progress=progress,
        )
    return suggestion_reports(made, home_of(question)) if made else []


def _speaks_for_its_group(question: PodQuestion) -> bool:
    """Check whether this is the first requested pod of its group, whose report carries the group's fixes."""
    pod = question.pod
    if isinstance(pod, PodRecord):
        return True
    own = (other for other in question.others if other.spec.pod_group == pod.spec.pod_group)
    return next(own, pod) == pod


@best_effort
def _suggested_for_group(
    question: PodQuestion, limits: Limits, costs: Mapping[str, float]
) -> list[SuggestionReport]:
    from kschedctl.advice.groups import group_suggestions
    from kschedctl.questions.home import home_of_members
    from kschedctl.reports.suggest.build import suggestion_reports

    cluster = question.cluster
    made = group_suggestions(
        cluster.session, question.pod, question.others, limits=limits, costs=costs, closed=cluster.closed
    )
    return suggestion_reports(made.found, home_of_members(question, made.alike)) if made.found else []


def _percentage(scheduler: SchedulerConfiguration, profile: Profile) -> int:
    own = profile.percentage_of_nodes_to_score
    return scheduler.percentage_of_nodes_to_score if own is None else own


def unsampled_note(nodes: int, percentage: int) -> str:
    """Return a note if percentageOfNodesToScore has no effect at this cluster size, or an empty string."""
    if not percentage or sampling_target(nodes, 1) < nodes:
        return ""
    return f"percentageOfNodesToScore: {percentage} has no effect on clusters with fewer than 100 nodes"
