"""Objects that the API server rejects. tests/e2e/test_admission.py checks the shared cases against a real one."""

import pytest

from kschedctl.control_plane.admission.pod_security_standards import security_violations
from tests.support import cli
from tests.support import manifests as m
from tests.support import server_cases as r
from tests.support.own_formats import caveats, scenario
from tests.support.running_workloads import running

NODES = [m.node("a1"), m.node("b1", cpu=2000)]
SYSTEM_CLASS = m.priority_class("system-node-critical", 2000001000)
TERMINATING = {"name": m.NAMESPACE, "deletionTimestamp": "2026-01-01T00:00:00Z"}
SIMULATE = "simulate -f m.json -c c.json"


def namespace(name=m.NAMESPACE, level=None):
    labels = {"pod-security.kubernetes.io/enforce": level} if level else {}
    return m.manifest("v1", "Namespace", name, metadata={"name": name, "labels": labels})


@pytest.mark.parametrize("case", r.APPLIES)
def test_manifest_that_the_api_server_would_reject_is_a_caveat(ask, case):
    live, applied, rejected = r.APPLIES[case]
    _, report = ask(SIMULATE, c=[*NODES, *live], m=[*applied, m.pod("extra", r.SPEC)])
    assert ("apply-rejected" in caveats(report)) == rejected


@pytest.mark.parametrize("hook", [{"helm.sh/hook": "pre-upgrade"}, {"argocd.argoproj.io/hook": "PreSync"}])
def test_changed_template_of_a_hook_job_is_not_rejected(ask, hook):
    job = r.job(r.NEW_SPEC)
    job["metadata"]["annotations"] = hook
    assert "apply-rejected" not in caveats(ask(SIMULATE, c=[*NODES, r.job()], m=job)[1])


@pytest.mark.parametrize("command", ["simulate -f m.json", "explain m.json", "capacity m.json", "gate g.json"])
@pytest.mark.parametrize(
    ("live", "code"),
    [
        (namespace("other"), "namespace-missing"),
        (namespace(level="restricted"), "pod-security"),
        (m.quota({"count/deployments.apps": "0"}), "apply-rejected"),
        (namespace() | {"metadata": TERMINATING}, "namespace-terminating"),
    ],
)
def test_every_command_reports_an_admission_rejection_once(ask, command, live, code):
    gate = scenario({"schedulable": "all"}, manifests=["m.json"])
    _, report = ask(f"{command} -c c.json", c=[*NODES, live], m=m.deployment("web", 1, r.SPEC), g=gate)
    report = report["scenarios"][0]["simulation"] if "scenarios" in report else report
    assert caveats(report).count(code) == 1


@pytest.mark.parametrize("command", ["simulate -f m.json", "explain m.json", "gate -f m.json"])
@pytest.mark.parametrize("replicas", [0, 1])
def test_workload_with_an_invalid_template_is_a_no(ask, command, replicas):
    web = m.deployment("web", replicas, r.SPEC | {"dnsPolicy": "Cluster"})
    assert ask(f"{command} -c c.json", c=NODES, m=web)[0] == 1


def test_change_to_on_delete_is_an_unknown_if_rolling_update_may_remain(ask):
    live = r.database(updateStrategy={"type": "RollingUpdate", "rollingUpdate": {"partition": 0}})
    _, report = ask(SIMULATE, c=[*NODES, live], m=r.database(updateStrategy={"type": "OnDelete"}))
    assert [f["weight"] for f in report["findings"] if f["code"] == "apply-rejected"] == ["unknown"]


@pytest.mark.parametrize("allowed", [True, False, None])
def test_pvc_grows_only_if_its_storage_class_allows_it(ask, allowed):
    claim = r.claim() | {"status": {"phase": "Bound", "capacity": {"storage": "1Gi"}}}
    ask("snapshot convert c.json -o s.json", c=[*NODES, claim, m.storage_class() | {"allowVolumeExpansion": allowed}])
    _, report = ask("simulate -f m.json -c s.json", m=[r.claim("2Gi"), m.pod("extra", r.SPEC)])
    assert ("apply-rejected" in caveats(report)) == (not allowed)


@pytest.mark.parametrize(
    ("node_systems", "fields", "weight"),
    [
        (["linux"], {}, "blocker"),
        (["windows"], {}, None),
        (["windows", "linux"], {}, "unknown"),
        (["windows", "linux"], {"nodeSelector": {"kubernetes.io/os": "windows"}}, None),
        (["windows", "linux"], {"nodeSelector": {"kubernetes.io/os": "linux"}}, "blocker"),
    ],
)
@pytest.mark.parametrize("command", ["simulate -f m.json", "explain m.json", "capacity m.json"])
def test_pod_for_another_operating_system_is_rejected_by_the_kubelet(ask, command, node_systems, fields, weight):
    nodes = [m.node(f"n{index}", cpu=8000 >> 4 * index) for index in range(len(node_systems))]
    for node, system in zip(nodes, node_systems, strict=True):
        node["metadata"]["labels"]["kubernetes.io/os"] = system
    web = m.deployment("web", 1, r.SPEC | {"os": {"name": "windows"}} | fields)
    findings = ask(f"{command} -c c.json", c=nodes, m=web)[1]["findings"]
    assert next((f["weight"] for f in findings if f["code"] == "pod-os-mismatch"), None) == weight
    assert any("the cluster has no node" in f["message"] for f in findings) == ("windows" not in node_systems)


def test_namespace_created_by_the_manifests_is_not_reported_missing(ask):
    _, report = ask(SIMULATE, c=[*NODES, namespace("other")], m=[namespace(), m.deployment("web", 1, r.SPEC)])
    assert "namespace-missing" not in caveats(report)


@pytest.mark.parametrize("level", r.SECURITY_LEVELS)
def test_pod_spec_passes_exactly_its_expected_pod_security_level(level):
    for spec in r.SECURITY_LEVELS[level]:
        assert next(name for name in r.SECURITY_LEVELS if not security_violations({"spec": spec}, name)) == level


@pytest.mark.parametrize("hard", r.STORAGE_QUOTAS)
@pytest.mark.parametrize(
    "workload",
    [
        m.stateful_set("db", 3, r.SPEC, zonal=True),
        m.deployment("db", 3, r.SPEC | {"volumes": [m.EPHEMERAL_VOLUME]}),
    ],
    ids=["claim-template", "ephemeral"],
)
def test_storage_quota_limits_replicas(ask, workload, hard):
    code, report = ask(SIMULATE, c=[*NODES, m.storage_class(), r.claim(), m.quota(hard)], m=workload)
    assert (code, report["placed"], report["notCreated"][0]["blockedByQuota"]) == (1, 1, True)
    assert ask("capacity m.json -c c.json")[1]["sets"] == 1
    full = [*NODES, m.storage_class(), m.quota(hard) | {"status": {"used": hard}}]
    assert ask(SIMULATE, c=full)[1]["placed"] == 0
    assert "apply-rejected" in caveats(ask("explain m.json -c c.json")[1])


@pytest.mark.parametrize(
    "workload",
    [
        m.stateful_set("db", 2, r.SPEC, zonal=True),
        m.deployment("db", 2, r.SPEC | {"volumes": [m.EPHEMERAL_VOLUME]}),
    ],
    ids=["claim-template", "ephemeral"],
)
def test_full_storage_quota_allows_replacements(ask, workload):
    gate = scenario({"schedulable": "all", "drainable": "a1", "survives": {"nodes": 1}}, manifests=["m.json"])
    cluster = [*NODES, m.storage_class(), m.quota(r.STORAGE_QUOTAS[0])]
    assert ask("gate g.json -c c.json", c=cluster, m=workload, g=gate)[0] == 0


@pytest.mark.parametrize(
    ("policy", "tight", "loose"),
    [
        (lambda n: m.quota({"count/replicasets.apps": n}), "0", "1"),
        (lambda n: m.quota({"hugepages-2Mi": n}), "2Mi", "4Mi"),
        (lambda n: m.quota({"limits.cpu": n}), "2", "2250m"),
        (lambda n: r.limit_range("PersistentVolumeClaim", max={"storage": n}), "1G", "1Gi"),
    ],
    ids=["replica-sets", "huge-pages", "overhead", "claim-size"],
)
def test_quota_or_limit_range_blocks_new_pods_only_if_too_tight(ask, policy, tight, loose):
    node = m.node("a1")
    node["status"]["allocatable"]["hugepages-2Mi"] = "1Gi"
    runtime = m.manifest("node.k8s.io/v1", "RuntimeClass", "kata", overhead={"podFixed": {"cpu": "250m"}})
    spec = r.with_resources(requests={"cpu": "1"}, limits={"cpu": "2", "hugepages-2Mi": "4Mi"})
    web = m.deployment("web", 1, spec | {"runtimeClassName": "kata", "volumes": [m.EPHEMERAL_VOLUME]})
    codes = [ask(SIMULATE, c=[node, runtime, m.storage_class(), policy(n)], m=web)[0] for n in (tight, loose)]
    assert codes == [1, 0]


@pytest.mark.parametrize(("limit", "code"), [("0", 1), ("1", 0)])
def test_job_count_quota_limits_a_cron_job(ask, limit, code):
    spec = {"schedule": "@daily", "jobTemplate": {"spec": r.job()["spec"]}}
    cron_job = m.manifest("batch/v1", "CronJob", "batch", m.NAMESPACE, spec=spec)
    assert ask(SIMULATE, c=[*NODES, m.quota({"count/jobs.batch": limit})], m=cron_job)[0] == code


def test_pod_above_max_limit_request_ratio_is_rejected(ask):
    web = m.deployment("web", 1, r.with_resources(requests={"cpu": "1"}, limits={"cpu": "2"}))
    assert ask(SIMULATE, c=[*NODES, r.limit_range(maxLimitRequestRatio={"cpu": "2"})], m=web)[0] == 0
    code, report = ask(SIMULATE, c=[*NODES, r.limit_range(maxLimitRequestRatio={"cpu": "1500m"})])
    assert code == 1
    assert "limit-range-rejected" in {finding["code"] for finding in report["findings"]}
    assert "is 1500m, but provided ratio is 2.000000" in report["pending"][0]["message"]


HIGH = r.SPEC | {"priorityClassName": "high"}
POD_LEVEL = r.SPEC | {"resources": {"limits": {"cpu": "1"}}}
DEFAULTED = r.with_resources(requests={"cpu": "1"}, limits={"cpu": "1"})


@pytest.mark.parametrize(
    ("template", "spec", "objects", "fails"),
    [
        pytest.param(HIGH, HIGH, [SYSTEM_CLASS], True, id="class-deleted"),
        pytest.param(HIGH, HIGH, [], False, id="classes-not-listed"),
        pytest.param(r.SPEC, HIGH, [SYSTEM_CLASS], False, id="default-class-deleted"),
        pytest.param(HIGH, HIGH | {"priority": 1}, [SYSTEM_CLASS, m.priority_class("high", 2)], False, id="new-value"),
        pytest.param(r.SPEC, r.SPEC, [r.limit_range(default={"cpu": "50m"})], True, id="limit-below-request"),
        pytest.param(DEFAULTED, DEFAULTED, [r.limit_range(max={"cpu": "500m"})], True, id="above-maximum"),
        pytest.param(r.with_resources(), DEFAULTED, [r.limit_range(max={"cpu": "500m"})], False, id="lowered"),
        pytest.param(r.with_resources(), DEFAULTED, [r.limit_range(default={"cpu": "3"})], True, id="raised"),
        pytest.param(DEFAULTED, DEFAULTED, [r.limit_range(default={"cpu": "3"})], False, id="explicit"),
        pytest.param(POD_LEVEL, POD_LEVEL, [r.limit_range("Pod", max={"cpu": "1"})], False, id="pod-level"),
        pytest.param(POD_LEVEL, POD_LEVEL, [r.limit_range("Pod", max={"cpu": "900m"})], True, id="pod-maximum"),
        pytest.param(
            r.SPEC,
            r.SPEC,
            [m.quota({"secrets": "1"}) | {"status": {"used": {"secrets": "2"}}}],
            False,
            id="unrelated-quota",
        ),
    ],
)
def test_replacement_pod_goes_through_admission_again(ask, template, spec, objects, fails):
    owner = m.workload("ReplicaSet", "web", template)
    files = {
        "c": [*NODES, owner, running(owner, "web-a", spec), *objects],
        "g": scenario({"survives": {"nodes": 1}}),
    }
    for command in ("drain a1", "simulate --remove-node a1", "gate g.json"):
        assert ask(f"{command} -c c.json", **files)[0] == fails, command


@pytest.mark.parametrize("case", r.EVICTED_JOBS)
def test_eviction_that_fails_a_job_is_a_caveat(ask, case):
    fields, fails = r.EVICTED_JOBS[case]
    job = r.job(**fields)
    ask("snapshot convert c.json -o s.json", c=[*NODES, job, running(job, "batch-a", r.SPEC)])
    for command in ("drain a1", "simulate --remove-node a1"):
        assert ("job-fails" in caveats(ask(f"{command} -c s.json")[1])) == fails
        headline = cli.run(*command.split(), "-c", "s.json").stdout.partition("kube-scheduler")[0]
        assert ("Job shop/batch would fail" in " ".join(headline.split())) == fails
    _, report = ask("gate g.json -c s.json", g=scenario({"drainable": "a1"}))
    assert ("job-fails" in caveats(report["scenarios"][0]["simulation"])) == fails


@pytest.mark.parametrize(
    ("expectations", "evicted"),
    [
        ({"drainable": "a1"}, 2),
        ({"drainable": "pool=general"}, 2),
        ({"drainable": {"nodes": f"{m.ZONE}=a", "together": True}}, 3),
        ({"upgradable": "pool=general"}, 5),
        ({"survives": {"nodes": 1}}, 2),
        ({"survives": {"nodes": 2}}, 4),
        ({"survives": {"zones": 1}}, 3),
    ],
)
def test_job_fails_caveat_counts_all_evicted_pods_against_backoff_limit(ask, expectations, evicted):
    nodes = [m.node(name, name[0]) for name in ("a1", "a2", "b1")]
    for limit in (evicted - 1, evicted):
        job = r.job(parallelism=5, backoffLimit=limit)
        pods = [running(job, f"batch-{i}", r.SPEC, n) for i, n in enumerate(("a1", "a1", "a2", "b1", "b1"))]
        _, report = ask("gate g.json -c c.json", c=[*nodes, job, *pods], g=scenario(expectations))
        assert ("job-fails" in caveats(report["scenarios"][0]["simulation"])) == (limit < evicted)


@pytest.mark.parametrize("command", ["preempt m.json -c c.json", SIMULATE])
@pytest.mark.parametrize("node", ["a1", "b1"], ids=["victim", "victim-of-a-replacement"])
@pytest.mark.parametrize("limit", [0, 1])
def test_preemption_that_fails_a_job_is_a_caveat(ask, command, node, limit):
    spec = m.pod_spec(2000)
    job = r.job(spec, backoffLimit=limit)
    web = m.workload("ReplicaSet", "web", spec)
    pods = [running(job, "batch-a", spec, node), running(web, "web-a", spec | {"priority": 1})]
    urgent = m.pod("urgent", m.pod_spec(4000, priority=2))
    _, report = ask(command, c=[*NODES, job, web, *pods], m=urgent)
    assert ("job-fails" in caveats(report)) == (limit == 0)


@pytest.mark.parametrize("command", ["drain a1", "simulate --remove-node a1", "gate g.json", "simulate -f m.json"])
def test_rejected_replacement_or_pvc_suggests_updating_the_template(ask, command):
    owner = m.workload("ReplicaSet", "web", HIGH)
    limits = r.limit_range("PersistentVolumeClaim", max={"storage": "1"})
    cluster = [*NODES, owner, running(owner, "web-a", HIGH), SYSTEM_CLASS, limits, m.storage_class()]
    database = m.stateful_set("db", 1, r.SPEC, zonal=True)
    assert ask(f"{command} -c c.json", c=cluster, g=scenario({"drainable": "a1"}), m=database)[0] == 1
    step = " ".join(cli.run(*command.split(), "-c", "c.json").stdout.split()).partition("Next step:")[2]
    advice = "resources.requests.storage to at" if "m.json" in command else "first, or correct priorityClassName"
    assert advice in step


@pytest.mark.parametrize(("classes", "deleted"), [([], False), (["kata"], False), (["gvisor"], True)])
def test_deleted_runtime_class_is_a_caveat(ask, classes, deleted):
    spec = r.SPEC | {"runtimeClassName": "kata"}
    owner = m.workload("ReplicaSet", "web", spec)
    cluster = [*NODES, owner, *(m.manifest("node.k8s.io/v1", "RuntimeClass", name) for name in classes)]
    _, drain = ask("drain a1 -c c.json", c=[*cluster, running(owner, "web-a", spec)])
    _, gate = ask("gate g.json -c c.json", g=scenario({"survives": {"nodes": 1}}))
    for report in (drain, gate["scenarios"][0]["simulation"]):
        assert ("runtime-class-missing" in caveats(report)) == deleted
    _, pending = ask("simulate -c c.json", c=[*cluster, running(owner, "web-a", spec, "")])
    assert "runtime-class-missing" not in caveats(pending)


def test_redaction_keeps_the_pod_security_level(ask):
    ask("snapshot convert c.json --redact names -o s.json", c=[*NODES, namespace("default", "restricted")])
    _, report = ask("simulate -f m.json -c s.json", m=m.pod("web", r.SPEC, "default"))
    assert "pod-security" in caveats(report)


def test_quota_rejection_notes_counted_objects_missing_from_the_input(ask):
    quota = m.quota({"services": "1"}) | {"status": {"used": {"services": "1"}}}
    _, report = ask(SIMULATE, c=[*NODES, quota], m=[r.SERVICE, m.pod("extra", r.SPEC)])
    assert "not in the input" in str(report["cluster"]["caveats"])
