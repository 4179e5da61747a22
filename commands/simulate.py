"""The `kschedctl simulate` command."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.simulation.modes import EffectsModel, QueueMode
from kschedctl.writers.catalogue import CATALOGUE

from .change_options import ChangeOptions
from .durations import parse_seconds
from .option_groups import grouped
from .options import (
    CandidateOptions,
    ClusterOptions,
    Effects,
    IgnorePending,
    LetPreempt,
    ReportOptions,
    SchedulerOptions,
    Timeline,
    TimingOptions,
    formats,
)
from .ordered import OrderedVerb, option_order
from .verb import HELP

if TYPE_CHECKING:
    from kschedctl.questions.simulate import SimulationQuestion
    from kschedctl.reports.simulate.model import Simulation
    from kschedctl.whatif.scenarios.scenario import Scenario

WRITERS = CATALOGUE["Simulation"].writers

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)


_QUEUES: Final = {"Error": "backoff", "Gated": "gated"}
"""The scheduling queue that holds a pod, by the outcome of its last attempt."""

EXAMPLES = """
kschedctl simulate -c prod.json.gz -f release/
kschedctl simulate -c prod.json.gz --drain n4 --scale deploy/web=9
helm template shop/ | kschedctl simulate -c prod.json.gz -f - -o json
"""


class ReplayOptions(Struct, frozen=True):
    """Replay options."""

    queue: Annotated[
        QueueMode,
        typer.Option(
            "--queue",
            help="Queue all pods at once, or replay their arrival times and report how long they wait.",
        ),
    ] = QueueMode.AT_ONCE
    arrivals: Annotated[
        str | None,
        typer.Option(
            "--arrivals",
            metavar="FILE",
            help="Arrivals manifest or CSV file to replay.",
            show_default=False,
        ),
    ] = None
    until: Annotated[
        float | None,
        typer.Option(
            "--until",
            parser=parse_seconds,
            metavar="DURATION",
            help="Stop the replay after this much simulated time, such as 90s or 2h.",
            show_default=False,
        ),
    ] = None

    def __post_init__(self) -> None:
        """Reject `--until` without a replay."""
        if self.until is not None and self.queue is QueueMode.AT_ONCE and self.arrivals is None:
            raise UsageError("--until requires --queue replay or --arrivals")


class AttemptOptions(Struct, frozen=True):
    """Simulation options."""

    single_pass: Annotated[
        bool, typer.Option("--single-pass", help="Try each pod once, without requeuing it.")
    ] = False
    preemption: LetPreempt = True
    ignore_pending: IgnorePending = False
    effects: Effects = EffectsModel.IN_FLIGHT
    timeline: Timeline = False
    detail: Annotated[
        bool,
        typer.Option("--detail", help="Include each pod's filter results and scores in JSON or YAML output."),
    ] = False


@app.command(cls=OrderedVerb, context_settings=HELP, epilog=EXAMPLES)
@grouped
def simulate(
    context: typer.Context,
    attempts: AttemptOptions,
    replay: ReplayOptions,
    candidates: CandidateOptions,
    changes: ChangeOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    report: Annotated[ReportOptions, formats(WRITERS)],
    timing: TimingOptions,
    manifests: Annotated[
        list[str] | None,
        typer.Argument(metavar="[FILE]...", help="Manifests to apply first.", show_default=False),
    ] = None,
    scenario: Annotated[
        str | None,
        typer.Option(
            "--scenario",
            metavar="FILE",
            help="Take the cluster, manifests and changes from a scenario file. Use gate to check its "
            "expectations.",
            show_default=False,
        ),
    ] = None,
) -> int:
    """Apply manifests and changes, then schedule all pending pods.

    Manifests are applied first, then the changes in command-line order. A manifest replaces an existing
    workload of the same name. The real cluster is never modified.

    Exit codes: 0 all pods are scheduled, 1 a workload is blocked, 2 error or no verdict.
    """
    from kschedctl.questions.scheduler import versions_in
    from kschedctl.questions.simulate import simulate as ask
    from kschedctl.questions.versions import simulate_in_versions

    from .inputs import load_clusters
    from .output import emit_pieces, exit_code, look_of, writer_for
    from .progress import progressing
    from .timings import measuring
    from .versions import tell_of_versions

    write = writer_for(WRITERS, report.output)
    texts = changes.texts(option_order(context))
    paths = candidates.paths(manifests)
    written = _scenario(scenario)
    if written is not None:
        from kschedctl.questions.gate import allowed_by

        report = replace(report, allow_caveat=[*(report.allow_caveat or ()), *allowed_by(written)])
    versions = versions_in(scheduler.kubernetes_version)
    with measuring(timing) as timings, progressing(report) as observer:
        loaded = load_clusters(
            _cluster(cluster, written),
            scheduler,
            observer,
            versions or [scheduler.kubernetes_version],
            beside=[scenario, replay.arrivals, *paths],
            namespace=candidates.namespace,
            timings=timings,
            allowed=report.allowed,
        )
        question = _question(paths, candidates.namespace, changes, texts, attempts, replay)
        if written is not None:
            from kschedctl.questions.gate import question_of

            question = question.over(question_of(written))
        if versions is not None:
            stdin = sys.stdin.buffer.read() if "-" in (*paths, replay.arrivals) else b""
            both = simulate_in_versions((loaded[0], loaded[1]), question, stdin, observer)
            return tell_of_versions([both], report)
        answer = ask(loaded[0], question, stdin=sys.stdin.buffer, observer=observer)
        if timings is not None:
            timings.pending = queues(answer)
    emit_pieces(write([answer], look_of(report)), report)
    return exit_code(answer, report)


def queues(answer: Simulation) -> dict[str, int]:
    """Count the pods left in each scheduling queue."""
    left = dict.fromkeys(("active", "backoff", "gated", "unschedulable"), 0)
    for group in answer.pending:
        left[_QUEUES.get(group.outcome, "unschedulable")] += group.count
    return left


def _scenario(path: str | None) -> Scenario | None:
    """Load a file that must contain exactly one scenario."""
    if path is None:
        return None
    from kschedctl.whatif.scenarios.scenario import load_scenarios

    found = load_scenarios([path], sys.stdin.buffer)
    if len(found) > 1:
        raise UsageError(
            f"{path} contains {len(found)} scenarios, expected one",
            hint="Use kschedctl gate to run all of them.",
        )
    return found[0]


def _question(
    paths: list[str],
    namespace: str | None,
    changes: ChangeOptions,
    texts: list[tuple[str, str]],
    attempts: AttemptOptions,
    replay: ReplayOptions,
) -> SimulationQuestion:
    """Build the request from the options."""
    from kschedctl.questions.simulate import SimulationQuestion

    return SimulationQuestion(
        **changes.simulation(texts, paths, namespace),
        single_pass=attempts.single_pass,
        effects=attempts.effects,
        timeline=attempts.timeline,
        replay=replay.queue is QueueMode.REPLAY,
        arrivals=replay.arrivals,
        until=replay.until,
        preemption=attempts.preemption,
        detail=attempts.detail,
        ignore_pending=attempts.ignore_pending,
    )


def _cluster(options: ClusterOptions, written: Scenario | None) -> ClusterOptions:
    """Prefer the scenario's cluster, if it names one."""
    if written is None or not written.cluster:
        return options
    return ClusterOptions([Path(path) for path in written.cluster])
