"""Every blocker that comes from the simulation, and not from a check, has a failing and a passing case."""

import pytest

from kschedctl.simulation.stages import BlockCode
from tests.support.block_cases import CASES

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def outcome(case):
    # The cases have only the pods and PDBs that they are about.
    result = case.run("--no-fixes", "--allow-caveat", "no-pods", "--allow-caveat", "kind-absent")
    findings = [finding for report in result.report.get("items", [result.report]) for finding in report["findings"]]
    return result.exit_code, {finding["code"]: finding["weight"] for finding in findings if finding["code"] in CASES}


@pytest.mark.parametrize("code", CASES)
def test_code_blocks_only_the_failing_case(code):
    build, passing, failing = CASES[code]
    assert outcome(build(passing)) == (0, {})
    exit_code, findings = outcome(build(failing))
    # An error leaves no verdict.
    assert (exit_code, findings[code]) == ((2, "unknown") if code == "scheduler-error" else (1, "blocker"))


def test_every_block_code_has_a_case():
    assert set(CASES) == set(BlockCode)
