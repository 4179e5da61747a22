"""The rules that hold for every table and chart."""

import pytest

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.objects.text.units import format_in_one_unit
from kschedctl.reports.blocked_facts import ComparedReason, RejectingNodes
from kschedctl.reports.facts.nodes import filter_table
from kschedctl.reports.facts.pools import group_title
from kschedctl.reports.layout.charts import PoolChart, ShareChange, StackedBars, UtilizationStrip, UtilizationStrips
from kschedctl.reports.layout.document import CheckItem, Checklist, Headline, ReportDocument
from kschedctl.reports.layout.informative_charts import informative_charts
from kschedctl.reports.layout.node_names import NamedNode
from kschedctl.reports.layout.tone import Tone
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.terminal.document import table_pieces

CPU = ComparedReason("Insufficient cpu", Cause(CauseCode.INSUFFICIENT_RESOURCE, "cpu"))
SELECTOR = ComparedReason("Wrong pool", Cause(CauseCode.NODE_SELECTOR, "pool"))
TAINT = ComparedReason("Tainted", Cause(CauseCode.UNTOLERATED_TAINT, "dedicated"))


def row(node, standing, *reasons):
    return RejectingNodes(nodes=[node], count=1, standing=standing, reasons=list(reasons))


def screen(block):
    return "".join(table_pieces([ReportDocument(blocks=[block])], DisplayOptions()))


OTHERS = [row("b", "other", SELECTOR), row("c", "other", SELECTOR, CPU), row("d", "reserved", TAINT)]


@pytest.mark.parametrize(("own_reason", "counts"), [(CPU, [1, 3]), (TAINT, [1, 1, 1, 1])])
def test_ruled_out_nodes_take_one_row_unless_no_node_is_left(own_reason, counts):
    (group,) = filter_table("why not", [row("a", "own", own_reason), *OTHERS]).groups

    assert [each.count for each in group.brief_rows] == counts


def test_no_row_of_own_nodes_is_cut_for_ruled_out_ones():
    own = [row(f"own{index}", "own", CPU) for index in range(7)]

    assert screen(filter_table("why not", [*own, *OTHERS])).count("own") == 7


@pytest.mark.parametrize(
    ("group", "title"),
    [
        ("eks-large-0ac8f1e2-7b3d-4c55-9e10-5d2f6a7b8c9d", "large"),
        ("eksctl-prod-nodegroup-large-NodeGroup-1A2B", "large"),
        ("aks-large-12345678-vmss", "large"),
        ("us-a/gke-prod-large-3f2a9c1d-grp", "large in us-a"),
        ("aksel", "aksel"),
        ("my-group", "my-group"),
    ],
)
def test_node_group_has_the_name_of_its_pool(group, title):
    assert group_title(group, [NamedNode("gke-prod-large-3f2a9c1d-x7k2", "large", "us-a")]) == title


@pytest.mark.parametrize(
    ("amounts", "texts"), [((3000, 1000, 1500), "3 cpu, 1000m, 1500m"), ((500, 0, 2000), "500m, 0, 2000m")]
)
def test_cell_has_one_unit(amounts, texts):
    assert format_in_one_unit("cpu", amounts) == texts.split(", ")


@pytest.mark.parametrize(
    ("before", "after", "is_shown"),
    [([0.5], [0.5], False), ([0], [0, 0], False), ([0.5], [0.7], True), ([], [0.5], True)],
)
def test_utilization_chart_shows_something(before, after, is_shown):
    assert bool(informative_charts([UtilizationStrips("", [UtilizationStrip("cpu", before, after, "")])])) == is_shown


def test_unchanged_pools_and_empty_bars_get_no_chart():
    same, changed = (PoolChart("", ["cpu"], [("a", [ShareChange(0.5, after, "")])]) for after in (0.5, 0.7))

    assert informative_charts([same, changed, StackedBars("", ["x"], [("a", [0])])]) == [changed]


def test_wrapped_expectation_has_a_hanging_indent():
    checklist = Checklist(Headline(Tone.YES, ""), "", "", [CheckItem(True, "word " * 20, [])])

    first, second = screen(checklist).splitlines()[-2:]
    assert first.index("word") == second.index("word")
