"""`explain node/NAME` follows a real drain."""

from tests.support import cli
from tests.support import manifests as m


def test_stuck_drain_fails_until_the_printed_fix_is_applied(cluster):
    def report(*arguments):
        return cli.run(*arguments, "-o", "json").report

    cluster.add_nodes("a1")
    cluster.apply(m.deployment("web", 3, m.pod_spec(100)))
    cluster.add_nodes("b1")
    cluster.kubectl("cordon", "a1")
    assert report("explain", "node/a1")["verdict"] == "yes"

    cluster.apply(m.pdb("web", maxUnavailable=0))
    assert cluster.drain("a1") == "blocked"
    stuck = report("explain", "node/a1")
    assert stuck["verdict"] == "no"
    assert stuck["blocked"] == report("drain", "a1")["blocked"]

    for change in stuck["fixes"][0]["changes"]:
        for command in change["commands"]:
            cluster.shell(command)
    cluster.settle()
    assert report("explain", "node/a1")["verdict"] == "yes"
    assert cluster.drain("a1") == "drained"
