"""Track the order of options on the command line."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, TypeVar

import typer

from .asked_options import COMMAND_LINE_KEY, recording_options
from .base_command import KubectlStyleCommand

if TYPE_CHECKING:  # typer carries its own copy of click, and has no public name for these
    from typer._click import Context

_ORDER_KEY: Final = "kschedctl.order"

V = TypeVar("V")


class OrderedCommand(KubectlStyleCommand):
    """A command that records the order of its options."""

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        """Record the option order, then parse."""
        args = self.normalize_args(ctx, args)
        _, _, flag_order = self.make_parser(ctx).parse_args(args=list(args))
        ctx.meta[_ORDER_KEY] = [parameter.name for parameter in flag_order]
        ctx.meta[COMMAND_LINE_KEY] = list(args)
        return super().parse_args(ctx, args)

    def invoke(self, ctx: Context) -> Any:
        """Run the command, and let its reports repeat its options."""
        with recording_options(ctx, ctx.meta[_ORDER_KEY]):
            return super().invoke(ctx)


def option_order(context: typer.Context) -> list[str]:
    """Return the option names in command-line order, once per occurrence."""
    return list(context.meta.get(_ORDER_KEY, []))


def interleave_values(values_by_option: Mapping[str, Sequence[V]], flag_order: Sequence[str]) -> list[tuple[str, V]]:
    """Interleave the values of repeatable options in the order returned by `option_order`."""
    unused_values = {name: iter(values) for name, values in values_by_option.items()}
    return [(name, value) for name in flag_order for value in islice(unused_values.get(name, ()), 1)]
