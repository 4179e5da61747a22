"""Add Kueue's decision to the document about a pod."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.causes.filter_wording import kueue_next_step
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.report_object import NamedObject
from kschedctl.objects.units import format_sum
from kschedctl.reports.document import RECORDED_LABEL, Block, FactList, Headline, ReportDocument
from kschedctl.reports.kueue.model import KueueDecision, PreemptedWorkload, QuotaUser, cause_title
from kschedctl.reports.model import Caveat
from kschedctl.reports.output_media import SHORT_ROW_LIMITS
from kschedctl.reports.table import CellKind, Column, Row, Table, TableBuilder
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_facts


def with_kueue(
    document: ReportDocument,
    decision: KueueDecision | None,
    caveats: Sequence[Caveat],
    rows: Sequence[tuple[str, str]] = (),
) -> ReportDocument:
    """Put Kueue's decision before the scheduler's. If the workload is held, only `rows` follow it."""
    if decision is None:
        return document
    title = f"{decision.workload.kind} {_name(decision.workload)}"
    verdict = document.verdict
    queue = f"LocalQueue {decision.local_queue}"
    queue += f", ClusterQueue {decision.cluster_queue}, priority {decision.priority}" if decision.cluster_queue else ""
    if not decision.admitted:
        verb = "has not admitted" if decision.recorded else "does not admit"
        shown_caveats = [caveat for caveat in caveats if caveat.may_change_answer]
        cause = decision.cause
        if decision.shortages[1:]:  # a table lists them
            cause = cause_title(f"ClusterQueue/{decision.cluster_queue}", decision.code or "")
        return replace(
            document,
            verdict=Headline(Tone.NO, f"Kueue {verb} {title}"),
            lead_lines=[f"Cause: {cause}"],
            blocks=[*_waiting_blocks(decision, queue), FactList.from_pairs([*rows, *caveat_facts(shown_caveats)])],
            build_charts=tuple,
        )
    blocks: list[Block] = [_victims_table(decision.victims)] if decision.victims else []
    blocks.append(FactList.from_pairs([("queue", queue), *_admitted_rows(decision)]))
    if decision.victims:
        text = f"Kueue preempts {plural(len(decision.victims), 'workload')} to admit {title}"
        if verdict.tone is Tone.YES:
            lead_lines = [f"Then: {verdict.text}", *document.lead_lines]
            document = replace(document, lead_lines=lead_lines)
            verdict = Headline(Tone.MIXED, text)
        else:
            verdict = replace(verdict, text=f"{text}. {verdict.text}", short_text="")
    elif verdict.tone is Tone.NO:
        verdict = replace(verdict, text=f"{verdict.text}, although Kueue admits it")
    return replace(document, verdict=verdict, blocks=[*blocks, *document.blocks])


def _name(workload: NamedObject) -> str:
    return f"{workload.namespace}/{workload.name}"


def _admitted_rows(decision: KueueDecision) -> Iterator[tuple[str, str]]:
    for index, pod_set in enumerate(decision.pod_sets):
        text = plural(pod_set.requested, "pod")
        text = text if pod_set.admitted == pod_set.requested else f"{pod_set.admitted} of {text}"
        text += f" of {pod_set.name}" if decision.pod_sets[1:] else ""
        if flavors := list(dict.fromkeys(pod_set.flavors.values())):
            text += f" in {'flavors' if flavors[1:] else 'flavor'} {format_names(flavors)}"
        if pod_set.node_selector:
            text += f", with nodeSelector {','.join(f'{key}={value}' for key, value in pod_set.node_selector.items())}"
        yield "" if index else "admitted", text
    if decision.borrows:
        yield "", "The ClusterQueue borrows from its cohort, which may reclaim the quota"


def _waiting_blocks(decision: KueueDecision, queue: str) -> Iterator[Block]:
    if decision.shortages[1:]:
        columns = [Column("flavor", CellKind.NAME_CUT, merge_repeats=True), Column("reason")]
        rows = [Row([shortage.flavor, shortage.message]) for shortage in decision.shortages]
        yield Table(columns, rows, row_noun="reason", limits=SHORT_ROW_LIMITS)
    facts = [("queue", queue)]
    users_by_quota = group_pairs(((user.flavor, user.resource), user) for user in decision.quota_users)
    for index, ((flavor, resource), users) in enumerate(users_by_quota.items()):
        names = [_user_text(user, decision) for user in users]
        others = ", and others" if names[3:] else ""
        facts.append(("" if index else "in use", f"{resource} in {flavor}: {', '.join(names[:3])}{others}"))
    if decision.pods_that_fit:
        facts.append(("fits now", f"{decision.pods_that_fit} of its {plural(decision.pod_sets[0].requested, 'pod')}"))
    facts.append(("next step", kueue_next_step(decision.code or "")))
    if decision.recorded and decision.recorded not in decision.cause:
        facts.append((RECORDED_LABEL, decision.recorded))
    yield FactList.from_pairs(facts)


def _user_text(user: QuotaUser, decision: KueueDecision) -> str:
    name = user.workload.name if user.workload.namespace == decision.workload.namespace else _name(user.workload)
    queue = "" if user.cluster_queue == decision.cluster_queue else f" in {user.cluster_queue}"
    return f"{user.workload.kind} {name} ({format_sum(user.resource, user.amount)}{queue})"


def _victims_table(victims: Sequence[PreemptedWorkload]) -> Table:
    table = TableBuilder(victims)
    table.add(
        Column("victim", CellKind.NAME),
        lambda victim: f"{victim.workload.namespace}/{victim.workload.kind}/{victim.workload.name}",
    )
    table.add(Column("queue", CellKind.NAME_CUT), lambda victim: victim.cluster_queue)
    table.add(Column("priority", CellKind.NUMBER), lambda victim: victim.priority)
    table.add(Column("pods", CellKind.NUMBER), lambda victim: victim.pods)
    table.add(Column("reason"), lambda victim: victim.reason + ("; admitted again" if victim.readmitted else ""))
    return Table(table.columns, table.rows, row_noun="victim")
