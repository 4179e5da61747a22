"""No command has an internal error on a damaged cluster, not even in its search for fixes."""

import pytest

from commands.program import COMMAND_SUMMARIES
from tests.fuzz.damage.clusters import bundled_groups
from tests.fuzz.damage.runs import QUESTIONS, run_seed
from tests.support.cases import patched

pytestmark = pytest.mark.usefixtures("in_tmp_path")


@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(12))
def test_damaged_cluster_causes_no_internal_error(seed):
    exit_codes = []
    for number in range(seed * len(QUESTIONS), (seed + 1) * len(QUESTIONS)):
        run = run_seed(number, bundled_groups())
        assert not run.problems, f"seed {number}: {run}"
        exit_codes.append(run.done.code)

    assert exit_codes.count(2) < len(exit_codes) / 2, "most inputs are rejected before any simulation"


def test_every_command_that_reads_a_cluster_is_asked():
    unasked = COMMAND_SUMMARIES.keys() - {question.split()[0] for question in QUESTIONS}

    # The MCP server calls the code of the other commands.
    assert unasked == {"completion", "config", "conformance", "mcp", "render", "view"}


def test_error_in_the_search_for_fixes_is_a_problem(monkeypatch):
    monkeypatch.setattr("kschedctl.diagnosis.advice.search.loop._Search.__init__", None)

    assert any(run_seed(seed, bundled_groups()).problems for seed in range(len(QUESTIONS)))


def without_templates(intact, _):
    """Drop the spec of every top-level workload, which random damage rarely does to the one that matters."""
    kinds = ("Deployment", "StatefulSet", "DaemonSet")
    items = [patched(obj, spec=None) if obj["kind"] in kinds else obj for obj in intact["items"]]
    return intact | {"items": items}, ["all workloads: dropped /spec"]


@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(4))
def test_workloads_without_templates_cause_no_internal_error(seed, monkeypatch):
    monkeypatch.setattr("tests.fuzz.damage.runs.damaged", without_templates)
    for number in range(seed * len(QUESTIONS), (seed + 1) * len(QUESTIONS)):
        run = run_seed(number, bundled_groups()[:1])
        assert not run.problems, f"seed {number}: {run}"
