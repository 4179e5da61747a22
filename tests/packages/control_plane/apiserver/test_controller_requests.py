"""What controllers, operators, the scheduler and deploy tools send for a user meets admission too."""

from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, annotated, job, labeled, patched, web
from tests.support.check_clusters import app, running
from tests.support.input_files import write_list
from tests.support.reference_cluster import policy

NODES = [m.node("a1"), m.node("b1", "b"), m.node("c1", "c")]
URGENT = m.priority_class("urgent", 10)
LIVE = app("web", "a1", "b1", "c1")
BYSTANDER = running(m.workload("Deployment", "other", m.pod_spec(0), "tools", replicas=3), "a1", "b1", "c1")
HOOK = annotated(job(), {"helm.sh/hook": "pre-install,pre-upgrade"})
PREEMPTOR = m.workload("Deployment", "big", m.pod_spec(4000, priorityClassName="urgent"), "shop", replicas=1)
IS_CONTROLLER = "request.userInfo.username.startsWith('system:serviceaccount:kube-system:')"


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def verdict(command, cluster, release=()):
    options = "--allow-caveat kind-absent --kubernetes-version 1.34"
    return Case(f"{command} {options}", [*NODES, *BYSTANDER, *cluster], release).report()["verdict"]


def enforcing(level):
    return labeled(m.manifest("v1", "Namespace", "shop"), {"pod-security.kubernetes.io/enforce": level})


def deletion_policy(resource, expression):
    objects = policy("protected", [resource], expression)
    objects[0]["spec"]["matchConstraints"]["resourceRules"][0]["operations"] = ["DELETE"]
    return objects


@pytest.mark.parametrize(
    ("command", "release", "allowing"),
    [
        ("simulate", [web(3, 600)], IS_CONTROLLER),
        ("simulate --scale shop/deploy/web=1", [], IS_CONTROLLER),
        ("check --fail-on degraded", [], IS_CONTROLLER),
        ("simulate", [PREEMPTOR], "true"),
        ("preempt", [PREEMPTOR], "true"),
    ],
)
def test_old_pods_must_be_deletable(command, release, allowing):
    assert verdict(command, [*LIVE, URGENT, *deletion_policy("pods", "false")], release) == "no"
    assert verdict(command, [*LIVE, URGENT, *deletion_policy("pods", allowing)], release) == "yes"


@pytest.mark.parametrize(
    ("command", "release"),
    [("simulate", [web(5)]), ("simulate --scale shop/deploy/web=5", []), ("capacity shop/deploy/web --target 2", [])],
)
@pytest.mark.parametrize(("maximum", "expected"), [(4, "no"), (5, "yes")])
def test_scaling_updates_the_replica_set(command, release, maximum, expected):
    cluster = [*LIVE, *policy("size", ["replicasets"], f"object.spec.replicas <= {maximum}")]
    assert verdict(command, cluster, release) == expected


@pytest.mark.parametrize(("expression", "expected"), [("false", "no"), ("true", "yes")])
def test_previous_hook_must_be_deletable(expression, expected):
    finished = HOOK | {"status": {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]}}
    assert verdict("simulate", [finished, *deletion_policy("jobs", expression)], [HOOK]) == expected


@pytest.mark.parametrize(
    ("hook", "live", "applied", "expected"),
    [
        (HOOK, "restricted", "baseline", "no"),
        (HOOK, "baseline", "restricted", "yes"),
        (annotated(job(), {"argocd.argoproj.io/hook": "PreSync"}), "restricted", "baseline", "yes"),
    ],
)
def test_hook_meets_the_namespace_of_its_time(hook, live, applied, expected):
    assert verdict("simulate", [enforcing(live)], [hook, enforcing(applied)]) == expected


@pytest.mark.parametrize(
    ("api_version", "kind", "when_restricted"),
    [("argoproj.io/v1alpha1", "Rollout", "no"), ("apps.kruise.io/v1alpha1", "CloneSet", "unknown")],
)
def test_pod_security_reads_the_template_of_a_custom_resource(api_version, kind, when_restricted):
    resource = web() | {"apiVersion": api_version, "kind": kind}
    on_host = patched(resource, spec=web(hostNetwork=True)["spec"])
    assert verdict("simulate", [enforcing("baseline")], [resource]) == "yes"
    assert verdict("simulate", [enforcing("baseline")], [on_host]) == "no"
    assert verdict("simulate", [enforcing("restricted")], [resource]) == when_restricted


@pytest.mark.parametrize(("name", "expected"), [("default", "no"), ("kube-system", "no"), ("shop", "yes")])
def test_built_in_namespace_cannot_be_deleted(name, expected):
    assert verdict(f"simulate --delete namespace/{name}", [m.manifest("v1", "Namespace", name)]) == expected


IS_COLLECTOR = "request.userInfo.username == 'system:serviceaccount:kube-system:generic-garbage-collector'"


@pytest.mark.parametrize(("expression", "expected"), [("false", "no"), (IS_COLLECTOR, "yes")])
def test_garbage_collector_must_be_able_to_delete_pods(expression, expected):
    assert verdict("simulate --delete shop/deploy/web", [*LIVE, *deletion_policy("pods", expression)]) == expected


@pytest.mark.parametrize("command", ["simulate", "explain"])
@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("object.target.name != 'a1'", "unknown"),
        ("object.target.name != 'b1'", "yes"),
        ("request.userInfo.username == 'system:kube-scheduler'", "yes"),
    ],
)
def test_policy_may_deny_a_binding(command, expression, expected):
    release = [web(1, nodeSelector={m.HOSTNAME: "a1"})]
    assert verdict(command, policy("nodes", ["pods/binding"], expression), release) == expected


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("object.spec.replicas <= 2", "unknown"),
        ("object.spec.replicas <= 3 && 'app' in object.metadata.labels", "yes"),
        ("object.spec.template.spec.containers.all(c, c.image.startsWith('example.com/'))", "yes"),
        ("request.userInfo.username.endsWith(':argo-rollouts')", "yes"),
    ],
)
def test_policy_may_deny_the_replica_set_of_a_rollout(expression, expected):
    rollout = web(3) | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}
    assert verdict("simulate", policy("size", ["replicasets"], expression), [rollout]) == expected


def in_container(**fields):
    return {"spec": {"containers": [m.pod_spec(100)["containers"][0] | fields]}}


APP_ARMOR = "container.apparmor.security.beta.kubernetes.io/main"


@pytest.mark.parametrize(
    ("allowed", "forbidden"),
    [
        [in_container(livenessProbe={"httpGet": {"port": 80, "host": host}}) for host in ("", "db.internal")],
        [in_container(securityContext={"seLinuxOptions": {name: "db.internal"}}) for name in ("level", "user")],
        [{"metadata": {"annotations": {APP_ARMOR: profile}}} for profile in ("localhost/db.internal", "unconfined")],
    ],
    ids=["probe host", "SELinux user", "AppArmor annotation"],
)
def test_pod_security_reads_the_texts_of_a_running_workload(allowed, forbidden):
    def outcome(template):
        live = running(patched(m.stateful_set("web", 1, m.pod_spec(100)), spec={"template": template}), "a1")
        write_list("cluster.json", [*NODES, *live, enforcing("baseline")])
        cli.run("snapshot", "convert", "cluster.json", "-o", "snapshot.json")
        assert "db.internal" not in Path("snapshot.json").read_text()
        return cli.run("simulate", "-c", "snapshot.json", "--scale", "shop/sts/web=2", "--no-fixes", "-o", "json")

    codes = [{each["code"] for each in outcome(template).report["findings"]} for template in (allowed, forbidden)]
    assert ["pod-security" in each for each in codes] == [False, True]


@pytest.mark.parametrize(("has_base", "expected"), [(False, "no"), (True, "yes")])
def test_gate_keeps_the_taints_that_a_node_manifest_never_had(has_base, expected):
    node = m.node("d1", tainted=True)
    manifest = m.manifest("v1", "Node", "d1", status=node["status"])
    release = [labeled(manifest, {"disk": "ssd"}), web(1, nodeSelector={"disk": "ssd", m.HOSTNAME: "d1"})]
    command = "gate --no-fixes --allow-caveat kind-absent" + " --base base.json" * has_base
    base = [manifest | {"spec": node["spec"]}]

    assert cli.ask_json(command, [*NODES, *BYSTANDER, node], release, base=base).report["verdict"] == expected


def prometheus(replicas, **spec):
    return m.manifest("monitoring.coreos.com/v1", "Prometheus", "main", "shop", spec={"replicas": replicas, **spec})


def prometheus_stateful_set():
    spec = m.pod_spec(100)
    spec["containers"][0]["name"] = "prometheus"
    live = labeled(m.stateful_set("prometheus-main", 2, spec), {"team": "metrics"})
    owner = {"apiVersion": "monitoring.coreos.com/v1", "kind": "Prometheus", "name": "main", "controller": True}
    live["metadata"]["ownerReferences"] = [owner]
    return running(live, "a1", "b1")


SMALL_PODS = (
    "object.spec.template.spec.containers.all(c, "
    "!quantity(c.resources.?requests.?cpu.orValue('0')).isGreaterThan(quantity('500m')))"
)


@pytest.mark.parametrize("live", [[], prometheus_stateful_set()], ids=["new", "running"])
@pytest.mark.parametrize(
    ("expression", "denied", "allowed"),
    [
        ("object.spec.replicas <= 3", prometheus(4), prometheus(3)),
        (SMALL_PODS, *(prometheus(2, resources={"requests": {"cpu": cpu}}) for cpu in ("600m", "500m"))),
    ],
    ids=["replicas", "requests"],
)
def test_policy_may_deny_the_workload_of_an_operator(live, expression, denied, allowed):
    def codes(resource, resources):
        cluster = [*NODES, *BYSTANDER, *live, *policy("size", resources, expression)]
        return {each["code"] for each in Case("simulate", cluster, [resource]).report()["findings"]}

    assert "admission-policy" in codes(denied, ["statefulsets"])
    assert "admission-policy" not in codes(allowed, ["statefulsets"]) | codes(denied, ["deployments"])


def test_update_by_an_operator_keeps_what_it_has_added():
    cluster = [*prometheus_stateful_set(), *policy("teams", ["statefulsets"], "'team' in object.metadata.labels")]

    report = Case("simulate", [*NODES, *BYSTANDER, *cluster], [prometheus(3)]).report()

    assert "admission-policy" not in {each["code"] for each in report["findings"]}


def needing_preemption(filler_cpu):
    """Return an urgent pod, and fillers on the other nodes that can wait on any node."""
    urgent = m.deployment("api", 1, m.pod_spec(3000, priorityClassName="urgent", priority=10))
    filler = m.deployment("batch", 2, m.pod_spec(filler_cpu))
    return [URGENT, *running(urgent, "a1"), *running(filler, "b1", "c1")]


@pytest.mark.parametrize("command", ["gate --survive nodes=1", "gate --survive zones=1", "check"])
@pytest.mark.parametrize(
    ("filler_cpu", "expression", "is_doubted"),
    [(1500, "oldObject.metadata.labels.app != 'batch'", True), (1500, "true", False), (500, "false", False)],
)
def test_policy_may_deny_a_preemption_in_an_outage(command, filler_cpu, expression, is_doubted):
    only_scheduler = f"{IS_CONTROLLER} || {expression}"
    cluster = [*NODES, *BYSTANDER, *needing_preemption(filler_cpu), *deletion_policy("pods", only_scheduler)]

    report = Case(command, cluster, []).report()

    assert ("admission-policy" in {each["code"] for each in report["findings"]}) == is_doubted
    assert (report["verdict"] == "yes") != is_doubted


IS_SERVICE_ACCOUNT = [
    {"name": "robots", "expression": "request.userInfo.username.startsWith('system:serviceaccount:')"}
]


def is_denied(cluster, resource):
    report = Case("simulate", [*NODES, *BYSTANDER, *cluster], [resource]).report()
    return "admission-policy" in {each["code"] for each in report["findings"]}


@pytest.mark.parametrize(
    ("live", "maximum", "expected"),
    [([], 2, True), ([], 3, False), (prometheus_stateful_set(), 2, True), (prometheus_stateful_set(), 1, False)],
    ids=["new", "allowed", "scaled up", "the operator is exempt"],
)
def test_policy_for_some_users_may_apply_to_an_operator(live, maximum, expected):
    rule = policy("size", ["statefulsets"], f"object.spec.replicas <= {maximum}", matchConditions=IS_SERVICE_ACCOUNT)

    assert is_denied([*live, *rule], prometheus(3)) == expected


@pytest.mark.parametrize(("user", "expected"), [("system:kube-scheduler", True), ("other-scheduler", False)])
def test_binding_comes_from_the_scheduler(user, expected):
    conditions = [{"name": "sender", "expression": f"request.userInfo.username == '{user}'"}]

    assert is_denied(policy("nodes", ["pods/binding"], "false", matchConditions=conditions), web(1)) == expected


@pytest.mark.parametrize(("instances", "expected"), [(3, True), (2, False)])
def test_policy_may_deny_a_deployment_that_is_recreated(instances, expected):
    spec = {"cluster": {"name": "db"}, "instances": instances, "deploymentStrategy": {"type": "Recreate"}}
    pooler = m.manifest("postgresql.cnpg.io/v1", "Pooler", "pool", "shop", spec=spec)

    assert is_denied(policy("size", ["deployments"], "object.spec.replicas <= 2"), pooler) == expected
