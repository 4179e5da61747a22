"""Report a fix: as steps to read, and as the changes and commands behind them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.change_commands import Definitions, change_target
from kschedctl.advice.fix import Fix, FixScope
from kschedctl.causes.pools.new_node_fixes import add_nodes_text
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import FixKind, Trait
from kschedctl.causes.steps.step import ChangeStep, highest_risk
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names, lower_first
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.objects.well_known import ZONE
from kschedctl.reports.suggest.fixes import Correction, FixChange, FixPlacement, FixReport, RemedyChange, RemedyNodes
from kschedctl.whatif.changes.autoscaler_changes import SetPoolLimit
from kschedctl.whatif.changes.change_entries import change_entry
from kschedctl.whatif.changes.changes import AddNode, Change, Delete
from kschedctl.whatif.changes.object_changes import JsonPatch, reference_key
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.workloads import WorkloadKey

_MAX_SHARED_SETTINGS: Final = 6


def fix_report(fix: Fix) -> FixReport:
    """Report a fix."""
    steps: list[RemedyChange] = []
    changes: list[FixChange] = []
    corrections: list[Correction] = []
    for part in fix.parts or [fix]:
        definitions = part.definitions
        assert definitions is not None
        steps += _step_reports(part, definitions)
        if part.scope != "workload" or definitions.can_make(part.changes):
            changes += (change for step in part.steps for change in _change_reports(step, definitions))
            corrections += (correction for step in part.steps for correction in _corrections(step, part, definitions))
    is_for_workload = fix.scope == "workload"
    return FixReport(
        text=_with_places(fix.steps) if is_for_workload else ". ".join(step.text for step in steps),
        proof=fix.proof,
        risk=str(fix.risk),
        helps=list(map(_named, sorted(fix.helps))),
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
        removes_cause=fix.removes_cause,
        remaining=sorted(map(str, fix.remaining)),
        depends_on_order=fix.depends_on_order,
        may_be_refused=fix.may_be_refused,
        placement=_placement(fix) if is_for_workload else None,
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


def _step_reports(fix: Fix, definitions: Definitions) -> list[RemedyChange]:
    """Equal steps for several workloads become one, and so do all new nodes."""
    steps_by_text = group_pairs((step.text, step) for step in fix.steps if step.text)
    return [
        *_new_nodes([step for step in fix.steps if not step.text], definitions),
        *(_step_report(equal_steps, definitions, fix.scope) for equal_steps in steps_by_text.values()),
    ]


def _corrections(step: ChangeStep, fix: Fix, definitions: Definitions) -> Iterator[Correction]:
    """Yield the settings that a step corrects, for each workload that it is known to be for."""
    if Trait.COMPLIES in step.kind.traits:
        return
    if Trait.CAPACITY in step.kind.traits and step.kind != FixKind.UNCORDON and not step.evidence:
        return
    settings = _evidence_settings(step) or _patched_settings(step, definitions)
    is_for_all = len(fix.helps) == 1 or not fix.steps[1:]
    workload_keys = step.workloads or (fix.helps if is_for_all else ())
    settings_by_workload = {_named(key): list[Setting]() for key in sorted(workload_keys)}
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
            object=_named(evidence.owner),
            path=evidence.path,
            value=evidence.now,
            before=evidence.before,
            source=evidence.source,
            label=evidence.label,
        )
        if evidence.source
        else Setting(object=_named(evidence.owner), path=evidence.path, value=evidence.now or None)
        for evidence in step.evidence
    ]


def _patched_settings(step: ChangeStep, definitions: Definitions) -> list[Setting]:
    return [
        Setting(object=_named(target), path=operation["path"].removesuffix("/-"))
        for change in step.changes
        if (target := change_target(change)) is not None
        for operation in definitions.as_patch(change)
    ]


def _named(key: WorkloadKey | Reference) -> NamedObject:
    return NamedObject(kind=key.kind, namespace=key.namespace or None, name=key.name)


def _change_reports(step: ChangeStep, definitions: Definitions) -> list[FixChange]:
    pairs = zip(step.changes, definitions.step_commands(step), strict=True)
    return [_change_report(change, commands, definitions) for change, commands in pairs]


def _change_report(change: Change, commands: list[str], definitions: Definitions) -> FixChange:
    target = change_target(change)
    if target is not None:
        subject = _named(target)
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
    return FixChange(
        object=subject,
        file=definitions.file_of(target) if target and isinstance(change, JsonPatch) else None,
        patch=list(map(dict, definitions.as_patch(change))),
        commands=commands,
        entry=dict(change_entry(definitions.as_sent(change))),
    )


def _with_places(steps: Sequence[ChangeStep]) -> str:
    places = sorted({place for step in steps for place in step.places})
    text = _instruction(steps[0])
    return f"{text} in {format_names(places)}" if places else text


def _instruction(step: ChangeStep) -> str:
    """Put a loss first, so that no one acts on the instruction without having read it."""
    return f"At the cost of {step.loss}, {lower_first(step.text)}" if step.loss else step.text


def _step_report(steps: Sequence[ChangeStep], definitions: Definitions, scope: FixScope) -> RemedyChange:
    """Report one step, or the same step in several workloads."""
    first = steps[0]
    changes = [change for step in steps for change in _change_reports(step, definitions)]
    commands = [command for change in changes for command in change.commands]
    sources = [first.change_in]
    if scope == "workload":
        deleted = {reference_key(change.reference).kind for change in first.changes if isinstance(change, Delete)}
        if commands and (deleted - {"Pod"} or first.kind is FixKind.PDB):  # one would do harm without those before it
            commands = [" && ".join(commands)]
    elif not first.workloads:  # a cause names the manifest of a workload, but not that of its quota or PDB
        sources.append(format_names(sorted({change.file for change in changes if change.file}), 2))
    effects = [first.effect, *(f"change it in {source}" for source in sources if source)]
    return RemedyChange(
        kind=first.kind.value,
        text=_instruction(first) if scope == "workload" else _with_places(steps),
        subject="" if steps[1:] else first.subject,
        risk=str(highest_risk(steps)),
        consequence="; ".join(filter(None, effects)),
        commands=commands,
    )


def _new_nodes(steps: Sequence[ChangeStep], definitions: Definitions) -> Iterator[RemedyChange]:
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
        zone_text = f" in {zones[0]}" if len(zones) == 1 else ""
        if zones[1:]:
            zone_text = f": {', '.join(f'{count_by_zone[zone]} in {zone}' for zone in zones)}"
        phrases.append(add_nodes_text(nodes[name], count_by_zone.total(), continues=bool(phrases)) + zone_text)
    if phrases:
        riskiest = max(steps, key=lambda step: highest_risk([step]))
        yield RemedyChange(
            kind="new-node",
            text="; and ".join(phrases),
            subject="",
            risk=str(highest_risk(steps)),
            consequence=riskiest.effect,
            commands=[],
            nodes=[
                RemedyNodes(name, zone, count)
                for name, count_by_zone in counts.items()
                for zone, count in sorted(count_by_zone.items())
            ],
        )
