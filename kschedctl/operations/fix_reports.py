"""Report a remedy: as steps to read, and as the changes and commands behind them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec import Struct

from kschedctl.advice.change_commands import Definitions, change_target
from kschedctl.advice.fix_generators.new_nodes import add_nodes_text
from kschedctl.advice.remedy import Remedy
from kschedctl.advice.remedy_parts import RemedyStep
from kschedctl.advice.risk import RISK_BY_KIND, Risk
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_names
from kschedctl.objects.well_known import ZONE
from kschedctl.reports.model import NamedObject
from kschedctl.reports.suggest.fixes import FixChange, FixReport, Proof
from kschedctl.reports.suggest.remedies import RemedyChange, RemedyNodes, RemedyReport
from kschedctl.reports.suggest.sentences import ASSUMED_KINDS
from kschedctl.whatif.changes.autoscaler_changes import SetPoolLimit
from kschedctl.whatif.changes.change_entries import change_entry
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.whatif.changes.object_changes import JsonPatch


class ReportedFix(Struct, frozen=True):
    """One remedy, for the `remedies` and the `fixes` of a report."""

    remedy: RemedyReport
    fix: FixReport


def reported_fix(remedy: Remedy, definitions: Definitions) -> ReportedFix:
    """Report a remedy. Equal steps for several workloads become one, and so do all new nodes."""
    steps_by_text: dict[str, list[RemedyStep]] = {}
    for step in (step for step in remedy.steps if step.text):
        steps_by_text.setdefault(step.text, []).append(step)
    steps = [
        *_new_nodes([step for step in remedy.steps if not step.text], definitions),
        *(_step_report(equal_steps, definitions) for equal_steps in steps_by_text.values()),
    ]
    report = RemedyReport(
        changes=steps,
        complete=remedy.is_complete,
        remaining=sorted(map(str, remedy.remaining)),
        depends_on_order=remedy.depends_on_order,
    )
    changes = [_change_report(change, step, definitions) for step in remedy.steps for change in step.changes]
    fix = FixReport(
        text=". ".join(step.text for step in steps),
        proof=_proof(remedy),
        risk=str(max(map(_risk, remedy.steps))),
        helps=[NamedObject(kind=key.kind, namespace=key.namespace, name=key.name) for key in sorted(remedy.helps)],
        changes=[
            each for index, each in enumerate(changes) if "autoscale" not in each.entry or each not in changes[:index]
        ],
    )
    return ReportedFix(report, fix)


def _proof(remedy: Remedy) -> Proof:
    if not remedy.is_complete:
        return "partial"
    if any(step.kind in ASSUMED_KINDS for step in remedy.steps):
        return "assumed"
    return "some-orders" if remedy.depends_on_order else "passes"


def _risk(step: RemedyStep) -> Risk:
    return step.risk or RISK_BY_KIND[step.kind][0]


def _commands(change: Change, step: RemedyStep, definitions: Definitions) -> list[str]:
    return [] if change in step.manual else definitions.commands(change)


def _change_report(change: Change, step: RemedyStep, definitions: Definitions) -> FixChange:
    target = change_target(change)
    if target is not None:
        subject = NamedObject(kind=target.kind, namespace=target.namespace or None, name=target.name)
    elif isinstance(change, AddNode):
        subject = NamedObject(kind="NewNode", name=change.like)
    elif isinstance(change, SetPoolLimit):
        subject = NamedObject(kind="NodeGroup", name=change.node_group)
    else:
        subject = NamedObject(kind="Option", name="--autoscale")
    return FixChange(
        object=subject,
        file=definitions.file_of(target) if target and isinstance(change, JsonPatch) else None,
        patch=list(map(dict, change.operations)) if isinstance(change, JsonPatch) else [],
        commands=_commands(change, step, definitions),
        entry=dict(change_entry(change)),
    )


def _step_report(steps: Sequence[RemedyStep], definitions: Definitions) -> RemedyChange:
    """Report one step, or the same step in several workloads."""
    first, places = steps[0], sorted({place for step in steps for place in step.places})
    changes = [(change, step) for step in steps for change in step.changes]
    files = sorted(set(filter(None, (_change_report(*pair, definitions).file for pair in changes))))
    effects = [first.consequence or RISK_BY_KIND[first.kind][1]]
    if files and not first.workloads:  # a cause names the manifest of a workload, but not that of its quota or PDB
        effects.append(f"change it in {format_names(files, 2)}")
    return RemedyChange(
        kind=first.kind,
        text=f"{first.text} in {format_names(places)}" if places else first.text,
        subject="" if steps[1:] else first.subject,
        risk=str(_risk(first)),
        consequence="; ".join(filter(None, effects)),
        commands=[command for pair in changes for command in _commands(*pair, definitions)],
    )


def _new_nodes(steps: Sequence[RemedyStep], definitions: Definitions) -> Iterator[RemedyChange]:
    """Add up the nodes of all steps, by type and zone."""
    nodes = {node.name: node for node in definitions.cluster.all(Node)}
    names_zones = len({node.metadata.labels.get(ZONE) for node in nodes.values()}) > 1
    counts: dict[str, Counter[str]] = {}
    for addition in (change for step in steps for change in step.changes if isinstance(change, AddNode)):
        counts.setdefault(addition.like, Counter())[addition.labels.get(ZONE, "")] += addition.count
    phrases: list[str] = []
    for name in sorted(counts, key=lambda name: NODE_POOL in nodes[name].metadata.labels):
        count_by_zone = counts[name]
        zones = sorted(filter(None, count_by_zone)) if names_zones else []
        zone_text = f" in {zones[0]}" if len(zones) == 1 else ""
        if zones[1:]:
            zone_text = f": {', '.join(f'{count_by_zone[zone]} in {zone}' for zone in zones)}"
        text = add_nodes_text(nodes[name], count_by_zone.total()) + zone_text
        phrases.append((text[0].lower() + text[1:]).removeprefix("add ") if phrases else text)
    if phrases:
        riskiest = max(steps, key=_risk)
        yield RemedyChange(
            kind="new-node",
            text="; and ".join(phrases),
            subject="",
            risk=str(_risk(riskiest)),
            consequence=riskiest.consequence or RISK_BY_KIND["new-node"][1],
            commands=[],
            nodes=[
                RemedyNodes(name, zone, count)
                for name, count_by_zone in counts.items()
                for zone, count in sorted(count_by_zone.items())
            ],
        )
