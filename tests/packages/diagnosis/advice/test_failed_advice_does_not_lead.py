"""Advice in words is tested before it is given, and never stands alone if it fails."""

import pytest

from kschedctl import Cluster, explain
from kschedctl.reports.diagnostic import advice_results
from kschedctl.reports.explain.subject import explain_answer
from tests.gallery.clusters import autoscaled
from tests.support import agent_clusters as agents
from tests.support import autoscaled_nodes, chains, check_cases, karpenter
from tests.support import kueue as q
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, annotated, container, job, patched, web, with_fix
from tests.support.check_cases.common import CLAIM, MOUNT, enforcing, hook
from tests.support.check_clusters import app, hpa, running
from tests.support.input_files import write_files
from tests.support.reference_cluster import policy

pytestmark = pytest.mark.usefixtures("in_tmp_path")
A1 = s.node("a1")
B1 = s.node("b1")
EVERY_TAINT = {"tolerations": [{"operator": "Exists"}]}


def spec(fits, **fields):
    """Return a pod spec. No fix helps one that does not fit, because it needs far more cpu than any node has."""
    return m.pod_spec(200 if fits else 300_001, **fields)


def invalid_field(command, fits):
    resources = {"requests": {"cpu": "2" if fits else "300002m"}, "limits": {"cpu": "1" if fits else "300001m"}}
    return Case(command, [A1], [web(**container(resources=resources))])


def missing_namespace(command, fits):
    namespaces = [m.manifest("v1", "Namespace", name) for name in ("default", "kube-system")]
    return Case(command, [A1, *namespaces], [m.deployment("web", 1, spec(fits))])


def missing_account(command, fits):
    account = m.manifest("v1", "ServiceAccount", "default", m.NAMESPACE)
    return Case(command, [A1, account], [m.deployment("web", 1, spec(fits, serviceAccountName="robot"))])


def memory_unit(command, fits):
    requests = {"memory": "512m" if fits else "51200m"}
    return Case(command, [A1, *app("api", "a1")], [web(**container(resources={"requests": requests}))])


def scaled_to_zero(command, fits):
    return Case(command, [A1, *s.deployment("root", 0, spec(fits)), *chains.pending("web", chains.beside("root"))])


def cycle(command, fits):
    web_pods = chains.pending("web", chains.beside("root"))
    frozen = policy("freeze", ["deployments"], "true" if fits else "false")
    return Case(command, [A1, *chains.pending("root", chains.beside("web")), *web_pods, *frozen])


def node_name(command, fits):
    workload = s.observed(m.stateful_set("db", 1, s.with_pvc("data") | {"nodeName": "a1"}))
    pod = s.pod("db-0", workload, waiting="ContainerCreating")
    return Case(command, [s.node("a1", tainted=not fits), m.storage_class(), s.pvc("data"), workload, pod])


def never_evicted(command, fits):
    pod = EVERY_TAINT if fits else EVERY_TAINT | {"nodeSelector": {m.HOSTNAME: "a1"}}
    return Case(f"{command} --fail-mode unreachable", [A1, B1, *app("web", "a1", pod=pod)])


def hpa_maximum(command, fits):
    rule = policy("replicas", ["horizontalpodautoscalers"], "true" if fits else "false")
    return Case(command, [A1, B1, *app("web", "a1", "b1"), hpa(1, 2), *rule])


def suspended_job(command, fits):
    return Case(command, [A1], [hook(job(pod=spec(fits), suspend=True)), web()])


def narrow_pool(command, fits):
    pool = karpenter.pool(karpenter.requirement(m.ZONE, "In", "zone-a", "zone-b"))
    workload = karpenter.web(cpu="1" if fits else "901", nodeSelector={m.ZONE: "zone-c"})
    cluster = karpenter.cluster(pool, karpenter.node_class("abc"))
    return Case(f"{command} --autoscale --instance-types types.json", cluster, [workload], types=karpenter.EC2_TYPES)


def small_queue(command, fits):
    cluster = [s.node("a1", cpu=16_000), q.flavor(), q.cluster_queue(), q.local_queue()]
    return Case(command, cluster, [q.job(cpu=6000 if fits else 901_000)])


def strict_pdb(command, fits):
    pod = {} if fits else {"nodeSelector": {m.HOSTNAME: "a1"}, "volumes": [{"name": "v", "hostPath": {"path": "/v"}}]}
    return Case(command, [A1, B1, *app("web", "a1", pod=pod), m.pdb("web", minAvailable=1)])


def on_missing_nodes(fits):
    return {} if fits else {"nodeSelector": {"example.com/gpu": "large"}}


def limit_range(command, fits):
    bound = {"type": "Container", "min": {"cpu": "600m"}}
    limits = m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec={"limits": [bound]})
    return Case(command, [A1, limits], [web(**on_missing_nodes(fits))])


def pod_security(command, fits):
    return Case(command, [A1, enforcing("baseline")], [web(hostPID=True, **on_missing_nodes(fits))])


def pool_limit(command, fits):
    return Case(command, autoscaled(autoscaled_nodes.karpenter, 0), [web(3, 3000, **on_missing_nodes(fits))])


def waiting_job(command, fits):
    queues = [q.flavor(), q.cluster_queue(), q.local_queue()]
    return Case(command, [s.node("a1", cpu=16_000), *queues, *q.waiting_job("train", 1, 6000 if fits else 901_000)])


def full_queue(command, fits):
    cluster = [s.node("a1", cpu=16_000 if fits else 4000), q.flavor(), q.cluster_queue(), q.local_queue()]
    return Case(command, [*cluster, *q.running_job("first", ["a1"], 3000)], [q.job(cpu=3000)])


def in_wave(obj, wave):
    return annotated(obj, {"argocd.argoproj.io/sync-wave": str(wave)})


def late_claim(command, fits):
    storage_class = m.storage_class() | ({} if fits else {"provisioner": "kubernetes.io/no-provisioner"})
    return Case(command, [A1, storage_class], [in_wave(web(**MOUNT), 1), in_wave(CLAIM, 2)])


def claim_of_hook(command, fits):
    storage_class = m.storage_class() | ({} if fits else {"provisioner": "kubernetes.io/no-provisioner"})
    return Case(command, [A1, storage_class], [hook(job(pod=MOUNT)), web(), CLAIM])


def unreachable_node(command, fits):
    database = running(m.stateful_set("db", 1, m.pod_spec(3000)), "a1")
    return Case(f"{command} --fail-mode unreachable", [A1, s.node("b1", cpu=4000 if fits else 1000), *database])


def unready_node(command, fits):
    unready = patched(
        m.node("a1", cpu=16_000), metadata={"uid": "1"}, status={"conditions": [{"type": "Ready", "status": "False"}]}
    )
    return Case(command, [unready, m.node("b1"), *app("api", "b1")], [web(cpu=500 if fits else 9000)])


def changed_selector(command, fits):
    labels = {"app": "web", "tier": "front"}
    changed = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}}}
    return Case(command, [A1, *app("web", "a1")], [patched(m.deployment("web", 1, spec(fits)), spec=changed)])


def changed_job(command, fits):
    return Case(command, [A1, s.job("task", succeeded=1)], [job(pod=spec(fits))])


def other_scheduler(command, fits):
    return Case(command, [A1], [m.deployment("web", 1, spec(fits, schedulerName="batch"))])


def paused_wave(command, fits):
    later = m.deployment("api", 1, spec(fits))
    return Case(command, [A1], [in_wave(patched(web(), spec={"paused": True}), 1), in_wave(later, 2)])


def large_claim(command, fits):
    driver = m.manifest("storage.k8s.io/v1", "CSIDriver", m.CSI_DRIVER, spec={"storageCapacity": True})
    offer = {"storageClassName": "zonal", "nodeTopology": {}, "capacity": "512Mi"}
    capacity = m.manifest("storage.k8s.io/v1", "CSIStorageCapacity", "zonal", m.NAMESPACE, **offer)
    bound = {"type": "PersistentVolumeClaim", "min": {"storage": "1Mi" if fits else "1Gi"}}
    limits = m.manifest("v1", "LimitRange", "volumes", m.NAMESPACE, spec={"limits": [bound]})
    return Case(command, [A1, driver, m.storage_class(), capacity, limits], [web(**MOUNT), CLAIM])


def node_agent(command, fits):
    cluster = [agents.node("g1", agents.GPU_TAINT, gpus=0), agents.plugin(cpu=10 if fits else 90_000)]
    return Case(command, cluster, [agents.model()])


LOSE_A1 = f"simulate --fail-domain {m.HOSTNAME}=a1"
WITH_MANIFESTS = ("gate", "simulate", "explain")
COMMANDS = {
    invalid_field: WITH_MANIFESTS,
    missing_namespace: ("gate", "simulate", "capacity"),
    missing_account: WITH_MANIFESTS,
    memory_unit: WITH_MANIFESTS,
    narrow_pool: WITH_MANIFESTS,
    small_queue: WITH_MANIFESTS,
    limit_range: WITH_MANIFESTS,
    pod_security: WITH_MANIFESTS,
    pool_limit: ("gate --autoscale", "simulate"),
    strict_pdb: ("drain a1", "check"),
    waiting_job: ("explain", "check"),
    suspended_job: ("gate", "simulate"),
    scaled_to_zero: ("explain", "simulate", "check"),
    cycle: ("explain pod/web-abc-1 -n shop", "simulate"),
    node_name: ("explain", "explain pod/db-0 -n shop"),
    never_evicted: (LOSE_A1, "check"),
    hpa_maximum: ("capacity",),
    late_claim: ("gate", "simulate"),
    claim_of_hook: ("gate",),
    unreachable_node: (LOSE_A1,),
    unready_node: WITH_MANIFESTS,
}
WORKAROUNDS = {
    changed_selector: WITH_MANIFESTS,
    changed_job: WITH_MANIFESTS,
    other_scheduler: WITH_MANIFESTS,
    full_queue: ("explain",),
    paused_wave: ("gate", "simulate"),
    large_claim: WITH_MANIFESTS,
}


def rows(table):
    cases = [(build, command) for build, commands in table.items() for command in commands]
    ids = [f"{build.__name__}-{command}" for build, command in cases]
    return pytest.mark.parametrize(("build", "command"), cases, ids=ids)


def advised(report):
    """Return the causes and findings whose advice can be tested."""
    entries = [*report["blocked"], *report.get("risks", ())]
    causes = ((entry["root"] or entry)["cause"] for entry in entries)
    return [source for source in (*causes, *report["findings"]) if source["proposals"]]


def workarounds(report):
    return [fix for fix in report["fixes"] if fix["kinds"] == ["workaround"]]


@rows(COMMANDS)
def test_advice_that_fails_does_not_lead(build, command):
    case = build(command, fits=False)
    untested = advised(case.report())[0]

    report = case.run().report

    source = advised(report)[0]
    assert source["failedTest"]
    assert not source["nextStep"].startswith(untested["nextStep"])
    assert [fix for fix in report["fixes"] if fix["risk"] != "disruptive"] == []


@rows(COMMANDS)
def test_advice_that_passes_is_marked_as_tested(build, command):
    case = build(command, fits=True)

    report = case.run().report

    sources = advised(report)
    assert not any(source["failedTest"] for source in sources)
    assert report["fixes"] or sources[0]["nextStepTested"]
    for fix in report["fixes"][:1]:
        assert with_fix(case, fix)["verdict"] != "no"


@rows(WORKAROUNDS)
@pytest.mark.rotates("command")
def test_workaround_is_offered_last_and_only_if_it_passes(build, command):
    case = build(command, fits=True)
    report = case.run().report
    failing = build(command, fits=False).run().report

    assert workarounds(report) == report["fixes"][-1:]
    assert with_fix(case, report["fixes"][-1])["verdict"] != "no"
    assert workarounds(failing) == []
    for source in advised(failing):
        assert source["alternative"] == ""
        assert source["failedTest"] or source["nextStep"] == source["proposals"][-1]["otherAdvice"]


@pytest.mark.parametrize("fits", [True, False])
def test_deleting_a_stateful_set_is_tested_but_gets_no_command(fits):
    changed = patched(m.stateful_set("db", 1, spec(fits)), spec={"serviceName": "other"})

    report = Case("gate", [A1, *running(m.stateful_set("db", 1, spec(True)), "a1")], [changed]).run().report

    assert workarounds(report) == []
    assert bool(advised(report)[-1]["alternative"]) is fits


@pytest.mark.parametrize("annotation", [{"helm.sh/hook": "pre-upgrade"}, {"argocd.argoproj.io/hook": "PreSync"}])
def test_claim_never_becomes_a_hook_that_every_release_recreates(annotation):
    cluster = [A1, m.storage_class(), *app("web", "a1")]

    report = Case("gate", cluster, [annotated(job(pod=MOUNT), annotation), web(), CLAIM]).run().report

    assert report["blocked"][0]["cause"]["type"] == "ReleaseOrder"
    assert (advised(report), report["fixes"]) == ([], [])


def test_claim_does_not_become_an_install_hook_in_an_upgrade():
    cluster = [A1, m.storage_class(), *app("web", "a1")]

    report = Case("gate", cluster, [hook(job(pod=MOUNT)), web(), CLAIM]).run().report

    cause = advised(report)[0]
    assert (cause["nextStep"], report["fixes"]) == (cause["proposals"][0]["otherAdvice"], [])


def test_fallback_is_lowered_to_the_most_that_fits():
    _, case = check_cases.CASES["keda-fallback"]["does not fit"]

    (fix,) = case.run().report["fixes"]

    assert [operation["value"] for operation in fix["changes"][0]["patch"]] == [2]


CHECK_CASES = {
    f"{check_id}: {name}": case
    for check_id, table in check_cases.CASES.items()
    for name, (weights, case) in table.items()
    if "blocker" in weights
}


@pytest.mark.parametrize("case", CHECK_CASES.values(), ids=CHECK_CASES)
def test_every_proposal_has_an_effect(case, monkeypatch):
    """One without an effect does not match its advice, and would replace a useful next step."""
    results = []
    monkeypatch.setattr(advice_results, "_revised", lambda source, result: results.append(result) or source)

    case.run()

    assert all(fix.removes_cause or fix.record.uncovered or fix.is_workaround for fix in results)


GATED = {"schedulingGates": [{"name": "example.com/wait"}]}
LIVE_GATED = [A1, enforcing("baseline"), web(**GATED)]
STILL_GATED = {
    "innocent change": Case("explain", LIVE_GATED, [web(cpu=600, **GATED)]),
    "pod that is too large": Case("explain", LIVE_GATED, [web(cpu=9000, **GATED)]),
    "invalid pod": Case("explain", [A1], [web(dnsPolicy="clusterfirst", **GATED)]),
    "refused pod": Case("explain", LIVE_GATED, [web(hostPID=True, **GATED)]),
    "refused manifest": Case("explain", [A1, s.job("task", succeeded=1)], [job(pod=spec(True, **GATED))]),
}


@pytest.mark.parametrize("case", STILL_GATED.values(), ids=STILL_GATED)
def test_no_fix_passes_while_the_pod_stays_gated(case):
    assert "passes" not in {fix["proof"] for fix in case.run().report["fixes"]}


def test_empty_volume_entry_does_not_break_the_search():
    volume = {"name": "cache", "emptyDir": {}}

    result = Case("gate", [A1, web(volumes=[volume])], [web(volumes=[volume, None])]).run()

    assert (result.exit_code, result.stderr) == (1, "")


def test_workaround_does_not_hide_the_fixes_for_one_pod():
    case = large_claim("explain", fits=True)
    other_class = patched(m.storage_class(), metadata={"name": "roomy"}, provisioner="files.example.com")
    write_files(cluster=[*case.files["cluster"], other_class], release=case.files["release"])

    (report,) = explain(Cluster.load("cluster.json"), "release.json")

    kinds = [fix.kinds for fix in explain_answer(report).fixes]
    assert (kinds[0], kinds[-1]) == (["storage-class"], ["workaround"])


def test_repair_of_a_node_agent_fails_if_its_pod_does_not_fit():
    fitting, too_large = (node_agent("simulate", fits).run().report for fits in (True, False))

    assert [fix["kinds"] for fix in fitting["fixes"]] == [["node-agent"]]
    assert (too_large["fixes"], too_large["summary"]["steps"][0]["untestedBecause"]) == ([], "failed-test")
