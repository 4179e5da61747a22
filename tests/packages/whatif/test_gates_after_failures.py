"""A check that disrupts pods in forks reports what the same disruption reports as a command of its own."""

import pytest

from tests.support.builders import HOST, ZONE
from tests.support.cases import patched
from tests.support.own_formats import VERSION, catalogue, scenario
from tests.support.two_zones import NODES, QUOTA, USER, WEB, pdb, pv, pvc
from tests.support.whatif import node, owned_replica_set, pod, replica, workload

TERM = {"topologyKey": HOST, "labelSelector": {}, "namespaceSelector": {"matchLabels": {"team": "a"}}}
BY_NAMESPACE = [
    replica("w", "a", affinity={"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}})
]
BOUND = pvc("")
BOUND["spec"]["volumeName"] = "v"
BOUND["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
WITH_VOLUME = [
    pv("", csi={"driver": "ebs.csi.aws.com", "volumeHandle": "vol-1"}),
    BOUND,
    replica("w", "a", volumes=USER["spec"]["volumes"]),
]
EXPORTED_NODES = [patched(each, metadata={"creationTimestamp": "2026-01-01T00:00:00Z"}) for each in NODES]
"""A handwritten cluster is taken to have no DaemonSets and wide attach limits."""
FOREVER = [{"operator": "Exists"}]


def codes(report, *, counting=True):
    """The caveat codes anywhere in a report."""
    if (
        isinstance(report, dict)
        and "weight" in report
        and "code" in report
        and (report["weight"] != "note") is counting
    ):
        return {report["code"]}
    if isinstance(report, dict):  # `findings` also has the failures of the simulation
        report = {key: value for key, value in report.items() if key != "findings"}
    parts = report.values() if isinstance(report, dict) else report if isinstance(report, list) else ()
    return {code for part in parts for code in codes(part, counting=counting)}


def files(expectations, **fields):
    gate = scenario(expectations, **fields)
    return {"g": gate, "w": gate | VERSION | {"kind": "Sweep", "axes": [{"seeds": [1]}]}, "k": catalogue("b")}


@pytest.mark.parametrize("command", ["gate g.json", "sweep w.json", "plan --catalogue k.json", "plan --shrink"])
@pytest.mark.parametrize(
    ("objects", "mode", "expected"),
    [
        ([replica("w", "a")], "unreachable", set()),
        (BY_NAMESPACE, "gone", {"kind-absent"}),
        (WITH_VOLUME, "gone", {"kind-absent"}),
        (WITH_VOLUME, "unreachable", {"kind-absent", "multi-attach"}),
    ],
)
def test_survival_check_has_the_same_caveats_as_a_node_failure(ask, command, objects, mode, expected):
    cluster = [*EXPORTED_NODES, pdb(maxUnavailable=1), *objects]
    assert codes(ask(f"simulate -c c.json --remove-node a --fail-mode {mode}", c=cluster)[1]) == expected
    flags = f"--survive nodes=1 --fail-mode {mode}" if command.startswith("plan") else ""
    assert (
        codes(ask(f"{command} -c c.json {flags}", **files({"survives": {"nodes": 1}}, failMode=mode))[1]) == expected
    )


@pytest.mark.parametrize("check", ["drainable", "upgradable"])
@pytest.mark.parametrize(("drained", "absent"), [("a", True), ("b", False)])
def test_drain_checks_report_caveats_only_for_evicted_pods(ask, check, drained, absent):
    cluster = [*EXPORTED_NODES, pdb(maxUnavailable=1), *WITH_VOLUME]
    report = ask("gate g.json -c c.json", c=cluster, **files({check: drained}))[1]
    assert ("kind-absent" in codes(report)) == absent


@pytest.mark.parametrize(("unit", "expected"), [("zones", {"nodes-without-zone"}), ("nodes", set())])
def test_zone_survival_warns_about_nodes_without_a_zone(ask, unit, expected):
    report = ask("gate g.json -c c.json", c=[*NODES, node("c"), replica("w", "c")], **files({"survives": {unit: 1}}))[
        1
    ]
    assert codes(report) == expected


@pytest.mark.parametrize(
    ("running", "mode", "lost"),
    [
        (pod("w", "a"), "gone", True),
        (replica("w", "a", tolerations=FOREVER), "unreachable", True),
        (replica("w", "a", tolerations=FOREVER), "gone", False),
        (replica("w", "a"), "unreachable", False),
    ],
)
def test_pods_not_replaced_after_a_node_failure_are_reported(ask, running, mode, lost):
    report = ask(f"simulate -c c.json --remove-node a --fail-mode {mode}", c=[*NODES, running])[1]
    assert ("default/w" in str([report["lost"], report["notCreated"]])) == lost
    exit_code, report = ask("gate g.json -c c.json", **files({"survives": {"nodes": 1}}, failMode=mode))[:2]
    assert ("pods-not-replaced" in codes(report, counting=False)) == (lost and mode == "gone")
    assert exit_code == (lost and mode == "unreachable")


@pytest.mark.parametrize("mode", ["gone", "unreachable"])
@pytest.mark.parametrize("tolerations", [[], FOREVER])
def test_pods_on_a_failed_node_do_not_count_as_placed(ask, mode, tolerations):
    pods = [replica(f"w-{name}", name, "web", labels=WEB, tolerations=tolerations) for name in "ab"]
    failure = {"changes": [{"remove-node": "a"}], "failMode": mode}
    no_default = {"schedulable": False}  # a pod that stays on the failed node would fail it
    spread = scenario(no_default | {"spread": [{"workload": "rs/web", "over": ZONE, "minDomains": 2}]}, **failure)
    on_nodes = scenario(no_default | {"onNodes": [{"workload": "rs/web", "nodes": "b"}]}, **failure)
    assert ask("gate g.json -c c.json", c=[*NODES, workload("ReplicaSet", "web", 2), *pods], g=spread)[0] == 1
    assert ask("gate g.json -c c.json", g=on_nodes)[0] == 0


def test_pod_on_an_unreachable_node_is_not_healthy_for_its_pdb(ask):
    pods = [replica("w1", "a", labels=WEB, tolerations=FOREVER), replica("w2", "b", labels=WEB)]
    assert ask("drain b -c c.json", c=[*NODES, node("c"), *pods, pdb(minAvailable=1)])[0] == 0
    assert ask("drain b -c c.json --remove-node a --fail-mode unreachable")[0] == 1


@pytest.mark.parametrize("check", [{"maxNewNodes": 0}, {"nodesNeeded": {"shape": "like=a", "atMost": 0}}])
def test_node_count_checks_fail_if_pods_exceed_the_quota(ask, check):
    release = workload("Deployment", "web", 3)
    assert ask("gate g.json -c c.json -f m.json", c=[*NODES, QUOTA], m=release, g=scenario(check))[0] == 1


@pytest.mark.parametrize(("at_most", "code"), [(17, 1), (18, 0)])
def test_nodes_needed_follows_a_rollout_that_advances_one_pod_at_a_time(ask, at_most, code):
    strategy = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    old, new = (workload("Deployment", "web", 18, cpu=cpu, strategy=strategy) for cpu in ("100m", "4"))
    pods = [replica(f"w{i}", "a", cpu="100m", labels=WEB | {"pod-template-hash": "abc"}) for i in range(18)]
    gate = scenario({"nodesNeeded": {"shape": "like=a", "atMost": at_most}})
    cluster = [node("a"), old, owned_replica_set("web-abc", old), *pods]
    assert ask("gate g.json -c c.json -f m.json", c=cluster, m=new, g=gate)[0] == code


@pytest.mark.parametrize(("cpu", "expected"), [("1", set()), ("6", {"kind-absent"})])
@pytest.mark.parametrize(
    "check",
    [{"nodesNeeded": {"shape": "n.json", "atMost": 1}}, {"cost": {"catalogue": "k.json", "atMost": 1}}],
)
def test_caveat_if_new_nodes_are_needed_but_daemon_sets_are_missing(ask, check, cpu, expected):
    types = VERSION | {
        "kind": "Catalogue",
        "shapes": [{"name": "large", "file": "n.json", "pricePerHour": 1}],
    }
    inputs = {
        "c": [*EXPORTED_NODES, replica("w", "a")],
        "n": node("large", cpu="8"),
        "k": types,
        "m": pod("p", cpu=cpu),
    }
    code, report = ask("gate g.json -c c.json -f m.json", g=scenario(check), **inputs)
    assert (code, codes(report)) == (0, expected)
