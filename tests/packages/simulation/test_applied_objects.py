"""An applied or patched object has the same consequences as the equivalent flag, and as in a real cluster."""

import pytest

from tests.support.own_formats import VERSION, scenario
from tests.support.two_zones import CLASS, NODES, QUOTA, USER, WEB, manifest, pdb, pv, pvc
from tests.support.whatif import controlled, node, pod, replica, workload

SMALL = [node("a", cpu="4")]
DEFAULT_CLASS = CLASS | {
    "metadata": {"name": "fast", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
}
ELSEWHERE = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "disk", "operator": "Exists"}]}]}
AGENT = workload("DaemonSet", "agent", cpu="3")
PENDING = {"status": {"phase": "Pending"}}
AVAILABLE = {"status": {"phase": "Available"}}


@pytest.mark.parametrize("command", ["simulate -f", "explain", "preempt", "capacity --target 1"])
@pytest.mark.parametrize(
    ("cluster", "applied", "code"),
    [
        pytest.param([AGENT], [node("b", cpu="8"), pod("p", cpu="5")], 0, id="new node"),
        pytest.param([AGENT], [node("b", cpu="8"), pod("p", cpu="6")], 1, id="new node runs a DaemonSet"),
        pytest.param([QUOTA | {"status": {"used": {"pods": "2"}}}], [QUOTA, pod("p")], 1, id="quota usage"),
        pytest.param([], [pv(""), pvc(""), USER], 0, id="static PV"),
        pytest.param([], [pvc(""), pv(""), USER], 0, id="static PV after its PVC"),
        pytest.param([pv("") | AVAILABLE], [pvc(""), USER], 0, id="existing static PV"),
        pytest.param([], [pv(""), workload("StatefulSet", "db", 1, volumeClaimTemplates=[pvc("")])], 0, id="template"),
        pytest.param(
            [CLASS, pv("fast", nodeAffinity={"required": ELSEWHERE}) | AVAILABLE],
            [pvc("fast"), USER],
            1,
            id="binding comes before provisioning",
        ),
        pytest.param([], [pvc("fast"), CLASS, USER], 0, id="class after its PVC"),
        pytest.param([pvc("fast")], [CLASS, USER], 0, id="missing class"),
        pytest.param([pvc(None)], [DEFAULT_CLASS, USER], 0, id="missing default class"),
        pytest.param([pvc(None), CLASS], [DEFAULT_CLASS, USER], 0, id="class becomes the default"),
        pytest.param([pvc("fast") | PENDING, CLASS], [CLASS, USER], 1, id="failing provisioner"),
        pytest.param([pvc("fast") | PENDING, CLASS], [pvc("fast"), USER], 1, id="failing provisioner, same PVC"),
        pytest.param([pvc(""), CLASS], [pvc("fast"), USER], 0, id="recreated PVC"),
    ],
)
@pytest.mark.rotates("command")
def test_every_command_applies_nodes_quotas_and_storage_the_same_way(ask, command, cluster, applied, code):
    recreate = "--allow-caveat apply-rejected"  # a PVC's class is immutable
    assert ask(f"{command} m.json -c c.json {recreate}", c=[*SMALL, *cluster], m=applied)[0] == code


@pytest.mark.parametrize("option", ["-f", "--patch"])
@pytest.mark.parametrize(("effect", "code"), [("NoExecute", 1), ("NoSchedule", 0)])
def test_new_no_execute_taint_evicts_pods(ask, option, effect, code):
    tainted = SMALL[0] | {"spec": {"taints": [{"key": "x", "effect": effect}]}}
    assert ask(f"simulate -c c.json {option} m.json", c=[*SMALL, replica("w", "a")], m=tainted)[0] == code


@pytest.mark.parametrize(
    ("key", "code"), [("ToBeDeletedByClusterAutoscaler", 0), ("karpenter.sh/disrupted", 0), ("dedicated", 1)]
)
def test_node_copy_drops_only_transient_taints(ask, key, code):
    tainted = SMALL[0] | {"spec": {"taints": [{"key": key, "effect": "NoSchedule"}]}}
    assert ask("simulate -c c.json -f m.json --add-node like=a", c=[tainted], m=pod("p"))[0] == code


@pytest.mark.parametrize(
    ("rule", "code"), [({"maxUnavailable": 1}, 1), ({"minAvailable": "50%"}, 1), ({"minAvailable": 1}, 0)]
)
def test_pods_without_a_controller_do_not_add_to_the_scale_of_a_pdb(ask, rule, code):
    cluster = [*NODES, pod("p", "a", labels=WEB), pod("q", "b", labels=WEB), pdb(**rule)]
    assert ask("drain a --force -c c.json", c=cluster)[0] == code


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "Job"])
def test_capacity_honors_node_name_in_a_template(ask, kind):
    pinned = workload(kind, "w", pod={"nodeName": "a"} | ({"restartPolicy": "Never"} if kind == "Job" else {}))
    if kind == "Job":
        del pinned["spec"]["selector"]  # the API server generates it
    assert ask("capacity m.json -c c.json --target 4", c=NODES, m=pinned)[0] == 0
    assert ask("capacity m.json -c c.json --target 5")[0] == 1


def member(**metadata):
    data = pod("db-0", "a", cpu="1", owner=controlled("StatefulSet", "db"), labels={"app": "db"})
    data["metadata"] |= metadata
    return data


@pytest.mark.parametrize(
    ("strategy", "revision", "code"),
    [
        pytest.param({"type": "OnDelete"}, "db-new", 1, id="OnDelete"),
        pytest.param({"type": "OnDelete"}, "", 1, id="OnDelete without a status"),
        pytest.param({"type": "OnDelete"}, "db-old", 0, id="up to date, but mutated"),
        pytest.param({"rollingUpdate": {"partition": 0}}, "db-new", 1, id="rollout under way"),
        pytest.param({"rollingUpdate": {"partition": 1}}, "db-new", 0, id="below the partition"),
    ],
)
def test_outdated_stateful_set_pod_is_recreated_from_the_new_template(ask, strategy, revision, code):
    owner = workload("StatefulSet", "db", 1, cpu="9", updateStrategy=strategy)
    old = member(labels={"app": "db", "controller-revision-hash": "db-old"})
    cluster = [*NODES, owner | {"status": {"updateRevision": revision}}, old]
    assert ask("drain a -c c.json", c=cluster)[0] == code
    assert ask("simulate --remove-node a -c c.json")[0] == code


def test_replacement_uses_a_template_that_was_just_applied(ask):
    before = workload("StatefulSet", "db", 1, updateStrategy={"type": "OnDelete"})
    after = workload("StatefulSet", "db", 1, updateStrategy={"type": "OnDelete"}, pod={"nodeSelector": WEB})
    assert ask("simulate -f m.json -c c.json", c=[*NODES, before, member()], m=after)[0] == 0
    assert ask("simulate -f m.json --drain a -c c.json")[0] == 1


def test_edited_replica_set_recreates_pods_from_its_template(ask):
    cluster = [*NODES, workload("ReplicaSet", "w", 1, cpu="9"), replica("w-x", "a", owner="w", cpu="1")]
    assert ask("drain a -c c.json", c=cluster)[0] == 1


def test_scale_up_reports_an_ordinal_that_is_still_terminating(ask):
    cluster = [*SMALL, workload("StatefulSet", "db", 0), member(deletionTimestamp="2026-01-01T00:00:00Z")]
    code, report = ask("simulate --scale sts/db=1 -c c.json", c=cluster)
    assert code == 1
    assert "to finish terminating" in str(report)


@pytest.mark.parametrize("reverse", [False, True])
@pytest.mark.parametrize(
    ("of_volume", "of_claim", "code"),
    [
        ({}, {}, 0),
        ({}, {"volumeName": "v"}, 0),
        ({"claimRef": {"namespace": "default", "name": "c"}}, {}, 0),
        ({"storageClassName": "late"}, {"storageClassName": "late"}, 0),
        ({"claimRef": {"namespace": "default", "name": "other"}}, {"volumeName": "v"}, 1),
        ({}, {"volumeName": "other"}, 1),
        ({"storageClassName": "other"}, {"volumeName": "v"}, 1),
        ({"capacity": {"storage": "1Mi"}}, {}, 1),
        ({"volumeMode": "Block"}, {}, 1),
        ({}, {"accessModes": ["ReadWriteMany"]}, 1),
        ({}, {"selector": {"matchLabels": WEB}}, 1),
    ],
)
def test_applied_pvc_binds_to_a_matching_static_volume(ask, of_volume, of_claim, code, reverse):
    shared = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    size = {"storage": "1Gi"}
    user = pod("p")
    user["spec"]["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": "c"}}]
    late = {"provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"}
    applied = [
        manifest("PersistentVolume", name="v", spec=shared | {"capacity": size} | of_volume),
        manifest("PersistentVolumeClaim", name="c", spec=shared | {"resources": {"requests": size}} | of_claim),
        user,
    ]
    cluster = [*SMALL, manifest("StorageClass", "storage.k8s.io/v1", "late", **late)]
    assert ask("simulate -f m.json -c c.json", c=cluster, m=applied[:: -1 if reverse else 1])[0] == code


@pytest.mark.parametrize("axis", [{"seeds": [1]}, {"scenarios": ["s.json"]}])
def test_sweep_ignores_pending_pods_on_every_axis(ask, axis):
    files = {"s": scenario({"schedulable": "all"}), "w": VERSION | {"kind": "Sweep", "axes": [axis]}}
    assert ask("sweep w.json -c c.json", c=[*SMALL, pod("p", cpu="9")], **files)[0] == 1
    assert ask("sweep w.json -c c.json --ignore-pending")[0] == 0
