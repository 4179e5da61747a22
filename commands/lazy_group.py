"""Import commands on demand to keep startup fast."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from importlib import import_module
from typing import TYPE_CHECKING, cast

import typer
from typer.core import TyperCommand

from .base_command import KubectlStyleGroup

if TYPE_CHECKING:  # typer carries its own copy of click, and has no public name for these
    from typer._click import Command, Context
    from typer._click.shell_completion import CompletionItem

# For callers that run many commands in one process: building a parser can take longer than the command.
_build_command = cache(typer.main.get_command)


class LazyGroup(KubectlStyleGroup):
    """A command group that prints its help from a table of summaries, without importing the commands."""

    summaries: Mapping[str, str] = {}

    def list_commands(self, ctx: Context) -> list[str]:
        """Return the command names in table order."""
        return list(self.summaries)

    def get_command(self, ctx: Context, cmd_name: str) -> Command | None:
        """Import a command on first use."""
        if cmd_name in self.commands:
            return self.commands[cmd_name]
        if cmd_name not in self.summaries:
            return None
        app = cast(typer.Typer, import_module(f"{__package__}.{cmd_name.replace('-', '_')}").app)
        command = _build_command(app)
        command.name = cmd_name
        self.commands[cmd_name] = command
        return command

    def shell_complete(self, ctx: Context, incomplete: str) -> list[CompletionItem]:
        """Complete command names without importing the commands."""
        self.commands = {name: TyperCommand(name, short_help=summary) for name, summary in self.summaries.items()}
        return super().shell_complete(ctx, incomplete)

    def command_summary(self, ctx: Context, command_name: str) -> str:
        """Return the command's summary from the table."""
        return self.summaries[command_name]
