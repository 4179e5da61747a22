"""PDBs that an operator gets out of the way once a node is cordoned."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.products.fact import ProductFact


class LiftedBudget(ProductFact, frozen=True):
    """A PDB that never allows an eviction, but does not block a drain.

    Attributes:
        operator: The product name.
        labels: Entries of the PDB's `matchLabels` that identify it.
        action: What the operator does, as it continues its name.
        standby: The labels, in place of `labels`, of a pod that must be ready on a schedulable node.
        condition: What else must hold that the input does not show. Empty if nothing does.
        next_step: What to check if the operator may keep the PDB.
        commands: The commands for that.
    """

    operator: str
    labels: Mapping[str, str]
    action: str
    standby: Mapping[str, str] | None = None
    condition: str = ""
    next_step: str = ""
    commands: tuple[str, ...] = ()


LIFTED_BUDGETS: Final = (
    LiftedBudget(
        "CloudNativePG",
        {"cnpg.io/instanceRole": "primary"},
        "switches over to a replica",
        standby={"cnpg.io/instanceRole": "replica"},
        next_step="Check with kubectl cnpg status why no replica takes over, and that the operator runs",
        source="cloudnative-pg/cloudnative-pg v1.30.0: internal/controller/replicas.go",
    ),
    LiftedBudget(
        "Longhorn",
        {"longhorn.io/component": "instance-manager"},
        "releases the node",
        condition="its volumes detach and the Node Drain Policy allows it, "
        "which by default needs a healthy replica of each volume elsewhere",
        next_step="Check Longhorn's node-drain-policy Setting, and give each volume whose only replica is on the node "
        "a replica elsewhere. Longhorn recreates a deleted PDB",
        commands=("kubectl get replicas.longhorn.io -A",),
        source="longhorn/longhorn-manager v1.12.1: controller/instance_manager_controller.go",
    ),
)
