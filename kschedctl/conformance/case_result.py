"""Replay of golden cases. Failures are captured so that one bad case does not abort the run."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import Any, BinaryIO

from msgspec import Struct, field

from kschedctl.conformance.compare import ExpectationKey, other_expectations
from kschedctl.conformance.golden_files import GoldenFile
from kschedctl.conformance.golden_format import GoldenResult
from kschedctl.conformance.karpenter import replay_karpenter
from kschedctl.conformance.karpenter_facts import extract_facts, group_by_decision
from kschedctl.conformance.kueue import replay_kueue
from kschedctl.conformance.replay import replay
from kschedctl.conformance.scenario import GoldenCase
from kschedctl.errors import KschedError, UnsupportedError
from kschedctl.sources.files.content import paused_gc


class ReplayFailure(StrEnum):
    """Why a case has no results."""

    UNSUPPORTED = "unsupported"
    """The case needs something that kschedctl does not model."""
    REFUSED = "refused"
    """The scenario is unusable, for example because its configuration is invalid."""
    CRASHED = "crashed"
    """A bug in kschedctl."""


class CaseResult(Struct, frozen=True):
    """kschedctl's result for one golden case.

    Attributes:
        case: The case.
        results: One result per candidate pod. Empty if the replay failed.
        extra_output: Other output, keyed as in the golden format.
        failure: Why there are no results.
        reason: The failure message.
    """

    case: GoldenCase
    results: tuple[GoldenResult, ...]
    failure: ReplayFailure | None = None
    reason: str = ""
    extra_output: Mapping[str, Any] = field(default_factory=dict)

    @property
    def output(self) -> dict[str, Any]:
        """The result in the golden format."""
        results = {} if self.case.karpenter or self.case.kueue else {"results": self.results}
        return {"name": self.case.name, **results, **self.extra_output}

    @property
    def other_values(self) -> dict[ExpectationKey, Any]:
        """The other compared values. Each counts as one pod in the totals."""
        if scenario := self.case.karpenter:
            return group_by_decision(scenario.stable_fact_keys, extract_facts(scenario.objects, self.extra_output))
        if self.case.kueue:
            return dict(self.case.kueue.decisions(self.extra_output.get("workloads", {})))
        return other_expectations(self.extra_output)


def replay_cases(golden_file: GoldenFile, stdin: BinaryIO | None = None) -> Iterator[CaseResult]:
    """Replay the cases of a file, one after another.

    Raises:
        InputError: The file cannot be read, or a line is not a golden case.
    """
    cases = golden_file.cases(stdin)
    # Replays leave too little cyclic garbage to be worth collecting between cases.
    with paused_gc():
        for golden_case in cases:
            yield replay_case(golden_case)


def replay_case(golden_case: GoldenCase) -> CaseResult:
    """Replay one case."""
    try:
        if golden_case.karpenter is not None:
            return CaseResult(golden_case, (), extra_output=replay_karpenter(golden_case.karpenter))
        if golden_case.kueue is not None:
            return CaseResult(golden_case, (), extra_output=replay_kueue(golden_case.kueue))
        if golden_case.scenario is None:
            return CaseResult(golden_case, (), ReplayFailure.UNSUPPORTED, golden_case.unsupported_reason)
        replay_output = replay(golden_case.scenario)
    except UnsupportedError as error:
        return CaseResult(golden_case, (), ReplayFailure.UNSUPPORTED, str(error))
    except KschedError as error:
        return CaseResult(golden_case, (), ReplayFailure.REFUSED, str(error))
    except Exception as error:
        return CaseResult(golden_case, (), ReplayFailure.CRASHED, f"{type(error).__name__}: {error}")
    pod_results = tuple(replay_output.pop("results"))
    return CaseResult(golden_case, pod_results, extra_output=replay_output)
