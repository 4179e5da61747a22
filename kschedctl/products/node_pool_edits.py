"""The changes to a Karpenter NodePool that its platform refuses, or that would harm its other pods."""

from __future__ import annotations

from typing import Final

from kschedctl.products.fact import ProductFact


class BuiltInPools(ProductFact, frozen=True):
    """The NodePools that a platform lets no one edit, by their `names` and the API group of their node class."""

    platform: str
    node_class_group: str
    names: tuple[str, ...]


class PreferredLabel(ProductFact, frozen=True):
    """A label that the autoscaler prefers for all pods once a NodePool allows it, although not all can bear it."""

    key: str
    value: str


BUILT_IN_POOLS: Final = (
    BuiltInPools(
        "EKS Auto Mode",
        "eks.amazonaws.com",
        ("system", "general-purpose"),
        source="https://docs.aws.amazon.com/eks/latest/userguide/create-node-pool.html",
    ),
)
PREFERRED_LABELS: Final = (
    PreferredLabel(
        "karpenter.sh/capacity-type",
        "spot",
        source="aws/karpenter-provider-aws 06e11e8d: website/content/en/v1.0/concepts/nodepools.md",
    ),
)


def platform_that_owns(pool_name: str, node_class_group: str) -> str:
    """Return the platform that lets no one edit a NodePool, or an empty string."""
    rows = (row for row in BUILT_IN_POOLS if row.node_class_group == node_class_group and pool_name in row.names)
    return next((row.platform for row in rows), "")
