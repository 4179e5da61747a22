"""Find every value that a Go program may read from a YAML field.

Go matches field names in any case, and its YAML libraries differ on repeated and merged keys. So this works on the
syntax tree, and returns all candidates.
"""

from __future__ import annotations

import base64
from collections.abc import Iterable, Iterator

import yaml

from kschedctl.gitops.yaml_limits import check_limits


def syntax_trees(text: str | bytes) -> Iterator[yaml.Node]:
    """Yield the root of each document."""
    check_limits(text)
    yield from yaml.compose_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))


def fields_of(node: yaml.Node) -> Iterator[tuple[str, yaml.Node]]:
    """Yield the lowercase names and the values of a mapping, or of the mappings in a list."""
    for item in _items([node]):
        for key, value in item.value if isinstance(item, yaml.MappingNode) else ():
            if key.value == "<<":
                yield from fields_of(value)
            elif isinstance(key, yaml.ScalarNode):
                yield _text(key).casefold(), value


def nodes_at(node: yaml.Node, path: str) -> list[yaml.Node]:
    """Return the values at a dotted path. A list stands for its items."""
    nodes = [node]
    for wanted_name in path.casefold().split("."):
        nodes = [value for parent in nodes for name, value in fields_of(parent) if name == wanted_name]
    return list(_items(nodes))


def texts_at(node: yaml.Node, *paths: str) -> list[str]:
    """Return the nonempty scalars at some dotted paths."""
    values = (value for path in paths for value in nodes_at(node, path))
    return [_text(value) for value in values if isinstance(value, yaml.ScalarNode) and value.value]


def _items(nodes: Iterable[yaml.Node]) -> Iterator[yaml.Node]:
    for node in nodes:
        yield from _items(node.value) if isinstance(node, yaml.SequenceNode) else [node]


def _text(node: yaml.ScalarNode) -> str:
    return base64.b64decode(node.value).decode() if node.tag.endswith(":binary") else str(node.value)
