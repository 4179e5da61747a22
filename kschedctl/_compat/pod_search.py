"""The released ways to get the fixes for one pod without a command."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import islice
from typing import Any, Final

from kschedctl.advice.best_effort import fix_errors
from kschedctl.advice.definitions import Definitions
from kschedctl.advice.fix import Fix
from kschedctl.advice.patch_target import PatchTarget
from kschedctl.advice.pod_trial import Confirm, PodTrial, trial_for_node, trial_for_preference
from kschedctl.advice.question import PodToFix
from kschedctl.advice.search_limits import FULL_LIMITS
from kschedctl.causes.steps.candidate_fix import CandidateFix
from kschedctl.causes.steps.kinds import Risk
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.fixes.blocked_pods import CandidateFinder
from kschedctl.operations.shared.fixes.pod_questions import fixes_for_one_cycle
from kschedctl.operations.shared.fixes.questions import definitions_of
from kschedctl.operations.shared.inputs.inspectors import inspector, newly_unschedulable_nodes
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.suggest.compat_keys import with_pod_fixes
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.simulation.scheduler.loop import DecisionInspector
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.object_changes import reference_key

_MAX_SEARCHES: Final = 5


def run(self: PodTrial, confirm: Confirm | None = None, known: Iterable[CandidateFix] = ()) -> list[CandidateFix]:
    """Return the cheapest candidates that pass, disruptive ones last."""
    fixes = list(map(self.priced, known))
    fixes += self.passing(self.candidates, fixes, confirm)
    fixes.sort(key=lambda fix: (fix.risk is Risk.DISRUPTIVE, fix.cost))
    return list(islice(fixes or self.passing(self.last_resorts, confirm=confirm), self.limits.max_fixes))


def suggestions_for_node(*args: Any, **kwargs: Any) -> list[CandidateFix]:
    """Return fixes that make one node feasible."""
    return run(trial_for_node(*args, **kwargs))


def preferences_for_node(*args: Any, **kwargs: Any) -> list[CandidateFix]:
    """Return fixes that make the scheduler pick a feasible node."""
    return run(trial_for_preference(*args, **kwargs))


def one_pod_fixes(pod_trials: Iterable[CandidateFix], target: PatchTarget, definitions: Definitions) -> list[Fix]:
    """Return tested candidates as fixes."""
    blocked = PodToFix(Pod(), reference_key(target.target.path), target, group_fixes=list(pod_trials))
    return fixes_for_one_cycle(blocked, CandidateFinder(definitions, limits=FULL_LIMITS))


def suggesting_inspector(
    cluster: Cluster, head: ReportHeader, *, detail: bool = False, suggest: bool
) -> Callable[[Session], DecisionInspector]:
    """Return an inspector that attaches fixes to the first few failures."""
    plain_inspector = inspector(cluster, head, detail=detail)

    def inspect(session: Session, searches: Iterator[int], decision: Decision) -> object:
        inspection = plain_inspector(session)(decision)
        is_fixable = decision.outcome is Outcome.UNSCHEDULABLE and not decision.group and decision.pod.pod.source
        if suggest and is_fixable and next(searches, None) is not None:
            with fix_errors():
                closed_nodes = newly_unschedulable_nodes(cluster.session.cluster, session.cluster)
                candidates = CandidateFinder(definitions_of(cluster), closed_nodes)
                blocked = candidates.for_pod(session, decision.pod, decision, None)
                return with_pod_fixes(inspection, fixes_for_one_cycle(blocked, candidates))
        return inspection

    return lambda session: partial(inspect, session, iter(range(_MAX_SEARCHES)))
