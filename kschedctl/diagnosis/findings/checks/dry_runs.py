"""Checks for the API server's answers to `--server-dry-run`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from kschedctl.control_plane.admission.dry_run import DryRunAnswer, DryRunOutcome, ObjectName
from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.diagnosis.findings.checks.admission import NAMESPACE_MISSING, creation_step
from kschedctl.diagnosis.findings.checks.manifests import UNKNOWN_FIELDS
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.refusal_words import no_dry_run
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, AppliedWorkloads
from kschedctl.diagnosis.findings.wording import kubectl_on, title_of, titles_of
from kschedctl.objects.reporting.wording import quotation
from kschedctl.simulation.stages import Stage

DRY_RUN_REJECTED = register(
    "dry-run-rejected",
    Stage.APPLY,
    Weight.BLOCKER,
    "The API server rejected a manifest in a dry run.",
    "the API server rejects {}",
    "Change the manifest as the API server's answer asks",
    excuse=Excuse.SHARED,
)
DRY_RUN_POD_REJECTED = register(
    "dry-run-pod-rejected",
    Stage.CREATE,
    Weight.BLOCKER,
    "The API server rejected a workload's pod in a dry run. Uncertain if the release creates none of its pods, or "
    "if an operator builds them.",
    "the API server rejects the pods of {}",
    "Change the pod template as the API server's answer asks",
    excuse=Excuse.SHARED,
)
DRY_RUN_FAILED = register(
    "dry-run-failed",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The API server did not answer a dry run.",
    "the dry run of {} failed",
    "Run the command again, or increase --timeout",
    excuse=Excuse.SHARED,
)
DRY_RUN_SKIPPED = register(
    "dry-run-skipped",
    Stage.APPLY,
    Weight.NOTE,
    "A dry run was not possible, for a missing permission or an object that the release creates or changes.",
)


@runs_on(AppliedObjects)
def manifest_answers(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report the manifests that the API server did not accept."""
    if (results := manifests.release.dry_run) is None:
        return
    workload_keys = set(manifests.release.workload_locations)
    for answer, keys in _grouped(results.manifests):
        blocks = [key for key in keys if key in workload_keys]
        if answer.outcome is DryRunOutcome.REJECTED:
            yield DRY_RUN_REJECTED.finding(
                f"the API server rejects {titles_of(keys)} in a dry run",
                keys,
                evidence=quotation("It answered", answer.message),
                place=answer.place,
                blocks=blocks,
            )
        elif answer.outcome is DryRunOutcome.NO_NAMESPACE:
            yield _missing_namespace(answer, keys, blocks)
        else:
            yield _unanswered(answer, keys, str)
    for name, answer in () if manifests.release.unknown_fields else results.manifests.items():
        if answer.outcome is DryRunOutcome.ACCEPTED and answer.message:
            key = WorkloadKey(*name)
            yield UNKNOWN_FIELDS.finding(
                f"the API server reports unknown fields in {title_of(key)}",
                [key],
                evidence=quotation("It does not know", answer.message),
                place=answer.place,
            )


@runs_on(AppliedWorkloads)
def pod_answers(applied: AppliedWorkloads) -> Iterator[Finding]:
    """Report the workloads whose pod the API server could not evaluate. Admission reports a rejection."""
    if (results := applied.manifests.release.dry_run) is None:
        return
    answers = {}
    for workload in applied.workloads:
        answer = results.pods.get(ObjectName(*workload_key(workload)))
        if answer and answer.outcome is not DryRunOutcome.REJECTED:
            answers[ObjectName(*user_facing_key(workload))] = answer
    for answer, keys in _grouped(answers):
        if answer.outcome is DryRunOutcome.NO_NAMESPACE:
            yield _missing_namespace(answer, keys, keys)
        else:
            yield _unanswered(answer, keys, "the pods of {}".format)


def _grouped(answers: Mapping[ObjectName, DryRunAnswer]) -> Iterator[tuple[DryRunAnswer, list[WorkloadKey]]]:
    """Yield each distinct answer other than acceptance, with the objects that got it."""
    groups: dict[object, tuple[DryRunAnswer, list[WorkloadKey]]] = {}
    for name, answer in answers.items():
        if answer.outcome is not DryRunOutcome.ACCEPTED:
            groups.setdefault((answer.outcome, answer.message), (answer, []))[1].append(WorkloadKey(*name))
    yield from groups.values()


def _missing_namespace(answer: DryRunAnswer, keys: list[WorkloadKey], blocks: list[WorkloadKey]) -> Finding:
    namespace = WorkloadKey("Namespace", "", keys[0].namespace)
    return NAMESPACE_MISSING.finding(
        f"namespace {namespace.name} does not exist",
        [namespace],
        evidence=[
            f"The API server rejects {titles_of(keys)} in a dry run.",
            *quotation("It answered", answer.message),
        ],
        place=answer.place,
        blocks=blocks,
        next_step=creation_step(namespace),
        commands=[kubectl_on("create", namespace)],
    )


def _unanswered(answer: DryRunAnswer, keys: list[WorkloadKey], describe: Callable[[str], str]) -> Finding:
    check = DRY_RUN_SKIPPED if answer.outcome is DryRunOutcome.SKIPPED else DRY_RUN_FAILED
    return check.finding(no_dry_run(describe(titles_of(keys)), answer.message), keys, place=answer.place)
