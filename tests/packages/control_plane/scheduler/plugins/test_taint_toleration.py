"""TaintToleration and NodeUnschedulable."""

import pytest

from kschedctl.control_plane.scheduler.framework.versions.v1_34 import VERSION as V1_34
from tests.support.builders import UU, column, decide, node, pod, rejections, session

TAINTED = f"{UU} TaintToleration: node(s) had untolerated taint(s)"
KEY = {"key": "k", "effect": "NoSchedule"}


def rejection(taints, tolerations, **options):
    loaded = session(node("n1", taints=taints), **options)
    return rejections(decide(loaded, pod("p", tolerations=tolerations))).get("n1")


@pytest.mark.parametrize(
    ("taint", "toleration", "tolerated"),
    [
        pytest.param("k=v:NoSchedule", {"key": "k", "operator": "Equal", "value": "v"}, True, id="equal, any effect"),
        pytest.param("k=v:NoSchedule", {"key": "k", "value": "v"}, True, id="no operator is Equal"),
        pytest.param("k=v:NoSchedule", {"key": "k", "value": "w"}, False, id="other value"),
        pytest.param("k=v:NoSchedule", {"key": "k", "operator": "Exists"}, True, id="exists, value ignored"),
        pytest.param("k=v:NoSchedule", {"operator": "Exists"}, True, id="exists without key tolerates all"),
        pytest.param("k=v:NoSchedule", {"key": "j", "operator": "Exists"}, False, id="other key"),
        pytest.param(
            "k=v:NoSchedule",
            {"key": "k", "operator": "Exists", "effect": "NoExecute"},
            False,
            id="other effect",
        ),
        pytest.param(
            "k=v:NoExecute", {"key": "k", "operator": "Exists", "effect": "NoExecute"}, True, id="same effect"
        ),
        pytest.param("k:NoSchedule", {"key": "k", "operator": "Equal"}, True, id="empty values are equal"),
    ],
)
def test_toleration_must_match_taint_key_value_and_effect(taint, toleration, tolerated):
    assert rejection([taint], [toleration]) == (None if tolerated else TAINTED)


@pytest.mark.parametrize("effect", ["PreferNoSchedule", ""])
def test_prefer_no_schedule_and_empty_effects_never_filter(effect):
    assert rejection([f"k=v:{effect}"], []) is None


def test_first_untolerated_taint_is_named_in_1_34_1():
    taints = ["soft=x:PreferNoSchedule", "fine=1:NoSchedule", "bad=2:NoExecute", "worse=3:NoSchedule"]
    tolerations = [{"key": "fine", "operator": "Exists"}]
    reason = "node(s) had untolerated taint {bad: 2}"
    result = rejection(taints, tolerations, version=V1_34.at_patch(1))
    assert result == f"{UU} TaintToleration: {reason}"


@pytest.mark.parametrize(
    ("operator", "value", "tolerated"),
    [
        pytest.param("Lt", "6", True, id="5 < 6"),
        pytest.param("Lt", "5", False, id="5 < 5"),
        pytest.param("Gt", "4", True, id="5 > 4"),
        pytest.param("Gt", "5", False, id="5 > 5"),
        pytest.param("Gt", "-1", True, id="5 > -1"),
    ],
)
def test_lt_and_gt_tolerations_compare_integers_if_the_gate_is_on(operator, value, tolerated):
    toleration = [{"key": "k", "operator": operator, "value": value, "effect": "NoSchedule"}]
    gate = {"TaintTolerationComparisonOperators": True}
    assert rejection(["k=5:NoSchedule"], toleration, gates=gate) == (None if tolerated else TAINTED)


def test_more_untolerated_prefer_no_schedule_taints_lower_the_score():
    soft = ["a:PreferNoSchedule", "b:PreferNoSchedule", "c:PreferNoSchedule"]
    loaded = session(node("n1"), node("n2", taints=soft[:1]), node("n3", taints=soft))
    decision = decide(loaded, pod("p"))
    assert column(decision, "TaintToleration", "raw") == {"n1": 0, "n2": 1, "n3": 3}
    assert column(decision, "TaintToleration") == {"n1": 100, "n2": 67, "n3": 0}
    assert column(decision, "TaintToleration", "weighted") == {"n1": 300, "n2": 201, "n3": 0}


def test_untainted_nodes_all_score_100():
    decision = decide(session(node("n1"), node("n2")), pod("p"))
    assert column(decision, "TaintToleration") == {"n1": 100, "n2": 100}


def test_prefer_no_schedule_taints_with_the_same_key_count_separately():
    twice = ["a=1:PreferNoSchedule", "a=2:PreferNoSchedule"]
    decision = decide(session(node("n1", taints=twice), node("n2", taints=twice[:1])), pod("p"))
    assert column(decision, "TaintToleration", "raw") == {"n1": 2, "n2": 1}


def test_no_schedule_toleration_does_not_cover_prefer_no_schedule():
    hard = {"key": "a", "operator": "Exists", "effect": "NoSchedule"}
    decision = decide(session(node("n1", taints=["a:PreferNoSchedule"])), pod("p", tolerations=[hard]))
    assert column(decision, "TaintToleration", "raw") == {"n1": 1}


CORDON = "node.kubernetes.io/unschedulable"


@pytest.mark.parametrize(
    ("toleration", "helps"),
    [
        pytest.param(None, False, id="none"),
        pytest.param({"operator": "Exists"}, True, id="exists, no key"),
        pytest.param({"key": CORDON, "operator": "Exists"}, True, id="exists"),
        pytest.param({"key": CORDON, "operator": "Equal", "value": ""}, True, id="equal to nothing"),
        pytest.param({"key": CORDON, "operator": "Exists", "effect": "NoSchedule"}, True, id="effect NoSchedule"),
        pytest.param({"key": CORDON, "operator": "Equal", "value": "x"}, False, id="equal to something"),
        pytest.param({"key": CORDON, "operator": "Exists", "effect": "NoExecute"}, False, id="effect NoExecute"),
    ],
)
def test_cordoned_node_requires_the_unschedulable_toleration(toleration, helps):
    loaded = session(node("n1", cordoned=True))
    result = rejections(decide(loaded, pod("p", tolerations=[toleration] if toleration else [])))
    assert result == ({} if helps else {"n1": f"{UU} NodeUnschedulable: node(s) were unschedulable"})


def test_unschedulable_taint_alone_is_rejected_by_taint_toleration():
    loaded = session(node("n1", taints=[f"{CORDON}:NoSchedule"]))
    assert rejections(decide(loaded, pod("p"))) == {"n1": TAINTED}


@pytest.mark.parametrize(
    ("tolerations", "near"),
    [
        pytest.param([], "", id="no toleration"),
        pytest.param([{"key": "other", "operator": "Exists"}], "", id="of another key"),
        pytest.param([{"key": "k", "value": "w"}], " (the pod only tolerates value w)", id="other value"),
        pytest.param([{"key": "k"}], " (the pod only tolerates value (empty))", id="no value"),
        pytest.param(
            [{"key": "k", "operator": "Exists", "effect": "NoExecute"}],
            " (the pod only tolerates effect NoExecute)",
            id="other effect",
        ),
        pytest.param(
            [{"key": "k", "value": "w"}, {"key": "k", "value": "x"}, {"key": "k", "value": "w"}],
            " (the pod only tolerates value w or value x)",
            id="several",
        ),
        pytest.param(
            [{"key": "k", "operator": "Gt", "value": "5"}],
            " (the pod only tolerates value above 5)",
            id="numbers",
        ),
    ],
)
def test_detail_shows_how_a_similar_toleration_differs_from_the_taint(tolerations, near):
    gates = {"TaintTolerationComparisonOperators": True}
    loaded = session(node("n1", taints=["k=v:NoSchedule"]), every_failure=True, gates=gates)
    (detail,) = decide(loaded, pod("p", tolerations=tolerations)).row_details(0)
    assert detail.text == f"Untolerated taint k=v:NoSchedule{near}"
