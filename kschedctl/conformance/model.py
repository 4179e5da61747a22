"""The report model of the `conformance` command."""

from __future__ import annotations

from typing import Annotated, Any, Literal

from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.model import API_VERSION

_Pods = Annotated[int, doc("All pods.")]
_Agreeing = Annotated[int, doc("Pods that are equal in every field.")]
_Percent = Annotated[float, doc("Share of the pods that agree, in percent.")]
_PreemptionOnly = Annotated[int, doc("Pods that differ only in preemption and its consequences.")]
_Unsupported = Annotated[int, doc("Pods in cases that need a feature that kschedctl does not model.")]
_OtherDifferences = Annotated[int, doc("Pods that differ in more than preemption.")]


class CategoryCounts(ReportObject, frozen=True, kw_only=True):
    """How the pods of one golden file compare with their golden results."""

    category: Annotated[str, doc("The golden file's relative path, without its suffix.")]
    pods: _Pods
    agreeing: _Agreeing
    percent: _Percent
    preemption_only: _PreemptionOnly
    unsupported: _Unsupported
    otherwise: _OtherDifferences


class CaseFailure(ReportObject, frozen=True, kw_only=True):
    """A reason why some cases could not be replayed."""

    kind: Annotated[str, doc("unsupported, refused or crashed.")]
    reason: Annotated[str, doc("The text of the error.")]
    pods: Annotated[int, doc("Number of pods in those cases.")]


class PodDifference(ReportObject, frozen=True, kw_only=True):
    """A pod whose result differs from the golden one."""

    category: Annotated[str, doc("The golden file.")]
    case: Annotated[str, doc("Name of the case.")]
    pod: Annotated[str, doc("namespace/name.")]
    field: Annotated[str, doc("The first field that differs.")]
    plugin: Annotated[str, doc("The plugin whose result differs, or empty if unknown.")]
    want: Annotated[Any, doc("The golden value.")]
    got: Annotated[Any, doc("The value from kschedctl.")]


class ConformanceReport(ReportObject, frozen=True, kw_only=True):
    """The result of the `conformance` command."""

    api_version: Annotated[Literal["kschedctl.dev/v1alpha1"], doc("Version of this report.")] = API_VERSION
    kind: Annotated[Literal["ConformanceReport"], doc("Kind of this report.")] = "ConformanceReport"
    cases: Annotated[int, doc("Cases that were replayed.")]
    pods: _Pods
    agreeing: _Agreeing
    percent: _Percent
    preemption_only: _PreemptionOnly
    unsupported: _Unsupported
    otherwise: _OtherDifferences
    categories: Annotated[list[CategoryCounts], doc("The counts of each file.")]
    fields: Annotated[dict[str, int], doc("Pod counts by first differing field.")]
    plugins: Annotated[dict[str, int], doc("Pod counts by the plugin whose result differs.")]
    failures: Annotated[list[CaseFailure], doc("Why cases have no results.")]
    differences: Annotated[list[PodDifference], doc("The first pods that differ, up to the --show limit.")]
    karpenter_cases: Annotated[int, doc("Cases that record Karpenter rather than kube-scheduler.")] = 0
    kueue_cases: Annotated[int, doc("Cases that record Kueue. Each Workload counts as one pod.")] = 0
