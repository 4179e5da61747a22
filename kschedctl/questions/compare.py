"""The Python API of `compare`: schedule the same pods with two schedulers or in two clusters.

    from kschedctl import Cluster, ComparisonQuestion, compare, scheduler_of

    before = Cluster.load("prod.json.gz", scheduler=scheduler_of(version="1.36"))
    after = Cluster.load("prod.json.gz", scheduler=scheduler_of(version="1.37"))
    answer = compare(before, after, ComparisonQuestion(manifests=["release/"]))
    for moved in answer.moved:
        print(moved.pod, moved.nodes)

The result is a `kschedctl.reports.compare.model.SideBySide`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from io import BytesIO
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.options import SimulationOptions
from kschedctl.questions.prepared import PreparedSimulation
from kschedctl.reports.compare.build import ComparedSide, moved_pods, side_by_side
from kschedctl.reports.compare.model import SideBySide
from kschedctl.reports.explain.build import ReportHead
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.simulate.build import explainer
from kschedctl.scheduling.cycle import Scheduler
from kschedctl.scheduling.decision import Decision
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.simulate import Plan, simulate
from kschedctl.workloads.controllers import is_daemon, is_static

_MOST_EXPLAINED: Final = 50


class ComparisonQuestion(SimulationOptions, frozen=True, kw_only=True):
    """Options for `compare`, in addition to those of `SimulationOptions`.

    The manifests are applied on both sides, and the changes on the second side only.

    Attributes:
        labels: The names of the two sides in the report.
        anew: Also reschedule running pods, oldest first. DaemonSet pods and static pods stay.
    """

    labels: tuple[str, str] = ("before", "after")
    anew: bool = False


_AS_THEY_ARE: Final = ComparisonQuestion()


def compare(
    first: Cluster,
    second: Cluster,
    question: ComparisonQuestion = _AS_THEY_ARE,
    *,
    stdin: bytes = b"",
    observer: Observer = SILENT,
) -> SideBySide:
    """Schedule the pending pods and the manifests in two clusters, and report the differences.

    The clusters may differ in their objects, their schedulers or both. `stdin` is the content for the path
    `-`.

    Raises:
        UsageError: The target of a change was not found.
        InputError: The manifests or cluster objects are invalid.
    """
    sides = [
        _Side(cluster, question, changes, stdin, observer)
        for cluster, changes in ((first, ()), (second, question.changes))
    ]
    found, counting = _with_the_same_pods(sides)
    names = [moved.pod for moved in moved_pods(found[0], found[1])][:_MOST_EXPLAINED]
    if names:
        found = [side.run(counting, frozenset(names)) for side in sides]
    texts = sides[1].prepared.change_texts
    return side_by_side(found[0], found[1], changes=texts, anew=question.anew, labels=question.labels)


def _with_the_same_pods(sides: Sequence[_Side]) -> tuple[list[ComparedSide], Plan]:
    """Run both sides with one plan under which they create the same pods. Return the results and that plan."""
    plan = Plan(counts=True)
    found = [side.run(plan) for side in sides]
    if not any(one.found.world.counted for one in found):
        return found, plan
    held = [one.most_to_make for one in found]
    if held[0] != held[1] and None not in held:
        plan = Plan(counts=True, at_least=max(filter(None, held)))
        found = [side.run(plan) for side in sides]
    first, second = (one.ends_of_counted for one in found)
    if first != second or None in held:
        plan = Plan()
        found = [side.run(plan) for side in sides]
    return found, plan


class _Side:
    """One side of a comparison. It can be rerun to explain individual pods."""

    def __init__(
        self,
        cluster: Cluster,
        question: ComparisonQuestion,
        changes: Sequence[Change],
        stdin: bytes,
        observer: Observer,
    ) -> None:
        prepared = PreparedSimulation.read(
            cluster, replace(question, changes=changes), BytesIO(stdin), observer
        )
        if question.anew:
            prepared = replace(prepared, cluster=cluster.with_objects(placed_anew(cluster.objects)))
        self.prepared, self._observer = prepared, observer

    def run(self, counting: Plan, explained: frozenset[str] = frozenset()) -> ComparedSide:
        """Simulate this side, counting pods as that plan does, and explain the pods named in `explained`."""
        prepared = self.prepared
        result = simulate(
            prepared.cluster.session,
            prepared.scheduling,
            prepared.plan(counts=counting.counts, at_least=counting.at_least),
            inspector=_explaining(prepared.head, explained) if explained else None,
            inspect_all=bool(explained),
            observer=self._observer,
        )
        return ComparedSide(result, prepared.checked(prepared.settled(result)))


def _explaining(head: ReportHead, names: frozenset[str]) -> Callable[[Session], Callable[[Decision], Any]]:
    """Return an inspector that explains the named pods, with every plugin's score for every node."""
    explain = explainer(head)

    def for_session(session: Session) -> Callable[[Decision], Explanation | None]:
        in_full = replace(session.scheduler.options, every_failure=True, score_single=True, reuse=False)
        scheduler = Scheduler(session.scheduler.configuration, in_full, session.scheduler.transport)

        def inspect(decision: Decision) -> Explanation | None:
            if decision.pod.full_name not in names:
                return None
            cluster = session.cluster
            mark = cluster.mark()
            try:
                return explain(scheduler.decide(decision.pod, cluster))
            finally:
                cluster.undo_to(mark)

        return inspect

    return for_session


def placed_anew(objects: Sequence[TopLevel]) -> list[TopLevel]:
    """Return the objects with running pods made pending, except DaemonSet, static and terminating pods."""
    return [_waiting(obj) if isinstance(obj, Pod) else obj for obj in objects]


def _waiting(pod: Pod) -> Pod:
    if not pod.spec.node_name or pod.is_terminal or pod.is_terminating or is_daemon(pod) or is_static(pod):
        return pod
    status = replace(pod.status, phase="Pending", nominated_node_name="")
    return replace(pod, spec=replace(pod.spec, node_name=""), status=status)
