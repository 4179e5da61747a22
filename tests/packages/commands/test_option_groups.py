"""Option groups appear as single values to commands and as individual options on the command line."""

import inspect
from typing import Annotated

import typer
from msgspec import Struct

from commands.option_groups import expand_option_groups


class Pair(Struct, frozen=True):
    left: Annotated[int, typer.Option("--left")]
    right: Annotated[int, typer.Option("--right")] = 2


def verb(pair: Pair, name: str = "x") -> int:
    """What it is for."""
    return pair.left * 10 + pair.right + len(name)


def test_each_group_field_becomes_a_cli_parameter():
    parameters = inspect.signature(expand_option_groups(verb)).parameters
    assert list(parameters) == ["left", "right", "name"]
    assert parameters["left"].default is inspect.Parameter.empty
    assert parameters["right"].default == 2


def test_command_receives_option_group_as_one_value():
    assert expand_option_groups(verb)(left=1, right=3, name="ab") == 15


def test_grouping_preserves_command_docstring():
    assert expand_option_groups(verb).__doc__ == "What it is for."
