"""List the blocked workloads of a report, each with one cause and the settings behind it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from operator import attrgetter
from typing import Annotated, Final, Literal

from msgspec import field
from msgspec.structs import force_setattr, replace

from kschedctl.admission.refused_fields import WORKLOAD_FIELDS
from kschedctl.causes.refusals import find_refusal
from kschedctl.causes.suspect import WITNESSES
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.report_object import NamedObject, Setting, doc
from kschedctl.reports.document import CHANGED_LABEL
from kschedctl.reports.model import API_VERSION, Blocked, BlockedCause, BlockedList, Caveat, Findings, Report, Verdict
from kschedctl.reports.suggest.fixes import FixReport
from kschedctl.workloads import WORKLOAD_TYPES
from kschedctl.workloads.pod_template import template_path

_PATH_BY_KIND: Final = {
    "ResourceQuota": "/spec/hard",
    "LimitRange": "/spec/limits",
    "PodDisruptionBudget": "/spec",
    "Namespace": "/metadata/labels",
}
"""Where the objects that refuse pods have their rules."""
_COUNTERPARTS: Final = {
    "/spec/replicas": {
        "Job": "/spec/parallelism",
        "CronJob": "/spec/jobTemplate/spec/parallelism",
        "DaemonSet": "",
        "Pod": "",
    },
    "/spec/strategy": {"DaemonSet": "/spec/updateStrategy", "StatefulSet": "/spec/updateStrategy", "Pod": ""},
}
"""What other kinds have in place of a Deployment's field. Empty if they have nothing like it."""
_MAX_SETTINGS: Final = 12
_MAX_CHANGE_ROWS: Final = 2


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
    findings: Iterable[Caveat], causes: Mapping[str, BlockedCause], fixes: Sequence[FixReport]
) -> list[Blocked]:
    """Return an entry for each workload that a blocker names. A fix shows best which setting is at fault."""
    by_name: dict[str, BlockedCause] = {}
    for finding in (each for each in findings if each.blocks):
        for name in (each for each in finding.workloads if each not in by_name):
            by_name[name] = causes.get(name) or cause_of_finding(finding)
    corrected, entries = _corrected_settings(fixes), []
    for name, cause in (by_name or causes).items():
        workload = named_workload(name)
        own = filter(None, (_in_workload(each, workload) for each in cause.settings))
        settings = [*corrected.get(workload, ()), *own]
        entries.append(Blocked(workload=workload, cause=replace(cause, settings=_most_precise(settings))))
    return entries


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


def _corrected_settings(fixes: Sequence[FixReport]) -> dict[NamedObject, list[Setting]]:
    """Return what has changed about each workload, and then what its first fix corrects."""
    changed, corrected = dict[NamedObject, list[Setting]](), dict[NamedObject, list[Setting]]()
    for fix in fixes:
        for each in fix.corrects:
            if each.setting.before is not None:
                changed.setdefault(each.workload, []).append(each.setting)
        for workload in (each for each in fix.helps if each not in corrected):
            corrected[workload] = [each.setting for each in fix.corrects if each.workload == workload]
    settings = {each: [*changed.get(each, ()), *corrected.get(each, ())] for each in changed | corrected}
    for own in settings.values():  # more replicas only bring out the fault that a fix corrects
        own[:2] = sorted(own[:2], key=lambda each: each.path == "/spec/replicas")
    return settings


def _in_workload(setting: Setting, workload: NamedObject) -> Setting | None:
    """Name a field of the pod by its place in the workload. That of a custom resource is not known here."""
    if setting.object is not None:
        return setting
    if (counterpart := _COUNTERPARTS.get(setting.path, {}).get(workload.kind)) is not None:
        return replace(setting, object=workload, path=counterpart) if counterpart else None
    is_built_in = workload.kind == "Pod" or any(workload.kind == each.__name__ for each in WORKLOAD_TYPES)
    is_of_pod = not setting.path.startswith(WORKLOAD_FIELDS)
    prefix = pointer(*template_path(workload.kind)) if is_built_in and is_of_pod else ""
    return replace(setting, object=workload, path=prefix + setting.path if is_built_in else "")


def _most_precise(settings: Sequence[Setting]) -> list[Setting]:
    """Drop repeats. A field takes the place of an earlier one that contains it."""
    kept: dict[tuple[NamedObject | None, str], Setting] = {}
    settings = settings[: 4 * _MAX_SETTINGS]
    for setting in settings:
        inner = [
            each for each in settings if each.object == setting.object and each.path.startswith(f"{setting.path}/")
        ]
        has_changed = setting.before is not None
        for each in (*inner[:1], *([setting] if has_changed or not inner else [])):
            kept.setdefault((each.object, each.path), each)
    return list(kept.values())[:_MAX_SETTINGS]


def change_rows(blocked: Sequence[Blocked]) -> list[tuple[str, str]]:
    """Say what has changed, once for each field and pair of values."""
    texts: dict[tuple[str, str | None, str | None], str] = {}
    for setting in (each for entry in blocked for each in entry.cause.settings if each.source):
        now = f"is {setting.value}" if setting.value else "is not set"
        before = f"was {setting.before}" if setting.before else "was not set"
        origin = "when the running pods were scheduled" if setting.source == WITNESSES else f"in {setting.source}"
        text = f"{setting.label} {now}, and {before} {origin}"
        texts.setdefault((setting.label.rpartition(".")[2], setting.value, setting.before), text)
    return [(CHANGED_LABEL, text) for text in list(texts.values())[:_MAX_CHANGE_ROWS]]
