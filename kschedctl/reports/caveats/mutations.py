"""Caveats for mutated pods, and for pods of schedulers whose configuration is not known."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.defaults import DEFAULT_SCHEDULER
from kschedctl.cluster.mutation.vertical_autoscaler import pending_increases
from kschedctl.cluster.pods import PodRecord
from kschedctl.framework.configuration import load_configuration
from kschedctl.objects.autoscaling import VerticalPodAutoscaler
from kschedctl.objects.phrases import names_text
from kschedctl.objects.platforms import FARGATE_SCHEDULER, PLATFORM_OF_SCHEDULER
from kschedctl.reports.model import Caveat
from kschedctl.scheduling.cycle import Scheduler
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.session import Session

_MAX_LINES: Final = 8


def mutation_caveats(pods: Sequence[PodRecord]) -> Iterator[Caveat]:
    """Yield one line per distinct mutation, with the workloads that received it."""
    applied: dict[str, list[str]] = {}
    unknown: dict[str, list[str]] = {}
    for note in dict.fromkeys(note for record in pods for note in record.pod.mutations):
        (unknown if note.is_unknown else applied).setdefault(note.text, []).append(note.workload)
    for message in _lines(unknown, "may also differ from their templates"):
        yield Caveat(code="mutation-unknown", message=message, may_change_answer=True)
    for message in _lines(applied, "were also mutated"):
        yield Caveat(code="pods-mutated", message=message, may_change_answer=False)


def _lines(workloads: dict[str, list[str]], summary: str) -> Iterator[str]:
    entries = list(workloads.items())
    for text, names in entries[:_MAX_LINES]:
        yield f"{names_text(names)}: {text}"
    if rest := list(dict.fromkeys(name for _, names in entries[_MAX_LINES:] for name in names)):
        yield f"pods of {names_text(rest)} {summary}; explain a workload for details"


def vpa_update_caveats(session: Session) -> list[Caveat]:
    """Return a caveat if the VPA updater may evict or resize running pods to raise their requests."""
    cluster, mutator = session.cluster, session.mutator
    if mutator is None or not cluster.objects.all(VerticalPodAutoscaler):
        return []
    running = (
        r for r in session.loaded_pods if cluster.pods.node[r.id] >= 0 and not cluster.pods.terminating[r.id]
    )
    is_due: dict[str, bool] = {}
    for pod in {record.pod_class.index: record.pod.source for record in running}.values():
        if pod is not None and (vpa := mutator.vpa_of(pod, cluster.objects)) is not None:
            for due in pending_increases(
                pod, vpa, session.admission.context.limit_ranges.get(pod.namespace, ())
            ):
                is_due[vpa.full_name] = due or is_due.get(vpa.full_name, False)
    if not is_due:
        return []
    names = names_text(sorted(is_due, key=lambda name: (not is_due[name], name)))
    text = (
        f"VerticalPodAutoscaler {names} may raise the requests of running pods; the increase is not counted"
    )
    return [Caveat(code="vpa-update-pending", message=text, may_change_answer=any(is_due.values()))]


def scheduler_name_caveats(pods: Sequence[PodRecord], session: Session) -> Iterator[Caveat]:
    """Yield a caveat for each scheduler name whose profile is approximated or missing."""
    for name, record in {record.pod.spec.scheduler_name: record for record in reversed(pods)}.items():
        if name == FARGATE_SCHEDULER and record.pod.node_name:
            text = "each Fargate pod gets its own node; Fargate profiles and AWS quotas are not checked"
            yield Caveat(code="platform-scheduler", message=text, may_change_answer=False)
        elif name in session.scheduler_names:
            if name in PLATFORM_OF_SCHEDULER:
                text = f"scores are approximate: the configuration of {name} is not published"
                yield Caveat(code="platform-scheduler", message=text, may_change_answer=False)
        elif not record.pod.node_name:
            text = (
                f"no profile for schedulerName {name}, so its decision is unknown (see --scheduler-config). "
                f"For comparison only: if it used default-scheduler, {record.full_name} "
                f"{_default_verdict(record, session)}"
            )
            # Such a pod never counts as scheduled, so it cannot cause a false pass.
            yield Caveat(code="unknown-scheduler", message=text, may_change_answer=False)


def _default_verdict(record: PodRecord, session: Session) -> str:
    cluster, known = session.cluster, session.scheduler.configuration
    defaults = load_configuration(None, known.version, known.gates, known.registry)
    mark = cluster.mark()
    try:
        cluster.drop_nomination(record.id)
        copy = cluster.add_pod(
            replace(record.pod, spec=replace(record.pod.spec, scheduler_name=DEFAULT_SCHEDULER))
        )
        decision = Scheduler(defaults, SchedulingOptions(preemption=False)).decide(copy, cluster)
        if decision.feasible is None or not len(decision.feasible):
            return f"would be unschedulable ({(decision.event or decision.message).rstrip('. ')})"
        return f"would fit on {names_text([cluster.nodes.names[row] for row in decision.feasible.tolist()])}"
    finally:
        cluster.undo_to(mark)
