"""Drop the DNS suffix that node names share from a document. `-o wide` keeps full names."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.reports.layout.charts import NodeGrid
from kschedctl.reports.layout.diagnostic import StepAction
from kschedctl.reports.layout.document import (
    EVENT_LABEL,
    RECORDED_LABEL,
    Fact,
    ReasonsTable,
    ReportDocument,
    Section,
    TextLines,
    blocks_for_medium,
)
from kschedctl.reports.layout.node_names import LocatedNode, NamedNode, shared_suffix
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.table import LazyRows, Table

# Commands, selector values, label values and paths match as a whole. They never equal a node name, so they stay exact.
_TOKEN: Final = re.compile(r"\b(?:kubectl|kschedctl) .*|\[[^\[\]]*\]|(?:\bhost )?[\w=/-]+(?:\.[\w=/-]+)*")


def with_short_node_names(document: ReportDocument, medium: OutputMedium) -> ReportDocument:
    """Shorten node names, record the dropped suffix, and pass the nodes on to the reasons tables."""
    if medium is OutputMedium.WIDE or not document.nodes:
        return document
    shortener = _Shortener(document.nodes, medium)
    screen_blocks = document.screen_blocks if medium is OutputMedium.TABLE else None
    is_one_screen = screen_blocks is not None
    blocks = shortener.apply(
        list(blocks_for_medium(document.blocks if screen_blocks is None else screen_blocks, medium))
    )
    return replace(
        document,
        verdict=shortener.apply(document.verdict),
        lead_lines=shortener.apply(document.lead_lines),
        changes=shortener.apply(document.changes),
        diagnostic=shortener.apply(document.diagnostic),
        blocks=() if is_one_screen else blocks,
        screen_blocks=blocks if is_one_screen else None,
        build_charts=lambda: shortener.apply(document.build_charts()),
        node_suffix=shortener.suffix,
    )


class _Shortener:
    def __init__(self, nodes: Sequence[LocatedNode], medium: OutputMedium) -> None:
        # A planned node and its pool are both named after the node type, whose dots do not start a domain.
        host_names = [node.name for node in nodes if node.name != node.pool or "." not in node.name]
        self.suffix = shared_suffix(host_names)
        self._medium = medium
        self._short_name_by_node = {name: name.removesuffix(self.suffix) for name in host_names}
        self._nodes = [NamedNode(self.apply(node.name), node.pool, node.zone) for node in nodes]

    def apply(self, document_part: Any) -> Any:
        """Return a copy of any part of a document with short node names."""
        match document_part:
            case str() if self.suffix and self.suffix in document_part:
                return self._short_name_by_node.get(document_part) or self._shorten_text(document_part)
            case list() | tuple():
                return type(document_part)(map(self.apply, document_part))
            case Table():
                table = self._shorten_fields(document_part, "columns", "notes")
                return replace(table, rows=LazyRows(document_part.rows, self.apply))
            case Section():
                blocks = list(blocks_for_medium(document_part.blocks, self._medium))
                return Section(self.apply(document_part.title), self.apply(blocks), document_part.is_folded)
            case ReasonsTable():
                return replace(self._shorten_fields(document_part, "title", "groups"), nodes=self._nodes)
            case StepAction():
                return self._shorten_fields(document_part, "instruction", "price")
            case NodeGrid():
                return document_part  # Links and tooltips use full names.
            case Struct() if self.suffix and not _is_verbatim(document_part):
                return self._shorten_fields(document_part, *document_part.__struct_fields__)
        return document_part

    def _shorten_text(self, text: str) -> str:
        """Shorten the names in a text, unless it compares a name with its own short form."""
        tokens = set(_TOKEN.findall(text))
        if any(token + self.suffix in tokens for token in tokens):
            return text
        return _TOKEN.sub(self._shorten, text)

    def _shorten(self, token: re.Match[str]) -> str:
        """Shorten a node name, or the name of a simulated copy such as `NODE-new-1`."""
        original_node_name, new_node_marker, new_node_number = token[0].rpartition("-new-")
        if original_node_name in self._short_name_by_node and new_node_number.isdigit():
            return self._short_name_by_node[original_node_name] + new_node_marker + new_node_number
        return self._short_name_by_node.get(token[0], token[0])

    def _shorten_fields(self, document_part: Struct, *field_names: str) -> Any:
        return replace(document_part, **{name: self.apply(getattr(document_part, name)) for name in field_names})


def _is_verbatim(document_part: Struct) -> bool:
    if isinstance(document_part, TextLines):
        return document_part.no_wrap
    return isinstance(document_part, Fact) and document_part.label in (EVENT_LABEL, RECORDED_LABEL)
