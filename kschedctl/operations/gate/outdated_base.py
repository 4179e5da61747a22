"""Before a yes, try a change with the live values of the fields that it leaves alone. Its branch may be behind."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.control_plane.workloads import Workload, WorkloadKey, replica_count, workload_key
from kschedctl.diagnosis.findings.checks.expectations import BASE_OUTDATED
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.wording import agreeing, titles_of
from kschedctl.errors import KschedError
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.observer import SILENT
from kschedctl.operations.gate.baseline import Baseline
from kschedctl.operations.shared.alternatives import Alternative
from kschedctl.operations.shared.standing import Standing
from kschedctl.simulation.store import Store
from kschedctl.whatif.base_revision import without_workloads
from kschedctl.whatif.live_values import deleted_classes, find_drift, with_objects_of
from kschedctl.whatif.scenarios.impact import Impact


def outdated_base_findings(
    baseline: Baseline, expected: Standing, ask: Callable[[Baseline], Standing], impact: Impact | None = None
) -> Iterator[Finding]:
    """Report the objects whose live values stop a change. `ask` answers for other revisions.

    `expected` and `impact` are the answer and the simulations for the revisions as they are written.
    """
    base = baseline.base
    if base is None:
        return
    store = baseline.cluster.records.store
    drifts = find_drift(base, baseline.release, store, partial(_keeps_pods, impact, store))

    def problem_with(keys: Sequence[WorkloadKey]) -> str:
        own = [drifts[key] for key in keys if key in drifts]
        # The others have no live object to merge. The pods of a custom resource stand for it.
        omitted = set(keys) - drifts.keys()
        release = without_workloads(with_objects_of(baseline.release, [each.release for each in own]), omitted)
        merged_base = without_workloads(with_objects_of(base, [each.base for each in own]), omitted)
        try:
            other = ask(replace(baseline, release=release, base=merged_base, observer=SILENT))
        except KschedError as error:
            other = Standing.of_error(error)
        return Alternative.LIVE_VALUES.problem(expected, other)

    keys = sorted({*drifts, *baseline.outdated_resources, *deleted_classes(base, baseline.release, store)})
    if not keys or not (problem := problem_with(keys)):
        return
    keys, problem = _deciding(keys, problem, problem_with)
    difference = drifts[keys[0]].difference if keys[0] in drifts else ""
    yield BASE_OUTDATED.finding(
        f"{titles_of(keys)} {agreeing(keys, 'differs', 'differ')} in the cluster, so the branch may be behind",
        keys,
        place=baseline.release.locate_field(keys[0]),
        evidence=[
            f"In {keys[0].full_name}, {difference}." if difference else "",
            as_sentence(f"With the live values, {problem}"),
        ],
    )


def _keeps_pods(impact: Impact | None, cluster: Store, live: Workload) -> bool:
    """Return whether both revisions end with the live replica count and pods, as they would if they set it."""
    if impact is None:
        return False
    pods = cluster.pods_of(live)
    for api_state in (impact.before.api_state, impact.after.api_state):
        applied = api_state.ownership.workload(workload_key(live))
        if applied is None or replica_count(applied) != replica_count(live) or api_state.pods_of(applied) != pods:
            return False
    return True


def _deciding(
    keys: list[WorkloadKey], problem: str, problem_with: Callable[[Sequence[WorkloadKey]], str]
) -> tuple[list[WorkloadKey], str]:
    """Bisect for fewer objects that are enough to stop the change."""
    middle = len(keys) // 2
    for half in (keys[:middle], keys[middle:]) if middle else ():
        if own_problem := problem_with(half):
            return _deciding(half, own_problem, problem_with)
    return keys, problem
