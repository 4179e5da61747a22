"""The root command and process setup."""

from __future__ import annotations

import atexit
import gc
import os
import signal
import sys
import warnings
from collections.abc import Sequence
from importlib import import_module
from types import FrameType
from typing import Final

import typer

from kschedctl._version import __version__

from .base_command import HELP_SETTINGS, PROGRAM
from .errors import ExitCode, run_guarded
from .lazy_group import LazyGroup
from .messages import print_stderr
from .streams import configure_streams
from .usage_hints import COMMAND_EQUIVALENTS

COMMAND_SUMMARIES: Final = {
    "explain": "Show where a pod would run, or why it is unschedulable.",
    "preempt": "Show which pods a pod would preempt.",
    "check": "Find workloads that a restart, drain or node loss would break.",
    "simulate": "Apply manifests and changes, then schedule all pending pods.",
    "drain": "Simulate draining nodes and report blockers.",
    "capacity": "Show how full each pool is, or how many more replicas fit.",
    "gate": "Check that a release fits, or run scenario files, in CI.",
    "snapshot": "Work with cluster snapshots: take, info, diff, convert, rbac.",
    "plan": "Find the cheapest nodes to add, or nodes to remove.",
    "sweep": "Run a grid of scenarios, such as the loss of each zone.",
    "render": "Render what Argo CD, Flux or Helm would apply.",
    "view": "Convert a saved report to HTML or another format.",
    "mcp": "Serve simulations to an AI assistant.",
    "completion": "Print a shell completion script.",
    "compare": "Compare placement between two schedulers or cluster states.",
    "config": "View, validate or translate a kube-scheduler configuration.",
    "conformance": "Check kschedctl against recorded kube-scheduler decisions.",
}
"""Command summaries for `--help`. Each command is the `app` in the module of the same name."""
_COMMAND_SECTIONS: Final = {
    "Everyday commands": ("explain", "preempt", "check", "simulate", "drain", "capacity", "gate", "snapshot"),
    "Planning commands": ("plan", "sweep"),
    "Other commands": ("render", "view", "mcp", "completion"),
    "Scheduler research commands": ("compare", "config", "conformance"),
}
_EPILOG: Final = """
kschedctl explain deploy/web -n shop
kschedctl gate release.yaml --survive nodes=1 --max-utilization cpu=80% --only-new

Each command has --help. The manual starts at docs/getting-started.md in the source repository.
"""


def _print_version(is_version_requested: bool) -> None:
    if is_version_requested:
        typer.echo(f"kschedctl {__version__}")
        raise typer.Exit


def _main(
    _: bool = typer.Option(
        False, "--version", callback=_print_version, is_eager=True, help="Show the version and exit."
    ),
) -> None:
    """Simulate and explain kube-scheduler decisions without changing a cluster.

    Commands read the current kubeconfig context, or files with -c. As in kubectl, -n, --context and the other
    connection options may precede the command.

    Exit codes: 0 yes, 1 no, 2 uncertain or error, 130 interrupted.
    """


def root_command() -> LazyGroup:
    """Build the root command."""
    app = typer.Typer(
        rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False, context_settings=HELP_SETTINGS
    )
    app.callback(cls=LazyGroup, epilog=_EPILOG)(_main)
    root_group = typer.main.get_group(app)
    assert isinstance(root_group, LazyGroup)
    root_group.summaries = COMMAND_SUMMARIES
    root_group.sections = _COMMAND_SECTIONS
    root_group.equivalents = COMMAND_EQUIVALENTS
    return root_group


def run(arguments: Sequence[str] | None = None) -> None:
    """Run the program and exit.

    If `arguments` is given, the caller owns the process, so signal handlers and garbage collection are
    unchanged.
    """
    configure_streams()
    if arguments is None:
        _configure_process()
    argv = list(sys.argv[1:] if arguments is None else arguments)
    if os.path.basename(sys.argv[0]).startswith("kubectl_complete-"):
        sys.exit(import_module(f"{__package__}.completion").complete_for_kubectl(root_command(), argv))
    if "_KSCHEDCTL_COMPLETE" in os.environ:
        import_module(f"{__package__}.completion").register_shells()
    name = program_name(sys.argv[0])

    def command() -> int | None:
        exit_status: int | None = root_command().main(argv, prog_name=name, standalone_mode=False)
        if exit_status == ExitCode.INTERRUPTED:  # typer has caught it
            raise KeyboardInterrupt
        sys.stdout.flush()
        return exit_status

    with warnings.catch_warnings():
        warnings.showwarning = lambda message, *_, **__: print_stderr(str(message), "warning")
        sys.exit(run_guarded(command, argv))


def _configure_process() -> None:
    """Tune the interpreter for a short-lived process."""
    # NumPy starts a thread per core for linear algebra, which kschedctl does not use.
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    atexit.register(_skip_freeing_memory)
    # Unwind on termination signals, so that partly written files are removed.
    for signal_number in (signal.SIGTERM, getattr(signal, "SIGHUP", signal.SIGTERM)):
        if signal.getsignal(signal_number) is signal.SIG_DFL:
            signal.signal(signal_number, _exit_on_signal)


def _skip_freeing_memory() -> None:
    """Keep the interpreter from freeing objects one by one at exit, which takes a tenth of a short run.

    A frozen reference cycle keeps the modules' contents alive. Other modules, such as plugins with open files,
    are finalized as usual.
    """
    package_prefixes = ("kschedctl.", "msgspec.", "numpy.", "rich.", "typer.", "yaml.")
    try:
        modules = [module for name, module in list(sys.modules.items()) if name.startswith(package_prefixes)]
        retained_objects: list[object] = [vars(module).copy() for module in modules if module]
        retained_objects.append(retained_objects)
    except MemoryError:  # this only saves time, and the command has already ended
        return
    gc.freeze()


def _exit_on_signal(signal_number: int, _: FrameType | None) -> None:
    sys.exit(128 + signal_number)


def program_name(path: str) -> str:
    """Return the name that the user typed: `kubectl whatif` when run as a kubectl plugin."""
    name = os.path.basename(path).removesuffix(".exe")
    return "kubectl whatif" if name.startswith("kubectl-") else PROGRAM
