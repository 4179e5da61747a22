"""A grid of nodes that figures.js can recolor and regroup."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from kschedctl.objects.phrases import plural
from kschedctl.reports.charts import NodeGrid, NodeGroup
from kschedctl.writers.headings import sentence_case
from kschedctl.writers.html.elements import Markup, element
from kschedctl.writers.html.embedded_json import json_script
from kschedctl.writers.html.figures.legend import category_colors, legend

_MAX_NAMED: Final = 60
_GRAY: Final = 10


def node_grid(grid: NodeGrid, *, with_node_ids: bool, node_suffix: str = "") -> Markup:
    """Render one square per node. In a small cluster, each shows its name without `node_suffix`."""
    hint = "Hover over a node, or use the arrow keys, to see its details."
    names = [name for group in grid.groups for name, _ in group.nodes]
    style = "grid named" if len(names) <= _MAX_NAMED else "grid"
    cells = []
    for group, color in zip(grid.groups, _group_colors(grid.groups), strict=True):
        cells.append(legend(group.label, color, plural(len(group.nodes), "node")))
        cells.append(_squares(group, color, style, node_suffix, with_node_ids=with_node_ids))
    parts = [element("figcaption", sentence_case(grid.title))]
    if grid.colorings or grid.shadings or grid.partitions:
        parts += [_controls(), json_script("looks", msgspec.json.encode(_view_options(grid, names)))]
    parts += [element("div", *cells, class_="cells"), element("p", hint, class_="told", aria_live="polite")]
    return element("figure", *parts, class_="nodes")


def _group_colors(groups: Sequence[NodeGroup]) -> list[int]:
    colors = iter(category_colors([group.is_desirable for group in groups if not group.is_neutral]))
    return [_GRAY if group.is_neutral else next(colors) for group in groups]


def _squares(group: NodeGroup, color: int, style: str, node_suffix: str, *, with_node_ids: bool) -> Markup:
    squares = [
        element(
            "i",
            *([name.removesuffix(node_suffix)] if "named" in style else []),
            class_=f"k{color}",
            id=node_id(name) if with_node_ids else None,
            tabindex=-1 if index else 0,
            role="img",
            aria_label=f"{name}: {tooltip or group.label}",
        )
        for index, (name, tooltip) in enumerate(group.nodes)
    ]
    return element("div", *squares, class_=style, role="group", aria_label=group.label)


def node_id(name: str) -> str:
    """Return a node's element ID, for links such as `#node=n7`."""
    return f"node={name}"


def _controls() -> Markup:
    """Render empty, hidden menus that figures.js fills and reveals."""
    menus = [
        element("label", f"{label} ", element("select", name=name))
        for label, name in (("Color by", "colour"), ("Group by", "group"))
    ]
    return element("div", *menus, class_="controls", hidden="")


def _view_options(grid: NodeGrid, names: list[str]) -> dict[str, Any]:
    """Build the color and grouping options for figures.js. Values are in the order of the squares."""
    group_by_node = {name: index for index, group in enumerate(grid.groups) for name, _ in group.nodes}
    schemes = [
        (grid.grouped_by, [group.label for group in grid.groups], _group_colors(grid.groups), group_by_node)
    ]
    schemes += [
        (
            c.label,
            [text for text, _ in c.categories],
            category_colors([good for _, good in c.categories]),
            dict(c.category_by_node),
        )
        for c in grid.colorings
    ]
    colours: list[dict[str, Any]] = [
        {
            "label": label,
            "kinds": list(zip(texts, colors, strict=True)),
            "of": _in_square_order(by_node, names),
        }
        for label, texts, colors, by_node in schemes
    ]
    colours += [
        {
            "label": option.label,
            "shades": [
                None if s is None else round(s, 3) for s in _in_square_order(option.fraction_by_node, names)
            ],
        }
        for option in grid.shadings
    ]
    parts = []
    for option in grid.partitions:
        values = sorted(set(option.group_by_node.values()))
        index_by_value = {value: index for index, value in enumerate(values)}
        by_node = {name: index_by_value[value] for name, value in option.group_by_node.items()}
        parts.append({"label": option.label, "names": values, "of": _in_square_order(by_node, names)})
    return {"colours": colours, "groups": parts}


def _in_square_order(by_node: Mapping[str, Any], names: Iterable[str]) -> list[Any]:
    return [by_node.get(name) for name in names]
