"""Report a fix: as steps to read, and as the changes and commands behind them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice.change_commands import Definitions, change_target
from kschedctl.advice.change_step import ChangeStep, Fix
from kschedctl.causes.pools.new_node_fixes import add_nodes_text
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import FIX_KINDS, Risk, Trait, has_trait
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.objects.well_known import ZONE
from kschedctl.reports.model import Caveat
from kschedctl.reports.suggest.fixes import Correction, FixChange, FixReport
from kschedctl.reports.suggest.remedies import RemedyChange, RemedyNodes, RemedyReport
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.autoscaler_changes import SetPoolLimit
from kschedctl.whatif.changes.change_entries import change_entry
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.manifest_set import ManifestSet

_MAX_SHARED_SETTINGS: Final = 6


class ReportedFix(Struct, frozen=True):
    """One fix, for the `remedies` and the `fixes` of a report."""

    remedy: RemedyReport
    fix: FixReport
    changes: Sequence[Change] = ()


def reported_fix(found: Fix, definitions: Definitions) -> ReportedFix:
    """Report a fix. Equal steps for several workloads become one, and so do all new nodes."""
    steps_by_text = group_pairs((step.text, step) for step in found.steps if step.text)
    steps = [
        *_new_nodes([step for step in found.steps if not step.text], definitions),
        *(_step_report(equal_steps, definitions) for equal_steps in steps_by_text.values()),
    ]
    may_be_refused = definitions.may_refuse(found.changes)
    report = RemedyReport(
        may_be_refused=may_be_refused,
        changes=steps,
        complete=found.is_complete,
        remaining=sorted(map(str, found.remaining)),
        depends_on_order=found.depends_on_order,
    )
    changes = [change for step in found.steps for change in _change_reports(step, definitions)]
    fix = FixReport(
        text=". ".join(step.text for step in steps),
        proof="assumed" if may_be_refused and found.is_complete else found.proof,
        risk=str(max(map(_risk, found.steps))),
        helps=list(map(_named, sorted(found.helps))),
        corrects=[each for step in found.steps for each in _corrections(step, found, definitions)],
        changes=[
            each for index, each in enumerate(changes) if "autoscale" not in each.entry or each not in changes[:index]
        ],
    )
    return ReportedFix(report, fix, list(map(definitions.as_sent, found.changes)))


def _corrections(step: ChangeStep, fix: Fix, definitions: Definitions) -> Iterator[Correction]:
    """Yield the settings that a step corrects, for each workload that it is known to be for."""
    if has_trait(step.kind, Trait.COMPLIES):
        return
    if has_trait(step.kind, Trait.CAPACITY) and step.kind != "uncordon" and not step.evidence:
        return
    settings = [
        Setting(
            object=_named(each.owner),
            path=each.path,
            value=each.now,
            before=each.before,
            source=each.source,
            label=each.label,
        )
        if each.source
        else Setting(object=_named(each.owner), path=each.path, value=each.now or None)
        for each in step.evidence
    ] or [
        Setting(object=_named(target), path=operation["path"].removesuffix("/-"))
        for change in step.changes
        if (target := change_target(change)) is not None
        for operation in definitions.as_patch(change)
    ]
    is_for_all = len(fix.helps) == 1 or not fix.steps[1:]
    by_owner = {_named(key): list[Setting]() for key in sorted(step.workloads or (fix.helps if is_for_all else ()))}
    shared = [each for each in settings if each.object not in by_owner][:_MAX_SHARED_SETTINGS]
    for setting in settings:
        if setting.object in by_owner:
            by_owner[setting.object].append(setting)
    for workload, own in by_owner.items():
        yield from (Correction(workload=workload, setting=each) for each in (*own, *shared))


def _named(key: WorkloadKey | Reference) -> NamedObject:
    return NamedObject(kind=key.kind, namespace=key.namespace or None, name=key.name)


def node_fixes(
    additions: Sequence[AddNode], helps: Iterable[WorkloadKey], caveats: Sequence[Caveat], cluster: Store
) -> list[FixReport]:
    """Report new nodes that a command has counted, unless an entry of `changes` cannot describe them."""
    additions = [each for each in additions if each.count]
    if not additions or any(each.csi_node for each in additions):
        return []
    step = ChangeStep("new-node", f"Add {plural(sum(each.count for each in additions), 'node')}", tuple(additions))
    fix = Fix(
        (step,),
        is_complete=not any(caveat.blocks for caveat in caveats),
        depends_on_order=any(caveat.code == "order-dependent" for caveat in caveats),
        helps=frozenset(helps),
    )
    return [reported_fix(fix, Definitions(ManifestSet(), cluster)).fix]


def _risk(step: ChangeStep) -> Risk:
    return step.risk or FIX_KINDS[step.kind].risk


def _change_reports(step: ChangeStep, definitions: Definitions) -> list[FixChange]:
    pairs = zip(step.changes, step.commands(definitions), strict=True)
    return [_change_report(change, commands, definitions) for change, commands in pairs]


def _change_report(change: Change, commands: list[str], definitions: Definitions) -> FixChange:
    target = change_target(change)
    if target is not None:
        subject = _named(target)
    elif isinstance(change, AddNode):
        subject = NamedObject(
            kind="NewNode", name=change.like or change.name or (change.template.name if change.template else "")
        )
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


def _step_report(steps: Sequence[ChangeStep], definitions: Definitions) -> RemedyChange:
    """Report one step, or the same step in several workloads."""
    first, places = steps[0], sorted({place for step in steps for place in step.places})
    changes = [change for step in steps for change in _change_reports(step, definitions)]
    files = sorted({change.file for change in changes if change.file})
    effects = [first.consequence or FIX_KINDS[first.kind].consequence]
    if files and not first.workloads:  # a cause names the manifest of a workload, but not that of its quota or PDB
        effects.append(f"change it in {format_names(files, 2)}")
    return RemedyChange(
        kind=first.kind,
        text=f"{first.text} in {format_names(places)}" if places else first.text,
        subject="" if steps[1:] else first.subject,
        risk=str(_risk(first)),
        consequence="; ".join(filter(None, effects)),
        commands=[command for change in changes for command in change.commands],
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
        riskiest = max(steps, key=_risk)
        yield RemedyChange(
            kind="new-node",
            text="; and ".join(phrases),
            subject="",
            risk=str(_risk(riskiest)),
            consequence=riskiest.consequence or FIX_KINDS["new-node"].consequence,
            commands=[],
            nodes=[
                RemedyNodes(name, zone, count)
                for name, count_by_zone in counts.items()
                for zone, count in sorted(count_by_zone.items())
            ],
        )
