"""The screen of a recorded problem does not contradict itself."""

import pytest

from tests.laws.problems import PROBLEMS
from tests.support import cli

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def screen(problem, command):
    PROBLEMS[problem].write()
    return " ".join(cli.run(*command.split(), "--no-fixes", "-j1", exit_codes=(1,)).stdout.split())


def test_check_does_not_doubt_the_failure_that_it_states():
    assert "Uncertain" not in screen("rollout-waits-for-its-disk", "check -c after.json")


def test_gate_does_not_call_a_pod_with_a_node_unscheduled():
    text = screen("rollout-waits-for-its-disk", "gate -f release.yaml -c before.json --max-utilization cpu=100%")
    assert 'failed the check "every rollout completes"' in text
