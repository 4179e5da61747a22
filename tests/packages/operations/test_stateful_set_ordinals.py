"""A surplus pod never stands in for a missing ordinal. Each false pass here has a healthy twin."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import patched
from tests.support.moving_clusters import NODES, OLD, ask, deleted

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SPEC = m.pod_spec(100)
POLICIES = pytest.mark.parametrize("policy", ["Parallel", "OrderedReady"])


def db(replicas, policy="Parallel", spec=SPEC, **fields):
    return m.stateful_set("db", replicas, spec, podManagementPolicy=policy, **fields)


def running(manifest, ordinals, room=0):
    """Return a StatefulSet, its pods and a quota that has `room` for that many more."""
    live = s.observed(manifest, OLD, replicas=len(ordinals))
    hard = {"pods": str(len(ordinals) + room)}
    quota = m.quota(hard) | {"status": {"hard": hard, "used": {"pods": str(len(ordinals))}}}
    return [live, quota, *(s.pod(f"db-{ordinal}", live, "a1", OLD) for ordinal in ordinals)]


def first_fix(command, cluster, release=()):
    report = cli.ask_json(command, [*NODES, *cluster], release).report
    return report["fixes"][0]["proof"], [change["object"]["name"] for change in report["fixes"][0]["changes"]]


@POLICIES
@pytest.mark.parametrize("spec", [SPEC, m.pod_spec(100, image="example.com/app:2")], ids=["scaled", "updated"])
@pytest.mark.parametrize(("replicas", "room", "verdict"), [(3, 0, "no"), (2, 0, "yes"), (3, 1, "yes")])
def test_scale_down_with_a_gap_needs_quota_for_it_first(policy, spec, replicas, room, verdict):
    cluster = running(db(8, policy), [0, 1, 5], room)

    assert ask("gate --kubernetes-version 1.37", cluster, [db(replicas, policy, spec)])["verdict"] == verdict


@pytest.mark.parametrize(("policy", "verdict"), [("Parallel", "yes"), ("OrderedReady", "no")])
def test_parallel_deletes_surplus_pods_first_from_1_38(policy, verdict):
    cluster = running(db(8, policy), [0, 1, 5])

    assert ask("simulate --kubernetes-version 1.38 --scale shop/sts/db=3", cluster)["verdict"] == verdict


@POLICIES
@pytest.mark.parametrize(("room", "verdict"), [(0, "no"), (1, "yes")])
def test_new_first_ordinal_needs_quota_before_the_old_one_goes(policy, room, verdict):
    cluster = running(db(2, policy), [0, 1], room)

    assert ask("gate", cluster, [db(2, policy, ordinals={"start": 1})])["verdict"] == verdict


@pytest.mark.parametrize("command", ["explain", "check", "simulate"])
def test_deadlock_is_reported_and_the_step_deletes_the_fewest_surplus_pods(command):
    cluster = running(db(3), [0, 1, 5, 6])

    assert ask(command, cluster)["verdict"] == "no"
    assert first_fix(command, cluster)[1] == ["db-6"]


def test_gate_step_deletes_the_surplus_pod():
    assert first_fix("gate", running(db(8), [0, 1, 5]), [db(3)]) == ("passes", ["db-5"])


def test_quota_is_raised_if_the_surplus_pods_are_too_few():
    assert first_fix("gate", running(db(8), [0, 5]), [db(3)]) == ("passes", ["team"])


def test_deleted_surplus_pod_is_not_recreated():
    report = ask("simulate --delete shop/pod/db-5", running(db(3), [0, 1, 5]))

    assert (report["verdict"], [pod["name"] for pod in report["pods"]]) == ("yes", ["db-2"])


def test_deadlock_does_not_fail_another_release():
    other = m.deployment("other", 1, SPEC, namespace="default")

    assert ask("gate", running(db(3), [0, 1, 5]), [other])["verdict"] == "yes"


@pytest.mark.parametrize(("failed", "verdict"), [(["db-2", "db-3"], "no"), (["db-3"], "yes"), (["db-2"], "yes")])
def test_ordered_scale_down_stops_at_two_unavailable_surplus_pods(failed, verdict):
    status = {"phase": "Failed", "conditions": [{"type": "Ready", "status": "False"}]}
    objects = running(db(4, "OrderedReady"), range(4))
    cluster = [obj | {"status": status} if obj["metadata"]["name"] in failed else obj for obj in objects]

    assert ask("gate", cluster, [db(2, "OrderedReady")])["verdict"] == verdict


@POLICIES
@pytest.mark.parametrize("phase", ["Running", "Failed"])
@pytest.mark.parametrize("spec", [SPEC, m.pod_spec(200)], ids=["same", "updated"])
@pytest.mark.parametrize(("minutes", "verdict"), [(60, "no"), (-0.2, "yes")])
def test_replica_that_outlives_its_grace_period_keeps_its_name(policy, phase, spec, minutes, verdict):
    *rest, last = running(db(2, policy), range(2), room=1)
    cluster = [*rest, patched(deleted(last, minutes), status={"phase": phase})]

    assert ask("gate", cluster, [db(2, policy, spec)])["verdict"] == verdict
