"""A recorded refusal shows what admission has added to a pod, for the resources that it names."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s

pytestmark = pytest.mark.usefixtures("in_tmp_path")

TEMPLATE = m.pod_spec(500)
INIT = {"name": "migrate", "image": "migrate", "resources": {"requests": {"cpu": "550m", "memory": "1Mi"}}}


def refused(cpu="600m", spec=TEMPLATE, entry="requests.cpu"):
    message = f"exceeded quota: team, requested: {entry}={cpu}, used: {entry}=0, limited: {entry}=400m"
    return s.deployment("api", 3, spec, failure=message)


def ask(objects, hard, spec=TEMPLATE, command="gate", cpu=4000):
    cluster = [s.node("a1", cpu=cpu), s.pod("other", namespace="other"), *objects, m.quota(hard)]
    release = [m.deployment("api", 3, spec)]
    return cli.ask_json(f"{command} --no-fixes", cluster, release, exit_codes=cli.ANY_VERDICT).report


@pytest.mark.parametrize("entry", ["requests.cpu", "cpu"])
@pytest.mark.parametrize(
    ("recorded", "new_cpu", "hard", "verdict"),
    [
        ("500m", 500, "1500m", "yes"),
        ("600m", 500, "1799m", "no"),
        ("600m", 500, "1800m", "yes"),
        ("600m", 700, "2399m", "no"),
        ("600m", 700, "2400m", "yes"),
    ],
)
@pytest.mark.rotates("entry")
def test_pods_count_with_what_was_added(entry, recorded, new_cpu, hard, verdict):
    assert ask(refused(recorded, entry=entry), {entry: hard}, m.pod_spec(new_cpu))["verdict"] == verdict


@pytest.mark.parametrize(("recorded", "verdict"), [("500m", "yes"), ("600m", "no")])
def test_nodes_must_hold_the_addition_too(recorded, verdict):
    assert ask(refused(recorded), {"requests.cpu": "9"}, command="simulate", cpu=1700)["verdict"] == verdict


@pytest.mark.parametrize(("hard", "verdict"), [("1799m", "no"), ("1800m", "yes")])
def test_larger_init_container_hides_nothing(hard, verdict):
    spec = TEMPLATE | {"initContainers": [INIT]}

    assert ask(refused(spec=spec), {"requests.cpu": hard}, spec)["verdict"] == verdict


@pytest.mark.parametrize(
    ("recorded", "other", "verdict"),
    [
        ("600m", {"requests.memory": "2Gi"}, "unknown"),
        ("500m", {"requests.memory": "2Gi"}, "yes"),
        ("600m", {"pods": "9", "requests.example.com/gpu": "1"}, "yes"),
    ],
)
def test_another_capped_resource_of_an_enlarged_pod_is_a_doubt(recorded, other, verdict):
    assert ask(refused(recorded), {"requests.cpu": "4"} | other)["verdict"] == verdict


def test_sidecar_of_a_running_pod_counts_once_and_leaves_no_doubt():
    api, replica_set = refused()
    sidecar = {"name": "proxy", "image": "proxy", "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}}}
    pod = s.pod("api-1", replica_set, spec=TEMPLATE | {"containers": [*TEMPLATE["containers"], sidecar]})

    assert ask([api, replica_set, pod], {"requests.cpu": "1800m", "requests.memory": "2Gi"})["verdict"] == "yes"


def test_pod_that_was_created_later_outranks_the_refusal():
    api, replica_set = refused()

    assert ask([api, replica_set, s.pod("api-1", replica_set, age=5)], {"requests.cpu": "1500m"})["verdict"] == "yes"


def test_overhead_is_no_addition():
    sandbox = m.manifest("node.k8s.io/v1", "RuntimeClass", "vm", handler="vm", overhead={"podFixed": {"cpu": "100m"}})
    spec = TEMPLATE | {"runtimeClassName": "vm"}
    hard = {"requests.cpu": "1800m", "requests.memory": "2Gi"}

    assert ask([sandbox, *refused(spec=spec)], hard, spec)["verdict"] == "yes"


@pytest.mark.parametrize(("maximum", "verdict"), [("1100m", "no"), ("1200m", "yes")])
def test_limit_range_for_pods_shows_the_size_too(maximum, verdict):
    resources = {"requests": {"cpu": "500m"}, "limits": {"cpu": "1"}}
    spec = {"containers": [TEMPLATE["containers"][0] | {"resources": resources}]}
    bounds = m.manifest(
        "v1", "LimitRange", "pods", "shop", spec={"limits": [{"type": "Pod", "max": {"cpu": maximum}}]}
    )
    objects = s.deployment("api", 3, spec, failure="maximum cpu usage per Pod is 1, but limit is 1200m")

    assert ask([bounds, *objects], {"pods": "9"}, spec)["verdict"] == verdict


@pytest.mark.parametrize("has_sidecar", [True, False])
@pytest.mark.parametrize(("cpu", "fails"), [(599, True), (600, False)])
def test_replacement_gets_the_addition_once(has_sidecar, cpu, fails):
    api, replica_set = refused()
    sidecar = {"name": "proxy", "image": "proxy", "resources": {"requests": {"cpu": "100m"}}}
    spec = TEMPLATE | {"containers": [*TEMPLATE["containers"], *[sidecar] * has_sidecar]}
    nodes = [s.node("a1"), s.node("b1", cpu=cpu)]
    cluster = [*nodes, api, replica_set, s.pod("api-1", replica_set, spec=spec), m.quota({"requests.cpu": "9"})]

    report = cli.ask_json("drain a1 --no-fixes", cluster, exit_codes=cli.ANY_VERDICT).report

    assert (report["verdict"] == "no") == fails
