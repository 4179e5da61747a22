"""Advise on the attach limit of a node that exists only in the simulation, such as a node of a capacity plan.

The usual advice is to inspect the node with kubectl, which cannot show such a node.
"""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.diagnosis.causes.base import Remark
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.filter_wording import WORDING, wording_of
from kschedctl.objects.node import Node


def planned_attach_limit(facts: PodFacts) -> Iterator[Remark]:
    """Advise another instance type, if a low attach limit rejects only nodes that were simulated."""
    if facts.symptom.names_fault or wording_of(facts.main) is not WORDING["LowAttachLimit"]:
        return
    if any(facts.loaded.find(Node, name) for name in facts.main.nodes):
        return
    hint = "For the new nodes, choose an instance type that attaches more volumes, or correct their CSINode's limit"
    yield Remark("PlannedNode", "", hint)
