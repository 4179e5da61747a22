"""Apply the limits of kschedctl's other readers to YAML, before PyYAML or Kustomize expands it."""

from __future__ import annotations

from collections import Counter

import yaml

from kschedctl.sources.files.content import SMALL_UNPACKED_BYTES
from kschedctl.sources.parsing.untyped_data import MAX_DEPTH, TOO_DEEP_MESSAGE
from kschedctl.sources.parsing.yaml import events
from kschedctl.sources.parsing.yaml_builder import MAX_ALIASED_NODES


class YamlLimitError(yaml.YAMLError):
    """A document is too deep, or its aliases expand too far."""


def check_limits(text: str | bytes) -> None:
    """Raise YamlLimitError if a document exceeds a limit. Syntax errors are left to the parser, which stops there."""
    try:
        _measure(text.encode() if isinstance(text, str) else text)
    except YamlLimitError:
        raise
    except yaml.YAMLError:
        return


def _measure(content: bytes) -> None:
    node_count = 0
    character_count = 0
    aliased = Counter[str]()
    sizes_by_anchor: dict[str | None, tuple[int, int]] = {}
    open_collections: list[tuple[str | None, int, int]] = []
    for event in events(content):
        if isinstance(event, yaml.ScalarEvent):
            sizes_by_anchor[event.anchor] = 1, len(event.value)
            node_count += 1
            character_count += len(event.value)
        elif isinstance(event, yaml.CollectionStartEvent):
            sizes_by_anchor[event.anchor] = MAX_ALIASED_NODES + 1, 0  # an alias within it would never end
            open_collections.append((event.anchor, node_count, character_count))
            node_count += 1
            if len(open_collections) > MAX_DEPTH:
                raise YamlLimitError(TOO_DEEP_MESSAGE)
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, nodes_before, characters_before = open_collections.pop()
            sizes_by_anchor[anchor] = node_count - nodes_before, character_count - characters_before
        elif isinstance(event, yaml.AliasEvent):
            nodes, characters = sizes_by_anchor.get(event.anchor, (0, 0))
            node_count += nodes
            character_count += characters
            aliased.update(nodes=nodes, characters=characters)
            if aliased["nodes"] > MAX_ALIASED_NODES or aliased["characters"] > SMALL_UNPACKED_BYTES:
                limits = f"{MAX_ALIASED_NODES:,} values or {SMALL_UNPACKED_BYTES // 2**20} MiB"
                raise YamlLimitError(f"aliases expand to more than {limits}")
        elif isinstance(event, yaml.DocumentEndEvent):
            aliased.clear()
