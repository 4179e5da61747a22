"""Checks for files of changes that resize a container which has changed, or which they do not name."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.control_plane.workloads.right_sizing import ResizeRemark
from kschedctl.diagnosis.findings.finding import Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, SettledCluster
from kschedctl.diagnosis.findings.wording import title_of
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.simulation.stages import Stage

RESIZE_OUTDATED = register(
    "resize-outdated",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A saved resize is left out, because its container is gone or has other amounts than when it was saved.",
    "a saved resize of {} is outdated",
    "Save the file again with a current snapshot, or remove that container from it",
)
RESIZE_UNNAMED = register(
    "resize-unnamed",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A `json-patch` resizes one of several containers by its position alone. A note without `--edit`.",
    "a resize of {} does not name its container",
    "Add container: NAME to the operations of that patch",
)


@runs_on(AppliedObjects)
def resizes_of_manifests(applied: AppliedObjects) -> Iterator[Finding]:
    """Report on the patches that were made in the manifests."""
    return _findings(applied.release.resize_remarks)


@runs_on(SettledCluster)
def resizes_of_live_objects(settled: SettledCluster) -> Iterator[Finding]:
    """Report on the patches that were made in the cluster."""
    return _findings(settled.result.api_state.resize_remarks)


def unnamed_resize(remark: ResizeRemark, weight: Weight) -> Finding:
    """Name the container that a position stands for."""
    return RESIZE_UNNAMED.finding(
        f"the patch resizes container {remark.container} of {title_of(remark.workload)} by its position alone",
        [remark.workload],
        next_step=f"If that is the right one, add container: {remark.container} next to each path of the patch",
        place=remark.place,
        weight=weight,
    )


def _findings(remarks: Iterable[ResizeRemark]) -> Iterator[Finding]:
    for remark in dict.fromkeys(remarks):
        if remark.difference:
            yield RESIZE_OUTDATED.finding(
                f"the saved resize of container {remark.container} of {title_of(remark.workload)} is left out",
                [remark.workload],
                evidence=[as_sentence(remark.difference)],
                place=remark.place,
            )
        else:
            yield unnamed_resize(remark, Weight.NOTE)
