"""An answer about nodes keeps its exit code on an export without quotas, and says in every format what it lacks."""

import pytest

from kschedctl.diagnosis.findings.wording import export_command
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.moving_clusters import deployment, spec

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = [patched(s.node(name), metadata={"uid": name}) for name in ("a1", "b1", "c1")]
NARROW = [*NODES, *deployment("web", ["a1", "b1"]), s.pod("dns", namespace="kube-system", on="c1")]
CART = [m.deployment("cart", 2, spec())]
QUESTIONS = {"explain": CART, "preempt": CART, "plan --grow 50% --jobs 1": [], "capacity": []}
EXPORT = export_command("resourcequotas")


def notes(command, cluster, release=()):
    report = cli.ask_json(command, cluster, release, "--no-fixes", exit_codes=(0,)).report
    findings = (finding for part in (report, *report.get("items", ())) for finding in part["findings"])
    return {tuple(finding["commands"]) for finding in findings if finding["code"] == "quotas-not-checked"}


@pytest.mark.parametrize("command", QUESTIONS)
def test_note_lasts_until_quotas_are_in_the_input(command):
    assert notes(command, NARROW, QUESTIONS[command]) == {(EXPORT,)}
    assert not notes(command, [*NARROW, m.quota({"pods": "99"})], QUESTIONS[command])


@pytest.mark.parametrize("command", ["explain deploy/web -n shop", "plan --survive nodes=1 --jobs 1"])
def test_question_about_existing_pods_has_no_note(command):
    assert not notes(command, NARROW)


def test_list_of_names_has_the_command_on_stderr():
    assert EXPORT in cli.ask("explain -o name", NARROW, CART).stderr


@pytest.mark.parametrize("output", ["table", "wide", "markdown", "html"])
@pytest.mark.parametrize("command", QUESTIONS)
@pytest.mark.rotates("output")
def test_every_screen_has_the_command(command, output):
    screen = cli.ask(command, NARROW, QUESTIONS[command], "--no-fixes", "-o", output).stdout

    assert EXPORT.partition(" -A")[0] in screen


@pytest.mark.parametrize(("change", "exit_code"), [("--add-node like=a1", 0), ("--scale shop/deploy/web=3", 2)])
def test_growth_on_added_nodes_asks_only_about_nodes(change, exit_code):
    command = f"plan --grow 50% {change} --jobs 1"

    assert cli.ask_json(command, NARROW, (), "--no-fixes", exit_codes=(exit_code,)).report["nodes"] == []
