"""Inspect a simulation's decisions as they are made, and suggest fixes for unschedulable pods."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.guard import best_effort
from kschedctl.cluster.state import ClusterState
from kschedctl.questions.cluster import Cluster
from kschedctl.reports.explain.build import ReportHead
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.simulate.build import explainer
from kschedctl.reports.simulate.inspection import Inspection, Inspector
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.simulation.pod_groups import waits_for_others
from kschedctl.simulation.scheduler.loop import Inspect
from kschedctl.simulation.session import Session
from kschedctl.simulation.task import Task
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey

_FEW_NODES: Final = 1000
_MAX_SEARCHES: Final = 5
_MAX_SEARCHES_IF_LARGE: Final = 2


def inspector(
    cluster: Cluster, head: ReportHead, *, detail: bool = False, suggest: bool = False
) -> Callable[[Session], Inspect]:
    """Return a factory for the callback that explains failures, and with `detail` also placements.

    `suggest` attaches fixes to the first few failures. Prefer `add_suggestions`, which knows the other pending pods.
    """
    inspect = explainer(head) if detail else Inspector(nodes=bool(cluster.gaps)).inspect
    return lambda session: _suggesting(inspect, cluster, session) if suggest else inspect


def _suggesting(inspect: Inspect, cluster: Cluster, session: Session) -> Inspect:
    from kschedctl.advice.commands import home_of_existing
    from kschedctl.advice.search import suggestions
    from kschedctl.advice.situation import ownership_of
    from kschedctl.reports.suggest.build import suggestion_reports

    searches = _MAX_SEARCHES if session.cluster.nodes.count <= _FEW_NODES else _MAX_SEARCHES_IF_LARGE

    def inspect_and_suggest(decision: Decision) -> object:
        nonlocal searches
        report, pod = inspect(decision), decision.pod
        if (
            decision.outcome is not Outcome.UNSCHEDULABLE
            or decision.group
            or not (searches and pod.pod.source)
        ):
            return report
        searches -= 1
        fixes = suggestions(
            session, pod, decision, closed=newly_closed(cluster.session.cluster, session.cluster)
        )
        report = replace(
            report, suggestions=suggestion_reports(fixes, home_of_existing(pod, ownership_of(session)))
        )
        return replace(report, searched="briefly") if isinstance(report, Explanation) else report

    return inspect_and_suggest


def add_suggestions(
    result: SimulationResult, cluster: Cluster, draining: Collection[str] = (), release: Release | None = None
) -> None:
    """Attach fixes to the first few groups of pods that are unschedulable at the end of a simulation."""
    groups: dict[tuple[WorkloadKey | int, str], list[Task]] = {}
    for task in sorted((task for task in result.tasks if task.pending), key=lambda task: task.was_pending):
        if task.outcome is Outcome.UNSCHEDULABLE and isinstance(task.inspected, Explanation | Inspection):
            owner = id(task.inspected) if task.workload.kind == "Pod" else task.workload
            groups.setdefault((owner, task.message), []).append(task)
    limit = _MAX_SEARCHES if result.session.cluster.nodes.count <= _FEW_NODES else _MAX_SEARCHES_IF_LARGE
    for tasks in list(groups.values())[:limit]:
        fixes, first = _suggested(result, tasks[0], cluster, draining, release), tasks[0].inspected
        if fixes and tasks[1:] and tasks[0].workload.kind == "Pod":
            from kschedctl.reports.suggest.build import for_one_of_several

            fixes = list(map(for_one_of_several, fixes))
        report = replace(first, suggestions=fixes)
        report = replace(report, searched="briefly") if isinstance(report, Explanation) else report
        for task in tasks:
            task.inspected = report if task.inspected is first else task.inspected


def newly_closed(before: ClusterState, after: ClusterState) -> frozenset[str]:
    """Return the nodes that gained a cordon or a hard taint. Those are deliberate, so fixes must not undo them."""
    known = before.nodes

    def is_closed_anew(row: int, name: str) -> bool:
        old = known.row_of.get(name)
        node = after.nodes.objects[row]
        if old is None or node is known.objects[old]:
            return False
        fresh = set(node.spec.taints) - set(known.objects[old].spec.taints)
        cordoned = node.spec.unschedulable and not known.objects[old].spec.unschedulable
        return cordoned or any(taint.is_hard for taint in fresh)

    return frozenset(name for row, name in enumerate(after.nodes.names) if is_closed_anew(row, name))


@best_effort
def _suggested(
    result: SimulationResult, task: Task, cluster: Cluster, draining: Collection[str], release: Release | None
) -> list[SuggestionReport]:
    session = result.session
    if task.record is None or task.record.pod.source is None or waits_for_others(session, task.record):
        return []
    from kschedctl.advice.commands import home_of_existing
    from kschedctl.advice.search import suggestions
    from kschedctl.advice.situation import ownership_of
    from kschedctl.advice.workload_proof import Progress
    from kschedctl.questions.ask import manifests_of
    from kschedctl.reports.suggest.build import suggestion_reports

    decision = session.scheduler.decide(task.record, session.cluster)
    pending = [other.record for other in result.tasks if other.pending and other.record]
    owners = ownership_of(session).chain(task.pod)
    progress = Progress(pending, any(rollout.workload in owners for rollout in result.stuck), draining)
    closed = newly_closed(cluster.session.cluster, session.cluster).union(draining)
    made = suggestions(session, decision.pod, decision, closed=closed, progress=progress)
    home = home_of_existing(decision.pod, ownership_of(session))
    if release is not None:
        manifests = manifests_of(release)
        home = replace(home, manifests=manifests, file=manifests.files.get(home.target))
    return suggestion_reports(made, home)
