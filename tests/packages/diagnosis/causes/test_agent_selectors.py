"""A node agent that selects the wrong nodes is blamed for the rule that excludes them."""

import pytest

from kschedctl.diagnosis.causes.agents.faults import daemon_set_fault
from tests.support import manifests as m
from tests.support.builders import made, node, session


def requiring(key, value):
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}


@pytest.mark.parametrize(
    ("selector", "affinity", "field"),
    [
        pytest.param({"pool": "web"}, m.one_per_node("agent")["affinity"], "nodeSelector", id="pod anti-affinity"),
        pytest.param({"pool": "web"}, requiring("pool", "training"), "nodeSelector", id="matching node affinity"),
        pytest.param({"gpu": "yes"}, requiring("pool", "training"), "nodeSelector", id="missing label"),
        pytest.param({"pool": "trainig"}, requiring("gpu", "yes"), "nodeSelector", id="typo"),
        pytest.param({"pool": "training"}, requiring("pool", "web"), "affinity", id="matching nodeSelector"),
        pytest.param({"pool": "web"}, requiring("gpu", "yes"), "affinity", id="label that the affinity needs"),
    ],
)
def test_fault_names_the_rule_that_excludes_the_nodes(selector, affinity, field):
    cluster = session([node("n1", labels={"pool": "training"})]).cluster
    agent = made(m.workload("DaemonSet", "agent", m.pod_spec(100, nodeSelector=selector, affinity=affinity)))

    fault = daemon_set_fault(cluster, agent, cluster.nodes.objects)

    assert fault.field == f"spec.template.spec.{field}"
    assert f"{field} of DaemonSet" in fault.facts[0]
