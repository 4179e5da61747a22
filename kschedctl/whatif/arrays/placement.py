"""Where the pods are and what the nodes have free, in each of several orders."""

from __future__ import annotations

from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import ARRAY_OPS, BALANCE_TERM, balance_term
from kschedctl.whatif.arrays.rule_table import RuleTable, Tally

NO_NODE: Final = -1


class Placement:
    """The state that the scheduler's decisions depend on. It starts with the nodes' terms of today.

    Attributes:
        rules: The kinds of the pods.
        host: (S, P), the row of each pod's node, or `NO_NODE`.
        node_states: bool (2, S, N), the nodes that exist, and those of them that no drain has cordoned. Call
            `forget_domains` after a change. The pods of a node that does not exist count for nothing.
        terms: float64 (T, S, N), what the resource plugins read of each node.
    """

    def __init__(self, rules: RuleTable, host: Ints, node_states: Mask) -> None:
        self.rules = rules
        self.host = host
        self.node_states = node_states
        self.terms: Floats = np.repeat(rules.node_terms[:, None], len(host), axis=1)
        self.forget_domains()

    @property
    def is_open(self) -> Mask:
        """The nodes that take pods, bool (S, N)."""
        is_open: Mask = self.node_states[1]
        return is_open

    def forget_domains(self) -> None:
        """Take note that nodes have come, gone or been cordoned."""
        self._eligible: dict[Tally, Mask] = {}

    def eligible_domains(self, tally_index: int) -> Mask:
        """Return the domains that a hard spread constraint compares, bool (S, D)."""
        if (tally := self.rules.tallies[tally_index]) not in self._eligible:
            is_counted = self.node_states[int(tally.honors_cordon)] & self.rules.masks.rows[tally.nodes]
            eligible = self._eligible[tally] = np.zeros((len(self.host), self.rules.domain_counts[tally_index]), bool)
            eligible[np.arange(len(self.host))[:, None], self.rules.domains.rows[tally_index] * is_counted] = True
            eligible[:, 0] = False
        return self._eligible[tally]

    def add_usage(self, orders: Ints, pods: Ints, rows: Ints, signs: Ints | int = 1) -> None:
        """Let each of some pods take its requests from a node, or with the sign -1, give them back."""
        terms = self.terms.reshape(len(self.terms), -1)
        cells = orders * self.terms.shape[2] + rows
        positions = np.arange(0, terms.size, max(terms.shape[1], 1))[:, None] + cells
        np.add.at(terms.reshape(-1), positions.reshape(-1), (self.rules.pod_terms[:, pods] * signs).reshape(-1))
        terms[BALANCE_TERM, cells] = balance_term(terms.take(cells, axis=1), ARRAY_OPS)
