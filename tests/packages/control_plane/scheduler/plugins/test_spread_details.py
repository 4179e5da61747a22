"""PodTopologySpread details: the skew of each node, and the domains of each decision and their eligibility."""

from typing import Any

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.framework.status import Background, BackgroundPhase
from tests.support.builders import HOST, ZONE, Data, decide, node, pod, profile, session

WEB = {"app": "web"}


def constraint(key: str = ZONE, skew: int = 1, how: str = "DoNotSchedule", **more: Any) -> Data:
    chosen = {"maxSkew": skew, "topologyKey": key, "whenUnsatisfiable": how}
    return chosen | {"labelSelector": {"matchLabels": WEB}} | more


def decision_for(
    *constraints: Data, more: tuple[Data, ...] = (), labels: dict[str, str] = WEB, **spec: Any
) -> Decision:
    """Evaluate a pod on zones a (3 web pods), b (2) and c (1), and on n6 without a zone (2)."""
    nodes = [node(f"n{i}", zone) for i, zone in enumerate(("a", "a", "b", "b", "c", ""), 1)]
    places = ("n1", "n1", "n2", "n3", "n4", "n5", "n6", "n6")
    running = [pod(f"w{i}", on, labels=WEB) for i, on in enumerate(places)]
    loaded = session(nodes, running, *more, every_failure=True)
    return decide(loaded, pod("new", labels=labels, topologySpreadConstraints=list(constraints), **spec))


def texts(decision: Decision, name: str) -> list[str]:
    return [detail.text for detail in decision.row_details(decision.cluster.nodes.row_of[name])]


def only(decision: Decision, asked: BackgroundPhase = BackgroundPhase.FILTER) -> Background:
    (result,) = [item for item in decision.plugin_tables() if item.phase is asked]
    return result


def by_domain(background: Background, column: str) -> dict[str, Any]:
    at = background.columns.index(column)
    return {str(row[0]): row[at] for row in background.rows}


def test_detail_shows_domain_count_minimum_and_resulting_skew() -> None:
    decision = decision_for(constraint())

    assert texts(decision, "n1") == [
        f"Topology spread over {ZONE} exceeds maxSkew 1: a has 3 pods matching app=web, compared with 1 in c, skew "
        "would be 3"
    ]
    assert texts(decision, "n6") == [f"Missing node label {ZONE}, required by topology spread"]
    assert texts(decision, "n5") == []


def test_nodes_rejected_for_the_same_cause_share_a_summary() -> None:
    decision = decision_for(constraint())

    subjects = {d.subject for row in range(6) for d in decision.row_details(row) if d.cause.key == ZONE}
    assert subjects == {
        "Topology spread by zone would exceed maxSkew 1",
        f"Missing node label {ZONE}, required by topology spread",
    }


def test_detail_notes_that_a_non_matching_pod_adds_no_skew() -> None:
    decision = decision_for(constraint(), labels={"app": "other"})

    assert texts(decision, "n1") == [
        f"Topology spread over {ZONE} exceeds maxSkew 1: a has 3 pods matching app=web, compared with 1 in c, this "
        "pod is not counted, but skew is already 2"
    ]
    assert "this pod does not match the selector and adds nothing" in only(decision).notes[0]


def test_every_violated_constraint_is_reported() -> None:
    decision = decision_for(constraint(), constraint(HOST))

    assert [text.split()[3] for text in texts(decision, "n1")] == [ZONE, HOST]


def test_domain_table_lists_pod_counts_in_ascending_order() -> None:
    background = only(decision_for(constraint()))

    assert background.title == f"Topology spread of app=web in default over {ZONE}, maxSkew 1"
    assert background.columns == ("domain", "pods", "nodes", "counted", "skew", "fits")
    assert background.rows == (
        ("c", 1, 1, True, 1, True),
        ("b", 2, 2, True, 2, False),
        ("a", 3, 2, True, 3, False),
    )
    assert background.notes == (
        "The emptiest domain has 1 matching pod (c); this pod would add 1 to its domain's count.",
        f"Not counted for skew: n6 (no label {ZONE}).",
    )


def test_note_explains_that_min_domains_is_not_met() -> None:
    decision = decision_for(constraint(minDomains=4))

    assert (
        only(decision).notes[0] == "Missing domains count as empty (minDomains is 4, but the pod's nodes span 3); "
        "this pod would add 1 to its domain's count."
    )
    assert (
        "0 in a missing domain (minDomains is 4, but the pod's nodes span 3), skew would be 2"
        in texts(decision, "n5")[0]
    )


TAINTED = node("n7", "d", taints=("dedicated=gpu:NoSchedule",))


@pytest.mark.parametrize(
    ("policy", "counted", "note"),
    [
        pytest.param(
            "Ignore",
            True,
            "Counted for skew but unusable by the pod: n7 (taints, nodeTaintsPolicy Ignore).",
            id="ignored",
        ),
        pytest.param(
            "Honor",
            False,
            "Not counted for skew: n7 (taints that the pod does not tolerate, nodeTaintsPolicy Honor).",
            id="honored",
        ),
    ],
)
def test_note_says_whether_tainted_nodes_count_for_skew(policy: str, counted: bool, note: str) -> None:
    background = only(decision_for(constraint(nodeTaintsPolicy=policy), more=(TAINTED,)))

    assert by_domain(background, "counted")["d"] is counted
    assert note in background.notes


def test_note_says_if_the_pod_cannot_use_the_emptiest_domain() -> None:
    background = only(decision_for(constraint(), more=(TAINTED,)))

    assert (
        background.notes[0] == "The emptiest domain has 0 matching pods (d, which the pod cannot use); "
        "this pod would add 1 to its domain's count."
    )


@pytest.mark.parametrize(
    ("policy", "counted", "cause"),
    [
        pytest.param("Honor", False, "the pod's node selector or affinity, nodeAffinityPolicy Honor", id="honored"),
        pytest.param("Ignore", True, "its node selector or affinity, nodeAffinityPolicy Ignore", id="ignored"),
    ],
)
def test_note_says_whether_unselected_nodes_count_for_skew(policy: str, counted: bool, cause: str) -> None:
    other = node("n7", "d", labels={"disk": "hdd"})
    selected = {
        "requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [{"matchExpressions": [{"key": "disk", "operator": "DoesNotExist"}]}]
        }
    }
    decision = decision_for(constraint(nodeAffinityPolicy=policy), more=(other,), affinity={"nodeAffinity": selected})

    background = only(decision)
    assert by_domain(background, "counted")["d"] is counted
    assert any(f"n7 ({cause})" in note for note in background.notes)


def test_note_lists_nodes_lacking_the_key_of_another_constraint() -> None:
    decision = decision_for(constraint(), constraint("rack", 9))

    zone = decision.plugin_tables()[0]
    assert "Not counted for skew: n1, n2, n3, n4, n5 (lacks the key of another hard constraint)." in zone.notes
    assert set(by_domain(zone, "counted").values()) == {False}


def test_note_says_that_an_empty_selector_counts_no_pods() -> None:
    background = only(decision_for(constraint(labelSelector={})))

    assert set(by_domain(background, "pods").values()) == {0}
    assert "The selector is empty: kube-scheduler counts no running pod for it." in background.notes


def test_schedule_anyway_table_shows_the_score_of_each_domain() -> None:
    background = only(decision_for(constraint(how="ScheduleAnyway")), BackgroundPhase.SCORE)

    assert background.rows == (("c", 1, 1.61), ("b", 2, 3.22), ("a", 3, 4.83))
    assert background.notes[-1] == "Score 0: n6 (missing a topology label)."


def test_default_constraints_are_labeled_as_defaults() -> None:
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"selector": WEB}}
    loaded = session(node("n1", "a"), node("n2", "b"), service, every_failure=True)
    result = decide(loaded, pod("new", labels=WEB)).plugin_tables()

    assert [item.title for item in result] == [
        f"Topology spread of app=web in default over {HOST}, ScheduleAnyway",
        f"Topology spread of app=web in default over {ZONE}, ScheduleAnyway",
    ]
    assert all("This is a default constraint." in item.notes[-1] for item in result)


def test_no_spread_table_for_a_pod_without_constraints() -> None:
    loaded = session(node("n1", "a"), every_failure=True)

    assert decide(loaded, pod("new")).plugin_tables() == ()


def test_no_spread_table_if_the_plugin_is_disabled() -> None:
    off = profile(plugins={"multiPoint": {"disabled": [{"name": "PodTopologySpread"}]}})
    loaded = session(node("n1", "a"), config=off, every_failure=True)

    assert decide(loaded, pod("new", labels=WEB, topologySpreadConstraints=[constraint()])).plugin_tables() == ()
