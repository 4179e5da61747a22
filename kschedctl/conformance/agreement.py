"""Agreement with the golden decisions, counted in pods."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import zip_longest
from typing import TypedDict

from msgspec import Struct, field

from kschedctl.conformance.case_result import CaseResult, ReplayFailure
from kschedctl.conformance.compare import Difference, compare
from kschedctl.conformance.model import CaseFailure, CategoryCounts, ConformanceReport, PodDifference


class Counts(TypedDict):
    """A tally's counts, under the field names that the report uses."""

    pods: int
    agreeing: int
    percent: float
    preemption_only: int
    unsupported: int
    otherwise: int


class Tally(Struct):
    """Agreement counts for a set of pods.

    Attributes:
        pods: The total.
        agreeing: Pods that match in every field.
        preemption_only: Pods that differ only in preemption and its consequences.
        unsupported: Pods in cases that need something that kschedctl does not model.
    """

    pods: int = 0
    agreeing: int = 0
    preemption_only: int = 0
    unsupported: int = 0

    @property
    def percent(self) -> float:
        """The percentage of pods that match their golden results, or 0 if there are no pods."""
        return 100.0 * self.agreeing / self.pods if self.pods else 0.0

    @property
    def other_differences(self) -> int:
        """The number of pods with differences other than preemption."""
        return self.pods - self.agreeing - self.preemption_only - self.unsupported

    def counts(self) -> Counts:
        """Return the counts for a report."""
        return {
            "pods": self.pods,
            "agreeing": self.agreeing,
            "percent": round(self.percent, 3),
            "preemption_only": self.preemption_only,
            "unsupported": self.unsupported,
            "otherwise": self.other_differences,
        }


class Agreement(Struct):
    """Accumulates comparison results.

    Attributes:
        total: The tally for all pods.
        categories: One tally per file, in input order.
        fields: Pod counts by first differing field.
        plugins: Pod counts by responsible plugin.
        failures: Pod counts by replay failure.
        differences: The pods that differ, in order.
        cases: The number of cases replayed.
        karpenter_cases: How many of them record Karpenter rather than kube-scheduler.
        kueue_cases: Likewise for Kueue.
    """

    total: Tally = field(default_factory=Tally)
    categories: dict[str, Tally] = field(default_factory=dict)
    fields: Counter[str] = field(default_factory=Counter)
    plugins: Counter[str] = field(default_factory=Counter)
    failures: Counter[tuple[ReplayFailure, str]] = field(default_factory=Counter)
    differences: list[PodDifference] = field(default_factory=list)
    cases: int = 0
    karpenter_cases: int = 0
    kueue_cases: int = 0

    def add(self, category: str, case_result: CaseResult) -> None:
        """Count one case. Cases without golden results are skipped."""
        case = case_result.case
        if case.expected is None:
            return
        self.cases += 1
        self.karpenter_cases += case.karpenter is not None
        self.kueue_cases += case.kueue is not None
        tallies = (self.total, self.categories.setdefault(category, Tally()))
        other_values = case_result.other_values
        unexpected_keys = other_values.keys() - case.other_expectations if case_result.failure is None else set()
        pod_count = len(case.expected) + len(case.other_expectations) + len(unexpected_keys)
        for tally in tallies:
            tally.pods += pod_count
        if case_result.failure is not None:
            self._add_failure(case_result, pod_count, tallies)
            return
        for expected, actual in zip_longest(case.expected, case_result.results[: len(case.expected)]):
            difference = compare(expected, actual)
            if difference is None:
                for tally in tallies:
                    tally.agreeing += 1
                continue
            self._add_difference(category, case.name, expected["pod"], difference)
            for tally in tallies:
                tally.preemption_only += difference.preemption_only
        for key in [*case.other_expectations, *sorted(unexpected_keys)]:
            expected = case.other_expectations.get(key)
            actual = other_values.get(key)
            if key not in unexpected_keys and expected == actual:
                for tally in tallies:
                    tally.agreeing += 1
                continue
            kind, name = key
            if (case.karpenter or case.kueue) and expected and actual:
                kind = next(fact for fact in expected if expected[fact] != actual[fact])
                expected = expected[kind]
                actual = actual[kind]
            self._add_difference(category, case.name, name, Difference(kind, expected, actual))

    def _add_failure(self, case_result: CaseResult, pod_count: int, tallies: Sequence[Tally]) -> None:
        assert case_result.failure is not None
        self.failures[case_result.failure, case_result.reason] += pod_count
        if case_result.failure is ReplayFailure.UNSUPPORTED:
            for tally in tallies:
                tally.unsupported += pod_count
        else:
            self.fields[str(case_result.failure)] += pod_count

    def _add_difference(self, category: str, case: str, pod: str, difference: Difference) -> None:
        self.fields[difference.field] += 1
        if difference.plugin:
            self.plugins[difference.plugin] += 1
        self.differences.append(
            PodDifference(
                category=category,
                case=case,
                pod=pod,
                field=difference.field,
                plugin=difference.plugin,
                want=difference.want,
                got=difference.got,
            )
        )

    def report(self, max_differences: int) -> ConformanceReport:
        """Return the report, with the first `max_differences` differences in full."""
        return ConformanceReport(
            cases=self.cases,
            karpenter_cases=self.karpenter_cases,
            kueue_cases=self.kueue_cases,
            **self.total.counts(),
            categories=[CategoryCounts(category=name, **tally.counts()) for name, tally in self.categories.items()],
            fields=dict(self.fields.most_common()),
            plugins=dict(self.plugins.most_common()),
            failures=[
                CaseFailure(kind=str(kind), reason=reason, pods=pod_count)
                for (kind, reason), pod_count in self.failures.most_common()
            ],
            differences=self.differences[:max_differences],
        )
