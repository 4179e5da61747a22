"""InterPodAffinity details: which pod attracts or repels, through which term, and in which direction."""

from collections.abc import Sequence
from typing import Any

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.framework.status import Background, BackgroundPhase
from kschedctl.control_plane.scheduler.framework.versions import parse_version
from tests.support.builders import HOST, ZONE, Data, decide, node, pod, session


def term(app: str, key: str = ZONE, **more: Any) -> Data:
    return {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}} | more


def required(kind: str, *terms: Data) -> Data:
    return {kind: {"requiredDuringSchedulingIgnoredDuringExecution": list(terms)}}


def preferred(kind: str, weight: int, term: Data) -> Data:
    weighted_term = {"weight": weight, "podAffinityTerm": term}
    return {kind: {"preferredDuringSchedulingIgnoredDuringExecution": [weighted_term]}}


NODES = [node(f"n{i}", zone) for i, zone in enumerate(("a", "a", "b", "b", ""), 1)]


def decision_for(*running: Data, app: str = "api", others: Sequence[Data] = (), **affinity: Any) -> Decision:
    """Evaluate a pod on n1 and n2 in zone a, n3 and n4 in zone b, and n5 without a zone."""
    loaded = session(NODES, list(running), list(others), every_failure=True, version=parse_version("1.36.5"))
    return decide(loaded, pod("new", labels={"app": app}, affinity=affinity))


def web(name: str, on: str, app: str = "web", namespace: str = "default", **affinity: Any) -> Data:
    return pod(name, on, labels={"app": app}, namespace=namespace, affinity=affinity)


def texts(decision: Decision, name: str) -> list[str]:
    return [detail.text for detail in decision.row_details(decision.cluster.nodes.row_of[name])]


def backgrounds(decision: Decision, asked: BackgroundPhase = BackgroundPhase.FILTER) -> list[Background]:
    return [item for item in decision.plugin_tables() if item.phase is asked]


def test_unmet_affinity_names_the_domain_or_the_missing_label() -> None:
    decision = decision_for(web("w", "n1"), **required("podAffinity", term("web")))

    assert texts(decision, "n3") == [
        f"Pod affinity to app=web in default finds no such pod in the same zone ({ZONE}=b)"
    ]
    assert texts(decision, "n5") == [f"Missing node label {ZONE}, required by pod affinity to app=web in default"]
    assert texts(decision, "n2") == []


def test_only_the_unmet_affinity_term_is_reported() -> None:
    decision = decision_for(web("w", "n1"), **required("podAffinity", term("web"), term("web", HOST)))

    assert texts(decision, "n2") == [
        f"Pod affinity to app=web in default finds no such pod on the same node ({HOST}=n2)"
    ]


def test_anti_affinity_detail_names_the_conflicting_pod() -> None:
    decision = decision_for(web("w1", "n3"), web("w2", "n4"), **required("podAntiAffinity", term("web")))

    own = f"Pod anti-affinity to app=web in default per {ZONE}"
    assert texts(decision, "n4") == [f"{own}: conflicts with default/w2 on n4 and 1 more in {ZONE}=b"]
    assert texts(decision, "n3") == [f"{own}: conflicts with default/w1 on n3 and 1 more in {ZONE}=b"]


def test_detail_names_the_running_pod_whose_anti_affinity_rejects() -> None:
    lonely = web("lonely", "n1", **required("podAntiAffinity", term("other", HOST), term("api", HOST)))
    decision = decision_for(lonely)

    assert texts(decision, "n1") == [
        f"default/lonely on n1 (no controller) has anti-affinity to app=api in default per {HOST}"
    ]


def test_mutual_anti_affinity_is_reported_once() -> None:
    apart = required("podAntiAffinity", term("api"))
    decision = decision_for(web("other", "n1", app="api", **apart), **apart)

    expected_text = f"Mutual pod anti-affinity to app=api in default per {ZONE}"
    assert texts(decision, "n2") == [f"{expected_text}: conflicts with default/other on n1 in {ZONE}=a"]
    (background,) = backgrounds(decision)
    assert background.title == f"Mutual pod anti-affinity to app=api in default per {ZONE}"


@pytest.mark.parametrize(
    "running",
    [
        pytest.param(web("lonely", "n1", app="db", **required("podAntiAffinity", term("api"))), id="not meant"),
        pytest.param(
            web(
                "lonely",
                "n1",
                app="api",
                **required("podAntiAffinity", term("api"), {"topologyKey": ZONE, "labelSelector": {}}),
            ),
            id="by another term too",
        ),
    ],
)
def test_asymmetric_anti_affinity_is_reported_in_both_directions(running: Data) -> None:
    decision = decision_for(running, web("meant", "n2", app="api"), **required("podAntiAffinity", term("api")))

    assert len(texts(decision, "n1")) == len(backgrounds(decision)) == 2


def test_zone_conflict_names_the_node_of_the_running_pod() -> None:
    decision = decision_for(web("lonely", "n1", **required("podAntiAffinity", term("api"))))

    assert texts(decision, "n2") == [
        f"default/lonely on n1 in {ZONE}=a (no controller) has anti-affinity to app=api in default per {ZONE}"
    ]


def test_affinity_table_lists_each_domain_with_an_example_pod() -> None:
    decision = decision_for(web("w1", "n1"), web("w2", "n1"), web("w3", "n4"), **required("podAffinity", term("web")))

    (background,) = backgrounds(decision)
    assert background.title == f"Pod affinity to app=web in default per {ZONE}"
    assert background.rows == (
        ("a", 2, "attracts", "default/w1 on n1"),
        ("b", 1, "attracts", "default/w3 on n4"),
    )


def test_anti_affinity_table_shows_the_terms_of_running_pods() -> None:
    decision = decision_for(web("lonely", "n1", **required("podAntiAffinity", term("api"))))

    (background,) = backgrounds(decision)
    assert background.title == f"Running pods with anti-affinity to this pod per {ZONE}"
    assert dict(zip(background.columns, background.rows[0], strict=True)) == {
        "domain": "a",
        "pods": 1,
        "effect": "repels",
        "example": "default/lonely on n1",
        "term": "keeps away app=api in default",
    }


@pytest.mark.parametrize(
    ("app", "note"),
    [
        pytest.param(
            "api",
            "This pod matches its own affinity, so the first replica can use any node with the topology label.",
            id="the first of its kind",
        ),
        pytest.param(
            "other",
            "This pod does not match its own affinity, so a matching pod must run first.",
            id="cannot be the first",
        ),
    ],
)
def test_note_says_whether_the_pod_matches_its_own_affinity(app: str, note: str) -> None:
    decision = decision_for(app=app, **required("podAffinity", term("api")))

    (background,) = backgrounds(decision)
    assert note in background.notes
    assert (texts(decision, "n1") == []) is (app == "api")


def namespaces(**teams: str) -> list[Data]:
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {"env": env}}}
        for name, env in teams.items()
    ]


def without(env: str) -> Data:
    return {"matchExpressions": [{"key": "env", "operator": "NotIn", "values": [env]}]}


@pytest.mark.parametrize(
    ("namespace", "told"),
    [
        pytest.param("prod", True, id="a pod in a namespace that is left out"),
        pytest.param("test", False, id="all pods in namespaces that are meant"),
    ],
)
def test_namespace_selector_bug_is_noted_only_if_it_affects_a_pod(namespace: str, told: bool) -> None:
    decision = decision_for(
        web("w", "n1", namespace=namespace),
        others=namespaces(default="dev", prod="prod", test="test"),
        **required("podAntiAffinity", term("web", namespaceSelector=without("prod"))),
    )

    (background,) = backgrounds(decision)
    quirk = "The namespace selector env!=prod excludes prod, but their pods count"
    assert any(note.startswith(quirk) for note in background.notes) is told


def test_score_table_lists_preferred_terms_in_both_directions() -> None:
    decision = decision_for(
        web("w1", "n1"),
        web("fond", "n3", app="fond", **preferred("podAffinity", 20, term("api"))),
        web("noisy", "n4", app="noisy", **preferred("podAntiAffinity", 50, term("api", HOST))),
        **preferred("podAffinity", 80, term("web")),
    )

    expected_text = {item.title: item.rows for item in backgrounds(decision, BackgroundPhase.SCORE)}
    assert expected_text == {
        f"Prefers app=web in default per {ZONE}, score +80 for each pod": (("a", 1, "attracts", "default/w1 on n1"),),
        f"Score from running pods' affinity terms per {ZONE}": (
            ("b", 20, "default/fond on n3", "prefers app=api in default"),
        ),
        f"Score from running pods' affinity terms per {HOST}": (
            ("n4", -50, "default/noisy on n4", "avoids app=api in default"),
        ),
    }


def test_no_affinity_table_if_no_term_concerns_the_pod() -> None:
    assert decision_for(web("w", "n1", **required("podAntiAffinity", term("db")))).plugin_tables() == ()


def test_note_lists_namespaces_with_matching_pods_outside_the_term() -> None:
    away = [web("w", "n1", namespace="prod"), web("v", "n3", namespace="dev"), web("x", "", namespace="test")]
    (background,) = backgrounds(decision_for(*away, **required("podAffinity", term("web"))))

    assert "Pods with these labels run in dev, prod, outside the term's namespaces." in background.notes


def test_no_other_namespace_note_if_the_term_matches_a_pod() -> None:
    pods = [web("w", "n1"), web("v", "n3", namespace="dev")]
    (background,) = backgrounds(decision_for(*pods, **required("podAffinity", term("web"))))

    assert not any("does not look" in note for note in background.notes)
