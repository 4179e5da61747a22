"""Tie-breaking among the nodes with the highest total score."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from functools import lru_cache

import numpy as np

from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.cycle.options import TieBreak


def heap_winner(tied: Ints, count: int) -> int:
    """Return the position of the winner since 1.35: the first maximum in pre-order of the list read as a binary tree.

    Args:
        tied: int64 (T,), T > 0, the positions of the maximum.
        count: How many nodes there are.
    """
    if len(tied) == 1:
        return int(tied[0])
    return int(tied[preorder_rank(count.bit_length())[tied].argmin()])


@lru_cache(maxsize=32)
def preorder_rank(depth: int) -> Ints:
    """Return the pre-order rank of each position in a binary tree, int64 (2**depth - 1,).

    A node's path from the root, padded to full depth, orders the tree left to right; of those that share it the
    one nearer to the root comes first. Which of two positions comes first does not depend on the size of the tree.
    """
    heap_index = np.arange(1, 2**depth, dtype=np.int64)
    level = np.floor(np.log2(heap_index)).astype(np.int64)
    order = np.lexsort((level, heap_index << (depth - 1 - level)))
    rank = np.empty_like(order)
    rank[order] = np.arange(len(order))
    return rank


def break_tie(
    tied: Ints,
    feasible: Ints,
    names: Sequence[str],
    rule: TieBreak,
    ties_are_random: bool,
    make_rng: Callable[[], random.Random],
) -> int:
    """Return the selected node's index in `feasible`.

    Args:
        tied: int64 (T,), T > 0, indices of the top-scoring nodes, in search order.
        feasible: int64 (F,), the rows of all feasible nodes.
        names: Node names by row.
        rule: The tie-breaking rule.
        ties_are_random: Whether kube-scheduler picks at random instead of by heap order.
        make_rng: Creates the random generator. Called only if there is a tie.
    """
    if rule is TieBreak.UPSTREAM and not ties_are_random:
        return heap_winner(tied, len(feasible))
    by_name = sorted(tied.tolist(), key=lambda position: names[int(feasible[position])])
    return int(make_rng().choice(by_name) if rule is TieBreak.RANDOM and by_name[1:] else by_name[0])
