"""Checks for what an apply does beyond its manifests, such as keeping a live field or dropping replicas."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.workload import setting_of
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Prominence, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects
from kschedctl.diagnosis.findings.wording import agreeing, title_of, titles_of
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.stages import Stage

if TYPE_CHECKING:
    from kschedctl.control_plane.workloads.merge.documents import KeptField

FIELDS_KEPT = register(
    "fields-kept",
    Stage.APPLY,
    Weight.NOTE,
    "The apply keeps a live field that the manifest lacks, and that someone else has set.",
)
REPLICAS_DROPPED = register(
    "replicas-dropped",
    Stage.APPLY,
    Weight.NOTE,
    "The manifest no longer sets `replicas`, so the apply scales the workload to 1, even beside an autoscaler.",
    prominence=Prominence.ALWAYS,
)
FIELD_MAY_STAY = register(
    "field-may-stay",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The answer depends on what [the apply](workloads.md#client-side-and-server-side-apply) does to a live field.",
    "it is not known which live fields of {} stay",
    "Pass the deployed revision with --base, or use helm whatif with the live cluster",
    excuse=Excuse.GAP_IN_TEST,
)
NOT_PRUNED = register(
    "not-pruned",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The change passes only if an object of the base revision is deleted, but `kubectl apply` or an Application "
    "may leave it.",
    "kubectl apply does not delete {}",
    "Unless your pipeline prunes, run kubectl delete for what the change removes",
    can_change="yes",
)


@runs_on(AppliedObjects)
def kept_fields(applied: AppliedObjects) -> Iterator[Finding]:
    """Name the live fields that someone has added to the objects that this release changes."""
    release = applied.release
    for key, merge in release.merges.items():
        fields = [field for field in merge.kept if field.is_setting]
        if fields and release.base_document(merge.written) != merge.written:
            message = f"the apply keeps {_described(fields)} in {title_of(key)}"
            yield FIELDS_KEPT.finding(message, [key], settings=[setting_of(key, *field.path) for field in fields])


@runs_on(AppliedObjects)
def dropped_replicas(applied: AppliedObjects) -> Iterator[Finding]:
    """Warn of each scale-down that follows from an omission. An autoscaler restores the count only afterward."""
    for key, merge in applied.release.merges.items():
        if (count := merge.dropped_replicas) is not None:
            yield REPLICAS_DROPPED.finding(
                f"the apply scales {title_of(key)} from {count} to 1 replica, because its manifest drops replicas",
                [key],
                place=applied.release.locate_field(key, ("spec",)),
                evidence=["An autoscaler adds pods again only after that."],
                settings=[setting_of(key, "spec", "replicas")],
            )


def doubt_about_merges(release: ManifestSet, keys: Sequence[WorkloadKey], problem: str, *, fails: bool) -> Finding:
    """Return the doubt about some objects whose other outcome changes the expected answer, which `fails` or not."""
    from kschedctl.control_plane.workloads.merge.documents import REPLICAS, Doubt  # this module is part of every start

    key = keys[0]
    merge = release.edits.get(key) or release.merges[key]
    doubts = {field.doubt for field in merge.doubtful}
    if key in release.edits:
        fields = [field for field in merge.kept if field.is_setting]
        outcome = f"an apply keeps {_described(fields)}"
        evidence = "Its manifest has the live object's uid, so this result assumes kubectl edit or replace."
        next_step = "If you deploy it with an apply, remove metadata.uid from the manifest"
    elif Doubt.REPEATED_KEY in doubts:
        outcome = "the apply mixes up two spread constraints"
        evidence = "A client-side apply identifies a constraint by its topologyKey alone, and edits the first of two."
        next_step = "Use a server-side apply, or first set the whole list on the live object with a JSON patch"
    elif Doubt.FAILED_UPGRADE in doubts:
        names = [field.name for field in merge.doubtful if field.doubt is Doubt.FAILED_UPGRADE]
        outcome = f"Helm keeps {format_names(names, 2)}"
        evidence = "Only an unfinished rollout has that. If its upgrade failed, Helm patches from the revision before."
        next_step = "If helm history shows a failed revision, run helm rollback first"
    else:
        fields = list(merge.doubtful)
        is_expected_to_stay = any(field in merge.kept or field.keyed_path == REPLICAS for field in fields)
        outcome = f"Helm {'resets' if is_expected_to_stay else 'keeps'} {_described(fields)}"
        evidence = "That depends on the manifest of the deployed revision, which the input lacks."
        next_step = ""
    condition = f"if {outcome} in {titles_of(keys)}"
    return FIELD_MAY_STAY.finding(
        f"the failure goes away {condition}" if fails else f"{condition}, {problem}",
        keys,
        place=release.locate_field(key),
        evidence=[evidence],
        next_step=next_step,
    )


def doubt_about_tool(
    release: ManifestSet, keys: Sequence[WorkloadKey], tool_name: str, problem: str, *, fails: bool
) -> Finding:
    """Return the doubt about some objects whose apply by another tool changes the expected answer."""
    expected_name = release.merges[keys[0]].history.tool.name
    condition = f"if {tool_name} deploys {titles_of(keys)}"
    return FIELD_MAY_STAY.finding(
        f"the failure goes away {condition}" if fails else f"{condition}, {problem}",
        keys,
        place=release.locate_field(keys[0]),
        evidence=[f"This result assumes {expected_name}. The live object shows both, and they keep different fields."],
        next_step="Pass the chart or the output of kschedctl render, or remove the old tool's labels and annotations "
        "from the live object",
    )


def doubt_about_pruning(keys: Sequence[WorkloadKey], problem: str) -> Finding:
    """Return the doubt about some objects that a yes needs to be deleted."""
    pronoun = agreeing(keys, "It was", "They were")
    return NOT_PRUNED.finding(
        f"if {titles_of(keys)} {agreeing(keys, 'stays', 'stay')}, {problem}",
        keys,
        evidence=[f"{pronoun} deployed with kubectl apply, and the input shows no tool that prunes."],
    )


def doubt_about_syncing(keys: Sequence[WorkloadKey], problem: str) -> Finding:
    """Return the same doubt for objects of an Application that does not prune by itself."""
    return replace(NOT_PRUNED, summary="Argo CD may not delete {}").finding(
        f"if {titles_of(keys)} {agreeing(keys, 'stays', 'stay')}, {problem}",
        keys,
        evidence=["The Application in the cluster does not have automated.prune."],
        next_step="Sync the Application with pruning",
    )


def _described(fields: Sequence[KeptField]) -> str:
    names = (f"{field.name} (set by {field.setter})" for field in fields)
    return format_names(list(names), 2) if fields else "the live fields"
