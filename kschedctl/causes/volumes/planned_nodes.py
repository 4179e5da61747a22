"""Advise on the attach limit of a node that exists only in the simulation, such as a node of a capacity plan.

The usual advice is to inspect the node with kubectl, which cannot show such a node.
"""

from __future__ import annotations

from kschedctl.causes.base import BlockCause, Remark
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.filter_wording import WORDING, wording_of
from kschedctl.objects.node import Node


def with_planned_attach_limit(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Add the hint to choose another instance type, if a low attach limit rejects only nodes that were simulated."""
    if cause.names_fault or wording_of(facts.main) is not WORDING["LowAttachLimit"]:
        return cause
    if any(facts.loaded.find(Node, name) for name in facts.main.nodes):
        return cause
    hint = "For the new nodes, choose an instance type that attaches more volumes, or correct their CSINode's limit"
    return cause.with_remarks(Remark("PlannedNode", "", hint))
