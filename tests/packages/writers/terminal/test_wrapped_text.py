"""At any width, names wrap only at their separators."""

from __future__ import annotations

import pytest

from kschedctl.diagnosis.causes.reasons import ReasonGroup
from kschedctl.reports.layout.document import FactList, Headline, ReasonsTable, ReportDocument, Section, TextLines
from kschedctl.reports.layout.tone import Tone
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.terminal.document import table_pieces
from kschedctl.writers.terminal.wrapping import split_at_separators

_TAINT = "taint node.cloudprovider.kubernetes.io/uninitialized=true:NoSchedule is not tolerated"
_NODE = "ip-10-0-0-1.eu-central-1.compute.internal"


def _why(nodes):
    return ReasonGroup(plugin="", text=_TAINT, nodes=nodes)


@pytest.mark.parametrize("width", [60, 64, 72, 77, 80, 84, 100])
@pytest.mark.parametrize(
    "block",
    [
        pytest.param(FactList.from_pairs([("closest", f"{_NODE}, {_TAINT}")]), id="facts"),
        pytest.param(TextLines([_TAINT], heading=f"{_NODE}:"), id="lines"),
        pytest.param(Section(_TAINT, [TextLines([_TAINT])]), id="a section"),
        pytest.param(
            ReasonsTable.single_group("why not", [_why([_NODE, f"{_NODE}2"])], 3),
            id="reasons above long names",
        ),
        pytest.param(ReasonsTable.single_group("why not", [_why(["n1"])], 3), id="reasons beside short names"),
    ],
)
def test_long_names_wrap_only_at_separators(block, width):
    document = ReportDocument(Headline(Tone.NO, "no"), header_line=f"{_TAINT}; {_NODE}", blocks=[block])
    display = DisplayOptions(width=width)
    lines = "".join(table_pieces([document], display)).splitlines()
    ends = {piece for word in _TAINT.split() for piece in split_at_separators(word)}
    words = [word for line in lines for word in line.split() if any(word in end and word != end for end in ends)]
    assert [word for word in words if word not in ("no", "node", "is", "not")] == []
    assert max(map(len, lines)) <= width
