"""Connect to the live cluster that the options select."""

from __future__ import annotations

import logging
import os
import sys
from typing import TYPE_CHECKING

from .messages import print_stderr
from .options import ClusterOptions, LiveOptions

if TYPE_CHECKING:
    from kschedctl.live import Connection


def connect_to_cluster(options: ClusterOptions | LiveOptions, *, quiet: bool = False) -> Connection:
    """Connect, and print the context and server to stderr unless `quiet` is set.

    Raises:
        ClusterError: The kubeconfig or its credentials are unusable.
    """
    from kschedctl.live import connect

    logging.getLogger().addHandler(logging.NullHandler())  # keep library logs off stderr
    connection = connect(
        None if options.kubeconfig is None else str(options.kubeconfig),
        options.kube_context,
        as_user=options.as_user,
        as_groups=tuple(options.as_groups or ()),
        timeout=options.timeout,
        interactive=sys.stdin.isatty() and sys.stderr.isatty(),
        terminal=sys.stderr.isatty(),
        environment=os.environ,
    )
    if not quiet:
        # On a terminal, the report follows with the server's address.
        is_brief = connection.context and sys.stdout.isatty()
        print_stderr(f"reading context {connection.context}" if is_brief else f"reading {connection}")
    return connection
