"""`kschedctl drain --replace` against the same steps, carried out with kubectl."""

from tests.e2e.cluster import Pods
from tests.support import manifests as m


def test_upgrade_with_zonal_volumes_needs_a_surge(cluster):
    cluster.add_nodes("b1")
    database = m.stateful_set("db", 2, m.pod_spec(1000), zonal=True, podManagementPolicy="Parallel")
    cluster.apply(m.storage_class(), database, m.pdb("db", maxUnavailable=1))
    cluster.expect(db=Pods(running=2))
    cluster.add_nodes("a1")
    snapshot = cluster.snapshot()
    upgrade = ("drain", "-l", "pool=general", "--replace")
    without_surge = snapshot.predict(*upgrade, "--max-surge=0")
    with_surge = snapshot.predict(*upgrade)

    # Without a surge node, the first replica cannot leave zone b, and the PDB then protects the second.
    outcomes = [cluster.drain("a1")]
    cluster.delete_nodes("a1")
    cluster.add_nodes("a1-new-1")
    outcomes.append(cluster.drain("b1"))
    assert outcomes == ["drained", "blocked"]
    cluster.expect(db=Pods(running=1, pending=1))
    without_surge.check(passed=False, pending=1)
    without_surge.compare("blocked step", without_surge.report["upgrade"]["blockedStep"], len(outcomes))

    # Undo the blocked step, and repeat it with one surge node.
    cluster.kubectl("uncordon", "b1")
    cluster.expect(db=Pods(running=2))
    cluster.add_nodes("b1-new-1")
    assert cluster.drain("b1") == "drained"
    cluster.delete_nodes("b1")
    cluster.expect(db=Pods(running=2))
    with_surge.check(passed=True, pending=0)
    with_surge.check_nodes("db", cluster.nodes_of("db"))
    without_surge.compare("smallest surge", without_surge.report["upgrade"]["smallestSurge"], 1)
