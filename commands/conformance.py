"""The `kschedctl conformance` command."""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from kschedctl.errors import UsageError
from kschedctl.safe_text import safe_json
from kschedctl.writers.report_kinds import REPORT_KINDS

from .base_command import HELP_SETTINGS, KubectlStyleCommand
from .errors import ExitCode
from .messages import print_stderr
from .option_groups import expand_option_groups
from .options import OutputOptions, output_formats

if TYPE_CHECKING:
    from kschedctl.conformance.golden_files import GoldenFile

WRITERS = REPORT_KINDS["ConformanceReport"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)


EXAMPLES = """
kschedctl conformance
kschedctl conformance golden/ --min 99.9 --show 10
kschedctl conformance cases.jsonl.gz --emit > results.jsonl
"""


@app.command(cls=KubectlStyleCommand, context_settings=HELP_SETTINGS, epilog=EXAMPLES)
@expand_option_groups
def conformance(
    report: Annotated[OutputOptions, output_formats(WRITERS)],
    files: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[FILE]...",
            help="Recorded cases: files (plain or gzip), directories, or - for stdin.",
            show_default="the bundled cases",
        ),
    ] = None,
    emit: Annotated[bool, typer.Option("--emit", help="Print one JSON result per case instead of comparing.")] = False,
    minimum: Annotated[
        float,
        typer.Option("--min", metavar="PCT", min=0, max=100, help="Minimum agreement, in percent, for exit code 0."),
    ] = 100.0,
    show: Annotated[
        int, typer.Option("--show", metavar="N", min=0, help="Number of differences to show in full.")
    ] = 3,
) -> int:
    """Check kschedctl against recorded kube-scheduler decisions.

    A decision agrees if its outcome, filter results, scores, ties, event text and preemption all match.
    Recorded Karpenter provisioning passes and Kueue admissions are checked too.

    Exit codes: 0 at least --min percent agree, 1 fewer agree, 2 error.
    """
    from kschedctl.conformance.agreement import Agreement
    from kschedctl.conformance.case_result import replay_cases
    from kschedctl.conformance.golden_files import (
        BUNDLED_GOLDEN_DIR,
        BUNDLED_KARPENTER_CASES,
        BUNDLED_KUEUE_CASES,
        golden_files,
    )

    from .output import print_report

    bundled_paths = [str(BUNDLED_GOLDEN_DIR), str(BUNDLED_KARPENTER_CASES), str(BUNDLED_KUEUE_CASES)]
    case_files = golden_files(files or bundled_paths)
    if emit:
        _emit_results(case_files)
        return ExitCode.YES
    agreement = Agreement()
    for file in case_files:
        for case_result in replay_cases(file, sys.stdin.buffer):
            agreement.add(file.category, case_result)
    if not agreement.total.pods:
        raise UsageError(
            "the files contain no case with golden results", hint="Use --emit to run cases without comparing."
        )
    print_report(WRITERS, agreement.report(show), report)
    return ExitCode.YES if agreement.total.percent >= minimum else ExitCode.NO


def _emit_results(files: Sequence[GoldenFile]) -> None:
    from kschedctl.conformance.case_result import replay_cases

    from .output import emit as write

    for file in files:
        for case_result in replay_cases(file, sys.stdin.buffer):
            write(safe_json(json.dumps(case_result.output, ensure_ascii=False)))
            if case_result.failure is not None:
                print_stderr(f"{case_result.case.name}: {case_result.failure}: {case_result.reason}")
