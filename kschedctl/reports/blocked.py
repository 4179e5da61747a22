"""List the blocked workloads of a report, each with one cause and the settings behind it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from operator import attrgetter
from typing import Annotated, Final, Literal

from msgspec import field
from msgspec.structs import force_setattr, replace

from kschedctl.causes.owners import in_workload
from kschedctl.causes.refusals import find_refusal
from kschedctl.objects.report_object import NamedObject, Setting, doc
from kschedctl.reports.cause.settings import with_evidence
from kschedctl.reports.model import API_VERSION, Blocked, BlockedCause, BlockedList, Caveat, Findings, Report, Verdict
from kschedctl.reports.suggest.fixes import FixReport

_PATH_BY_KIND: Final = {
    "ResourceQuota": "/spec/hard",
    "LimitRange": "/spec/limits",
    "PodDisruptionBudget": "/spec",
    "Namespace": "/metadata/labels",
}
"""Where the objects that refuse pods have their rules."""


class DiagnosedReport(Report, frozen=True, kw_only=True):
    """A report whose `blocked_workloads` is derived like its verdict. Each sets `kind` and declares `fixes`."""

    api_version: Annotated[Literal["kschedctl.dev/v1alpha1"], doc("Version of this format.")] = API_VERSION
    kind: str  # declared here to keep its position in the output
    verdict: Verdict = "unknown"
    findings: Findings = []
    blocked_workloads: BlockedList = field(name="blocked", default_factory=list)

    def __post_init__(self) -> None:
        super().__post_init__()
        verdict, findings, fixes = attrgetter("verdict", "findings", "fixes")(self)
        entries = _blocked_workloads(findings, self.causes(), fixes) if verdict == "no" else []
        force_setattr(self, "blocked_workloads", entries)

    def causes(self) -> Mapping[str, BlockedCause]:
        """Return the causes that say more than the findings, by the name that those give the workload."""
        return {}


def _blocked_workloads(
    findings: Sequence[Caveat], causes: Mapping[str, BlockedCause], fixes: Sequence[FixReport]
) -> list[Blocked]:
    """Return an entry for each workload that a blocker names. A fix shows best which setting is at fault."""
    by_name: dict[str, BlockedCause] = {}
    for finding in (each for each in findings if each.blocks):
        for name in (each for each in finding.workloads if each not in by_name):
            by_name[name] = causes.get(name) or cause_of_finding(finding)
    entries = []
    for name, cause in (by_name or causes).items():
        workload = named_workload(name)
        own = filter(None, (in_workload(each, workload) for each in cause.settings))
        entries.append(Blocked(workload=workload, cause=replace(cause, settings=list(own))))
    return with_evidence(entries, findings, fixes)


def named_workload(name: str) -> NamedObject:
    """Convert `[NAMESPACE/]KIND/NAME`."""
    namespace, kind, name = ["", "", *name.split("/", 2)][-3:]
    return NamedObject(kind=kind, namespace=namespace or "default", name=name)


def cause_of_finding(finding: Caveat) -> BlockedCause:
    """Return the cause that a finding states, with the rules of the objects that it names."""
    objects = (each for each in finding.objects if each.kind in _PATH_BY_KIND)
    settings = [*finding.settings, *(Setting(object=each, path=_PATH_BY_KIND[each.kind]) for each in objects)]
    if finding.stage != "create" or (refusal := find_refusal(finding.message)) is None:
        return BlockedCause(code=finding.code, text=finding.message, settings=settings)
    namespace = named_workload(finding.workloads[0]).namespace if finding.workloads else None
    if (culprit := refusal.culprit(finding.message, namespace or "default")) is not None:
        named = NamedObject(kind=culprit.kind, namespace=culprit.namespace or None, name=culprit.name)
        settings.insert(1, Setting(object=named, path=refusal.path))
    elif not refusal.kind:
        settings.insert(0, Setting(path=refusal.path))
    return BlockedCause(code=refusal.code, text=finding.message, settings=settings)
