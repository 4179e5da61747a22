"""The format-independent layout of a report: verdict, facts, tables and sections.

Each kind of report builds its document in its own `document.py`, and `kschedctl.writers` renders it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from types import MappingProxyType
from typing import TYPE_CHECKING, Final, Protocol

from msgspec import Struct

from kschedctl.objects.text.phrases import lower_first
from kschedctl.reports.layout.diagnostic import Diagnostic
from kschedctl.reports.layout.node_names import LocatedNode
from kschedctl.reports.layout.output_media import (
    UNLIMITED,
    OutputMedium,
    RowLimits,
)
from kschedctl.reports.layout.table import Table
from kschedctl.reports.layout.tone import Tone

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.framework.registry import Registry
    from kschedctl.reports.layout.charts import Chart

MAX_NAMED_NODES: Final = 12
"""Up to this many nodes, a screen about one pod names them all."""
_MAX_RULES: Final = 3

SETTING_LABEL: Final = "setting"
CHANGED_LABEL: Final = "changed"
CAVEAT_LABEL: Final = "caveat"


EVENT_LABEL: Final = "event"
"""Label of the event that kube-scheduler would emit. Writers leave its text unchanged."""
RECORDED_LABEL: Final = "recorded"
"""Label of the message that the cluster's own scheduler recorded. Writers leave its text unchanged."""


class DocumentContext(Struct, frozen=True):
    """Settings for building a document.

    Attributes:
        now: The current time, used to print ages. None prints timestamps.
        registry: Supplies plugin titles. None means the built-in plugins.
    """

    now: datetime | None = None
    registry: Registry | None = None


class Headline(Struct, frozen=True):
    """The one-sentence verdict. `short_text`, if set, replaces `text` with `-q`."""

    tone: Tone
    text: str
    short_text: str = ""
    is_qualified: bool = False
    """Whether the text mentions a caveat that limits it."""

    @property
    def display_tone(self) -> Tone:
        """The tone to show. A check mark would contradict a qualified success."""
        return Tone.MIXED if self.is_qualified and self.tone is Tone.YES else self.tone


class KeyFigure(Struct, frozen=True):
    """A labeled number that sums up a report."""

    label: str
    value: str
    tone: Tone = Tone.PLAIN


class NodeReason(Protocol):
    """A reason."""

    @property
    def text(self) -> str:
        """The reason in a sentence."""

    @property
    def nodes(self) -> list[str]:
        """The nodes that it applies to."""


class NodesRow(Struct, frozen=True):
    """Some nodes, and a line for each of their reasons. `count` includes any nodes that are not named."""

    nodes: Sequence[str]
    lines: Sequence[str]
    count: int
    screen_lines: Sequence[str] = ()
    """Shorter lines for the default terminal view, if there are any."""
    is_own: bool = False
    """Whether the pod belongs on these nodes, so that their reasons need attention."""
    ruled_out_by: Sequence[str] = ()
    """The selectors and taints that keep the pod off these nodes anyway. Empty if it has no other nodes."""


class ReasonsForPods(Struct, frozen=True):
    """The reasons for one group of pods.

    Attributes:
        pods_text: The pods. Empty if the context makes that clear.
        short_pods_text: A shorter form for narrow output.
        reasons: The nodes with their reasons, the most important first.
        message: Printed if there are no reasons.
    """

    pods_text: str
    short_pods_text: str
    reasons: Sequence[NodeReason | NodesRow]
    message: str = ""

    @property
    def rows(self) -> list[NodesRow]:
        """The reasons, with a row of its own for each single one."""
        return [
            each if isinstance(each, NodesRow) else NodesRow(each.nodes, [each.text], len(each.nodes))
            for each in self.reasons
        ]

    @property
    def brief_rows(self) -> list[NodesRow]:
        """The rows, with a single last one for all nodes that are ruled out anyway."""
        rows = self.rows
        ruled_out = [row for row in rows if row.ruled_out_by]
        if len(ruled_out) > 1 or any(len(row.screen_lines or row.lines) > 1 for row in ruled_out):
            rules = list(dict.fromkeys(rule for row in ruled_out for rule in row.ruled_out_by))
            nodes = [node for row in ruled_out for node in row.nodes]
            first, *others = rules[:_MAX_RULES] + ["another selector or taint"] * (len(rules) > _MAX_RULES)
            text = "; or ".join([first, *map(lower_first, others)])
            ruled_out = [NodesRow(nodes, [text], sum(row.count for row in ruled_out), ruled_out_by=rules)]
        return [*(row for row in rows if not row.ruled_out_by), *ruled_out]


class ReasonsTable(Struct, frozen=True):
    """A table of nodes and their reasons.

    Attributes:
        title: The title of the column of reasons.
        groups: The reasons by group of pods.
        total_nodes: The cluster's node count. If set, a complete node list may be printed as "all".
        nodes: Pools and zones for summarizing long node lists. Filled in from the document.
        limits: How many groups the terminal shows.
        max_reasons: How many rows of each group the default terminal view shows.
    """

    title: str
    groups: Sequence[ReasonsForPods]
    total_nodes: int | None = None
    nodes: Sequence[LocatedNode] = ()
    limits: RowLimits = MappingProxyType({OutputMedium.TABLE: 20})
    max_reasons: int = 6

    @classmethod
    def single_group(cls, title: str, reasons: Sequence[NodeReason], total_nodes: int | None = None) -> ReasonsTable:
        """Build a table with a single unnamed group."""
        return cls(title, [ReasonsForPods("", "", reasons)], total_nodes)


class FilterTable(ReasonsTable, frozen=True):
    """Why nodes reject the one pod that a report is about. The facts of a blocked workload take its place."""

    @property
    def names_all_nodes(self) -> bool:
        """Whether the nodes are so few that no row needs to be merged, counted or cut."""
        return sum(row.count for group in self.groups for row in group.rows) <= MAX_NAMED_NODES


class Fact(Struct, frozen=True):
    """A short label with one line per text.

    `nested_lines` holds nested lines as (depth, text), and `limits` caps how many of those are shown.
    """

    label: str
    texts: Sequence[str]
    nested_lines: Sequence[tuple[int, str]] = ()
    limits: RowLimits = UNLIMITED


class FactList(Struct, frozen=True):
    """A list of facts. It merges with the preceding list unless it has a `title` or is set `is_separate`."""

    facts: Sequence[Fact]
    title: str = ""
    is_separate: bool = False

    @classmethod
    def from_pairs(
        cls, label_text_pairs: Iterable[tuple[str, str]], title: str = "", *, is_separate: bool = False
    ) -> FactList:
        """Build a list from (label, text) pairs. An empty label continues the previous fact."""
        facts: list[Fact] = []
        for label, fact_text in label_text_pairs:
            if label or not facts:
                facts.append(Fact(label, [fact_text]))
            else:
                facts[-1] = Fact(facts[-1].label, [*facts[-1].texts, fact_text])
        return cls(facts, title, is_separate)


def labeled_lines(label: str, lines: Iterable[str]) -> list[tuple[str, str]]:
    """Return the pairs from which `FactList.from_pairs` builds one fact with several lines."""
    return [("" if index else label, line) for index, line in enumerate(lines)]


class TextLines(Struct, frozen=True):
    """Unlabeled lines.

    Attributes:
        lines: The lines.
        heading: An optional heading.
        dim: Whether to de-emphasize them.
        limits: How many lines to show.
        no_wrap: Whether they are commands, which must not be wrapped or shortened.
    """

    lines: Sequence[str]
    heading: str = ""
    dim: bool = False
    limits: RowLimits = UNLIMITED
    no_wrap: bool = False


class Section(Struct, frozen=True):
    """Blocks under a title. Markdown and HTML show only the title at first if it `is_folded`."""

    title: str
    blocks: Sequence[Block]
    is_folded: bool = False


class CheckItem(Struct, frozen=True):
    """One expectation, with its findings as (message, location)."""

    passed: bool
    text: str
    findings: Sequence[tuple[str, str]]


class Checklist(Struct, frozen=True):
    """A scenario's expectations and results.

    `headline` holds its status and its name, which may be empty, and `description` its description.
    """

    headline: Headline
    description: str
    outcome: str
    checks: Sequence[CheckItem]
    caveats: Sequence[str] = ()


class HeatCell(Struct, frozen=True):
    """A heat map cell. `heat` ranges from 0 to 1. An HTML page shows the `details` when the cell is opened."""

    heat: float
    text: str
    tone: Tone
    details: Sequence[str] = ()


class HeatMap(Struct, frozen=True):
    """A value plotted over two dimensions.

    `cells` holds one list per row, with None for a missing value. `limits` keeps only the hottest rows.
    """

    title: str
    row_title: str
    column_title: str
    rows: Sequence[str]
    columns: Sequence[str]
    cells: Sequence[Sequence[HeatCell | None]]
    limits: RowLimits = UNLIMITED
    notes: Sequence[str] = ()

    def visible_rows(self, medium: OutputMedium) -> Sequence[int]:
        """Return the indexes of the rows to show, in their original order."""
        max_rows = self.limits.get(medium, len(self.rows))
        max_heat_by_row = [max((cell.heat for cell in row if cell), default=0.0) for row in self.cells]
        hottest_row_indexes = sorted(range(len(self.rows)), key=lambda index: -max_heat_by_row[index])[:max_rows]
        return sorted(hottest_row_indexes)


class MediaSpecificBlock(Struct, frozen=True):
    """A block that is built lazily, and only for the given media."""

    media: frozenset[OutputMedium]
    build: Callable[[], Block]


RenderableBlock = Table | ReasonsTable | FactList | TextLines | Section | Checklist | HeatMap
"""A block that a writer can render."""

Block = RenderableBlock | MediaSpecificBlock
"""A part of a document."""


class ShownPatch(Struct, frozen=True):
    """The lines of a diff, with a title and the sentences that precede them."""

    title: str
    text: str
    lines: Sequence[str]


class CompactForm(Struct, frozen=True):
    """An overview's `table` in fewer rows, and the `blocks` that keep what it leaves out."""

    table: Table
    blocks: Sequence[Block] = ()


class ReportDocument(Struct, frozen=True):
    """A report laid out for reading.

    Attributes:
        verdict: The result.
        lead_lines: Sentences directly below the verdict.
        subject_facts: Facts about the report's subject.
        header_line: The scheduler and cluster.
        changes: Changes applied to the cluster first.
        build_charts: Builds the charts.
        blocks: The body, most important first.
        min_width: The minimum width for `-o wide`.
        is_summary: Whether it summarizes the other documents in the output.
        node_suffix: The suffix that the writer dropped from node names.
        nodes: The cluster's nodes. Writers use them to shorten names and to group by pool and zone.
        key_figures: The numbers that an HTML page shows below the verdict.
        max_characters: The size at which Markdown leaves out the remaining blocks, if any.
        diagnostic: The evidence, next steps and doubts that follow the verdict.
        screen_blocks: The command's own tables, which the default terminal view shows in place of `blocks`.
        compact_forms: What that view shows, in order of preference, if an overview's table makes it too tall.
        wide_pointer: What the footer of that view says that `-o wide` has.
        prefers_tables: Whether those tables are the answer, so that a full screen only counts the further findings.
        is_tall: Whether even a plain yes may take more than one screen, so that it can name every node.
        fact_count: How many of the first `blocks` are the facts behind the headline.
        is_index: Whether its table has the result of each document that follows, so that a page folds those.
        title: What it is about, for a page that folds it.
        max_unfolded_lines: How many lines Markdown may have before its first fold, if that is limited.
        patch: What that first fold holds, if a fix can be applied as a diff.
    """

    verdict: Headline = Headline(Tone.PLAIN, "")
    lead_lines: Sequence[str] = ()
    subject_facts: Sequence[FactList] = ()
    header_line: str = ""
    changes: Sequence[str] = ()
    build_charts: Callable[[], Sequence[Chart]] = tuple
    blocks: Sequence[Block] = ()
    min_width: int = 0
    is_summary: bool = False
    node_suffix: str = ""
    nodes: Sequence[LocatedNode] = ()
    key_figures: Sequence[KeyFigure] = ()
    max_characters: int | None = None
    diagnostic: Diagnostic | None = None
    screen_blocks: Sequence[Block] | None = None
    compact_forms: Sequence[CompactForm] = ()
    wide_pointer: str = "More"
    prefers_tables: bool = False
    fact_count: int = 0
    is_index: bool = False
    is_tall: bool = False
    title: str = ""
    max_unfolded_lines: int | None = None
    patch: ShownPatch | None = None


def blocks_for_medium(blocks: Iterable[Block], medium: OutputMedium) -> Iterator[RenderableBlock]:
    """Yield the blocks for a medium, merging adjacent fact lists."""
    merged_facts: list[Fact] = []
    for block in _resolve_blocks(blocks, medium):
        if merged_facts and (not isinstance(block, FactList) or block.is_separate or block.title):
            yield FactList(merged_facts, is_separate=True)
            merged_facts = []
        if isinstance(block, FactList) and not block.title:
            merged_facts += block.facts
        else:
            yield block
    if merged_facts:
        yield FactList(merged_facts, is_separate=True)


def _resolve_blocks(blocks: Iterable[Block], medium: OutputMedium) -> Iterator[RenderableBlock]:
    for block in blocks:
        if isinstance(block, MediaSpecificBlock):
            if medium in block.media:
                yield from _resolve_blocks([block.build()], medium)
        else:
            yield block
