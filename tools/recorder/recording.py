"""Run scenarios through the driver, and keep those with one repeatable result."""

import json
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any, Final

from kschedctl.conformance.agreement import Agreement
from kschedctl.conformance.case_result import CaseResult, replay_case
from kschedctl.conformance.compare import compare, other_expectations
from kschedctl.conformance.scenario import parse_cases
from tools.recorder import RecorderError

JsonObject = dict[str, Any]
RunScenario = Callable[[JsonObject], JsonObject]
"""Runs kube-scheduler on a scenario and returns the `expected` part of a golden case."""

RUNS_BEFORE_A_DIFFERENCE: Final = 50
"""A difference counts only after this many equal runs, because some orders of a Go map are rare."""

_FAILURE_PREFIXES: Final = ("RECORDER:", "panic:")


class SetAside(StrEnum):
    """Why a scenario is not a golden case."""

    VARIES = "kube-scheduler's result varies between runs"
    REJECTED = "kube-scheduler rejects the scenario or never finishes it"
    FAILED = "the driver failed"


@dataclass(frozen=True)
class Recording:
    """A scenario, kube-scheduler's result, and either kschedctl's result or the reason not to compare them."""

    scenario: JsonObject
    expected: JsonObject
    outcome: CaseResult | SetAside


def golden_line(scenario: JsonObject, expected: JsonObject) -> bytes:
    """Return a line of a golden file."""
    return json.dumps({"scenario": scenario, "expected": expected}, separators=(",", ":")).encode() + b"\n"


@contextmanager
def running_driver(binary: Path) -> Iterator[RunScenario]:
    """Start the driver once for all scenarios."""
    with subprocess.Popen([binary], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:

        def run_scenario(scenario: JsonObject) -> JsonObject:
            assert process.stdin
            assert process.stdout
            with suppress(BrokenPipeError):  # reported below, with the exit code
                process.stdin.write(json.dumps(scenario).encode() + b"\n")
                process.stdin.flush()
            line = process.stdout.readline()
            if not line:
                raise RecorderError(f"the driver exited with code {process.wait()} on scenario {scenario['name']}")
            return dict(json.loads(line)["expected"])

        yield run_scenario


def record_scenario(run_scenario: RunScenario, scenario: JsonObject, runs: int) -> Recording:
    """Run a scenario in kube-scheduler at least `runs` times, and once in kschedctl."""
    expected = run_scenario(scenario)
    if _is_driver_failure(expected):
        return Recording(scenario, expected, SetAside.FAILED)
    if expected.get("error"):
        return Recording(scenario, expected, SetAside.REJECTED)
    (case,) = parse_cases(iter([golden_line(scenario, expected)]), scenario["name"])
    case_result = replay_case(case)
    if case_result.failure is not None:
        # Random choices in kube-scheduler do not excuse a crash in kschedctl.
        return Recording(scenario, expected, case_result)
    if not _agrees(case_result):
        runs = max(runs, RUNS_BEFORE_A_DIFFERENCE)
    for _ in range(runs - 1):
        repeated = run_scenario(scenario)
        if _is_driver_failure(repeated):
            return Recording(scenario, repeated, SetAside.FAILED)
        if not same_decisions(expected, repeated):
            return Recording(scenario, expected, SetAside.VARIES)
    return Recording(scenario, expected, case_result)


def same_decisions(first: JsonObject, second: JsonObject) -> bool:
    """Return whether two runs are equal in everything that `kschedctl conformance` compares."""
    first_results = first.get("results", [])
    second_results = second.get("results", [])
    return (
        len(first_results) == len(second_results)
        and not any(map(compare, first_results, second_results))
        and other_expectations(first) == other_expectations(second)
    )


def _is_driver_failure(expected: JsonObject) -> bool:
    return any(
        part.get("error", "").startswith(_FAILURE_PREFIXES) for part in (expected, *expected.get("results", ()))
    )


def _agrees(case_result: CaseResult) -> bool:
    agreement = Agreement()
    agreement.add("", case_result)
    return agreement.total.agreeing == agreement.total.pods
