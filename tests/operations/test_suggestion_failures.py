"""A failed suggestion search costs the suggestions, never the verdict."""

import json

import pytest

from kschedctl.advice import pod_search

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

    monkeypatch.setattr(pod_search, "FixContext", fail)


def without_suggestions(text):
    from_search = {key: [] for key in ("suggestions", "helps", "fixes", "remedies", "settings")}
    return json.loads(text, object_hook=lambda fields: fields | from_search)


@pytest.mark.slow(keep=2)
@pytest.mark.filterwarnings("default::kschedctl.errors.SuggestionWarning")
@pytest.mark.parametrize("command", COMMANDS)
def test_suggestion_search_crash_still_prints_verdict_with_warning(run, monkeypatch, command):
    expected = run(*command.split(), "-o", "json")
    break_search(monkeypatch)
    result = run(*command.split(), "-o", "json")
    assert (result.code, without_suggestions(result.out)) == (1, without_suggestions(expected.out))
    assert "warning: internal error in the suggestion search" in result.err
    assert "text from the input" not in result.err


def test_suggestion_warning_is_an_error_under_pytest(run, monkeypatch):
    break_search(monkeypatch)
    assert run(*EXPLAIN.split()).code == 2
