"""A kubelet under disk or PID pressure admits only critical pods, even if the others tolerate its taint."""

import pytest

from tests.support import manifests as m
from tests.support.findings import BASE, PROBE, YES, outcome


def cluster(taint="disk-pressure"):
    taints = [{"key": f"node.kubernetes.io/{taint}", "effect": "NoSchedule"}]
    return [*BASE, m.node("a3") | {"spec": {"taints": taints}}]


def agent(**fields):
    return m.workload("DaemonSet", "agent", m.pod_spec(10, **fields))


@pytest.mark.parametrize("question", ["simulate", "gate"])
@pytest.mark.parametrize("taint", ["disk-pressure", "pid-pressure"])
@pytest.mark.parametrize("workload", [agent(), m.deployment("pinned", 1, m.pod_spec(10, nodeName="a3"))])
def test_pod_on_a_node_under_pressure_is_unknown(run_on, question, taint, workload):
    assert outcome(run_on, question, cluster(taint), [workload]) == (2, {"node-pressure"})


def test_pod_that_the_kubelet_admits_or_never_gets_passes(run_on):
    assert outcome(run_on, "gate", cluster(), [agent(priorityClassName="system-node-critical")]) == YES
    assert outcome(run_on, "gate", cluster("memory-pressure"), [agent()]) == YES
    assert outcome(run_on, "gate", cluster(), [m.deployment("web", 3, m.pod_spec(10))]) == YES
    assert outcome(run_on, "gate", [*cluster(), agent()], [PROBE]) == YES
