"""Controller behavior that decides verdicts on tight clusters. Each failure has a healthy twin."""

from collections import Counter

import pytest

from kschedctl.control_plane.workloads.deletion_order import replica_deletion_order
from kschedctl.control_plane.workloads.deployment import ReplicaSetSize, scale
from tests.support import manifests as m
from tests.support.builders import made
from tests.support.running_workloads import owned, running

NOT_READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]}
STRICT_SURGE = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
SIMULATE = "simulate -c c.json -f r.json --orders 1"


def web(replicas, cpu=1000, tag=1, **fields):
    return m.deployment("web", replicas, m.pod_spec(cpu, image=f"app:{tag}"), **fields)


def revision(deployment, tag, nodes, *, ready=True):
    """Return a ReplicaSet with the Deployment's template, and its pods. A higher tag is newer."""
    spec = deployment["spec"]["template"]["spec"]
    labels = {"pod-template-hash": f"h{tag}"}
    replica_set = owned(m.workload("ReplicaSet", "web", spec, replicas=len(nodes)), deployment, day=tag)
    replica_set["metadata"]["name"] = f"web-h{tag}"
    replica_set["spec"]["template"]["metadata"]["labels"] |= labels
    pods = [running(replica_set, f"web-h{tag}-{index}", spec, node) for index, node in enumerate(nodes)]
    return [replica_set, *(pod if ready else pod | {"status": NOT_READY} for pod in pods)]


def nodes(**cpu_by_name):
    return [m.node(name, cpu=cpu) for name, cpu in cpu_by_name.items()]


def caveats(report):
    return {caveat["code"] for caveat in report["cluster"]["caveats"] if caveat["weight"] != "note"}


# Deployment and ReplicaSet


@pytest.mark.parametrize(("other_cpu", "code"), [(2500, 1), (3400, 0)])
@pytest.mark.parametrize("old_nodes", [["a1", "b1"], ["b1", "a1"]])
def test_rollout_deletes_the_old_pod_that_shares_a_node_with_a_new_one(ask, old_nodes, other_cpu, code):
    cluster = [*nodes(a1=3500, b1=other_cpu), web(2), *revision(web(2), 1, old_nodes)]
    assert ask(SIMULATE, c=cluster, r=[web(2, 2000, 2)])[0] == code


def test_pods_of_similar_age_are_ranked_by_seed_and_then_by_uid():
    def pod(name, uid, day):
        data = m.pod(name, m.pod_spec(1)) | {"status": {"startTime": f"1971-01-{day:02}T00:00:00Z"}}
        return made(data | {"metadata": data["metadata"] | {"uid": uid}})

    pods = [pod("old", "1", 1), pod("twin", "2", 2), pod("young", "3", 28)]
    now = (365 + 28) * 86400

    def order(**options):
        return [pod.name for pod in replica_deletion_order(pods, **options)]

    assert order() == ["young", "twin", "old"]
    assert order(now=now) == ["young", "old", "twin"]
    assert order(now=now, rank=lambda name: name == "old") == ["young", "twin", "old"]


@pytest.mark.parametrize(("cpu", "code"), [(2100, 1), (2700, 0)])
def test_old_revision_grows_first_if_replicas_and_template_change_together(ask, cpu, code):
    cluster = [*nodes(a1=cpu, b1=cpu), web(2, strategy=STRICT_SURGE), *revision(web(2), 1, ["a1", "b1"])]
    assert ask(SIMULATE, c=cluster, r=[web(4, 500, 2, strategy=STRICT_SURGE)])[0] == code


@pytest.mark.parametrize(
    ("before", "after", "surge", "sizes", "expected"),
    [
        pytest.param(10, 15, 3, [8, 5], [11, 7], id="the example on kubernetes.io"),
        pytest.param(4, 5, "25%", [3, 2], [4, 3], id="the surge grows too"),
        pytest.param(3, 4, 1, [2, 2], [2, 3], id="the newer of equals grows"),
        pytest.param(5, 4, 1, [3, 3], [2, 3], id="the older of equals shrinks"),
        pytest.param(4, 0, 1, [3, 2], [0, 0], id="zero has no surge"),
        pytest.param(4, 6, 1, [4, 0], [6, 0], id="one active ReplicaSet"),
    ],
)
def test_scaling_is_proportional(before, after, surge, sizes, expected):
    previous, current = (made(web(n, strategy={"rollingUpdate": {"maxSurge": surge}})) for n in (before, after))
    replica_sets = [ReplicaSetSize(size, size) for size in sizes]
    scale(current, previous, replica_sets)
    assert [replica_set.replicas for replica_set in replica_sets] == expected


def stuck_rollout(**fields):
    """Four replicas: three ready old pods, and two new ones that are not ready."""
    new = web(4, tag=2, **fields)
    return [new, *revision(web(4), 1, ["a1"] * 3), *revision(new, 2, ["a1"] * 2, ready=False)]


@pytest.mark.parametrize(
    ("arguments", "release", "added"),
    [
        ("-f r.json", web(5, tag=2, paused=True), {"h1": 1, "h2": 1}),
        ("--scale shop/deployment/web=5", None, {"h1": 1, "h2": 1}),
        ("-f r.json", web(4, tag=2, paused=True), {}),
    ],
)
def test_scaling_during_a_rollout_grows_every_revision(ask, arguments, release, added):
    _, report = ask(f"simulate -c c.json {arguments}", c=[*nodes(a1=9000), *stuck_rollout()], r=[release])
    assert Counter(pod["name"].split("-")[1] for pod in report["pods"]) == added


@pytest.mark.parametrize(("tag", "code"), [(1, 0), (2, 1), (3, 1)])
def test_paused_deployment_drops_other_revisions_once_the_applied_one_is_complete(ask, tag, code):
    too_big = web(1, 9000, 2, paused=True)
    cluster = [*nodes(a1=2000), too_big, *revision(web(1), 1, ["a1"]), *revision(too_big, 2, [""])]
    release = too_big if tag == 2 else web(1, tag=tag, paused=True)
    assert ask(SIMULATE, c=cluster, r=[release])[0] == code


@pytest.mark.parametrize(("max_pods", "expected"), [(4, {"quota-backoff"}), (5, set()), (10, set())])
def test_quota_that_rejects_pods_for_whole_steps_is_an_unknown(ask, max_pods, expected):
    cluster = [*nodes(a1=9000), m.quota({"pods": str(max_pods)}), web(4), *revision(web(4), 1, ["a1"] * 4)]
    code, report = ask(SIMULATE, c=cluster, r=[web(4, tag=2)])
    assert (code, caveats(report) & {"quota-backoff"}) == (0, expected)


@pytest.mark.parametrize(
    ("max_pods", "grace", "expected"),
    [(3, 400, True), (2, 400, True), (4, 400, False), (3, 300, False), (3, 30, False)],
)
def test_terminating_pods_that_fill_a_quota_for_minutes_are_an_unknown(ask, max_pods, grace, expected):
    """A controller retries after 328 s, and then only after 655 s."""
    strategy = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
    old, new = (web(2, tag=tag, strategy=strategy) for tag in (1, 2))
    for deployment in (old, new):
        deployment["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = grace
    cluster = [*nodes(a1=9000), m.quota({"pods": str(max_pods)}), old, *revision(old, 1, ["a1"] * 2)]
    code, report = ask(SIMULATE, c=cluster, r=[new])
    assert (code, caveats(report)) == (0, {"under-way"} if expected else set())


@pytest.mark.parametrize(("cpu", "exit_code"), [(2000, 1), (4000, 0)])
def test_recreate_rollout_in_progress_needs_the_capacity_that_a_drain_uses(ask, cpu, exit_code):
    recreated = web(1, 2000, 2, strategy={"type": "Recreate"})
    replica_set, old_pod = revision(web(1, 500), 1, ["b1"])
    old_pod["metadata"]["deletionTimestamp"] = "2026-01-02T00:00:00Z"
    cluster = [*nodes(a1=2000, b1=cpu), recreated, replica_set, old_pod, db(1), *replicas_of(db(1))]
    code, report = ask("drain a1 -c c.json", c=cluster)
    assert (code, "under-way" in caveats(report)) == (exit_code, False)


# Readiness


@pytest.mark.parametrize(("has_ready_pod", "code"), [(False, 1), (True, 0)])
def test_replacement_is_not_ready_if_no_pod_of_its_revision_is(ask, has_ready_pod, code):
    new = web(3, tag=2)
    new_revision = revision(new, 2, ["a1", "b1"], ready=False)
    if has_ready_pod:
        new_revision[-1]["status"] = {"phase": "Running"}
    old_revision = revision(web(3), 1, ["a1", "b1"])
    pdb = m.pdb("web", minAvailable=2 + has_ready_pod)
    cluster = [*nodes(a1=9000, b1=9000), new, *old_revision, *new_revision, pdb]
    assert ask("drain a1 -c c.json --orders 1", c=cluster)[0] == code


# StatefulSet


def db(replicas, cpu=1000, tag=1, **fields):
    return m.stateful_set("db", replicas, m.pod_spec(cpu, image=f"app:{tag}"), **fields)


def replicas_of(stateful_set, unready=()):
    spec = stateful_set["spec"]["template"]["spec"]
    ordinals = range(stateful_set["spec"]["replicas"])
    return [running(stateful_set, f"db-{i}", spec) | ({"status": NOT_READY} if i in unready else {}) for i in ordinals]


@pytest.mark.parametrize(
    ("version", "limit", "steps"), [("1.37", 2, 2), ("1.37", "75%", 2), ("1.37", "10%", 4), ("1.36", 2, 4)]
)
def test_stateful_set_replaces_max_unavailable_replicas_at_once_if_the_gate_is_on(ask, version, limit, steps):
    release = db(4, tag=2, updateStrategy={"rollingUpdate": {"maxUnavailable": limit}})
    cluster = [*nodes(a1=9000), db(4), *replicas_of(db(4))]
    code, report = ask(f"{SIMULATE} --kubernetes-version {version}", c=cluster, r=[release])
    assert (code, report["rollouts"][0]["steps"]) == (0, steps)


@pytest.mark.parametrize(("version", "code"), [("1.37", 1), ("1.36", 0)])
def test_unready_replica_below_the_partition_counts_toward_max_unavailable(ask, version, code):
    fields = {"podManagementPolicy": "Parallel", "updateStrategy": {"rollingUpdate": {"partition": 1}}}
    cluster = [*nodes(a1=9000), db(3, **fields), *replicas_of(db(3), unready=[0])]
    assert ask(f"{SIMULATE} --kubernetes-version {version}", c=cluster, r=[db(3, tag=2, **fields)])[0] == code


@pytest.mark.parametrize(
    ("policy", "unready", "code"),
    [("OrderedReady", [0], 1), ("OrderedReady", [1, 2], 1), ("OrderedReady", [2], 0), ("Parallel", [0], 0)],
)
def test_ordered_scale_down_frees_nothing_while_a_lower_replica_is_unready(ask, policy, unready, code):
    cluster = [*nodes(a1=3000), db(3, podManagementPolicy=policy), *replicas_of(db(3), unready)]
    assert ask(SIMULATE, c=cluster, r=[db(1, podManagementPolicy=policy), web(1)])[0] == code


@pytest.mark.parametrize("kinds", [("pvc/data-db-0", "pod/db-0"), ("pod/db-0", "pvc/data-db-0"), ("pvc/data-db-0",)])
def test_deleted_pvc_of_a_pending_replica_is_recreated(ask, kinds):
    stateful_set = db(1, zonal=True)
    claim = m.manifest("v1", "PersistentVolumeClaim", "data-db-0", m.NAMESPACE, spec=dict(m.CLAIM_SPEC))
    claim["metadata"] |= {"uid": "old", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    volume = m.zonal_volume(claim, "lost-zone")
    claim["spec"]["volumeName"] = volume["metadata"]["name"]
    spec = m.pod_spec(1000, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}])
    cluster = [
        *nodes(a1=2000),
        m.storage_class(),
        stateful_set,
        claim,
        volume,
        running(stateful_set, "db-0", spec, ""),
    ]
    assert ask("simulate -c c.json", c=cluster)[0] == 1
    assert ask("simulate -c c.json " + " ".join(f"--delete shop/{kind}" for kind in kinds))[0] == 0


@pytest.mark.parametrize(("placement", "code"), [({"nodeName": "a1"}, 1), ({"nodeSelector": {m.HOSTNAME: "a1"}}, 0)])
def test_node_name_keeps_a_new_delayed_pvc_pending(ask, placement, code):
    release = m.stateful_set("db", 1, m.pod_spec(100, **placement), zonal=True)
    result, report = ask(SIMULATE, c=[*nodes(a1=2000), m.storage_class()], r=[release])
    assert (result, "pvc-never-bound" in caveats(report)) == (code, bool(code))


@pytest.mark.parametrize(
    ("annotations", "expected"), [({}, "data"), ({"volume.kubernetes.io/selected-node": "a1"}, None)]
)
def test_explain_names_the_pvc_that_node_name_keeps_pending(ask, annotations, expected):
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
    claim["metadata"]["annotations"] = annotations
    spec = m.pod_spec(100, nodeName="a1", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])
    cluster = [*nodes(a1=2000), m.storage_class(), claim, m.pod("mail", spec) | {"status": {"phase": "Pending"}}]
    assert ask("explain pod/mail -n shop -c c.json", c=cluster)[1]["notStarted"]["unboundPvc"] == expected


# DaemonSet, Job and CronJob


@pytest.mark.parametrize(("surge", "victim_count"), [(0, 0), (1, 1)])
def test_daemon_set_without_surge_waits_for_its_old_pod_instead_of_preempting(ask, surge, victim_count):
    def agent(tag):
        spec = m.pod_spec(1000, image=f"app:{tag}", priorityClassName="high")
        strategy = {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": 1 - surge}}
        return m.workload("DaemonSet", "agent", spec, updateStrategy=strategy)

    old_pod = running(agent(1), "agent-old", agent(1)["spec"]["template"]["spec"] | {"priority": 1000})
    cluster = [
        *nodes(a1=2000),
        m.priority_class("high", 1000),
        agent(1),
        old_pod,
        web(1),
        *revision(web(1), 1, ["a1"]),
    ]
    assert len(ask(SIMULATE, c=cluster, r=[agent(2)])[1]["evictions"]) == victim_count


def job_spec(**fields):
    return {"template": {"metadata": {"labels": {}}, "spec": m.pod_spec(1500, restartPolicy="Never")}, **fields}


@pytest.mark.parametrize(("policy", "code"), [("Forbid", 0), ("Replace", 0), ("Allow", 1)])
def test_cron_job_runs_overlap_only_if_allowed(ask, policy, code):
    spec = {"schedule": "* * * * *", "concurrencyPolicy": policy, "jobTemplate": {"spec": job_spec()}}
    cron_job = m.manifest("batch/v1", "CronJob", "report", m.NAMESPACE, spec=spec)
    job = owned(m.manifest("batch/v1", "Job", "report-1", m.NAMESPACE, spec=job_spec()), cron_job)
    cluster = [*nodes(a1=2000), cron_job, job, running(job, "report-1-a", job["spec"]["template"]["spec"])]
    assert ask(SIMULATE, c=cluster, r=[cron_job])[0] == code


@pytest.mark.parametrize(("has_policy", "code"), [(True, 1), (False, 0)])
def test_pod_failure_policy_makes_a_job_wait_for_its_stuck_pod(ask, has_policy, code):
    rules = [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]
    spec = job_spec(podFailurePolicy={"rules": rules}) if has_policy else job_spec()
    job = m.manifest("batch/v1", "Job", "report", m.NAMESPACE, spec=spec)
    cluster = [m.node("a1"), m.node("b1", "b"), job, running(job, "report-a", spec["template"]["spec"])]
    assert (
        ask("simulate -c c.json --fail-domain topology.kubernetes.io/zone=a --fail-mode unreachable", c=cluster)[0]
        == code
    )


# Admission of replacements, and the disruption controller


@pytest.mark.parametrize(("is_default", "victims"), [(True, ["shop/web-h1-1"]), (False, [])])
def test_replacement_gets_a_newer_default_priority_class(ask, is_default, victims):
    replica_set, *pods = revision(web(2), 1, ["a1", "b1"])
    for pod in pods:
        pod["spec"]["priority"] = 0
    default = m.priority_class("medium", 1000, globalDefault=is_default)
    _, report = ask("drain a1 -c c.json", c=[*nodes(a1=1000, b1=1000), default, web(2), replica_set, *pods])
    assert [eviction["pod"] for eviction in report["evictions"]] == victims


@pytest.mark.parametrize(
    ("subresources", "rule", "code", "is_unknown"),
    [
        ({"status": {}}, {"maxUnavailable": 1}, 1, False),
        ({"scale": {"specReplicasPath": ".spec.replicas"}}, {"maxUnavailable": 1}, 0, False),
        (None, {"minAvailable": "50%"}, 0, True),
        (None, {"minAvailable": 1}, 0, False),
    ],
)
def test_pdb_needs_the_scale_subresource_of_a_custom_owner(ask, subresources, rule, code, is_unknown):
    owner = m.workload("Pool", "web", m.pod_spec(100)) | {"apiVersion": "example.com/v1"}
    pods = [running(owner, f"web-{node}", m.pod_spec(100), node) for node in ("a1", "b1")]
    spec = {
        "group": "example.com",
        "names": {"kind": "Pool"},
        "versions": [{"name": "v1", "subresources": subresources}],
    }
    definitions = [m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", "pools.example.com", spec=spec)]
    cluster = [*nodes(a1=2000, b1=2000), *pods, m.pdb("web", **rule), *(definitions if subresources else ())]
    result, report = ask("drain a1 -c c.json", c=cluster)
    assert (result, "pdb-scale-unknown" in caveats(report)) == (code, is_unknown)
