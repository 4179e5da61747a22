"""A rich renderable that avoids breaking names when it wraps."""

from __future__ import annotations

from rich.console import Console, ConsoleOptions, RenderResult
from rich.measure import Measurement
from rich.text import Text

from kschedctl.writers.terminal.wrapping import split_at_separators, wrap_text


class WrappedText:
    """Wrapped text. Continuation lines keep their line's indent, plus `hanging` if that breaks no word."""

    def __init__(self, text: str, style: str = "", *, hanging: int = 0) -> None:
        self.hanging = hanging
        self.text = text
        self.style = style

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        lines = []
        for line in self.text.split("\n"):
            unindented_line = line.lstrip(" ")
            indent = len(line) - len(unindented_line)
            width = max(options.max_width - indent, 1)
            first_line, *continuation_lines = wrap_text(unindented_line, width)
            hanging = self.hanging if all(len(word) + self.hanging <= width for word in unindented_line.split()) else 0
            if continuation_lines and hanging:
                continuation_lines = wrap_text(unindented_line.lstrip()[len(first_line) :], width - hanging)
            lines += [" " * indent + first_line, *(" " * (indent + hanging) + line for line in continuation_lines)]
        yield Text("\n".join(lines), self.style, overflow="fold")

    def __rich_measure__(self, console: Console, options: ConsoleOptions) -> Measurement:
        longest_line_width = max(map(len, self.text.split("\n")))
        pieces = (piece for word in self.text.split() for piece in split_at_separators(word))
        longest_piece_width = max(map(len, pieces), default=1)
        return Measurement(longest_piece_width, longest_line_width).with_maximum(options.max_width)
