"""If a running pod fails the same comparison, the other side has changed."""

import pytest

from tests.support import karpenter as k
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import NO_REQUESTS
from tests.support.check_cases.common import enforcing

TAINT = {"key": "team", "value": "search", "effect": "NoSchedule"}
CORDONED = {"unschedulable": True, "taints": [{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}]}
ON_OWN_NODES = m.pod_spec(100, nodeSelector={"disk": "nvme"}, tolerations=[TAINT])
SANDBOXED = m.pod_spec(100, runtimeClassName="sandbox")


def own_nodes(disk="nvme", cpu=4000, **taint):
    nodes = [s.node(name, cpu=cpu) for name in ("d1", "d2")]
    for node in nodes:
        node["metadata"]["labels"] |= {"pool": "search", **({"disk": disk} if disk else {})}
    return [node | {"spec": {"taints": [TAINT | taint]}} for node in nodes]


def running(template, node="a1", **added):
    """Return a Deployment whose pod has the fields that admission `added` at the time."""
    deployment, replica_set = s.deployment("web", 1, template)
    return [deployment, replica_set, s.pod("web-abc-1", replica_set, on=node, spec=template | added)]


def runtime_class(**fields):
    return m.manifest("node.k8s.io/v1", "RuntimeClass", "sandbox", handler="runsc", **fields)


def limit_range(**fields):
    return m.manifest("v1", "LimitRange", "defaults", m.NAMESPACE, spec={"limits": [{"type": "Container", **fields}]})


def with_resources(**resources):
    return {"containers": [NO_REQUESTS["containers"][0] | {"resources": resources}]}


IN_POOL = running(ON_OWN_NODES, "d1")
CHANGES = {
    "lost label": ([*own_nodes(disk=""), *IN_POOL], "Node", "/metadata/labels/disk", "nvme"),
    "other label": ([*own_nodes(disk="ssd"), *IN_POOL], "Node", "/metadata/labels/disk", "nvme"),
    "taint value": ([*own_nodes(value="other"), *IN_POOL], "Node", "/spec/taints/0/value", "search"),
    "taint key": ([*own_nodes(key="owner"), *IN_POOL], "Node", "/spec/taints/0/key", "team"),
    "allocatable": ([*own_nodes(cpu=50), *IN_POOL], "Node", "/status/allocatable/cpu", None),
    "overhead": (
        [runtime_class(overhead={"podFixed": {"cpu": "250"}}), *running(SANDBOXED, overhead={"cpu": "250m"})],
        "RuntimeClass",
        "/overhead/podFixed/cpu",
        "250m",
    ),
    "class selector": (
        [
            runtime_class(scheduling={"nodeSelector": {"pool": "retired"}}),
            *running(SANDBOXED, nodeSelector={"pool": "general"}),
        ],
        "RuntimeClass",
        "/scheduling/nodeSelector/pool",
        "general",
    ),
    "default request": (
        [
            limit_range(defaultRequest={"cpu": "100"}),
            *running(NO_REQUESTS, **with_resources(requests={"cpu": "100m"})),
        ],
        "LimitRange",
        "/spec/limits/0/defaultRequest/cpu",
        "100m",
    ),
    "quota entry": (
        [m.quota({"limits.cpu": "9"}), *running(m.pod_spec(100))],
        "ResourceQuota",
        "/spec/hard/limits.cpu",
        "",
    ),
    "Pod Security": (
        [enforcing("baseline"), *running(m.pod_spec(100, hostPID=True))],
        "Namespace",
        "/metadata/labels/pod-security.kubernetes.io~1enforce",
        None,
    ),
}


def changed(report):
    settings = report["blocked"][0]["cause"]["settings"]
    return [(s["object"]["kind"], s["path"], s["before"]) for s in settings if s["source"] == "the running pods"]


def drain(cluster):
    return f"drain {cluster[-1]['spec']['nodeName']}"


@pytest.mark.parametrize("change", CHANGES)
def test_changed_side_is_first_without_any_trial(report_for, change):
    cluster, kind, path, before = CHANGES[change]

    report = report_for(f"{drain(cluster)} --no-fixes", cluster)

    assert changed(report)[0] == (kind, path, before)
    assert report["blocked"][0]["cause"]["settings"][0]["path"] == path


@pytest.mark.parametrize("change", [name for name, row in CHANGES.items() if row[-1]])
def test_first_fix_restores_the_changed_side(report_for, change):
    cluster, kind, _, _ = CHANGES[change]

    fix = report_for(drain(cluster), cluster)["fixes"][0]

    assert (fix["proof"], {entry["object"]["kind"] for entry in fix["changes"]}) == ("passes", {kind})


@pytest.mark.parametrize(
    "release",
    [
        ON_OWN_NODES | {"nodeSelector": {"disk": "ssd"}},
        ON_OWN_NODES | {"tolerations": []},
        m.pod_spec(9000, nodeSelector={"disk": "nvme"}, tolerations=[TAINT]),
        ON_OWN_NODES | {"hostPID": True},
    ],
)
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_cluster_is_not_blamed_for_what_the_release_changes(report_for, kind, release):
    stateful_set = s.observed(m.stateful_set("web", 1, ON_OWN_NODES))
    live = IN_POOL if kind == "Deployment" else [stateful_set, s.pod("web-0", stateful_set, on="d1")]
    manifest = m.deployment("web", 1, release) if kind == "Deployment" else m.stateful_set("web", 1, release)

    report = report_for("gate -f r.json --no-fixes", [enforcing("baseline"), *own_nodes(), *live], [manifest])

    assert changed(report) == []


@pytest.mark.parametrize("node_spec", [CORDONED, {"taints": [TAINT]}], ids=["cordon", "taint"])
@pytest.mark.parametrize(("zone", "is_blamed"), [("d", True), ("nowhere", False)])
def test_changed_node_is_blamed_only_if_the_pod_could_otherwise_use_it(report_for, node_spec, zone, is_blamed):
    node = s.node("d1", zone="d") | {"spec": node_spec}
    release = m.deployment("api", 1, m.pod_spec(100, nodeSelector={m.ZONE: zone}))

    report = report_for("gate -f r.json --no-fixes", [node, *running(m.pod_spec(100), "d1")], [release])

    assert bool(changed(report)) == is_blamed


def test_default_that_a_limit_range_has_lost_is_named(report_for):
    pods = running(NO_REQUESTS, **with_resources(requests={"cpu": "100m"}))
    cluster = [limit_range(), m.quota({"requests.cpu": "9"}), *pods]

    report = report_for(
        "gate -f r.json --no-fixes --no-learn-mutations", cluster, [m.deployment("web", 2, NO_REQUESTS)]
    )

    assert changed(report) == [("LimitRange", "/spec/limits/0/defaultRequest/cpu", "100m")]


def test_typed_pod_is_no_witness(report_for):
    typed = m.pod("typed", ON_OWN_NODES | {"nodeName": "d1"}) | {"status": {"phase": "Running"}}

    report = report_for(
        "gate -f r.json --no-fixes", [*own_nodes(disk=""), typed], [m.deployment("web", 1, ON_OWN_NODES)]
    )

    assert changed(report) == []


@pytest.mark.parametrize("command", ["drain d1", "simulate --drain d1", "check"])
def test_simulated_outage_is_no_change(report_for, command):
    report = report_for(f"{command} --no-fixes", [own_nodes()[0], *IN_POOL])

    assert changed(report) == []


def test_toleration_does_not_show_that_a_pool_limit_has_changed(ask):
    template = m.pod_spec(3500, tolerations=[{"key": "cpu", "operator": "Exists"}])
    cluster = [*k.managed("a", "a"), k.pool(limits={"cpu": "1"}), k.node_class(), *running(template, "a")]

    _, report = ask(
        "simulate -c c.json -f r.json --autoscale --no-fixes", c=cluster, r=m.deployment("web", 2, template)
    )

    assert "/spec/limits/cpu" in [setting["path"] for setting in report["blocked"][0]["cause"]["settings"]]
    assert changed(report) == []


def test_each_node_with_a_misspelled_label_key_has_its_own_earlier_value(report_for):
    zones = {"d1": "a", "d2": "b", "d3": "c"}
    nodes = [s.node(name) for name in zones]
    for node in nodes:
        labels = node["metadata"]["labels"]
        labels["pool"] = "search"
        del labels[m.ZONE]
        labels["topology.kubernetes.io/zne"] = zones[node["metadata"]["name"]]
    cluster = [*nodes, *running(m.pod_spec(100, nodeSelector={"pool": "search"}, **m.zone_spread("web")), "d1")]

    settings = report_for(drain(cluster), cluster)["blocked"][0]["cause"]["settings"]

    earlier_zones = {setting["object"]["name"]: setting["before"] for setting in settings if setting["before"]}
    assert earlier_zones == zones
