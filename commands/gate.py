"""The `kschedctl gate` command."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from kschedctl.errors import UsageError
from kschedctl.parallel import Workers
from kschedctl.writers.catalogue import CATALOGUE
from kschedctl.writers.formats import Format, Look

from .option_groups import grouped
from .options import (
    FOLDER_VARIABLE,
    CandidateOptions,
    ClusterOptions,
    Filename,
    IgnorePending,
    Kustomize,
    Recursive,
    ReportOptions,
    SchedulerOptions,
    formats,
)
from .verb import HELP, Verb

if TYPE_CHECKING:
    from kschedctl.questions.cluster import Cluster

WRITERS = CATALOGUE["Gate"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)


EXAMPLES = """
kschedctl gate scenario.yaml -f release/ -c prod.json.gz
kschedctl gate scenarios/*.yaml -f release/ --output-file junit=gate.xml
helm template shop | kschedctl gate scenario.yaml -f -
"""


@app.command(cls=Verb, context_settings=HELP, epilog=EXAMPLES)
@grouped
def gate(
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    report: Annotated[ReportOptions, formats(WRITERS)],
    files: Annotated[list[str], typer.Argument(metavar="FILE...", help="Scenario files, or - for stdin.")],
    filename: Filename = None,
    kustomize: Kustomize = None,
    recursive: Recursive = False,
    output_file: Annotated[
        list[str] | None,
        typer.Option(
            "--output-file",
            metavar="FORMAT=PATH",
            help="Also write the report to a file in this format; repeatable.",
            show_default=False,
        ),
    ] = None,
    jobs: Annotated[
        int,
        typer.Option(
            "--jobs",
            "-j",
            metavar="N",
            min=1,
            max=4096,
            help="Number of processes for simulating node and zone failures.",
        ),
    ] = 1,
    ignore_pending: IgnorePending = False,
) -> int:
    """Check the expectations in scenario files, typically in CI.

    --cluster applies to scenarios that name no cluster. -f and -k apply to scenarios that name no manifests.

    Exit codes: 0 all expectations are met, 1 an expectation fails or the release is blocked, 2 a scenario could not
    run or has no verdict.
    """
    from kschedctl.questions.gate import gate as run_gate

    from .inputs import check_stdin, load_cluster, scheduling_options
    from .output import emit_pieces, exit_code, look_of, writer_for
    from .progress import progressing

    write = writer_for(WRITERS, report.output)
    outputs = [(writer_for(WRITERS, wanted), path) for wanted, path in map(_output, output_file or [])]
    manifests = CandidateOptions(filename, kustomize, recursive).paths()
    check_stdin(cluster, scheduler, [*files, *manifests])
    with progressing(report) as observer:

        def load(paths: tuple[str, ...]) -> Cluster:
            given = ClusterOptions([Path(path) for path in paths]) if paths else cluster
            return load_cluster(given, scheduler, observer, allowed=report.allowed)

        answer = run_gate(
            files,
            load,
            scheduling_options(scheduler),
            manifests=manifests,
            ignore_pending=ignore_pending,
            stdin=sys.stdin.buffer,
            observer=observer,
            workers=Workers(jobs, folder=os.environ.get(FOLDER_VARIABLE, "")),
        )
    for to_file, path in outputs:
        _write(path, to_file([answer], Look(width=120, allowed_caveats=look_of(report).allowed_caveats)))
    emit_pieces(write([answer], look_of(report)), report)
    return exit_code(answer, report)


def _output(text: str) -> tuple[Format, Path]:
    name, equals, path = text.partition("=")
    if not equals or not path or name not in list(Format):
        raise UsageError(
            f"--output-file expects FORMAT=PATH, got {text!r}",
            hint="Use any -o format, such as junit=report.xml.",
        )
    return Format(name), Path(path)


def _write(path: Path, pieces: Iterable[str]) -> None:
    from kschedctl.sources.atomic import replacing

    with replacing(str(path)) as file:
        file.write("".join(pieces).encode())
