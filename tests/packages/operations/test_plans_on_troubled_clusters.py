"""Capacity answers for a cluster that lacks a node."""

import pytest

from tests.support import manifests as m
from tests.support.autoscaled_nodes import karpenter
from tests.support.cases import Case, patched
from tests.support.check_clusters import app, nodes

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def test_shrink_offers_no_fix_that_it_would_ignore():
    members = nodes()
    cluster = [*members, *karpenter(members, 4), *app("web", "a1", "a2", cpu=3000)]

    result = Case("plan --shrink --scale shop/deploy/web=5", cluster).run()

    assert (result.report["verdict"], result.stderr) == ("no", "")
    assert [fix for fix in result.report["fixes"] if "autoscale" in fix["kinds"]] == []


@pytest.mark.parametrize(("status", "expected"), [("True", []), ("False", ["a3"]), ("Unknown", ["a3"])])
def test_overview_names_the_nodes_that_are_not_ready(status, expected):
    taint = {
        "key": f"node.kubernetes.io/{'not-ready' if status == 'False' else 'unreachable'}",
        "effect": "NoSchedule",
    }
    third = patched(m.node("a3"), status={"conditions": [{"type": "Ready", "status": status}]})
    third["spec"] = {"taints": [taint]} if expected else {"unschedulable": True}

    report = Case("capacity", [m.node("a1"), m.node("a2"), third, *app("web", "a1")]).report()

    assert (report["otherNodes"], report["unreadyNodes"]) == (["a3"], expected)
