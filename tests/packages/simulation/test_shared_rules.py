"""Rules that hold in every command: PDB status, quota, fail modes, pending pods, volumes and drain flags."""

import pytest

from tests.support.own_formats import catalogue, caveats, scenario
from tests.support.two_zones import NODES, WEB, manifest, pdb
from tests.support.whatif import controlled, node, pod, replica, workload

RUNNING = [*NODES, replica("w1", "a", cpu="1", labels=WEB), replica("w2", "b", cpu="1", labels=WEB)]
ZEROS = dict.fromkeys(("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"), 0)


@pytest.mark.parametrize(
    ("budget", "blocks"),
    [
        pytest.param(pdb(maxUnavailable=1), False, id="computed"),
        pytest.param(pdb(minAvailable=2), True, id="computed, none allowed"),
        pytest.param(pdb(), True, id="no rule"),
        pytest.param(pdb(ZEROS, maxUnavailable=1), True, id="all zeros"),
        pytest.param(
            pdb(ZEROS | {"currentHealthy": 2, "desiredHealthy": 1, "expectedPods": 2}, maxUnavailable=1),
            True,
            id="failSafe with stale counts",
        ),
    ],
)
def test_pdb_status_in_a_snapshot_blocks_drains_in_every_command(ask, budget, blocks):
    ask("snapshot convert c.json -o s.json", c=[*RUNNING, budget])
    assert ask("drain a -c s.json")[0] == blocks
    assert ask("gate g.json -c s.json", g=scenario({"drainable": "a"}))[0] == blocks
    assert ask("plan --shrink --survive none -c s.json")[0] == blocks
    for command in ("simulate", "explain m.json", "capacity m.json"):
        assert ("drain-blocked-by-pdb" in caveats(ask(f"{command} --drain a -c s.json", m=pod("p"))[1])) == blocks


def test_status_in_a_pdb_manifest_is_ignored(ask):
    gate = scenario({"drainable": "a"}, manifests=["m.json"])
    assert ask("gate g.json -c c.json", c=RUNNING, g=gate, m=pdb(ZEROS, maxUnavailable=1))[0] == 0


@pytest.mark.parametrize(
    ("flags", "evicted"), [("--disable-eviction", ["other", "w1"]), ("--pod-selector app!=web", ["other"])]
)
def test_disable_eviction_or_pod_selector_gets_past_a_blocking_pdb(ask, flags, evicted):
    code, report = ask(f"drain a {flags} -c c.json", c=[*RUNNING, replica("other", "a"), pdb(minAvailable=2)])
    assert (code, [drained["name"] for drained in report["pods"] if drained["wave"]]) == (0, evicted)


@pytest.mark.parametrize(
    ("flags", "seconds", "warned"),
    [
        ("--timeout=5m", 30, False),
        ("--timeout=5m --grace-period=600", 600, True),
        ("--grace-period=600", 600, False),
    ],
)
def test_grace_period_longer_than_the_drain_timeout_is_a_caveat(ask, flags, seconds, warned):
    report = ask(f"drain a {flags} -c c.json", c=RUNNING)[1]
    assert (report["seconds"], "drain-timeout" in caveats(report)) == (seconds, warned)


@pytest.mark.parametrize(("seconds", "warned"), [(0, True), (60, False)])
def test_drain_of_an_unreachable_node_waits_unless_skipped(ask, seconds, warned):
    command = f"drain a --remove-node a --fail-mode unreachable --skip-wait-for-delete-timeout {seconds} -c c.json"
    assert ("drain-stuck-terminating" in caveats(ask(command, c=RUNNING)[1])) == warned


@pytest.mark.parametrize(
    "command", ["drain a", "simulate --remove-node a", "gate g.json", "plan --shrink --survive none"]
)
@pytest.mark.parametrize(("pods", "code"), [("2", 0), ("1", 1)])
def test_only_an_exceeded_quota_rejects_replacements(ask, command, pods, code):
    quota = manifest("ResourceQuota", spec={"hard": {"pods": pods}})
    assert ask(f"{command} -c c.json", c=[*RUNNING, quota], g=scenario({"survives": {"nodes": 1}}))[0] == code


@pytest.mark.parametrize("command", ["simulate -f m.json", "gate g.json -f m.json", "plan m.json --catalogue k.json"])
def test_ignore_pending_excuses_only_pods_that_were_already_pending(ask, command):
    files = {
        "c": [*NODES, pod("stuck", cpu="99")],
        "g": scenario({"schedulable": "all"}),
        "k": catalogue("a"),
    }
    is_set_aside = command.startswith("plan")  # since no new node helps it
    assert ask(f"{command} -c c.json", m=pod("new"), **files)[0] == (0 if is_set_aside else 1)
    code, report = ask(f"{command} -c c.json --ignore-pending")
    assert (code, "'alreadyPending': ['default/stuck']" in repr(report)) == (0, True)
    assert ask(f"{command} -c c.json --ignore-pending", m=pod("new", cpu="99"))[0] == 1


@pytest.mark.parametrize(("scope", "failed"), [("manifests", 0), ("all", 3)])
def test_nodes_needed_and_cost_checks_use_the_schedulable_scope(ask, scope, failed):
    purchases = {
        "nodesNeeded": {"shape": "like=a", "atMost": 0},
        "cost": {"catalogue": "k.json", "atMost": 0},
    }
    files = {"c": [*NODES, pod("stuck", cpu="99")], "k": catalogue("a", "Standard_D4s_v5"), "m": pod("new")}
    report = ask("gate g.json -f m.json -c c.json", g=scenario({"schedulable": scope} | purchases), **files)[1]
    assert sum(not check["passed"] for check in report["scenarios"][0]["expectations"]) == failed


@pytest.mark.parametrize(
    ("headroom", "code"),
    [
        ({"cpu": "62.5%"}, 0),
        ({"cpu": "62.6%"}, 1),
        ([{"nodes": "b", "cpu": "100%"}, {"nodes": "master", "cpu": "100%"}], 0),
        ([{"nodes": "b", "cpu": "100%"}, {"nodes": "a", "cpu": "26%"}], 1),
    ],
)
def test_headroom_skips_the_control_plane_unless_selected(ask, headroom, code):
    master = node("master", cpu="64", taints=["node-role.kubernetes.io/control-plane:NoSchedule"])
    cluster = [*NODES, master, pod("p", "a", cpu="3")]
    assert ask("gate g.json -c c.json", c=cluster, g=scenario({"headroom": headroom}))[0] == code


@pytest.mark.parametrize("command", ["plan --catalogue k.json", "plan --shrink --allow-caveat no-pods"])
def test_zone_survival_fails_if_nodes_have_no_zone(ask, command):
    code, report = ask(f"{command} --survive zones=1 -c c.json", c=[node("a"), node("b")], k=catalogue("a"))
    assert (code, report["blocker"].startswith("cannot simulate the loss of 1 zone")) == (1, True)


CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
USES_CLAIM = {"name": "d", "persistentVolumeClaim": {"claimName": "x"}}


def default_class(mode):
    data = manifest("StorageClass", "storage.k8s.io/v1", provisioner="csi.example.com", volumeBindingMode=mode)
    data["metadata"]["annotations"] = {"storageclass.kubernetes.io/is-default-class": "true"}
    return data


@pytest.mark.parametrize("command", ["explain", "simulate -f", "capacity --target 1"])
@pytest.mark.parametrize("mode", ["Immediate", "WaitForFirstConsumer"])
@pytest.mark.parametrize("volume", [USES_CLAIM, {"name": "d", "ephemeral": {"volumeClaimTemplate": {"spec": CLAIM}}}])
@pytest.mark.rotates("command")
def test_new_pvc_gets_the_default_storage_class(ask, command, mode, volume):
    release = [manifest("PersistentVolumeClaim", spec=CLAIM), pod("p", cpu="1", volumes=[volume])]
    assert ask(f"{command} m.json -c c.json", c=[*NODES, default_class(mode)], m=release)[0] == 0


@pytest.mark.parametrize("command", ["explain", "simulate -f", "capacity --target 1"])
def test_reapplied_pvc_keeps_its_zone(ask, command):
    zone = {"key": "topology.kubernetes.io/zone", "operator": "In", "values": ["z1"]}
    affinity = {"required": {"nodeSelectorTerms": [{"matchExpressions": [zone]}]}}
    bound = manifest("PersistentVolumeClaim", spec=CLAIM | {"volumeName": "x"})
    bound["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    storage = [
        default_class("WaitForFirstConsumer"),
        bound,
        manifest("PersistentVolume", spec={"nodeAffinity": affinity}),
    ]
    release = [manifest("PersistentVolumeClaim", spec=CLAIM), pod("p", cpu="1", volumes=[USES_CLAIM])]
    assert ask(f"{command} m.json -c c.json", c=[*NODES, *storage], m=release)[0] == 0
    assert ask(f"{command} m.json -c c.json", c=[*NODES, *storage, pod("full", "a", cpu="4")])[0] == 1


@pytest.mark.parametrize(
    ("running", "code"),
    [
        ([], 0),
        ([pod("full", "b", cpu="4")], 1),
        ([pod("agent-old", "b", cpu="4", owner=controlled("DaemonSet", "agent"))], 0),
    ],
)
def test_explain_checks_a_daemon_set_on_every_node(ask, running, code):
    assert ask("explain m.json -c c.json", c=[*NODES, *running], m=workload("DaemonSet", "agent"))[0] == code
