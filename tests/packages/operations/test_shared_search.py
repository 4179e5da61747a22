"""Listed pending pods with one cause share a search for fixes."""

import json
from pathlib import Path

import pytest

from kschedctl.operations.shared.fixes import pod_questions
from tests.support import cli
from tests.support import manifests as m
from tests.support.report_fixes import workload_fixes

pytestmark = pytest.mark.usefixtures("in_tmp_path")

FULL_NODE = [m.node("a1"), m.pod("filler", m.pod_spec(3500, nodeName="a1"))]
WAITING = [m.pod(f"fig-{index}", m.pod_spec(1000 + index)) for index in range(4)]


@pytest.mark.parametrize("command", ["explain", "preempt"])
def test_pods_with_one_cause_get_no_search_of_their_own(command, monkeypatch):
    searched = []
    monkeypatch.setattr(pod_questions, "fixes_for_pod", lambda request, *_: searched.append(request.pod.name) or [])
    stray = m.pod("stray", m.pod_spec(100, nodeSelector={"pool": "genral"}))

    items = cli.ask_json(command, [*FULL_NODE, *WAITING, stray]).report["items"]

    assert searched == ["stray"]
    assert [fix["proof"] for item in items for fix in item["fixes"][:1]] == ["passes"] * len(WAITING)


@pytest.mark.parametrize("fields", [{}, {"nodeSelector": {m.HOSTNAME: "a1"}}, {"nodeSelector": {"pool": "genral"}}])
def test_fix_passes_for_each_pod_that_lists_it_as_tested(fields):
    cluster = [*FULL_NODE, *WAITING, m.pod("odd", m.pod_spec(2000, **fields))]

    for item in cli.ask_json("explain", cluster).report["items"]:
        name = item["pod"]["name"]
        assert name == "odd" or workload_fixes(item)[0] == item["fixes"][0]
        for fix in (fix for fix in item["fixes"] if fix["proof"] == "passes"):
            Path("fix.json").write_text(json.dumps([change["entry"] for change in fix["changes"]]))
            assert cli.ask(f"explain {m.NAMESPACE}/pod/{name} --no-fixes --changes fix.json", cluster).passed


def test_fix_of_one_pod_does_not_edit_the_others():
    pods = [m.pod(f"fig-{index}", m.pod_spec(100 + index, nodeSelector={"pool": "genral"})) for index in range(4)]

    for item in cli.ask_json("explain", [m.node("a1"), *pods]).report["items"]:
        assert {change["object"]["name"] for change in item["fixes"][0]["changes"]} == {item["pod"]["name"]}
