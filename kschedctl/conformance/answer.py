"""Replay of golden cases. Failures are captured so that one bad case does not abort the run."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import Any, BinaryIO

from msgspec import Struct, field

from kschedctl.conformance.compare import OtherKey, other_expectations
from kschedctl.conformance.emit import Result
from kschedctl.conformance.golden_files import GoldenFile
from kschedctl.conformance.karpenter import replay_karpenter
from kschedctl.conformance.karpenter_facts import by_decision, facts_of
from kschedctl.conformance.run import replay
from kschedctl.conformance.scenario import GoldenCase
from kschedctl.errors import KschedError, UnsupportedError
from kschedctl.sources.content import paused_gc


class NoResult(StrEnum):
    """Why a case has no results."""

    UNSUPPORTED = "unsupported"
    """The case needs something that kschedctl does not model."""
    REFUSED = "refused"
    """The scenario is unusable, for example because its configuration is invalid."""
    CRASHED = "crashed"
    """A bug in kschedctl."""


class CaseAnswer(Struct, frozen=True):
    """kschedctl's result for one golden case.

    Attributes:
        case: The case.
        results: One result per candidate pod. Empty if the replay failed.
        beside: Other output, keyed as in the golden format.
        failure: Why there are no results.
        reason: The failure message.
    """

    case: GoldenCase
    results: tuple[Result, ...]
    failure: NoResult | None = None
    reason: str = ""
    beside: Mapping[str, Any] = field(default_factory=dict)

    @property
    def output(self) -> dict[str, Any]:
        """The result in the golden format."""
        results = {} if self.case.karpenter else {"results": self.results}
        return {"name": self.case.name, **results, **self.beside}

    @property
    def others(self) -> dict[OtherKey, Any]:
        """The other compared values. Each counts as one pod in the totals."""
        if recorded := self.case.karpenter:
            return by_decision(recorded.checked, facts_of(recorded.objects, self.beside))
        return other_expectations(self.beside)


def answers(file: GoldenFile, stdin: BinaryIO | None = None) -> Iterator[CaseAnswer]:
    """Replay the cases of a file, one after another.

    Raises:
        InputError: The file cannot be read, or a line is not a golden case.
    """
    cases = file.cases(stdin)
    # Replays leave too little cyclic garbage to be worth collecting between cases.
    with paused_gc():
        for case in cases:
            yield answer(case)


def answer(case: GoldenCase) -> CaseAnswer:
    """Replay one case."""
    try:
        if case.karpenter is not None:
            return CaseAnswer(case, (), beside=replay_karpenter(case.karpenter))
        if case.scenario is None:
            return CaseAnswer(case, (), NoResult.UNSUPPORTED, case.unsupported)
        found = replay(case.scenario)
    except UnsupportedError as error:
        return CaseAnswer(case, (), NoResult.UNSUPPORTED, str(error))
    except KschedError as error:
        return CaseAnswer(case, (), NoResult.REFUSED, str(error))
    except Exception as error:
        return CaseAnswer(case, (), NoResult.CRASHED, f"{type(error).__name__}: {error}")
    results = tuple(found.pop("results"))
    return CaseAnswer(case, results, beside=found)
