"""A recorded failure casts no doubt once the thing that it names has changed."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import run_with_fix

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ENFORCE = "pod-security.kubernetes.io/enforce"
UNREACHABLE = 'Internal error occurred: failed calling webhook "guard.example.com": connection refused'
AS_ROOT = 'violates PodSecurity "restricted:latest": runAsNonRoot != true (pod must set runAsNonRoot=true)'
PRIVILEGED = f'{AS_ROOT}, privileged (container "main" must not set securityContext.privileged=true)'
OVER_QUOTA = "exceeded quota: team, requested: requests.cpu=2, used: requests.cpu=0, limited: requests.cpu=1"
NO_ACCOUNT = 'error looking up service account shop/app: serviceaccount "app" not found'


def namespace(labels):
    return m.manifest("v1", "Namespace", "shop") | {"metadata": {"name": "shop", "labels": labels}}


def webhook(policy="Fail"):
    selector = {"matchExpressions": [{"key": "skip", "operator": "DoesNotExist"}]}
    webhooks = [{"name": "guard.example.com", "failurePolicy": policy, "namespaceSelector": selector}]
    return m.manifest("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "guard", webhooks=webhooks)


def is_doubted(cluster, fix, command="simulate"):
    findings = run_with_fix(f"{command} -o json", cluster, fix).report["findings"]
    return any(finding["code"].startswith("recorded") for finding in findings)


@pytest.mark.parametrize("command", ["simulate", "gate"])
@pytest.mark.parametrize(
    ("message", "fix", "other_change"),
    [
        (UNREACHABLE, webhook("Ignore"), webhook()),
        (s.DENIED, namespace({"skip": "yes"}), webhook("Ignore")),
        (AS_ROOT, namespace({ENFORCE: "baseline"}), namespace({})),
        (PRIVILEGED, namespace({ENFORCE: "privileged"}), namespace({ENFORCE: "baseline"})),
        (OVER_QUOTA, m.quota({"requests.cpu": "4"}), m.quota({"requests.cpu": "3"})),
        (NO_ACCOUNT, *(m.manifest("v1", "ServiceAccount", "app", name) for name in ("shop", "other"))),
    ],
)
@pytest.mark.rotates("command")
def test_refusal_ends_only_with_what_it_names(command, message, fix, other_change):
    cluster = [*s.deployment("web", 2, failure=message), webhook(), namespace({})]
    web = m.deployment("web", 2, s.SPEC)
    assert not is_doubted(cluster, [fix, web], command)
    assert is_doubted(cluster, [other_change, web], command)


@pytest.mark.parametrize(("kind", "expected"), [("Secret", False), ("ConfigMap", True)])
def test_mount_failure_ends_with_the_missing_object(kind, expected):
    web, replica_set = s.deployment("web")
    pod = s.pod("web-1", replica_set, waiting="ContainerCreating")
    cluster = [web, replica_set, pod, s.event(pod, "FailedMount", 'MountVolume.SetUp failed: secret "tls" not found')]
    assert is_doubted(cluster, [m.manifest("v1", kind, "tls", "shop"), m.deployment("web", 2, s.SPEC)]) == expected


@pytest.mark.parametrize(("counted", "ready_for", "expected"), [(1, 60, False), (2, 1, False), (2, 60, True)])
def test_scheduling_attempt_that_predates_a_node(counted, ready_for, expected):
    web, replica_set = s.deployment("web")
    pod = s.pod("web-1", replica_set, on="")
    node = s.node("a2")
    node["status"]["conditions"][0]["lastTransitionTime"] = s.ago(ready_for)
    event = s.event(pod, "FailedScheduling", f"0/{counted} nodes are available", 2, "default-scheduler")
    assert is_doubted([web, replica_set, pod, node, event], []) == expected
