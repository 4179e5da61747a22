"""Check for Jobs that fail when their pods are evicted."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    Disruptions,
    SettledCluster,
    SinglePod,
)
from kschedctl.objects.apps import Job
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.workloads import workload_key
from kschedctl.workloads.job import fails_after_evictions

JOB_FAILS = register(
    "job-fails",
    Stage.CREATE,
    Weight.BLOCKER,
    "A Job would fail instead of replacing its evicted pods. An unknown for the victims of a single pod.",
    "{} would fail",
    "Wait until the Job has finished, or give it a podFailurePolicy that ignores the DisruptionTarget condition",
)

_JobCounts = Counter[tuple[str, str]]
"""A number of pods by Job name and namespace."""


@runs_on(SettledCluster)
def evicted_jobs(settled: SettledCluster) -> Iterator[Finding]:
    """Check the pods that the simulation evicted."""
    result = settled.result
    return _failed_jobs(
        result.session.cluster, _job_counts(task.pod for task in result.tasks if task.running_on)
    )


@runs_on(SinglePod)
def preempted_jobs(single: SinglePod) -> Iterator[Finding]:
    """Check a pod's victims. The pod itself gets its node whatever becomes of them."""
    counts = _job_counts(record.pod for record in single.victims or () if not record.pod.is_terminating)
    return _failed_jobs(single.cluster.session.cluster, counts, Weight.UNKNOWN)


@runs_on(Disruptions)
def disrupted_jobs(disruptions: Disruptions) -> Iterator[Finding]:
    """Check the pods that each Job loses in the simulation and then in its worst failure or drain."""
    result, survival = disruptions.result, disruptions.survival
    state = result.session.cluster
    by_node: dict[str, list[AdmittedPod]] = {}
    by_zone: dict[str, list[AdmittedPod]] = {}
    for record in disruptions.displaced:
        by_node.setdefault(state.nodes.names[int(state.pods.node[record.id])], []).append(record.pod)
    for node in result.api_state.nodes if survival.zones else ():
        if zone := node.metadata.first_label(ZONE_KEYS):
            by_zone.setdefault(zone, []).extend(by_node.get(node.name, ()))
    worst = _worst_losses(by_node.values(), survival.nodes) | _worst_losses(by_zone.values(), survival.zones)
    from kschedctl.whatif.changes.targets import find_nodes_to_drain

    for drain in disruptions.drains:
        domains = [by_node.get(node.name, ()) for node in find_nodes_to_drain(result.api_state, drain.nodes)]
        worst |= _worst_losses(domains, len(domains) if drain.together else 1)
    if worst:
        yield from _failed_jobs(
            state, worst + _job_counts(task.pod for task in result.tasks if task.running_on)
        )


def _job_counts(pods: Iterable[Pod | AdmittedPod]) -> _JobCounts:
    return Counter(
        (owner.name, pod.namespace)
        for pod in pods
        if (owner := pod.metadata.controller) and owner.kind == "Job"
    )


def _worst_losses(domains: Iterable[Iterable[AdmittedPod]], at_once: int) -> _JobCounts:
    """Return the most pods that each Job loses with any `at_once` nodes or zones, given the pods in each."""
    counts: dict[tuple[str, str], list[int]] = {}
    for pods in domains:
        for job, count in _job_counts(pods).items():
            counts.setdefault(job, []).append(count)
    return Counter({job: sum(sorted(sizes, reverse=True)[:at_once]) for job, sizes in counts.items()})


def _failed_jobs(state: ClusterState, evicted: _JobCounts, weight: Weight | None = None) -> Iterator[Finding]:
    jobs = ((state.objects.find(Job, *key), count) for key, count in evicted.items())
    if keys := sorted(workload_key(job) for job, count in jobs if job and fails_after_evictions(job, count)):
        yield JOB_FAILS.finding(
            f"{format_names(list(map(str, keys)))} would fail instead of "
            "replacing evicted pods, because of the backoff "
            "limit or podFailurePolicy",
            keys,
            weight=weight,
            blocks=keys,
        )
