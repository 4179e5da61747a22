"""What the cluster's autoscaler does with some nodes today, as a verdict, causes and next steps."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.objects.cluster_autoscaler import SAFE_LOCAL_VOLUMES, SAFE_TO_EVICT
from kschedctl.objects.phrases import format_names, lower_first, plural
from kschedctl.reports.document import CAUSE_LABEL, NEXT_STEP_LABEL, Headline
from kschedctl.reports.drain.scale_down import ScaleDownReason, ScaleDownReport, shared_message
from kschedctl.reports.tone import Tone
from kschedctl.whatif.disruption.scale_down.blockers import NOT_SIMULATED

_STEPS: Final = {
    "disabled": "change {field} of {subject}",
    "node-annotation": "remove the node annotation {field} if it is no longer needed",
    "minimum-size": "lower the minimum of {subject}",
    "node-pool-budget": "wait until {field} of {subject} allows a disruption, or raise it",
    "pod-annotation": "remove the annotation {field} from {owners} if eviction is safe",
    "bare-pod": "run {owners} under a controller, or delete it when it is done",
    "custom-controller": f'annotate the pods of {{owners}} {SAFE_TO_EVICT}: "true" if they are recreated',
    "missing-controller": "delete the orphaned pods of {subject}",
    "minimum-replicas": "give {subject} more replicas, or lower {field}",
    "system-pod": "add a PDB that allows a disruption for {owners}",
    "local-storage": f'give {{owners}} the pod annotation {SAFE_LOCAL_VOLUMES}: "{{values}}" if that data is '
    "disposable (for all pods: --skip-nodes-with-local-storage=false)",
    "pdb": "make PDB {subject} allow a disruption, with more ready replicas or a looser limit",
    "several-pdbs": "let only one PDB select the pods of {owners}",
    "spec.affinity.podAntiAffinity": "replace the anti-affinity of {owners} with a topology spread constraint over "
    "zones, if its replicas may share a node",
}
"""By the blocker's code, or by the pod's field that pins it."""
_MAX_ROWS: Final = 3


def with_scale_down_verdict(by_hand: Headline, reports: Sequence[ScaleDownReport]) -> Headline:
    """Put what the autoscalers do before the verdict on removing nodes by hand."""
    if not (managed := _managed(reports)):
        return by_hand
    clauses = [
        _verdict(autoscaler, [report for report in managed if report.autoscaler == autoscaler])
        for autoscaler in dict.fromkeys(report.autoscaler for report in managed)
    ]
    is_stuck = not any(map(_is_removable, managed)) and any(map(_is_held, managed))
    is_doubted = any(report.recorded and not report.blockers for report in managed)
    tone = Tone.MIXED if (is_stuck or is_doubted) and by_hand.tone is Tone.YES else by_hand.tone
    return Headline(tone, f"{'; '.join(clauses)}. By hand: {by_hand.text}")


def _verdict(autoscaler: str, reports: Sequence[ScaleDownReport]) -> str:
    removable = [report for report in reports if _is_removable(report)]
    if not removable:
        if any(NOT_SIMULATED in report.assumptions for report in reports):
            return f"{autoscaler} removes none of the nodes that were checked"
        if any(all(blocker.condition for blocker in report.blockers) for report in reports if report.blockers):
            return f"{autoscaler} keeps {'its nodes' if reports[1:] else reports[0].node} while the causes below apply"
        return (
            f"{autoscaler} removes no node today"
            if reports[1:]
            else f"{autoscaler} would not remove {reports[0].node}"
        )
    verb = " or ".join(sorted({"replace" if report.replacement else "remove" for report in removable}))
    nodes = f"any of {len(removable)} nodes" if removable[1:] else removable[0].node
    if needed_count := sum(bool(report.needed_after_others) for report in removable):
        nodes = f"up to {plural(len(removable) - needed_count, 'node')}"
    return f"{autoscaler} {'may' if any(report.recorded for report in removable) else 'can'} {verb} {nodes} today"


def scale_down_causes(reports: Sequence[ScaleDownReport]) -> Iterator[tuple[str, str]]:
    """Yield why nodes can go and why others stay, then the steps. Nodes that are simply in use come last."""
    managed = _managed(reports)
    removable = [report for report in managed if _is_removable(report)]
    yield from _removable_causes(removable)
    groups = _blockers_by_text(managed)
    steps = []
    for text, members in list(groups.items())[:_MAX_ROWS]:
        nodes = list(dict.fromkeys(node for node, _ in members))
        blocker = members[0][1]
        owners = format_names(list(dict.fromkeys(owner for _, blocker in members for owner in blocker.workloads)), 2)
        yield CAUSE_LABEL, f"{_nodes_text(nodes)} stay{'s' * (len(nodes) == 1)}: {text}{owners and f' ({owners})'}"
        if blocker.next_step and not _has_step(blocker):
            steps.append(lower_first(blocker.next_step))
        elif _has_step(blocker) and any(_is_held(report) for report in managed if report.node in nodes):
            steps.append(_step(blocker, members, owners))
    if len(groups) > _MAX_ROWS:
        yield CAUSE_LABEL, f"{plural(len(groups) - _MAX_ROWS, 'more reason')} to keep nodes, see -o wide"
    yield from _recorded_causes(managed)
    if steps:
        yield NEXT_STEP_LABEL, f"To allow scale-down, {'; '.join(dict.fromkeys(steps))}"
    if managed[1:] and any(report.autoscaler == "Karpenter" for report in removable):
        yield (
            NEXT_STEP_LABEL,
            'To stop Karpenter during some hours, add a budget with nodes: "0" and that schedule',
        )


def _removable_causes(removable: Sequence[ScaleDownReport]) -> Iterator[tuple[str, str]]:
    for rule in dict.fromkeys(report.allowed_by for report in removable):
        nodes = [report.node for report in removable if report.allowed_by == rule]
        yield CAUSE_LABEL, f"{_nodes_text(nodes)} can go{', each considered alone' * (len(nodes) > 1)}: {rule}"
    for reason, count in Counter(filter(None, (report.needed_after_others for report in removable))).items():
        yield CAUSE_LABEL, f"{count} of them stay{'s' * (count == 1)}: {reason}"
    if any(not report.pool for report in removable):
        yield CAUSE_LABEL, "A minimum size may keep them: their node group is unknown (see --node-groups)"


def _blockers_by_text(managed: Sequence[ScaleDownReport]) -> dict[str, list[tuple[str, ScaleDownReason]]]:
    groups: dict[str, list[tuple[str, ScaleDownReason]]] = {}
    for report in sorted(managed, key=lambda report: not _is_held(report)):
        busy = [blocker for blocker in report.blockers if blocker.code == "utilization"]
        for blocker in busy if busy and managed[1:] else report.blockers:
            text = shared_message(blocker) if managed[1:] else blocker.message
            groups.setdefault(text, []).append((report.node, blocker))
    return groups


def _step(blocker: ScaleDownReason, members: Sequence[tuple[str, ScaleDownReason]], owners: str) -> str:
    values = ",".join(dict.fromkeys(value for _, blocker in members for value in blocker.value.split(",")))
    return _STEPS[_step_key(blocker)].format(
        field=blocker.field, subject=blocker.subject, owners=owners, values=values
    )


def _recorded_causes(managed: Sequence[ScaleDownReport]) -> Iterator[tuple[str, str]]:
    if recorded := [report for report in managed if report.recorded and not report.blockers]:
        nodes_text = _nodes_text([report.node for report in recorded])
        event = "an Event" + " from before the change" * recorded[0].recorded_before_change
        yield CAUSE_LABEL, f"{nodes_text}: the simulation shows no blocker, but {event} says {recorded[0].recorded}"


def autoscaler_removes_nodes(reports: Sequence[ScaleDownReport]) -> bool:
    """Return whether nothing in the input keeps an autoscaler from removing one of the nodes."""
    return any(_is_removable(report) and not report.recorded for report in _managed(reports))


def _managed(reports: Sequence[ScaleDownReport]) -> list[ScaleDownReport]:
    return [report for report in reports if all(blocker.code != "not-managed" for blocker in report.blockers)]


def _is_removable(report: ScaleDownReport) -> bool:
    is_refused = report.recorded and not report.recorded_before_change
    return not (report.blockers or is_refused or NOT_SIMULATED in report.assumptions)


def _is_held(report: ScaleDownReport) -> bool:
    """Return whether a setting keeps a node that is not busy."""
    codes = set(map(_step_key, report.blockers))
    return "utilization" not in codes and not codes.isdisjoint(_STEPS)


def _step_key(blocker: ScaleDownReason) -> str:
    return blocker.field if blocker.field in _STEPS else blocker.code


def _has_step(blocker: ScaleDownReason) -> bool:
    """Return whether a blocker needs a change. A kube-system pod that times out needs only patience."""
    return _step_key(blocker) in _STEPS and not (blocker.code == "system-pod" and blocker.condition)


def _nodes_text(nodes: Sequence[str]) -> str:
    return format_names(nodes, 2)
