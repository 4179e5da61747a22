"""A suggested fix for a cordoned, tainted node removes all blocking taints, regardless of their order."""

import json
from itertools import permutations
from pathlib import Path

import pytest

from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from tests.support import manifests as m
from tests.support.builders import node, pod
from tests.support.cases import Case
from tests.support.check_clusters import app

TAINTS = ("node.kubernetes.io/unschedulable:NoSchedule", "a=b:NoSchedule", "c:NoExecute")


@pytest.mark.parametrize("taints", list(permutations(TAINTS)), ids=" ".join)
def test_fix_removes_all_blocking_taints_in_any_order(run, tmp_path, monkeypatch, taints):
    monkeypatch.chdir(tmp_path)
    Path("cluster.json").write_text(json.dumps(node("n1", cordoned=True, taints=taints)))
    Path("pod.json").write_text(json.dumps(pod("p")))
    result = run("explain", "pod.json", "-c", "cluster.json", "--suggest")
    assert (result.code, result.err) == (1, "")
    words = " ".join(result.out.split())
    assert "uncordon n1 and remove taint" in words
    assert "remove taint c:NoExecute from n1" in words
    assert "remove taint a=b:NoSchedule from n1" in words


def test_plan_reports_pod_with_unknown_scheduler_name(run, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shapes = [{"name": "a", "like": "n1", "pricePerHour": 1}]
    catalogue = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": shapes}
    Path("cluster.json").write_text(json.dumps(node("n1")))
    Path("pod.json").write_text(json.dumps(pod("p", schedulerName="other")))
    Path("catalogue.json").write_text(json.dumps(catalogue))
    result = run("plan", "pod.json", "--catalogue", "catalogue.json", "-c", "cluster.json")
    assert (result.code, result.err) == (1, "")
    assert "asks for the scheduler other" in " ".join(result.out.split())


@pytest.mark.parametrize(
    ("taint", "opened"),
    [
        pytest.param("a=b:PreferNoSchedule", True, id="a taint that keeps no pod away"),
        pytest.param("a=b:NoSchedule", False, id="a taint by which somebody closes the node"),
    ],
)
def test_uncordon_is_not_suggested_for_node_with_noschedule_taint(run, tmp_path, monkeypatch, taint, opened):
    monkeypatch.chdir(tmp_path)
    Path("cluster.json").write_text(json.dumps(node("n1", cordoned=True)))
    Path("pod.json").write_text(json.dumps(pod("p")))
    result = run("explain", "pod.json", "-c", "cluster.json", "--taint", f"n1 {taint}")
    assert (result.code, result.err) == (1, "")
    assert ("uncordon n1." in result.out) is opened


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(("zone", "is_tried"), [("a", False), ("b", True)])
def test_uncordon_is_tried_only_for_node_that_outlasts_the_loss(monkeypatch, zone, is_tried):
    kinds = set()
    simulate = Trials.result

    def recorded(self, question, steps):
        kinds.update(step.kind for step in steps)
        return simulate(self, question, steps)

    monkeypatch.setattr(Trials, "result", recorded)
    zones = {"a0": "a", "a1": "a", "a2": "a", "b0": "b", "b1": "b"}
    nodes = [*(m.node(*pair) for pair in zones.items()), node("spare", zone, cordoned=True)]
    Case("check", [*nodes, *app("web", "a0", "a1", "a2", cpu=3000)]).run()
    assert kinds
    assert (FixKind.UNCORDON in kinds) is is_tried
