"""Ask a question again if the input does not show all that the deploy tool does. Another answer is a doubt.

| Alternative | Applies to | May turn |
|---|---|---|
| Helm resets a live field that it is expected to keep, or the reverse | Every command | A yes or a no |
| A manifest with the live object's uid is applied, and not edited | `gate` | A yes or a no |
| An object that only the base revision has stays | `gate` | A yes |
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cache, partial
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.apiserver.apply_method import ApplyMethods
from kschedctl.causes.suspects.bisection import smallest_set
from kschedctl.findings.checks.merges import doubt_about_merges, doubt_about_pruning
from kschedctl.findings.finding import Finding
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.products.appliers import KUBECTL, PRUNING_MARKS
from kschedctl.whatif.changes.merges import with_other_outcomes
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.merge.documents import REPLICAS
from kschedctl.workloads.release import Release
from kschedctl.workloads.replica_bounds import scale_target_key
from kschedctl.workloads.workload import key_of


class OtherApply(NamedTuple):
    """Another thing that the deploy tool may do to some objects.

    Attributes:
        keys: The objects.
        request_with: Returns the request in which that happens to some of them.
        doubt: Returns the finding, given the objects that decide, what goes wrong, and whether the answer is no.
        may_soften_no: Whether it is likely enough to make a no uncertain.
    """

    keys: list[WorkloadKey]
    request_with: Callable[[Sequence[WorkloadKey]], PreparedSimulation]
    doubt: Callable[[Sequence[WorkloadKey], str, bool], Finding]
    may_soften_no: bool


def other_applies(prepared: PreparedSimulation, pruned: Sequence[TopLevel]) -> list[OtherApply]:
    """Return the alternatives for which the input has evidence. `pruned` are the objects that only the base has."""
    release = prepared.release

    def with_other_merges(keys: Sequence[WorkloadKey]) -> PreparedSimulation:
        return replace(prepared, release=with_other_outcomes(release, keys))

    def merge_doubt(keys: Sequence[WorkloadKey], problem: str, fails: bool) -> Finding:
        return doubt_about_merges(release, keys, problem, fails=fails)

    edited = [key for key, edit in release.edits.items() if edit.merged is not edit.written]
    alternatives = [
        OtherApply(list(_doubtful_keys(prepared)), with_other_merges, merge_doubt, may_soften_no=True),
        OtherApply(edited if release.is_for_deployment else [], with_other_merges, merge_doubt, may_soften_no=True),
        OtherApply(
            _never_pruned(prepared, pruned),
            partial(_without_pruning, prepared, pruned),
            lambda keys, problem, _: doubt_about_pruning(keys, problem),
            may_soften_no=False,
        ),
    ]
    return [alternative for alternative in alternatives if alternative.keys]


def _doubtful_keys(prepared: PreparedSimulation) -> Iterator[WorkloadKey]:
    """A chart leaves out the count that an autoscaler manages, so that count is no doubt."""
    merges = {key: merge for key, merge in prepared.release.merges.items() if merge.doubtful}
    objects = (*prepared.cluster.objects, *prepared.release.objects) if merges else ()
    scaled = {scale_target_key(obj) for obj in objects if isinstance(obj, HorizontalPodAutoscaler | ScaledObject)}
    for key, merge in merges.items():
        if any(field.keyed_path != REPLICAS or key not in scaled for field in merge.doubtful):
            yield key


def _never_pruned(prepared: PreparedSimulation, pruned: Sequence[TopLevel]) -> list[WorkloadKey]:
    """Return the objects that kubectl has applied, and that nothing is known to prune."""
    if not pruned:
        return []
    steps = Release(pruned, prepared.cluster.objects)
    methods = ApplyMethods(prepared.release, steps)
    keys = []
    for manifest in steps.resources:
        live = steps.live_object(manifest)
        ownership = live.metadata.kschedctl_ownership if live else None
        if live is None or ownership is None:
            continue
        # Without `managedFields`, the last-applied configuration is taken for kubectl's.
        if ownership.manager != KUBECTL.manager and (ownership.manager or ownership.unapplied is None):
            continue
        is_marked = any(mark.label in live.metadata.labels for mark in PRUNING_MARKS)
        if methods.of_object(manifest).applier is KUBECTL and not is_marked:
            keys.append(key_of(manifest))
    return keys


def _without_pruning(
    prepared: PreparedSimulation, pruned: Sequence[TopLevel], keys: Sequence[WorkloadKey]
) -> PreparedSimulation:
    remaining = tuple(obj for obj in pruned if key_of(obj) not in keys)
    return replace(prepared, options=replace(prepared.options, pruned=remaining))


def doubt_about_apply(
    alternatives: Sequence[OtherApply], problem_with: Callable[[PreparedSimulation], str], *, fails: bool
) -> Finding | None:
    """Return the doubt about the first alternative that changes the expected answer, which `fails` or not.

    If a request has another answer, `problem_with` says what goes wrong in the worse of the two.
    """
    candidates = (alternative for alternative in alternatives if alternative.may_soften_no or not fails)
    return next(filter(None, (_doubt_about(each, problem_with, fails) for each in candidates)), None)


def _doubt_about(
    alternative: OtherApply, problem_with: Callable[[PreparedSimulation], str], fails: bool
) -> Finding | None:
    @cache
    def problem_of(*keys: WorkloadKey) -> str:
        return problem_with(alternative.request_with(keys))

    if not problem_of(*alternative.keys):
        return None
    deciding = smallest_set(alternative.keys, lambda keys: bool(problem_of(*keys)))
    return alternative.doubt(deciding, problem_of(*deciding), fails)
