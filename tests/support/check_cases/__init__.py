"""Inputs that make each check report, and near misses that must not."""

from tests.support.check_cases import (
    admission,
    charts,
    controllers,
    disruptions,
    merges,
    motion,
    nodes,
    pools,
    records,
    releases,
    served_kinds,
    snapshot_age,
    starts,
    usage,
)

CASES = (
    admission.CASES
    | charts.CASES
    | controllers.CASES
    | disruptions.CASES
    | merges.CASES
    | motion.CASES
    | nodes.CASES
    | pools.CASES
    | records.CASES
    | releases.CASES
    | served_kinds.CASES
    | snapshot_age.CASES
    | starts.CASES
    | usage.CASES
)
"""By check id and name: the weights of the expected findings, and the case."""
