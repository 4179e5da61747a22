"""A fault in the input counts until it is repaired, and the first step is for that fault."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, gate, labeled, patched
from tests.support.karpenter import WITHOUT_POOLS, pool

pytestmark = pytest.mark.usefixtures("in_tmp_path")

BASE = [*s.BASE, s.node("b1"), m.manifest("storage.k8s.io/v1", "CSINode", "b1")]
DB_MANIFEST = m.stateful_set("db", 1, s.SPEC)
DB = s.observed(DB_MANIFEST, replicas=1)


def screen(case):
    case.report()
    return " ".join(cli.run(*case.arguments).stdout.split())


def strict_exit_code(case):
    return case.run("--no-fixes").exit_code


def ended_pod(owner, phase, minutes):
    name = f"{owner['metadata']['name']}-0"
    return s.pod(name, owner, phase=phase, ready=False, deletionTimestamp=s.ago(minutes))


@pytest.mark.parametrize("command", ["explain", "explain sts/db -n shop", "simulate"])
@pytest.mark.parametrize("phase", ["Failed", "Succeeded"])
def test_ended_pod_that_keeps_its_name_blocks_a_stateful_set(command, phase):
    result = Case(command, [*BASE, DB, ended_pod(DB, phase, 20)]).run("--no-fixes")
    assert result.exit_code == 1
    assert [entry["cause"]["code"] for entry in result.report["blocked"]] == ["old-pod-terminating"]


@pytest.mark.parametrize(
    ("phase", "minutes", "exit_code"), [("Failed", 20, 2), ("Running", 20, 1), ("Failed", 0, 0), ("Running", 0, 0)]
)
def test_release_does_not_free_the_name_of_a_stuck_pod(phase, minutes, exit_code):
    release = m.stateful_set("db", 1, m.pod_spec(200))
    assert strict_exit_code(Case("gate", [*BASE, DB, ended_pod(DB, phase, minutes)], [release])) == exit_code


@pytest.mark.parametrize(
    "objects",
    [
        [DB, ended_pod(DB, "Failed", 0)],
        [patched(DB, spec={"replicas": 0}), ended_pod(DB, "Failed", 20)],
        [s.LIVE, s.LIVE_RS, ended_pod(s.LIVE_RS, "Failed", 20), s.pod("web-1", s.LIVE_RS)],
    ],
    ids=["just deleted", "scaled down", "replaced"],
)
def test_ended_pod_that_nothing_waits_for_passes(objects):
    assert strict_exit_code(Case("simulate", [*BASE, *objects])) == 0


def rollout(minutes):
    """Return a Deployment whose old pod serves, while its new one has been unready for some minutes."""
    old_set = patched(s.deployment("web", spec=m.pod_spec(50))[1], metadata={"name": "web-old"})
    new_pod = s.pod("web-2", s.LIVE_RS, age=minutes, ready=False)
    new_pod = labeled(new_pod, {"pod-template-hash": "abc"})
    return [*BASE, s.LIVE, s.LIVE_RS, old_set, s.pod("web-1", old_set), new_pod]


@pytest.mark.parametrize(("minutes", "completes"), [(8, False), (0, True)])
def test_rollout_that_waits_for_a_slow_pod_is_not_said_to_complete(minutes, completes):
    text = screen(Case("simulate", rollout(minutes)))
    assert ("completes" in text) == completes
    assert "lacks pods" not in text


@pytest.mark.parametrize(
    ("minutes", "release", "exit_code"),
    [
        (8, m.deployment("web", 1, s.SPEC), 2),
        (0, m.deployment("web", 1, s.SPEC), 0),
        (8, m.deployment("web", 1, m.pod_spec(200)), 0),
        (8, s.OTHER, 0),
    ],
    ids=["repeated", "young", "new template", "other workload"],
)
def test_repeated_release_does_not_make_a_slow_pod_ready(minutes, release, exit_code):
    assert strict_exit_code(Case("gate", rollout(minutes), [release])) == exit_code


def shared_volume(tolerations=()):
    """Return a pod with a volume on a1, and a Deployment whose pod waits for it on b1."""
    spec = s.with_pvc("data")
    volume_spec = {"accessModes": ["ReadWriteOnce"], "csi": {"driver": "disk", "volumeHandle": "pv"}}
    volume = m.manifest("v1", "PersistentVolume", "pv", spec=volume_spec)
    annotations = {"pv.kubernetes.io/bind-completed": "yes"}
    claim = patched(s.pvc("data", volumeName="pv"), metadata={"annotations": annotations})
    backup, replica_set = s.deployment("backup", spec=spec)
    waiting = s.pod("backup-1", replica_set, on="b1", waiting="ContainerCreating")
    message = 'Multi-Attach error for volume "pv" Volume is already used by pod(s) holder'
    holder = s.pod("holder", spec=spec | {"tolerations": list(tolerations)})
    return [
        *BASE,
        volume,
        claim,
        holder,
        backup,
        replica_set,
        waiting,
        s.event(waiting, "FailedAttachVolume", message),
    ]


@pytest.mark.parametrize("tolerations", [[], [{"key": "dedicated", "operator": "Exists"}]])
def test_user_of_another_workloads_volume_is_sent_to_its_node(tolerations):
    (entry,) = Case("explain", shared_volume(tolerations)).report()["blocked"]
    assert "shop/holder" in entry["cause"]["nextStep"]
    assert ("tolerations" in entry["cause"]["nextStep"]) == bool(tolerations)


@pytest.mark.parametrize(("cordoned", "is_repaired"), [("b1", True), ("a1", False)])
def test_multi_attach_event_does_not_count_on_the_node_of_the_volume(cordoned, is_repaired):
    report = Case(f"simulate -n shop --cordon {cordoned} --delete pod/backup-1", shared_volume()).report()
    assert (report["verdict"] != "no") == is_repaired
    assert all(finding["code"] != "recorded-start-failure" for finding in report["findings"]) == is_repaired


@pytest.mark.parametrize("is_job", [True, False])
def test_empty_volume_for_a_job_is_conditional(is_job):
    spec = s.with_pvc("gone")
    workload = s.job("backup", spec=spec) if is_job else m.deployment("web", 1, spec)
    fixes = Case("explain", [s.node("a1"), m.storage_class(), s.pvc("unrelated")], [workload]).run().report["fixes"]
    assert fixes[0]["text"].startswith("Only if") == is_job


def karpenter_spec(tag):
    return m.pod_spec(100, image=f"public.ecr.aws/karpenter/controller:{tag}")


def waiting_for_karpenter(state, spec):
    """Return a pod that has long needed a new node, and Karpenter with a container in some waiting state."""
    deployment, replica_set = s.deployment("karpenter", spec=karpenter_spec(1))
    controller = s.pod("karpenter-1", replica_set, waiting=state, phase="Running")
    large, large_set = s.deployment("large", spec=spec)
    return [deployment, replica_set, controller, large, large_set, s.unschedulable("big", large_set)]


@pytest.mark.parametrize(("state", "is_unexplained"), [("CrashLoopBackOff", False), (None, True)])
def test_crash_of_the_autoscaler_explains_the_wait_for_a_node(state, is_unexplained):
    release = [m.deployment("karpenter", 1, karpenter_spec(2))]
    objects = [*s.BASE, *WITHOUT_POOLS, pool(name="large", labels={"team": "large"})]
    objects += waiting_for_karpenter(state, m.pod_spec(3000, nodeSelector={"team": "large"}))
    report = Case("simulate --autoscale", objects, release).report()
    assert report["verdict"] != "no"
    assert any("has arrived" in finding["message"] for finding in report["findings"]) == is_unexplained


def test_first_step_is_for_the_workload_that_others_wait_for():
    objects = [*s.BASE, pool(), *waiting_for_karpenter("CrashLoopBackOff", m.pod_spec(3950))]
    assert "Next step: read the logs" in screen(Case("explain", objects))


def test_pdb_patch_is_not_the_step_for_a_pod_that_does_not_start():
    pod = s.pod("web-1", s.LIVE_RS, on="b1", waiting="ImagePullBackOff", phase="Running")
    text = screen(gate({"drainable": "*"}, [*BASE, s.LIVE, s.LIVE_RS, pod, m.pdb("web", minAvailable=1)]))
    assert "Next step: check the image name" in text
    assert "allows no eviction" in text


@pytest.mark.parametrize("state", ["ImagePullBackOff", None])
def test_drain_names_the_state_of_a_protected_pod(state):
    pod = s.pod("web-1", s.LIVE_RS, on="b1", waiting=state, phase="Running", ready=False)
    (entry,) = Case("drain b1", [*BASE, s.LIVE, s.LIVE_RS, pod, m.pdb("web", minAvailable=1)]).report()["blocked"]
    assert (f"not ready ({state})," if state else "not ready,") in entry["cause"]["text"]


@pytest.mark.parametrize("command", ["drain a1 --force", "simulate --drain a1"])
@pytest.mark.parametrize(("min_available", "is_doubted"), [(1, True), (0, False)])
def test_drain_doubts_a_young_revision_only_if_a_pdb_counts_on_it(command, min_available, is_doubted):
    *others, new_pod = rollout(0)
    cluster = [*others, patched(new_pod, spec={"nodeName": "b1"}), m.pdb("web", minAvailable=min_available)]
    assert Case(command, cluster).report()["verdict"] == ("unknown" if is_doubted else "yes")
    assert Case(f"{command} --allow-caveat under-way", cluster).report()["verdict"] == "yes"


@pytest.mark.parametrize(("policy", "is_doubted"), [("IfHealthyBudget", True), ("AlwaysAllow", False)])
def test_pdb_that_lets_unready_pods_go_does_not_count_on_them(policy, is_doubted):
    web, replica_set = s.deployment("web", 2)
    pods = [s.pod(f"web-{node}", replica_set, node, age=0, ready=False) for node in ("a1", "b1")]
    pods = [labeled(pod, {"pod-template-hash": "abc"}) for pod in pods]
    budget = m.pdb("web", minAvailable=1, unhealthyPodEvictionPolicy=policy)
    cluster = [*BASE, web, replica_set, *pods, budget]
    report = Case("drain a1 --force --no-fixes", cluster).report()
    assert report["verdict"] == ("unknown" if is_doubted else "yes")
