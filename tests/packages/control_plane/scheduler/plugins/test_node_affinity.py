"""NodeAffinity and NodeName."""

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from tests.support.builders import UU, column, decide, feasible, node, pod, profile, rejections, session

MISMATCH = f"{UU} NodeAffinity: node(s) didn't match Pod's node affinity/selector"
ENFORCED = f"{UU} NodeAffinity: node(s) didn't match scheduler-enforced node affinity"
CONFINED = f"{UU} : node(s) didn't satisfy plugin(s) [NodeAffinity]"


def labelled(**cells):
    """Build a node for each name with the given `disk` label. None omits the label."""
    return [node(name, labels={} if disk is None else {"disk": disk}) for name, disk in cells.items()]


def expression(key, operator, *values):
    return {"key": key, "operator": operator, "values": list(values)}


def term(*expressions, fields=()):
    return {"matchExpressions": list(expressions), "matchFields": list(fields)}


def named(*names):
    return term(fields=[expression("metadata.name", "In", *names)])


def required(*terms):
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": list(terms)}}}


def preferred(*weighted):
    listed = [{"weight": weight, "preference": preference} for weight, preference in weighted]
    return {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": listed}}


@pytest.mark.parametrize(
    ("operator", "values", "matching"),
    [
        pytest.param("In", ["ssd", "nvme"], ["ssd"], id="In"),
        pytest.param("NotIn", ["ssd"], ["bare", "five"], id="NotIn takes absent keys"),
        pytest.param("Exists", [], ["five", "ssd"], id="Exists"),
        pytest.param("DoesNotExist", [], ["bare"], id="DoesNotExist"),
        pytest.param("Gt", ["4"], ["five"], id="Gt"),
        pytest.param("Lt", ["6"], ["five"], id="Lt"),
        pytest.param("Gt", ["5"], [], id="Gt is strict"),
        pytest.param("Gt", ["x"], [], id="an operand that is no number never matches"),
    ],
)
def test_each_match_expression_operator_selects_matching_nodes(operator, values, matching):
    loaded = session(labelled(bare=None, five="5", ssd="ssd"))
    decision = decide(loaded, pod("p", affinity=required(term(expression("disk", operator, *values)))))
    assert [n for n in ("bare", "five", "ssd") if n not in rejections(decision)] == matching
    assert set(rejections(decision).values()) <= {MISMATCH}


def test_terms_are_ored_and_expressions_anded():
    loaded = session(
        node("a", labels={"x": "1", "y": "1"}), node("b", labels={"x": "1"}), node("c", labels={"z": "1"})
    )
    both = term(expression("x", "Exists"), expression("y", "Exists"))
    alone = term(expression("z", "Exists"))
    assert feasible(decide(loaded, pod("p", affinity=required(both, alone)))) == ["a", "c"]


def test_node_selector_and_node_affinity_must_both_match():
    loaded = session(
        node("a", labels={"x": "1", "y": "1"}), node("b", labels={"x": "1"}), node("c", labels={"y": "1"})
    )
    candidate = pod("p", nodeSelector={"y": "1"}, affinity=required(term(expression("x", "Exists"))))
    assert feasible(decide(loaded, candidate)) == ["a"]


@pytest.mark.parametrize(
    ("terms", "passing", "others"),
    [
        pytest.param([named("n1")], ["n1"], CONFINED, id="one name"),
        pytest.param([named("n1"), named("n2")], ["n1", "n2"], CONFINED, id="names of several terms are joined"),
        pytest.param([named("n1"), term(expression("disk", "Exists"))], ["n1", "n3"], MISMATCH, id="one term without"),
        pytest.param([named("gone")], [], CONFINED, id="a node that does not exist"),
        pytest.param([named("n1"), term()], ["n1"], MISMATCH, id="an empty term ends the narrowing, matches nothing"),
    ],
)
def test_match_fields_on_node_name_narrows_nodes_in_pre_filter(terms, passing, others):
    loaded = session(labelled(n1=None, n2=None, n3="ssd"))
    result = rejections(decide(loaded, pod("p", affinity=required(*terms))))
    assert result == {n: others for n in ("n1", "n2", "n3") if n not in passing}


@pytest.mark.parametrize(
    ("label", "bound", "told"),
    [
        (
            "151",
            "150.1",
            ("Node affinity requires build Gt [150.1] (not an integer, so it never matches); node has build=151"),
        ),
        ("1.5k", "150", "Node affinity requires build Gt [150]; node has build=1.5k (not an integer)"),
        ("149", "150", "Node affinity requires build Gt [150]; node has build=149"),
    ],
    ids=["the bound", "the label", "neither"],
)
def test_gt_detail_points_out_a_non_integer_value(label, bound, told):
    loaded = session(node("n1", labels={"build": label}))
    decision = decide(loaded, pod("p", affinity=required(term(expression("build", "Gt", bound)))))
    assert [detail.text for detail in decision.row_details(0)] == [told]


def test_conflicting_node_name_fields_reject_the_pod():
    conflict = term(fields=[expression("metadata.name", "In", "n1"), expression("metadata.name", "In", "n2")])
    decision = decide(session(node("n1"), node("n2")), pod("p", affinity=required(conflict)))
    assert decision.event.startswith("0/2 nodes are available: pod affinity terms conflict.")


def test_added_affinity_is_checked_before_the_pod_node_selector():
    added = {
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term(expression("disk", "Exists"))]}
    }
    loaded = session(labelled(a=None, b="ssd"), config=profile("NodeAffinity", {"addedAffinity": added}))
    assert rejections(decide(loaded, pod("p", nodeSelector={"disk": "hdd"}))) == {
        "a": ENFORCED,
        "b": MISMATCH,
    }


def test_preferred_terms_add_their_weights():
    loaded = session(node("a", labels={"x": "1"}), node("b", labels={"x": "1", "y": "1"}), node("c"))
    wanted = preferred((10, term(expression("x", "Exists"))), (30, term(expression("y", "Exists"))))
    decision = decide(loaded, pod("p", affinity=wanted))
    assert column(decision, "NodeAffinity", "raw") == {"a": 10, "b": 40, "c": 0}
    assert column(decision, "NodeAffinity") == {"a": 25, "b": 100, "c": 0}
    assert column(decision, "NodeAffinity", "weighted") == {"a": 50, "b": 200, "c": 0}


def test_added_preferred_affinity_is_scored_with_the_pods_own():
    added = {
        "preferredDuringSchedulingIgnoredDuringExecution": [
            {"weight": 7, "preference": term(expression("x", "Exists"))}
        ]
    }
    config = profile("NodeAffinity", {"addedAffinity": added})
    loaded = session(node("a", labels={"x": "1"}), node("b", labels={"y": "1"}), config=config)
    decision = decide(loaded, pod("p", affinity=preferred((5, term(expression("y", "Exists"))))))
    assert column(decision, "NodeAffinity", "raw") == {"a": 7, "b": 5}


def added_preferences(*weighted):
    """Build a profile that adds preferred terms to every pod."""
    return profile("NodeAffinity", {"addedAffinity": preferred(*weighted)["nodeAffinity"]})


def test_zero_weight_added_preference_scores_zero_instead_of_skipping():
    config = added_preferences((0, term(expression("x", "Exists"))))
    assert column(decide(session(node("a"), config=config), pod("p")), "NodeAffinity") == {"a": 0}


@pytest.mark.parametrize(
    ("negative", "outcome"),
    [pytest.param(-1, Outcome.SCHEDULED, id="truncates to 0"), pytest.param(-50, Outcome.ERROR, id="-5 %")],
)
@pytest.mark.parametrize("single", [True, False], ids=["in full", "from what is kept of the class"])
def test_negative_added_weight_fails_only_if_the_score_is_negative(negative, outcome, single):
    terms = (negative, term(expression("x", "Exists"))), (1000, term(expression("y", "Exists")))
    nodes = [node("a", labels={"x": "1"}), node("b", labels={"y": "1"})]
    loaded = session(nodes, config=added_preferences(*terms), score_single=single)
    assert decide(loaded, pod("p")).outcome is outcome


def test_scoring_is_skipped_without_preferred_terms():
    assert column(decide(session(node("a")), pod("p")), "NodeAffinity") is None


def test_unmatched_preferred_terms_score_zero():
    decision = decide(session(node("a")), pod("p", affinity=preferred((5, term(expression("x", "Exists"))))))
    assert column(decision, "NodeAffinity") == {"a": 0}


def test_invalid_preferred_term_fails_the_pod_in_pre_score():
    bad = preferred((1, term(expression("disk", "In", "bad value"))))
    decision = decide(session(node("a")), pod("p", affinity=bad))
    assert decision.outcome is Outcome.ERROR
    assert decision.message.startswith(
        'running PreScore plugin "NodeAffinity": [0].matchExpressions[0].values[0][disk]: '
        'Invalid value: "bad value": a valid label must be an empty string or consist of'
    )


def test_node_name_rejects_all_other_nodes():
    decision = decide(session(node("a"), node("b")), pod("p", on="b"))
    assert rejections(decision) == {"a": f"{UU} NodeName: node(s) didn't match the requested node name"}
