"""The screen prints what was computed, and leads with what the user asked about. See also `test_same_verdict`."""

from dataclasses import replace

import msgspec
import pytest

from kschedctl.reports.diagnostic.steps import next_steps, step_of
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.diagnostic import Diagnostic, NextStep, ShownIn
from tests.laws import true_screen
from tests.laws.files import write_objects
from tests.laws.screens import show
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

DAY = 24 * 60
NODES = [s.node("a1"), s.node("a2")]
TYPO = m.pod_spec(100, nodeSelector={"pool": "genral"})
HUGE = m.pod_spec(90_000)


@pytest.fixture(autouse=True)
def _terminal(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")


def lawful_screen(command, cluster, release=()):
    write_objects("cluster.json", cluster)
    write_objects("release.json", release)
    screen = show(f"{command} -c cluster.json")
    assert true_screen.screen_breaches(screen) == []
    return screen


def headline(screen):
    return " ".join(screen.text.partition("\n\n")[0].split())


def pending(name, spec, age, namespace=m.NAMESPACE):
    pod = s.unschedulable(name, None, spec=spec, age=age)
    pod["metadata"]["namespace"] = namespace
    return pod


@pytest.mark.parametrize("command", ["explain", "simulate", "preempt"])
@pytest.mark.parametrize("age", [21, 300, 3 * DAY])
@pytest.mark.parametrize("older", ["aaa", "zzz"])
@pytest.mark.rotates("command")
def test_newest_cause_is_in_the_headline_and_the_others_have_rows(command, age, older):
    screen = lawful_screen(f"{command} --no-fixes", [*NODES, pending(older, TYPO, age), pending("new", HUGE, 20)])

    assert "shop/new" in headline(screen)
    assert [row.cells[0] for row in screen.diagnostic.table.rows] == ["shop/new", f"shop/{older}"]


@pytest.mark.parametrize("command", ["explain", "simulate", "preempt"])
@pytest.mark.parametrize(("other_age", "leads"), [(12 * DAY, True), (20, False)])
def test_cause_of_unknown_age_is_in_the_headline_if_the_others_are_forgotten(command, other_age, leads):
    undated = pending("new", HUGE, 20)
    del undated["metadata"]["creationTimestamp"]
    screen = lawful_screen(f"{command} --no-fixes", [*NODES, pending("aaa", TYPO, other_age), undated])

    assert ("shop/new" in headline(screen)) == leads


@pytest.mark.parametrize("question", ["-n shop", "-f release.json"])
@pytest.mark.parametrize(("own_age", "other_age"), [(20, 21), (44 * DAY, 1)])
def test_asked_namespace_outranks_age(question, own_age, other_age):
    cluster = [*NODES, pending("aaa", TYPO, other_age, "other"), pending("own", m.pod_spec(4500), own_age)]
    screen = lawful_screen(f"simulate {question}", cluster, [m.pdb("own", minAvailable=1)])

    assert "shop/own" in headline(screen) or screen.diagnostic.table.rows[0].cells[0] == "shop/own"
    assert [workload.name for workload in screen.first_fix.helps] == ["own"]


@pytest.mark.parametrize(
    ("is_cordoned", "min_available", "is_named"), [(True, 2, True), (True, 1, False), (False, 2, False)]
)
@pytest.mark.parametrize("others", [[], [pending("old", TYPO, 44 * DAY)]])
def test_bare_explain_names_a_cordoned_node_that_a_pdb_holds(is_cordoned, min_available, is_named, others):
    nodes = [NODES[0] | {"spec": {"unschedulable": is_cordoned}}, NODES[1]]
    cluster = [*nodes, *app("api", "a1", "a2"), m.pdb("api", minAvailable=min_available), *others]
    screen = lawful_screen("explain --no-fixes", cluster)

    assert screen.passes == (not others)
    assert ("shop/api" in screen.text) == is_named


def test_tested_fix_precedes_only_new():
    cluster = [*(m.node(name) for name in ("a1", "a2", "a3")), *app("api", "a1", "a2", "a3", cpu=2100)]
    screen = lawful_screen("gate release.json --survive nodes=1", cluster, [m.deployment("api", 3, m.pod_spec(2100))])

    assert screen.first_fix.proof == "passes"
    assert "--only-new" in screen.text


def test_long_name_of_a_workload_stays_whole():
    name = "checkout-api-of-the-large-storefront-in-europe"
    screen = lawful_screen("simulate -f release.json --no-fixes", NODES, [m.deployment(name, 3, m.pod_spec(3000))])

    assert name in screen.text.partition("WORKLOAD")[2]


def test_advice_never_hides_a_tested_step_of_several_actions():
    advice = step_of(Advice("Look"))
    tested = NextStep([*advice.actions, *advice.actions], "tested")

    subject = ScreenSubject(result="", question="", steps=[advice, Advice("Ask"), tested])

    steps = Diagnostic(steps=next_steps(subject, Answer(simulated="no"))).steps_in(ShownIn.EVERY_VIEW)

    assert steps == [advice, tested]


@pytest.mark.parametrize(
    ("command", "targets"),
    [
        ("kubectl --context prod label nodes a1 pool=x old-", [("Node", "a1")]),
        ("kubectl cordon a1 && kubectl logs web-0 -n shop", [("Node", "a1"), ("Pod", "web-0")]),
        ("kubectl patch deploy/web -n shop -p '{}'", [("Deployment", "web")]),
    ],
)
def test_targets_of_a_command(command, targets):
    assert list(true_screen.kubectl_targets(command)) == targets


def test_laws_notice_a_screen_that_departs_from_its_report():
    screen = lawful_screen("explain", [*NODES, pending("large-pod", m.pod_spec(4500), 20)])
    steps = [step_of(Advice("Uncordon it", ["kubectl uncordon a9"]))]
    wrong = replace(screen, text="large…pod", diagnostic=msgspec.structs.replace(screen.diagnostic, steps=steps))

    for law in (true_screen.hidden_fixes, true_screen.cut_names, true_screen.unknown_objects):
        assert list(law(wrong))
