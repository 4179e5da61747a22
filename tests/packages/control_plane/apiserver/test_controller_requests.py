"""What controllers, operators, the scheduler and deploy tools send for a user meets admission too."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, annotated, job, labeled, patched, web
from tests.support.check_clusters import app, running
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
