"""Ask a question again if the input does not show all that the deploy tool does. Another answer is a doubt.

Another of the tools that have written an object may apply it. Helm may reset a live field that it is expected to keep,
or the reverse. In a gate, a manifest with the live object's uid may be applied and not edited, and an object that only
the base revision has may stay, or lose a race and go.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cache, partial
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.apiserver.apply_method import ApplyMethods
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.applications import argo_application_of
from kschedctl.control_plane.workloads.deletion import Fate
from kschedctl.control_plane.workloads.merge.documents import REPLICAS
from kschedctl.control_plane.workloads.release import Release
from kschedctl.control_plane.workloads.replica_bounds import scale_target_key
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.diagnosis.causes.suspects.bisection import smallest_set
from kschedctl.diagnosis.findings.checks.deleted_volumes import VOLUME_DELETED, doubt_about_race
from kschedctl.diagnosis.findings.checks.merges import (
    doubt_about_merges,
    doubt_about_pruning,
    doubt_about_syncing,
    doubt_about_tool,
)
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.operations.shared.alternatives import Alternative
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.shared.standing import Standing
from kschedctl.products.appliers import APPLIERS, KUBECTL_COMMANDS, PRUNING_MARKS, Applier, applier_of
from kschedctl.whatif.changes.merges import with_other_outcomes, with_other_tool
from kschedctl.whatif.deletion_marks import marked_objects, marked_skipped, racing_removals


class OtherApply(NamedTuple):
    """Another thing that the deploy tool may do to some objects.

    Attributes:
        keys: The objects.
        request_with: Returns the request in which that happens to some of them.
        doubt: Returns the finding, given the objects that decide, what goes wrong, and whether the answer is no.
        alternative: What another answer may do.
    """

    keys: list[WorkloadKey]
    request_with: Callable[[Sequence[WorkloadKey]], PreparedSimulation]
    doubt: Callable[[Sequence[WorkloadKey], str, bool], Finding]
    alternative: Alternative


def other_applies(prepared: PreparedSimulation, pruned: Sequence[TopLevel]) -> list[OtherApply]:
    """Return the alternatives for which the input has evidence. `pruned` are the objects that only the base has."""
    release = prepared.release

    def with_other_merges(keys: Sequence[WorkloadKey]) -> PreparedSimulation:
        return replace(prepared, release=with_other_outcomes(release, keys))

    def merge_doubt(keys: Sequence[WorkloadKey], problem: str, fails: bool) -> Finding:
        return doubt_about_merges(release, keys, problem, fails=fails)

    edited = [key for key, edit in release.edits.items() if edit.merged is not edit.written]
    others = [
        *(_apply_by(tool, prepared) for tool in APPLIERS),
        OtherApply(list(_doubtful_keys(prepared)), with_other_merges, merge_doubt, Alternative.OTHER_MERGE),
        OtherApply(
            edited if release.is_for_deployment else [], with_other_merges, merge_doubt, Alternative.OTHER_MERGE
        ),
        OtherApply(
            _never_pruned(prepared, pruned),
            partial(_without_pruning, prepared, pruned),
            lambda keys, problem, _: doubt_about_pruning(keys, problem),
            Alternative.NO_PRUNING,
        ),
        OtherApply(
            _kept_by_applications(prepared, pruned),
            partial(_without_pruning, prepared, pruned),
            lambda keys, problem, _: doubt_about_syncing(keys, problem),
            Alternative.NO_PRUNING,
        ),
        _pruning_race(prepared, pruned),
    ]
    return [other for other in others if other.keys]


def _pruning_race(prepared: PreparedSimulation, pruned: Sequence[TopLevel]) -> OtherApply:
    """Return the alternative in which the objects go that their owner may prune or keep."""
    release = prepared.release
    races = racing_removals(pruned, release)

    def with_pruning(keys: Sequence[WorkloadKey]) -> PreparedSimulation:
        marks = {key: replace(races[key], fate=Fate.DELETED) for key in keys}
        base_objects = release.base_objects and marked_skipped(release.base_objects, marks, release.namespace)
        return replace(
            prepared,
            cluster=prepared.cluster.with_allowed_caveats(VOLUME_DELETED.id),  # The expected answer has that doubt.
            options=replace(prepared.options, pruned=marked_objects(pruned, marks)),
            release=replace(release, base_objects=base_objects),
        )

    def doubt(keys: Sequence[WorkloadKey], problem: str, fails: bool) -> Finding:
        return doubt_about_race(keys, races[keys[0]], problem, fails=fails)

    return OtherApply(list(races), with_pruning, doubt, Alternative.PRUNING_RACE)


def _apply_by(tool: Applier, prepared: PreparedSimulation) -> OtherApply:
    """Return the alternative in which a tool applies the objects for which it is possible, but not expected."""
    release = prepared.release
    return OtherApply(
        [key for key, merge in release.merges.items() if any(other.tool == tool for other in merge.other_tools)],
        lambda keys: replace(prepared, release=with_other_tool(release, keys, tool)),
        lambda keys, problem, fails: doubt_about_tool(release, keys, tool.name, problem, fails=fails),
        Alternative.OTHER_MERGE,
    )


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
        is_kubectl = applier_of(ownership.manager) in KUBECTL_COMMANDS
        if not is_kubectl and (ownership.manager or ownership.unapplied is None):
            continue
        is_marked = any(mark.label in live.metadata.labels for mark in PRUNING_MARKS)
        if methods.of_object(manifest).applier in KUBECTL_COMMANDS and not is_marked:
            keys.append(key_of(manifest))
    return keys


def _kept_by_applications(prepared: PreparedSimulation, pruned: Sequence[TopLevel]) -> list[WorkloadKey]:
    """Return the objects whose Application only an export has, and which that does not prune by itself."""
    release = prepared.release
    written = {
        Field("", obj.data).at("metadata.name").text for obj in release.skipped_objects if obj.kind == "Application"
    }
    names = set[str]()
    for application in (Field("", each) for each in release.live_bundles if each["kind"] == "Application"):
        name, automated = application.at("metadata.name").text, application.at("spec.syncPolicy.automated")
        if name not in written and (automated["enabled"].is_false or not automated["prune"].is_true):
            names |= {name, f"{application.at('metadata.namespace').text}_{name}"}
    if not (names and pruned):
        return []
    steps = Release(pruned, prepared.cluster.objects)
    return [key_of(obj) for obj in steps.resources if argo_application_of(steps.live_object(obj)) in names]


def _without_pruning(
    prepared: PreparedSimulation, pruned: Sequence[TopLevel], keys: Sequence[WorkloadKey]
) -> PreparedSimulation:
    remaining = tuple(obj for obj in pruned if key_of(obj) not in keys)
    return replace(prepared, options=replace(prepared.options, pruned=remaining))


def doubt_about_apply(
    others: Sequence[OtherApply], expected: Standing, ask: Callable[[PreparedSimulation], Standing]
) -> Finding | None:
    """Return the doubt about the first other apply that changes the `expected` answer."""
    candidates = (other for other in others if other.alternative.may_change(expected))
    return next(filter(None, (_doubt_about(other, expected, ask) for other in candidates)), None)


def _doubt_about(
    other: OtherApply, expected: Standing, ask: Callable[[PreparedSimulation], Standing]
) -> Finding | None:
    @cache
    def problem_of(*keys: WorkloadKey) -> str:
        return other.alternative.problem(expected, ask(other.request_with(keys)))

    if not problem_of(*other.keys):
        return None
    deciding = smallest_set(other.keys, lambda keys: bool(problem_of(*keys)))
    return other.doubt(deciding, problem_of(*deciding), expected.fails)
