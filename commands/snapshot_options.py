"""The options of `kschedctl snapshot`."""

from __future__ import annotations

from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer
from msgspec import Struct

from .options import DEFAULT_TIMEOUT, AsGroups, AsUser, Kubeconfig, KubeContext, Timeout


class LiveOptions(Struct, frozen=True):
    """Cluster options."""

    kubeconfig: Kubeconfig = None
    kube_context: KubeContext = None
    as_user: AsUser = None
    as_groups: AsGroups = None
    chunk_size: Annotated[
        int,
        typer.Option(
            "--chunk-size", min=0, metavar="N", help="Number of objects per list request; 0 disables paging."
        ),
    ] = 500
    timeout: Timeout = DEFAULT_TIMEOUT


class Redact(StrEnum):
    """Values of `--redact`."""

    NAMES = "names"


class RedactOptions(Struct, frozen=True):
    """Redaction options."""

    redact: Annotated[
        Redact | None,
        typer.Option("--redact", help="Replace names with pseudonyms without changing scheduling decisions."),
    ] = None
    names_to: Annotated[
        Path | None,
        typer.Option(
            "--names-to",
            metavar="FILE",
            help="With --redact, save the mapping between pseudonyms and real names to this file.",
        ),
    ] = None


class ConversionTarget(StrEnum):
    """Output formats of `snapshot convert`."""

    SNAPSHOT = "snapshot"
    LIST = "list"
    DIRECTORY = "directory"
