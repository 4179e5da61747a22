"""Compares vectorized preemption with a node-by-node oracle on small random clusters."""

import random

import pytest
from hypothesis import HealthCheck, assume, given
from hypothesis import strategies as st

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.preemption import select_victims
from tests.support.builders import HOST, ZONE, decide, node, pod, session
from tests.support.hypothesis_profiles import examples
from tests.support.preemption_oracle import actual_result, expected

APPS = ("a", "b", "c")
STARTS = (None, "2026-01-01T00:00:00Z", "2026-01-01T02:00:00+02:00", "2026-01-02T00:00:00.5Z")
PREEMPTOR_PRIORITY = 50


def selected(app):
    return {"labelSelector": {"matchLabels": {"app": app}}}


def required(kind, app, key):
    term = {"topologyKey": key} | selected(app)
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def spread(app, key, skew):
    constraint = {"maxSkew": skew, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule"} | selected(app)
    return {"topologySpreadConstraints": [constraint]}


def port(number):
    ports = [{"containerPort": number, "hostPort": number}]
    return {"containers": [{"name": "main", "image": "app", "ports": ports}]}


apps = st.sampled_from(APPS)
keys = st.sampled_from((HOST, ZONE))
anti = st.builds(lambda app, key: required("podAntiAffinity", app, key), apps, keys)
near = st.builds(lambda app, key: required("podAffinity", app, key), apps, keys)
spreads = st.builds(spread, apps, keys, st.integers(1, 2))
ports = st.builds(port, st.sampled_from((80, 81)))
plain = st.just({})
cpus = st.sampled_from(("500m", "1", "1500m", "2"))


@st.composite
def clusters(draw):
    """Draw nodes, running pods, PDBs, and nominated pending pods."""
    nodes = [f"n{i}" for i in range(draw(st.integers(1, 5)))]
    yield_nodes = [node(n, draw(st.sampled_from(("za", "zb", ""))), cpu=draw(cpus), pods="20") for n in nodes]
    most = draw(st.sampled_from((3, 8, 20)))
    pods = [
        pod(
            f"p{i}",
            draw(st.sampled_from(nodes)),
            labels=draw(st.sampled_from(({}, *({"app": app} for app in APPS)))),
            priority=draw(st.sampled_from((0, 0, 10, 50, 90))),
            start=draw(st.sampled_from(STARTS)),
            terminating=draw(st.integers(0, 9)) == 0,
            **({"cpu": "100m"} | draw(st.one_of(plain, plain, plain, anti, ports))),
        )
        for i in range(draw(st.integers(1, most)))
    ]
    budgets = [
        {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": f"b{i}", "namespace": draw(st.sampled_from(("default", "other")))},
            "spec": draw(
                st.sampled_from(({}, {"selector": {}}, *({"selector": {"matchLabels": {"app": a}}} for a in APPS)))
            ),
            "status": {
                "disruptionsAllowed": draw(st.integers(0, 2)),
                "disruptedPods": {"p0": "2026-01-01T00:00:00Z"} if draw(st.booleans()) else {},
            },
        }
        for i in range(draw(st.integers(0, 3)))
    ]
    waiting = [
        pod(
            f"w{i}",
            nominated=draw(st.sampled_from(nodes)),
            cpu=draw(cpus),
            priority=draw(st.sampled_from((0, 50, 99))),
        )
        for i in range(draw(st.integers(0, 2)))
    ]
    return [*yield_nodes, *pods, *budgets, *waiting]


preemptors = st.builds(
    lambda app, spec: pod("vip", labels={"app": app}, priority=PREEMPTOR_PRIORITY, **spec),
    apps,
    st.one_of(
        st.builds(lambda cpu: {"cpu": cpu}, cpus),
        st.builds(lambda cpu, more: {"cpu": cpu} | more, cpus, st.one_of(anti, near, spreads)),
        ports,
    ),
)


@examples(300, suppress_health_check=[HealthCheck.filter_too_much, HealthCheck.too_slow])
@given(clusters(), preemptors)
def test_victims_match_the_naive_reference_on_random_clusters(objects, preemptor):
    decision = decide(session(objects), preemptor)
    assume(decision.outcome is Outcome.UNSCHEDULABLE)
    assert actual_result(decision) == expected(decision)


def test_reprieving_by_subtraction_equals_running_the_filters(monkeypatch, sample_size):
    by_resources = select_victims._evictions_by_resources
    nominated_counts = []

    def compared(*arguments):
        must_evict = by_resources(*arguments)
        assert must_evict.tolist() == select_victims._evictions_by_filters(*arguments).tolist()
        nominated_counts.append(len(arguments[4]))
        return must_evict

    def sized_pod(name, *node_name, **fields):
        return pod(name, *node_name, cpu=f"{rng.randint(0, 4) * 250}m", memory=f"{rng.randint(0, 3)}Gi", **fields)

    monkeypatch.setattr(select_victims, "_evictions_by_resources", compared)
    rng = random.Random(0)
    for _ in range(sample_size(180)):
        objects = [node(name, cpu="3", memory="8Gi", pods=str(rng.randint(3, 9))) for name in "abc"]
        objects += [sized_pod(f"p{i}", rng.choice("abc"), priority=rng.randint(0, 60)) for i in range(22)]
        objects += [sized_pod(f"w{i}", nominated=rng.choice("abc"), priority=rng.choice((0, 99))) for i in range(2)]
        decision = decide(session(objects), sized_pod("vip", priority=PREEMPTOR_PRIORITY))
        assert decision.outcome is Outcome.SCHEDULED or actual_result(decision) == expected(decision)
    assert {0, 1} <= set(nominated_counts)


@pytest.mark.parametrize("resource", ["cpu", "memory"])
def test_amounts_that_overflow_give_the_same_victims_as_the_filters(monkeypatch, resource):
    amounts = ("1", "3", "1Ei", "4Ei", "7Ei", "8Ei", "9E")
    rng = random.Random(0)
    preemptor = pod("vip", priority=PREEMPTOR_PRIORITY, **{resource: "2"})
    compared_count = 0
    for _ in range(60):
        objects = [node("n1", **{resource: rng.choice(("4", "4", "7Ei"))})]
        objects += [pod(f"p{index}", "n1", priority=index, **{resource: rng.choice(amounts)}) for index in range(3)]
        decision = decide(session(objects), preemptor)
        if decision.outcome is Outcome.UNSCHEDULABLE:
            with monkeypatch.context() as patch:
                patch.setattr(select_victims, "_evictions_by_resources", lambda *_: None)
                assert actual_result(decision) == actual_result(decide(session(objects), preemptor))
            compared_count += 1
    assert compared_count > 10
