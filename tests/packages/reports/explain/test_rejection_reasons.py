"""Rejection reasons grouped across nodes, and the node that is closest to fitting."""

import re

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause
from kschedctl.reports.explain.closest_node import closest_node
from kschedctl.reports.explain.model import Failure, FailureDetail, NodeReport
from kschedctl.reports.explain.rejection_reasons import group_reasons, range_text, shortage_text
from kschedctl.reports.layout.node_names import natural_key

CPU = 1000
MI = 2**20
GI = 2**30


CAUSES = {
    "cordoned": Cause("Cordoned"),
    "taint node.kubernetes.io/unschedulable:NoSchedule is not tolerated": Cause(
        "UntoleratedTaint", "node.kubernetes.io/unschedulable"
    ),
    "pods": Cause("TooManyPods", "pods"),
}


def detail(subject, text="", needs=None, free=None, total=None):
    return FailureDetail(
        reason=subject,
        subject=subject,
        text=text or subject,
        needs=needs,
        free=free,
        total=total,
        cause=CAUSES.get(subject, Cause()),
    )


def cpu(needs, free, total=8 * CPU):
    return detail("cpu", f"cpu: needs {needs}, free {free} of {total}", needs, free, total)


def failure(plugin, *details, reasons=("no",)):
    return Failure(plugin=plugin, code="Unschedulable", reasons=list(reasons), details=list(details))


def rejected(name, *failures):
    return NodeReport(
        name=name,
        feasible=False,
        examined=True,
        status=None,
        all_failures=list(failures),
        scores={},
        total=None,
    )


def memory(needs, free, total=64 * GI):
    return detail("memory", "", needs, free, total)


def fit(*details):
    return failure("NodeResourcesFit", *details)


def grouped_reasons(*nodes):
    return [(group.text, group.nodes) for group in group_reasons(nodes)]


@pytest.mark.parametrize(
    ("amounts", "text"),
    [
        ([(4000, 1200), (4000, 3100)], "Insufficient cpu: requests 4 cpu, but each node has 1200m to 3100m free"),
        ([(4000, 1200)], "Insufficient cpu: requests 4 cpu, 1200m free"),
        ([(4000, 0), (4000, 0)], "Insufficient cpu: requests 4, 0 of 8 free"),
        ([(4000, -500), (4000, 0, 12000)], "Insufficient cpu: requests 4, none free (8 to 12 per node)"),
        ([(4000, 0), (4000, 0, 0)], "Insufficient cpu: requests 4, 0 free"),
        ([(4000, -2000), (4000, 1000)], "Insufficient cpu: requests 4, but each node has 0 to 1 free"),
        ([(16000, 1200)], "Insufficient cpu: requests 16, only 8 allocatable"),
        ([(16000, 1200), (16000, 8000, 12000)], "Insufficient cpu: requests 16, only 8 to 12 allocatable"),
        ([(16000, 0, 0)], "Insufficient cpu: requests 16, the node has none"),
        ([(16000, 1, 16000), (16000, 2, 8000)], "Insufficient cpu: requests 16 cpu, but each node has 1m to 2m free"),
    ],
)
def test_free_amounts_across_nodes_are_shown_as_a_range(amounts, text):
    nodes = [rejected(f"n{i}", fit(cpu(*amount))) for i, amount in enumerate(amounts)]
    assert grouped_reasons(*nodes) == [(text, [node.name for node in nodes])]


@pytest.mark.parametrize(
    ("amounts", "text"),
    [
        pytest.param([(8 * GI, 7 * GI), (8 * GI, 7 * GI - 1)], "requests 8Gi, 7Gi free", id="as good as one"),
        pytest.param([(7 * GI, 7 * GI - MI)], "requests 7168Mi, 7167Mi free", id="nearly enough"),
        pytest.param(
            [(7 * GI, 7 * GI - MI), (7 * GI, 3 * GI)],
            "requests 7168Mi, but each node has 3Gi to 7167Mi free",
            id="nearly enough on one",
        ),
        pytest.param(
            [(7 * GI, 7 * GI - MI), (7 * GI, 7 * GI - 2 * MI)],
            "requests 7168Mi, but each node has 7166Mi to 7167Mi free",
            id="nearly enough on both",
        ),
        pytest.param([(GI, 0, GI - 1)], "requests 1073741824 bytes, only 1073741823 bytes allocatable", id="in all"),
    ],
)
def test_tiny_shortage_is_shown_with_enough_precision(amounts, text):
    assert (
        shortage_text("memory", [memory(*amount) for amount in amounts], len(amounts))
        == f"Insufficient memory: {text}"
    )


@given(
    needs=st.sampled_from([GI, 7 * GI, 500_000_000]) | st.integers(1, 2**40),
    short=st.lists(st.integers(1, 3) | st.integers(1, 2**31), min_size=1, max_size=4),
)
def test_free_amount_never_rounds_to_the_requested_amount(needs, short):
    free = [needs - by for by in short]
    assume(max(free) > 0)
    text = shortage_text("memory", [memory(needs, amount, 2**41) for amount in free], len(free))
    wanted, left = re.fullmatch("Insufficient memory: requests (.+), (?:but each node has )?(.+) free", text).groups()
    assert wanted not in left.split(" to ")


def test_range_with_equal_rounded_ends_is_shown_as_one_amount():
    assert range_text("memory", [GI, GI - 1, GI - 2]) == "1Gi"
    assert range_text("memory", [GI, 2 * GI]) == "1Gi to 2Gi"


def test_reasons_sort_by_node_count_and_nodes_sort_naturally():
    taint = failure("TaintToleration", detail("taint a"))
    nodes = [rejected("n10", taint), rejected("n2", fit(cpu(2000, 1)), taint), rejected("n1", taint)]
    assert grouped_reasons(*nodes) == [
        ("taint a", ["n1", "n2", "n10"]),
        ("Insufficient cpu: requests 2 cpu, 1m free", ["n2"]),
    ]


def test_detailed_reason_is_used_only_if_same_on_all_nodes():
    here = failure("NodePorts", detail("port 80/TCP is taken", "port 80/TCP held by default/a"))
    there = failure("NodePorts", detail("port 80/TCP is taken", "port 80/TCP held by default/b"))
    assert grouped_reasons(rejected("n1", here)) == [("port 80/TCP held by default/a", ["n1"])]
    assert grouped_reasons(rejected("n1", here), rejected("n2", there)) == [("port 80/TCP is taken", ["n1", "n2"])]


def test_plugin_without_details_falls_back_to_status_reasons():
    node = rejected("n1", failure("Other", reasons=("this", "that")))
    assert grouped_reasons(node) == [("this", ["n1"]), ("that", ["n1"])]


def test_cordoned_node_omits_redundant_unschedulable_taint():
    taint = detail("taint node.kubernetes.io/unschedulable:NoSchedule is not tolerated")
    cordoned = failure("NodeUnschedulable", detail("cordoned"))
    tainted = failure("TaintToleration", taint)
    assert grouped_reasons(rejected("n1", cordoned, tainted)) == [("cordoned", ["n1"])]
    assert grouped_reasons(rejected("n1", tainted)) == [(taint.text, ["n1"])]


def test_duplicate_reason_lists_the_node_once():
    assert grouped_reasons(rejected("n1", failure("A", detail("x")), failure("A", detail("x")))) == [("x", ["n1"])]


def test_node_names_sort_in_natural_order():
    names = ["n10", "n9", "a-2-b", "a-10-b", "n"]
    assert sorted(names, key=natural_key) == ["a-2-b", "a-10-b", "n", "n9", "n10"]


TAINTED = failure("TaintToleration", detail("taint a", "taint a is not tolerated"))


CORDONED = (
    failure("NodeUnschedulable", detail("cordoned", "cordoned")),
    failure(
        "TaintToleration",
        detail("taint node.kubernetes.io/unschedulable:NoSchedule is not tolerated", "the taint of a cordon"),
    ),
)


@pytest.mark.parametrize(
    ("nodes", "answer"),
    [
        pytest.param(
            [rejected("n1", fit(cpu(4000, 1000))), rejected("n2", fit(cpu(4000, 3100)))],
            ("n2", "needs 900m more cpu (3100m of 8 free)"),
            id="the smallest shortage",
        ),
        pytest.param(
            [rejected("n1", TAINTED), rejected("n2", fit(cpu(4000, 0)))],
            ("n2", "needs 4 more cpu (0 of 8 free)"),
            id="amounts before anything else",
        ),
        pytest.param(
            [rejected("n1", TAINTED), rejected("n2", fit(cpu(4000, -2000)))],
            ("n2", "needs 6 more cpu (its pods request 10 of 8)"),
            id="a node that pods ask for more of than there is",
        ),
        pytest.param(
            [rejected("n1", TAINTED, fit(cpu(4000, 0))), rejected("n2", TAINTED)],
            ("n2", "fails 1 check: taint a is not tolerated"),
            id="fewer obstacles",
        ),
        pytest.param(
            [rejected("n1", TAINTED), rejected("n2", TAINTED)],
            ("n1", "fails 1 check: taint a is not tolerated"),
            id="the first of those that are alike",
        ),
        pytest.param(
            [rejected("n1", TAINTED, fit(cpu(4000, 0))), rejected("n2", *CORDONED)],
            ("n2", "fails 1 check: cordoned"),
            id="a cordon and its taint are one",
        ),
        pytest.param(
            [rejected("n1", fit(cpu(9000, 7000))), rejected("n2", fit(cpu(9000, 0, 16000)))],
            ("n2", "needs 9 more cpu (0 of 16 free)"),
            id="a node that is large enough before one that is not",
        ),
        pytest.param(
            [rejected("n1", fit(cpu(9000, 7000))), rejected("n2", fit(cpu(9000, 6000)))],
            ("n1", "needs 1 more cpu (only 8 allocatable)"),
            id="too small",
        ),
        pytest.param(
            [rejected("n1", fit(memory(GI, GI - 1))), rejected("n2", fit(memory(GI, 0)))],
            ("n1", "needs 1 more byte of memory (1Gi of 64Gi free)"),
            id="hardly anything",
        ),
        pytest.param(
            [rejected("n1", fit(memory(GI, GI - 1, GI - 1))), rejected("n2", fit(memory(GI, 0, MI)))],
            ("n1", "needs 1 byte more memory (only 1Gi allocatable)"),
            id="too small by hardly anything",
        ),
        pytest.param(
            [
                rejected("n1", fit(detail("pods", "", 1, 0, 14))),
                rejected("n2", fit(cpu(2000, 0), detail("pods", "", 1, 0, 14))),
            ],
            ("n1", "is at its limit of 14 pods"),
            id="full",
        ),
        pytest.param(
            [
                rejected("n1", fit(detail("storage of class lvm", "", 5 * GI, GI, None))),
                rejected("n2", fit(detail("storage of class lvm", "", 5 * GI, 4 * GI, None))),
            ],
            ("n2", "needs 1Gi more storage of class lvm (4Gi free)"),
            id="of what nobody knows the whole",
        ),
    ],
)
def test_closest_node_has_the_smallest_shortfall(nodes, answer):
    result = closest_node(nodes)
    assert result is not None
    assert (result.node, result.text) == answer


@pytest.mark.parametrize(
    "nodes",
    [
        pytest.param([], id="no node"),
        pytest.param([rejected("n1", TAINTED)], id="one node"),
    ],
)
def test_no_closest_node_with_fewer_than_two_nodes(nodes):
    assert closest_node(nodes) is None
