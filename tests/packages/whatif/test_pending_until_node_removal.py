"""Pods that stay pending until a drained node is deleted, and how they are reported."""

from __future__ import annotations

import pytest

from kschedctl.operations.cluster import Cluster
from kschedctl.operations.drain.api import DrainQuestion, drain
from kschedctl.operations.scheduler import scheduler_of
from kschedctl.reports.drain.document import document
from kschedctl.reports.layout.document import DocumentContext
from tests.support.builders import HOST, made, node, pod

_OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "dns"}


def _drained(**constraint):
    spread = {
        "maxSkew": 1,
        "topologyKey": HOST,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "dns"}},
    } | constraint
    objects = [node(f"n{i}") for i in range(3)] + [
        pod(f"dns-{i}", f"n{i}", labels={"app": "dns"}, owner=_OWNER, topologySpreadConstraints=[spread])
        for i in range(3)
    ]
    return drain(Cluster([made(o) for o in objects], scheduler_of()), DrainQuestion(nodes=["n2"]))


def test_drained_node_blocks_hostname_spread_until_it_is_deleted():
    report = _drained()
    (waiting,) = report.waits_for_removal
    assert (waiting.pod, waiting.node, waiting.avoided_by_honor) == ("default/dns-2", "n0", True)
    screen = document(report, DocumentContext())
    assert "spread constraint needs the next pod on node n2" in screen.verdict.text
    assert any("until the node is deleted" in warning for warning in screen.diagnostic.warnings)
    assert any("nodeTaintsPolicy: Honor" in step.actions[0].instruction for step in screen.diagnostic.steps)


@pytest.mark.parametrize("constraint", [{"nodeTaintsPolicy": "Honor"}, {"whenUnsatisfiable": "ScheduleAnyway"}])
def test_no_pod_waits_with_honor_taints_policy_or_schedule_anyway(constraint):
    report = _drained(**constraint)
    assert report.completes
    assert report.waits_for_removal == []
