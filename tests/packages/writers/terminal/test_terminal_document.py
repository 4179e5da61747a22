"""Terminal documents: section order, deduplication and appearance."""

import pytest

from kschedctl.reports.layout.diagnostic import Diagnostic, Statement
from kschedctl.reports.layout.document import (
    Fact,
    FactList,
    Headline,
    MediaSpecificBlock,
    ReportDocument,
    Section,
    TextLines,
)
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.table import Column, Row, Table
from kschedctl.reports.layout.tone import Tone
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.terminal.document import table_pieces, wide_pieces

YES = Headline(Tone.YES, "it fits")


def render(*documents, write=table_pieces, **look):
    return "".join(write(documents, DisplayOptions(**look))).splitlines()


def test_sections_are_printed_in_order():
    document = ReportDocument(
        YES,
        lead_lines=["41 points"],
        header_line="kube-scheduler 1.37; a.yaml",
        changes=["drain a", "cordon b"],
        blocks=[
            TextLines(["no [x]"], heading="a.yaml:"),
            Section("spread", [TextLines(["the minimum is 0"])]),
        ],
    )

    assert render(document) == [
        "✓ it fits",
        "  41 points",
        "",
        "  a.yaml:",
        "  no [x]",
        "",
        "  spread",
        "    the minimum is 0",
        "",
        "  Simulated: drain a; cordon b",
        "  kube-scheduler 1.37; a.yaml",
    ]


@pytest.mark.parametrize(
    ("look", "line"),
    [
        ({}, "✓ it fits"),
        ({"unicode": False}, "+ it fits"),
        ({"color": True}, "\x1b[1;32m✓\x1b[0m \x1b[1mit fits\x1b[0m"),
    ],
    ids=["plain", "ascii", "colours"],
)
def test_verdict_mark_adapts_to_ascii_and_color(look, line):
    assert render(ReportDocument(YES), **look) == [line]


def test_quiet_prints_only_verdicts():
    documents = [
        ReportDocument(Headline(Tone.PLAIN, "all"), is_summary=True),
        ReportDocument(YES, lead_lines=["41 points"]),
        ReportDocument(Headline(Tone.PLAIN, "prod.json", short_text="prod.json: 6 nodes")),
    ]

    assert render(*documents, quiet=True) == ["✓ it fits", "prod.json: 6 nodes"]


def test_repeated_footers_and_doubts_are_printed_once():
    def document(*doubts):
        diagnostic = Diagnostic(doubts=list(map(Statement, doubts)))
        return ReportDocument(YES, header_line="kube-scheduler 1.37", diagnostic=diagnostic)

    text = "\n".join(render(document("one"), document("one", "two"), document("two")))

    assert [text.count(part) for part in ("it fits", "kube-scheduler", "one", "two")] == [3, 1, 1, 1]


def test_long_text_wraps_with_hanging_indent():
    facts = FactList.from_pairs([("label", "one two three four"), ("", "five")])
    assert render(ReportDocument(YES, blocks=[facts]), width=20)[2:] == [
        "  Label:  one two",
        "            three",
        "            four",
        "          five",
    ]


def test_nested_lines_are_indented_and_truncated():
    fact = Fact("then", ["two"], [(0, "a moves"), (1, "b goes"), (0, "c"), (0, "d")], {OutputMedium.TABLE: 2})
    document = ReportDocument(YES, blocks=[FactList([fact])])

    assert render(document)[2:] == [
        "  Then:  two",
        "         a moves",
        "           b goes",
        "         2 more lines, see -o wide",
    ]
    assert render(document, write=wide_pieces)[-1] == "         d"


def test_blocks_for_other_formats_are_not_built():
    def unwanted():
        raise AssertionError("made")

    document = ReportDocument(
        YES,
        blocks=[
            MediaSpecificBlock(frozenset({OutputMedium.WIDE}), unwanted),
            MediaSpecificBlock(frozenset({OutputMedium.TABLE}), lambda: TextLines(["a"])),
        ],
    )
    assert render(document)[-1] == "  a"


def test_labels_of_adjacent_blocks_are_aligned():
    document = ReportDocument(
        YES, blocks=[FactList.from_pairs([("a", "1")]), FactList([]), FactList.from_pairs([("longer", "2")])]
    )
    assert render(document)[2:] == ["  A:       1", "  Longer:  2"]


@pytest.mark.parametrize("left", [1, 2])
def test_truncation_never_hides_just_one_line(left):
    lines = TextLines([f"line {i}" for i in range(2 + left)], limits={OutputMedium.TABLE: 2})
    last = render(ReportDocument(YES, blocks=[lines]))[-1]
    assert last == ("  line 2" if left == 1 else "  2 more notes, see -o wide")


def test_path_longer_than_terminal_is_not_wrapped():
    path = "/a/" + "b" * 90
    assert render(ReportDocument(Headline(Tone.NO, f"{path} cannot be read"))) == [f"✗ {path} cannot be read"]


def test_markup_is_literal_and_control_characters_are_escaped():
    evil = "[bold]x\x1b[2J\u202e"
    shown = r"[bold]x\u{1b}[2J\u{202e}"
    table = Table([Column(evil)], [Row([evil])])
    document = ReportDocument(
        Headline(Tone.NO, evil),
        lead_lines=[evil],
        header_line=evil,
        changes=[evil],
        blocks=[FactList.from_pairs([(evil, evil)]), TextLines([evil], heading=evil), Section(evil, [table])],
    )

    text = "\n".join(render(document))
    assert text.count(shown) == 11
    assert "\x1b" not in text


def test_document_width_override_applies_only_to_wide_output():
    document = ReportDocument(Headline(Tone.NO, "word " * 30), min_width=160)
    assert len(render(document)) == 2
    assert len(render(document, write=wide_pieces)) == 1
