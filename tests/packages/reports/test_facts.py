"""Every command that reports a blocked workload has its nodes, pods and records, in every format."""

import json
import re
from pathlib import Path

import pytest

from tests.gallery import causes as g
from tests.support import cli
from tests.support import karpenter as k
from tests.support import manifests as m
from tests.support import recorded_states as r
from tests.support.cases import Case, labeled, patched, web
from tests.support.check_clusters import app, nodes, running
from tests.support.input_files import write_list
from tests.support.screen_laws import hidden_obstacles

pytestmark = pytest.mark.usefixtures("in_tmp_path")

FAST = {"nodeSelector": {"disk": "fast"}}
NODES = [
    labeled(m.node("a1", cpu=1000), {"disk": "fast"}),
    labeled(m.node("a2", cpu=1500), {"disk": "slow"}),
    m.node("b1", "b"),
    m.node("c1", "c", tainted=True),
    m.node("c2", "c", cpu=1000, tainted=True),
]
LARGE = web(1, 2000, **FAST)
PENDING = running(LARGE, "")
ONE_PER_NODE = [
    *(labeled(m.node(name), {"pool": "old"}) for name in ("a1", "a2")),
    m.node("a3"),
    *running(web(3, 100, **m.one_per_node("web")), "a1", "a2", "a3"),
]
COMMANDS = {
    "explain": Case("explain", [*NODES, *PENDING]),
    "check": Case("check", [*NODES, *PENDING]),
    "drain": Case("drain b2", [*NODES, labeled(m.node("b2"), {"disk": "fast"}), *running(LARGE, "b2")]),
} | {name: Case(name, NODES, [LARGE]) for name in ("simulate", "gate", "preempt", "capacity")}


def facts_of(case):
    return case.run("--no-fixes").report["blocked"][0]["facts"]


def screen_of(case, *options):
    return cli.run(*case.arguments, "--no-fixes", *options).text


@pytest.mark.parametrize("case", COMMANDS.values(), ids=COMMANDS)
def test_each_node_is_in_one_row_with_all_its_reasons(case):
    rows = [row for row in facts_of(case)["nodes"] if row["nodes"] != ["b2"]]
    assert [(row["nodes"], row["standing"], {each["cause"]["code"] for each in row["reasons"]}) for row in rows] == [
        (["a1"], "own", {"InsufficientResource"}),
        (["b1"], "other", {"NodeSelector"}),
        (["a2"], "other", {"InsufficientResource", "NodeSelector"}),
        (["c1", "c2"], "reserved", {"UntoleratedTaint"}),
    ]
    assert ["1500m allocatable" in str(row) for row in rows] == [False, False, True, False]


@pytest.mark.parametrize("output", ["table", "wide", "markdown", "html"])
@pytest.mark.parametrize("case", COMMANDS.values(), ids=COMMANDS)
@pytest.mark.rotates("output")
def test_every_format_has_what_the_node_has(case, output):
    facts_of(case)
    has_row_per_node = case is COMMANDS["explain"] and output == "wide"
    fact = "node has disk=slow" if has_row_per_node else "found disk=slow"
    assert fact in screen_of(case, "-o", output).partition('type="application/json"')[0]


def test_node_has_every_volume_that_it_cannot_reach():
    storage = running(m.stateful_set("db", 2, m.pod_spec(1), zonal=True), "a1", "b1")
    volumes = [{"name": f"v{i}", "persistentVolumeClaim": {"claimName": f"data-db-{i}"}} for i in range(2)]
    cluster = [*nodes(), m.node("c1", "c"), *(obj for obj in storage if obj["kind"].startswith("Persistent"))]
    rows = facts_of(Case("explain", cluster, [web(volumes=volumes)]))["nodes"]
    assert {row["zones"][0]: len(row["reasons"]) for row in rows} == {"a": 1, "b": 1, "c": 2}


def test_old_revision_is_compared_with_the_template():
    old = m.stateful_set("db", 2, m.pod_spec(100, **m.one_per_node("db")))
    revision = {"controller-revision-hash": "old"}
    pods = [labeled(r.pod(f"db-{index}", old, on), revision) for index, on in enumerate(["a1", ""])]
    new = m.stateful_set("db", 2, m.pod_spec(100)) | {"status": {"updateRevision": "new"}}
    facts = facts_of(Case("explain", [r.node("a1"), new, *pods]))
    assert [(row["pods"], row["oldRevision"], row["state"], row["zones"]) for row in facts["pods"]] == [
        (["db-1"], True, "Pending", []),
        (["db-0"], True, "Ready", ["a"]),
    ]
    assert [(each["setting"], each["template"]) for each in facts["differences"]] == [
        ("required pod anti-affinity", "")
    ]


def test_shared_spread_rule_brings_in_the_pods_that_it_counts():
    cluster = [m.node("a1"), m.node("b1", "b", tainted=True), *app("api", "a1", "a1"), *app("other", "a1")]
    facts = facts_of(Case("explain", cluster, [web(**m.zone_spread("api"))]))
    assert [row["workload"]["name"] for row in facts["pods"]] == ["api"]


@pytest.mark.parametrize("output", ["markdown", "html"])
def test_records_are_masked_and_escaped(output):
    pod = r.pod("solo", on="", spec=m.pod_spec(9000))
    message = "<img src=x> cannot reach https://jo:hunter2@example.com/x"
    case = Case("explain", [r.node("a1"), pod, r.event(pod, "Unfamiliar", message, component="agent")])
    assert [(row["reason"], row["ageSeconds"]) for row in facts_of(case)["recorded"]] == [("Unfamiliar", 60)]
    text = screen_of(case, "-o", output)
    assert "pod/solo: Unfamiliar" in text
    assert "hunter2" not in text
    assert "<img src=x>" not in text


@pytest.mark.parametrize(("min_available", "obstacle_count"), [(1, 2), (0, 1)])
def test_bare_pod_has_its_pdb_as_an_obstacle_too(min_available, obstacle_count):
    pod = labeled(m.pod("solo", m.pod_spec(1, nodeName="a1")), {"app": "solo"})
    report = Case("drain a1", [*nodes(), pod, m.pdb("solo", minAvailable=min_available)]).report()
    (kept,) = report["blocked"][0]["facts"]["evictions"]
    assert "no-controller" in {finding["code"] for finding in report["findings"]}
    assert len(kept["obstacles"]) == obstacle_count


@pytest.mark.parametrize(("age", "expected"), [(3, [["example.com/starting"]]), (600, [])])
def test_new_node_has_its_taints_beside_those_of_its_pool(age, expected):
    in_pool = {"karpenter.sh/nodepool": "general"}
    taint = {"key": "example.com/starting", "effect": "NoSchedule"}
    status = {"nodeName": "a1", "conditions": [r.condition("Initialized", "True", "Initialized")]}
    claim = r.aged(m.manifest("karpenter.sh/v1", "NodeClaim", "general-x", status=status), age, labels=in_pool)
    node = patched(labeled(r.node("a1", age), in_pool), spec={"taints": [taint]})
    facts = facts_of(Case("explain", [k.pool(), claim, node], [web()]))
    assert [row["taints"] for row in facts["underWay"]] == expected


def test_law_notices_an_obstacle_that_a_screen_lacks():
    report = COMMANDS["simulate"].run("--no-fixes").report
    assert list(hidden_obstacles(report, "The release fails")) == [report["blocked"][0]["cause"]["text"]]


def test_node_report_has_its_records():
    node = r.node("a1")
    case = Case("explain node/a1", [node, r.node("a2"), r.pod("solo", on="a2"), r.event(node, "Unfamiliar", "fan 2")])
    assert [row["reason"] for row in case.report()["recorded"]] == ["Unfamiliar"]
    assert "fan 2" in screen_of(case)


def test_terminating_claim_shows_that_it_is_a_hook():
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
    claim = r.aged(claim, 60, deletionTimestamp=r.ago(5), annotations={"helm.sh/hook": "pre-upgrade"})
    spec = m.pod_spec(1, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])
    facts = facts_of(Case("explain", [r.node("a1"), claim, r.pod("solo", on="", spec=spec)]))
    assert [row["message"] for row in facts["recorded"]] == ["helm.sh/hook=pre-upgrade"]


def test_only_reasons_to_keep_a_node_are_left_out_for_its_pods():
    node = r.node("a1")
    events = [r.event(node, reason, reason) for reason in ("DisruptionBlocked", "Unconsolidatable", "TaskBlocked")]
    facts = facts_of(Case("explain", [node, r.pod("solo", waiting="ImagePullBackOff"), *events]))
    assert [row["reason"] for row in facts["recorded"] if row["object"]["kind"] == "Node"] == ["TaskBlocked"]


def scenario(name, **fields):
    Path(f"{name}.json").write_text(json.dumps(m.manifest("kschedctl.dev/v1alpha1", "Scenario", name, **fields)))
    return f"{name}.json"


@pytest.mark.parametrize("min_available", [2, 3])
def test_gate_has_the_same_evictions_as_a_drain(min_available):
    cluster = [*ONE_PER_NODE, m.pdb("web", minAvailable=min_available)]
    path = scenario("drain", expectations={"drainable": {"nodes": "pool=old", "together": True}})
    expected = facts_of(Case("drain a1 a2", cluster))["evictions"]
    assert len(expected) == min_available - 1
    assert facts_of(Case(f"gate {path}", cluster))["evictions"] == expected


def test_gate_names_the_pool_of_many_nodes():
    case = Case("gate", [labeled(m.node(f"ip-10-0-7-{i}"), {"pool": "general"}) for i in range(13)], [LARGE])
    facts_of(case)
    assert "13 in pool general" in screen_of(case)


def test_screen_has_the_refusals_of_every_report():
    pods = [r.pod(key, on="", spec=m.pod_spec(1, nodeSelector={key: "yes"})) for key in ("fast", "large")]
    case = Case("explain --autoscale", k.cluster(k.pool(), *pods))
    facts_of(case)
    assert {"fast", "large"} <= set(re.findall(r"\w+", screen_of(case).partition("NEW NODES")[2]))


def test_gate_has_the_refusals_of_every_scenario():
    for key in ("fast", "large"):
        write_list(f"{key}-web.json", [web(nodeSelector={key: "yes"})])
        scenario(key, manifests=[f"{key}-web.json"], autoscale=True, expectations={"schedulable": "all"})
    case = Case("gate fast.json large.json", k.cluster(k.pool()))
    facts_of(case)
    assert 'in scenario "large":' in screen_of(case).partition("NEW NODES")[2]


@pytest.mark.parametrize(("limit", "code", "label"), [(8, "limit", "None:"), (10, "unknown", "Unknown:")])
def test_limit_is_no_refusal_while_a_smaller_type_may_exist(limit, code, label):
    case = Case("explain --autoscale", k.cluster(k.pool(limits={"cpu": limit})), [k.web()])
    assert k.reason(case.run("--no-fixes").report).startswith(code)
    assert label in screen_of(case)


@pytest.mark.parametrize("backoff_limit", [0, 1])
def test_job_that_fails_with_its_node_is_named_and_does_not_move(backoff_limit):
    job = patched(r.job("run", active=1), spec={"backoffLimit": backoff_limit})
    report = Case(
        "drain a", [*k.managed("a", "a"), *k.managed("b", "b"), k.pool(), job, r.pod("run-1", job, "a")]
    ).report()
    outcome = report["pods"][0]["placedOn"], report["scaleDown"][0]["failingJobs"]
    assert outcome == (("b", []) if backoff_limit else (None, ["shop/run"]))


@pytest.mark.parametrize("owner", ["run", "other"])
def test_failed_job_names_only_its_own_evicted_pod(owner):
    jobs = {
        name: r.job(name, conditions=[r.condition("Failed", "True", "BackoffLimitExceeded")])
        for name in ("run", "other")
    }
    pod = patched(r.pod("victim", jobs[owner], phase="Failed"), status={"reason": "Evicted"})
    report = Case("explain job/run -n shop", [r.node("a1"), *jobs.values(), pod]).report()
    assert ("victim" in report["blocked"][0]["cause"]["evidence"][0]) == (owner == "run")


@pytest.mark.parametrize("is_drained", [True, False])
def test_job_is_told_to_ignore_disruptions_unless_the_kubelet_has_evicted_its_pod(is_drained):
    job = r.job("run", conditions=[r.condition("Failed", "True", "BackoffLimitExceeded")])
    drained = {"conditions": [r.condition("DisruptionTarget", "True", "EvictionByEvictionAPI")]}
    pod = patched(r.pod("victim", job, phase="Failed"), status=drained if is_drained else {"reason": "Evicted"})
    report = Case("explain job/run -n shop", [r.node("a1"), job, pod]).report()
    assert ("podFailurePolicy" in report["blocked"][0]["cause"]["nextStep"]) == is_drained


def test_headline_of_a_stalled_drain_names_the_workload():
    replicas = running(web(3, 100, **m.one_per_node("web")), "a1", "a2", "")
    case = Case("drain a1", [m.node("a1"), m.node("a2"), *replicas, m.pdb("web", maxUnavailable=1)])
    assert case.run("--no-fixes").report["blocked"][0]["stage"] == "evict"
    assert "shop/web" in screen_of(case, "-q")


@pytest.mark.parametrize(("driver", "is_uncertain"), [("ebs.csi.aws.com", True), ("efs.csi.aws.com", False)])
def test_installing_the_driver_of_an_in_tree_volume_puts_the_no_in_doubt(driver, is_uncertain):
    migrated = {"annotations": {"storage.alpha.kubernetes.io/migrated-plugins": "kubernetes.io/aws-ebs"}}
    csi_node = patched(m.manifest("storage.k8s.io/v1", "CSINode", "a1"), metadata=migrated)
    volume = patched(g.VOLUME, spec={"csi": None, "awsElasticBlockStore": {"volumeID": "vol-1"}})
    cluster = [m.node("a1"), csi_node, volume, g.BOUND_CLAIM, g.STORAGE_CLASS]
    release = [g.DATABASE, m.manifest("storage.k8s.io/v1", "CSIDriver", driver)]
    findings = Case("simulate", cluster, release).run("--no-fixes").report["findings"]
    assert (("csi-driver-absent", "unknown") in {(each["code"], each["weight"]) for each in findings}) == is_uncertain
