"""Find the nodes that cannot be removed, regardless of which others are."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from enum import StrEnum
from typing import Any, Final

from msgspec import Struct

from kschedctl.cluster.mutation.fargate import is_fargate_node
from kschedctl.objects.node import Node
from kschedctl.simulation.world import World
from kschedctl.whatif.changes.utilization import CONTROL_PLANE_ROLES
from kschedctl.whatif.disruption.scale_down.blockers import BlockerCode
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules


class Hold(StrEnum):
    """Why a node cannot be removed."""

    ASKED = "asked"
    """The user asked to keep it."""
    CONTROL_PLANE = "control-plane"
    """It is part of the control plane."""
    ANNOTATION = "annotation"
    """It or one of its pods has an annotation that blocks autoscaler scale-down."""
    PRICE = "price"
    """The catalogue has no price for it."""
    BARE_POD = "bare-pod"
    """It runs a pod that has no controller."""
    BUDGET = "budget"
    """A PDB permanently blocks the eviction of one of its pods."""
    ROOM = "room"
    """Its pods would be unschedulable elsewhere."""
    RETURN = "return"
    """Its pods tolerate the cordon and would return."""
    FAILURE = "failure"
    """The cluster needs it to survive a failure."""
    DRAIN = "drain"
    """Its drain gets stuck, although its pods fit elsewhere."""
    TRIALS = "trials"
    """The search reached its limit before trying it."""
    AUTOSCALER = "autoscaler"
    """Another scale-down rule of the autoscaler protects it, such as a minimum size."""


_HOLDS: Final = {
    BlockerCode.NODE_ANNOTATION: Hold.ANNOTATION,
    BlockerCode.POD_ANNOTATION: Hold.ANNOTATION,
    BlockerCode.BARE_POD: Hold.BARE_POD,
    BlockerCode.PDB: Hold.BUDGET,
    BlockerCode.SEVERAL_PDBS: Hold.BUDGET,
}


class Held(Struct, frozen=True):
    """Why a node stays.

    Attributes:
        hold: The reason.
        text: The reason in words.
        pods: The pods involved.
        inspected: What `inspect` returned for the first of them.
    """

    hold: Hold
    text: str
    pods: tuple[str, ...] = ()
    inspected: Any = None


def fixed_nodes(world: World, asked: Collection[str], unpriced: Collection[str]) -> dict[str, Held]:
    """Map each node that can never be removed to the reason.

    A PDB that blocks an eviction now always will, because every pod that could become healthy already is.

    Args:
        world: The settled cluster.
        asked: The nodes that the user wants to keep.
        unpriced: The nodes that match no type in the catalogue.
    """
    rules = ScaleDownRules(world)
    holds = {node.name: next(_holds(node, rules, asked, unpriced), None) for node in world.nodes}
    return {name: held for name, held in holds.items() if held is not None}


def _holds(
    node: Node, rules: ScaleDownRules, asked: Collection[str], unpriced: Collection[str]
) -> Iterator[Held]:
    if node.name in asked:
        yield Held(Hold.ASKED, "Excluded by --keep")
    if any(key in node.metadata.labels for key in CONTROL_PLANE_ROLES):
        yield Held(Hold.CONTROL_PLANE, "Control plane node")
    if is_fargate_node(node):
        yield Held(Hold.RETURN, "Fargate would start another node for its pod")
    if node.name in unpriced:
        yield Held(Hold.PRICE, "Unknown price: no node type in the catalog matches")
    for blocker in rules.protections(node):
        yield Held(_HOLDS.get(blocker.code, Hold.AUTOSCALER), blocker.message, blocker.pods)
