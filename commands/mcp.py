"""The `kschedctl mcp` command."""

import os
from functools import partial
from importlib.util import find_spec
from pathlib import Path

import typer
from msgspec.structs import astuple, replace

from kschedctl.errors import UsageError
from kschedctl.observer import SILENT

from .base_command import HELP_SETTINGS, KubectlStyleCommand, context_namespace
from .cluster_source import selects_live_cluster
from .errors import ExitCode
from .option_groups import expand_option_groups
from .options import SchedulerOptions, SinceClusterOptions

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)

EXAMPLES = """
kschedctl mcp --context prod
kschedctl mcp -c prod.json.gz
"""


@app.command(cls=KubectlStyleCommand, context_settings=HELP_SETTINGS, epilog=EXAMPLES)
@expand_option_groups
def mcp(context: typer.Context, cluster: SinceClusterOptions, scheduler: SchedulerOptions) -> int:
    """Serve explain, check, simulate, drain and capacity to an AI assistant.

    This speaks the Model Context Protocol on stdin and stdout, and needs the mcp extra. Each call reads the cluster
    again. --server-dry-run and --allow-extenders are refused, because they would send out an assistant's manifests.
    """
    if find_spec("mcp") is None:
        hint = "Install kschedctl with its mcp extra, or run: pip install 'mcp>=2.4,<3'"
        raise UsageError("this command needs the MCP SDK, which is not installed", hint=hint)
    if cluster.server_dry_run or scheduler.allow_extenders:
        raise UsageError("mcp does not accept --server-dry-run or --allow-extenders")
    for path in (*(cluster.cluster or ()), *astuple(cluster), *astuple(scheduler)):
        if isinstance(path, Path) and (str(path) in ("-", "/dev/stdin") or (os.path.exists(path) and path.is_fifo())):
            raise UsageError(f"{path}: mcp cannot read stdin or a pipe", hint="Save the input to a file.")
    from kschedctl.live.kubeconfig import select_context

    from .inputs import load_cluster
    from .mcp_server import serve

    if selects_live_cluster(context.params):  # a later `kubectl config use-context` must not switch clusters
        selected = select_context(str(cluster.kubeconfig or ""), cluster.kube_context, os.environ)
        cluster = replace(cluster, kube_context=selected.name or None)
    else:
        load_cluster(cluster, scheduler, SILENT)  # report a bad file now, to the person who can fix it
    serve(partial(load_cluster, cluster, scheduler), context_namespace(context.params))
    return ExitCode.YES
