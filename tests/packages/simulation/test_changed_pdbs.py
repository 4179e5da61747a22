"""Preemption reads the status of a PDB, which the disruption controller rewrites when the rule changes."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def pdb_that_allows_one(name):
    status = {"expectedPods": 1, "currentHealthy": 1, "desiredHealthy": 0, "disruptionsAllowed": 1}
    return m.pdb(name, maxUnavailable=1) | {"status": status}


@pytest.mark.parametrize("option", ["-f", "--patch", "--strategic-patch"])
@pytest.mark.parametrize(("protected", "victims_node"), [("web", "b1"), ("api", "a1")])
@pytest.mark.rotates("option")
def test_preemption_spares_the_pods_of_a_pdb_that_a_change_tightens(option, protected, victims_node):
    workloads = [*app("web", "a1", cpu=3000), *app("api", "b1", cpu=3000)]
    pdbs = map(pdb_that_allows_one, ["web", "api"])
    cluster = [m.node("a1"), m.node("b1"), m.priority_class("high", 1000), *workloads, *pdbs]
    urgent = m.pod("urgent", m.pod_spec(3000, priorityClassName="high"))

    report = Case(f"simulate {option} pdb.json", cluster, [urgent], pdb=m.pdb(protected, maxUnavailable=0)).report()

    assert next(pod["node"] for pod in report["pods"] if pod["name"] == "urgent") == victims_node
