"""Lay out one report: verdict, key figures, cause and fix, then charts and details."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Final

from msgspec.structs import replace

from kschedctl.reports.charts import Chart, PoolChart
from kschedctl.reports.document import (
    CAUSE_LABEL,
    CAVEAT_LABEL,
    CHANGED_LABEL,
    NEXT_STEP_LABEL,
    SETTING_LABEL,
    Fact,
    FactList,
    KeyFigure,
    ReasonsTable,
    RenderableBlock,
    ReportDocument,
    blocks_for_medium,
)
from kschedctl.reports.output_media import OutputMedium
from kschedctl.reports.table import Table
from kschedctl.writers.html.blocks import render_block, render_facts, render_mark, scrollable
from kschedctl.writers.html.elements import Markup, element
from kschedctl.writers.html.figures.render_chart import render_chart

_MAX_LEADING_CAUSES: Final = 3

_STEP_LABELS = (SETTING_LABEL, CHANGED_LABEL, NEXT_STEP_LABEL)


def quiet_article(document: ReportDocument) -> Markup:
    """Render only the verdict."""
    verdict = document.verdict
    return element("article", element("h1", render_mark(verdict.display_tone), verdict.short_text or verdict.text))


def article(document: ReportDocument, charts: Sequence[Chart], *, with_node_ids: bool) -> Markup:
    """Render a report. If `with_node_ids` is set, its nodes get element IDs."""
    blocks = list(blocks_for_medium(document.blocks, OutputMedium.HTML))
    pool_chart = next((chart for chart in charts if isinstance(chart, PoolChart)), None)
    if pool_chart is None:
        summary_end_index = _summary_end(blocks)
        # A long table may scroll only if the facts are below it.
        has_facts_first = document.fits_screen and any(isinstance(block, FactList) for block in blocks[:1])
        css_class = "summary" if has_facts_first else "summary capped"
        summary = element("div", *_summary(blocks[:summary_end_index]), class_=css_class)
    else:
        fact_lists = list(takewhile(lambda block: isinstance(block, FactList) and not block.title, blocks))
        facts = [fact for block in fact_lists if isinstance(block, FactList) for fact in block.facts]
        charts = [chart for chart in charts if chart is not pool_chart]
        summary_end_index = len(fact_lists)
        fact_column = [element("div", *_fact_panels(facts), class_="summary")] if facts else []
        summary = element("div", *fact_column, render_chart(pool_chart), class_="overview")
    article_elements = [*_header(document), summary]
    if charts:
        figures = [
            render_chart(chart, with_node_ids=with_node_ids, node_suffix=document.node_suffix) for chart in charts
        ]
        article_elements += [element("h2", "Charts", class_="rule"), element("div", *figures, class_="charts")]
    if (charts or pool_chart) and blocks[summary_end_index:]:
        article_elements.append(element("h2", "Details", class_="rule"))
    article_elements += map(render_block, blocks[summary_end_index:])
    return element("article", *article_elements, data_node_suffix=document.node_suffix or None)


def _fact_panels(facts: Sequence[Fact]) -> Iterator[Markup]:
    """Render the first causes with the next step, and then the rest, so that many causes cannot hide the fix."""
    causes = [fact for fact in facts if fact.label == CAUSE_LABEL]
    steps = [fact for fact in facts if fact.label in _STEP_LABELS]
    later_causes = causes[_MAX_LEADING_CAUSES:] if steps else []
    settings = [fact for fact in steps if fact.label == SETTING_LABEL]
    later_settings = settings[1:] if later_causes else []
    if later_causes and settings:  # the first cause with its settings takes as many lines
        later_causes = causes[1:]
        steps = [fact for fact in steps if fact not in later_settings]
    later_facts = [
        *(replace(fact, label="more causes") for fact in later_causes),
        *later_settings,
        *(fact for fact in facts if fact.label == CAVEAT_LABEL),
        *(fact for fact in facts if fact.label not in (CAUSE_LABEL, *_STEP_LABELS, CAVEAT_LABEL)),
    ]
    for panel in ([*causes[: len(causes) - len(later_causes)], *steps], later_facts):
        if panel:
            yield render_facts(FactList(panel))


def _summary_end(blocks: Sequence[RenderableBlock]) -> int:
    """Count the leading blocks that belong above the charts.

    Reports are ordered cause, fix, detail, and fixes are facts. So the summary ends with the first fact list,
    counting from the reasons table if there is one. An essential table right after the facts is the result, so it
    belongs to the summary too.
    """
    start = next((index for index, block in enumerate(blocks) if isinstance(block, ReasonsTable)), 0)
    end = 1 + next((i for i in range(start, len(blocks)) if isinstance(blocks[i], FactList)), start)
    for index, block in enumerate(blocks):
        if not isinstance(block, FactList):
            return max(end, index + 1) if isinstance(block, Table) and block.is_essential else end
    return end


def _summary(blocks: Sequence[RenderableBlock]) -> Iterator[Markup]:
    """Let long lists of causes scroll, as tables do, so that they cannot push the fix off the screen."""
    for report_block in blocks:
        is_cause = isinstance(report_block, FactList) and report_block is not blocks[-1]
        yield scrollable(render_block(report_block), "Summary") if is_cause else render_block(report_block)


def _header(document: ReportDocument) -> Iterator[Markup]:
    yield element("h1", render_mark(document.verdict.display_tone), document.verdict.text)
    yield from (element("p", line) for line in document.lead_lines)
    yield from map(render_facts, document.subject_facts)
    omitted_suffix_note = f"node names omit {document.node_suffix}" if document.node_suffix else ""
    if header_text := "; ".join(filter(None, (document.header_line, omitted_suffix_note))):
        yield element("p", header_text, class_="head")
    if document.changes:
        yield element("p", f"After {'; '.join(document.changes)}", class_="changes")
    if document.key_figures:
        yield element("ul", *map(_key_figure_tile, document.key_figures), class_="key-figures")


def _key_figure_tile(key_figure: KeyFigure) -> Markup:
    return element("li", element("b", key_figure.value, class_=key_figure.tone.value), " ", key_figure.label)
