"""Accept kubectl's option syntax: `-o=json`, `--force=true`, `--dry-run=server`, `-n NS COMMAND`."""

from __future__ import annotations

from collections.abc import Sequence

from typer.core import TyperOption

from kschedctl.errors import UsageError

_BOOLEANS = {"true": True, "false": False}
_DRY_RUN = "--dry-run"
_DRY_RUN_MODES = ("client", "server")
GLOBAL_OPTIONS = (
    "-n",
    "--namespace",
    "-c",
    "--cluster",
    "--kubeconfig",
    "--context",
    "--as",
    "--as-group",
    "--timeout",
)
"""Options that may precede the command. Each takes a value."""


def move_command_first(arguments: Sequence[str]) -> list[str]:
    """Move leading global options behind the command: `-n shop explain` becomes `explain -n shop`.

    Raises:
        UsageError: No command follows the options.
    """
    index = 0
    while index < len(arguments):
        argument = arguments[index]
        if argument in GLOBAL_OPTIONS:
            index += 2
        elif argument.partition("=")[0] in GLOBAL_OPTIONS or argument[:2] in GLOBAL_OPTIONS:
            index += 1
        elif argument.startswith("-"):  # --help, --version, or an unknown option for the parser to report
            return list(arguments[index:])
        else:
            return [argument, *arguments[:index], *arguments[index + 1 :]]
    raise UsageError("missing command", hint="Use --help to list the commands.")


def normalize_kubectl_options(arguments: Sequence[str], options: Sequence[TyperOption]) -> list[str]:
    """Rewrite kubectl-style options for the parser. Arguments after `--` are unchanged.

    Raises:
        UsageError: A boolean flag has an invalid value.
    """
    by_name = {name: option for option in options for name in (*option.opts, *option.secondary_opts)}
    end = list(arguments).index("--") if "--" in arguments else len(arguments)
    normalized: list[str] = []
    for argument in arguments[:end]:
        name, equals, value = argument.partition("=")
        option = by_name.get(name) if equals else None
        if option is None:
            normalized.append(argument)
        elif not option.is_flag:
            normalized += [name, value] if not name.startswith("--") else [argument]
        else:
            normalized += _normalize_flag(name, value, option)
    return [*normalized, *arguments[end:]]


def _normalize_flag(name: str, value: str, option: TyperOption) -> list[str]:
    """Rewrite `--flag=VALUE` as the flag, its negation, or nothing."""
    if name == _DRY_RUN and value in _DRY_RUN_MODES:
        return [name]
    if name == _DRY_RUN and value in ("none", "false"):
        raise UsageError(
            f"--dry-run={value} is not supported: kschedctl never modifies a cluster",
            hint="Omit the flag; every run is a dry run.",
        )
    if value not in _BOOLEANS:
        accepted = ", ".join((*_DRY_RUN_MODES, "true") if name == _DRY_RUN else _BOOLEANS)
        raise UsageError(
            f"{name}={value}: {name} accepts only {accepted}", hint=f"Use {name} without a value."
        )
    if _BOOLEANS[value]:
        return [name]
    opposite = option.secondary_opts if name in option.opts else option.opts
    return opposite[:1]
