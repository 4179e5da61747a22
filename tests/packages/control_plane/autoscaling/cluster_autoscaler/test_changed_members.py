"""Cluster Autoscaler judges a group by a member as it is after the changes."""

import json
from pathlib import Path

import pytest

from tests.support.builders import pod
from tests.support.cluster_autoscaler import asg, group, groups_file, member, status
from tests.support.own_formats import scenario
from tests.support.whatif import replica

HOLD = "hold:NoSchedule"
SSD = {"disk": "ssd"}
TAINT_ALL = {"taint": f"* {HOLD}"}
OPTIONS = "-c cluster.json --autoscale --no-fixes"


def write(name, data):
    Path(name).write_text(json.dumps(data))


def full_group(tainted=()):
    """Two nodes without free capacity for another pod of 3 cpu."""
    return [
        *(member(name, labels=SSD, taints=[HOLD] if name in tainted else []) for name in ("n1", "n2")),
        replica("w1", "n1", cpu="3"),
        replica("w2", "n2", cpu="3"),
        status(group(asg("main"), 2)),
    ]


@pytest.fixture
def gets_node(ask):
    def run(command, changes, tainted=(), **spec):
        write("changes.json", changes)
        files = {"cluster": full_group(tainted), "new": pod("new", cpu="3", **spec)}
        code, _ = ask(f"{command} new.json --changes changes.json {OPTIONS}", **files)
        return code == 0

    return run


def taint_patch(name):
    patch = [{"op": "add", "path": "/spec/taints", "value": [{"key": "hold", "effect": "NoSchedule"}]}]
    return {"json-patch": {"object": f"node/{name}", "patch": patch}}


@pytest.mark.parametrize("command", ["simulate", "explain", "capacity"])
@pytest.mark.parametrize(
    "changes",
    [
        pytest.param([TAINT_ALL], id="taint"),
        pytest.param([taint_patch("n1"), taint_patch("n2")], id="patch"),
        pytest.param([{"label": "* disk-"}], id="removed label"),
        pytest.param([{"label": "* disk=hdd"}], id="changed label"),
        pytest.param([TAINT_ALL, {"remove-node": "*"}], id="last members are gone"),
        pytest.param([{"remove-node": "n1"}, TAINT_ALL], id="untainted member is gone"),
        pytest.param([{"cordon": "n1"}, {"taint": f"n2 {HOLD}"}], id="untainted member is cordoned"),
    ],
)
@pytest.mark.rotates("command")
def test_group_does_not_grow_for_a_pod_that_its_members_reject(gets_node, command, changes):
    assert not gets_node(command, changes, nodeSelector=SSD)


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param([{"taint": f"n1 {HOLD}"}], id="one member"),
        pytest.param([TAINT_ALL, {"taint": f"* {HOLD}-"}], id="undone"),
        pytest.param([{"cordon": "*"}], id="cordon"),
        pytest.param([{"remove-node": "*"}], id="no members"),
        pytest.param([{"taint": "* status-taint.cluster-autoscaler.kubernetes.io/hold:NoSchedule"}], id="status"),
        pytest.param([{"taint": "* node.kubernetes.io/out-of-service:NoExecute"}], id="out of service"),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_group_grows_after_other_changes(gets_node, changes):
    assert gets_node("simulate", changes, nodeSelector=SSD)


@pytest.mark.usefixtures("certain_answers")
def test_group_grows_for_a_pod_that_tolerates_the_new_taint(gets_node):
    assert gets_node("simulate", [TAINT_ALL], tolerations=[{"key": "hold", "operator": "Exists"}])


def test_declared_template_takes_precedence(gets_node):
    write("groups.json", groups_file({"name": asg("main"), "template": {"taints": [], "labels": SSD}}))
    assert gets_node("simulate --node-groups groups.json", [TAINT_ALL, {"label": "* disk-"}], nodeSelector=SSD)


def test_new_node_does_not_get_what_was_allowed_by_hand(gets_node):
    assert not gets_node("simulate", [{"label": "* team=a"}], nodeSelector={"team": "a"})
    assert not gets_node("simulate", [{"taint": f"* {HOLD}-"}], tainted=["n1", "n2"])


@pytest.mark.parametrize("tainted", [["n1", "n2"], ["n2"]])
def test_node_loss_fails_with_taints_from_changes_or_from_the_input(ask, tainted):
    changes = [{"taint": f"{name} {HOLD}"} for name in tainted]
    survives = {"survives": {"nodes": 1}}
    _, changed = ask(f"gate gate.json {OPTIONS}", cluster=full_group(), gate=scenario(survives, changes=changes))
    _, loaded = ask(f"gate gate.json {OPTIONS}", cluster=full_group(tainted), gate=scenario(survives))
    assert changed["verdict"] == loaded["verdict"] == "no"
