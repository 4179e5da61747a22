"""Search for the remedies of a failed simulation, drain or scenario."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from msgspec.structs import replace

from kschedctl.advice.best_effort import best_effort
from kschedctl.advice.change_commands import Definitions
from kschedctl.advice.fix_step import Reference
from kschedctl.advice.remedy import Review, TrialInputs, WholeQuestion, find_remedies
from kschedctl.advice.remedy_parts import FailedPart, RemedyStep
from kschedctl.advice.risk import RISK_BY_KIND, Risk
from kschedctl.advice.workload_changes import patch_changes
from kschedctl.objects.phrases import plural
from kschedctl.objects.pod import Pod
from kschedctl.operations.fix_reports import ReportedFix, reported_fix
from kschedctl.operations.inspectors import fixes_for_pod
from kschedctl.operations.prepared import PreparedSimulation
from kschedctl.reports.cause.of_pods import cause_of_pods
from kschedctl.reports.suggest.model import EditReport, SuggestionReport
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.changes.changes import Change, Delete, EvictPod
from kschedctl.whatif.changes.object_changes import AddObject, with_patches
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.orders import Question
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey


@best_effort
def remedies_for(
    prepared: PreparedSimulation,
    options: SchedulingOptions,
    first: SimulationResult,
    main: Question,
    review: Callable[[SimulationResult, TrialInputs], Review] | None = None,
    *,
    review_cycles: int = 0,
) -> list[ReportedFix]:
    """Return what makes a question pass whose `main` simulation gave `first`.

    Without a `review`, that simulation must succeed. In any case the checks must find no blocker in it.
    """
    cluster, fixes_by_workload = prepared.cluster, dict[WorkloadKey, list[RemedyStep]]()
    if not options.fixes or first.spec.replay is not None or cluster.session.scheduler.transport is not None:
        return []  # a replay has its own order of events, and extenders would get new calls
    definitions = Definitions(prepared.release, first.api_state.loaded)

    def workload_fixes(result: SimulationResult, pod: TrackedPod) -> list[RemedyStep]:
        if pod.workload not in fixes_by_workload:
            draining_nodes = result.nodes if isinstance(result, DrainSimulation) else ()
            fixes = getattr(pod.inspected, "suggestions", None) or fixes_for_pod(
                result, pod, cluster, draining_nodes, prepared.release
            )
            fixes_by_workload[pod.workload] = list(
                filter(None, (_workload_step(fix, pod.workload, definitions) for fix in fixes))
            )
        return fixes_by_workload[pod.workload]

    def full_review(result: SimulationResult, inputs: TrialInputs) -> Review:
        outcome = review(result, inputs) if review else Review([] if result.succeeds else [FailedPart(main)])
        if review or not outcome.passes:
            return outcome
        settled = replace(prepared, release=inputs.release).settled(result)
        return Review(
            is_blocked=any(caveat.blocks for caveat in (*cluster.summary.caveats, *cluster.caveats(settled)))
        )

    examples = {pod.workload: pod for pod in reversed(first.pending)}
    question = WholeQuestion(
        cluster.session,
        replace(options, every_failure=False, score_single=False, reuse=True, timings=None),
        replace(first.spec, record_events=False),
        main,
        definitions,
        lambda changes: with_patches(prepared.release, changes, cluster.pod_templates),
        full_review,
        workload_fixes,
        review_cycles,
        frozenset(
            key
            for key, pod in examples.items()
            if (cause := cause_of_pods([pod])) and cause.decisive and cause.code != "Deadlock"
        ),
    )
    first_review = full_review(first, TrialInputs(cluster.session, first.spec, prepared.release))
    return [reported_fix(remedy, definitions) for remedy in find_remedies(question, first, first_review)]


def _workload_step(fix: SuggestionReport, workload: WorkloadKey, definitions: Definitions) -> RemedyStep | None:
    """Turn a fix for one workload into changes, unless it is disruptive or edits what only the simulation has."""
    edits = [edit for part in fix.changes for edit in part.edits]
    if fix.risk == str(Risk.DISRUPTIVE) or fix.changes[0].kind in ("autoscale", "pool-limit"):
        return None
    if not edits or not all(edit.added is not None or definitions.has(_target(edit)) for edit in edits):
        return None
    changes, manual = list[Change](), list[Change]()
    # If kubectl cannot make the main change in the cluster, the commands for the rest would do harm or nothing.
    lacks_commands = not fix.commands and any(edit.file is None for edit in edits)
    for part in fix.changes:
        part_changes = [change for edit in part.edits for change in _changes(edit, definitions)]
        changes += part_changes
        manual += part_changes if part.manual or lacks_commands else []
    # A pending pod is deleted once, after all patches of its template.
    deletions = [change for change in changes if isinstance(change, Delete) and "/Pod/" in change.reference]
    changes = [*(change for change in changes if change not in deletions), *dict.fromkeys(deletions)]
    # What the fix leaves undone for its workload alone says nothing about the whole remedy.
    effects = [fix.consequence] if fix.remaining == 0 else [c.note or RISK_BY_KIND[c.kind][1] for c in fix.changes]
    if deletions and not all(edit.deleted for edit in edits):
        effects.append(f"then delete its {plural(len(set(deletions)), 'pending pod')}, which would keep the old spec")
    is_own_change = any(edit.target.name == workload.name for edit in edits)
    return RemedyStep(
        fix.changes[0].kind,
        fix.text,
        tuple(changes),
        places=(str(workload),) if is_own_change and workload.name not in fix.text.split("/")[-1:] else (),
        subject=f"{workload} {fix.changes[0].kind}",
        risk=Risk.SAFE if fix.risk == str(Risk.SAFE) else Risk.TRADE_OFF,
        consequence="; ".join(filter(None, [*effects, fix.change_in and f"change it in {fix.change_in}"])),
        manual=tuple(manual),
    )


def _target(edit: EditReport) -> Reference:
    return Reference(edit.target.kind, edit.target.namespace or "", edit.target.name)


def _changes(edit: EditReport, definitions: Definitions) -> Iterator[Change]:
    target = _target(edit)
    if edit.deleted:
        live_object = definitions.live_object(target)
        is_running = isinstance(live_object, Pod) and bool(live_object.spec.node_name)
        yield EvictPod(target.path) if is_running else Delete(target.path, after_manifests=live_object is None)
    if edit.added is not None and target.kind != "Pod":  # a new node gets its DaemonSet pods by itself
        yield AddObject(edit.added)
    if edit.patch:
        yield from patch_changes(target, edit.patch, definitions)
