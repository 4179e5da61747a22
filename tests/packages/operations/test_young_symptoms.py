"""A pod that has been unready or throttled for under two minutes is a note, unless an eviction would wait for it."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.moving_clusters import (
    NODES,
    ask,
    counted_pdb,
    deployment,
    hosts,
    pulling,
    stateful_set,
    unready,
    web,
)
from tests.support.own_formats import scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")

LIVE, REPLICA_SET, FIRST, SECOND, THIRD = deployment("web", hosts(3))
BLOCKED = counted_pdb("web", 3, 2, minAvailable=2)
SYMPTOMS = {
    "unready": lambda pod, minutes: unready(pod, minutes),
    "throttled": lambda pod, minutes: pulling(pod, "pull QPS exceeded", minutes),
}
PRESENT_QUESTIONS = ["explain -A", "explain deploy/web -n shop", "explain pod/web-old-1 -n shop", "simulate"]


def cluster_with(second_pod, *others):
    return [LIVE, REPLICA_SET, FIRST, second_pod, THIRD, *others]


def codes_of(report, weight):
    return {finding["code"] for finding in report["findings"] if finding["weight"] == weight}


@pytest.mark.parametrize("symptom", SYMPTOMS.values(), ids=SYMPTOMS)
@pytest.mark.parametrize("command", PRESENT_QUESTIONS)
def test_symptom_passes_for_two_minutes(command, symptom):
    assert ask(command, cluster_with(symptom(SECOND, 1.5)))["verdict"] == "yes"
    assert ask(command, cluster_with(symptom(SECOND, 2.5)))["verdict"] != "yes"


@pytest.mark.parametrize("symptom", SYMPTOMS.values(), ids=SYMPTOMS)
@pytest.mark.parametrize(
    "target", ["-A", "deploy/web", "deploy/web deploy/api", "pod/web-old-1", "pod/web-old-0 pod/web-old-1"]
)
def test_passing_symptom_has_a_check_mark_and_a_note(target, symptom):
    cluster = [*NODES, *cluster_with(symptom(SECOND, 1.5), *deployment("api", hosts(1)))]
    namespace = "" if target == "-A" else "-n shop"

    result = cli.ask(f"explain {target} {namespace}", cluster, exit_codes=[0])

    assert result.stdout.startswith("✓")
    assert "for 1 min" in result.text


@pytest.mark.parametrize(
    ("command", "code"),
    [("explain -A", "workload-waiting"), ("simulate", "assumed-finished"), ("check", "assumed-finished")],
)
def test_passing_symptom_is_a_note(command, code):
    assert code in codes_of(ask(command, cluster_with(SYMPTOMS["throttled"](SECOND, 0.5))), "note")


def test_drain_doubts_whether_a_throttled_image_can_be_pulled():
    assert ask("drain a1", cluster_with(SYMPTOMS["throttled"](SECOND, 0.5)))["verdict"] == "unknown"


@pytest.mark.parametrize(("minutes", "verdict"), [(1.5, "yes"), (2.5, "no")])
def test_check_takes_a_young_symptom_to_pass(minutes, verdict):
    cluster = cluster_with(SYMPTOMS["throttled"](SECOND, minutes), BLOCKED)

    assert ask("check --fail-on blocks-maintenance", cluster)["verdict"] == verdict


@pytest.mark.parametrize("command", [*PRESENT_QUESTIONS, "check"])
def test_replicas_that_have_all_lost_their_readiness_stay_in_doubt(command):
    cluster = [LIVE, REPLICA_SET, *(unready(pod, 0.5) for pod in (FIRST, SECOND, THIRD))]

    assert ask(command, cluster)["verdict"] == "unknown"


@pytest.mark.parametrize("command", ["explain -A", "simulate"])
def test_young_symptom_hides_no_older_one(command):
    young = unready(FIRST, 0.5)
    unavailable = patched(LIVE, status={"conditions": [s.condition("Available", "False", "Unknown")]})

    assert ask(command, [LIVE, REPLICA_SET, young, unready(SECOND, 60), THIRD])["verdict"] == "unknown"
    assert ask(command, [unavailable, REPLICA_SET, young, SECOND, THIRD])["verdict"] == "unknown"


@pytest.mark.parametrize("symptom", SYMPTOMS.values(), ids=SYMPTOMS)
@pytest.mark.parametrize("command", ["drain a1", "simulate --drain a1", "gate drainable.json"])
def test_eviction_that_would_wait_stays_in_doubt(command, symptom):
    report = ask(command, cluster_with(symptom(SECOND, 0.5), BLOCKED), drainable=scenario({"drainable": "a1"}))

    assert (report["verdict"], codes_of(report, "unknown")) == ("unknown", {"under-way"})


def test_release_does_not_doubt_a_young_symptom_of_its_own_workload():
    cluster = cluster_with(SYMPTOMS["throttled"](SECOND, 0.5), m.manifest("v1", "Namespace", "shop"))

    assert ask("gate", cluster, [web(4)])["verdict"] == "yes"


@pytest.mark.parametrize(("workload", "verdict"), [("statefulset/db", "unknown"), ("deploy/web", "yes")])
def test_change_that_waits_for_an_unready_replica_stays_in_doubt(workload, verdict):
    live, first, second = stateful_set("db", hosts(2))
    cluster = cluster_with(SECOND, live, unready(first, 0.5), second)

    assert ask(f"simulate --scale shop/{workload}=4", cluster)["verdict"] == verdict
    assert ask("simulate", cluster)["verdict"] == "yes"
