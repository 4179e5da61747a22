"""`explain` reads the conditions and Events of real controllers."""

from tests.e2e.cluster import Pods
from tests.support import cli
from tests.support import manifests as m


def test_refused_pods_are_listed_until_the_cause_is_gone(cluster):
    """Nothing simulates a missing ServiceAccount, so only the records show it."""
    cluster.add_nodes("a1")
    spec = m.pod_spec(100, serviceAccountName="later")
    template = {"metadata": {"labels": {"app": "once"}}, "spec": spec | {"restartPolicy": "Never"}}
    workloads = [
        m.deployment("web", 2, spec),
        m.stateful_set("db", 1, spec),
        m.workload("DaemonSet", "agent", spec),
        m.manifest("batch/v1", "Job", "once", m.NAMESPACE, spec={"template": template}),
    ]
    cluster.kubectl("apply", "-f", cluster.write(*workloads))
    path = f"/api/v1/namespaces/{cluster.namespace}/events?fieldSelector=reason=FailedCreate"
    cluster.wait("Events", lambda: len({event["involvedObject"]["kind"] for event in cluster.plane.items(path)}) == 4)

    def run(*arguments):
        return cli.run(*arguments, "-n", cluster.namespace, "-o", "json").report

    shortfalls = [report["shortfall"] for report in run("explain")["items"]]
    counts = {shortfall["workload"]["name"]: shortfall["count"] for shortfall in shortfalls}
    assert counts == {"web": 2, "db": 1, "agent": 1, "once": 1}
    assert len({shortfall["blockedBy"]["message"] for shortfall in shortfalls}) == 1
    simulation = run("simulate", "--scale", "deployment/web=3")
    assert "service-account-missing" in [finding["code"] for finding in simulation["findings"]]

    cluster.kubectl("create", "serviceaccount", "later")
    cluster.expect(web=Pods(running=2), db=Pods(running=1), agent=Pods(running=1), once=Pods(running=1))
    assert run("explain")["items"] == []
    assert run("simulate", "--scale", "deployment/web=3")["verdict"] == "yes"
