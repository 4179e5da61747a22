"""Report a fix: as steps to read, and as the changes and commands behind them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.advice.change_commands import commands_of_change, commands_of_step, edits_claim_templates
from kschedctl.diagnosis.advice.definitions import Definitions, change_target
from kschedctl.diagnosis.advice.fix import Bearing, Fix
from kschedctl.diagnosis.advice.kubectl import for_all_nodes
from kschedctl.diagnosis.advice.sampled_cuts import MAX_USAGE_NOTES
from kschedctl.diagnosis.advice.workload_changes import merged_changes
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.causes.owners import deployment_source
from kschedctl.diagnosis.causes.pools.new_node_fixes import add_nodes_text, zone_phrase
from kschedctl.diagnosis.causes.steps.candidate_fix import joined_instructions
from kschedctl.diagnosis.causes.steps.description import highest_risk
from kschedctl.diagnosis.causes.steps.kinds import FixKind, FixScope, Trait
from kschedctl.diagnosis.causes.steps.step import ChangeStep, changes_of
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.reporting.loss import ChangeLoss, at_the_cost_of, loss_sentences, worst_first
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.text.phrases import format_names, join_sentences, lower_first
from kschedctl.objects.well_known import ZONE
from kschedctl.reports.fixes.cluster_edits import ClusterEditor
from kschedctl.reports.fixes.edits import ReleaseEditor
from kschedctl.reports.fixes.model import (
    AddedNodes,
    Correction,
    FixChange,
    FixPlacement,
    FixReport,
    FixStep,
    without_kind,
)
from kschedctl.whatif.changes.autoscaler_changes import SetPoolLimit
from kschedctl.whatif.changes.change_entries import change_entry
from kschedctl.whatif.changes.changes import AddNode, Change, Delete, Scale
from kschedctl.whatif.changes.immutable_patches import with_recreation
from kschedctl.whatif.changes.object_changes import JsonPatch, reference_key
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.trial_record import TrialReport

_MAX_SHARED_SETTINGS: Final = 6
_KEPT_FIELD_SENTENCE: Final = "Only the live object has that field, so patch it before you deploy."


def fix_report(fix: Fix) -> FixReport:
    """Report a fix."""
    steps: list[FixStep] = []
    changes: list[FixChange] = []
    corrections: list[Correction] = []
    earlier: list[Change] = []
    for single_fix in fix.combined_fixes or [fix]:
        definitions = single_fix.definitions
        assert definitions is not None
        steps += _step_reports(single_fix, definitions, earlier)
        if single_fix.scope != "workload" or definitions.can_make(single_fix.changes):
            changes += _change_reports(_with_separate_patches(single_fix.steps, definitions), definitions, earlier)
            corrections += (
                correction for step in single_fix.steps for correction in _corrections(step, single_fix, definitions)
            )
        earlier += changes_of(single_fix.steps)
    is_for_workload = fix.scope == "workload"
    return FixReport(
        text=_with_places(fix.steps) if is_for_workload and fix.text else ". ".join(step.text for step in steps),
        proof=fix.proof,
        risk=str(fix.risk),
        helps=list(map(named, sorted(fix.record.helped))),
        corrects=corrections,
        changes=[
            change
            for index, change in enumerate(changes)
            if "autoscale" not in change.entry or change not in changes[:index]
        ],
        scenario=fix.scenario,
        scope=fix.scope,
        steps=steps,
        kinds=[kind.value for kind in fix.kinds],
        harms=fix.harms,
        drawbacks=list(fix.drawbacks),
        cost=fix.cost,
        removes_cause=fix.removes_cause,
        repairs_cause=fix.bearing is Bearing.REPAIR,
        remaining=sorted(map(str, fix.record.blocked)),
        trial=TrialReport.of(fix.record),
        depends_on_order=fix.depends_on_order,
        doubt=fix.doubt,
        may_be_refused=fix.may_be_refused,
        placement=_placement(fix) if is_for_workload else None,
        proposal=fix.proposal,
    )


def _placement(fix: Fix) -> FixPlacement:
    result = fix.verification
    return FixPlacement(
        node=result.node,
        nodes=list(result.nodes),
        preempts=list(result.victims),
        evicts=[displacement.pod for displacement in result.evicted_pods],
        cost=fix.cost,
    )


def _step_reports(fix: Fix, definitions: Definitions, earlier: Sequence[Change]) -> list[FixStep]:
    """Equal steps for several workloads become one, and so do all new nodes. The steps keep their order."""
    editor = ReleaseEditor(definitions.release)
    cluster_editor = ClusterEditor(definitions)
    reports: list[FixStep] = []
    steps = _with_separate_patches(_by_object(fix.steps), definitions)
    for text, equal_steps in group_pairs((step.text, step) for step in steps).items():
        if not text:
            reports += _new_nodes(equal_steps, definitions, states_purpose=bool(reports))
            continue
        reports.append(_step_report(equal_steps, definitions, editor, cluster_editor, fix.scope, earlier))
        earlier = [*earlier, *changes_of(equal_steps)]
    return reports


def _by_object(steps: Sequence[ChangeStep]) -> list[ChangeStep]:
    """Join consecutive steps of one kind that patch the same object, such as two limits of a NodePool."""
    joined: list[ChangeStep] = []
    earlier_instructions = ""
    for step in steps:
        if not (joined and _patch_same_object(joined[-1], step)):
            joined.append(step)
            earlier_instructions = step.text
            continue
        first = joined[-1]
        joined[-1] = replace(
            first,
            text=joined_instructions([earlier_instructions, step.text]),
            changes=tuple(merged_changes([*first.changes, *step.changes])),
            risk=highest_risk([first, step]),
            consequence=first.effect if step.effect in first.effect else join_sentences(first.effect, step.effect),
            losses=first.losses | step.losses,
            usage_notes=(*first.usage_notes, *step.usage_notes),
        )
        earlier_instructions += f", {lower_first(step.text)}"
    return joined


def _with_separate_patches(steps: Sequence[ChangeStep], definitions: Definitions) -> list[ChangeStep]:
    """Give the edits of a manifest and those of the live fields that it keeps a patch each."""

    def separated(changes: Sequence[Change]) -> tuple[Change, ...]:
        return tuple(part for change in changes for part in definitions.as_separate_patches(change))

    return [
        replace(step, changes=separated(step.changes), manual_changes=separated(step.manual_changes)) for step in steps
    ]


def _patch_same_object(first: ChangeStep, second: ChangeStep) -> bool:
    if first.kind != second.kind or any(step.manual_changes or step.needs_person for step in (first, second)):
        return False
    first_objects, second_objects = (
        {change.reference for change in step.changes if isinstance(change, JsonPatch)} for step in (first, second)
    )
    return len(first_objects) == 1 and first_objects == second_objects


def _corrections(step: ChangeStep, fix: Fix, definitions: Definitions) -> Iterator[Correction]:
    """Yield the settings that a step corrects, for each workload that it is known to be for."""
    if Trait.COMPLIES in step.kind.traits:
        return
    if Trait.CAPACITY in step.kind.traits and step.kind != FixKind.UNCORDON and not step.evidence:
        return
    settings = _evidence_settings(step) or _patched_settings(step, definitions)
    is_for_all = len(fix.record.helped) == 1 or len(fix.steps) <= 1
    workload_keys = step.workloads or (fix.record.helped if is_for_all else ())
    settings_by_workload = {named(key): list[Setting]() for key in sorted(workload_keys)}
    shared_settings = []
    for setting in settings:
        if setting.object in settings_by_workload:
            settings_by_workload[setting.object].append(setting)
        else:
            shared_settings.append(setting)
    for workload, own_settings in settings_by_workload.items():
        for setting in (*own_settings, *shared_settings[:_MAX_SHARED_SETTINGS]):
            yield Correction(workload=workload, setting=setting)


def _evidence_settings(step: ChangeStep) -> list[Setting]:
    return [
        Setting(
            object=named(evidence.owner),
            path=evidence.path,
            value=evidence.now,
            before=evidence.before,
            source=evidence.source,
            label=evidence.label,
        )
        if evidence.source
        else Setting(object=named(evidence.owner), path=evidence.path, value=evidence.now or None)
        for evidence in step.evidence
    ]


def _patched_settings(step: ChangeStep, definitions: Definitions) -> list[Setting]:
    return [
        Setting(object=named(target.key), path=operation["path"].removesuffix("/-"))
        for change in step.changes
        if (target := change_target(change)) is not None
        for operation in definitions.as_patch(change)
    ]


def _change_reports(
    steps: Sequence[ChangeStep], definitions: Definitions, earlier: Sequence[Change]
) -> Iterator[FixChange]:
    for step in steps:
        for change, commands in zip(step.changes, commands_of_step(step, definitions, earlier), strict=True):
            yield _change_report(change, commands, definitions)
        earlier = [*earlier, *step.changes]


def _change_report(change: Change, commands: list[str], definitions: Definitions) -> FixChange:
    target = change_target(change)
    if target is not None:
        subject = named(target.key)
    elif isinstance(change, AddNode):
        subject = NamedObject(
            kind="NewNode", name=change.like or change.name or (change.template.name if change.template else "")
        )
    elif isinstance(change, ReplacePool):
        subject = NamedObject(kind="NodeGroup", name=change.pool)
    elif isinstance(change, SetPoolLimit):
        subject = NamedObject(kind="NodeGroup", name=change.node_group)
    else:
        subject = NamedObject(kind="Option", name="--autoscale")
    live_patch = definitions.kept_field_patch(change)
    file = None
    if target and isinstance(change, JsonPatch) and not live_patch:
        file = definitions.overriding_file(change) or definitions.file_of(target)
    document = definitions.document(target) if target and isinstance(change, JsonPatch) else None
    return FixChange(
        object=subject,
        file=file,
        patch=list(map(dict, live_patch or definitions.as_patch(change))),
        commands=commands,
        entry=dict(change_entry(definitions.as_sent(change), document)),
    )


def _with_places(steps: Sequence[ChangeStep]) -> str:
    places = sorted({without_kind(place) for step in steps for place in step.places})
    text = _instruction(steps)
    return f"{text} in {format_names(places, 3)}" if places else text


def _instruction(steps: Sequence[ChangeStep]) -> str:
    return at_the_cost_of(_losses(steps), steps[0].text)


def _losses(steps: Sequence[ChangeStep]) -> list[ChangeLoss]:
    return worst_first({loss for step in steps for loss in step.losses})


def _step_report(
    steps: Sequence[ChangeStep],
    definitions: Definitions,
    editor: ReleaseEditor,
    cluster_editor: ClusterEditor,
    scope: FixScope,
    earlier: Sequence[Change],
) -> FixStep:
    """Report one step, or the same step in several workloads."""
    first = steps[0]
    changes = list(_change_reports(steps, definitions, earlier))
    # The patch of a manual step may hold a value that only stands in for the real one.
    edits = editor.edits([change for step in steps if not _has_stand_in(step) for change in step.changes])
    in_cluster = [change for change, report in zip(changes_of(steps), changes, strict=True) if report.file is None]
    cluster_edits = [] if any(map(_has_stand_in, steps)) else cluster_editor.edits(in_cluster)
    edits += cluster_edits
    cluster_commands = [] if cluster_edits else _commands(first, [change for change in changes if change.file is None])
    is_in_chart = not cluster_commands and any(edit.template for edit in edits)  # its edits say where it belongs
    sources = [] if is_in_chart or cluster_edits else _reverting_sources(steps, definitions)
    return FixStep(
        kind=first.kind.value,
        text=_instruction(steps) if scope == "workload" else _with_places(steps),
        subject="" if len(steps) > 1 else first.subject,
        risk=str(highest_risk(steps)),
        consequence=join_sentences(
            *loss_sentences(_losses(steps)),
            first.effect,
            _KEPT_FIELD_SENTENCE if any(map(definitions.kept_field_patch, changes_of(steps))) else "",
            "" if cluster_edits else _recreation_sentence(first, definitions),
            "" if cluster_commands else _source_sentence(sources),
        ),
        also_change_in=sources if cluster_commands else [],
        commands=_commands(first, changes),
        edits=edits,
        losses=_losses(steps),
        further_commands=cluster_commands if edits else [],
        usage=_usage_notes(steps),
    )


def _usage_notes(steps: Sequence[ChangeStep]) -> list[str]:
    riskiest_first = sorted(steps, key=lambda step: -highest_risk([step]))
    return list(dict.fromkeys(note for step in riskiest_first for note in step.usage_notes))[:MAX_USAGE_NOTES]


def _has_stand_in(step: ChangeStep) -> bool:
    return any(instruction.is_manual or instruction.kind is FixKind.GATE for instruction in step.instructions)


def _commands(step: ChangeStep, changes: Sequence[FixChange]) -> list[str]:
    """Return the commands of a step. They are chained if one would do harm without those before it."""
    commands = for_all_nodes([command for change in changes for command in change.commands])
    deleted = {reference_key(change.reference).kind for change in step.changes if isinstance(change, Delete)}
    is_chained = deleted - {"Pod"} or step.kind is FixKind.PDB or any(map(edits_claim_templates, step.changes))
    return [" && ".join(commands)] if commands and is_chained else commands


def _recreation_sentence(step: ChangeStep, definitions: Definitions) -> str:
    """Warn that a command deletes an object. The steps for volumes say so themselves."""
    if step.kind in (FixKind.CLAIM, FixKind.STORAGE_CLASS, FixKind.NEW_CLAIM, FixKind.DATA_LOSS):
        return ""
    if "recreate" in step.effect:
        return ""
    for change in step.changes:
        if not (isinstance(change, JsonPatch) and with_recreation(change).recreate):
            continue
        if (
            (target := change_target(change))
            and definitions.file_of(target) is None
            and commands_of_change(change, definitions)
        ):
            return f"The command saves and recreates the {target.kind}."
    return ""


def _reverting_sources(steps: Sequence[ChangeStep], definitions: Definitions) -> list[str]:
    """Return where a change belongs, if Helm, a GitOps tool or an operator would undo it in the cluster."""
    return sorted({step.change_in for step in steps if step.change_in} or set(_sources(steps, definitions)))


def _source_sentence(sources: Sequence[str]) -> str:
    return f"A direct edit would be undone, so change it in {format_names(sources, 2)}." if sources else ""


def _sources(steps: Sequence[ChangeStep], definitions: Definitions) -> Iterator[str]:
    edits = (
        change
        for step in steps
        if Trait.MANUAL not in step.kind.traits
        for change in step.changes
        if isinstance(change, JsonPatch | Scale)
    )
    for target in filter(None, map(change_target, edits)):
        obj = definitions.live_object(target)
        if obj is None or isinstance(obj, Node) or definitions.file_of(target) is not None:
            continue
        if owner := obj.metadata.controller:
            if target.kind not in ("Job", "Pod", "PersistentVolumeClaim", "ResourceClaim"):  # created once, then left
                yield f"{owner.kind} {owner.name}"
        elif source := deployment_source(obj):
            yield source


def _new_nodes(steps: Sequence[ChangeStep], definitions: Definitions, *, states_purpose: bool) -> Iterator[FixStep]:
    """Add up the nodes of all steps, by type and zone."""
    nodes = {node.name: node for node in definitions.cluster.all(Node)}
    names_zones = len({node.metadata.labels.get(ZONE) for node in nodes.values()}) > 1
    counts: dict[str, Counter[str]] = {}
    for addition in (change for step in steps for change in step.changes if isinstance(change, AddNode)):
        name = addition.like or addition.name.removesuffix(f"-{addition.labels.get(ZONE)}")
        if addition.template is not None:
            nodes[name] = replace(addition.template, metadata=ObjectMeta(name=name))
        counts.setdefault(name, Counter())[addition.labels.get(ZONE, "")] += addition.count
    phrases: list[str] = []
    for name in sorted(counts, key=lambda name: NODE_POOL in nodes[name].metadata.labels):
        count_by_zone = counts[name]
        zones = sorted(filter(None, count_by_zone)) if names_zones else []
        zone_text = f" in {zone_phrase(zones[0])}" if len(zones) == 1 else ""
        if len(zones) > 1:
            zone_text = f": {', '.join(f'{count_by_zone[zone]} in {zone_phrase(zone)}' for zone in zones)}"
        lacks_pool = definitions.cluster.find(NodePool, nodes[name].metadata.labels.get(NODE_POOL, "")) is None
        text = add_nodes_text(nodes[name], count_by_zone.total(), continues=bool(phrases), lacks_pool=lacks_pool)
        phrases.append(text + zone_text)
    if phrases:
        lists_zones = any(len(count_by_zone) > 1 for count_by_zone in counts.values())
        separator = "; and " if lists_zones else ", and "
        riskiest = max(steps, key=lambda step: highest_risk([step]))
        purposes = list(dict.fromkeys(step.purpose for step in steps if step.purpose and states_purpose))
        purpose = f"The capacity is needed for {', and for '.join(purposes)}" if purposes else ""
        yield FixStep(
            kind="new-node",
            text=at_the_cost_of(_losses(steps), separator.join(phrases)),
            subject="",
            risk=str(highest_risk(steps)),
            consequence=join_sentences(*loss_sentences(_losses(steps)), purpose, riskiest.effect),
            losses=_losses(steps),
            commands=[],
            nodes=[
                AddedNodes(name, zone, count)
                for name, count_by_zone in counts.items()
                for zone, count in sorted(count_by_zone.items())
            ],
        )
