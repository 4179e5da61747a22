"""The fix for replicas on one node edits the constraint that exists, and names every field that it sets."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SOFT = {
    "maxSkew": 1,
    "topologyKey": m.HOSTNAME,
    "whenUnsatisfiable": "ScheduleAnyway",
    "labelSelector": m.selector("web"),
}


def check(*constraints, other_node_cpu=4000):
    workload = app("web", "a1", "a1", pod={"topologySpreadConstraints": list(constraints)})
    return (
        Case("check --fail-on interrupted", [m.node("a1"), m.node("a2", cpu=other_node_cpu), *workload]).run().report
    )


@pytest.mark.parametrize(
    ("constraint", "fields", "weakness"),
    [
        (SOFT, ["matchLabelKeys"], "old revision"),
        (SOFT | {"matchLabelKeys": ["pod-template-hash"]}, ["whenUnsatisfiable", "nodeTaintsPolicy"], "preference"),
    ],
)
def test_existing_constraint_is_edited(constraint, fields, weakness):
    report = check(constraint)
    fix = report["fixes"][0]

    paths = [operation["path"] for operation in fix["changes"][0]["patch"] if operation["op"] != "test"]
    assert paths == [f"/spec/template/spec/topologySpreadConstraints/0/{field}" for field in fields]
    assert all(field in fix["text"] for field in fields)
    assert weakness in report["blocked"][0]["cause"]["text"]


def test_constraint_on_another_key_stays():
    fix = check(SOFT | {"topologyKey": m.ZONE})["fixes"][0]

    assert fix["changes"][0]["patch"][-1]["path"].endswith("/topologySpreadConstraints/-")
    assert "matchLabelKeys" in fix["text"]


def test_edit_that_does_not_spread_the_pods_is_not_suggested():
    assert not any("spread-add" in fix["kinds"] for fix in check(SOFT, other_node_cpu=100)["fixes"])
