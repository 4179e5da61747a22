"""Only the pods that a disruption would move have a say in its findings."""

import pytest

from tests.support import manifests as m
from tests.support.cases import gate
from tests.support.check_clusters import app, running

NODES = [m.node("a1", "a"), m.node("a2", "a"), m.node("b1", "b")]
IN_ZONE_A = m.pod_spec(100, nodeSelector={m.ZONE: "a"})


@pytest.mark.parametrize(
    ("objects", "is_named"),
    [(running(m.workload("DaemonSet", "agent", IN_ZONE_A), "a1", "a2"), False), (app("agent", "a1", "a2"), True)],
    ids=["DaemonSet", "Deployment"],
)
def test_daemon_set_in_one_zone_is_no_outage(in_tmp_path, objects, is_named):
    findings = gate({"survives": {"zones": 1}}, [*NODES, *objects]).report()["findings"]

    assert any("agent" in finding["message"] for finding in findings) == is_named
