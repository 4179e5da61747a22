"""Collapsible trees."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.reports.layout.charts import TreeBranch, TreeChart
from kschedctl.writers.html.elements import Markup, element

_MAX_OPEN_CHILDREN: Final = 40
"""A branch with more children starts collapsed."""


def tree(chart: TreeChart) -> Markup:
    """Render a tree as nested lists, which screen readers can navigate."""
    return element("figure", element("figcaption", chart.title), _branches(chart.branches), class_="tree")


def _branches(branches: Sequence[TreeBranch]) -> Markup:
    return element("ul", *(element("li", _branch(branch)) for branch in branches))


def _branch(branch: TreeBranch) -> Markup:
    note_elements = [element("span", f" {branch.told}", class_="dim")] if branch.told else []
    branch_label = element("span", element("b", branch.label), *note_elements, class_=f"branch {branch.tone.value}")
    if not branch.children:
        return branch_label
    open_attribute = "" if len(branch.children) <= _MAX_OPEN_CHILDREN else None
    return element("details", element("summary", branch_label), _branches(branch.children), open=open_attribute)
