"""A cause's advice agrees with the input. Each premise is tested where it holds, and where it does not."""

import pytest

from tests.gallery import causes as g
from tests.gallery.clusters import A1, B1, ask, autoscaled
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.autoscaled_nodes import karpenter
from tests.support.cases import labeled, patched, web, with_fix
from tests.support.check_cases.common import CLAIM, CORDONED, MOUNT
from tests.support.check_clusters import app, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ROLE = {"node-role.kubernetes.io/control-plane": ""}
STARTUP_TAINT = {"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"}


def cause_of(case):
    return case.report()["blocked"][0]["cause"]


def advice_of(case):
    return cause_of(case)["nextStep"]


@pytest.mark.parametrize("labels", [{}, ROLE, {"kubernetes.io/role": "master"}])
def test_idle_node_is_uncordoned_unless_it_is_the_control_plane(labels):
    idle = labeled(patched(B1, spec=CORDONED), labels)
    case = ask("simulate", [web()], app("root", "a1", cpu=3700), [A1, idle])

    assert ("b1" in advice_of(case)) is (not labels)


@pytest.mark.parametrize("selector", [{}, ROLE])
def test_control_plane_node_is_copied_only_for_a_pod_that_selects_it(selector):
    case = ask("simulate", [web(nodeSelector=selector)], app("root", "a1", "b1", cpu=3700), [labeled(A1, ROLE), B1])

    assert ("a1" in advice_of(case)) is bool(selector)


def test_only_one_of_two_volumes_in_different_zones_is_copied():
    claim = patched(g.BOUND_CLAIM, metadata={"name": "logs", "uid": "2"}, spec={"volumeName": "pvc-2"})
    volumes = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in ("data", "logs")]

    advice = advice_of(
        ask("explain", [web(volumes=volumes)], [*g.STORAGE, claim, m.zonal_volume(claim, "eu-west-1b")])
    )

    assert ("PVC data" in advice) is not ("PVC logs" in advice)
    assert ("eu-west-1b" if "PVC data" in advice else "eu-west-1a") in advice


@pytest.mark.parametrize("policy", ["Retain", "Delete"])
def test_volume_of_terminating_claim_is_retained_unless_it_already_is(policy):
    claim = patched(g.BOUND_CLAIM, metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})
    volume = patched(g.VOLUME, spec={"persistentVolumeReclaimPolicy": policy})

    cause = cause_of(ask("explain", [web(**MOUNT)], [claim, volume, g.STORAGE_CLASS]))

    assert bool(cause["commands"]) is (policy == "Delete")


@pytest.mark.parametrize("classes", [[], [g.STORAGE_CLASS]])
def test_existing_class_is_offered_only_if_there_is_one(classes):
    claim = patched(CLAIM, spec={"storageClassName": ""})

    assert ("existing class" in advice_of(ask("explain", [web(**MOUNT)], [claim, *classes]))) is bool(classes)


@pytest.mark.parametrize("is_tainted", [True, False])
def test_emptiest_domain_needs_capacity_only_if_it_is_full(is_tainted):
    third = s.node("c1", zone="eu-west-1c", tainted=is_tainted)
    others = [] if is_tainted else app("root", "c1", cpu=3700)

    advice = advice_of(ask("simulate", [web(3, **m.zone_spread("web"))], others, [A1, B1, third]))

    assert ("nodeTaintsPolicy" in advice) is is_tainted


@pytest.mark.parametrize(("drained", "needs_nodes"), [("b1", True), ("b1 c1", False)])
def test_overlapping_drains_need_no_new_nodes(drained, needs_nodes):
    replicas = running(web(3, **m.one_per_node("web")), "a1", "b1", "c1")

    advice = advice_of(ask(f"drain {drained}", cluster=replicas, nodes=[A1, B1, s.node("c1")]))

    assert ("like a1" in advice) is needs_nodes


@pytest.mark.parametrize("declared", [[], [STARTUP_TAINT]])
def test_startup_taint_is_declared_once_and_gets_no_more_nodes(declared):
    full, starting, pool = autoscaled(karpenter, 2)
    pool = patched(pool, spec={"template": {"spec": {"startupTaints": declared}}})
    cluster = [pool, *app("root", "a1", cpu=3700), m.workload("DaemonSet", "cilium", s.SPEC)]

    report = ask("explain", [web()], cluster, [full, patched(starting, spec={"taints": [STARTUP_TAINT]})]).run().report

    assert ("startupTaints" in report["blocked"][0]["cause"]["nextStep"]) is (not declared)
    assert not [fix for fix in report["fixes"] if "autoscale" in fix["kinds"]]


@pytest.mark.parametrize("max_unavailable", [1, 2])
def test_old_replicas_are_replaced_unless_a_pdb_forbids_it(max_unavailable):
    owner = m.stateful_set("web", 3, m.pod_spec(200)) | {"status": {"updateRevision": "web-new"}}
    spec = m.pod_spec(100, **m.one_per_node("web"))
    pods = [s.pod(f"web-{index}", owner, on=node, spec=spec) for index, node in enumerate(["a1", "b1", ""])]
    old_pods = [labeled(pod, {"controller-revision-hash": "web-old"}) for pod in pods]
    case = ask("explain", cluster=[owner, *old_pods, m.pdb("web", maxUnavailable=max_unavailable)])

    replacements = [fix for fix in case.run().report["fixes"] if fix["kinds"] == ["move"]]

    assert [with_fix(case, fix)["verdict"] for fix in replacements] == ([] if max_unavailable == 1 else ["yes"])


@pytest.mark.parametrize(("busy_nodes", "kind"), [(["a1", "b1"], "request"), (["a1"], "new-node")])
def test_cpu_limit_gets_a_request_first_only_if_no_replica_fits(busy_nodes, kind):
    spec = m.pod_spec(100)
    spec["containers"].append({"name": "manager", "image": "example.com/app:1", "resources": {"limits": {"cpu": "2"}}})

    report = ask("gate", [m.deployment("web", 2, spec)], app("root", *busy_nodes, cpu=2500)).run().report

    assert report["fixes"][0]["kinds"] == [kind]
