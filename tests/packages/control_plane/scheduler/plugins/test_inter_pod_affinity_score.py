"""InterPodAffinity with preferred terms."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kschedctl.control_plane.scheduler.framework.versions import parse_version
from tests.support.builders import HOST, ZONE, column, decide, node, pod, profile, session

NAME = "InterPodAffinity"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
BY_NAME = "kubernetes.io/metadata.name"


def term(key, app, **more):
    return {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}} | more


def preferring(near=(), apart=()):
    """Build preferred terms from `(weight, term)` pairs."""
    made = {
        "podAffinity": [{"weight": weight, "podAffinityTerm": item} for weight, item in near],
        "podAntiAffinity": [{"weight": weight, "podAffinityTerm": item} for weight, item in apart],
    }
    return {side: {PREFERRED: terms} for side, terms in made.items() if terms}


def app(name, app, on="", **more):
    return pod(name, on, labels={"app": app}, **more)


def nodes(cordoned=()):
    zones = ["A", "A", "B", "B", ""]
    return [node(f"n{i}", zone, cordoned=f"n{i}" in cordoned) for i, zone in enumerate(zones, 1)]


EXISTING = [
    app("e1", "cache", "n1"),
    app("e2", "web", "n1"),
    app("e3", "cache", "n2", affinity={"podAffinity": {REQUIRED: [term(ZONE, "web")]}}),
    app("e4", "db", "n3", affinity=preferring(near=[(20, term(ZONE, "web"))])),
    app("e5", "noisy", "n4", affinity=preferring(apart=[(50, term(HOST, "web"))])),
    app("e6", "web", "n4", terminating=True),
    app("e7", "cache", "n5"),
    app("e8", "cache", "n3", namespace="other"),
]
INCOMING = preferring(near=[(80, term(ZONE, "cache"))], apart=[(100, term(HOST, "web"))])


def scores(affinity, *, cordoned=(), args=None, others=()):
    """Return raw and normalized scores in node name order, or None if the plugin was skipped."""
    loaded = session(
        nodes(cordoned),
        EXISTING,
        others,
        config=profile(NAME, args) if args else None,
        version=parse_version("1.36.5"),
    )
    candidate = app("p", "web", affinity=affinity) if affinity else app("p", "web")
    decision = decide(loaded, candidate)
    raw = column(decision, NAME, "raw")
    normalized = column(decision, NAME)
    return None if raw is None else (list(raw.values()), list(normalized.values()))


@pytest.mark.parametrize(
    ("options", "raw", "normalized"),
    [
        pytest.param({}, [61, 161, 20, -130, 0], [65, 100, 51, 0, 44], id="I1"),
        pytest.param(
            {"args": {"hardPodAffinityWeight": 100}},
            [160, 260, 20, -130, 0],
            [74, 100, 38, 0, 33],
            id="I2, 100",
        ),
        pytest.param(
            {"args": {"hardPodAffinityWeight": 0}},
            [60, 160, 20, -130, 0],
            [65, 100, 51, 0, 44],
            id="I2, 0",
        ),
        pytest.param({"cordoned": ("n2", "n5")}, [61, 20, -130], [100, 78, 0], id="I3"),
        pytest.param(
            {"args": {"ignorePreferredTermsOfExistingPods": True}},
            [61, 161, 20, -130, 0],
            [65, 100, 51, 0, 44],
            id="ignoring has no effect with own preferences",
        ),
    ],
)
def test_score_sums_preferred_terms_of_incoming_and_existing_pods(options, raw, normalized):
    assert scores(INCOMING, **options) == (raw, normalized)


def test_pod_without_preferences_is_scored_by_existing_pods_terms():
    """Only existing pods that have affinity terms contribute."""
    assert scores(None) == ([1, 1, 20, -30, 0], [62, 62, 100, 0, 60])


def test_ignore_preferred_terms_skips_scoring_without_own_preferences():
    """The plugin is skipped entirely, so even the weight of required terms does not apply."""
    assert scores(None, args={"ignorePreferredTermsOfExistingPods": True}) is None


def test_ignore_preferred_terms_skips_pod_with_only_required_terms():
    required = {"podAffinity": {REQUIRED: [term(ZONE, "cache")]}}
    assert scores(required, args={"ignorePreferredTermsOfExistingPods": True}) is None


def test_normalization_truncates_after_float_division():
    """29 out of 100 normalizes to 28."""
    zoned = [node(name, zone) for name, zone in zip("abcd", "ABCC", strict=True)]
    pods = [app("c1", "cache", "a"), app("c2", "cache", "b"), app("w", "web", "b")]
    affinity = preferring(near=[(29, term(ZONE, "cache")), (71, term(ZONE, "web"))])
    decision = decide(session(zoned, pods), app("p", "x", affinity=affinity))
    assert column(decision, NAME, "raw") == {"a": 29, "b": 100, "c": 0, "d": 0}
    assert column(decision, NAME) == {"a": 28, "b": 100, "c": 0, "d": 0}


@given(st.integers(1, 100), st.integers(0, 100))
def test_normalization_matches_float64_arithmetic(top, share):
    share = min(share, top)
    pods = [app("top", "top", "n1"), app("mid", "mid", "n2")]
    weights = [(top, term(HOST, "top"))] + ([(share, term(HOST, "mid"))] if share else [])
    decision = decide(session(nodes()[:3], pods), app("p", "x", affinity=preferring(near=weights)))
    assert column(decision, NAME) == {"n1": 100, "n2": int(100.0 * (share / top)), "n3": 0}


def namespace(name, **labels):
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


NOT_PROD = {"matchExpressions": [{"key": "env", "operator": "NotIn", "values": ["prod"]}]}


@pytest.mark.parametrize(
    ("selector", "raw", "normalized"),
    [
        pytest.param({"matchLabels": {"env": "dev"}}, [21, 21, 20, -30, 0], [100, 100, 98, 0, 58], id="own"),
        pytest.param({}, [21, 21, 30, -20, 0], [82, 82, 100, 0, 40], id="all"),
        pytest.param(NOT_PROD, [21, 21, 30, -20, 0], [82, 82, 100, 0, 40], id="a negative selector: as upstream"),
        pytest.param({"matchLabels": {BY_NAME: "default"}}, [21, 21, 20, -30, 0], [100, 100, 98, 0, 58], id="by name"),
    ],
)
def test_namespace_selector_decides_which_pods_add_to_the_score(selector, raw, normalized):
    affinity = preferring(near=[(10, term(ZONE, "cache", namespaceSelector=selector))])
    others = [namespace("default", env="dev"), namespace("other", env="prod")]
    assert scores(affinity, others=others) == (raw, normalized)


def test_zero_hard_pod_affinity_weight_ignores_required_terms():
    """The preferred term matches on a node without the topology key, and the required term has weight 0."""
    preferring_pod = app("w", "cache", "n5", affinity=preferring(near=[(5, term(ZONE, "x"))]))
    need = app("r", "cache", "n1", affinity={"podAffinity": {REQUIRED: [term(ZONE, "x")]}})
    for weight, expected in ((0, None), (1, [100, 100, 0, 0, 0])):
        config = profile(NAME, {"hardPodAffinityWeight": weight})
        result = column(decide(session(nodes(), preferring_pod, need, config=config), app("p", "x")), NAME)
        assert (None if result is None else list(result.values())) == expected


def test_each_profile_uses_its_own_hard_pod_affinity_weight():
    """Both profiles see the same pods in turn. Results cached for one must not be used for the other."""
    config = profile(NAME, {"hardPodAffinityWeight": 1})
    args = [{"name": NAME, "args": {"hardPodAffinityWeight": 50}}]
    config["profiles"].append({"schedulerName": "other", "pluginConfig": args})
    need = app("r", "cache", "n1", affinity={"podAffinity": {REQUIRED: [term(HOST, "x")]}})
    loaded = session(nodes()[:2], need, config=config)
    for name, weight in (("default-scheduler", 1), ("other", 50), ("default-scheduler", 1)):
        decision = decide(loaded, app("p", "x", schedulerName=name))
        assert column(decision, NAME, "raw") == {"n1": weight, "n2": 0}


def test_cancelling_preferences_score_zero_instead_of_skipping():
    affinity = preferring(near=[(5, term(HOST, "cache"))], apart=[(5, term(HOST, "cache"))])
    decision = decide(session(nodes()[:2], app("c", "cache", "n1")), app("p", "x", affinity=affinity))
    assert column(decision, NAME) == {"n1": 0, "n2": 0}


def test_cancelling_existing_pod_terms_score_zero_instead_of_skipping():
    torn = preferring(near=[(5, term(HOST, "x"))], apart=[(5, term(HOST, "x"))])
    decision = decide(session(nodes()[:2], app("c", "cache", "n1", affinity=torn)), app("p", "x"))
    assert column(decision, NAME) == {"n1": 0, "n2": 0}


@pytest.mark.parametrize(
    "affinity",
    [
        pytest.param(preferring(near=[(5, term(HOST, "absent"))]), id="nothing matches"),
        pytest.param(preferring(near=[(5, term("rack", "cache"))]), id="no node has the key"),
        pytest.param(None, id="no preferences anywhere"),
    ],
)
def test_scoring_is_skipped_if_no_term_matches(affinity):
    candidate = app("p", "x", affinity=affinity) if affinity else app("p", "x")
    assert column(decide(session(nodes(), app("c", "cache", "n1")), candidate), NAME) is None


def test_equal_raw_scores_normalize_to_zero():
    pods = [app("c1", "cache", "n1"), app("c2", "cache", "n2")]
    affinity = preferring(near=[(5, term(HOST, "cache"))])
    assert column(decide(session(nodes()[:2], pods), app("p", "x", affinity=affinity)), NAME) == {
        "n1": 0,
        "n2": 0,
    }


def test_pod_matching_two_terms_adds_both_weights():
    affinity = preferring(near=[(5, term(HOST, "cache")), (7, term(HOST, "cache"))])
    decision = decide(session(nodes()[:2], app("c", "cache", "n1")), app("p", "x", affinity=affinity))
    assert column(decision, NAME, "raw") == {"n1": 12, "n2": 0}
