"""Advice on the attach limit of a node that only the question adds, and that kubectl therefore cannot show."""

from __future__ import annotations

from kschedctl.causes.base import BlockCause, Remark
from kschedctl.causes.facts import PodFacts
from kschedctl.causes.filter_wording import WORDING, wording_of
from kschedctl.objects.node import Node


def with_planned_attach_limit(cause: BlockCause, facts: PodFacts) -> BlockCause:
    """Advise another type of node, if the attach limit is too low and no existing node is meant."""
    if cause.is_decisive or wording_of(facts.main) is not WORDING["LowAttachLimit"]:
        return cause
    if any(facts.loaded.find(Node, name) for name in facts.main.nodes):
        return cause
    hint = "For the new nodes, choose an instance type that attaches more volumes, or correct their CSINode's limit"
    return cause.with_remarks(Remark("PlannedNode", "", hint))
