"""A grid of nodes that figures.js can recolor and regroup."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from kschedctl.objects.text.phrases import plural
from kschedctl.reports.layout.charts import NodeGrid, NodeGroup
from kschedctl.writers.headings import sentence_case
from kschedctl.writers.html.elements import Markup, element
from kschedctl.writers.html.embedded_json import json_script
from kschedctl.writers.html.figures.legend import category_colors, legend

_MAX_NAMED: Final = 60
_GRAY: Final = 10


def node_grid(grid: NodeGrid, *, with_node_ids: bool, node_suffix: str = "") -> Markup:
    """Render one square per node. In a small cluster, each shows its name without `node_suffix`."""
    hint = "Hover over a node, or use the arrow keys, to see its details."
    node_names = [node_name for group in grid.groups for node_name, _ in group.nodes]
    css_class = "grid named" if len(node_names) <= _MAX_NAMED else "grid"
    group_elements = []
    for group, color in zip(grid.groups, _group_colors(grid.groups), strict=True):
        group_elements.append(legend(group.label, color, plural(len(group.nodes), "node")))
        group_elements.append(_squares(group, color, css_class, node_suffix, with_node_ids=with_node_ids))
    figure_elements = [element("figcaption", sentence_case(grid.title))]
    if grid.colorings or grid.shadings or grid.partitions:
        figure_elements += [_controls(), json_script("looks", msgspec.json.encode(_view_options(grid, node_names)))]
    figure_elements += [
        element("div", *group_elements, class_="cells"),
        element("p", hint, class_="told", aria_live="polite"),
    ]
    return element("figure", *figure_elements, class_="nodes")


def _group_colors(groups: Sequence[NodeGroup]) -> list[int]:
    colors = iter(category_colors([group.is_desirable for group in groups if not group.is_neutral]))
    return [_GRAY if group.is_neutral else next(colors) for group in groups]


def _squares(group: NodeGroup, color: int, css_class: str, node_suffix: str, *, with_node_ids: bool) -> Markup:
    squares = [
        element(
            "i",
            *([node_name.removesuffix(node_suffix)] if "named" in css_class else []),
            class_=f"k{color}",
            id=node_id(node_name) if with_node_ids else None,
            tabindex=-1 if index else 0,
            role="img",
            aria_label=f"{node_name}: {tooltip or group.label}",
        )
        for index, (node_name, tooltip) in enumerate(group.nodes)
    ]
    return element("div", *squares, class_=css_class, role="group", aria_label=group.label)


def node_id(node_name: str) -> str:
    """Return a node's element ID, for links such as `#node=n7`."""
    return f"node={node_name}"


def _controls() -> Markup:
    """Render empty, hidden menus that figures.js fills and reveals."""
    dropdown_menus = [
        element("label", f"{label} ", element("select", name=menu_name))
        for label, menu_name in (("Color by", "colour"), ("Group by", "group"))
    ]
    return element("div", *dropdown_menus, class_="controls", hidden="")


def _view_options(grid: NodeGrid, node_names: list[str]) -> dict[str, Any]:
    """Build the color and grouping options for figures.js. Values are in the order of the squares."""
    group_by_node = {node_name: index for index, group in enumerate(grid.groups) for node_name, _ in group.nodes}
    color_schemes = [
        (grid.grouped_by, [group.label for group in grid.groups], _group_colors(grid.groups), group_by_node)
    ]
    color_schemes += [
        (
            coloring.label,
            [text for text, _ in coloring.categories],
            category_colors([is_desirable for _, is_desirable in coloring.categories]),
            dict(coloring.category_by_node),
        )
        for coloring in grid.colorings
    ]
    color_options: list[dict[str, Any]] = [
        {"label": label, "kinds": list(zip(kinds, colors, strict=True)), "of": _in_square_order(values, node_names)}
        for label, kinds, colors, values in color_schemes
    ]
    for shading in grid.shadings:
        fractions = _in_square_order(shading.fraction_by_node, node_names)
        shades = [None if fraction is None else round(fraction, 3) for fraction in fractions]
        color_options.append({"label": shading.label, "shades": shades})
    grouping_options = []
    for partition in grid.partitions:
        group_names = sorted(set(partition.group_by_node.values()))
        index_by_group = {group: index for index, group in enumerate(group_names)}
        index_by_node = {node: index_by_group[group] for node, group in partition.group_by_node.items()}
        indexes = _in_square_order(index_by_node, node_names)
        grouping_options.append({"label": partition.label, "names": group_names, "of": indexes})
    return {"colours": color_options, "groups": grouping_options}


def _in_square_order(value_by_node: Mapping[str, Any], node_names: Iterable[str]) -> list[Any]:
    return [value_by_node.get(node_name) for node_name in node_names]
