"""Base classes that give commands kubectl-style parsing and help."""

from __future__ import annotations

import inspect
import os
from collections.abc import Iterable, Mapping, Sequence
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any, Final

import typer
from typer.core import TyperArgument, TyperCommand, TyperGroup, TyperOption

from kschedctl.errors import ClusterError, UsageError

from .cluster_source import selects_live_cluster
from .kubectl_syntax import move_command_first, normalize_kubectl_options
from .short_help import COMMON_FLAGS, FURTHER_FLAGS, MAX_EXAMPLES, short_description

if TYPE_CHECKING:
    from typer._click import Command, Context, HelpFormatter, Parameter

PROGRAM: Final = "kschedctl"
_MAX_EXAMPLE_WIDTH = 80
HELP_SETTINGS: Final = {"help_option_names": ["-h", "--help"]}
_HELP_ALL: Final = "--help-all"
_COMMON_FLAGS: Final = ("--cluster", "--context", "--namespace", "--filename", "--kustomize", "--output")
_LAST_HEADINGS: Final = ("Cluster changes (applied in order)", "Scheduler options", "Profiling options")


def context_namespace(options: Mapping[str, Any]) -> str | None:
    """Return the context's namespace if the parsed options select a live cluster.

    Files and scenarios give the same result on every machine, so the kubeconfig does not apply to them.
    """
    if not selects_live_cluster(options):
        return None
    from kschedctl.live.kubeconfig import select_context
    from kschedctl.sources.namespacing import DefaultNamespace

    try:
        context = select_context(str(options["kubeconfig"] or ""), options["kube_context"], os.environ)
    except ClusterError:  # reported when the command connects, after any usage error
        return None
    return DefaultNamespace(context.namespace) if context.namespace else None


def _print_full_help(ctx: Context, _: Parameter, is_requested: bool) -> None:
    if is_requested and not ctx.resilient_parsing:
        ctx.meta[_HELP_ALL] = True
        typer.echo(ctx.get_help())
        raise typer.Exit


_HELP_ALL_OPTION: Final = TyperOption(
    param_decls=[_HELP_ALL],
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_print_full_help,
    help="Show all options and exit.",
)


class KubectlStyleCommand(TyperCommand):
    """A command. Its `epilog` holds one example per line."""

    def get_params(self, ctx: Context) -> list[Parameter]:
        """Return the parameters, with the two help options last."""
        return [*super().get_params(ctx), _HELP_ALL_OPTION]

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        """Parse arguments, accepting kubectl's option syntax."""
        if ctx.resilient_parsing:
            from .name_completion import add_name_completion

            add_name_completion(self.params)
        ctx.allow_extra_args = True  # the parser's own error has no hint
        extra_arguments = super().parse_args(ctx, self.normalize_args(ctx, args))
        if extra_arguments and not ctx.resilient_parsing:
            raise self._extra_argument_error(ctx, extra_arguments[0])
        return extra_arguments

    def _extra_argument_error(self, ctx: Context, argument: str) -> UsageError:
        if any("--selector" in param.opts for param in self.params):
            hint = "Select the workloads with -n NAMESPACE or -l SELECTOR."
        else:
            hint = f"For example: {_first_example(self, ctx)}"
        return UsageError(f"unexpected argument {argument!r}", hint=hint)

    def invoke(self, ctx: Context) -> Any:
        """Check stdin and the output files, derive the default for `-n` from other options, and run the command."""
        from .output_files import guard_outputs
        from .unread_stdin import refuse_unread_manifests

        if "filename" in ctx.params and self.name != "gate":  # it checks later, because a scenario can read stdin
            has_release = ctx.params["filename"] or ctx.params.get("kustomize")
            refuse_unread_manifests(ctx, waits=self.name == "simulate" and not has_release)
        with guard_outputs(self.params, ctx.params):
            if "namespace" in ctx.params:
                ctx.params["namespace"] = ctx.params["namespace"] or context_namespace(ctx.params)
            return super().invoke(ctx)

    def normalize_args(self, ctx: Context, args: Sequence[str]) -> list[str]:
        """Rewrite kubectl-style options for the parser."""
        try:
            return normalize_kubectl_options(args, [param for param in self.params if isinstance(param, TyperOption)])
        except UsageError:
            if not ctx.resilient_parsing:
                raise
            return list(args)  # completion prints no errors

    def collect_usage_pieces(self, ctx: Context) -> list[str]:
        """Return the parts of the usage line."""
        arguments = [param for param in self.params if isinstance(param, TyperArgument)]
        return ["[OPTIONS]", *(argument.make_metavar(ctx) for argument in arguments)]

    def help_sections(self, ctx: Context) -> dict[str, list[tuple[str, str]]]:
        """Return the help entries by heading, with common options first and advanced ones last."""
        records_by_heading: dict[str, list[tuple[str, str]]] = {"Arguments": [], "Common options": [], "Options": []}
        for param in self.get_params(ctx):
            if (help_record := param.get_help_record(ctx)) is not None:
                records_by_heading.setdefault(_help_heading(param), []).append(help_record)
        ordered_headings = sorted(records_by_heading, key=lambda heading: heading in _LAST_HEADINGS)
        return {heading: records_by_heading[heading] for heading in ordered_headings if records_by_heading[heading]}

    def format_help(self, ctx: Context, formatter: HelpFormatter) -> None:
        """Print usage, description, examples and options: on one screen, or all of them for `--help-all`."""
        self.format_usage(ctx, formatter)
        examples = (self.epilog or "").strip().splitlines()
        if ctx.meta.get(_HELP_ALL) or self.name not in COMMON_FLAGS:
            self.format_help_text(ctx, formatter)
            _write_examples(examples, ctx, formatter)
            for heading, help_records in self.help_sections(ctx).items():
                with formatter.section(heading):
                    formatter.write_dl(help_records, col_max=26)
            return
        summary, *paragraphs = inspect.cleandoc(self.help or "").split("\n\n")
        formatter.write_paragraph()
        formatter.write_text(summary)
        _write_examples(examples[:MAX_EXAMPLES], ctx, formatter)
        with formatter.section("Common options"):
            formatter.write_dl(self._common_records(ctx), col_max=26)
        formatter.write_paragraph()
        for paragraph in paragraphs:
            if paragraph.startswith("Exit code"):
                formatter.write_text(paragraph)
        further_flags = FURTHER_FLAGS.get(str(self.name))
        ending = f", such as {further_flags}" if further_flags else ""
        formatter.write_text(f"Run '{ctx.command_path} {_HELP_ALL}' for all options{ending}.")

    def _common_records(self, ctx: Context) -> list[tuple[str, str]]:
        param_by_flag = {flag_name: param for param in self.params for flag_name in param.opts}
        arguments = [param for param in self.params if isinstance(param, TyperArgument)]
        return [
            (help_record[0], short_description(getattr(param, "help", "")))
            for param in (*arguments, *(param_by_flag[flag] for flag in COMMON_FLAGS[str(self.name)].split()))
            if (help_record := param.get_help_record(ctx)) is not None
        ]


def _first_example(command: Command, ctx: Context) -> str:
    first_line = (command.epilog or "").strip().partition("\n")[0]
    return first_line.replace(PROGRAM, ctx.find_root().command_path, 1)


def _write_examples(examples: Sequence[str], ctx: Context, formatter: HelpFormatter) -> None:
    """Write examples so that they can be pasted. A long one continues with its last option after a backslash."""
    if examples:
        with formatter.section("Examples"):
            for line in examples:
                example = f"  {line.strip().replace(PROGRAM, ctx.find_root().command_path, 1)}"
                if len(example) > _MAX_EXAMPLE_WIDTH:
                    example = " \\\n    --".join(example.rsplit(" --", 1))
                formatter.write(f"{example}\n")


def _help_heading(param: Parameter) -> str:
    if isinstance(param, TyperArgument):
        return "Arguments"
    if any(flag_name in _COMMON_FLAGS for flag_name in param.opts):
        return "Common options"
    return getattr(param, "rich_help_panel", None) or "Options"


class KubectlStyleGroup(TyperGroup):
    """A command with subcommands. `sections` groups their names under headings in the help."""

    equivalents: Mapping[str, Sequence[str]] = {}
    """What to suggest for a word that is no command and no typo of one."""
    sections: Mapping[str, Iterable[str]] = {}

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        """Pass global options on to the subcommand. The program without any arguments prints its help."""
        if not args and not ctx.resilient_parsing:
            if ctx.parent is not None:  # `snapshot > FILE` must not save the help and succeed
                raise self._missing_command_error(ctx)
            typer.echo(ctx.get_help())
            raise typer.Exit
        try:
            args = move_command_first(args)
        except UsageError:
            if not ctx.resilient_parsing:
                raise
            # The shell is completing the command name, or a namespace before it, which any command can list.
            args = ["explain", *args] if args[-1:] in (["-n"], ["--namespace"]) else []
        return super().parse_args(ctx, args)

    def _missing_command_error(self, ctx: Context, prefix: str = "") -> UsageError:
        command_names = self.list_commands(ctx)
        example = _first_example(self.commands[command_names[0]], ctx)
        return UsageError(
            f"{prefix}{ctx.info_name} requires one of the commands {', '.join(command_names)}",
            hint=f"For example: {example}",
        )

    def resolve_command(self, ctx: Context, args: list[str]) -> tuple[str | None, Command | None, list[str]]:
        """Find a subcommand, suggesting similar names for an unknown one."""
        command_name = args[0]
        command_names = self.list_commands(ctx)
        if command_name in command_names or command_name.startswith("-") or ctx.resilient_parsing:
            return super().resolve_command(ctx, args)
        if command_name in self.equivalents:
            lines = [f"{ctx.command_path} {line}" for line in self.equivalents[command_name]]
            raise UnknownCommand(command_name, lines, ctx)
        similar_names = get_close_matches(command_name, command_names)
        if ctx.parent is not None and not similar_names:
            raise self._missing_command_error(ctx, f"unknown command {command_name!r}: ")
        raise UnknownCommand(command_name, similar_names, ctx)

    def format_commands(self, ctx: Context, formatter: HelpFormatter) -> None:
        """List the subcommands without truncating their summaries."""
        width = max(map(len, self.list_commands(ctx)))
        for heading, names in (self.sections or {"Commands": self.list_commands(ctx)}).items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), self.command_summary(ctx, name)) for name in names])

    def format_epilog(self, ctx: Context, formatter: HelpFormatter) -> None:
        """Print the first paragraph of the `epilog` as examples, and the rest as text."""
        examples, _, text = (self.epilog or "").strip().partition("\n\n")
        _write_examples(examples.splitlines(), ctx, formatter)
        if text:
            formatter.write_paragraph()
            formatter.write_text(text)

    def command_summary(self, ctx: Context, command_name: str) -> str:
        """Return the first paragraph of a subcommand's help."""
        command = self.get_command(ctx, command_name)
        return " ".join((command.help or "").split("\n\n")[0].split()) if command else ""


class UnknownCommand(typer.TyperException):
    """An unknown subcommand. `possibilities` lists similar names."""

    def __init__(self, command_name: str, possibilities: Sequence[str], ctx: Any) -> None:
        super().__init__(f"unknown command {command_name!r}")
        self.possibilities = possibilities
        self.ctx = ctx
