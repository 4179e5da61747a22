"""Why a node does not scale down, in `drain` and in `plan --shrink`."""

import json
from pathlib import Path

import pytest

from kschedctl.sources.snapshots.snapshot import API_VERSION, KIND
from tests.support import cli
from tests.support import manifests as m
from tests.support.builders import HOST, node, pod
from tests.support.cases import Case
from tests.support.check_clusters import app
from tests.support.cluster_autoscaler import PREFIX, annotated, asg, deployment, group, member, spread, status
from tests.support.whatif import controlled, replica, workload

GROUP = [member("n1"), member("n2"), status(group(asg("main"), 2))]
WEB = replica("web", "n1", cpu="1", labels={"app": "web"})
SCRATCH = replica(
    "web", "n1", volumes=[{"name": "cache", "emptyDir": {}}, {"name": "logs", "hostPath": {"path": "/acme"}}]
)
SYSTEM = annotated(replica("dns", "n1", namespace="kube-system"), {}, creationTimestamp="2026-01-01T00:00:00Z")
NEWER = annotated(replica("newer", "n2"), {}, creationTimestamp="2026-01-01T02:00:00Z")
CUSTOM = pod("db", "n1", owner=controlled("Cluster", "db"))
DO_NOT_DISRUPT = "karpenter.sh/do-not-disrupt"


def pdb(name="web", minimum=1):
    spec = {"minAvailable": minimum, "selector": {"matchLabels": {"app": "web"}}}
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name},
        "spec": spec,
    }


def safe(data, value):
    return annotated(data, {f"{PREFIX}safe-to-evict": value})


def karpenter(second=(), **disruption):
    labels = {"karpenter.sh/nodepool": "default", "karpenter.sh/initialized": "true"}
    reference = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"}
    spec = {"template": {"spec": {"nodeClassRef": reference, "requirements": []}}, "disruption": disruption}
    pool = {
        "apiVersion": "karpenter.sh/v1",
        "kind": "NodePool",
        "metadata": {"name": "default"},
        "spec": spec,
    }
    return [node("n1", labels=labels), node("n2", labels=labels, taints=second), pool]


def codes(report):
    (entry,) = report["scaleDown"]
    return " ".join(blocker["code"] for blocker in entry["blockers"])


CASES = [
    ([*GROUP, WEB], ""),
    ([node("n1"), member("n2"), status(group(asg("main")))], "not-managed"),
    ([*GROUP[:2], status(group(asg("main"), 2, minimum=2))], "minimum-size"),
    ([*GROUP, deployment("--cores-total=5:100")], "minimum-size"),
    ([*GROUP, deployment("--scale-down-enabled=false")], "disabled"),
    ([annotated(GROUP[0], {f"{PREFIX}scale-down-disabled": "true"}), *GROUP[1:]], "node-annotation"),
    ([*GROUP, replica("a", "n1", cpu="2")], ""),
    ([*GROUP, replica("a", "n1", cpu="2"), deployment(tag="v1.34.0")], "utilization"),
    ([*GROUP, WEB, replica("b", "n2", cpu="4")], "no-other-node"),
    ([*GROUP, WEB, replica("b", "n2", cpu="4", priority=-20)], ""),
    (
        [*GROUP, annotated(replica("a", "n1", cpu="3"), {}, deletionTimestamp="2026-01-01T02:00:00Z"), NEWER],
        "utilization",
    ),
    ([*GROUP, annotated(replica("a", "n1", cpu="3"), {}, deletionTimestamp="2026-01-01T01:58:00Z"), NEWER], ""),
    ([*GROUP, replica("a", "", cpu="3") | {"status": {"phase": "Pending", "nominatedNodeName": "n1"}}], "utilization"),
    ([*GROUP, *(replica(n, n, labels={"app": "web"}, **spread(HOST)) for n in ("n1", "n2"))], "no-other-node"),
    (
        [
            *GROUP,
            *(replica(n, n, labels={"app": "web"}, **spread(HOST, nodeTaintsPolicy="Honor")) for n in ("n1", "n2")),
        ],
        "",
    ),
    ([*GROUP, pod("bare", "n1")], "bare-pod"),
    ([*GROUP, safe(pod("bare", "n1"), "true")], ""),
    ([*GROUP, safe(SCRATCH, "false")], "pod-annotation local-storage"),
    ([*GROUP, safe(WEB, "on-completion")], "pod-annotation"),
    ([*GROUP, annotated(SCRATCH, {f"{PREFIX}safe-to-evict-local-volumes": "cache"})], "local-storage"),
    ([*GROUP, annotated(SCRATCH, {f"{PREFIX}safe-to-evict-local-volumes": "cache,logs"})], ""),
    ([*GROUP, annotated(SCRATCH, {f"{PREFIX}daemonset-pod": "true"})], ""),
    ([*GROUP, SCRATCH, deployment("--skip-nodes-with-local-storage=false")], ""),
    ([*GROUP, replica("a", "n1", volumes=[{"name": "shm", "emptyDir": {"medium": "Memory"}}])], ""),
    ([*GROUP, SYSTEM], "system-pod"),
    ([*GROUP, SYSTEM, NEWER], ""),
    ([*GROUP[:2], status(group(asg("main"), 2), time="2026-01-02 00:00:00"), SYSTEM], ""),
    ([*GROUP[:2], status(group("main", 2, minimum=2))], "minimum-size"),
    ([*GROUP, SYSTEM, NEWER, deployment(tag="v1.32.0")], "system-pod"),
    ([*GROUP, CUSTOM], "custom-controller"),
    ([*GROUP, WEB, workload("ReplicaSet", "other", 0)], "missing-controller"),
    (
        [*GROUP, WEB, workload("ReplicaSet", "web-abc", 1), deployment("--min-replica-count=2")],
        "minimum-replicas",
    ),
    ([*GROUP, WEB, pdb()], "pdb"),
    ([*GROUP, safe(WEB, "true"), pdb()], "pdb"),
    ([*karpenter(), safe(SCRATCH, "false"), CUSTOM], ""),
    ([node("n1"), *karpenter()[1:]], "not-managed"),
    ([*karpenter(), annotated(WEB, {DO_NOT_DISRUPT: "30m"})], "pod-annotation"),
    ([*karpenter(), annotated(WEB, {DO_NOT_DISRUPT: "false"})], ""),
    ([*karpenter(), WEB, pdb("a", 0), pdb("b", 0)], "several-pdbs"),
    (
        [
            *karpenter(),
            replica("a", "n1", labels={"app": "web"}, tolerations=[{"operator": "Exists"}]),
            pdb(),
        ],
        "",
    ),
    (karpenter(consolidationPolicy="WhenEmpty"), ""),
    ([*karpenter(consolidationPolicy="WhenEmpty"), WEB], "disabled"),
    (karpenter(budgets=[{"nodes": "0", "reasons": ["Underutilized"]}]), ""),
    ([*karpenter(budgets=[{"nodes": "0", "reasons": ["Underutilized"]}]), WEB], "node-pool-budget"),
    ([*karpenter(["node.kubernetes.io/not-ready:NoSchedule"]), WEB], "node-pool-budget no-other-node"),
]


@pytest.mark.parametrize(("cluster", "expected"), CASES)
def test_blockers_are_the_same_in_a_redacted_snapshot(ask, cluster, expected):
    assert codes(ask("drain n1 -c cluster.json", cluster=cluster)[1]) == expected
    cli.run("snapshot", "convert", "cluster.json", "--redact", "names", "-o", "redacted.json")
    assert not any(word in Path("redacted.json").read_text() for word in ("acme", "cache"))
    assert codes(ask("drain node0001 -c redacted.json")[1]) == expected


@pytest.mark.parametrize(
    ("time", "expected"),
    [
        ("", "node-pool-budget"),
        ("2026-12-01T09:00:00Z", "node-pool-budget"),
        ("2026-12-01T17:00:00Z", ""),
        ("2026-12-05T10:00:00Z", ""),
    ],
)
def test_karpenter_budget_schedule_is_evaluated_at_the_snapshot_time(ask, time, expected):
    items = karpenter(budgets=[{"nodes": "0", "schedule": "0 9 * * mon-fri", "duration": "8h"}])
    snapshot = {"apiVersion": API_VERSION, "kind": KIND, "takenAt": time, "items": items}
    assert codes(ask("drain n1 -c cluster.json", cluster=snapshot)[1]) == expected


@pytest.mark.parametrize("output", ["table", "wide", "markdown", "html", "yaml"])
def test_blockers_are_in_every_format_and_do_not_fail_the_drain(ask, output):
    ask("drain n1 -c cluster.json", cluster=[*GROUP, SCRATCH])
    result = cli.run("drain", "n1", "-c", "cluster.json", "-o", output)
    assert (result.passed, "local storage" in result.stdout) == (True, True)


@pytest.mark.parametrize(("minimum", "cpu", "removed"), [(0, "100m", 3), (2, "100m", 2), (0, "1500m", 2)])
def test_autoscaler_removes_only_the_nodes_that_can_go_together(ask, minimum, cpu, removed):
    names = [f"n{i}" for i in range(4)]
    cluster = [*map(member, names), *(replica(n, n, cpu=cpu) for n in names), status(group("main", 4, 9, minimum))]
    report = ask("plan --shrink -c cluster.json", cluster=cluster)[1]
    entries = report["scaleDown"]
    assert report["bound"] == 4 - removed
    assert not any(entry["blockers"] for entry in entries)
    assert sum(not entry["neededAfterOthers"] for entry in entries) == removed


@pytest.mark.parametrize(("pool", "removed"), [("fixed", ["n1"]), ("main", ["n1", "s1", "s2"])])
def test_plan_shrink_keeps_a_system_pool_of_fixed_size(ask, pool, removed):
    system = [member(name, pool, taints=["CriticalAddonsOnly=true:NoSchedule"]) for name in ("s1", "s2")]
    cluster = [*GROUP[:2], *system, status(group("main", 4 if pool == "main" else 2))]
    _, report = ask("plan --shrink --keep n2 -c cluster.json --allow-caveat no-pods", cluster=cluster)
    assert sorted(node["name"] for node in report["nodes"]) == removed


@pytest.mark.parametrize(("volumes", "is_injected"), [([], True), (SCRATCH["spec"]["volumes"], False)])
def test_local_storage_that_the_template_lacks_is_traced_to_a_webhook(ask, volumes, is_injected):
    owner = workload("ReplicaSet", "web-abc", 1, pod={"containers": [{"name": "main"}], "volumes": volumes})
    (entry,) = ask("drain n1 -c cluster.json", cluster=[*GROUP, SCRATCH, owner])[1]["scaleDown"]
    assert [bool(blocker["subject"]) for blocker in entry["blockers"]] == [is_injected]


def test_cordon_flag_applies_before_scale_down_blockers_are_checked(ask):
    assert codes(ask("drain n1 -c cluster.json --cordon n2", cluster=[*GROUP, WEB])[1]) == "no-other-node"


def test_cluster_without_an_autoscaler_reports_no_scale_down_blockers(ask):
    assert ask("drain n1 -c cluster.json", cluster=[*GROUP[:2], SCRATCH])[1]["scaleDown"] == []


@pytest.mark.parametrize(
    ("cluster", "removed"),
    [
        ([*GROUP[:2], SCRATCH], 1),
        ([*GROUP, SCRATCH], 0),
        ([*GROUP, SCRATCH | {"spec": SCRATCH["spec"] | {"nodeName": ""}}, replica("busy", "n2", cpu="1")], 0),
        ([*GROUP, replica("busy", "n1", cpu="3")], 1),
        ([*(member(f"n{i}") for i in range(5)), status(group(asg("main"), 5, minimum=3))], 2),
        (karpenter(), 1),
        (karpenter(budgets=[{"nodes": "0"}]), 0),
    ],
)
def test_plan_shrink_keeps_nodes_that_the_autoscaler_would_not_remove(ask, cluster, removed):
    accepted = "--allow-caveat no-pods --allow-caveat host-path-data"
    _, report = ask(f"plan --shrink --survive none --keep n2 -c cluster.json {accepted}", cluster=cluster)
    assert len(report["nodes"]) == removed


CACHE = {"volumes": [{"name": "cache", "emptyDir": {}}]}
PROTECTED_GROUP = [annotated(GROUP[0], {f"{PREFIX}scale-down-disabled": "true"}), *GROUP[1:]]


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(
    ("objects", "kinds"),
    [
        ([*PROTECTED_GROUP, *app("web", "n1", pod=CACHE)], ["Node", "Deployment"]),
        ([*PROTECTED_GROUP, *app("web", "n1", pod={"nodeSelector": {HOST: "n1"}})], []),
        ([*GROUP, *app("web", "n1"), m.pdb("web", minAvailable=1)], ["PodDisruptionBudget"]),
        ([*karpenter(consolidationPolicy="WhenEmpty"), *app("web", "n1")], ["NodePool"]),
    ],
)
def test_settings_that_keep_a_node_are_lifted_together_and_only_if_that_helps(objects, kinds):
    entry = Case("plan --shrink --orders 1", objects).run().report["scaleDown"][0]
    changes = entry["fix"]["changes"] if entry["fix"] else []
    assert ([change["object"]["kind"] for change in changes], entry["fixFails"]) == (kinds, not kinds)
    assert all(change["commands"] for change in changes)


@pytest.mark.usefixtures("in_tmp_path")
def test_every_system_pod_that_keeps_a_node_is_named_and_gets_a_pdb():
    names = ["dns", "tunnel"]
    system = json.loads(json.dumps([obj for name in names for obj in app(name, "n1")]).replace("shop", "kube-system"))
    cluster = [*GROUP, deployment(tag="v1.32.0"), *system]
    (fix,) = cli.ask_json("explain node/n1", cluster).report["fixes"]
    assert [change["object"]["name"] for change in fix["changes"]] == names
    headline = cli.ask("explain node/n1 --no-fixes -q", cluster).text
    assert all(name in headline for name in names)


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(
    ("cluster", "outlook"),
    [
        ([*GROUP[:2], status(group(asg("main"), 2, minimum=2)), WEB], "keeps n1"),
        ([*GROUP, safe(WEB, "false")], "keeps n1"),
        ([*GROUP, WEB], "can remove n1"),
    ],
)
def test_manual_drain_has_scale_down_only_below_its_headline(cluster, outlook):
    Path("cluster.json").write_text(json.dumps(m.as_list([*cluster, pdb(minimum=0)])))

    headline, _, body = cli.run("drain", "n1", "-c", "cluster.json").stdout.partition("\n\n")

    assert "Autoscaler" not in headline
    assert f"Cluster Autoscaler {outlook}" in " ".join(body.split())
    assert "Next step" not in body
