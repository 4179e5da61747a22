"""The steps for workloads whose pods do not reach the scheduler."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.change_step import Fix, Steps
from kschedctl.advice.question import Review
from kschedctl.advice.suspect_steps import suspect_step
from kschedctl.advice.trials import Trials
from kschedctl.causes.suspect import Suspect
from kschedctl.errors import UsageError
from kschedctl.objects.report_object import Setting
from kschedctl.whatif.evaluation.candidates import template_pod
from kschedctl.workloads import WorkloadKey

_MAX_SUSPECTS: Final = 6
_MAX_WORKLOADS: Final = 6


def refusals(trials: Trials, review: Review, steps: Steps = ()) -> Mapping[WorkloadKey, Sequence[Setting]] | None:
    """Return the workloads that a finding refuses after some steps, with its settings. None if anything else fails."""
    if not review.parts:
        return review.refused
    failures = trials.failures(review.parts, steps)
    refused = {pod.workload: pod.blocked.settings for pod in failures.pods if pod.blocked and pod.is_denied}
    return refused if refused and failures.blocked <= refused.keys() else None


def refusal_fix(trials: Trials, review: Review, earlier: Steps = ()) -> Fix | None:
    """Correct a suspect of each refused workload. Only the whole question shows whether that works."""
    question = trials.question
    refused = refusals(trials, review, earlier) or {}
    remaining = frozenset(refused)
    steps = earlier
    for key, settings in islice(refused.items(), _MAX_WORKLOADS):
        suspects = [
            *question.what_changed.suspects(key, with_images=True),
            *question.what_changed.removals(key, settings),
        ]
        paths = tuple(each.path for each in settings)
        for suspect in sorted(suspects, key=lambda each: not _is_near(each, paths))[:_MAX_SUSPECTS]:
            step = replace(suspect_step(suspect, key, question.definitions), workloads=frozenset([key]))
            is_possible = key in remaining and trials.runs_left and question.definitions.can_make(step.changes)
            if is_possible and not trials.refuses((*steps, step)):
                with suppress(UsageError):
                    tried = (*steps, step)
                    left = refusals(trials, trial := trials.review(tried), tried)
                    if left is not None and left.keys() <= remaining - {key} and _gets_pods(trials, tried, key):
                        remaining = frozenset(left)
                        review = trial
                        steps = tried
    helps = frozenset(refused) - remaining
    return Fix(steps, review.passes, remaining, helps=helps) if helps else None


def _gets_pods(trials: Trials, steps: Steps, key: WorkloadKey) -> bool:
    """Return whether a workload's next pod is admitted. Undoing an innocent change only avoids the rollout."""
    result = trials.result(trials.question.main, steps)
    workload = result.api_state.ownership.workload(key)
    if workload is None or any(pod.workload == key for pod in result.tasks):
        return True
    pods = template_pod(workload, result.api_state.nodes).pods[:1]
    return not any(isinstance(result.session.admit(pod), AdmissionRejection) for pod in pods)


def _is_near(suspect: Suspect, paths: Sequence[str]) -> bool:
    return any(path.rpartition("/")[0] in suspect.evidence[0].path for path in paths)
