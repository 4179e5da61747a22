"""Pods that stay although they should be replaced: stuck rollouts, deferred updates and failed nodes."""

import pytest

from tests.support import manifests as m
from tests.support.report_json import read_report
from tests.support.running_workloads import owned, running

NODES = [m.node("a1", "a"), m.node("b1", "b")]
READY = [{"type": "Ready", "status": "True"}]
SURGE = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
NO_SURGE = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
ON_DELETE = {"type": "OnDelete"}


def spec(cpu, version=1, **fields):
    return m.pod_spec(cpu, image=f"example.com/app:{version}", **fields)


def with_port(cpu, version):
    result = spec(cpu, version)
    result["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    return result


def pod_of(owner, name, pod_spec, node, revision=1):
    labels = {"controller-revision-hash": f"r{revision}", "pod-template-generation": str(revision)}
    pod = running(owner, name, pod_spec, node, labels)
    pod["status"] |= {"conditions": READY} if node else {}
    return owned(pod, owner, revision)


def workload(kind, pod_spec, strategy=None, **fields):
    fields |= {"strategy" if kind == "Deployment" else "updateStrategy": strategy} if strategy else {}
    return m.workload(kind, "web", pod_spec, **({} if kind == "DaemonSet" else {"replicas": 2}) | fields)


def replica_set(deployment, revision, pod_spec, replicas):
    result = m.workload("ReplicaSet", f"web-r{revision}", pod_spec, replicas=replicas)
    result["spec"]["selector"] = m.selector("web")
    result["spec"]["template"]["metadata"]["labels"] = {"app": "web"}
    return owned(result, deployment, revision)


def with_pods(owner, pod_spec):
    """Return a workload with a ready pod on each node."""
    parent = replica_set(owner, 1, pod_spec, 2) if owner["kind"] == "Deployment" else owner
    pods = [pod_of(parent, f"web-{index}", pod_spec, node) for index, node in enumerate(("a1", "b1"))]
    return [*NODES, owner, *([] if parent is owner else [parent]), *pods]


def stuck_surge(kind, make_spec):
    owner = workload(kind, make_spec(2), SURGE)
    if kind == "Deployment":
        parent = replica_set(owner, 2, make_spec(2), 1)
        return [*with_pods(owner, make_spec(1)), parent, pod_of(parent, "web-new", make_spec(2), "", 2)]
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a1"]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    return [*with_pods(owner, make_spec(1)), pod_of(owner, "web-new", make_spec(2) | {"affinity": affinity}, "", 2)]


def result_of(run_on, *arguments, **options):
    code, out = run_on(*arguments, "-o", "json", **options)
    return code, {finding["code"] for finding in read_report(out)["findings"] if finding["weight"] != "note"}


@pytest.mark.parametrize("kind", ["Deployment", "DaemonSet"])
@pytest.mark.parametrize(
    "make_spec", [lambda v: with_port(100, v), lambda v: spec(3000, v)], ids=["host port", "capacity"]
)
@pytest.mark.parametrize("fix", ["none", "no surge", "other strategy", "template", "rollback", "both"])
@pytest.mark.rotates("make_spec")
def test_fix_in_the_middle_of_a_stuck_surge(run_on, kind, make_spec, fix):
    manifest = {
        "none": workload(kind, make_spec(2), SURGE),
        "no surge": workload(kind, make_spec(2), NO_SURGE),
        "other strategy": workload(kind, make_spec(2), ON_DELETE if kind == "DaemonSet" else {"type": "Recreate"}),
        "template": workload(kind, spec(100, 3), SURGE),
        "rollback": workload(kind, make_spec(1), SURGE),
        "both": workload(kind, make_spec(3), NO_SURGE),
    }[fix]
    for command in ("simulate", "gate") if fix == "no surge" else ("simulate",):
        code, out = run_on(command, stuck_surge(kind, make_spec), [manifest])
        assert code == {"none": 1, "rollback": 2}.get(fix, 0), out
        assert ("--allow-caveat rollout-may-be-stuck" in out) == (fix == "rollback")


@pytest.mark.parametrize(("policy", "code"), [("OrderedReady", 1), ("Parallel", 0)])
@pytest.mark.parametrize("version", [1, 3], ids=["rollback", "template"])
def test_only_a_parallel_stateful_set_replaces_its_pending_pod(run_on, policy, code, version):
    def database(pod_spec):
        return workload("StatefulSet", pod_spec, podManagementPolicy=policy, serviceName="web")

    live = database(spec(9000, 2)) | {"status": {"currentRevision": "r1", "updateRevision": "r2"}}
    cluster = [*with_pods(live, spec(100))[:-1], pod_of(live, "web-1", spec(9000, 2), "", 2)]
    assert run_on("simulate", cluster, [database(spec(100, version))])[0] == code


@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        ("StatefulSet", {"strategy": ON_DELETE}),
        ("StatefulSet", {"strategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 2}}}),
        ("DaemonSet", {"strategy": ON_DELETE}),
        ("Deployment", {"paused": True}),
        ("ReplicaSet", {}),
    ],
)
@pytest.mark.parametrize(("cpu", "quota"), [(200, "20"), (9000, "20"), (1500, "1")])
def test_template_that_does_not_roll_is_tried(run_on, kind, fields, cpu, quota):
    cluster = [*with_pods(workload(kind, spec(100), **fields), spec(100)), m.quota({"requests.cpu": quota})]
    expected = (0, set()) if cpu == 200 else (2, {"later-pods-pending"})
    assert result_of(run_on, "gate", cluster, [workload(kind, spec(cpu, 2), **fields)]) == expected


@pytest.mark.parametrize(("suspend", "expected"), [(False, 1), (True, 2)])
def test_new_template_of_a_cron_job_is_tried(run_on, suspend, expected):
    def cron_job(cpu):
        job = {"spec": {"template": {"spec": spec(cpu, restartPolicy="Never")}}}
        fields = {"schedule": "0 * * * *", "suspend": suspend, "jobTemplate": job}
        return m.manifest("batch/v1", "CronJob", "report", m.NAMESPACE, spec=fields)

    for cpu, code in ((200, 0), (9000, expected)):
        assert (
            result := run_on(
                "gate",
                [
                    *NODES,
                    m.manifest("v1", "Namespace", m.NAMESPACE),
                    m.pod("idle", spec(100, nodeName="a1")),
                    cron_job(100),
                ],
                [cron_job(cpu)],
            )
        )[0] == code, result[1]


@pytest.mark.parametrize("tolerates", [True, False])
def test_pod_that_tolerates_a_failed_node_is_not_replaced(run_on, tolerates):
    pod_spec = spec(100, tolerations=[{"operator": "Exists"}] if tolerates else [])
    pod_spec["tolerations"] += [] if tolerates else [{"key": "dedicated", "operator": "Exists"}]
    cluster = with_pods(live := workload("Deployment", pod_spec), pod_spec)
    unreachable = ("--fail-mode", "unreachable", "--no-fixes")
    survives = {"survives": {"zones": 1}}
    for change in (("--fail-domain", f"{m.ZONE}=b"), ("--remove-node", "b1")):
        assert run_on("simulate", cluster, [live], *change, *unreachable)[0] == tolerates
    assumed = (2, {"fail-mode-assumed"}) if tolerates else (0, set())
    assert result_of(run_on, "simulate", cluster, [live], "--fail-domain", f"{m.ZONE}=b") == assumed
    assert result_of(run_on, "gate", cluster, [live], expectations=survives) == assumed
    assert run_on("gate", cluster, [live], *unreachable, expectations=survives)[0] == tolerates
    assert run_on("gate", cluster, [live], "--fail-mode", "gone", expectations=survives)[0] == 0
    assert (
        run_on("simulate", cluster, [workload("Deployment", spec(100))], "--remove-node", "b1", *unreachable)[0] == 0
    )


def test_one_quota_figure_covers_all_workloads():
    from kschedctl.reports.quota_increases import recorded_increases

    message = "exceeded quota: {}, requested: pods=1, used: pods=4, limited: pods=4"
    refusals = [(message.format("team"), 1), (message.format("team"), 2), (message.format("other"), 5)]
    assert [increase.needed for increase in recorded_increases(refusals[0][0], "shop", refusals)] == ["7"]
