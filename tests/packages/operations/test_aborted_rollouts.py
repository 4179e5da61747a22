"""An Argo Rollout that gave up at its progress deadline has no pending pods, but has failed."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.input_files import write_list
from tests.support.moving_clusters import NODES, ask

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ROLLOUT = m.manifest("argoproj.io/v1alpha1", "Rollout", "web", m.NAMESPACE)
TIMEOUT = 'ReplicaSet "web-new" has timed out progressing.'
ABORT = "Rollout aborted update to revision 2"
SMALL = m.pod_spec(100)
PICKY = m.pod_spec(100, nodeSelector={"pool": "genral"})


def replica_set(name, replicas, age, spec=SMALL, revision=None):
    manifest = m.workload("ReplicaSet", name, spec, replicas=replicas)
    manifest["metadata"]["annotations"] = {"rollout.argoproj.io/revision": str(revision)} if revision else {}
    live = s.observed(manifest, age, ROLLOUT, replicas=replicas)
    return [live, *(s.pod(f"{name}-{index}", live, age=age) for index in range(replicas))]


def aborted(message=TIMEOUT, age=1):
    return s.event(ROLLOUT, "RolloutAborted", message, age, "rollouts-controller")


STABLE = replica_set("web-old", 1, 600)
GIVEN_UP = [*STABLE, *replica_set("web-new", 0, 20)]


@pytest.mark.parametrize("command", ["explain", "explain -n shop", "explain rollout/web -n shop"])
@pytest.mark.parametrize("message", [TIMEOUT, f"{ABORT}: {TIMEOUT}"])
def test_timeout_is_reported(command, message):
    report = ask(command, [*GIVEN_UP, aborted(message)])

    assert report["verdict"] == "no"
    assert [(entry["workload"]["name"], entry["cause"]["code"]) for entry in report["blocked"]] == [
        ("web", "rollout-aborted")
    ]


@pytest.mark.parametrize(
    "cluster",
    [
        pytest.param([*GIVEN_UP, aborted(ABORT)], id="by hand"),
        pytest.param([*GIVEN_UP, aborted(f'{ABORT}: Metric "errors" assessed Error: timed out')], id="analysis"),
        pytest.param([*GIVEN_UP, aborted(age=90)], id="expired"),
        pytest.param([*STABLE, *replica_set("web-new", 1, 20), aborted()], id="retried"),
        pytest.param([*GIVEN_UP, *replica_set("web-next", 1, 5), aborted()], id="superseded"),
        pytest.param(
            [*replica_set("web-old", 1, 600, revision=3), *replica_set("web-new", 0, 20, revision=2), aborted()],
            id="rolled back",
        ),
    ],
)
def test_other_states_pass(cluster):
    assert ask("explain", cluster)["verdict"] == "yes"


def test_snapshot_keeps_the_revisions_that_show_a_rollback():
    replica_sets = [*replica_set("web-old", 1, 600, revision=3), *replica_set("web-new", 0, 20, revision=2)]
    dump = write_list("dump.json", [*NODES, *replica_sets, aborted()])
    cli.run("snapshot", "convert", dump, "--to", "snapshot", "-o", "snapshot.json")

    assert cli.run("explain", "-c", "snapshot.json").exit_code == 0


def test_abort_without_a_message_is_unknown():
    assert ask("explain", [*GIVEN_UP, aborted("")])["verdict"] == "unknown"


@pytest.mark.parametrize("command", ["gate", "simulate", "check", "explain -n default"])
def test_other_questions_keep_their_answer(command):
    release = [m.deployment("other", 1, SMALL)] if command == "gate" else []

    assert ask(command, [*GIVEN_UP, aborted()], release)["verdict"] == ask(command, GIVEN_UP, release)["verdict"]


def test_cause_is_that_of_a_pending_pod_and_no_fix_claims_to_pass():
    live, _ = retried = replica_set("web-new", 1, 20, PICKY)
    retried[1] = s.pod("web-new-0", live, on="")
    pending = cli.ask_json("explain", [*NODES, *STABLE, *retried]).report
    report = cli.ask_json("explain", [*NODES, *STABLE, *replica_set("web-new", 0, 20, PICKY), aborted()]).report

    assert report["blocked"][0]["cause"]["code"] == pending["blocked"][0]["cause"]["code"] != "rollout-aborted"
    assert "passes" not in {fix["proof"] for fix in report["fixes"]}


def test_cause_is_the_quota_that_would_refuse_its_pod():
    quota = m.quota({"pods": "1"}) | {"status": {"hard": {"pods": "1"}, "used": {"pods": "1"}}}
    (entry,) = ask("explain", [*GIVEN_UP, quota, aborted()])["blocked"]

    assert entry["cause"]["code"] == "quota-exceeded"
    assert entry["cause"]["settings"][0]["path"] == "/spec/hard/pods"
