"""What the cluster shows about an autoscaler outranks the prediction that it adds a node."""

import json

import pytest

from kschedctl.objects.nodes.karpenter_labels import CAPACITY_TYPE, INITIALIZED, NODE_POOL, REGISTERED
from tests.support import cluster_autoscaler as ca
from tests.support import karpenter as k
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.autoscaled_nodes import INSTANCE_TYPE
from tests.support.cases import patched

OPTIONS = "--autoscale -c c.json"
WEB = s.deployment("web", 1, m.pod_spec(1500, nodeSelector={"pool": "general"}))
PENDING = s.unschedulable("web-abc-1", WEB[1], age=9)
AGENT = m.workload("DaemonSet", "agent", m.pod_spec(600))
STARTUP_TAINT = {"key": "cni.example.com/agent-not-ready", "effect": "NoSchedule"}


def machine(name, cpu, age, taints=(), labels=()):
    node = s.node(name, age, cpu=cpu, zone="zone-a")
    own = {NODE_POOL: "general", CAPACITY_TYPE: "on-demand", REGISTERED: "true", INITIALIZED: "true"}
    node["metadata"]["labels"] |= {INSTANCE_TYPE: f"c{cpu}.large", **own, **dict(labels)}
    return node | {"spec": {"taints": list(taints), "providerID": f"aws:///zone-a/i-{name}"}}


def claim_of(node, *, has_node=True):
    name = node["metadata"]["name"]
    claim = m.manifest("karpenter.sh/v1", "NodeClaim", f"general-{name}", spec={"nodeClassRef": k.NODE_CLASS})
    status = {key: node["status"][key] for key in ("capacity", "allocatable")}
    status |= {"providerID": node["spec"]["providerID"], "nodeName": name if has_node else ""}
    return s.aged(claim, 1, labels=node["metadata"]["labels"]) | {"status": status}


OLD = machine("old", 4000, 600)
BASE = [*WEB, PENDING, AGENT, s.pod("filler", on="old", spec=m.pod_spec(3000)), s.pod("agent-old", AGENT, on="old")]
KARPENTER = [*BASE, OLD, claim_of(OLD), k.pool(labels={"pool": "general"}), k.node_class("a")]


def karpenter(new, *others, nominated="new"):
    message = f"Pod should schedule on: nodeclaim/general-{nominated}"
    event = s.event(PENDING, "Nominated", message, 8, "karpenter", "Normal")
    return [*KARPENTER, new, claim_of(new), s.pod("agent-new", AGENT, on="new"), event, *others]


def in_group(node):
    labels = {key: value for key, value in node["metadata"]["labels"].items() if "karpenter" not in key}
    return node | {"metadata": node["metadata"] | {"labels": labels | {ca.EKS_POOL: "main"}}}


def status_time(age):
    return s.ago(age).replace("T", " ").removesuffix("Z")


def running_status(size=1, age=0, **group):
    return ca.status(ca.group(ca.asg("main"), size, **group), time=status_time(age))


def cluster_autoscaler(new, *others, size=2):
    message = f"pod triggered scale-up: [{{{ca.asg('main')} 1->{size} (max: 10)}}]"
    event = s.event(PENDING, "TriggeredScaleUp", message, 8, "cluster-autoscaler", "Normal")
    nodes = map(in_group, (OLD, new))
    return [*BASE, *nodes, s.pod("agent-new", AGENT, on="new"), event, running_status(2, target=size), *others]


def fields(report):
    return {(setting["object"]["name"], setting["path"]) for setting in report["blocked"][0]["cause"]["settings"]}


def advises_waiting(report):
    changes = (change for fix in report["fixes"] if fix["proof"] == "passes" for change in fix["changes"])
    return any(change["entry"] == {"autoscale": True} for change in changes)


def fact_codes(report):
    return {fact["code"] for fact in report.get("pending", [report])[0]["cause"]["facts"]}


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize("autoscaler", [karpenter, cluster_autoscaler])
@pytest.mark.parametrize(
    ("node", "field"),
    [
        (machine("new", 2000, 6), ("agent", "/spec/template/spec/containers/0/resources/requests/cpu")),
        (machine("new", 1000, 6), ("new", "/status/allocatable/cpu")),
        (machine("new", 4000, 6, [m.POOL_TAINT]), ("new", "/spec/taints/0")),
        (machine("new", 4000, 6, labels={"pool": "other"}), ("new", "/metadata/labels/pool")),
    ],
    ids=["daemon-set", "size", "taint", "label"],
)
@pytest.mark.rotates("command")
def test_node_that_came_and_did_not_help_is_the_cause(ask, command, autoscaler, node, field):
    _, report = ask(f"{command} -c c.json", c=autoscaler(node))
    assert "UnusableNode" in fact_codes(report)
    assert field in fields(report)
    assert not advises_waiting(report)
    assert ask(f"{command} -c c.json --autoscale --no-fixes")[1]["verdict"] == "no"


def test_next_launch_of_the_same_type_does_not_help_either(ask):
    claim = claim_of(machine("next", 2000, 0), has_node=False)
    cluster = karpenter(machine("new", 2000, 6), claim, nominated="next")
    assert ask("simulate -c c.json --autoscale --no-fixes", c=cluster)[1]["verdict"] == "no"


def test_release_that_needs_the_same_pool_is_uncertain(ask):
    release = [m.deployment("other", 1, m.pod_spec(1600))]
    _, report = ask("gate -f r.json -c c.json --autoscale", c=karpenter(machine("new", 2000, 6)), r=release)
    assert report["verdict"] != "yes"
    assert "recorded-scale-up-failure" in {finding["code"] for finding in report["findings"]}


def pool_without(instance_type):
    return k.pool(k.requirement(INSTANCE_TYPE, "NotIn", instance_type), labels={"pool": "general"})


def doubts_scale_up(ask, command, cluster, *release):
    other = m.deployment("other", 3, m.pod_spec(1600))
    _, report = ask(f"{command} -f r.json -c c.json --autoscale --no-fixes", c=cluster, r=[other, *release])
    return "recorded-scale-up-failure" in {finding["code"] for finding in report["findings"]}


@pytest.mark.parametrize("command", ["gate", "simulate", "explain"])
@pytest.mark.parametrize(("excluded", "is_doubted"), [("c2000.large", False), ("c1000.large", True)])
@pytest.mark.rotates("command")
def test_node_that_did_not_help_stops_counting_once_its_pool_excludes_it(ask, command, excluded, is_doubted):
    cluster = karpenter(machine("new", 2000, 6))
    edited = [pool_without(excluded) if obj["kind"] == "NodePool" else obj for obj in cluster]

    assert doubts_scale_up(ask, command, cluster, pool_without(excluded)) == is_doubted
    assert doubts_scale_up(ask, command, edited) == is_doubted


@pytest.mark.parametrize(
    ("options", "release", "is_doubted"),
    [
        ("--delete shop/daemonset/agent", [], False),
        ("", [m.workload("DaemonSet", "agent", m.pod_spec(100))], False),
        ("", [m.workload("DaemonSet", "agent", m.pod_spec(550))], True),
        ("", [m.deployment("web", 1, m.pod_spec(1000, nodeSelector={"pool": "general"}))], False),
    ],
    ids=["daemon-set-deleted", "daemon-set-smaller", "daemon-set-still-too-large", "pod-smaller"],
)
def test_node_that_did_not_help_stops_counting_once_the_pod_would_fit_there(ask, options, release, is_doubted):
    assert doubts_scale_up(ask, f"simulate {options}", karpenter(machine("new", 2000, 6)), *release) == is_doubted


RIVAL = s.pod("rival", on="new", spec=m.pod_spec(3000))
HEALTHY = {
    "taken-by-another-pod": karpenter(machine("new", 4000, 6), RIVAL),
    "group-taken-by-another-pod": cluster_autoscaler(machine("new", 4000, 6), RIVAL),
    "still-starting": karpenter(machine("new", 4000, 1, [STARTUP_TAINT])),
    "larger-type-is-coming": karpenter(
        machine("new", 2000, 6), claim_of(machine("next", 4000, 0), has_node=False), nominated="next"
    ),
    "declared-startup-taint": cluster_autoscaler(
        machine("new", 4000, 1, [m.POOL_TAINT]), ca.deployment("--startup-taint=dedicated")
    ),
    "running-status": [*BASE, in_group(OLD), running_status()],
}


@pytest.mark.parametrize("name", HEALTHY)
def test_scale_up_in_progress_passes(ask, name):
    assert ask(f"simulate {OPTIONS}", c=HEALTHY[name])[1]["verdict"] == "yes"


def initializing(age, layout="autoscalerStatus: Initializing\ntime: {} +0000 UTC\n"):
    return ca.config_map("cluster-autoscaler-status", status=layout.format(status_time(age)))


def crashing_autoscaler():
    spec = m.pod_spec(10, image="registry.k8s.io/autoscaling/cluster-autoscaler:v1.36.1")
    deployment, replica_set = s.deployment("scaler", 1, spec)
    pod = s.pod("scaler-abc-1", replica_set, on="old", waiting="CrashLoopBackOff", phase="Running")
    return [deployment, replica_set, pod, running_status()]


@pytest.mark.parametrize(
    "objects",
    [
        [initializing(180)],
        [initializing(180, "Cluster-autoscaler status at {} +0000 UTC:\nInitializing")],
        crashing_autoscaler(),
    ],
    ids=["initializing", "text-layout", "crashing"],
)
@pytest.mark.usefixtures("certain_answers")
def test_autoscaler_that_does_not_work_adds_no_node(ask, objects):
    _, report = ask(f"simulate {OPTIONS} --no-fixes", c=[*BASE, in_group(OLD), *objects])
    assert report["verdict"] == "no"
    assert report["pending"][0]["cause"]["nextStepFirst"]
    assert k.reason(report).startswith("unavailable")


@pytest.mark.parametrize(
    "status", [initializing(1), ca.status(time=status_time(0)), running_status(age=180)], ids=["new", "empty", "stale"]
)
def test_status_that_proves_nothing_is_uncertain_and_not_asked_for(ask, status):
    _, report = ask("simulate -c c.json --autoscale --no-fixes", c=[*BASE, in_group(OLD), status])
    assert "unknown" in {finding["weight"] for finding in report["findings"]}
    assert "add the cluster-autoscaler-status" not in json.dumps(report)


@pytest.mark.parametrize(
    ("recorded", "step"),
    [
        ("no instance type has enough resources, requirements={}", "Lower the pod's requests"),
        ("no instance type satisfied resources and requirements {} (no instance type has enough resources)", "Lower"),
        ("no instance type has the required offering, requirements={}", "zones"),
        ("no instance type met all requirements, requirements={}", "Allow instance types"),
        ("all available instance types exceed limits for nodepool (NodePool=general)", "spec.limits"),
    ],
)
def test_record_says_why_an_unknown_instance_type_does_not_fit(ask, recorded, step):
    other_pool = f"no instance type has the required offering, requirements={NODE_POOL} In [other]"
    message = f"Failed to schedule pod, {other_pool}; {recorded.format(f'{NODE_POOL} In [general]')}"
    pool = k.pool(k.requirement(INSTANCE_TYPE, "In", "g6.8xlarge"), labels={"pool": "general"})
    event = s.event(PENDING, "FailedScheduling", message, component="karpenter")
    _, report = ask("simulate -c c.json --no-fixes", c=[*BASE, OLD, claim_of(OLD), pool, k.node_class("a"), event])
    cause = report["pending"][0]["cause"]
    assert step in cause["nextStep"]
    assert f"no instance type has {INSTANCE_TYPE}" not in cause["text"]


def with_spec(objects, app, **fields):
    """Set some fields in the pods and pod templates of an application."""
    objects = json.loads(json.dumps(objects))
    for obj in objects:
        pod = obj.get("spec", {}).get("template", obj)
        if pod["metadata"].get("labels", {}).get("app") == app:
            pod["spec"] |= fields
    return objects


def listening(cpu, port):
    return [m.pod_spec(cpu)["containers"][0] | {"ports": [{"containerPort": port, "hostPort": port}]}]


@pytest.mark.parametrize("autoscaler", [karpenter, cluster_autoscaler])
@pytest.mark.parametrize(("agent_port", "verdict"), [(80, "no"), (81, "yes")])
@pytest.mark.usefixtures("certain_answers")
def test_next_node_does_not_help_if_a_daemon_set_holds_the_host_port(ask, autoscaler, agent_port, verdict):
    cluster = with_spec(autoscaler(machine("new", 4000, 6), RIVAL), "web", containers=listening(1500, 80))
    cluster = with_spec(cluster, "agent", containers=listening(600, agent_port))

    _, report = ask(f"simulate {OPTIONS} --no-fixes", c=cluster)

    assert report["verdict"] == verdict
    if verdict == "no":
        assert ("agent", "/spec/template/spec/containers/0/ports/0/hostPort") in fields(report)


def group_with(*objects, **labels):
    return [*BASE, in_group(machine("old", 4000, 600, labels=labels)), running_status(), *objects]


SECOND_AUTOSCALER = patched(ca.deployment(), metadata={"name": "second"})
FEATURES = {
    "one autoscaler": (group_with(ca.deployment()), False),
    "two autoscalers": (group_with(ca.deployment(), SECOND_AUTOSCALER), True),
    "price expander": (group_with(ca.deployment("--expander=price")), True),
    "minimum size that is met": (group_with(ca.deployment("--enforce-node-group-min-size")), False),
    "compute class": (group_with(**{"cloud.google.com/compute-class": "fast"}), True),
    "provisioned pool": (group_with(**{"cloud.google.com/gke-nodepool": "nap-e2"}), True),
}


@pytest.mark.parametrize(("cluster", "is_uncertain"), FEATURES.values(), ids=FEATURES)
def test_scale_up_is_uncertain_with_a_feature_that_is_not_simulated(ask, cluster, is_uncertain):
    _, report = ask("simulate -c c.json --autoscale --no-fixes", c=cluster)

    doubts = {finding["code"] for finding in report["findings"] if finding["weight"] == "unknown"}
    assert (report["verdict"], doubts) == (("unknown", {"autoscaler-not-modeled"}) if is_uncertain else ("yes", set()))
