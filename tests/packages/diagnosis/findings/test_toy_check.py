"""A check that is registered once holds in every command."""

import json

import pytest

from kschedctl.diagnosis.findings import registry
from kschedctl.diagnosis.findings.finding import Weight
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.simulation.stages import Stage
from tests.support import manifests as m

NODES = [m.node("a1"), m.pod("old", m.pod_spec(100, nodeName="a1"))]


@pytest.fixture(params=list(Weight))
def weight(request, monkeypatch):
    monkeypatch.setattr(registry, "_CHECKS", dict(registry.all_checks()))
    monkeypatch.setattr(registry, "_RUNNERS", {subject: [*runners] for subject, runners in registry._RUNNERS.items()})
    check = registry.register("toy", Stage.START, request.param, "A toy.", "a toy objects")

    @registry.runs_on(CreatedPods)
    def toys(created):
        if any(record.pod.labels.get("app") == "toy" for record in created.pods):
            yield check.finding("it is a toy")

    return request.param


def test_weight_decides_the_verdict_and_the_exit_code_of_every_command(run_on, command, weight):
    code, out = run_on(command, NODES, [m.pod("toy", m.pod_spec(1000))], "-o", "json")
    report = json.loads(out)
    expected = {Weight.BLOCKER: (1, "no"), Weight.UNKNOWN: (2, "unknown"), Weight.NOTE: (0, "yes")}
    assert (code, report["verdict"]) == expected[weight]
    assert [(f["weight"], f["stage"]) for f in report["findings"] if f["code"] == "toy"] == [(weight, "start")]


def test_check_leaves_other_pods_alone(run_on, command, weight):
    assert run_on(command, NODES, [m.pod("web", m.pod_spec(1000))])[0] == 0
