"""`check` finds latent faults, ranks them, and leaves alone what is true by design."""

import random

import pytest
from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.reports.check.document import _risk_table
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.risks.effects import RiskEffect
from tests.support import manifests as m
from tests.support.cases import Case, labeled
from tests.support.check_clusters import annotated, app, checked, nodes, risks, running

TAINT = {"taints": [{"key": "maintenance", "effect": "NoSchedule"}]}
WEB = app("web", "a1", "b1")
NO_SURGE = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
RESTRICTED = {"pod-security.kubernetes.io/enforce": "restricted"}
HARDENED = {
    "runAsNonRoot": True,
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}


def namespace(labels):
    return annotated(m.manifest("v1", "Namespace", "shop"), labels=labels)


def hardened():
    spec = m.pod_spec(500)
    spec["containers"][0]["securityContext"] = HARDENED
    return running(m.deployment("web", 2, spec), "a1", "b1")


def cron_job(cpu):
    job = {"spec": {"template": {"spec": m.pod_spec(cpu, restartPolicy="Never")}}}
    return m.manifest("batch/v1", "CronJob", "web", "shop", spec={"schedule": "0 0 * * *", "jobTemplate": job})


def with_class(*names):
    classes = [m.priority_class(name, 10) for name in names] + [m.priority_class("system-node-critical", 2000001000)]
    return [*nodes(), *classes, *app("web", "a1", "b1", pod={"priorityClassName": "high", "priority": 10})]


# The faulty cluster, its healthy twin, and the risk that shows first.
FAULTS = {
    "label": (
        [*nodes(), *app("web", "a1", "b1", pod={"nodeSelector": {"tier": "web"}})],
        [*nodes(), *app("web", "a1", "b1", pod={"nodeSelector": {"pool": "general"}})],
        ("pod-deletion", "down"),
    ),
    "taint": (
        [*nodes(a1=TAINT, a2=TAINT, b1=TAINT, b2=TAINT), *WEB],
        [*nodes(a1=TAINT), *WEB],
        ("pod-deletion", "down"),
    ),
    "quota": (
        [*nodes(), *WEB, m.quota({"requests.cpu": "600m"})],
        [*nodes(), *WEB, m.quota({"requests.cpu": "2"})],
        ("pod-deletion", "degraded"),
    ),
    "pod security": (
        [*nodes(), *WEB, namespace(RESTRICTED)],
        [*nodes(), *hardened(), namespace(RESTRICTED)],
        ("pod-deletion", "down"),
    ),
    "priority class": (with_class(), with_class("high"), ("pod-deletion", "down")),
    "no surge": (
        [*nodes(), *WEB, m.quota({"pods": "2"})],
        [*nodes(), *app("web", "a1", "b1", strategy=NO_SURGE), m.quota({"pods": "2"})],
        ("rollout", "degraded"),
    ),
    "one node": ([*nodes(), *app("web", "a1", "a1")], [*nodes(), *WEB], ("node-loss", "interrupted")),
    "one zone": ([*nodes(), *app("web", "a1", "a2")], [*nodes(), *WEB], ("zone-loss", "interrupted")),
    "pdb": (
        [*nodes(), *WEB, m.pdb("web", minAvailable=2)],
        [*nodes(), *WEB, m.pdb("web", minAvailable=1)],
        ("drain", "blocks-maintenance"),
    ),
    "pending": ([*nodes(), *app("web", "", cpu=5000)], [*nodes(), *app("web", "", cpu=500)], ("now", "stuck")),
    "next run": ([*nodes(), cron_job(5000)], [*nodes(), cron_job(500)], ("rollout", "down")),
}


@pytest.mark.parametrize("name", FAULTS)
def test_fault_is_one_cause_and_its_twin_is_clean(tmp_path, name):
    faulty, healthy, (event, effect) = FAULTS[name]
    report = checked(tmp_path, *faulty)
    assert (report.risks[0].event, report.risks[0].effect) == (event, effect)
    assert {risk.group for risk in report.risks if risk.is_open} == {0}
    assert (report.verdict == "no") == (effect in ("stuck", "down"))
    assert checked(tmp_path, *faulty, fail_on=RiskEffect(effect)).verdict == "no"
    twin = checked(tmp_path, *healthy, fail_on=RiskEffect.BLOCKS_MAINTENANCE)
    assert not risks(twin)
    assert {caveat.code for caveat in twin.cluster.caveats if caveat.may_change_answer} <= {"kind-absent", "no-pods"}


@pytest.mark.parametrize("name", ["label", "taint", "quota", "no surge", "one node", "one zone", "pdb"])
def test_first_fix_passes_the_whole_check(tmp_path, name):
    report = checked(tmp_path, *FAULTS[name][0], fixes=True, fail_on=RiskEffect.BLOCKS_MAINTENANCE)
    assert report.groups[0].fixes[0].removes_cause
    assert (report.fixes[0].proof, [workload.name for workload in report.fixes[0].helps]) == ("passes", ["web"])


def test_cordon_is_lifted_before_nodes_are_added(tmp_path):
    cordon = {"unschedulable": True}
    database = running(m.stateful_set("db", 1, m.pod_spec(500), zonal=True), "a1")
    report = checked(tmp_path, *nodes(a1=cordon, a2=TAINT), *database, fixes=True)
    assert [step.kind for step in report.groups[0].fixes[0].steps] == ["uncordon"]


def test_designs_are_expected(tmp_path):
    report = checked(
        tmp_path,
        *nodes(),
        *app("single", "a1"),
        *app("per-node", "a1", "a2", "b1", "b2", pod=m.one_per_node("per-node"), strategy=NO_SURGE),
        *running(m.stateful_set("db", 2, m.pod_spec(500), zonal=True), "a1", "b1"),
        *running(m.stateful_set("cache", 1, m.pod_spec(500), zonal=True), "b2"),
        *running(m.workload("DaemonSet", "agent", m.pod_spec(100)), "a1", "a2", "b1", "b2"),
        fail_on=RiskEffect.BLOCKS_MAINTENANCE,
    )
    assert not risks(report)
    assert risks(report, is_open=False) >= {
        ("single", "node-loss", "interrupted"),
        ("per-node", "node-loss", "degraded"),
        ("db", "zone-loss", "degraded"),
        ("cache", "zone-loss", "down"),
    }


def test_job_that_is_not_retried_is_expected(tmp_path):
    job = m.workload("Job", "export", m.pod_spec(500, restartPolicy="Never"), backoffLimit=0) | {
        "apiVersion": "batch/v1"
    }
    report = checked(tmp_path, *nodes(), *running(job, "a1"))
    assert (risks(report), report.risks[0].cause.code) == (set(), "job-fails")


def test_single_replica_that_finds_no_node_is_not_expected(tmp_path):
    report = checked(
        tmp_path,
        *nodes(),
        *(obj for node in ("a1", "a2", "b1", "b2") for obj in app(node, node, cpu=3000, strategy=NO_SURGE)),
    )
    (risk,) = (risk for risk in report.failing if (risk.workload.name, risk.event) == ("a1", "node-loss"))
    assert (risk.effect, risk.targets, risk.cause.code) == ("down", ["a1"], "InsufficientResource")
    (cpu,) = (pool for pool in report.pools if pool.resource == "cpu")
    assert (cpu.after.requested, cpu.after.allocatable) == (12000, 12000)


def test_only_the_pod_whose_node_is_closed_is_a_target(tmp_path):
    database = running(m.stateful_set("db", 2, m.pod_spec(500), zonal=True), "a1", "b1")
    risk = checked(tmp_path, *nodes(a1=TAINT, a2=TAINT), *database).risks[0]
    assert (risk.event, risk.effect, risk.targets, risk.running) == ("pod-deletion", "degraded", ["db-0"], 1)


def test_victim_that_depends_on_the_order_still_fails_the_check(tmp_path):
    rivals = [obj for name in "pqr" for obj in app(name, "a1", cpu=1300, strategy=NO_SURGE)]
    filler = app("filler", "a2", "b1", cpu=2000, strategy=NO_SURGE)
    report = checked(tmp_path, *(m.node(name, "a") for name in ("a1", "a2", "b1")), *rivals, *filler)
    down = [risk for risk in report.risks if (risk.event, risk.effect) == ("node-loss", "down")]
    assert report.verdict == "no"
    assert len(down) > 1
    assert {risk.likelihood for risk in down} == {"likely", "possible"}


def test_annotation_accepts_only_its_events(tmp_path):
    deployment, *others = FAULTS["label"][0][4:]

    def report(value):
        return checked(
            tmp_path, *nodes(), annotated(deployment, annotations={"kschedctl.dev/accept-risks": value}), *others
        )

    assert [report(value).verdict == "no" for value in ("pod-deletion, drain", "all", "zone-loss", "al")] == [
        False,
        False,
        True,
        True,
    ]
    assert {event for _, event, _ in risks(report("pod-deletion, drain"))} == {"rollout", "node-loss", "zone-loss"}


def test_baseline_excuses_only_what_is_no_worse(tmp_path):
    degraded, down = (checked(tmp_path, *FAULTS[name][0]) for name in ("quota", "taint"))
    assert not risks(checked(tmp_path, *FAULTS["taint"][0], baseline=down))
    assert risks(checked(tmp_path, *FAULTS["taint"][0], baseline=degraded)) == {("web", "pod-deletion", "down")}
    other = app("api", "a1", pod={"nodeSelector": {"tier": "api"}})
    assert list(checked(tmp_path, *FAULTS["taint"][0], *other, baseline=down).causes()) == ["shop/Deployment/api"]


def test_namespace_and_selector_narrow_the_workloads(tmp_path):
    objects = [*FAULTS["label"][0], *app("api", "a2", "b2", namespace="other")]
    for narrowing in ({"namespace": "other"}, {"selector": "app=api"}):
        report = checked(tmp_path, *objects, **narrowing)
        assert ([risk.workload.name for risk in report.workloads], report.risks) == (["api"], [])
    with pytest.raises(UsageError):
        checked(tmp_path, *objects, selector="app=none")


def test_mutating_webhook_makes_pod_security_uncertain(tmp_path):
    rule = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}
    webhook = m.manifest("admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration", "harden")
    webhook["webhooks"] = [{"name": "harden.example.com", "rules": [rule], "clientConfig": {}}]
    report = checked(tmp_path, *FAULTS["pod security"][0], webhook)
    assert [caveat.weight for caveat in report.cluster.caveats if caveat.code == "pod-security"] == ["unknown"]


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(12))
def test_proofs_agree_with_simulations(tmp_path, monkeypatch, seed):
    rng = random.Random(seed)
    names = [f"n{index}" for index in range(24)]
    objects = [m.node(name, "abc"[index % 3], rng.choice([2000, 4000])) for index, name in enumerate(names)]
    for index in range(8):
        rule = rng.choice(
            [{}, m.one_per_node(f"w{index}"), m.zone_spread(f"w{index}"), {"nodeSelector": {m.ZONE: "a"}}]
        )
        objects += app(f"w{index}", *rng.sample(names, rng.randint(1, 3)), cpu=rng.choice([200, 900, 1900]), pod=rule)
    proven = []
    covers_rollout = SpareNodes.covers_rollout
    monkeypatch.setattr(
        SpareNodes,
        "covers_rollout",
        lambda *args, **options: proven.append(covers_rollout(*args, **options)) or proven[-1],
    )
    with_proofs = checked(tmp_path, *objects)
    for name in ("covers_rollout", "covers_deletion", "covers_failure", "covers_drain"):
        monkeypatch.setattr(SpareNodes, name, lambda *_, **__: False)
    assert any(proven)
    assert checked(tmp_path, *objects).risks == with_proofs.risks


def test_nodes_for_a_lost_zone_also_cover_a_lost_node(tmp_path):
    web = app("web", "a1", "a2", "b1", "b2", cpu=3000)
    first = checked(tmp_path, *nodes(), *web, fixes=True, fail_on="degraded").fixes[0]

    assert (first.proof, sum(change.entry["add-node"]["count"] for change in first.changes)) == ("passes", 4)


@pytest.mark.parametrize("fail_mode", ["gone", "unreachable"])
@pytest.mark.parametrize("spec", [{"unschedulable": True}, TAINT, {}])
def test_cordon_or_taint_on_the_other_zone_is_no_design(tmp_path, spec, fail_mode):
    db = running(m.stateful_set("db", 2, m.pod_spec(500), zonal=True), "a1", "b1") if fail_mode == "gone" else []
    spread = app("spread", "a1", "a2", "b1", "b2", pod=m.one_per_node("spread"), strategy=NO_SURGE)
    gpu = m.node("gpu", "b") | {"spec": TAINT}
    report = checked(
        tmp_path, *nodes(b1=spec, b2=spec), gpu, *WEB, *([] if spec else db + spread), fail_mode=fail_mode
    )

    assert {name for name, event, _ in risks(report) if event == "zone-loss"} == ({"web"} if spec else set())


def test_step_is_verified_only_if_the_whole_check_passes_with_it(tmp_path):
    web = app("web", "a1", "a2", "b1", "b2", cpu=3000)
    report = checked(tmp_path, *nodes(), *web, fixes=True, fail_on="degraded")
    fixes = [group.fixes[0] for group in report.groups if group.fixes]

    proofs = {sum(addition.count for step in fix.steps for addition in step.nodes): fix.proof for fix in fixes}
    assert (proofs[1], proofs[4]) == ("partial", "passes")


def test_each_row_has_the_requests_of_its_own_workload(tmp_path):
    report = checked(tmp_path, *nodes(), *app("web", "a1", "b1", cpu=3000), *app("api", "a2", "b2", cpu=2500))

    causes = {
        (row.cells[0].rpartition("/")[2], "requests 3 cpu" in row.cells[3]) for row in _risk_table(report.risks).rows
    }
    assert causes == {("web", True), ("api", False)}


@pytest.mark.parametrize(("other_pool", "is_verified"), [("main", False), ("other", True)])
def test_new_node_is_not_verified_with_a_label_that_its_pool_does_not_set(in_tmp_path, other_pool, is_verified):
    pool_key = "cloud.google.com/gke-nodepool"
    cluster = [
        labeled(m.node("a"), {pool_key: "main", "license": "yes"}),
        labeled(m.node("b"), {pool_key: other_pool}),
        *app("ledger", "a", pod={"nodeSelector": {"license": "yes"}}),
    ]

    fixes = Case("check", cluster).run().report["fixes"]

    proofs = [fix["proof"] for fix in fixes if any("add-node" in change["entry"] for change in fix["changes"])]
    assert ("passes" in proofs) == is_verified


@pytest.mark.parametrize(("group", "effect", "is_shown"), [(0, "down", False), (1, "down", True), (0, "stuck", True)])
def test_summary_omits_a_possible_risk_only_beside_a_likely_one_of_its_cause(tmp_path, group, effect, is_shown):
    report = checked(tmp_path, *nodes(), *app("web", "a1", pod={"nodeSelector": {"tier": "gone"}}))
    likely = report.risks[0]
    possible = replace(likely, likelihood="possible", group=group, effect=RiskEffect(effect))

    assert (possible in replace(report, risks=[likely, possible]).main_risks) == is_shown
