"""What a pod's own namespace proves comes before a recorded reason that rules out only a few nodes."""

import pytest

from kschedctl.diagnosis.causes.recorded.rejection import recorded_rejection
from kschedctl.simulation.recorded.records import Records
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import parsed
from tests.support.namespace_snapshots import rollout

CORDON = "1 node(s) were unschedulable"
AFFINITY = f"{CORDON}, 5 node(s) didn't match pod affinity rules"
SELECTOR = f"{CORDON}, 5 node(s) didn't match Pod's node affinity/selector"
PORTS = "3 node(s) didn't have free ports for the requested pod ports"


def cause_of(reasons, objects, **options):
    """Return the cause for a pending pod of the second object, which is a ReplicaSet."""
    loaded = parsed(s.pod("pending", objects[1], on=""), *objects)
    return recorded_rejection(loaded[0], f"0/6 nodes are available: {reasons}.", Records(loaded), **options)


def with_term(app, rule="podAffinity", **fields):
    term = {"labelSelector": m.selector(app), "topologyKey": "kubernetes.io/hostname", **fields}
    return m.pod_spec(100, affinity={rule: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}})


def with_port(image, protocol="TCP"):
    spec = m.pod_spec(100, image=image)
    spec["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80, "protocol": protocol}]
    return spec


def beside_valkey(spec, node="a1"):
    return [*s.deployment("web", 1, spec), s.pod("valkey-1", s.deployment("valkey")[1], on=node)]


@pytest.mark.parametrize("reasons", [AFFINITY, f"{CORDON}, 5 Insufficient cpu"])
def test_affinity_that_selects_no_pod_leads(reasons):
    cause = cause_of(reasons, beside_valkey(with_term("redis")), has_all_pods=True)
    assert cause.code == "PodAffinity"
    assert "app=redis" in cause.text()
    assert "app=valkey" in cause.wording.evidence[0]


@pytest.mark.parametrize(
    "spec",
    [
        with_term("valkey"),
        with_term("web"),
        with_term("redis", namespaces=["cache"]),
        with_term("redis", namespaceSelector={}),
    ],
    ids=["match", "first of its group", "other namespace", "all namespaces"],
)
def test_affinity_that_may_be_met_is_not_blamed(spec):
    assert cause_of(AFFINITY, beside_valkey(spec), has_all_pods=True).code == "Cordoned"


def test_dump_of_one_workload_does_not_prove_that_a_pod_is_absent():
    assert cause_of(AFFINITY, s.deployment("web", 1, with_term("redis"))).code == "Cordoned"


def test_affinity_to_a_pending_pod_points_to_that_pod():
    assert "valkey-1" in cause_of(AFFINITY, beside_valkey(with_term("valkey"), node="")).hint()


def test_anti_affinity_names_its_selector_and_pods():
    objects = beside_valkey(with_term("valkey", "podAntiAffinity"))
    (fact,) = cause_of(f"{CORDON}, 1 node(s) didn't match pod anti-affinity rules", objects).wording.evidence
    assert "app=valkey" in fact
    assert "valkey-1" in fact


@pytest.mark.parametrize(("protocol", "code"), [("TCP", "HostPort"), ("UDP", "TooManyPods")])
def test_host_port_leads_if_own_pods_hold_it(protocol, code):
    objects = [*s.deployment("web", 1, with_port("i:1")), s.pod("proxy", spec=with_port("i:1", protocol))]
    assert cause_of(f"1 Too many pods, {PORTS}", objects).code == code


@pytest.mark.parametrize(("old_pool", "code"), [("apps", "NodeSelector"), ("aps", "Cordoned")])
def test_template_edit_leads_if_a_reason_reads_the_field(old_pool, code):
    objects = rollout(m.pod_spec(50, nodeSelector={"pool": old_pool}), m.pod_spec(100, nodeSelector={"pool": "aps"}))
    cause = cause_of(SELECTOR, objects)
    assert cause.code == code
    assert any("from apps to aps" in fact for fact in cause.wording.evidence) == (code == "NodeSelector")


@pytest.mark.parametrize("node", ["data-b1", ""])
def test_unreachable_volume_is_named_with_a_warning(node):
    claim = s.pvc("data", volumeName="pv-7")
    claim["metadata"]["annotations"] = {"volume.kubernetes.io/selected-node": node} if node else {}
    reasons = f"{CORDON}, 5 node(s) had volume node affinity conflict"
    cause = cause_of(reasons, [*s.deployment("web", 1, s.with_pvc("data")), claim])
    assert "pv-7" in cause.wording.evidence[0]
    assert all(text in cause.hint() for text in (node, "uncordon", "Do not delete"))


@pytest.mark.parametrize(
    ("strategy", "is_advised"),
    [
        ({}, True),
        ({"rollingUpdate": {"maxUnavailable": 0}}, True),
        ({"rollingUpdate": {"maxUnavailable": 1}}, False),
        ({"rollingUpdate": {"maxUnavailable": "70%"}}, False),
        ({"type": "Recreate"}, False),
    ],
)
def test_max_unavailable_is_advised_only_if_it_is_zero(strategy, is_advised):
    cause = cause_of(PORTS, rollout(with_port("i:1"), with_port("i:2"), strategy=strategy))
    assert any("maxUnavailable" in command for command in cause.hint_commands()) == is_advised
