"""Objects that the API server rejects. tests/e2e/test_admission.py checks the shared cases against a real one."""

import pytest

from kschedctl.admission.security_standards import security_violations
from tests.consistency import manifests as m
from tests.consistency import rejections as r
from tests.consistency.cli import NoAnswerError
from tests.simulation.files import caveats, scenario
from tests.simulation.owned import running

NODES = [m.node("a1"), m.node("b1", cpu=2000)]
SYSTEM_CLASS = m.priority_class("system-node-critical", 2000001000)
SIMULATE = "simulate -f m.json -c c.json"


def namespace(name=m.NAMESPACE, level=None):
    labels = {"pod-security.kubernetes.io/enforce": level} if level else {}
    return m.manifest("v1", "Namespace", name, metadata={"name": name, "labels": labels})


@pytest.mark.parametrize("case", r.APPLIES)
def test_rejected_apply_is_a_caveat(ask, case):
    live, applied, rejected = r.APPLIES[case]
    _, report = ask(SIMULATE, c=[*NODES, *live], m=[*applied, m.pod("extra", r.SPEC)])
    assert ("apply-rejected" in caveats(report)) == rejected


@pytest.mark.parametrize("hook", [{"helm.sh/hook": "pre-upgrade"}, {"argocd.argoproj.io/hook": "PreSync"}])
def test_hook_may_change_its_template(ask, hook):
    job = r.job(r.NEW_SPEC)
    job["metadata"]["annotations"] = hook
    assert "apply-rejected" not in caveats(ask(SIMULATE, c=[*NODES, r.job()], m=job)[1])


@pytest.mark.parametrize(
    "command", ["simulate -f m.json", "explain m.json", "capacity m.json", "gate g.json"]
)
@pytest.mark.parametrize(
    ("live", "code"),
    [
        (namespace("other"), "namespace-missing"),
        (namespace(level="restricted"), "pod-security"),
        (m.quota({"count/deployments.apps": "0"}), "apply-rejected"),
    ],
)
def test_every_command_reports_a_rejection(ask, command, live, code):
    gate = scenario({"schedulable": "all"}, manifests=["m.json"])
    _, report = ask(f"{command} -c c.json", c=[*NODES, live], m=m.deployment("web", 1, r.SPEC), g=gate)
    report = report["scenarios"][0]["simulation"] if "scenarios" in report else report
    assert caveats(report).count(code) == 1


def test_manifests_may_create_their_namespace(ask):
    _, report = ask(SIMULATE, c=[*NODES, namespace("other")], m=[namespace(), m.deployment("web", 1, r.SPEC)])
    assert "namespace-missing" not in caveats(report)


@pytest.mark.parametrize("level", r.SECURITY_LEVELS)
def test_pod_security_levels(level):
    for spec in r.SECURITY_LEVELS[level]:
        assert (
            next(name for name in r.SECURITY_LEVELS if not security_violations({"spec": spec}, name)) == level
        )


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
def test_policy_blocks_new_pods(ask, policy, tight, loose):
    node = m.node("a1")
    node["status"]["allocatable"]["hugepages-2Mi"] = "1Gi"
    runtime = m.manifest("node.k8s.io/v1", "RuntimeClass", "kata", overhead={"podFixed": {"cpu": "250m"}})
    spec = r.with_resources(requests={"cpu": "1"}, limits={"cpu": "2", "hugepages-2Mi": "4Mi"})
    web = m.deployment("web", 1, spec | {"runtimeClassName": "kata", "volumes": [m.EPHEMERAL_VOLUME]})
    codes = [ask(SIMULATE, c=[node, runtime, m.storage_class(), policy(n)], m=web)[0] for n in (tight, loose)]
    assert codes == [1, 0]


def test_limit_to_request_ratio(ask):
    web = m.deployment("web", 1, r.with_resources(requests={"cpu": "1"}, limits={"cpu": "2"}))
    assert ask(SIMULATE, c=[*NODES, r.limit_range(maxLimitRequestRatio={"cpu": "2"})], m=web)[0] == 0
    with pytest.raises(NoAnswerError, match=r"is 1500m, but provided ratio is 2\.000000"):
        ask(SIMULATE, c=[*NODES, r.limit_range(maxLimitRequestRatio={"cpu": "1500m"})])


HIGH = r.SPEC | {"priorityClassName": "high"}
DEFAULTED = r.with_resources(requests={"cpu": "1"}, limits={"cpu": "1"})


@pytest.mark.parametrize(
    ("template", "spec", "objects", "fails"),
    [
        pytest.param(HIGH, HIGH, [SYSTEM_CLASS], True, id="class-deleted"),
        pytest.param(HIGH, HIGH, [], False, id="classes-not-listed"),
        pytest.param(r.SPEC, HIGH, [SYSTEM_CLASS], False, id="default-class-deleted"),
        pytest.param(
            HIGH, HIGH | {"priority": 1}, [SYSTEM_CLASS, m.priority_class("high", 2)], False, id="new-value"
        ),
        pytest.param(r.SPEC, r.SPEC, [r.limit_range(default={"cpu": "50m"})], True, id="limit-below-request"),
        pytest.param(DEFAULTED, DEFAULTED, [r.limit_range(max={"cpu": "500m"})], True, id="above-maximum"),
        pytest.param(
            r.with_resources(), DEFAULTED, [r.limit_range(max={"cpu": "500m"})], False, id="lowered"
        ),
        pytest.param(r.with_resources(), DEFAULTED, [r.limit_range(default={"cpu": "3"})], True, id="raised"),
        pytest.param(DEFAULTED, DEFAULTED, [r.limit_range(default={"cpu": "3"})], False, id="explicit"),
    ],
)
def test_replacement_is_admitted_again(ask, template, spec, objects, fails):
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
    _, report = ask("gate g.json -c s.json", g=scenario({"drainable": "a1"}))
    assert ("job-fails" in caveats(report["scenarios"][0]["simulation"])) == fails
