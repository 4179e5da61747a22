"""Checks that the cluster knows the kinds of a release's custom resources."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.control_plane.apiserver.custom_kinds import Absence, UnservedResource, unserved_resources
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedRelease
from kschedctl.diagnosis.findings.wording import listed
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import kind_of
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import join_with_or
from kschedctl.simulation.stages import Stage
from kschedctl.sources.snapshots.snapshot import ServedKinds, recorded_served_kinds

CRD_MISSING = register(
    "crd-missing",
    Stage.APPLY,
    Weight.BLOCKER,
    "The cluster does not serve the kind of a custom resource, and the release does not bring its CRD in time. An "
    "unknown if a part of the release may install it.",
    "the cluster lacks the CRD for {}",
    "Install the CRD before this release",
    excuse=Excuse.SHARED,
)
CRDS_NOT_CHECKED = register(
    "crds-not-checked",
    Stage.APPLY,
    Weight.NOTE,
    "A gate's release has custom resources, and the input does not list the kinds that the cluster serves.",
)


@runs_on(AppliedRelease)
def unserved_kinds(applied: AppliedRelease) -> Iterator[Finding]:
    """Report each kind that the API server would not know. Outside a gate, a NodePool or a queue is a what-if."""
    served = recorded_served_kinds(applied.cluster.headers)
    is_gate = applied.release.is_for_deployment
    if not (served or is_gate):
        return
    resources_by_problem = group_pairs(
        ((resource.api_version, resource.key.kind, resource.absence), resource)
        for resource in unserved_resources(applied.release, applied.cluster.objects, served)
        if is_gate or not kind_of(resource.api_version, resource.key.kind)
    )
    unchecked_kinds = []
    for (_, kind, absence), resources in resources_by_problem.items():
        if absence is Absence.NOT_LISTED:
            unchecked_kinds.append(kind)
        else:
            yield _missing_definition(resources, served)
    if unchecked_kinds:
        reason = "its API discovery failed" if served else "only a snapshot from 0.13.0 or later lists them"
        kinds_text = listed(dict.fromkeys(unchecked_kinds))
        yield CRDS_NOT_CHECKED.finding(f"the cluster's CRDs were not checked for {kinds_text}, because {reason}")


def _missing_definition(resources: Sequence[UnservedResource], served: ServedKinds) -> Finding:
    first = resources[0]
    is_doubt = first.absence in (Absence.CRD_NOT_RENDERED, Absence.CRD_FROM_OTHERS)
    return CRD_MISSING.finding(
        _wording(first, served),
        [resource.key for resource in resources],
        weight=Weight.UNKNOWN if is_doubt else Weight.BLOCKER,
        place=first.document.place,
        can_change="yes",
    )


def _wording(resource: UnservedResource, served: ServedKinds) -> Wording:
    kind = resource.key.kind
    group = resource.api_version.partition("/")[0]
    reason = f"the cluster does not serve the kind {kind} in {resource.api_version}"
    match resource.absence:
        case Absence.CRD_TOO_LATE:
            advice = "Apply the CRD before this release, or move it to an earlier sync wave"
            if resource.document.position.template:
                advice = "Apply the CRD before this release, or move it to the chart's crds/ directory"
            return Wording(reason, ("The release has its CRD, but applies it too late.",), advice)
        case Absence.CRD_ONLY_ON_INSTALL:
            advice = "Apply the output of helm show crds with kubectl, before the upgrade"
            return Wording(reason, ("Its CRD is in the chart's crds/ directory, which an upgrade skips.",), advice)
        case Absence.CRD_NOT_RENDERED:
            advice = "Render the chart with --include-crds. If that adds no CRD, install it before this release"
            return Wording(reason, ("The chart may have its CRD in crds/, which helm template leaves out.",), advice)
        case Absence.CRD_FROM_OTHERS:
            advice = f"Check that another part of the release installs the CRD for {kind} first"
            return Wording(reason, ("The manifests have no CRD for it, but they may install one.",), advice)
    if versions := [name for name, kinds in served.items() if name.startswith(f"{group}/") and kind in (kinds or ())]:
        advice = f"Convert the {kind} to {join_with_or(versions)}, or upgrade its CRD first"
        return Wording(reason, (f"It serves that kind in {listed(versions)}.",), advice)
    advice = f"Install the operator that defines {kind} first, or remove the {kind} from the release"
    return Wording(reason, ("Neither the cluster nor the release has a CRD for it.",), advice)
