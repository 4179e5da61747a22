"""Connect to the live cluster that the options select."""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from .messages import print_stderr

if TYPE_CHECKING:
    from kschedctl.live import Connection


class LiveClusterOptions(Protocol):
    """The options that select a live cluster."""

    @property
    def kubeconfig(self) -> Path | None:
        """The kubeconfig."""

    @property
    def kube_context(self) -> str | None:
        """The context name."""

    @property
    def as_user(self) -> str | None:
        """The user to impersonate."""

    @property
    def as_groups(self) -> Sequence[str] | None:
        """Groups to impersonate."""

    @property
    def timeout(self) -> float:
        """The time limit for reading the cluster, in seconds."""


def connect_to_cluster(options: LiveClusterOptions, *, quiet: bool = False) -> Connection:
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
        print_stderr(f"reading {connection}")
    return connection
