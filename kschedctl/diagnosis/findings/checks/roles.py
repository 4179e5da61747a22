"""Check that the roles of a custom resource, which `explain` evaluates one by one, also fit together."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, AppliedWorkloads
from kschedctl.diagnosis.findings.wording import title_of
from kschedctl.objects.reporting.wording import quotation
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.stages import Stage

ROLES_DO_NOT_FIT = register(
    "roles-do-not-fit",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "A pod of a custom resource with several roles fits alone, but not all of its pods fit together.",
    "the pods of {} do not all fit",
    "Simulate all its pods to get the cause and a fix",
    excuse=Excuse.SHARED,
)


@runs_on(AppliedWorkloads)
def roles_together(applied: AppliedWorkloads) -> Iterator[Finding]:
    """Report a resource that gets only some of its pods. If it gets none, the pods' own results say why."""
    if applied.manifests.candidates is None:
        return
    for key in map(user_facing_key, applied.workloads):
        placed, unschedulable = applied.manifests.cached(_pod_outcomes).get(key, (0, []))
        if placed and unschedulable:
            message = f"only {placed} of the {placed + len(unschedulable)} pods of {title_of(key)} fit together"
            names = format_names([pod.name for pod in unschedulable], 2)
            evidence = [
                f"No node is left for {names}.",
                *quotation("kube-scheduler would report", unschedulable[0].filter_message),
            ]
            yield ROLES_DO_NOT_FIT.finding(message, [key], blocks=[key], evidence=evidence, command=["simulate"])


def _pod_outcomes(manifests: AppliedObjects) -> dict[WorkloadKey, tuple[int, list[TrackedPod]]]:
    """Count the scheduled pods, and list the unschedulable ones, of each resource that has several roles."""
    candidates = manifests.candidates.candidates if manifests.candidates else ()
    owned = (
        candidate.workload for candidate in candidates if candidate.workload and candidate.workload.metadata.controller
    )
    keys = [key for key, count in Counter(map(user_facing_key, owned)).items() if count > 1]
    if not keys:
        return {}
    from kschedctl.whatif.simulate import SimulationSpec, simulate

    cluster = manifests.cluster
    spec = SimulationSpec(manifests=manifests.release.objects, release=manifests.release, count_excess_pods=True)
    tasks = simulate(cluster.session, cluster.options, spec).tasks
    placed = Counter(task.workload for task in tasks if task.placed)
    unschedulable = [task for task in tasks if task.outcome is Outcome.UNSCHEDULABLE]
    return {key: (placed[key], [task for task in unschedulable if task.workload == key]) for key in keys}
