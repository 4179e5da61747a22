"""Markdown output shows text literally, even if it contains markup."""

import pytest

from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.reports.layout.document import (
    Fact,
    FactList,
    Headline,
    ReasonsForPods,
    ReasonsTable,
    ReportDocument,
    Section,
    TextLines,
)
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.table import CellKind, Column, FractionCell, NodeNames, Row, Table
from kschedctl.reports.layout.tone import Tone
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.markdown import escape_markdown, markdown_pieces

YES = Headline(Tone.YES, "it fits")


def render(*blocks, **fields):
    document = ReportDocument(fields.pop("verdict", YES), blocks=blocks, **fields)
    (text,) = markdown_pieces([document], DisplayOptions())
    return text.split("\n\n")


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("plain text, 1.5 of 2", "plain text, 1.5 of 2"),
        ("a|b", r"a\|b"),
        ("`code`", r"\`code\`"),
        ("[link](x)", r"\[link\](x)"),
        ("<script>", r"\<script\>"),
        ("__init__ *", r"\_\_init\_\_ \*"),
        ("back\\slash", "back\\\\slash"),
        ("two\nlines", "two lines"),
        ("two \r\n\n lines", "two lines"),
        ("~~gone~~ $x$", r"\~\~gone\~\~ \$x\$"),
        pytest.param("ask @kubernetes/sig", "ask @<!-- -->kubernetes/sig", id="nobody is called"),
        pytest.param("see #12, a@b", "see #<!-- -->12, a@b", id="no issue is linked"),
        pytest.param("a\u202eb", "a\\\\u{202e}b", id="no line is turned round"),
    ],
)
def test_markdown_special_characters_are_escaped(text, shown):
    assert escape_markdown(text) == shown


def test_sections_are_written_in_order():
    assert render(
        lead_lines=["41 points"], changes=["drain a", "cordon b"], header_line="kube-scheduler in my_file"
    ) == [
        "### ✅ it fits",
        "41 points",
        "Simulated: drain a; cordon b.",
        "_kube-scheduler in my\\_file_\n",
    ]


@pytest.mark.parametrize(("tone", "mark"), [(Tone.YES, "✅ "), (Tone.NO, "❌ "), (Tone.MIXED, "⚠️ "), (Tone.PLAIN, "")])
def test_verdict_heading_has_emoji_for_its_outcome(tone, mark):
    assert render(verdict=Headline(tone, "so")) == [f"### {mark}so\n"]


def test_multi_report_summary_is_written_unless_quiet():
    above = ReportDocument(Headline(Tone.NO, "1 of 2"), is_summary=True)
    below = ReportDocument(Headline(Tone.PLAIN, "1 of 2 placed"), is_summary=True)
    documents = [above, ReportDocument(YES), below]

    assert "".join(markdown_pieces(documents, DisplayOptions())) == "## ❌ 1 of 2\n\n### ✅ it fits\n\n1 of 2 placed\n"
    assert "".join(markdown_pieces(documents, DisplayOptions(quiet=True))) == "### ✅ it fits\n"


def test_tables_are_aligned_escaped_and_truncated():
    columns = [
        Column("a_b"),
        Column("n", CellKind.NUMBER),
        Column("nodes", CellKind.NAMES),
        Column("used", CellKind.SHARE),
    ]
    rows = [
        Row(["x|y", 1, NodeNames([("n1", ":2"), ("n2", "")]), FractionCell(0.5, "50 %")], is_highlighted=True),
        Row(["z", 0, NodeNames.from_names([f"n{i}" for i in range(25)]), FractionCell(None, "-")]),
        Row(["left out", 0, NodeNames([]), FractionCell(None, "-")]),
    ]
    table = Table(columns, rows, limits={OutputMedium.MARKDOWN: 2}, notes=["one_note"])

    assert render(table)[1:] == [
        "| a\\_b | N | Nodes | Used |\n"
        "| --- | ---: | --- | --- |\n"
        "| **x\\|y** | 1 | n1:2, n2 | 50 % |\n"
        f"| z | 0 | {', '.join(f'n{i}' for i in range(20))} and 5 more | - |\n"
        "| +1 |  |  |  |",
        "one\\_note\n",
    ]


def test_optional_all_zero_columns_are_omitted():
    columns = [
        Column("node"),
        Column("Fit", CellKind.NUMBER, long_title="NodeResourcesFit", suffix=" x2", optional=True),
        Column("Image", CellKind.NUMBER, optional=True),
    ]

    assert render(Table(columns, [Row(["n1", 3, 0])]))[1].splitlines()[0] == "| Node | NodeResourcesFit x2 |"


def test_reasons_are_grouped_under_bold_workload_rows():
    group = ReasonGroup(plugin="", text="cordoned", nodes=["n1", "n2"])
    reasons = ReasonsTable(
        "stay pending", [ReasonsForPods("Job/a_b", "", [group]), ReasonsForPods("Pod/b", "", [], "gated")]
    )

    assert render(reasons)[1].splitlines()[2:] == [
        "|  |  | **Job/a\\_b** |",
        "| n1, n2 | 2 | cordoned |",
        "|  |  | **Pod/b** |",
        "|  |  | gated |",
    ]


def test_multi_line_facts_become_nested_lists():
    facts = FactList(
        [
            Fact("note", ["a_b", "c"]),
            Fact("then", ["two"], [(0, "a moves"), (1, "b goes"), (0, "left out")], {OutputMedium.MARKDOWN: 2}),
        ]
    )

    assert render(facts)[1].splitlines() == [
        "- **Note**:",
        "  - a\\_b",
        "  - c",
        "- **Then**: two",
        "  - a moves",
        "    - b goes",
        "  - 1 more line",
    ]


def test_sections_and_text_lines_become_paragraphs_and_lists():
    assert render(
        TextLines(["no [x]"], heading="a.yaml:"),
        Section("spread", [TextLines(["the minimum is 0"], dim=True)]),
    )[1:] == ["a.yaml:", r"- no \[x\]", "spread:", "the minimum is 0\n"]
