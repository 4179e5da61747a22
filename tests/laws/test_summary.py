"""A script that reads `summary` gets the answer of the screen."""

import json

import pytest

from tests.laws.answers import run
from tests.laws.files import write
from tests.laws.questions import QUESTIONS, command_line
from tests.laws.screens import show
from tests.laws.trial import assume, law

ALL_QUESTIONS = QUESTIONS | {
    "explain-all": "explain -A",
    "preempt-all": "preempt -A",
    "explain-files": "explain -f new.json -f release.json",
    "preempt-files": "preempt -f new.json -f release.json",
    "explain-node": "explain node/n1",
    "explain-nodes": "explain nodes",
    "explain-versions": "explain -f new.json -f release.json --kubernetes-version 1.36,1.37",
    "simulate-versions": "simulate -f release.json --kubernetes-version 1.36,1.37",
}


def without_spaces(text):
    return "".join(text.split())


@law(quick=1)
@pytest.mark.parametrize("name", ALL_QUESTIONS)
def test_summary_has_the_headline_of_the_screen_and_view_derives_it(trial, name):
    command = f"{command_line(f'{ALL_QUESTIONS[name]} {trial.autoscale}', *trial.some_changes(2))} --no-fixes"
    answer = run(f"{command} -o json")
    assume(answer.verdict != "error")
    report = json.loads(answer.stdout)
    summary = report.pop("summary")

    headline = run(command).stdout.partition("\n\n")[0].lstrip("✓✗! ")
    assert without_spaces(headline) == without_spaces(summary["headline"])
    if summary["wanted"] is not None:
        assert 0 <= summary["pending"] == summary["wanted"] - summary["scheduled"]

    for item in report.get("items", ()):
        del item["summary"]
    derived = run(f"view {write('old.json', json.dumps(report))} -o json").report["summary"]
    if report.get("items") == []:  # such a List does not say which namespace was asked about
        summary["headline"] = summary["headline"].replace(" in the cluster", "")
    assert derived == summary


@law(seeds=3, quick=1)
@pytest.mark.parametrize("name", ["simulate", "gate", "drain", "explain-files"])
def test_screen_shows_a_prefix_of_the_steps_in_the_summary(trial, name):
    command = command_line(f"{ALL_QUESTIONS[name]} {trial.autoscale}", *trial.some_changes(2))
    answer = run(f"{command} -o json")
    assume(answer.verdict == "no" and answer.report["summary"]["steps"])

    shown = show(command).diagnostic.screen_steps

    stored = answer.report["summary"]["steps"][: len(shown)]
    assert [(step["text"], step["label"]) for step in stored] == [
        (". ".join(action.instruction for action in step.actions), step.proof) for step in shown
    ]
    assert all(step["label"] or step["untestedBecause"] for step in stored)


@law(seeds=6, quick=2)
@pytest.mark.parametrize("name", ["simulate", "gate", "drain"])
@pytest.mark.rotates("trial")
def test_fix_that_is_saved_is_the_first_tested_step(trial, name):
    answer = run(f"{command_line(f'{ALL_QUESTIONS[name]} {trial.autoscale}', *trial.some_changes(2))} -o json")
    assume(answer.verdict != "error" and answer.report["fixes"])
    saved = answer.report["fixes"][0]
    assume(saved["proof"] == "passes" and saved["risk"] != "disruptive" and saved["scope"] != "workload")

    first_tested = next(step for step in answer.report["summary"]["steps"] if step["label"])

    assert all(step["text"][1:] in first_tested["text"] for step in saved["steps"])
