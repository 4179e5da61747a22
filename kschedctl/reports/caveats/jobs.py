"""The caveat for Jobs that fail when their pods are evicted."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.state import ClusterState
from kschedctl.objects.apps import Job
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod
from kschedctl.reports.model import Caveat
from kschedctl.workloads import key_of
from kschedctl.workloads.job import fails_after_evictions

JobCounts = Counter[tuple[str, str]]
"""A number of pods by Job name and namespace."""


def job_pod_counts(pods: Iterable[Pod | AdmittedPod]) -> JobCounts:
    """Count the pods of each Job."""
    return Counter(
        (owner.name, pod.namespace)
        for pod in pods
        if (owner := pod.metadata.controller) and owner.kind == "Job"
    )


def worst_job_losses(domains: Iterable[Iterable[AdmittedPod]], at_once: int) -> JobCounts:
    """Return the most pods that each Job loses with any `at_once` nodes or zones, given the pods in each."""
    counts: dict[tuple[str, str], list[int]] = {}
    for pods in domains:
        for job, count in job_pod_counts(pods).items():
            counts.setdefault(job, []).append(count)
    return Counter({job: sum(sorted(sizes, reverse=True)[:at_once]) for job, sizes in counts.items()})


def failed_job_caveats(cluster: ClusterState, evicted: JobCounts) -> Iterator[Caveat]:
    """Name the Jobs that would fail after these evictions."""
    jobs = ((cluster.objects.find(Job, *key), count) for key, count in evicted.items())
    if names := sorted(str(key_of(job)) for job, count in jobs if job and fails_after_evictions(job, count)):
        text = (
            f"{names_text(names)} would fail instead of replacing evicted pods, because of the backoff limit or "
            "podFailurePolicy; wait until the pods have finished"
        )
        yield Caveat(code="job-fails", message=text, may_change_answer=True)
