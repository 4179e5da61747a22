"""A workload that is visibly not well never passes `explain` or `simulate`, and its healthy twin does."""

import pytest

from kschedctl.products.kubelet_rejections import KUBELET_REJECTIONS
from kschedctl.reports.gate.sentences import NO_EFFECT
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, labeled, patched

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = [s.node("a1"), s.node("a2"), s.pod("running", age=99)]
WEB, WEB_SET = s.deployment("web")
DB = s.observed(m.stateful_set("db", 3, s.SPEC))
AGENT = s.observed(m.workload("DaemonSet", "agent", s.SPEC), desiredNumberScheduled=2)
NEW_SPEC = m.pod_spec(100, image="example.com/app:2")
REPLICA_SETS = "count/replicasets.apps"
FULL = f"exceeded quota: team, requested: {REPLICA_SETS}=1, used: {REPLICA_SETS}=1, limited: {REPLICA_SETS}=1"


def at_revision(pod, revision):
    return labeled(pod, {"controller-revision-hash": revision})


def hanging(age):
    pods = [s.pod("agent-1", AGENT, age=age), s.pod("agent-2", AGENT, "a2", age, "ContainerCreating")]
    return [AGENT, *(at_revision(pod, "one") for pod in pods)]


def half_updated(age):
    old_pods = [at_revision(s.pod(f"db-{ordinal}", DB), "old") for ordinal in (0, 1)]
    return [patched(DB, status={"updateRevision": "new"}), *old_pods, at_revision(s.pod("db-2", DB, age=age), "new")]


def ignored_spec(age):
    database = patched(s.aged(DB, 60, generation=2), status={"kschedctlChangedAt": s.ago(age)})
    pods = [s.pod(f"db-{ordinal}", DB) for ordinal in range(3)]
    return [database, *pods, WEB, WEB_SET, s.pod("web-1", WEB_SET, age=0)]


def unfamiliar_warning(has_pod):
    event = s.event(WEB, "SomethingNew", "it fails", component="deployment-controller") | {"count": 9}
    return [WEB, WEB_SET, event, *([s.pod("web-1", WEB_SET)] if has_pod else [])]


def unavailable(age):
    return s.deployment("web", conditions=[s.condition("Available", "False", "MinimumReplicasUnavailable", age=age)])


def paused(spec):
    return [s.deployment("web", spec=spec, paused=True)[0], WEB_SET, s.pod("web-1", WEB_SET)]


def refused_replica_set(message, spec=NEW_SPEC):
    """Return a Deployment whose observedGeneration lags, as it does after this error."""
    conditions = [] if message is None else [s.condition("Progressing", "False", "ReplicaSetCreateError", message)]
    deployment = s.aged(s.deployment("web", spec=spec, conditions=conditions)[0], 60, generation=2)
    return [deployment, WEB_SET, s.pod("web-1", WEB_SET), m.quota({REPLICA_SETS: "1" if message == FULL else "9"})]


# A function that builds the cluster, a healthy value, a stuck one, and the verdict for that.
TWINS = {
    "ReplicaSet quota": (refused_replica_set, None, FULL, "no"),
    "ReplicaSet quota, same image": (lambda message: refused_replica_set(message, s.SPEC), None, FULL, "no"),
    "ReplicaSet denied": (refused_replica_set, None, s.DENIED, "no"),
    "ReplicaSet refused, redacted": (refused_replica_set, None, "", "no"),
    "first replica is slow": (lambda age: [DB, s.pod("db-0", DB, age=age, ready=False)], 5, 6, "unknown"),
    "first replica is stuck": (lambda age: [DB, s.pod("db-0", DB, age=age, ready=False)], 5, 11, "no"),
    "never ready": (lambda age: [WEB, WEB_SET, s.pod("web-1", WEB_SET, age=age, ready=False)], 5, 50, "unknown"),
    "slow node": (hanging, 5, 6, "unknown"),
    "hanging node": (hanging, 5, 11, "no"),
    "idle rollout": (half_updated, 10, 11, "unknown"),
    "ignored spec": (ignored_spec, 1, 6, "unknown"),
    "unfamiliar warning": (unfamiliar_warning, True, False, "unknown"),
    "lasting condition": (unavailable, 5, 6, "unknown"),
    "paused": (paused, s.SPEC, NEW_SPEC, "unknown"),
    "no pods and no Event": (lambda age: [s.aged(DB, age)], 1, 11, "unknown"),
}


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize("name", TWINS)
@pytest.mark.rotates("command")
def test_only_the_healthy_twin_passes(name, command):
    build, healthy, stuck, verdict = TWINS[name]
    assert Case(command, [*NODES, *build(healthy)]).run().exit_code == 0
    assert Case(command, [*NODES, *build(stuck)]).report()["verdict"] == verdict


@pytest.mark.parametrize(("age", "verdict"), [(5, "yes"), (6, "unknown")])
def test_release_is_uncertain_on_a_node_where_a_pod_hangs(age, verdict):
    release = [m.workload("DaemonSet", "logs", s.SPEC)]
    assert Case("simulate", [*NODES, *hanging(age)], release).report()["verdict"] == verdict


@pytest.mark.parametrize(
    ("manifest", "verdict", "new_pods"),
    [
        (m.quota({REPLICA_SETS: "2"}), "yes", 1),
        (m.deployment("web", 1, s.SPEC), "unknown", 0),  # a stored ReplicaSet does not show its whole template
        (m.deployment("web", 1, NEW_SPEC), "no", 0),
    ],
    ids=["higher quota", "rollback", "same release"],
)
def test_refused_replica_set_needs_a_repair(manifest, verdict, new_pods):
    report = Case("simulate", [*NODES, *refused_replica_set(FULL)], [manifest]).report()
    assert (report["verdict"], sum(bool(pod.get("node")) for pod in report["pods"])) == (verdict, new_pods)


def test_same_release_does_not_pass_after_a_webhook_denied_its_replica_set():
    case = Case("simulate", [*NODES, *refused_replica_set(s.DENIED)], [m.deployment("web", 1, NEW_SPEC)])
    assert case.report()["verdict"] == "unknown"


@pytest.mark.parametrize("reason", KUBELET_REJECTIONS)
def test_recorded_rejection_gets_the_step_of_its_reason(reason):
    failed = [s.pod(name, WEB_SET, age=1) | {"status": {"phase": "Failed", "reason": reason}} for name in "ab"]
    result = Case("explain", [*NODES, WEB, WEB_SET, *failed]).run()
    assert result.exit_code == 1
    assert KUBELET_REJECTIONS[reason].next_step in result.stdout


@pytest.mark.parametrize(("options", "has_effect"), [([], False), (["--delete", "statefulset/db"], True)])
def test_recreating_an_unchanged_workload_has_an_effect(options, has_effect):
    cluster = [*NODES, DB, *(s.pod(f"db-{ordinal}", DB) for ordinal in range(3))]
    case = Case("gate -n shop", cluster, [m.stateful_set("db", 3, s.SPEC)])
    assert case.run(*options).exit_code == 0
    assert (NO_EFFECT not in cli.run(*case.arguments, *options).stdout) == has_effect
