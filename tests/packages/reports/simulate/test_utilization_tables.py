"""Cluster load blocks: what is drawn, and what is shown only on wide screens."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from kschedctl.operations.cluster import Cluster
from kschedctl.operations.simulate.api import SimulationQuestion, simulate
from kschedctl.reports.layout.document import blocks_for_medium
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.table import FractionCell
from kschedctl.reports.simulate.model import ClosedNode
from kschedctl.reports.simulate.utilization_tables import utilization_blocks

SHOP = Path(__file__).parents[4] / "fixtures/release-shop"


@pytest.fixture(scope="module")
def report():
    question = SimulationQuestion(manifests=[str(SHOP / "manifests")])
    return simulate(Cluster.load(str(SHOP / "cluster.yaml")), question)


def shown(report, medium):
    return list(blocks_for_medium(utilization_blocks(report), medium))


def shares(row):
    return [cell for cell in row.cells if isinstance(cell, FractionCell)]


@pytest.mark.parametrize(("unchanged", "drawn"), [(0, [True, True]), (1, [True, True]), (3, [False])])
@pytest.mark.usefixtures("without_fixes")
def test_all_rows_have_bars_if_any_changed(report, unchanged, drawn):
    load = [replace(row, after=row.before) for row in report.load[:unchanged]] + report.load[unchanged:]
    totals = shown(replace(report, load=load), OutputMedium.TABLE)[0]

    assert [[share.draw_bar for share in shares(row)] for row in totals.rows] == [drawn] * 3


@pytest.mark.slow
def test_wide_output_shows_all_resources_and_more_nodes(report):
    for medium, resources, fullest in (
        (OutputMedium.TABLE, ["cpu", "memory"], 6),
        (OutputMedium.HTML, None, 6),
        (OutputMedium.WIDE, None, 18),
    ):
        _, zones, *_, nodes = shown(report, medium)
        titles = [column.title for column in zones.columns]
        assert titles == ["zone", *(resources or ["cpu", "memory", "pods"])]
        assert len(nodes.rows) == fullest


@pytest.mark.slow
def test_fullest_nodes_have_bars_even_if_unchanged(report):
    usages = [replace(node_usage, before=node_usage.after) for node_usage in report.rooms]
    nodes = shown(replace(report, rooms=usages), OutputMedium.WIDE)[-1]
    assert {row.cells[1].draw_bar for row in nodes.rows} == {True}


@pytest.mark.slow
def test_wide_output_has_histogram_of_free_capacity(report):
    wide, page = (
        {item.columns[0].title: item for item in shown(report, medium)}
        for medium in (OutputMedium.WIDE, OutputMedium.HTML)
    )
    assert "free" not in page
    assert sum(int(row.cells[2].text) for row in wide["free"].rows) == 2 * len(report.rooms)


@pytest.mark.slow
def test_cordoned_nodes_are_marked_and_excluded_from_totals(report):
    result = replace(report, not_counted=[ClosedNode(name="w1", before=None, after="cordoned")])
    assert shown(result, OutputMedium.TABLE)[0].notes == ['"After" excludes 1 cordoned node.']
    nodes = shown(result, OutputMedium.WIDE)[-1]
    assert "w1 (cordoned)" in {str(row.cells[2]) for row in nodes.rows}


@pytest.mark.slow
def test_no_tables_without_utilization_data(report):
    assert shown(replace(report, load=[]), OutputMedium.TABLE) == []
