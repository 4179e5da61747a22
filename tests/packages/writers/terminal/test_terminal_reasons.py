"""Reasons and their nodes: column widths, and what is omitted."""

import pytest
from msgspec import Struct

from kschedctl.reports.layout.document import Headline, ReasonsForPods, ReasonsTable, ReportDocument
from kschedctl.reports.layout.tone import Tone
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.terminal.document import table_pieces, wide_pieces

POOL = "gke-prod-cluster-europe-west1-pool-highmem-1-3f2a9c1d"


class Reason(Struct, frozen=True):
    text: str
    nodes: list[str] = []


def drawn(reasons, *, wide=False, **look):
    document = ReportDocument(Headline(Tone.NO, ""), blocks=[reasons])
    text = "".join((wide_pieces if wide else table_pieces)([document], DisplayOptions(**look)))
    return text.splitlines()[2:]


def nodes(count, prefix="n"):
    return [f"{prefix}{i}" for i in range(count)]


def test_reason_column_widens_when_node_lists_are_short():
    long = "claim data is bound to pv-1, which is only reachable in zone a"
    lines = drawn(ReasonsTable.single_group("why not", [Reason(long, ["n1"]), Reason("cordoned", ["n2", "n3"])]))

    assert lines == [
        "  NODES   WHY NOT",
        f"  n1      {long}",
        "  n2, n3  cordoned",
    ]


@pytest.mark.parametrize(
    ("total", "shown"),
    [(100, "all 100"), (101, f"{', '.join(nodes(13))} and 87 more"), (None, "and 87 more")],
    ids=["all of them", "all but one", "not to be told"],
)
def test_reason_that_applies_to_every_node_shows_all(total, shown):
    assert drawn(ReasonsTable.single_group("why not", [Reason("no", nodes(100))], total))[1].endswith(f"{shown}  no")


@pytest.mark.parametrize("wide", [False, True])
def test_more_than_six_reasons_require_wide_output(wide):
    lines = drawn(ReasonsTable.single_group("why not", [Reason(f"reason {i}", ["n1"]) for i in range(8)]), wide=wide)

    assert len(lines) == (9 if wide else 8)
    assert ("2 more rows, see -o wide" in lines[-1]) is not wide


@pytest.mark.parametrize("total", [None, 5])
@pytest.mark.parametrize("width", [60, 80, 160])
@pytest.mark.parametrize("wide", [False, True])
def test_long_node_names_are_never_wrapped(width, wide, total):
    reasons = [Reason("cpu: needs 4, free 0.2 to 1.2 " * 3, [f"{POOL}-x7k{i}" for i in range(5)])]
    lines = drawn(ReasonsTable.single_group("why not", reasons, total), wide=wide, width=width)

    assert max(map(len, lines)) <= width
    shown = [word for line in lines for word in line.split() if "x7k" in word]
    assert all(word.startswith("gke") for word in shown)
    assert len(shown) >= (5 if wide and total is None else 1) or lines[1].startswith("  all 5 ")


def test_long_names_stay_in_their_column():
    reasons = [Reason("cordoned", [f"{POOL}-a", f"{POOL}-b"]), Reason("gone", [f"{POOL}-a"])]
    assert drawn(ReasonsTable.single_group("why not", reasons, 9)) == [
        f"  {'NODES':{len(POOL) + 13}}  WHY NOT",
        f"  {POOL}-a and 1 more  cordoned",
        f"  {POOL}-a             gone",
    ]


def test_long_taint_key_is_not_wrapped_to_fit_more_nodes():
    taint = "taint node-role.kubernetes.io/control-plane:NoSchedule is not tolerated"
    group = ReasonsForPods("Pod/a", "Pod/a", [Reason(taint, nodes(40)), Reason("cordoned", ["n1"])])

    assert (
        "node-role.kubernetes.io/control-plane:NoSchedule" in " ".join(drawn(ReasonsTable("pending", [group]))).split()
    )


def test_each_workload_shows_its_title_and_reasons():
    reasons = [Reason(f"reason {i}", ["n1", "n2"]) for i in range(6)]
    names = ", ".join(nodes(30, "web-"))
    groups = [
        ReasonsForPods(f"Deployment/web: {names}", "Deployment/web: 30 pods", reasons),
        ReasonsForPods("Pod/gated", "Pod/gated", [], "waits for a gate"),
    ]

    assert drawn(ReasonsTable("stay pending", groups)) == [
        "  Deployment/web: 30 pods",
        "  NODES   STAY PENDING",
        *(f"  n1, n2  reason {i}" for i in range(6)),
        "  Pod/gated",
        "  waits for a gate",
    ]
    assert any("web-29" in line for line in drawn(ReasonsTable("stay pending", groups), wide=True))


def test_more_than_twenty_groups_require_wide_output():
    groups = [ReasonsForPods(f"Pod/p{i}", f"Pod/p{i}", [Reason("cordoned", ["n1"])]) for i in range(25)]
    assert drawn(ReasonsTable("stay pending", groups))[-1] == "  5 more groups, see -o wide"
