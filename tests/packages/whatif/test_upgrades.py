"""Node pool upgrades: `drain --replace` and the `upgradable` expectation."""

import pytest

from kschedctl import Cluster, DrainQuestion, UpgradeSettings, drain
from tests.accuracy.consistency.clusters import GeneratedCluster
from tests.support import cli
from tests.support import manifests as m
from tests.support.cluster_autoscaler import asg, group, status
from tests.support.own_formats import caveats, scenario
from tests.support.two_zones import SPREAD, WEB, manifest, pdb
from tests.support.whatif import controlled, node, pod, replica, workload

ZONE = "topology.kubernetes.io/zone"
POOL_LABELS = {
    "eks": "eks.amazonaws.com/nodegroup",
    "gke": "cloud.google.com/gke-nodepool",
    "aks": "kubernetes.azure.com/agentpool",
    "openshift": "node.openshift.io/os_id",
    "generic": "team",
}
UPGRADE = "drain -l pool=web --replace -c c.json"


def pool(platform, names="a1 b1 c1", name="web"):
    """Nodes with 4 cpu. The first letter of a name is the zone."""
    return [node(n, n[0], labels={POOL_LABELS[platform]: name, "pool": "web"}) for n in names.split()]


def with_volume(on, key, value):
    """A StatefulSet pod whose volume is reachable only from nodes with a label."""
    term = {"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}
    claim = manifest("PersistentVolumeClaim", spec={"volumeName": "x"}, status={"phase": "Bound"})
    claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "x"}}]
    return [
        claim,
        manifest("PersistentVolume", spec={"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}),
        pod("db-0", on, owner=controlled("StatefulSet", "db"), volumes=volumes),
    ]


def steps(report):
    """Each step as the zones of its surge nodes, `+`, and its drained nodes."""
    return [
        f"{''.join(n['zone'] for n in step['added'])}+{' '.join(n['name'] for n in step['drained'])}"
        for step in report["upgrade"]["steps"]
    ]


@pytest.mark.parametrize(
    ("platform", "flags", "expected"),
    [
        ("generic", "", ["a+a1", "b+b1", "b+b2"]),
        ("generic", "--max-unavailable 1", ["a+a1 b1", "b+b2"]),
        ("generic", "--max-surge 999999999", ["abb+a1 b1 b2"]),
        ("gke", "--max-surge 2", ["a+a1", "bb+b1 b2"]),
        ("gke", "--max-surge 0", ["+a1", "+b1", "+b2"]),
        ("eks", "", ["ab+a1", "+b1", "+b2", "+a1-new-1", "+b1-new-1"]),
        ("eks", "--max-unavailable 3", ["abb+a1 b1 b2", "+a1-new-1 b1-new-1 b2-new-1"]),
        ("aks", "", ["a+a1", "+b1", "+b2", "+a1-new-1"]),
        ("aks", "--max-surge 34% --max-unavailable 1", ["ab+a1 b1", "+b2", "+a1-new-1 b1-new-1"]),
        ("aks", "--max-unavailable 2", ["+a1 b1", "+b2"]),
        ("openshift", "", ["+a1", "+b1", "+b2"]),
    ],
)
def test_surge_and_drain_steps_follow_the_platform_defaults(ask, platform, flags, expected):
    code, report = ask(f"{UPGRADE} {flags}", c=[*pool(platform, "a1 b1 b2"), replica("w", "a1", cpu="1")])
    assert (code, steps(report), report["upgrade"]["totalSteps"]) == (0, expected, len(expected))
    assert sorted(n["zone"] for n in report["rooms"] if n["after"] and not n["closed"]) == ["a", "b", "b"]
    assert report["load"][0]["after"] == report["load"][0]["before"]


def test_each_node_pool_uses_its_own_upgrade_strategy(ask):
    karpenter = node("k1", "k", labels={"karpenter.sh/nodepool": "spot", "pool": "web"})
    _, report = ask(UPGRADE, c=[*pool("eks", "a1 b1"), *pool("eks", "c1", "db"), karpenter])
    pools = [(p["name"], p["strategy"], p["maxSurge"]) for p in report["upgrade"]["pools"]]
    assert pools == [("db", "eks", 1), ("spot", "generic", 1), ("web", "eks", 2)]


@pytest.mark.parametrize("zone", "abc")
@pytest.mark.parametrize(("platform", "code", "surge"), [("aks", 1, 3), ("eks", 0, 3), ("gke", 0, 1)])
def test_zonal_volume_needs_a_surge_node_in_its_zone(ask, zone, platform, code, surge):
    result, report = ask(UPGRADE, c=[*pool(platform), *with_volume(f"{zone}1", ZONE, zone)])
    assert (result, report["upgrade"]["smallestSurge"]) == (code, surge)
    assert ("until the node is upgraded" in report["upgrade"]["consequence"]) == bool(code)


@pytest.mark.parametrize("key", ["kubernetes.io/hostname", "topology.topolvm.io/node", "openebs.io/nodename"])
def test_pod_with_a_local_volume_blocks_the_upgrade(ask, key):
    code, report = ask(UPGRADE, c=[node("a1", labels={"pool": "web", key: "a1"}), *with_volume("a1", key, "a1")])
    assert (code, report["upgrade"]["smallestSurge"]) == (1, None)
    assert "even after" in report["upgrade"]["consequence"]


@pytest.mark.parametrize(
    ("platform", "effect"), [("eks", "PodEvictionFailure"), ("gke", "an hour"), ("aks", "30 minutes")]
)
def test_pdb_blocks_an_upgrade_step_with_the_platform_consequence(ask, platform, effect):
    later = pdb(minAvailable=1, selector={"matchLabels": {"app": "api"}}) | {"metadata": {"name": "api"}}
    pods = [replica("w", "b1", labels=WEB), replica("api", "c1", "api", labels={"app": "api"})]
    code, report = ask(UPGRADE, c=[*pool(platform), *pods, pdb(minAvailable=1), later])
    upgrade = report["upgrade"]
    assert (code, upgrade["blockedStep"], upgrade["smallestSurge"]) == (1, 2, None)
    assert (report["deadlocks"][0]["budget"], upgrade["otherBlockingPdbs"]) == ("default/x", ["default/api"])
    assert effect in upgrade["consequence"]
    assert ask(f"{UPGRADE} --disable-eviction")[0] == 0


def test_smallest_working_max_surge_is_found_even_if_large(ask):
    zones = "abcdefghijk"
    cluster = [*pool("aks", " ".join(f"{z}1" for z in zones) + " a2 a3"), *with_volume("k1", ZONE, "k")]
    assert ask(UPGRADE, c=cluster)[1]["upgrade"]["smallestSurge"] == len(zones)


def test_pod_that_moves_twice_is_reported_for_each_move(ask):
    _, report = ask(UPGRADE, c=[*pool("aks", "a1"), replica("w", "a1")])
    assert [(p["node"], p["placedOn"]) for p in report["pods"]] == [("a1", "a1-new-1"), ("a1-new-1", "a1")]


def test_pod_blocked_by_spread_is_scheduled_once_the_node_is_deleted(ask):
    spread = [SPREAD | {"topologyKey": "kubernetes.io/hostname"}]
    pods = [replica(f"w{i}", "a1", labels=WEB, topologySpreadConstraints=spread) for i in range(3)]
    assert ask(UPGRADE, c=[*pool("gke", "a1"), *pods])[0] == 0
    assert ask(UPGRADE, c=[*pool("gke", "a1"), *pods, pdb(maxUnavailable=1)])[0] == 0
    assert ask(UPGRADE, c=[*pool("aks", "a1"), *pods])[0] == 1


@pytest.mark.parametrize(("platform", "code"), [("eks", 1), ("gke", 0)])
def test_pod_tolerating_the_cordon_fails_an_eks_but_not_a_gke_upgrade(ask, platform, code):
    returning = pod("db-0", "a1", owner=controlled("StatefulSet", "db"), tolerations=[{"operator": "Exists"}])
    result, report = ask(UPGRADE, c=[*pool(platform, "a1"), returning])
    assert (result, len(report["returning"])) == (code, code)


def test_pod_pinned_by_node_name_fails_the_upgrade(ask):
    owner = workload("ReplicaSet", "web", 1, pod={"nodeName": "a1"})
    assert ask(UPGRADE, c=[*pool("gke", "a1"), owner, replica("w", "a1", "web", cpu="1", labels=WEB)])[0] == 1


def test_daemon_set_pods_reduce_capacity_on_surge_nodes(ask):
    cluster = [*pool("gke", "a1"), replica("w", "a1", cpu="3"), workload("DaemonSet", "agent", cpu="2")]
    assert ask(UPGRADE, c=cluster)[0] == 1


def test_bare_pod_needs_force_and_pending_pod_is_ignored(ask):
    assert ask(UPGRADE, c=[*pool("gke"), pod("debug", "b1"), replica("huge", cpu="9")])[0] == 1
    assert ask(f"{UPGRADE} --force")[0] == 0


@pytest.mark.parametrize("fields", [{"terminationGracePeriodSeconds": 1000}, {"terminating": True}])
def test_slow_drain_is_a_caveat_in_drain_and_gate(ask, fields):
    _, report = ask(UPGRADE, c=[*pool("eks", "a1"), replica("w", "a1", **fields)])
    _, gate = ask("gate g.json -c c.json", g=scenario({"upgradable": "*"}))
    for result in (report, gate["scenarios"][0]["simulation"]):
        assert "upgrade-timeout" in caveats(result)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(8))
def test_gate_agrees_with_drain_and_the_smallest_surge_works(ask, seed):
    flags = f"-c c.json --platform {('eks', 'gke', 'aks', 'none')[seed % 4]}"
    code, report = ask(f"drain * --replace --max-surge 0 {flags}", c=GeneratedCluster(seed).objects)
    assert ask(f"gate g.json {flags}", g=scenario({"upgradable": {"nodes": "*", "maxSurge": 0}}))[0] == code
    surge = report["upgrade"]["smallestSurge"]
    gate = scenario({"upgradable": {"nodes": "*", "maxSurge": "100%" if surge is None else surge}})
    assert ask(f"gate g.json {flags}", g=gate)[0] == (surge is None)


def test_blocked_upgrade_is_reported_in_every_format_and_the_api(ask):
    ask(f"{UPGRADE} -o json", c=[*pool("aks"), *with_volume("b1", ZONE, "b")], g=scenario({"upgradable": "*"}))
    for output in ("table", "wide", "markdown", "html"):
        text = " ".join(cli.run(*UPGRADE.split(), "-o", output).stdout.split())
        assert (
            text.index("The upgrade leaves default/db pending") < text.index("drains b1") < text.index("max-surge 3")
        )
    assert cli.run(*UPGRADE.split(), "-o", "name").stdout == "default/db-0 <none>\n"
    for output in ("table", "junit", "sarif", "github"):
        text = " ".join(cli.run("gate", "g.json", "-c", "c.json", "-o", output).stdout.split())
        assert "b1" in text
        assert "maxSurge to 3" in text
    assert "at step 2 of 4" in cli.run("gate", "g.json", "-c", "c.json", "-o", "json").stdout
    assert drain(Cluster.load("c.json"), DrainQuestion(nodes=["*"], upgrade=UpgradeSettings(3))).completes


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--max-surge 1", "require --replace"),
        ("--replace --max-surge -1", "invalid max surge"),
        ("--replace --max-unavailable 101%", "invalid max unavailable"),
        ("--replace --max-surge 0% --max-unavailable 0", "both be 0"),
        ("--replace --pod-selector a=b", "cannot be used"),
        ("--add-node like=a1 -l kubernetes.io/hostname=a1-new-1", "matches only"),
    ],
)
def test_invalid_upgrade_flags_are_rejected(ask, flags, message):
    with pytest.raises(cli.NoAnswerError, match=message):
        ask(f"drain a1 {flags} -c c.json", c=pool("gke"))


@pytest.mark.parametrize("target", ["pool=web", "*"])
@pytest.mark.parametrize(
    "command",
    [
        "drain {} --add-node like=a1",
        "simulate --add-node like=a1 --drain {}",
        "explain p.json --add-node like=a1 --drain {}",
        "capacity p.json --add-node like=a1 --drain {}",
        "gate g.json",
    ],
)
def test_selector_does_not_drain_added_nodes(ask, command, target):
    gate = scenario({"drainable": {"nodes": target, "together": True}}, changes=[{"add-node": "like=a1"}])
    files = {"c": [*pool("gke", "a1"), replica("w", "a1")], "p": pod("new", cpu="1"), "g": gate}
    assert ask(f"{command.format(target)} -c c.json", **files)[0] == 0


@pytest.mark.parametrize(("max_unavailable", "verdict"), [(1, "yes"), (2, "no")])
@pytest.mark.parametrize("command", [UPGRADE + " --max-surge 0 --max-unavailable {}", "gate g.json -c c.json"])
def test_upgrade_replaces_added_nodes_too(ask, command, max_unavailable, verdict):
    gate = scenario({"upgradable": {"nodes": "pool=web", "maxSurge": 0, "maxUnavailable": max_unavailable}})
    files = {"c": [*pool("gke", "a1"), replica("w", "a1"), m.pdb("api", maxUnavailable=1)], "g": gate}
    _, report = ask(f"{command.format(max_unavailable)} --add-node like=a1 --no-fixes", **files)
    assert report["verdict"] == verdict


@pytest.mark.parametrize("option", ["--add-node like=a1", "--autoscale"])
@pytest.mark.parametrize("command", [UPGRADE, "gate g.json -c c.json"])
def test_pdb_on_an_added_node_blocks_the_upgrade(ask, command, option):
    cluster = [*pool("eks", "a1"), replica("w", "a1", cpu="3"), status(group(asg("web")))]
    for max_unavailable, exit_code in ((0, 1), (1, 0)):
        release = [m.deployment("api", 1, m.pod_spec(3000)), m.pdb("api", maxUnavailable=max_unavailable)]
        files = {"c": cluster, "r": release, "g": scenario({"upgradable": "pool=web"})}
        assert ask(f"{command} -f r.json {option} --no-fixes", **files)[0] == exit_code


def test_upgrade_can_select_only_added_nodes(ask):
    gate = scenario({"upgradable": "kubernetes.io/hostname=a1-new-1"})
    exit_code, _ = ask("gate g.json --add-node like=a1 -c c.json", c=[*pool("gke"), replica("w", "a1")], g=gate)
    assert exit_code == 0


def test_added_node_can_be_drained_by_name(ask):
    assert ask("drain a1-new-1 --add-node like=a1 -c c.json", c=pool("gke"))[1]["nodes"] == ["a1-new-1"]


@pytest.mark.parametrize("key", ["maxSurge", "maxUnavailable"])
@pytest.mark.parametrize("value", ["lots", -1, 1.5, "101%", True, [1]])
def test_invalid_upgradable_value_error_names_the_field(ask, key, value):
    with pytest.raises(cli.NoAnswerError, match=rf"g\.json, line 1.*upgradable\.{key}"):
        ask("gate g.json -c c.json", c=pool("gke"), g=scenario({"upgradable": {"nodes": "*", key: value}}))
