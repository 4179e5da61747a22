"""Earlier signatures of functions, on top of the current ones."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, BinaryIO, Final, Protocol

import kschedctl
from kschedctl import Change, Cluster
from kschedctl._compat.caveats import with_caveats_of_run
from kschedctl.findings.required_kinds import Effects
from kschedctl.findings.subjects import adds_nodes
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.explain.api import explain_request
from kschedctl.operations.preempt.api import evaluate_preemption
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.capacity.model import Capacity
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.gate.model import Gate
from kschedctl.reports.preempt.model import Preemption
from kschedctl.reports.simulate.model import Simulation
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.github import github_pieces
from kschedctl.writers.junit import junit_pieces
from kschedctl.writers.sarif import sarif_pieces

EARLIER: Final = "earlier start"


def simulate(
    cluster: Cluster,
    manifests: Sequence[str] = (),
    changes: Sequence[Change] = (),
    *,
    told: Sequence[str] | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
    **fields: Any,
) -> Simulation:
    """Call `kschedctl.simulate` with the fields of a `SimulationQuestion` as arguments."""
    question = kschedctl.SimulationQuestion(manifests=manifests, changes=changes, change_texts=told, **fields)
    return kschedctl.simulate(cluster, question, stdin=stdin, observer=observer)


def drain(
    cluster: Cluster,
    nodes: Sequence[str],
    changes: Sequence[Change] = (),
    *,
    told: Sequence[str] | None = None,
    observer: Observer = SILENT,
    **fields: Any,
) -> Drain:
    """Call `kschedctl.drain` with the fields of a `DrainQuestion` as arguments."""
    question = kschedctl.DrainQuestion(nodes=nodes, changes=changes, change_texts=told, **fields)
    return kschedctl.drain(cluster, question, observer=observer)


def capacity(
    cluster: Cluster,
    manifests: Sequence[str] = (),
    references: Sequence[str] = (),
    changes: Sequence[Change] = (),
    *,
    told: Sequence[str] | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
    **fields: Any,
) -> Capacity:
    """Call `kschedctl.capacity` with the fields of a `CapacityQuestion` as arguments."""
    question = kschedctl.CapacityQuestion(
        manifests=manifests, references=references, changes=changes, change_texts=told, **fields
    )
    return kschedctl.capacity(cluster, question, stdin=stdin, observer=observer)


def gate(
    files: Sequence[str],
    load: Callable[[tuple[str, ...]], Cluster],
    scheduler: SchedulerConfiguration | None = None,
    options: SchedulingOptions | None = None,
    *,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> Gate:
    """Call `kschedctl.gate`. `scheduler` only labeled the report, which now takes it from the loaded cluster."""
    return kschedctl.gate(files, load, options or SchedulingOptions(), stdin=stdin, observer=observer)


def github_text(reports: Sequence[Gate], look: DisplayOptions) -> str:
    """Return GitHub workflow commands as one string."""
    return "".join(github_pieces(reports, look))


def junit_text(reports: Sequence[Gate], look: DisplayOptions) -> str:
    """Return JUnit XML as one string."""
    return "".join(junit_pieces(reports, look))


def sarif_text(reports: Sequence[Gate], look: DisplayOptions) -> str:
    """Return SARIF as one string."""
    return "".join(sarif_pieces(reports, look))


def explain_asked(asked: PodEvaluationRequest) -> Explanation:
    """Call `explain_request`, whose parameter has another name."""
    return explain_request(asked)


def preempt_asked(asked: PodEvaluationRequest) -> Preemption:
    """Call `evaluate_preemption`, whose parameter has another name."""
    return evaluate_preemption(asked)


class Left(Protocol):
    """Pods that are pending for the same reason."""

    pods: list[str]
    message: str


def other_scheduler(message: str) -> str:
    """Return the schedulerName from a "no profile" message, or an empty string for any other message."""
    before, _, name = message.partition("no profile handles schedulerName ")
    return "" if before else name


def amount_of(resource: str, text: str) -> str:
    """Join a formatted amount and its resource. Superseded by `amount_phrase`."""
    if text == "1" and resource.startswith("attachments "):
        return f"1 attachment {resource.partition(' ')[2]}"
    return f"{text} of {resource}" if text.endswith(("byte", "bytes")) else f"{text} {resource}"


def told(message: str) -> str:
    """Return the text to print for a pending pod's message."""
    other = other_scheduler(message)
    return f"Not simulated: handled by another scheduler ({other})" if other else message


def left_to_others(groups: Sequence[Left]) -> list[str]:
    """Return the pods that other schedulers handle."""
    return [pod for group in groups if other_scheduler(group.message) for pod in group.pods]


def head_after(
    cluster: Cluster, head: ReportHeader, found: SimulationResult, changes: Sequence[Change] = ()
) -> ReportHeader:
    """Add the caveats of a finished simulation to a report's header."""
    effects = Effects(preempts=bool(found.evictions), new_nodes=adds_nodes(changes))
    return with_caveats_of_run(head, cluster, found, effects)
