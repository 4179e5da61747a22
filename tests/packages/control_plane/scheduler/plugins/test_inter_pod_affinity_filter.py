"""InterPodAffinity with required terms."""

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.framework.versions import parse_version
from tests.support.builders import HOST, UU, ZONE, U, decide, feasible, node, pod, rejections, session, victims

NAME = "InterPodAffinity"
AFFINITY = f"{UU} {NAME}: node(s) didn't match pod affinity rules"
ANTI = f"{U} {NAME}: node(s) didn't match pod anti-affinity rules"
EXISTING = f"{U} {NAME}: node(s) didn't satisfy existing pods anti-affinity rules"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def term(key, app=None, **more):
    """Build a term that selects pods by their `app` label. Without `app`, it matches no pod."""
    selector = {} if app is None else {"labelSelector": {"matchLabels": {"app": app}}}
    return {"topologyKey": key} | selector | more


def near(*terms):
    return {"podAffinity": {REQUIRED: list(terms)}}


def apart(*terms):
    return {"podAntiAffinity": {REQUIRED: list(terms)}}


def app(name, app, on="", **more):
    return pod(name, on, labels={"app": app}, **more)


def nodes():
    """Build n1 and n2 in zone A, n3 and n4 in zone B, and n5 without a zone."""
    return [node(f"n{i}", zone) for i, zone in enumerate(["A", "A", "B", "B", ""], 1)]


W1 = app("w1", "web", "n1")
W2 = app("w2", "web", "n3")
A1 = app("a1", "api", "n1")
K1 = pod("k1", "n2", affinity=apart(term(HOST, "api")))
WEB_ZONE = near(term(ZONE, "web"))
API_ZONE = near(term(ZONE, "api"))


def rejections_for(pods, candidate):
    return rejections(decide(session(nodes(), pods), candidate))


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        pytest.param([W1, W2, A1, K1], {"n1": ANTI, "n2": EXISTING, "n5": AFFINITY}, id="the example"),
        pytest.param(
            [W1, A1, K1],
            {"n1": ANTI, "n2": EXISTING, "n3": AFFINITY, "n4": AFFINITY, "n5": AFFINITY},
            id="without w2",
        ),
    ],
)
def test_affinity_and_both_anti_affinity_directions_filter_nodes(pods, expected):
    assert rejections_for(pods, app("p", "api", affinity=WEB_ZONE | apart(term(HOST, "api")))) == expected


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        pytest.param([K1], {"n2": EXISTING, "n5": AFFINITY}, id="the first of its kind"),
        pytest.param([K1, app("a1", "api", "n5")], {"n2": EXISTING, "n5": AFFINITY}, id="one without a zone is none"),
        pytest.param(
            [K1, A1],
            {"n2": EXISTING, "n3": AFFINITY, "n4": AFFINITY, "n5": AFFINITY},
            id="one anywhere ends it",
        ),
    ],
)
def test_first_pod_matching_its_own_affinity_fits_any_labeled_node(pods, expected):
    assert rejections_for(pods, app("p", "api", affinity=API_ZONE)) == expected


def test_unmatched_affinity_fails_if_the_pod_does_not_match_itself():
    assert set(rejections_for([], app("p", "x", affinity=API_ZONE)).values()) == {AFFINITY}


def test_first_pod_exception_requires_matching_all_its_own_terms():
    candidate = app("p", "api", affinity=near(term(ZONE, "api"), term(HOST, "web")))
    assert set(rejections_for([], candidate).values()) == {AFFINITY}


def test_match_on_a_node_with_one_key_ends_the_first_pod_exception():
    """The pod on n5 matches the host term, so the first-pod exception ends, but no node satisfies the zone term."""
    candidate = app("p", "api", affinity=near(term(HOST, "api"), term(ZONE, "api")))
    expected = {f"n{i}": AFFINITY for i in range(1, 6)}
    assert rejections_for([app("a", "api", "n5")], candidate) == expected


def racks():
    cells = [("n1", "A", "1"), ("n2", "B", "2"), ("n3", "A", "2")]
    return [node(name, zone, labels={"rack": rack}) for name, zone, rack in cells]


def test_each_topology_key_can_be_satisfied_by_a_different_pod():
    """Two pods match both terms, at (A, 1) and (B, 2). A node at (A, 2) passes."""
    candidate = app("p", "x", affinity=near(term(ZONE, "api"), term("rack", "api")))
    loaded = session(racks(), app("p1", "api", "n1"), app("p2", "api", "n2"))
    assert feasible(decide(loaded, candidate)) == ["n1", "n2", "n3"]


def test_one_existing_pod_must_match_all_affinity_terms():
    candidate = app("p", "x", affinity=near(term(ZONE, "api"), term(HOST, "web")))
    assert set(rejections_for([A1, W1], candidate).values()) == {AFFINITY}


def test_matching_any_anti_affinity_term_rejects_the_node():
    candidate = app("p", "x", affinity=apart(term(HOST, "api"), term(HOST, "web")))
    assert rejections_for([A1, W2], candidate) == {"n1": ANTI, "n3": ANTI}


def test_zone_anti_affinity_rejects_every_node_in_the_zone():
    assert rejections_for([A1], app("p", "x", affinity=apart(term(ZONE, "api")))) == {"n1": ANTI, "n2": ANTI}


def test_anti_affinity_does_not_match_the_pod_itself():
    assert rejections_for([], app("p", "api", affinity=apart(term(ZONE, "api")))) == {}


@pytest.mark.parametrize(
    ("affinity", "expected"),
    [
        pytest.param(near(term("rack", "web")), {f"n{i}": AFFINITY for i in range(1, 6)}, id="affinity fails"),
        pytest.param(apart(term("rack", "web")), {}, id="anti-affinity passes"),
    ],
)
def test_missing_topology_key_fails_affinity_but_passes_anti_affinity(affinity, expected):
    assert rejections_for([W1], app("p", "api", affinity=affinity)) == expected


@pytest.mark.parametrize(
    "counts", [pytest.param({"terminating": True}, id="terminating"), pytest.param({}, id="running")]
)
def test_terminating_pods_count_for_anti_affinity(counts):
    assert rejections_for([app("a", "api", "n1", **counts)], app("p", "x", affinity=apart(term(HOST, "api")))) == {
        "n1": ANTI
    }


def namespace(name, **labels):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


OTHER = app("o", "api", "n1", namespace="other")


@pytest.mark.parametrize(
    ("scope", "counts"),
    [
        pytest.param({}, False, id="own namespace by default"),
        pytest.param({"namespaces": ["other"]}, True, id="listed"),
        pytest.param({"namespaces": ["default"]}, False, id="another listed"),
        pytest.param({"namespaceSelector": {}}, True, id="all"),
        pytest.param({"namespaceSelector": {"matchLabels": {"env": "prod"}}}, True, id="selected"),
        pytest.param({"namespaceSelector": {"matchLabels": {"env": "dev"}}}, False, id="another selected"),
        pytest.param(
            {"namespaces": ["default"], "namespaceSelector": {"matchLabels": {"env": "prod"}}},
            True,
            id="selected beside one that is listed",
        ),
        pytest.param(
            {"namespaces": ["other"], "namespaceSelector": {"matchLabels": {"env": "dev"}}},
            True,
            id="listed beside one that is selected",
        ),
        pytest.param(
            {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "other"}}},
            True,
            id="by its own name",
        ),
        pytest.param(
            {"namespaceSelector": {"matchExpressions": [{"key": "env", "operator": "NotIn", "values": ["prod"]}]}},
            True,
            id="a negative selector matches every namespace: as upstream",
        ),
        pytest.param(
            {"namespaceSelector": {"matchExpressions": [{"key": "env", "operator": "DoesNotExist"}]}},
            True,
            id="so does one that wants no label",
        ),
    ],
)
def test_incoming_pod_term_matches_only_in_its_selected_namespaces(scope, counts):
    loaded = session(
        nodes(),
        OTHER,
        namespace("other", env="prod"),
        namespace("default", env="dev"),
        version=parse_version("1.36.5"),
    )
    candidate = app("p", "x", affinity=apart(term(HOST, "api", **scope)))
    assert rejections(decide(loaded, candidate)) == ({"n1": ANTI} if counts else {})


@pytest.mark.parametrize(
    ("scope", "known", "blocks"),
    [
        pytest.param({}, True, False, id="the namespace of the pod that has the term"),
        pytest.param({"namespaces": ["default"]}, True, True, id="listed"),
        pytest.param({"namespaceSelector": {}}, True, True, id="all"),
        pytest.param({"namespaceSelector": {"matchLabels": {"env": "dev"}}}, True, True, id="selected"),
        pytest.param(
            {"namespaceSelector": {"matchLabels": {"env": "dev"}}},
            False,
            False,
            id="no object, no labels",
        ),
        pytest.param(
            {"namespaceSelector": {"matchExpressions": [{"key": "env", "operator": "NotIn", "values": ["dev"]}]}},
            True,
            False,
            id="a negative selector is right in this direction",
        ),
    ],
)
def test_existing_pod_term_blocks_only_pods_in_its_selected_namespaces(scope, known, blocks):
    guard = pod("g", "n1", namespace="other", affinity=apart(term(HOST, "api", **scope)))
    loaded = session(nodes(), guard, [namespace("default", env="dev")] if known else [])
    assert rejections(decide(loaded, app("p", "api"))) == ({"n1": EXISTING} if blocks else {})


IN_PROD = term(ZONE, "api", namespaceSelector={"matchLabels": {"env": "prod"}})


@pytest.mark.parametrize(
    ("there", "own", "refused"),
    [
        pytest.param({}, {"affinity": apart(IN_PROD)}, {}, id="anti-affinity"),
        pytest.param({"affinity": apart(IN_PROD)}, {}, {}, id="that of the pod there"),
        pytest.param(
            {},
            {"affinity": near(IN_PROD)},
            dict.fromkeys(["n1", "n2", "n3", "n4", "n5"], AFFINITY),
            id="affinity: no match, and the candidate is not the first of its kind",
        ),
    ],
)
def test_namespace_selector_does_not_imply_the_pods_own_namespace(there, own, refused):
    loaded = session(nodes(), app("a1", "api", "n1", **there), namespace("default", env="dev"))
    assert rejections(decide(loaded, app("p", "api", **own))) == refused


def test_null_selector_matches_no_pods_and_empty_selector_matches_all():
    assert rejections_for([W1, A1], app("p", "x", affinity=apart(term(HOST)))) == {}
    assert rejections_for([W1, A1], app("p", "x", affinity=apart(term(HOST, labelSelector={})))) == {"n1": ANTI}


@pytest.mark.parametrize(
    ("labels", "refused"),
    [
        pytest.param({"app": "api", "rev": "2"}, False, id="another revision"),
        pytest.param({"app": "api", "rev": "1"}, True, id="the same revision"),
    ],
)
def test_match_label_keys_limit_anti_affinity_to_the_same_revision(labels, refused):
    old = pod("old", "n1", labels={"app": "api", "rev": "1"})
    candidate = pod("p", labels=labels, affinity=apart(term(HOST, "api", matchLabelKeys=["rev"])))
    assert rejections_for([old], candidate) == ({"n1": ANTI} if refused else {})


def test_invalid_term_disables_all_anti_affinity_of_an_existing_pod():
    bad = term(HOST, labelSelector={"matchExpressions": [{"key": "app", "operator": "Near"}]})
    guard = pod("g", "n1", affinity=apart(term(HOST, "api"), bad))
    assert rejections_for([guard], app("p", "api")) == {}


def test_required_affinity_of_existing_pods_never_filters():
    follower = pod("f", "n1", affinity=near(term(HOST, "web")))
    assert rejections_for([follower], app("p", "api")) == {}


def everywhere_but(*names):
    return [node(n, zone, cordoned=n not in names) for n, zone in [("n1", "A"), ("n2", "A"), ("n3", "B")]]


@pytest.mark.parametrize(
    ("offender", "affinity"),
    [
        pytest.param(app("low", "api", "n1", priority=1), apart(term(HOST, "api")), id="own anti-affinity"),
        pytest.param(pod("low", "n1", priority=1, affinity=apart(term(HOST, "db"))), {}, id="that of the pod there"),
    ],
)
def test_preemption_evicts_the_pod_causing_the_anti_affinity_conflict(offender, affinity):
    loaded = session(everywhere_but("n1"), offender)
    decision = decide(loaded, app("p", "db", priority=10, affinity=affinity))
    assert victims(decision) == {"n1": ["low"]}


def test_preemption_cannot_evict_a_conflicting_pod_on_another_node():
    loaded = session(
        everywhere_but("n1"), app("low", "api", "n2", priority=1), app("bystander", "x", "n1", priority=1)
    )
    decision = decide(loaded, app("p", "db", priority=10, affinity=apart(term(ZONE, "api"))))
    assert victims(decision) == {}


def test_pod_required_by_the_preemptor_affinity_is_not_preempted():
    """Preempting the only pod that satisfies the preemptor's affinity cannot make the node feasible."""
    low = app("low", "web", "n1", priority=1, cpu="4")
    decision = decide(
        session(everywhere_but("n1"), low),
        app("p", "db", priority=10, cpu="1", affinity=near(term(HOST, "web"))),
    )
    assert decision.outcome is Outcome.UNSCHEDULABLE
    assert victims(decision) == {}
    assert "1 node(s) didn't match pod affinity rules" in decision.event


def test_preempting_the_last_match_triggers_the_first_pod_exception():
    """Without the victim, no pod matches the term, and the preemptor matches its own term."""
    low = app("low", "web", "n1", priority=1, cpu="4")
    decision = decide(
        session(everywhere_but("n1"), low),
        app("p", "web", priority=10, cpu="1", affinity=near(term(HOST, "web"))),
    )
    assert victims(decision) == {"n1": ["low"]}


def test_anti_affinity_of_a_nominated_pod_rejects_its_node():
    rival = pod("rival", priority=10, nominated="n1", affinity=apart(term(HOST, "api")))
    guard = pod("guard", "n2", priority=10, affinity=apart(term(HOST, "api")))
    assert rejections_for([rival, guard], app("p", "api", priority=10)) == {"n1": EXISTING, "n2": EXISTING}


def test_nominated_pod_anti_affinity_is_missed_if_pre_filter_skips():
    """If no term in the cluster applies to the pod, the plugin is skipped, including its PreFilter extensions."""
    rival = pod("rival", priority=10, nominated="n1", affinity=apart(term(HOST, "api")))
    assert rejections_for([rival], app("p", "api", priority=10)) == {}
