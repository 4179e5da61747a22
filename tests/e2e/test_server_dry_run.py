"""`--server-dry-run`: the cluster's own policies and webhooks decide, and nothing is stored."""

import contextlib
import json

import pytest

from tests.e2e.cluster import Pods
from tests.e2e.convergence import POD_PATH
from tests.e2e.webhook_server import serve_webhook
from tests.support import cli
from tests.support import manifests as m
from tests.support import server_cases as r

ADMISSION = "admissionregistration.k8s.io/v1"
PODS = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
DEPLOYMENTS = PODS | {"apiGroups": ["apps"], "operations": ["CREATE", "UPDATE"], "resources": ["deployments"]}
UNSIGNED = m.pod_spec(100, image="example.com/unsigned:1")
SIDECAR = {"name": "proxy", "image": "example.com/proxy:1", "resources": {"requests": {"cpu": "1500m"}}}
COMMANDS = (
    ("gate", "-f"),
    ("simulate", "-f"),
    ("explain",),
    ("capacity",),
    ("preempt",),
    ("compare", "--to-version", "1.35", "-f"),
)


@pytest.fixture(autouse=True)
def first_node(cluster):
    cluster.add_nodes("a1")


@pytest.fixture
def install(cluster):
    """Return a function that creates admission configuration for the duration of the test."""
    with contextlib.ExitStack() as stack:

        def create(kind, plural, **fields):
            path = f"/apis/{ADMISSION}/{plural}"
            cluster.plane.request("POST", path, m.manifest(ADMISSION, kind, cluster.namespace, **fields))
            stack.callback(cluster.plane.request, "DELETE", f"{path}/{cluster.namespace}")

        create.stack = stack
        yield create


def own_namespace(cluster):
    return {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": cluster.namespace}}}


def install_webhook(cluster, install, kind, rule, review):
    webhook = {"name": "test.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "rules": [rule]}
    webhook |= own_namespace(cluster) | {"clientConfig": install.stack.enter_context(serve_webhook(review))}
    install(f"{kind}WebhookConfiguration", f"{kind.lower()}webhookconfigurations", webhooks=[webhook])


def wait_for_response(cluster, path, obj, text):
    """Wait until new admission configuration is in effect."""
    url = f"{path.format(cluster.namespace)}?dryRun=All"
    cluster.wait(text, lambda: text in cluster.plane.request("POST", url, obj, allow=(400, 403, 422)).text)


def ask_about_release(cluster, *objects, command=("simulate", "-f"), flags=("--server-dry-run",)):
    kubeconfig = ("--kubeconfig", str(cluster.plane.kubeconfig))
    return cli.run(*command, cluster.write(*objects), *kubeconfig, *flags, "-o", "json")


def findings(result, prefix="dry-run"):
    return {finding["code"]: finding for finding in result.report["findings"] if finding["code"].startswith(prefix)}


@pytest.mark.smoke
@pytest.mark.usefixtures("certain_answers")
def test_validating_admission_policy_blocks_the_pods_in_every_command(cluster, install):
    rule = {"expression": "object.spec.containers.all(c, !c.image.contains('unsigned'))", "message": "sign the image"}
    policy = {"matchConstraints": {"resourceRules": [PODS], **own_namespace(cluster)}, "validations": [rule]}
    install("ValidatingAdmissionPolicy", "validatingadmissionpolicies", spec=policy)
    binding = {"policyName": cluster.namespace, "validationActions": ["Deny"]}
    install("ValidatingAdmissionPolicyBinding", "validatingadmissionpolicybindings", spec=binding)
    wait_for_response(cluster, POD_PATH, m.pod("probe", UNSIGNED, None), "sign the image")
    web = m.deployment("web", 1, UNSIGNED)
    offline = ask_about_release(cluster, web, flags=())
    assert not offline.passed
    assert findings(offline, "admission-policy")["admission-policy"]["weight"] == "blocker"
    for command in COMMANDS:
        result = ask_about_release(cluster, web, command=command)
        assert not result.passed, command
        assert "denied request: sign the image" in findings(result)["dry-run-pod-rejected"]["message"]
    assert ask_about_release(cluster, m.deployment("web", 1, r.SPEC), flags=("--server-dry-run",)).passed
    cluster.apply(web)
    cluster.expect()


def ask_about_live_workload(cluster, *flags):
    web = f"{cluster.namespace}/deployment/web"
    for command in (
        ("check", "--fail-on", "degraded"),
        ("drain", cluster.nodes_of("web")[0]),
        ("simulate", "--scale", f"{web}=3"),
        ("capacity", "deployment/web", "-n", cluster.namespace, "--target", "1"),
        ("explain", "deployment/web", "-n", cluster.namespace),
    ):
        yield cli.run(*command, *flags, "-o", "json")


@pytest.mark.parametrize("is_denied", [True, False])
def test_webhook_decides_about_the_pods_of_a_live_workload(cluster, install, is_denied):
    cluster.add_nodes("a2")
    cluster.apply(m.deployment("web", 2, r.SPEC | {"dnsPolicy": "Default" if is_denied else "ClusterFirst"}))
    cluster.settle(lambda: len(cluster.nodes_of("web")) == 2)
    install_webhook(
        cluster, install, "Validating", PODS, lambda pod: pod["spec"]["dnsPolicy"] == "Default" and "no DNS"
    )
    wait_for_response(cluster, POD_PATH, m.pod("probe", r.SPEC | {"dnsPolicy": "Default"}, None), "no DNS")
    for result in ask_about_live_workload(cluster, "--kubeconfig", str(cluster.plane.kubeconfig), "--server-dry-run"):
        assert set(findings(result)) == ({"dry-run-pod-rejected"} if is_denied else set()), result.command
        assert not (is_denied and result.passed), result.command
    assert len(cluster.pods()) == 2


@pytest.mark.parametrize(("allowed", "expected"), [("ClusterFirst", []), ("Default", ["blocker"])])
def test_policy_with_a_parameter_is_decided_live_and_in_a_snapshot(cluster, install, allowed, expected):
    cluster.add_nodes("a2")
    cluster.apply(
        m.deployment("web", 2, r.SPEC), m.manifest("v1", "ConfigMap", "dns", m.NAMESPACE, data={"a": allowed})
    )
    cluster.settle(lambda: len(cluster.nodes_of("web")) == 2)
    policy = {
        "matchConstraints": {"resourceRules": [PODS], **own_namespace(cluster)},
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
        "validations": [{"expression": "object.spec.dnsPolicy == params.data.a"}],
    }
    install("ValidatingAdmissionPolicy", "validatingadmissionpolicies", spec=policy)
    reference = {"name": "dns", "parameterNotFoundAction": "Deny"}
    binding = {"policyName": cluster.namespace, "validationActions": ["Deny"], "paramRef": reference}
    install("ValidatingAdmissionPolicyBinding", "validatingadmissionpolicybindings", spec=binding)
    for flags in (("--kubeconfig", str(cluster.plane.kubeconfig)), ("-c", str(cluster.snapshot().path))):
        for result in ask_about_live_workload(cluster, *flags):
            assert [finding["weight"] for finding in findings(result, "admission-policy").values()] == expected


def test_validating_webhook_blocks_a_create_and_an_update(cluster, install):
    cluster.apply(m.deployment("web", 1, r.SPEC))
    install_webhook(
        cluster, install, "Validating", DEPLOYMENTS, lambda obj: obj["spec"]["replicas"] > 2 and "at most 2"
    )
    probe = m.deployment("probe", 3, r.SPEC) | {"metadata": {"name": "probe"}}
    wait_for_response(cluster, "/apis/apps/v1/namespaces/{}/deployments", probe, "at most 2")
    for name in ("web", "api"):
        finding = findings(ask_about_release(cluster, m.deployment(name, 3, r.SPEC)))["dry-run-rejected"]
        assert finding["weight"] == "blocker"
        assert finding["message"].endswith('admission webhook "test.example.com" denied the request: at most 2.')
        assert ask_about_release(cluster, m.deployment(name, 2, r.SPEC)).passed


@pytest.mark.parametrize(
    "workload",
    [m.deployment("web", 3, m.pod_spec(500)), m.stateful_set("web", 3, m.pod_spec(500), zonal=True)],
    ids=["Deployment", "StatefulSet"],
)
def test_sidecar_that_no_pod_has_yet_is_simulated(cluster, install, workload):
    cluster.apply(m.storage_class())
    patch = [{"op": "add", "path": "/spec/containers/-", "value": SIDECAR}]
    install_webhook(cluster, install, "Mutating", PODS, lambda _: patch)
    wait_for_response(cluster, POD_PATH, m.pod("probe", r.SPEC, None), "proxy")
    assert ask_about_release(cluster, workload, flags=()).report["placed"] == 3
    result = ask_about_release(cluster, workload)
    assert (result.passed, result.report["placed"]) == (False, 2)
    assert "added container proxy" in findings(result, "pods-mutated")["pods-mutated"]["message"]
    assert ask_about_release(cluster, workload, command=("capacity",)).report["sets"] == 2
    cluster.apply(workload)
    cluster.expect(web=Pods(running=2, pending=1))


def test_suggested_fix_counts_the_sidecar(cluster, install):
    patch = [{"op": "add", "path": "/spec/containers/-", "value": SIDECAR}]
    install_webhook(cluster, install, "Mutating", PODS, lambda _: patch)
    wait_for_response(cluster, POD_PATH, m.pod("probe", r.SPEC, None), "proxy")
    result = ask_about_release(cluster, m.deployment("web", 1, m.pod_spec(3000)), command=("explain", "--suggest"))
    assert not result.passed
    assert '"2100m"' in result.stdout  # 90% of the node, less the sidecar


def test_unknown_field_in_a_kind_that_is_not_read(cluster):
    settings = m.manifest("v1", "ConfigMap", "settings", m.NAMESPACE, date={"mode": "fast"})
    assert findings(ask_about_release(cluster, settings, r.SERVICE), "unknown")["unknown-fields"]["message"].endswith(
        ": date."
    )


def test_healthy_updates_are_accepted(cluster):
    agent = m.workload("DaemonSet", "agent", r.SPEC)
    budget = m.pdb("web", minAvailable=1)
    hook = r.job() | {"metadata": {"name": "hook", "namespace": m.NAMESPACE}}
    cluster.apply(m.storage_class(), m.deployment("web", 1, r.SPEC), m.stateful_set("db", 1, r.SPEC, zonal=True))
    cluster.apply(agent, budget, r.job(), r.claim(), r.SERVICE, hook)
    changed_hook = r.job(r.NEW_SPEC) | {
        "metadata": hook["metadata"] | {"annotations": {"helm.sh/hook": "post-install,post-upgrade"}}
    }
    updates = (
        m.deployment("web", 1, r.NEW_SPEC, strategy={"type": "Recreate"}),
        m.stateful_set("db", 1, r.NEW_SPEC, zonal=True),
        m.workload("DaemonSet", "agent", r.NEW_SPEC),
        m.pdb("web", maxUnavailable=1),
    )
    result = ask_about_release(cluster, *updates, r.job(), r.claim(), r.SERVICE, changed_hook)
    assert findings(result) == {}
    assert not [finding for finding in result.report["findings"] if finding["weight"] == "blocker"]


def test_server_outranks_the_offline_checks_without_repeating_them(cluster):
    cluster.kubectl("label", "namespace", cluster.namespace, "pod-security.kubernetes.io/enforce=restricted")
    wait_for_response(cluster, POD_PATH, m.pod("probe", r.SPEC, None), "violates PodSecurity")
    invalid = m.deployment("api", 1, r.SECURITY_LEVELS["restricted"][0] | {"dnsPolicy": "Cluster"})
    elsewhere = m.deployment("web", 1, r.SPEC) | {"metadata": {"name": "web"}}
    unserved = m.manifest("example.com/v1", "Widget", "web", m.NAMESPACE)
    for objects, flags, codes in (
        ([m.deployment("web", 1, r.SPEC)], (), ["dry-run-pod-rejected"]),
        ([invalid], (), ["dry-run-rejected"]),
        ([unserved, r.SERVICE], (), ["dry-run-rejected"]),
        ([elsewhere], ("-n", "typo"), ["namespace-missing"]),
    ):
        result = ask_about_release(cluster, *objects, flags=("--server-dry-run", *flags))
        assert not result.passed
        assert [
            caveat["code"] for caveat in result.report["cluster"]["caveats"] if caveat["weight"] == "blocker"
        ] == codes


def test_rejections_that_the_release_itself_removes_fall_back_to_the_model(cluster):
    cluster.apply(m.deployment("old", 1, r.SPEC))
    # The usage of a quota can miss a pod that is created at the same moment.
    cluster.apply(m.quota({"pods": "1"}))
    wait_for_response(cluster, POD_PATH, m.pod("probe", r.SPEC, None), "exceeded quota")
    account = m.manifest("v1", "ServiceAccount", "web", m.NAMESPACE)
    names = {"kind": "Widget", "plural": "widgets"}
    definition = m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", "widgets.example.com")
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    definition["spec"] = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    for objects, flags in (
        ([m.deployment("old", 1, r.NEW_SPEC, strategy={"type": "Recreate"})], ()),
        ([m.quota({"pods": "2"}), account, m.deployment("web", 1, r.SPEC | {"serviceAccountName": "web"})], ()),
        (
            [m.quota({"pods": "2"}), m.priority_class("new", 1), m.pod("web", r.SPEC | {"priorityClassName": "new"})],
            (),
        ),
        ([m.manifest("v1", "Namespace", "new"), m.workload("ReplicaSet", "web", r.SPEC, None)], ("-n", "new")),
        ([definition, m.manifest("example.com/v1", "Widget", "web", m.NAMESPACE)], ()),
    ):
        result = ask_about_release(cluster, *objects, flags=("--server-dry-run", *flags))
        assert (result.passed, list(findings(result))) == (True, ["dry-run-skipped"]), objects
    # Another object of the same name does not stand in for the ServiceAccount.
    result = ask_about_release(
        cluster, m.quota({"pods": "2"}), m.deployment("web", 1, r.SPEC | {"serviceAccountName": "web"})
    )
    assert 'serviceaccount "web" not found' in findings(result)["dry-run-pod-rejected"]["message"]


def test_read_only_user_falls_back_to_the_model(cluster):
    role = cluster.directory / "role.yaml"
    role.write_text(cli.run("snapshot", "rbac").stdout)
    name = cluster.kubectl("apply", "-f", str(role), "-o", "name").split()[0].rpartition("/")[2]
    cluster.kubectl("create", "clusterrolebinding", cluster.namespace, f"--clusterrole={name}", "--user=reader")
    flags = ("--server-dry-run", "--as", "reader")
    result = ask_about_release(cluster, m.deployment("web", 1, r.SPEC), flags=flags)
    assert (result.passed, list(findings(result))) == (True, ["dry-run-skipped"])
    assert "apply-rejected" in findings(ask_about_release(cluster, m.pdb("web", minAvailable="150%"), flags=flags), "")


def test_audit_log_shows_only_dry_runs_and_nothing_is_stored(cluster):
    cluster.apply(m.deployment("web", 1, r.SPEC))
    kinds = "deployments,replicasets,pods,services,configmaps,secrets,jobs,pvc,pdb,priorityclasses"
    before = cluster.kubectl("get", kinds, "-o", "json")
    log = cluster.plane.directory / "audit.log"
    offset = log.stat().st_size
    release = (
        m.deployment("web", 2, r.NEW_SPEC, strategy={"type": "Recreate"}),
        m.manifest("v1", "ConfigMap", "settings", m.NAMESPACE, data={"mode": "fast"}),
        m.manifest("v1", "Secret", "password", m.NAMESPACE, stringData={"password": "example"}),
        m.manifest("policy/v1", "Eviction", cluster.pods()[0]["metadata"]["name"], m.NAMESPACE),
        *(r.SERVICE, r.job(), r.claim(), m.pdb("web", minAvailable=1), m.priority_class("new", 1)),
    )

    def our_requests():
        events = map(json.loads, log.read_bytes()[offset:].splitlines())
        return [event for event in events if event["userAgent"].startswith("kschedctl/")]

    ask_about_release(cluster, *release, flags=())
    assert our_requests() == []
    assert findings(ask_about_release(cluster, *release)) == {}
    events = our_requests()
    assert {event["verb"] for event in events} == {"create", "patch", "update"}
    assert all("?dryRun=All&" in event["requestURI"] for event in events)
    assert {(event["objectRef"]["resource"], event["objectRef"].get("subresource")) for event in events} == {
        (resource, None)
        for resource in (
            *("deployments", "pods", "configmaps", "services", "jobs"),
            *("persistentvolumeclaims", "poddisruptionbudgets", "priorityclasses"),
        )
    }
    assert cluster.kubectl("get", kinds, "-o", "json") == before
