"""The heap of scored nodes, against Go's container/heap."""

import hypothesis.strategies as st
import numpy as np
import pytest
from hypothesis import given

from kschedctl.control_plane.scheduler.cycle.batching import NodeHeap
from kschedctl.control_plane.scheduler.cycle.tie_break import heap_winner


def emptied(totals):
    heap = NodeHeap((total, number) for number, total in enumerate(totals))
    return [heap.pop() for _ in range(len(heap))]


@pytest.mark.parametrize(
    ("totals", "order"),
    [
        pytest.param([], [], id="none"),
        pytest.param([1, 3, 2], [1, 2, 0], id="different"),
        pytest.param([5, 5, 5], [0, 2, 1], id="equal: the last one takes the root's place"),
        pytest.param([5, 5, 5, 5], [0, 3, 2, 1], id="four equal ones"),
    ],
)
def test_pop_order_of_tied_nodes_matches_go_heap(totals, order):
    assert [number for _, number in emptied(totals)] == order


@given(st.lists(st.integers(0, 4), max_size=12))
def test_every_node_is_popped_once_in_descending_score_order(totals):
    result = emptied(totals)
    assert [total for total, _ in result] == sorted(totals, reverse=True)
    assert sorted(number for _, number in result) == list(range(len(totals)))


@given(st.lists(st.integers(0, 4), min_size=1, max_size=12))
def test_first_popped_node_is_the_one_the_scheduler_selects(totals):
    assert emptied(totals)[0][1] == heap_winner(np.flatnonzero(np.array(totals) == max(totals)), len(totals))
