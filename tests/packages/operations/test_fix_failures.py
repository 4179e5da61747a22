"""A failed search costs the fixes, never the verdict."""

import json

import pytest

from kschedctl.diagnosis.advice import pod_trial
from kschedctl.diagnosis.advice.fix_admission import FixAdmission
from kschedctl.diagnosis.advice.search.proof import limited_by
from kschedctl.diagnosis.advice.trials import trial_options
from kschedctl.errors import SuggestionWarning
from kschedctl.reports.fixes.build import fix_report
from tests.gallery import causes
from tests.support import cli
from tests.support.report_json import read_report

pytestmark = pytest.mark.usefixtures("in_the_root")

EXPLAIN = "explain fixtures/explain-nowhere/pod.yaml -c fixtures/explain-nowhere/cluster.yaml"
COMMANDS = [
    EXPLAIN,
    f"{EXPLAIN} --node n3",
    "simulate -c fixtures/in-flight/cluster.yaml -f fixtures/in-flight/release.yaml --no-preemption",
    "drain a -c fixtures/in-flight/cluster.yaml",
]


def break_search(monkeypatch):
    def fail(*args, **kwargs):
        raise IndexError("text from the input")

    monkeypatch.setattr(pod_trial, "FixContext", fail)


def without_fixes(text):
    from_search = {key: [] for key in ("fixes", "settings", "steps")}
    return json.loads(json.dumps(read_report(text)), object_hook=lambda fields: fields | from_search)


@pytest.mark.filterwarnings("default::kschedctl.errors.SuggestionWarning")
@pytest.mark.parametrize("command", COMMANDS)
def test_fix_search_crash_still_prints_verdict_with_warning(run, monkeypatch, command):
    expected = run(*command.split(), "-o", "json")
    break_search(monkeypatch)
    result = run(*command.split(), "-o", "json")
    assert (result.code, without_fixes(result.out)) == (1, without_fixes(expected.out))
    assert "warning: internal error in the suggestion search" in result.err
    assert "text from the input" not in result.err


def test_suggestion_warning_is_an_error_under_pytest(run, monkeypatch):
    break_search(monkeypatch)
    assert run(*EXPLAIN.split()).code == 2


SHOP = "-c fixtures/shop/prod.yaml"
PLANNING = "-c fixtures/planning/cluster.yaml"
IN_FLIGHT = "-c fixtures/in-flight/cluster.yaml -f fixtures/in-flight/release.yaml"
COMMANDS_WITH_FIXES = [
    *COMMANDS,
    "preempt fixtures/explain-nowhere/pod.yaml -c fixtures/in-flight/cluster.yaml",
    f"gate {IN_FLIGHT}",
    "check -c fixtures/check/cluster.yaml",
    f"capacity hpa/web -n shop {SHOP}",
    f"plan --grow shop=80% {PLANNING}",
    f"plan --replace-pool general=m6i.xlarge --orders 1 --catalogue fixtures/planning/catalogue.yaml {PLANNING}",
]
PARTS_OF_A_SEARCH = {"setup": FixAdmission.__init__, "trial": trial_options, "proof": limited_by, "report": fix_report}


def break_function(monkeypatch, function):
    """Make a function raise, also in the modules that have imported it."""

    def fail(*args, **kwargs):
        raise IndexError

    monkeypatch.setattr(function, "__code__", fail.__code__)


def verdict_of(result):
    return result.exit_code, result.report["verdict"], [entry["workload"] for entry in result.report["blocked"]]


@pytest.mark.parametrize("command", COMMANDS_WITH_FIXES)
def test_every_command_keeps_its_verdict_and_warns(command, monkeypatch):
    expected = cli.run(*command.split(), "-o", "json")
    for function in PARTS_OF_A_SEARCH.values():
        break_function(monkeypatch, function)

    with pytest.warns(SuggestionWarning):
        result = cli.run(*command.split(), "-o", "json")

    assert verdict_of(result) == verdict_of(expected)
    assert result.report["fixes"] == []


@pytest.mark.filterwarnings("ignore::kschedctl.errors.SuggestionWarning")
@pytest.mark.parametrize("part", PARTS_OF_A_SEARCH)
@pytest.mark.parametrize("name", causes.CASES)
@pytest.mark.rotates("part")
def test_error_in_any_part_of_the_search_keeps_the_verdict_for_every_cause(name, part, in_tmp_path, monkeypatch):
    case = causes.CASES[name]
    expected = verdict_of(case.run("--no-fixes"))
    break_function(monkeypatch, PARTS_OF_A_SEARCH[part])

    assert verdict_of(case.run()) == expected
