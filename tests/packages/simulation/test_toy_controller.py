"""A new controller is one class and one registration, and then acts in every command."""

from functools import partial

import pytest

from kschedctl import Cluster, RemoveNode
from kschedctl.errors import EndlessError
from kschedctl.objects.node import Node
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.registry import CONTROLLERS
from kschedctl.simulation.nodes.lifecycle import add_nodes
from tests.support.own_formats import VERSION, catalogue, scenario
from tests.support.whatif import made, node, placements, pod, replica, run, workload


class ToyAutoscaler(Controller):
    """Adds one node when a pod is pending."""

    def wanted(self, api_state):
        return any(task.pending for task in api_state.tracked_pods)

    def on_idle(self, api_state):
        if api_state.find(Node, "spare") or not self.wanted(api_state):
            return False
        add_nodes(api_state, made(node("spare", cpu="8")), 1)
        return True


class SpareNode(ToyAutoscaler):
    """Adds it in any case. `capacity` and `plan --shrink` start from a cluster without pending pods."""

    def wanted(self, api_state):
        return True


@pytest.fixture
def register():
    before = list(CONTROLLERS)
    yield CONTROLLERS.append
    CONTROLLERS[:] = before


FULL = [node("a", cpu="2"), node("b", cpu="2"), replica("x", "a", cpu="2"), replica("y", "b", cpu="2")]


@pytest.fixture
def answer(ask):
    return partial(
        ask,
        c=FULL,
        pod=pod("new", cpu="2"),
        urgent=pod("urgent", cpu="2", priority=10),
        survives=scenario({"survives": {"nodes": 1}}),
        drainable=scenario({"drainable": "*"}),
        none=catalogue("a", limit=0),
        sweep=VERSION | {"kind": "Sweep", "axes": [{"loseNodes": "*"}]},
    )


@pytest.mark.parametrize(
    ("controller", "command"),
    [
        (ToyAutoscaler, "simulate -f pod.json"),
        (ToyAutoscaler, "simulate -f pod.json --effects immediate"),
        (ToyAutoscaler, "simulate -f pod.json --queue replay"),
        (ToyAutoscaler, "drain a"),
        (ToyAutoscaler, "gate survives.json"),
        (ToyAutoscaler, "gate drainable.json"),
        (ToyAutoscaler, "sweep sweep.json --jobs 1"),
        (ToyAutoscaler, "plan pod.json --catalogue none.json"),
        (ToyAutoscaler, "plan --catalogue none.json --survive nodes=1"),
        (SpareNode, "plan --shrink"),
        (ToyAutoscaler, "explain pod.json --drain a"),
        (SpareNode, "capacity pod.json --target 1"),
    ],
)
@pytest.mark.usefixtures("without_fixes")
def test_custom_controller_that_adds_a_node_makes_every_command_pass(answer, register, controller, command):
    assert answer(f"{command} -c c.json")[0] == 1
    register(controller)
    assert answer(f"{command} -c c.json")[0] == 0


def test_controller_acts_in_preempt_and_compare(answer, register):
    def results():
        (victim,) = answer("preempt urgent.json -c c.json")[1]["aftermath"]["victims"]
        return victim["node"], repr(answer("compare pod.json --to-version 1.36 -c c.json")).count("'placed': 1")

    assert results() == (None, 0)
    register(ToyAutoscaler)
    assert results() == ("spare", 2)


def test_controller_acts_in_a_transaction_and_is_undone(answer, register):
    answer("simulate -c c.json")
    register(ToyAutoscaler)
    with Cluster.load("c.json").transaction() as outer:
        with outer.fork() as trial:
            trial.apply(RemoveNode("a"))
            assert [(result.pod, result.node) for result in trial.settle()] == [("default/x", "spare")]
            assert trial.place(pod("more", cpu="2")).node == "spare"
        assert (outer.nodes, outer.node_of("x"), outer.node_of("more")) == (("a", "b"), "a", None)


def test_node_added_during_a_run_gets_its_daemon_set_pods(register):
    register(ToyAutoscaler)
    result = run([*FULL, workload("DaemonSet", "agent"), pod("waits", cpu="2")])
    assert list(placements(result).values()) == ["spare", "spare"]


def test_controller_that_never_converges_is_an_error(register):
    register(type("Restless", (Controller,), {"on_idle": lambda self, api_state: True}))
    with pytest.raises(EndlessError, match="still changing"):
        run(FULL)
