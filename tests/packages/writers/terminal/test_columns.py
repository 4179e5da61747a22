"""Side-by-side text: padding, wrapping and color."""

import pytest

from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.terminal.columns import TextColumn, render_columns
from kschedctl.writers.terminal.document import render_to_string


def drawn(*lanes, styles=(), **look):
    return render_to_string([render_columns(lanes, styles)], DisplayOptions(**look)).splitlines()


@pytest.mark.parametrize(
    ("lanes", "lines"),
    [
        pytest.param(
            [TextColumn("name", 9, ["a", "long name"]), TextColumn("n", 3, ["1", "100"], align_right=True)],
            ["name         n", "a            1", "long name  100"],
            id="to the left and to the right",
        ),
        pytest.param(
            [TextColumn("why", 6, ["one two three"]), TextColumn("", 2, ["n1"])],
            ["why", "one    n1", "two", "three"],
            id="cells of several lines",
        ),
        pytest.param(
            [TextColumn("why", 8, ["a", "one two"], indents=[0, 2]), TextColumn("n", 1, ["1", "2"])],
            ["why    n", "a      1", "  one  2", "  two"],
            id="set in",
        ),
        pytest.param(
            [TextColumn("a", 9, ["x"], min_width=6), TextColumn("b", 1, ["y"])],
            ["a       b", "x       y"],
            id="wider than needed",
        ),
        pytest.param(
            [TextColumn("名前", 9, ["東京", "abcd"]), TextColumn("n", 1, ["1", "2"])],
            ["名前  n", "東京  1", "abcd  2"],
            id="letters of two columns",
        ),
        pytest.param([TextColumn("nothing", 9, [])], ["nothing"], id="no rows"),
    ],
)
def test_columns_are_padded_aligned_and_wrapped(lanes, lines):
    assert drawn(*lanes) == lines


def test_cell_and_row_styles_become_ansi_codes():
    lanes = [TextColumn("a", 2, ["x", "y"]), TextColumn("b", 2, ["1", "0"], styles=["red", ""])]
    assert drawn(*lanes, styles=["", "bold"], color=True) == [
        "\x1b[2ma  b\x1b[0m",
        "x  \x1b[31m1\x1b[0m",
        "\x1b[1my  0\x1b[0m",
    ]
