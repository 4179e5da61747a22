"""Try only the node losses that are most likely to be fatal.

A search for removable nodes asks after every step whether the cluster still survives. Losing each node each time would
take quadratic time. So the search tries a few losses, and the check of a whole round tries all and adds what it finds.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure

_MAX_REMEMBERED: Final = 4


class LikelyFailures:
    """The losses of one node that have broken a `tolerance` before, and that of the node with the most requests."""

    def __init__(self, tolerance: FailureTolerance) -> None:
        self._tolerance = tolerance
        self._nodes: list[str] = []

    def remember(self, failure: FatalFailure) -> None:
        """Try a failure first from now on."""
        self._nodes = list(dict.fromkeys([*failure.nodes, *self._nodes]))[:_MAX_REMEMBERED]

    def first_fatal(self, simulator: Simulator) -> FatalFailure | None:
        """Return one of the likely losses that a cluster does not survive."""
        simulator.api_state.commit_claims()
        simulator.sync()
        for node in dict.fromkeys([*self._nodes, *_busiest_node(simulator)]):
            failure = FatalFailure((node,), (), nodes=(node,))
            if repeated := self._tolerance.fatal_again(failure, simulator):
                self.remember(repeated)
                return repeated
        return None


def _busiest_node(simulator: Simulator) -> list[str]:
    """Return the node whose pods would take the largest share of some free resource, unless no node is left."""
    cluster = simulator.session.cluster
    rows = np.flatnonzero(cluster.present.mask)
    if not len(rows):
        return []
    requested = cluster.usage.requested[rows]
    free = (cluster.nodes.allocatable[rows] - requested).clip(0).astype(float)
    shares = requested / np.maximum(free.sum(axis=0) - free, 1)
    return [cluster.nodes.names[rows[shares.max(axis=1).argmax()]]]
