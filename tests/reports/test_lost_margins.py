"""A plan shows all that it gives up, however little of the report fits on the screen."""

import json
import re
from pathlib import Path

import pytest

from tests.support.cases import Case
from tests.support.check_clusters import NODES, app
from tests.support.node_pools import POOL, RECREATE, move

WEB = app("web", *NODES, cpu=900, strategy=RECREATE)
PLANS = {
    "one node type": move("large:1", WEB, "plan --orders 1"),
    "shrink": Case("plan --shrink --orders 1", [*POOL, *WEB]),
}


def lost_margins(screen):
    match = re.search(r"^  Gives up:(.*\n(?:   .*\n)*)", screen, re.MULTILINE)
    return match and match[1].split()


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize("plan", PLANS)
def test_lost_margins_are_never_cut(run, monkeypatch, plan):
    Path("report.json").write_text(PLANS[plan].run().stdout)
    expected = lost_margins(run("view", "report.json", "-o", "wide").out)
    assert "Surviving" in expected

    for max_lines in (1, 12, 24):
        monkeypatch.setattr("kschedctl.writers.terminal.document.SCREEN_LINES", max_lines)
        assert lost_margins(run("view", "report.json", "-o", "table").out) == expected


@pytest.mark.usefixtures("in_tmp_path")
def test_lost_margins_do_not_hide_the_first_node_to_remove(run, monkeypatch):
    report = PLANS["shrink"].run().stdout
    Path("report.json").write_text(report)
    first_node = json.loads(report)["nodes"][0]["name"]
    monkeypatch.setattr("kschedctl.writers.terminal.document.SCREEN_LINES", 1)

    rows = [line.split()[:2] for line in run("view", "report.json", "-o", "table").out.splitlines()]
    assert ["1", first_node] in rows
