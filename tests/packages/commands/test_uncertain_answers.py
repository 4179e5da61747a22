"""An uncertain answer exits with 2, and says once how to accept its caveat. A failure stays a failure."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.builders import node, pod
from tests.support.cases import web
from tests.support.own_formats import catalogue, scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WITHOUT_PODS = [node("n1", cpu="4", memory="8148236Ki")]
"""An export of nodes alone, which leaves the caveat `no-pods`."""


@pytest.mark.parametrize(
    "command",
    [
        "explain pod.json",
        "explain pod.json --kubernetes-version 1.36,1.37",
        "preempt pod.json",
        "simulate pod.json",
        "capacity pod.json",
        "drain n1",
        "plan pod.json --catalogue catalogue.json",
        "gate gate.json",
        "sweep sweep.json",
    ],
)
def test_headline_agrees_with_exit_code(run, in_tmp_path, command):
    gate = scenario({"schedulable": "all"}, manifests=["pod.json"])
    exported_node = node("n2", memory="8148236Ki")
    files = {
        "nodes": {"apiVersion": "v1", "kind": "List", "items": [node("n1"), exported_node]},
        "pod": pod("web", cpu="1"),
        "catalogue": catalogue("n1", "small"),
        "gate": gate,
        "sweep": {**gate, "kind": "Sweep", "axes": [{"loseNodes": "*"}]},
    }
    for name, data in files.items():
        Path(f"{name}.json").write_text(json.dumps(data))
    arguments = [*command.split(), "-c", "nodes.json"]

    uncertain = run(*arguments)
    allowed = run(*arguments, "--allow-caveat", "no-pods")

    assert (uncertain.code, uncertain.out.split()[:3]) == (2, ["!", "Cannot", "tell"])
    assert ("--allow-caveat no-pods" in " ".join(uncertain.out.split()), uncertain.err) == (True, "")
    assert (allowed.code, allowed.out[0]) == (0, "✓")
    if command.startswith("gate"):
        junit = [run(*arguments, "-o", "junit", *flags).out for flags in ([], ["--allow-caveat", "no-pods"])]
        assert ["<error " in text for text in junit] == [True, False]


@pytest.mark.parametrize("options", ["-q", "-o json", "-o name"])
def test_stderr_names_the_caveat_if_no_screen_does(options):
    result = cli.ask(f"simulate {options}", WITHOUT_PODS, [web()], exit_codes=[2])

    assert result.stderr.startswith("warning: ")
    assert result.stderr.count("--allow-caveat no-pods") == 1


@pytest.mark.parametrize("command", ["explain", "preempt", "simulate", "capacity", "gate"])
def test_failure_stays_a_failure_and_shows_the_caveat(command):
    release = [web(nodeSelector={m.HOSTNAME: "other"})]

    result = cli.ask(f"{command} --no-fixes", WITHOUT_PODS, release, exit_codes=[1])

    assert (result.stdout[0], "Uncertain:" in result.stdout, result.stderr) == ("✗", True, "")


def test_junit_of_a_failure_has_no_error_for_its_caveat():
    result = cli.ask("gate --no-fixes -o junit", WITHOUT_PODS, [web(cpu=9000)], exit_codes=[1])

    assert ("<failure " in result.stdout, "<error " in result.stdout) == (True, False)


@pytest.mark.parametrize(("cpu", "options"), [(500, ""), (500, "--allow-caveat no-pods"), (9000, "")])
def test_strict_caveats_is_accepted_without_effect(cpu, options):
    plain, flagged = (
        cli.ask_json(f"simulate --no-fixes {options} {flag}", WITHOUT_PODS, [web(cpu=cpu)], exit_codes=cli.ANY_VERDICT)
        for flag in ("", "--strict-caveats")
    )

    assert (flagged.exit_code, flagged.report) == (plain.exit_code, plain.report)


def test_helpers_accept_an_uncertain_pass_but_no_error(request):
    assert cli.ask("simulate", WITHOUT_PODS, [web()]).passed
    with pytest.raises(cli.NoAnswerError):
        cli.ask("explain deploy/missing", WITHOUT_PODS)
    request.getfixturevalue("certain_answers")
    with pytest.raises(cli.NoAnswerError):
        cli.ask("simulate", WITHOUT_PODS, [web()])


@pytest.mark.parametrize(("change", "verdict", "exit_code"), [("--cordon n1", "no", 1), ("", "unknown", 2)])
def test_difference_that_fails_a_comparison_is_its_verdict(change, verdict, exit_code):
    command = f"compare --no-fixes --fail-on-change --to-version 1.36 {change}"

    assert cli.ask_json(command, WITHOUT_PODS, [web()], exit_codes=[exit_code]).report["verdict"] == verdict
