"""Cluster Autoscaler in whole simulations."""

import json
from collections import Counter
from pathlib import Path
from random import Random

import pytest
import yaml

from kschedctl.control_plane.autoscaling.cluster_autoscaler import scale_up
from kschedctl.simulation.controllers import node_boot
from kschedctl.sources.snapshots.snapshot import API_VERSION, KIND
from tests.support import cli
from tests.support.builders import HOST, ZONE, node, pod
from tests.support.cluster_autoscaler import (
    EKS_POOL,
    PREFIX,
    annotated,
    asg,
    config_map,
    deployment,
    group,
    groups_file,
    member,
    priorities,
    spread,
    status,
)
from tests.support.own_formats import scenario
from tests.support.whatif import controlled, replica, workload

MAIN = [member("n1"), status(group(asg("main")))]
ZONAL = [*(member(f"n{zone}", zone=zone) for zone in "abc"), status(group(asg("main"), 3, 20))]
TWO_POOLS = [
    member("n1", "small"),
    member("n2", "large", cpu="8"),
    status(group(asg("small")), group(asg("large"))),
]
GKE_URL = "https://www.googleapis.com/compute/v1/projects/acme/zones/{}/instanceGroups/gke-acme-web-{}-grp"


class Outcome:
    def __init__(self, code, report):
        cluster = report["cluster"]
        self.fits = code == 0
        scale_up = cluster["scaleUp"] or {"newNodes": [], "noNode": [], "notes": [], "verdict": None}
        new = [entry for entry in scale_up["newNodes"] for _ in entry["nodes"]]
        self.count = len(new)
        self.verdict = scale_up["verdict"]
        self.notes = " ".join(scale_up["notes"])
        self.pools, self.zones = (Counter(entry[key] for entry in new) for key in ("pool", "zone"))
        self.reasons = [f"{r['code']}: {r['message']}" for entry in scale_up["noNode"] for r in entry["reasons"]]
        self.caveats = " ".join(c["message"] for c in cluster["caveats"] if c["code"] in CAVEATS)


CAVEATS = ("autoscaler-not-modeled", "object-malformed")


@pytest.fixture
def deploy(ask):
    """Deploy replicas that request 1 cpu each."""

    def run(cluster, replicas, options="", groups=None, cpu="1", **spec):
        files = {"web": [workload("Deployment", "web", replicas, cpu=cpu, pod=spec)]}
        files |= ({"cluster": cluster} if cluster else {}) | ({"groups": groups} if groups else {})
        options += " --node-groups groups.json" if groups else ""
        return Outcome(*ask(f"simulate -c cluster.json -f web.json --autoscale --no-fixes {options}", **files))

    return run


def redact():
    cli.run("snapshot", "convert", "cluster.json", "--redact", "names", "-o", "redacted.json")
    return Path("redacted.json").replace("cluster.json").read_text()


def test_group_grows_up_to_its_maximum(deploy):
    assert deploy(MAIN, 10).pools == {asg("main"): 2}
    result = deploy(MAIN, 41)
    assert (result.fits, result.count, result.reasons) == (False, 9, ["limit: max node group size reached"])


@pytest.mark.slow
@pytest.mark.parametrize("autoscale", [True, False])
@pytest.mark.parametrize(("small_cpu", "count", "orders_more"), [("1500m", 12, True), ("3", 18, False)])
def test_node_count_is_a_range_if_small_pods_fragment_booting_nodes(ask, autoscale, small_cpu, count, orders_more):
    cluster = [member("n1"), replica("full", "n1", cpu="4"), status(group(asg("main"), 1, 40))]
    release = [workload("Deployment", "large", 6, cpu="3"), workload("Deployment", "small", 12, cpu=small_cpu)]
    gate = scenario({"maxNewNodes": count}, manifests=["r.json"], autoscale=autoscale)
    code, report = ask("gate g.json -c c.json --orders 3", c=cluster, r=release, g=gate)
    assert (code, "order-dependent" in json.dumps(report)) == (0, orders_more)
    if autoscale:
        low, high = (
            ask("simulate -c c.json -f r.json --autoscale --orders 3")[1]["cluster"]["scaleUp"]["countRange"]
            or [count] * 2
        )
        assert (low, high > count) == (count, orders_more)


def test_max_size_is_not_blamed_if_the_pod_would_not_fit_a_new_node(deploy):
    result = deploy([member("n1"), status(group(asg("main"), 1, 1))], 1, cpu="5")
    assert result.reasons == ["incompatible: Insufficient cpu, even on a new node"]


def test_refusal_names_only_the_constraint_that_the_pod_has(deploy):
    result = deploy([member("n1"), status(group(asg("main")))], 1, nodeSelector={"disk": "ssd"})
    assert result.reasons == ["incompatible: a new node would not match the pod's nodeSelector"]


def with_provider_id(provider_id):
    return node("n1", "a") | {"spec": {"providerID": provider_id}}


@pytest.mark.parametrize(
    ("name", "other", "existing"),
    [
        (asg("acme"), asg("acme-spot"), member("n1", "acme")),
        (
            "eksctl-prod-nodegroup-acme-NodeGroup-1X2Y",
            "x",
            node("n1", labels={"alpha.eksctl.io/nodegroup-name": "acme"}),
        ),
        (
            "acme.prod.example.com",
            "x.prod.example.com",
            node("n1", labels={"kops.k8s.io/instancegroup": "acme"}),
        ),
        (GKE_URL.format("a", "1f"), GKE_URL.format("b", "1f"), node("gke-acme-web-1f-x7k2", "a")),
        (
            GKE_URL.format("a", "1f"),
            GKE_URL.format("a", "2e"),
            with_provider_id("gce://acme/a/gke-acme-web-1f-x7k2"),
        ),
        ("aks-acme-2048-vmss", "aks-acme2-2048-vmss", node("aks-acme-2048-vmss00000a")),
        (
            "acme",
            "x",
            with_provider_id("azure:///subscriptions/s/virtualMachineScaleSets/acme/virtualMachines/3"),
        ),
        ("aksacme", "aksx", node("n1", labels={"kubernetes.azure.com/agentpool": "acme"})),
        (
            "MachineDeployment/ns/acme-md",
            "MachineDeployment/ns/acme",
            annotated(node("n1"), {"cluster.x-k8s.io/machine": "acme-md-p7m2b-5pltm"}),
        ),
        (
            "MachinePool/ns/acme",
            "MachinePool/ns/x",
            annotated(node("n1"), {"cluster.x-k8s.io/owner-name": "acme"}),
        ),
        (
            "MachineSet/ns/acme-1a",
            "MachineSet/ns/acme",
            annotated(node("n1"), {"machine.openshift.io/machine": "ns/acme-1a-5pltm"}),
        ),
    ],
)
def test_nodes_are_matched_to_their_group_before_and_after_redaction(deploy, name, other, existing):
    result = deploy([existing, status(group(other, 0, 0), group(name, 1, 2))], 9)
    assert (result.count, result.verdict, result.caveats) == (1, "does-not-fit", "")
    assert "acme" not in redact()
    assert deploy(None, 9).count == 1


def test_priorities_and_flags_survive_redaction(deploy):
    flags = "--expander", "priority", "--max-nodes-total=5", "--cloud-config=/acme", "--namespace=acme"
    cluster = [
        *TWO_POOLS,
        deployment(*flags),
        priorities("10: [.*]\n50: [-small-]"),
        config_map("app", key="acme"),
    ]
    assert deploy(cluster, 28).pools == {asg("small"): 3}
    assert not any(word in text for text in [redact()] for word in ("acme", "small"))
    assert deploy(None, 28).count == 3


def test_legacy_text_status_config_map_supplies_group_bounds(deploy):
    text = f"""Cluster-autoscaler status at 2026-12-01 09:30:00.5 +0000 UTC:
Cluster-wide:
  Health:      Healthy (ready=1 unready=0 notStarted=0 longNotStarted=0 registered=1 longUnregistered=0)

NodeGroups:
  Name:        {asg("main")}
  Health:      Healthy (ready=1 registered=1 longUnregistered=0 cloudProviderTarget=1 (minSize=1, maxSize=3))
               LastProbeTime:      2026-12-01 09:30:00.4 +0000 UTC m=+7200.4
  ScaleUp:     NoActivity (ready=1 cloudProviderTarget=1)
"""
    assert deploy([member("n1"), config_map("cluster-autoscaler-status", status=text)], 20).count == 2


@pytest.mark.parametrize("text", ["[", "nodeGroups: 3", "nodeGroups: [{name: a}]", "- a"])
def test_malformed_status_is_a_caveat(deploy, text):
    result = deploy([member("n1"), config_map("cluster-autoscaler-status", status=text)], 5)
    assert (result.fits, "data.status" in result.caveats) == (False, True)


@pytest.mark.parametrize("source", [status(), status(group("unmatched", 0)), deployment()])
def test_group_without_a_node_template_gives_an_unknown_verdict(deploy, source):
    assert deploy([member("n1"), source], 5).verdict == "unknown"


def test_nodes_flag_supplies_min_and_max_size(deploy):
    assert deploy([member("n1"), deployment(f"--nodes=1:3:{asg('main')}")], 20).count == 2


def test_stopped_autoscaler_adds_nothing(deploy):
    assert not deploy([*MAIN, deployment(replicas=0)], 5).fits


def test_group_in_backoff_is_skipped(deploy):
    result = deploy([member("n1"), status(group(asg("main"), scale_up="Backoff"))], 5)
    assert result.reasons == ["unavailable: in backoff after failed scale-up"]


def test_requested_nodes_arrive_although_the_target_is_at_the_maximum(deploy):
    result = deploy([member("n1"), status(group(asg("main"), 1, 3, target=3))], 20)
    assert (result.count, "already requested 2 nodes" in result.notes) == (2, True)


def test_node_template_keeps_daemon_set_pods_after_last_node_is_removed(deploy):
    daemon = pod("agent", "n1", cpu="2", owner=controlled("DaemonSet", "agent"))
    result = deploy([*MAIN, daemon, node("control-plane", cordoned=True)], 6, "--remove-node n1")
    assert (result.fits, result.count) == (True, 3)


@pytest.mark.parametrize(
    ("key", "fits"),
    [
        ("ToBeDeletedByClusterAutoscaler", True),
        (f"startup-taint.{PREFIX}x", True),
        ("cni", True),
        ("gpu", False),
    ],
)
def test_only_transient_taints_are_dropped_from_new_nodes(deploy, key, fits):
    cluster = [member("n1", taints=[f"{key}:NoSchedule"]), MAIN[1], deployment("--startup-taint=cni")]
    assert deploy(cluster, 1).fits is fits


@pytest.mark.parametrize("source", [{"hostPath": {"path": "/var/log"}}, {"emptyDir": {}}])
def test_daemon_set_with_local_storage_runs_on_new_nodes(deploy, source):
    agent = workload("DaemonSet", "agent", cpu="2", pod={"volumes": [{"name": "logs", **source}]})
    result = deploy([*MAIN, agent], 10)
    assert (result.fits, result.count) == (True, 3)


def test_label_on_only_one_node_is_not_copied_to_new_nodes(deploy):
    cluster = [member("n1", labels={"disk": "ssd"}), member("n2"), status(group(asg("main"), 2))]
    assert deploy(cluster, 5, nodeSelector={"disk": "ssd"}).count == 0


@pytest.mark.parametrize(("value", "fits"), [(-10, True), (-11, False)])
def test_expendable_pod_does_not_trigger_scale_up(deploy, value, fits):
    low = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "low"},
        "value": value,
    }
    assert deploy([*MAIN, low], 5, priorityClassName="low").fits is fits


def test_nodes_are_spread_over_the_zones_that_have_not_failed(deploy):
    assert deploy(ZONAL, 24).zones == {"a": 1, "b": 1, "c": 1}
    assert deploy(ZONAL, 24, f"--fail-domain {ZONE}=a").zones == {"b": 2, "c": 2}


def test_zonal_pod_in_a_group_that_spans_zones_is_a_caveat(deploy):
    result = deploy(ZONAL, 5, nodeSelector={ZONE: "c"})
    assert (result.zones, "cannot choose the zone" in result.caveats) == ({"c": 1}, True)


@pytest.mark.parametrize(("maximum", "zones"), [(9, {"a": 4}), (10, {"a": 4, "b": 1})])
def test_cloud_evens_out_the_zones_before_a_node_starts_where_the_pod_needs_it(deploy, maximum, zones):
    cluster = [
        member("na"),
        *(member(f"nb{i}", zone="b") for i in range(5)),
        status(group(asg("main"), 6, maximum + 1)),
    ]
    result = deploy(cluster, 21, nodeSelector={ZONE: "b"})
    assert (result.zones, result.fits) == (zones, "b" in zones)


@pytest.mark.parametrize(("zone", "fits"), [("a", True), ("b", False)])
def test_empty_group_is_known_only_by_its_first_zone(deploy, zone, fits):
    template = {"allocatable": {"cpu": "4", "memory": "16Gi"}, "labels": {"role": "db"}}
    groups = groups_file({"name": "db", "maxSize": 4, "zones": ["a", "b"], "template": template})
    result = deploy([node("n1")], 1, groups=groups, nodeSelector={ZONE: zone, "role": "db"})
    assert (result.fits, result.count) == (fits, int(fits))


@pytest.mark.parametrize("owner", ["ExtendedDaemonSetReplicaSet", "ReplicaSet"])
@pytest.mark.parametrize("value", ["true", "false"])
def test_pod_annotated_as_a_daemon_set_pod_is_part_of_the_template(deploy, owner, value):
    agent = annotated(pod("agent", "n1", cpu="2", owner=controlled(owner, "agent")), {f"{PREFIX}daemonset-pod": value})
    assert deploy([*MAIN, agent], 1, cpu="3").count == (value == "false")


@pytest.mark.parametrize(("created", "count"), [("2026-12-01T09:00:00Z", 0), ("2026-12-01T09:50:00Z", 1)])
@pytest.mark.parametrize("taint", ["example.com/starting", "startup-taint.cluster-autoscaler.kubernetes.io/cni"])
def test_nodes_with_a_startup_taint_count_as_unready_once_they_are_old(deploy, taint, created, count):
    stuck = [
        annotated(member(f"s{i}", taints=[f"{taint}:NoSchedule"]), {}, creationTimestamp=created) for i in range(4)
    ]
    items = [member("n1"), *stuck, status(group(asg("main"), 5))]
    snapshot = {"apiVersion": API_VERSION, "kind": KIND, "takenAt": "2026-12-01T10:00:00Z", "items": items}
    assert deploy(snapshot, 5, groups=groups_file(flags=["--startup-taint=example.com/starting"])).count == count


def test_scale_up_satisfies_zone_and_hostname_spread_constraints(deploy):
    assert deploy(ZONAL, 24, **spread(ZONE)).zones == {"a": 1, "b": 1, "c": 1}
    assert deploy(ZONAL, 24, **spread(HOST)).fits


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seed", "daemon_namespace", "key", "flags"),
    [
        (0, "default", ZONE, []),  # the constraint could count DaemonSet pods
        (1, "kube-system", HOST, []),
        (2, "kube-system", ZONE, []),
        (3, "kube-system", ZONE, ["--max-nodes-total=11"]),
    ],
)
def test_spare_nodes_do_not_change_what_many_rounds_order(ask, monkeypatch, seed, daemon_namespace, key, flags):
    random = Random(seed)
    groups = [group(asg(zone), 1, random.randint(9, 30)) for zone in "abc"]
    agent = annotated(workload("DaemonSet", "agent", None, cpu="500m"), {}, namespace=daemon_namespace)
    cluster = [*(member(f"n{zone}", zone, zone) for zone in "abc"), status(*groups), agent, deployment(*flags)]
    constraints = spread(ZONE)["topologySpreadConstraints"]
    constraints += spread(key, 2)["topologySpreadConstraints"] if key != ZONE else []
    pod = {"topologySpreadConstraints": constraints}
    release = [workload("Deployment", "web", random.randint(35, 45), cpu=random.choice(["1", "2"]), pod=pod)]
    monkeypatch.setattr(node_boot, "MAX_RETRIES", -1)  # nodes boot together from the first round
    reports = []
    for rounds in (0, 1000):
        monkeypatch.setattr(scale_up, "_ROUNDS_WITHOUT_SPARE_NODES", rounds)
        reports.append(ask("simulate -c c.json -f r.json --autoscale --orders 1", c=cluster, r=release)[1])
    assert reports[0] == reports[1]
    assert len(reports[0]["cluster"]["scaleUp"]["newNodes"]) == 3


def test_losing_half_of_the_nodes_stops_the_autoscaler(deploy):
    cluster = [*(member(f"n{i}", zone="ab"[i % 2]) for i in range(8)), status(group(asg("main"), 8))]
    result = deploy(cluster, 17, f"--fail-domain {ZONE}=a --fail-mode unreachable")
    assert (result.count, "4 of 8 nodes are unready" in result.reasons[0]) == (0, True)


def test_gke_balances_zones_and_flags_an_ambiguous_maximum(deploy):
    nodes = [node(f"gke-acme-web-{z}-x", z, labels={"cloud.google.com/gke-nodepool": "web"}) for z in "ab"]
    cluster = [*nodes, status(*(group(GKE_URL.format(z, z), 1, 3) for z in "ab"))]
    result = deploy(cluster, 16)
    assert (result.zones, result.caveats) == ({"a": 1, "b": 1}, "")
    assert "would allow only 2 more nodes" in deploy(cluster, 17).caveats


def test_random_expander_lists_all_groups_it_could_choose(deploy):
    choices = f"{asg('large')} or {asg('small')}"
    assert deploy([*TWO_POOLS, deployment()], 13).notes == ""
    assert choices in deploy([*TWO_POOLS, deployment(tag="v1.32.0")], 13).notes
    assert choices in deploy([*TWO_POOLS, deployment("--expander=random", "--max-nodes-total=3")], 20).caveats


@pytest.mark.parametrize("flag", ["--expander=grpc", "--gpu-total=t4:0:2", "--max-nodes-total=$(MAX)"])
def test_flag_that_is_not_simulated_is_a_caveat(deploy, flag):
    assert flag.partition("=")[0] in deploy([*MAIN, deployment(flag)], 5).caveats


def test_pod_that_only_the_real_scheduler_rejects_adds_no_nodes(deploy):
    term = {"matchExpressions": [{"key": "absent", "operator": "Exists"}]}
    args = {"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    head = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    Path("config.yaml").write_text(
        yaml.safe_dump(head | {"profiles": [{"pluginConfig": [{"name": "NodeAffinity", "args": args}]}]})
    )
    result = deploy(MAIN, 2, "--scheduler-config config.yaml")
    assert (result.count, result.reasons[0].partition(":")[0]) == (0, "ignored")


def test_drain_succeeds_by_adding_a_node(ask):
    cluster = [*MAIN, replica("web", "n1", cpu="1")]
    assert ask("drain n1 -c cluster.json --no-autoscale", cluster=cluster)[0] == 1
    assert ask("drain n1 -c cluster.json")[0] == 0


@pytest.mark.parametrize(
    "entry", [{"name": "main"}, {"name": asg("main")}, {"name": "mine", "nodeSelector": {EKS_POOL: "main"}}]
)
@pytest.mark.parametrize("cluster", [MAIN, MAIN[:1]], ids=["status", "no status"])
def test_node_groups_file_sets_max_size(deploy, cluster, entry):
    result = deploy(cluster, 20, groups=groups_file(entry | {"maxSize": 3}))
    assert (result.count, result.verdict) == (2, "does-not-fit")


def test_node_groups_file_template_allows_scale_up_from_zero(deploy):
    template = {"allocatable": {"cpu": 16, "memory": "64Gi"}, "labels": {"size": "big"}}
    groups = groups_file({"name": "big", "template": template, "zones": ["b"]})
    cluster = [member("n1"), status(group(asg("main")), group(asg("big"), 0))]
    result = deploy(cluster, 3, groups=groups, cpu="8", nodeSelector={"size": "big", "kubernetes.io/os": "linux"})
    assert (result.fits, result.pools, result.zones) == (True, {asg("big"): 2}, {"b": 2})


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("groups:\n- {name: a, maxsize: 3}", r"groups\[0\].maxsize.*maxSize"),
        ("groups:\n- {name: a, minSize: 4, maxSize: 3}", "maxSize: must be at least minSize"),
        ("groups:\n- {name: a, template: {allocatable: {cpu: lots}}}", "allocatable.cpu"),
        ("groups:\n- {name: a, template: {allocatable: {cpu: -1}}}", "must be between"),
        ("groups:\n- {name: a, zones: [a b]}", r"zones\[0\]"),
        ("groups:\n [{name: a}, {name: a}]", "duplicate group name"),
        ("groups:\n- {name: a, maxSize: 3, like: n9}", "node 'n9' not found"),
        ("groups:\n- {name: mian, maxSize: 3}", "no node to copy"),
        ("groups:\n- {name: a, like: n1}", "maxSize is required"),
        ("flags:\n- --expandr=random", "did you mean --expander"),
        ("flags:\n- --cores-total=8", "expects MIN:MAX"),
        ("flags:\n- expander", "expected one flag"),
    ],
)
def test_invalid_node_groups_file_error_gives_the_line_number(deploy, text, expected):
    Path("groups.yaml").write_text(f"apiVersion: kschedctl.dev/v1alpha1\nkind: NodeGroups\n{text}\n")
    with pytest.raises(cli.NoAnswerError, match=f"(?s)groups.yaml, line 4.*{expected}"):
        deploy(MAIN, 1, "--node-groups groups.yaml")
