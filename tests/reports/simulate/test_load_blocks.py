"""Cluster load blocks: what is drawn, and what is shown only on wide screens."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from kschedctl.questions.cluster import Cluster
from kschedctl.questions.simulate import SimulationQuestion, simulate
from kschedctl.reports.document import wanted
from kschedctl.reports.medium import Medium
from kschedctl.reports.simulate.load import load_blocks
from kschedctl.reports.simulate.model import ClosedNode
from kschedctl.reports.table import Share

SHOP = Path(__file__).parents[3] / "fixtures/release-shop"


@pytest.fixture(scope="module")
def report():
    question = SimulationQuestion(manifests=[str(SHOP / "manifests")])
    return simulate(Cluster.load(str(SHOP / "cluster.yaml")), question)


def shown(report, medium):
    return list(wanted(load_blocks(report), medium))


def shares(row):
    return [cell for cell in row.cells if isinstance(cell, Share)]


@pytest.mark.parametrize(("unchanged", "drawn"), [(0, True), (1, True), (3, False)])
def test_all_rows_have_bars_if_any_changed(report, unchanged, drawn):
    load = [replace(row, after=row.before) for row in report.load[:unchanged]] + report.load[unchanged:]
    totals = shown(replace(report, load=load), Medium.TABLE)[0]

    assert [[share.drawn for share in shares(row)] for row in totals.rows] == [[drawn, drawn]] * 3


def test_wide_screens_have_all_resources_and_more_nodes(report):
    for medium, resources, fullest in (
        (Medium.TABLE, ["cpu", "memory"], 6),
        (Medium.HTML, None, 6),
        (Medium.WIDE, None, 18),
    ):
        _, zones, *_, nodes = shown(report, medium)
        titles = [column.title for column in zones.columns]
        assert titles == ["zone", *(resources or ["cpu", "memory", "pods"])]
        assert len(nodes.rows) == fullest


def test_fullest_nodes_have_bars_even_if_unchanged(report):
    rooms = [replace(room, before=room.after) for room in report.rooms]
    nodes = shown(replace(report, rooms=rooms), Medium.WIDE)[-1]
    assert {row.cells[1].drawn for row in nodes.rows} == {True}


def test_wide_screens_count_nodes_by_what_is_free(report):
    wide, page = (
        {one.columns[0].title: one for one in shown(report, medium)} for medium in (Medium.WIDE, Medium.HTML)
    )
    assert "free" not in page
    assert sum(int(row.cells[2].text) for row in wide["free"].rows) == 2 * len(report.rooms)


def test_nodes_that_take_no_pods_are_said_to(report):
    found = replace(report, not_counted=[ClosedNode(name="w1", before=None, after="cordoned")])
    assert shown(found, Medium.TABLE)[0].notes == ['"After" excludes 1 cordoned node.']
    nodes = shown(found, Medium.WIDE)[-1]
    assert "w1 (cordoned)" in {str(row.cells[2]) for row in nodes.rows}


def test_a_cluster_without_room_has_nothing_to_show(report):
    assert shown(replace(report, load=[]), Medium.TABLE) == []
