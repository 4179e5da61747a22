"""PodTopologySpread with DoNotSchedule constraints."""

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from tests.support.builders import (
    HOST,
    UU,
    ZONE,
    U,
    codes,
    decide,
    feasible,
    node,
    pod,
    profile,
    rejections,
    session,
    victims,
)

WEB = {"matchLabels": {"app": "web"}}
SKEW = f"{U} PodTopologySpread: node(s) didn't match pod topology spread constraints"
LABEL = f"{UU} PodTopologySpread: node(s) didn't match pod topology spread constraints (missing required label)"
OK = ""
SHORT = "U"
MISSING = "UU"


def hard(key=ZONE, skew=1, selector=WEB, **more):
    constraint = {"topologyKey": key, "maxSkew": skew, "whenUnsatisfiable": "DoNotSchedule"} | more
    return constraint if selector is None else constraint | {"labelSelector": selector}


def web(name, on="", **more):
    return pod(name, on, labels={"app": "web"}, **more)


def cluster_k(**options):
    """Build n1 and n2 in zone A, n3 and n4 in B, n5 in C, and n6 without a zone, each with web pods."""
    nodes = [node(f"n{i}", zone) for i, zone in enumerate(["A", "A", "B", "B", "C", ""], 1)]
    pods = [
        web(f"w{on}-{i}", on)
        for on, count in zip(["n1", "n2", "n3", "n4", "n5", "n6"], [2, 1, 1, 1, 1, 2], strict=True)
        for i in range(count)
    ]
    return session(nodes, pods, **options)


NOT_N5 = {"key": HOST, "operator": "NotIn", "values": ["n5"]}
AWAY_FROM_N5 = {
    "nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchExpressions": [NOT_N5]}]}
    }
}


@pytest.mark.parametrize(
    ("constraints", "expected"),
    [
        pytest.param([hard()], [SHORT, SHORT, SHORT, SHORT, OK, MISSING], id="zone 1"),
        pytest.param([hard(skew=2), hard(HOST)], [SHORT, SHORT, OK, OK, OK, MISSING], id="zone 2, host 1"),
        pytest.param([hard(HOST), hard()], [SHORT, SHORT, SHORT, SHORT, OK, MISSING], id="host 1, zone 1"),
        pytest.param([hard(skew=2, minDomains=3)], [SHORT, SHORT, OK, OK, OK, MISSING], id="enough domains"),
        pytest.param([hard(skew=2, minDomains=4)], [SHORT, SHORT, SHORT, SHORT, OK, MISSING], id="too few domains"),
        pytest.param([hard(selector={})], [OK, OK, OK, OK, OK, MISSING], id="empty selector counts nothing"),
        pytest.param([hard(selector=None)], [OK, OK, OK, OK, OK, MISSING], id="no selector matches nothing"),
    ],
)
def test_nodes_exceeding_max_skew_or_lacking_the_key_are_rejected(constraints, expected):
    result = codes(decide(cluster_k(), web("p", topologySpreadConstraints=constraints)))
    assert list(result.values()) == expected


def test_pod_not_matching_its_own_selector_adds_no_skew():
    result = codes(decide(cluster_k(), pod("p", topologySpreadConstraints=[hard()])))
    assert list(result.values()) == [SHORT, SHORT, OK, OK, OK, MISSING]


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        pytest.param("Honor", [SKEW, SKEW, None, None], id="the domain that is out of reach does not count"),
        pytest.param("Ignore", [SKEW, SKEW, SKEW, SKEW], id="it holds the minimum down"),
    ],
)
def test_node_affinity_policy_decides_if_unselected_domains_count(policy, expected):
    constraint = hard(nodeAffinityPolicy=policy)
    result = rejections(decide(cluster_k(), web("p", affinity=AWAY_FROM_N5, topologySpreadConstraints=[constraint])))
    assert [result.get(f"n{i}") for i in range(1, 5)] == expected
    assert "NodeAffinity" in result["n5"]
    assert "NodeAffinity" not in result["n6"]


@pytest.mark.parametrize(
    ("policy", "fits"),
    [pytest.param("Honor", ["a1", "b1"], id="honoured"), pytest.param("Ignore", [], id="ignored")],
)
def test_node_taints_policy_decides_if_tainted_domains_count(policy, fits):
    nodes = [node("a1", "A"), node("b1", "B"), node("c1", "C", taints=["k=v:NoSchedule"])]
    pods = [web("w1", "a1"), web("w2", "b1")]
    constraint = hard(nodeTaintsPolicy=policy)
    decision = decide(session(nodes, pods), web("p", topologySpreadConstraints=[constraint]))
    assert (feasible(decision) if decision.outcome is Outcome.SCHEDULED else []) == fits


@pytest.mark.parametrize(
    ("operator", "fits"),
    [
        pytest.param("Gt", ["c1"], id="tolerated: an empty domain more"),
        pytest.param("Lt", ["a1", "b1"], id="not tolerated"),
    ],
)
def test_node_taints_policy_honors_gt_and_lt_tolerations(operator, fits):
    nodes = [node("a1", "A"), node("b1", "B"), node("c1", "C", taints=["k=10:NoSchedule"])]
    pods = [web("w1", "a1"), web("w2", "b1")]
    candidate = web(
        "p",
        topologySpreadConstraints=[hard(nodeTaintsPolicy="Honor")],
        tolerations=[{"key": "k", "operator": operator, "value": "5"}],
    )
    loaded = session(nodes, pods, gates={"TaintTolerationComparisonOperators": True})
    assert feasible(decide(loaded, candidate)) == fits


def test_cordoned_node_without_a_taint_still_counts_as_a_domain():
    nodes = [node("a1", "A"), node("c1", "C", cordoned=True)]
    decision = decide(
        session(nodes, web("w", "a1")), web("p", topologySpreadConstraints=[hard(nodeTaintsPolicy="Honor")])
    )
    assert rejections(decision)["a1"] == SKEW


def test_node_reports_skew_or_missing_label_of_first_failed_constraint():
    """No node has both keys, so no host domain is eligible, and minDomains keeps the minimum at 0."""
    constraints = [hard(HOST, minDomains=2), hard("rack")]
    matching = session(node("n1"), node("n2", labels={"rack": "r"}), web("w", "n2"))
    decision = decide(matching, web("p", topologySpreadConstraints=constraints))
    assert rejections(decision) == {"n1": LABEL, "n2": SKEW}


def test_pods_on_nodes_lacking_a_topology_key_do_not_count():
    nodes = [node("n1"), node("n2", "A")]
    pods = [web("w1", "n1"), web("w2", "n1")]
    decision = decide(session(nodes, pods), web("p", topologySpreadConstraints=[hard(HOST), hard()]))
    assert rejections(decision) == {"n1": LABEL}


@pytest.mark.parametrize(
    "other",
    [
        pytest.param({"terminating": True}, id="terminating"),
        pytest.param({"namespace": "other"}, id="another namespace"),
    ],
)
def test_terminating_and_other_namespace_pods_do_not_count(other):
    nodes = [node("a1", "A"), node("b1", "B")]
    decision = decide(session(nodes, web("w", "a1", **other)), web("p", topologySpreadConstraints=[hard()]))
    assert feasible(decision) == ["a1", "b1"]


def test_an_empty_label_value_is_a_domain():
    nodes = [node("a1", labels={ZONE: ""}), node("b1", "B")]
    decision = decide(session(nodes, web("w", "a1")), web("p", topologySpreadConstraints=[hard()]))
    assert rejections(decision) == {"a1": SKEW}


@pytest.mark.parametrize(
    ("labels", "fits"),
    [
        pytest.param({"app": "web", "rev": "new"}, ["a1", "b1"], id="the other revision does not count"),
        pytest.param({"app": "web", "rev": "old"}, ["b1"], id="the own one does"),
        pytest.param({"app": "web"}, ["b1"], id="a key that the pod lacks is left out"),
    ],
)
def test_match_label_keys_count_only_pods_of_the_same_revision(labels, fits):
    nodes = [node("a1", "A"), node("b1", "B")]
    old = pod("w", "a1", labels={"app": "web", "rev": "old"})
    candidate = pod("p", labels=labels, topologySpreadConstraints=[hard(matchLabelKeys=["rev"])])
    assert feasible(decide(session(nodes, old), candidate)) == fits


def test_match_label_keys_are_ignored_if_the_gate_is_off():
    gates = {
        "MatchLabelKeysInPodTopologySpread": False,
        "MatchLabelKeysInPodTopologySpreadSelectorMerge": False,
    }
    nodes = [node("a1", "A"), node("b1", "B")]
    old = pod("w", "a1", labels={"app": "web", "rev": "old"})
    labels = {"app": "web", "rev": "new"}
    candidate = pod("p", labels=labels, topologySpreadConstraints=[hard(matchLabelKeys=["rev"])])
    assert feasible(decide(session(nodes, old, gates=gates), candidate)) == ["b1"]


SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "s", "namespace": "default"},
    "spec": {"selector": {"app": "web"}},
}


def listed(*constraints):
    return profile("PodTopologySpread", {"defaultingType": "List", "defaultConstraints": list(constraints)})


@pytest.mark.parametrize(
    ("objects", "own", "fits"),
    [
        pytest.param([SERVICE], [], ["b1"], id="selector of the service"),
        pytest.param([], [], ["a1", "b1"], id="no selector to be found"),
        pytest.param(
            [SERVICE | {"metadata": {"name": "s", "namespace": "other"}}],
            [],
            ["a1", "b1"],
            id="a service of another namespace",
        ),
        pytest.param(
            [SERVICE],
            [hard(HOST, whenUnsatisfiable="ScheduleAnyway")],
            ["a1", "b1"],
            id="an own one turns them off",
        ),
    ],
)
def test_default_constraints_use_the_selector_of_a_matching_service(objects, own, fits):
    loaded = session([node("a1", "A"), node("b1", "B")], web("w", "a1"), objects, config=listed(hard(selector=None)))
    assert feasible(decide(loaded, web("p", topologySpreadConstraints=own))) == fits


def replica_set(**selector):
    meta = {"name": "rs", "namespace": "default"}
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": meta,
        "spec": {"selector": {"matchLabels": selector}},
    }


@pytest.mark.parametrize(
    ("owner", "fits"),
    [
        pytest.param(
            {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "rs"},
            ["a1", "b1"],
            id="only its revision",
        ),
        pytest.param({"apiVersion": "batch/v1", "kind": "Job", "name": "rs"}, ["b1"], id="a kind that adds nothing"),
        pytest.param(
            {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "gone"},
            ["b1"],
            id="an owner that is not there",
        ),
    ],
)
def test_default_selector_combines_service_and_replica_set_selectors(owner, fits):
    """The Service and ReplicaSet selectors are combined, so pods of another revision do not count."""
    old = pod("w", "a1", labels={"app": "web", "hash": "h0"})
    objects = [SERVICE, replica_set(app="web", hash="h1")]
    loaded = session([node("a1", "A"), node("b1", "B")], old, objects, config=listed(hard(selector=None)))
    candidate = pod("p", labels={"app": "web", "hash": "h1"}, owner=owner)
    assert feasible(decide(loaded, candidate)) == fits


@pytest.mark.parametrize(
    "spec",
    [
        pytest.param({"selector": {"hash": "h1"}}, id="its selector"),
        pytest.param({"template": {"metadata": {"labels": {"hash": "h1"}}}}, id="by default its template's labels"),
    ],
)
def test_default_selector_comes_from_the_replication_controller(spec):
    controller = {
        "apiVersion": "v1",
        "kind": "ReplicationController",
        "metadata": {"name": "rc", "namespace": "default"},
        "spec": spec,
    }
    owner = {"apiVersion": "v1", "kind": "ReplicationController", "name": "rc"}
    pods = [pod("w1", "a1", labels={"hash": "h1"}), pod("w2", "b1", labels={"hash": "h0"})]
    loaded = session([node("a1", "A"), node("b1", "B")], pods, controller, config=listed(hard(selector=None)))
    assert feasible(decide(loaded, pod("p", labels={"hash": "h1"}, owner=owner))) == ["b1"]


def test_replication_controller_selector_overrides_the_service_key():
    """The controller's selector need not match the pod. If both selectors use a key, the controller's value wins."""
    controller = {
        "apiVersion": "v1",
        "kind": "ReplicationController",
        "metadata": {"name": "rc", "namespace": "default"},
        "spec": {"selector": {"app": "other"}},
    }
    owner = {"apiVersion": "v1", "kind": "ReplicationController", "name": "rc"}
    pods = [web("w1", "a1"), web("w2", "a1"), pod("o", "b1", labels={"app": "other"})]
    loaded = session([node("a1", "A"), node("b1", "B")], pods, SERVICE, controller, config=listed(hard(selector=None)))
    # The pod does not match the selector itself, so a domain with one pod above the minimum still passes.
    assert feasible(decide(loaded, web("p", owner=owner))) == ["a1", "b1"]
    more = pod("o2", "b1", labels={"app": "other"})
    loaded = session(
        [node("a1", "A"), node("b1", "B")],
        pods,
        more,
        SERVICE,
        controller,
        config=listed(hard(selector=None)),
    )
    assert feasible(decide(loaded, web("p", owner=owner))) == ["a1"]


def test_invalid_owner_selector_is_ignored():
    broken = replica_set()
    broken["spec"]["selector"] = {"matchExpressions": [{"key": "hash", "operator": "Foo"}]}
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "rs"}
    loaded = session(
        [node("a1", "A"), node("b1", "B")],
        web("w", "a1"),
        SERVICE,
        broken,
        config=listed(hard(selector=None)),
    )
    assert feasible(decide(loaded, web("p", owner=owner))) == ["b1"]


def test_preempting_an_uncounted_terminating_pod_still_lowers_skew():
    """kube-scheduler's RemovePod ignores the deletion timestamp, so removing t lowers the count."""
    nodes = [node("n1", "A"), node("n2", "B")]
    pods = [web("l1", "n1", priority=100), web("l2", "n1", priority=100), web("b", "n2", priority=100)]
    loaded = session(nodes, pods, web("t", "n1", priority=1, terminating=True))
    decision = decide(loaded, web("p", priority=10, topologySpreadConstraints=[hard()], nodeSelector={HOST: "n1"}))
    # The node selector excludes zone B, which leaves zone A as the only domain and thus at the minimum.
    assert decision.outcome is Outcome.SCHEDULED
    constraint = hard(nodeAffinityPolicy="Ignore")
    decision = decide(loaded, web("q", priority=10, topologySpreadConstraints=[constraint], nodeSelector={HOST: "n1"}))
    assert victims(decision) == {"n1": ["t"]}


def test_preemption_evicts_matching_pods_to_satisfy_zone_skew():
    nodes = [node("a1", "A"), node("a2", "A"), node("b1", "B", cordoned=True)]
    pods = [
        web("low1", "a1", priority=1, start="2024-01-01T00:00:00Z"),
        web("low2", "a1", priority=1, start="2024-01-02T00:00:00Z"),
    ]
    others = [web("fixed", "a2", priority=100), web("b", "b1", priority=100)]
    decision = decide(session(nodes, pods, others), web("p", priority=10, topologySpreadConstraints=[hard()]))
    assert victims(decision) == {"a1": ["low1", "low2"]}


@pytest.mark.parametrize(
    ("selector", "refused"),
    [pytest.param(WEB, True, id="matching"), pytest.param({}, True, id="empty, yet counted here")],
)
def test_nominated_pods_count_on_their_node(selector, refused):
    nodes = [node("a1", "A"), node("b1", "B")]
    rival = web("rival", priority=10, nominated="a1")
    decision = decide(
        session(nodes, rival), web("p", priority=10, topologySpreadConstraints=[hard(selector=selector)])
    )
    assert rejections(decision) == ({"a1": SKEW} if refused else {})


def test_a_nominated_pod_may_raise_the_minimum():
    """Zone A has the fewest pods. With the nominated pod it matches B, so it can take one more."""
    nodes = [node("a1", "A"), node("b1", "B")]
    rival = web("rival", priority=10, nominated="a1")
    loaded = session(nodes, rival, web("w", "b1"))
    decision = decide(loaded, web("p", priority=10, topologySpreadConstraints=[hard()]))
    assert rejections(decision) == {"b1": SKEW}


@pytest.mark.parametrize(
    ("policy", "refused"),
    [pytest.param("Honor", {}, id="honoured"), pytest.param("Ignore", {"a1": SKEW}, id="ignored")],
)
def test_nominated_pod_counts_only_if_taints_policy_includes_its_node(policy, refused):
    """With TaintToleration disabled, the tainted node is evaluated, and only the policy decides whether it counts."""
    config = profile(plugins={"filter": {"disabled": [{"name": "TaintToleration"}]}})
    nodes = [node("a1", "A", taints=["k=v:NoSchedule"]), node("a2", "A"), node("b1", "B")]
    rival = web("rival", priority=10, nominated="a1")
    constraint = hard(nodeTaintsPolicy=policy)
    decision = decide(
        session(nodes, rival, config=config), web("p", priority=10, topologySpreadConstraints=[constraint])
    )
    assert rejections(decision) == refused


def test_a_nominated_pod_does_not_count_on_a_node_that_lacks_a_key():
    nodes = [node("a1", "A"), node("a2", "A", labels={"rack": "r"}), node("b1", "B", labels={"rack": "r"})]
    rival = web("rival", priority=10, nominated="a1")
    constraints = [hard(), hard("rack")]
    decision = decide(session(nodes, rival), web("p", priority=10, topologySpreadConstraints=constraints))
    assert rejections(decision) == {"a1": LABEL}
