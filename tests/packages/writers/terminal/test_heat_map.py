"""Terminal heat maps: values with shades, shades alone if space is short, and the hottest rows."""

import pytest

from kschedctl.reports.layout.document import Headline, HeatCell, HeatMap, ReportDocument
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.tone import Tone
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.terminal.document import table_pieces


def heat(value, tone=Tone.NO):
    return HeatCell(value / 10, str(value), tone if value else Tone.YES)


def shown(cells, *, rows=None, columns=None, limits=None, **look):
    rows = rows or [f"r{at}" for at in range(len(cells))]
    columns = columns or [f"c{at}" for at in range(len(cells[0]))]
    result = HeatMap("pods", "lost", "more", rows, columns, cells, limits or {})
    document = ReportDocument(Headline(Tone.NO, "no"), blocks=[result])
    text = "".join(table_pieces([document], DisplayOptions(**look)))
    return [line.strip() for line in text.splitlines()[2:]]


def test_cells_show_value_and_shade():
    lines = shown([[heat(0), heat(4)], [heat(10), None]])
    assert lines == ["pods; columns: more", "lost    c0   c1", "r0       0 ▒  4", "r1    █ 10"]


def test_shades_fall_back_to_ascii():
    lines = shown([[heat(0), heat(4)], [heat(10), None]], unicode=False)
    assert lines[2:] == ["r0       0 :  4", "r1    # 10"]


def test_failing_cell_with_zero_value_is_marked():
    (line,) = shown([[HeatCell(0.0, "0", Tone.NO), heat(0)]])[2:]
    assert line == "r0    !  0    0"


def test_long_column_names_fit_80_columns():
    names = [f"a-very-long-name-{at}" for at in range(30)]
    lines = shown([[heat(at % 11) for at in range(30)]], columns=names)
    assert lines[0] == "pods; columns: more"
    assert max(map(len, lines)) <= 80


def test_many_columns_are_split_into_several_tables():
    lines = shown([[heat(at % 11) for at in range(30)]])
    bands = [line.split()[1:] for line in lines if line.startswith("lost")]
    assert len(bands) == 3
    assert [name for band in bands for name in band] == [f"c{at}" for at in range(30)]


@pytest.mark.parametrize(
    ("most", "told"),
    [pytest.param(2, ["r1", "r3"], id="the hottest"), pytest.param(9, ["r0", "r1", "r2", "r3"], id="all")],
)
def test_row_limit_keeps_rows_with_highest_values(most, told):
    lines = shown([[heat(value)] for value in (1, 9, 2, 8)], limits={OutputMedium.TABLE: most})
    assert [line[:2] for line in lines if line[0] == "r"] == told
    assert ("2 more rows, see -o wide" in lines) == (most == 2)
