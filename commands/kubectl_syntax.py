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
    option_by_flag = {flag_name: option for option in options for flag_name in (*option.opts, *option.secondary_opts)}
    end_of_options = list(arguments).index("--") if "--" in arguments else len(arguments)
    normalized_arguments: list[str] = []
    for argument in arguments[:end_of_options]:
        flag_name, equals_sign, flag_value = argument.partition("=")
        option = option_by_flag.get(flag_name) if equals_sign else None
        if option is None:
            normalized_arguments.append(argument)
        elif not option.is_flag:
            normalized_arguments += [flag_name, flag_value] if not flag_name.startswith("--") else [argument]
        else:
            normalized_arguments += _normalize_flag(flag_name, flag_value, option)
    return [*normalized_arguments, *arguments[end_of_options:]]


def _normalize_flag(flag_name: str, flag_value: str, option: TyperOption) -> list[str]:
    """Rewrite `--flag=VALUE` as the flag, its negation, or nothing."""
    if flag_name == _DRY_RUN and flag_value in _DRY_RUN_MODES:
        return [flag_name]
    if flag_name == _DRY_RUN and flag_value in ("none", "false"):
        raise UsageError(
            f"--dry-run={flag_value} is not supported: kschedctl never modifies a cluster",
            hint="Omit the flag; every run is a dry run.",
        )
    if flag_value not in _BOOLEANS:
        accepted_values = ", ".join((*_DRY_RUN_MODES, "true") if flag_name == _DRY_RUN else _BOOLEANS)
        raise UsageError(
            f"{flag_name}={flag_value}: {flag_name} accepts only {accepted_values}",
            hint=f"Use {flag_name} without a value.",
        )
    if _BOOLEANS[flag_value]:
        return [flag_name]
    opposite_flags = option.secondary_opts if flag_name in option.opts else option.opts
    return opposite_flags[:1]
