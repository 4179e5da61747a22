"""Every command says when `preemptionPolicy: Never` keeps a pod from the resources of another."""

import pytest

from tests.support.builders import node, pod

NEVER = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "never"},
    "value": 100,
    "preemptionPolicy": "Never",
}


@pytest.mark.parametrize("command", ["explain", "simulate -f", "gate -f"])
@pytest.mark.parametrize(
    ("priority", "cpu", "is_named"),
    [(0, "1", True), (100, "1", False), (0, "5", False)],
    ids=["lower priority", "equal priority", "larger than the node"],
)
def test_policy_is_named_only_if_it_spares_a_pod(ask, command, priority, cpu, is_named):
    cluster = [NEVER, node("n1", cpu="4"), pod("batch", "n1", cpu="4", priority=priority)]
    new_pod = pod("web", cpu=cpu, priorityClassName="never")
    _, report = ask(f"{command} pod.json -c cluster.json --no-fixes", cluster=cluster, pod=new_pod)
    (blocked,) = report["blocked"]
    assert ("preemptionPolicy" in blocked["cause"]["text"]) == is_named
