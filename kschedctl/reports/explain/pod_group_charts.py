"""Charts for a pod group."""

from __future__ import annotations

from collections.abc import Iterable

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import plural
from kschedctl.reports.explain.pod_group_report import GroupMember, GroupPlacement, GroupReport
from kschedctl.reports.explain.pod_group_sentences import group_headline, short_name, unscheduled_reason
from kschedctl.reports.layout.charts import Panel, PanelChart
from kschedctl.reports.layout.tone import Tone


def group_panels(pod_group: GroupReport) -> list[PanelChart]:
    """Build one panel per placement, listing the members by node in the chosen one."""
    if not pod_group.members:
        return []
    members_by_node = _members_by_node(member for member in pod_group.members if member.node is not None)
    unscheduled = [member for member in pod_group.members if member.node is None]
    group_fits = pod_group.outcome in ("Scheduled", "WaitingForPreemption")
    if pod_group.topology_key is not None and pod_group.placements:
        panels = [_placement_panel(placement, pod_group, members_by_node) for placement in pod_group.placements]
    else:
        description = f"{plural(len(pod_group.members) - len(unscheduled), 'member')} of {len(pod_group.members)} fit"
        panels = [Panel("on nodes", description, Tone.YES if group_fits else Tone.MIXED, members_by_node, group_fits)]
    if unscheduled:
        members_by_reason: dict[str, list[str]] = {}
        for member in unscheduled:
            members_by_reason.setdefault(unscheduled_reason(member, pod_group), []).append(short_name(member.pod))
        panels.append(Panel("unschedulable", "", Tone.NO, list(members_by_reason.items())))
    return [PanelChart(group_headline(pod_group), panels)]


def _placement_panel(
    placement: GroupPlacement, pod_group: GroupReport, members_by_node: list[tuple[str, list[str]]]
) -> Panel:
    is_chosen = placement.name == (pod_group.placement or "")
    score_text = f"score {placement.total}" if placement.total is not None else ""
    panel_title = f"{pod_group.topology_key}={placement.name}" if placement.name else "all nodes"
    description = "; ".join(filter(None, (score_text, placement.message)))
    tone = Tone.YES if placement.feasible else Tone.NO
    return Panel(panel_title, description, tone, members_by_node if is_chosen else [], is_chosen)


def _members_by_node(members: Iterable[GroupMember]) -> list[tuple[str, list[str]]]:
    return sorted(group_pairs((member.node or "", short_name(member.pod)) for member in members).items())
