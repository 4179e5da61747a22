"""Every new pod starts from its template and meets all plugins, and a refused one takes no capacity."""

import random

import pytest

from kschedctl import Cluster, scheduler_of
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, expand
from kschedctl.simulation.pods.replacement import replacement_pod
from kschedctl.simulation.session import Session
from tests.support import manifests as m
from tests.support.cases import Case, cron_job, labeled, parsed, patched, web
from tests.support.check_clusters import app
from tests.support.reference_cluster import policy

NODES = [m.node("a1"), m.node("b1", "b"), m.node("c1", "c")]
SHOP = m.manifest("v1", "Namespace", "shop")
SANDBOX = m.manifest("node.k8s.io/v1", "RuntimeClass", "sandbox", handler="runsc")
SYSTEM_CLASS = m.priority_class("system-node-critical", 2_000_001_000)
URGENT = m.priority_class("urgent", 10)
ACCOUNTS = [m.manifest("v1", "ServiceAccount", name, "shop") for name in ("default", "web")]
POD_RULE = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
WEBHOOK = m.manifest(
    "admissionregistration.k8s.io/v1",
    "MutatingWebhookConfiguration",
    "hook",
    webhooks=[{"name": "a.b.c", "rules": [POD_RULE]}],
)


def limit_range(**item):
    return m.manifest("v1", "LimitRange", "bounds", "shop", spec={"limits": [{"type": "Container", **item}]})


def enforcing(level):
    return labeled(SHOP, {"pod-security.kubernetes.io/enforce": level})


def selecting(zone):
    return SANDBOX | {"scheduling": {"nodeSelector": {m.ZONE: zone}}}


RULES = {
    "pod-security": ({}, [enforcing("restricted")], [enforcing("baseline")]),
    "service-account-missing": ({"serviceAccountName": "web"}, ACCOUNTS[:1], ACCOUNTS),
    "namespace-terminating": ({}, [patched(SHOP, metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})], [SHOP]),
    "limit-range-rejected": ({}, [limit_range(min={"cpu": "1"})], [limit_range(min={"cpu": "500m"})]),
    "priority-class-missing": ({"priorityClassName": "urgent"}, [SYSTEM_CLASS], [SYSTEM_CLASS, URGENT]),
    "runtime-class-missing": ({"runtimeClassName": "sandbox"}, [patched(SANDBOX, metadata={"name": "x"})], [SANDBOX]),
    "admission-denied": (
        {"runtimeClassName": "sandbox", "nodeSelector": {"pool": "general"}},
        [SANDBOX | {"scheduling": {"nodeSelector": {"pool": "batch"}}}],
        [SANDBOX | {"scheduling": {"nodeSelector": {"pool": "general"}}}],
    ),
}
"""For each finding: the pod's fields, the objects that refuse it, and their healthy twins."""


def blockers(report):
    return {
        finding["code"] for finding in report["findings"] if finding["weight"] == "blocker" and not finding["accepted"]
    }


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("rule", RULES)
@pytest.mark.parametrize(
    "command",
    ["drain a1", "simulate --scale shop/deploy/web=2", "capacity deploy/web -n shop", "explain pod/{} -n shop"],
)
@pytest.mark.rotates("command")
def test_refusal_is_a_no_unless_it_is_accepted(command, rule):
    fields, refusing, healthy = RULES[rule]
    cluster = [*NODES, *app("web", "a1", pod=fields)]
    command = command.format(cluster[-1]["metadata"]["name"])
    strict = f"{command} --allow-caveat kind-absent --kubernetes-version 1.34"
    report = Case(command, [*cluster, *refusing]).report()
    assert (report["verdict"], rule in blockers(report), report.get("sets", 0)) == ("no", True, 0)
    assert Case(f"{strict} --allow-caveat {rule}", [*cluster, *refusing]).report()["verdict"] == "yes"
    assert Case(strict, [*cluster, *healthy]).report()["verdict"] == "yes"


@pytest.mark.parametrize("rule", RULES)
def test_refused_pods_leave_the_nodes_to_others(rule):
    fields, refusing, _ = RULES[rule]
    other = m.workload("Deployment", "other", m.pod_spec(4000), "default", replicas=3)
    report = Case("simulate", [*NODES, *refusing], [web(3, **fields), other]).report()
    assert [entry["workload"]["name"] for entry in report["blocked"]] == ["web"]


def test_capacity_is_zero_if_the_workload_itself_is_refused():
    counts = [
        Case("capacity", [*NODES, m.quota({"count/deployments.apps": limit})], [web()]).report()["sets"]
        for limit in ("0", "1")
    ]
    assert counts == [0, 24]


def test_handwritten_workload_runs_although_its_next_pod_is_refused():
    report = Case("drain a1", [*NODES, enforcing("restricted"), web(3)]).report()
    assert blockers(report) == {"pod-security", "drain-blocked"}


def test_setting_the_image_back_is_no_fix_for_a_refusal():
    cluster = [*NODES, enforcing("restricted"), *app("web", "a1")]
    report = Case("gate", cluster, [web(image="example.com/app:2")]).run().report
    (fix,) = report["fixes"]
    assert (report["verdict"], fix["proof"]) == ("no", "assumed")
    assert all("/securityContext" in operation["path"] for change in fix["changes"] for operation in change["patch"])


def session_of(*objects):
    return Cluster(parsed(*NODES, *objects), scheduler_of()).session


def replacement(template_fields, pod_fields, *objects, generation=1):
    *owners, pod = app("web", "a1", pod=template_fields)
    session = session_of(*objects, *owners, patched(pod, spec=pod_fields, metadata={"generation": generation}))
    return session.admit(replacement_pod(session.loaded_pods[0].pod.source), existing=True).spec


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([selecting("a")], {m.ZONE: "a"}),
        ([selecting("b")], {m.ZONE: "b"}),
        ([selecting("b"), WEBHOOK], {m.ZONE: "b"}),
        ([SANDBOX], None),
        ([SANDBOX, WEBHOOK], {m.ZONE: "a"}),
        ([], {m.ZONE: "a"}),
    ],
)
def test_replacement_gets_the_selector_of_todays_runtime_class(objects, expected):
    template = {"runtimeClassName": "sandbox"} if objects else {}
    assert replacement(template, {"nodeSelector": {m.ZONE: "a"}}, *objects).node_selector == expected


@pytest.mark.parametrize("overhead", [{}, {"cpu": "2"}])
def test_replacement_gets_the_overhead_of_todays_runtime_class(overhead):
    runtime_class = SANDBOX | ({"overhead": {"podFixed": overhead}} if overhead else {})
    assert replacement({"runtimeClassName": "sandbox"}, {"overhead": {"cpu": "1"}}, runtime_class).overhead == overhead


def test_replacement_has_what_only_its_template_has():
    assert replacement({"nodeSelector": {"disk": "ssd"}}, {"nodeSelector": None}).node_selector == {"disk": "ssd"}


@pytest.mark.parametrize(("cpu", "generation", "expected"), [(100, 2, "500m"), (100, 1, "100m"), (900, 2, "900m")])
def test_replacement_does_not_keep_a_request_that_a_resize_lowered(cpu, generation, expected):
    spec = replacement({}, m.pod_spec(cpu), generation=generation)
    assert spec.containers[0].resources.requests["cpu"] == expected


@pytest.mark.parametrize(("other_cpu", "verdict"), [(3000, "no"), (100, "yes")])
def test_replica_that_requests_less_than_its_sibling_was_resized(other_cpu, verdict):
    *owners, drained, other = app("web", "a1", "b1", cpu=3000)
    pods = [patched(drained, spec=m.pod_spec(100)), patched(other, spec=m.pod_spec(other_cpu))]
    assert Case("drain a1 --allow-caveat kind-absent", [*NODES[:2], *owners, *pods]).report()["verdict"] == verdict


def outcome_of(result):
    if isinstance(result, AdmissionRejection):
        return result.errors, result.violations
    return result.metadata, result.spec, result.violations


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(8))
def test_reused_answers_equal_fresh_ones(seed):
    rng = random.Random(seed)
    objects = [obj for _, *choices in RULES.values() for obj in rng.choices(choices, (1, 5))[0]]
    objects = list({(obj["kind"], obj["metadata"]["name"]): obj for obj in objects}.values())
    for number, kind in enumerate(["Deployment", "StatefulSet", "DaemonSet"] * 2):
        spec = m.pod_spec(rng.choice([400, 1000]), **rng.choice(list(RULES.values()))[0])
        objects.append(m.workload(kind, f"app{number}", spec, **({} if kind == "DaemonSet" else {"replicas": 3})))
    session = session_of(*objects)
    workloads = [obj for obj in session.objects if isinstance(obj, WORKLOAD_TYPES)]
    pods = [pod for workload in workloads for pod in expand(workload, nodes=session.cluster.nodes.objects).pods]
    for pod in [*pods, *rng.sample(pods, 6)]:
        existing = rng.random() < 0.3
        fresh = Session(session.objects, session.scheduler.configuration).admit(pod, existing=existing)
        assert outcome_of(session.admit(pod, existing=existing)) == outcome_of(fresh)


def test_cron_job_that_a_list_has_reduced_is_not_taken_to_lack_its_security_context():
    exported = patched(cron_job(), metadata={"uid": "1"})
    whole = patched(cron_job(pod={"dnsPolicy": "ClusterFirst"}), metadata={"uid": "1"})
    cases = (
        Case("explain cronjob/daily -n shop", [*NODES, enforcing("restricted"), obj]) for obj in (exported, whole)
    )
    assert [blockers(case.report()) for case in cases] == [set(), {"pod-security"}]


@pytest.mark.parametrize("node_count", [3, 32])
@pytest.mark.parametrize(
    ("expression", "verdict"), [("false", "no"), ("request.userInfo.extra.size() > 1", "unknown"), ("true", "yes")]
)
def test_restart_needs_a_replica_set_however_much_capacity_is_free(node_count, expression, verdict):
    nodes = [m.node(f"n{index}", "abc"[index % 3]) for index in range(node_count)]
    cluster = [*nodes, *app("web", "n0", "n1", "n2"), *policy("frozen", ["replicasets"], expression)]
    command = "check --fail-on degraded --allow-caveat kind-absent --kubernetes-version 1.34"
    assert Case(command, cluster).report()["verdict"] == verdict


@pytest.mark.parametrize(
    ("resources", "expression", "expected"),
    [
        (["deployments", "deployments/scale"], "object.spec.replicas <= 5", ("yes", 4)),
        (["deployments", "deployments/scale"], "object.spec.replicas <= 1", ("no", 0)),
        (["deployments", "deployments/scale"], "object.spec.replicas <= 100", ("yes", 23)),
        (["deployments", "deployments/scale"], "request.userInfo.username == 'ci'", ("unknown", 23)),
        (["deployments"], "object.spec.replicas <= 5", ("yes", 23)),
        (["deployments/scale"], "false", ("yes", 23)),
    ],
)
def test_capacity_stops_at_the_replica_count_that_no_request_can_exceed(resources, expression, expected):
    cluster = [*NODES, *app("web", "a1"), *policy("replicas", resources, expression)]
    report = Case("capacity deploy/web -n shop --kubernetes-version 1.34", cluster).report()
    assert (report["verdict"], report["sets"]) == expected
