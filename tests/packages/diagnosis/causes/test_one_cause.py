"""A failure that follows from another is traced to it, in every command."""

import pytest

from tests.support import manifests as m
from tests.support.findings import BASE, NODES, SPEC, YES, outcome, report_of
from tests.support.references import critical_quota
from tests.support.report_fixes import is_complete, question_fixes
from tests.support.running_workloads import running

RESOURCE = "probes.acme.io/java"
PLUGIN_VOLUME = {"name": "device-plugins", "hostPath": {"path": "/var/lib/kubelet/device-plugins"}}


def agent(spec, pod_count):
    daemon_set = m.workload("DaemonSet", "acme-agent", spec)
    daemon_set["status"] = {"desiredNumberScheduled": 2, "currentNumberScheduled": pod_count, "observedGeneration": 1}
    pods = [running(daemon_set, f"acme-agent-{node}", spec) for node in ("a1", "a2")[:pod_count]]
    for pod, node in zip(pods, NODES, strict=False):
        pod["spec"] = pod["spec"] | {"nodeName": node["metadata"]["name"]}
    return [daemon_set, *pods]


def test_upgrade_checks_the_daemon_set_pods_of_new_nodes(run_on):
    agents = agent(SPEC | {"priorityClassName": "system-node-critical"}, 2)
    gke = [*BASE, critical_quota("gcp-critical-pods", "kube-system"), *agents]
    assert outcome(run_on, "upgradable", gke) == (2, {"priority-needs-quota"})
    assert outcome(run_on, "upgradable", [*gke, critical_quota("agents", m.NAMESPACE)]) == YES


@pytest.mark.parametrize(
    ("volumes", "pod_count", "owner"), [([PLUGIN_VOLUME], 0, "acme-agent"), ([PLUGIN_VOLUME], 2, None), ([], 0, None)]
)
def test_missing_resource_is_traced_to_a_plugin_without_pods(run_on, volumes, pod_count, owner):
    container = SPEC["containers"][0] | {"resources": {"limits": {RESOURCE: "1"}}}
    cluster = [*BASE, *agent(SPEC | {"volumes": volumes}, pod_count)]
    _, report = report_of(run_on, "simulate", cluster, [m.pod("app", {"containers": [container]})])
    assert (report["pending"][0]["cause"]["object"] or {}).get("name") == owner


@pytest.mark.parametrize("question", ["simulate", "gate"])
def test_daemon_set_that_its_old_pods_block_gets_a_verified_strategy(run_on, question):
    release = m.workload("DaemonSet", "acme-agent", m.pod_spec(600))
    release["spec"]["updateStrategy"] = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    code, report = report_of(run_on, question, [*BASE, m.quota({"pods": "3"}), *agent(SPEC, 2)], [release])
    fixes = question_fixes(report.get("scenarios", [report])[0])
    assert code == 1
    assert any(is_complete(fix) and fix["steps"][0]["kind"] == "rollout" for fix in fixes)
