"""Note for the answers that claim only what the nodes allow, on an export that cannot show quotas."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.diagnosis.findings.export_breadth import is_narrow_export
from kschedctl.diagnosis.findings.finding import Finding, Prominence, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, SettledCluster
from kschedctl.diagnosis.findings.wording import export_command
from kschedctl.simulation.stages import Stage

QUOTAS_NOT_CHECKED = register(
    "quotas-not-checked",
    Stage.CREATE,
    Weight.NOTE,
    "An export cannot show quotas, so `explain`, `preempt`, `plan --grow` or `capacity` answers only for the nodes.",
    prominence=Prominence.WITH_RESULT,
)


@runs_on(AppliedObjects)
def quotas_of_single_pods(manifests: AppliedObjects) -> Iterator[Finding]:
    """Say that the pod of a manifest has met no quota. One that is in the cluster has passed its quotas."""
    if manifests.candidates and manifests.release.pods_and_workloads and is_narrow_export(manifests.cluster):
        yield _only_about_nodes()


@runs_on(SettledCluster)
def quotas_of_planned_growth(settled: SettledCluster) -> Iterator[Finding]:
    """Say that the growth in a plan or an overview has met no quota. For a requested change, that is a doubt."""
    if settled.is_requested_change or not is_narrow_export(settled.cluster):
        return
    from kschedctl.whatif.growth.trial import GrowthTrial  # a passing explain loads this module too

    if settled.result.api_state.grown or isinstance(settled.result, GrowthTrial):
        yield _only_about_nodes()


def _only_about_nodes() -> Finding:
    return QUOTAS_NOT_CHECKED.finding(
        "quotas were not in the input, so this is only what the nodes allow",
        next_step="Export them, and add that file with another -c",
        commands=[export_command("resourcequotas")],
    )
