"""A failed node is treated as `--fail-mode` says: its Node is about to be deleted, or it stays with all its pods."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.pull_requests import app

UNREACHABLE = "node.kubernetes.io/unreachable"
NODES = [m.node(name, "a") for name in ("a1", "a2", "a3")]
GONE = ("--fail-mode", "gone")


def dead_node(name, minutes):
    node = s.node(name)
    node["spec"]["taints"] = [{"key": UNREACHABLE, "effect": effect} for effect in ("NoSchedule", "NoExecute")]
    condition = s.condition("Ready", "Unknown", "NodeStatusUnknown", age=minutes or 0)
    node["status"]["conditions"] = [] if minutes is None else [condition]
    return node


def agent(image, **fields):
    return m.workload(
        "DaemonSet", "logs", m.pod_spec(100, image=image, tolerations=[{"operator": "Exists"}]), **fields
    )


def cluster(*minutes):
    """Return two healthy nodes and some that failed so long ago, each with a pod of the agent."""
    dead = [dead_node(f"d{number}", age) for number, age in enumerate(minutes)]
    nodes = [s.node("a1"), s.node("a2"), *dead]
    old = s.aged(agent("example.com/logs:1"), 600)
    pods = [s.pod(f"logs-{name}", old, on=name, ready=name < "d") for name in (n["metadata"]["name"] for n in nodes)]
    return [*nodes, old, *pods]


@pytest.mark.parametrize("command", ["gate", "simulate"])
@pytest.mark.parametrize(
    ("minutes", "flags", "verdict"),
    [
        ((1,), GONE, "yes"),
        ((1, 9), GONE, "yes"),
        ((11,), GONE, "no"),
        ((None,), GONE, "no"),
        ((1, 11), GONE, "no"),
        ((1,), ("--fail-mode", "unreachable"), "no"),
        ((1,), (), "no"),
    ],
)
@pytest.mark.rotates("command")
def test_update_of_daemon_set_waits_for_no_node_that_is_about_to_go(in_tmp_path, command, minutes, flags, verdict):
    result = cli.ask_json(f"{command} --no-fixes", cluster(*minutes), [agent("example.com/logs:2")], *flags)

    assert result.report["verdict"] == verdict


def test_update_that_is_stuck_on_such_a_node_goes_on(in_tmp_path):
    objects = cluster(1)
    objects[-1]["metadata"]["deletionTimestamp"] = s.ago(0)

    result = cli.ask_json("gate --no-fixes", objects, [agent("example.com/logs:2")], *GONE)

    assert result.report["verdict"] == "yes"


@pytest.mark.parametrize(("cpu", "verdict"), [(1000, "yes"), (3000, "unknown")])
def test_other_pods_of_such_a_node_still_need_room(in_tmp_path, cpu, verdict):
    deployment, replica_set = s.deployment("db", 1, m.pod_spec(2500))
    objects = [*cluster(1), deployment, replica_set, s.pod("db-abc-1", replica_set, on="d0", ready=False)]

    result = cli.ask_json("gate --no-fixes", objects, [agent("example.com/logs:2"), app("web", 2, cpu)], *GONE)

    assert result.report["verdict"] == verdict


@pytest.mark.parametrize(
    ("hard", "flags", "code"),
    [
        ({"count/pods": "7"}, ("--fail-mode", "unreachable"), 1),
        ({"count/pods": "7"}, (), 2),
        ({"count/pods": "7"}, GONE, 0),
        ({"count/pods": "10"}, ("--fail-mode", "unreachable"), 0),
        ({"pods": "7", "requests.cpu": "3"}, ("--fail-mode", "unreachable"), 0),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_pods_of_an_unreachable_node_stay_in_the_object_count(gate, hard, flags, code):
    options = ("--survive", "nodes=1", "--no-fixes", "--orders", "2", *flags)

    done, _ = gate([m.quota(hard), app("web", 3)], [m.quota(hard), app("web", 6)], *options, nodes=NODES)

    assert done.code == code
