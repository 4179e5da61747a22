"""Fixes for PVCs, PersistentVolumes and attach limits."""

from __future__ import annotations

import pytest

from kschedctl.diagnosis.advice.patch_target import PatchTarget
from kschedctl.diagnosis.advice.search_limits import FULL_LIMITS
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from tests.support.applied_fixes import find_pod_fixes, fix_commands, fix_works
from tests.support.builders import ZONE, made, node, pod, session

_BOUND = {"pv.kubernetes.io/bind-completed": "yes"}


def _class(name="fast", provisioner="csi.example.com", mode="WaitForFirstConsumer"):
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name},
        "provisioner": provisioner,
        "volumeBindingMode": mode,
    }


def _claim(name="data", storage_class="fast", volume="", **more):
    metadata = {"name": name, "namespace": "default"} | ({"annotations": _BOUND} if volume else {})
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "5Gi"}}}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": metadata | more.pop("metadata", {}),
        "spec": spec | {"storageClassName": storage_class, "volumeName": volume},
    } | more


def _volume(name="pv", storage_class="fast", size="5Gi", phase="Available", **spec):
    full = {
        "capacity": {"storage": size},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": storage_class,
    }
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name, "labels": {}},
        "spec": full | spec,
        "status": {"phase": phase},
    }


def _csi_node(name, **limits):
    drivers = [{"name": d, "nodeID": name, "allocatable": {"count": limit}} for d, limit in limits.items()]
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {"name": name},
        "spec": {"drivers": drivers},
    }


def _mounting(*claims, **more):
    volumes = [{"name": f"v-{name}", "persistentVolumeClaim": {"claimName": name}} for name in claims]
    return pod("new", volumes=[*volumes, *more.pop("volumes", ())], **more)


def _ephemeral(storage_class="fast"):
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": storage_class,
        "resources": {"requests": {"storage": "1Gi"}},
    }
    return {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": spec}}}


def _in_zone(*zones):
    term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": list(zones)}]}
    return {"required": {"nodeSelectorTerms": [term]}}


def _suggested(objects, candidate):
    loaded = session(objects, every_failure=True)
    with evaluate_pod(loaded, made(candidate)) as decision:
        result = find_pod_fixes(loaded, made(candidate), decision, limits=FULL_LIMITS)
    assert all(fix_works(objects, candidate, fix, loaded) for fix in result)
    return result


@pytest.mark.parametrize(
    ("objects", "candidate", "expected"),
    [
        pytest.param([_class()], _mounting("data"), "Create PVC data with StorageClass fast", id="missing"),
        pytest.param([_class()], pod("new", volumes=[_ephemeral()]), "Wait for PVC new-scratch", id="ephemeral"),
        pytest.param(
            [_class()],
            pod("new", volumes=[_ephemeral("gone")]),
            "Use StorageClass fast for volume scratch",
            id="ephemeral, of a class that is not there",
        ),
        pytest.param(
            [
                _class(),
                _claim(
                    "new-scratch",
                    metadata={"ownerReferences": [{"kind": "Pod", "name": "old", "uid": "x", "controller": True}]},
                ),
            ],
            pod("new", volumes=[_ephemeral()]),
            "Delete the conflicting PVC new-scratch",
            id="a claim of another pod",
        ),
        pytest.param(
            [_class(), _claim(volume="pv", status={"phase": "Lost"})],
            _mounting("data"),
            "Recreate PVC data with StorageClass fast",
            id="lost",
        ),
        pytest.param(
            [_class(), _claim(volume="pv", status={"phase": "Bound"})],
            _mounting("data"),
            "Recreate PVC data with StorageClass fast",
            id="its volume is gone",
        ),
        pytest.param(
            [_class(), _claim(metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})],
            _mounting("data"),
            "Recreate PVC data with StorageClass fast",
            id="deleted",
        ),
        pytest.param(
            [_class(), _class("slow", mode="Immediate"), _claim(storage_class="slow")],
            _mounting("data"),
            "Use StorageClass fast for PVC data",
            id="of a class that binds at once",
        ),
        pytest.param(
            [_class("local", "kubernetes.io/no-provisioner"), _claim(storage_class="local")],
            _mounting("data"),
            "Create a 5Gi local PersistentVolume on n1 with StorageClass local",
            id="no local volume",
        ),
        pytest.param(
            [
                _class("local", "kubernetes.io/no-provisioner"),
                _claim(storage_class="local"),
                _volume(
                    storage_class="local",
                    phase="Released",
                    claimRef={"namespace": "default", "name": "old", "uid": "x"},
                ),
            ],
            _mounting("data"),
            "Clear the claimRef of released PersistentVolume pv",
            id="a volume that is released",
        ),
        pytest.param(
            [_claim("other", volume="near"), _volume("near", phase="Bound")],
            _mounting("othr"),
            "Change claimName from othr to other",
            id="misspelled PVC",
        ),
        pytest.param(
            [_claim()],
            _mounting("data"),
            "Create StorageClass fast",
            id="missing class",
        ),
    ],
)
def test_each_pvc_problem_gets_the_matching_fix(objects, candidate, expected):
    assert expected in [fix.text for fix in _suggested([node("n1", "here"), *objects], candidate)]


def test_one_fix_covers_every_pvc_that_blocks_the_pod():
    objects = [node("n1"), _class(), _claim("lost", volume="gone", status={"phase": "Lost"})]
    (first, *_) = _suggested(objects, _mounting("lost", "missing", volumes=[_ephemeral()]))
    assert {change.text for change in first.steps} == {
        "Recreate PVC lost with StorageClass fast",
        "Create PVC missing with StorageClass fast",
        "Wait for PVC new-scratch",
    }


def test_suggests_replacing_both_pvcs_bound_in_other_zones():
    objects = [node("n1", "here"), _class()]
    for name in ("a", "b"):
        objects += [
            _claim(name, volume=f"pv-{name}"),
            _volume(f"pv-{name}", phase="Bound", nodeAffinity=_in_zone(name)),
        ]
    (first, *_) = _suggested(objects, _mounting("a", "b"))
    assert (
        first.text == "Replace PVC a with an empty one of StorageClass fast "
        "and replace PVC b with an empty one of StorageClass fast"
    )


def test_attach_limit_is_raised_only_as_far_as_the_pod_needs():
    csi = {"csi": {"driver": "ebs", "volumeHandle": "h"}}
    objects = [node("n1"), _class(provisioner="ebs"), _csi_node("n1", ebs=1)]
    for name in ("a", "b", "c"):
        own = {"csi": csi["csi"] | {"volumeHandle": name}}
        objects += [_claim(name, volume=f"pv-{name}"), _volume(f"pv-{name}", phase="Bound", **own)]
    texts = [fix.text for fix in _suggested(objects, _mounting("a", "b", "c"))]
    assert "Raise the ebs attach limit on n1 from 1 to 3" in texts
    assert not any("to 4" in text for text in texts)


def test_suggests_evicting_the_pod_that_uses_up_the_attach_limit():
    objects = [node("n1"), _class(provisioner="ebs"), _csi_node("n1", ebs=1)]
    for name in ("a", "b"):
        own = {"csi": {"driver": "ebs", "volumeHandle": name}}
        objects += [_claim(name, volume=f"pv-{name}"), _volume(f"pv-{name}", phase="Bound", **own)]
    holder = pod("holder", "n1", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "a"}}])
    texts = [fix.text for fix in _suggested([*objects, holder], _mounting("b"))]
    assert "Evict default/holder from n1" in texts


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        pytest.param([_class()], "kubectl create -f -", id="made"),
        pytest.param(
            [_class(), _claim(volume="gone", status={"phase": "Lost"})],
            '"$saved" && kubectl delete pvc data -n default && printf',
            id="made anew",
        ),
        pytest.param(
            [_class(), _class("slow", mode="Immediate"), _claim(storage_class="slow")],
            '-o yaml > "$saved" && kubectl patch --local -f "$saved" ',
            id="of another class",
        ),
    ],
)
def test_pvc_fixes_print_create_delete_or_patch_commands(objects, expected):
    (first, *_) = _suggested([node("n1"), *objects], _mounting("data"))
    (command,) = fix_commands(first, PatchTarget(Reference("Pod", "default", "new")))
    assert expected in command


def _replica(*volumes_in: str, **more):
    """Build StatefulSet replica 1 with a bound PVC in each zone."""
    names = [f"data{i}-db-1" for i in range(len(volumes_in))]
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db"}
    mounted = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in names]
    objects = [_class()]
    for name, zone in zip(names, volumes_in, strict=True):
        claim = _claim(name, volume=f"pv-{name}", status={"phase": "Bound"}, metadata={"uid": name})
        objects += [claim, _volume(f"pv-{name}", phase="Bound", nodeAffinity=_in_zone(zone))]
    return pod("db-1", volumes=mounted, owner=owner, **more), objects


def _stateful_set(template):
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "db", "namespace": "default", "uid": "u"},
        "spec": {
            "selector": {"matchLabels": {"app": "db"}},
            "template": {
                "metadata": {"labels": {"app": "db"}},
                "spec": {"containers": [{"name": "main", "image": "app"}]},
            },
            "serviceName": "db",
            "volumeClaimTemplates": [template],
        },
    }


def test_volume_in_other_zone_suggests_new_node_before_deleting_pvc():
    member, objects = _replica("far")
    first, last = _suggested([node("n1", "here"), *objects], member)

    assert first.text == "Add 1 node like n1 (4 cpu, 8Gi) in zone far"
    assert last.text == "Delete PVC data0-db-1"
    assert last.cost > first.cost
    (loss,) = last.steps
    assert loss.consequence == "The replica starts empty."
    (command,) = fix_commands(last, PatchTarget(Reference("StatefulSet", "default", "db")))
    assert command.count('> "$saved" && kubectl delete') == 2


def test_new_node_copies_a_node_in_the_zone_of_the_volume():
    member, objects = _replica("far", cpu="3")
    full = [node("n1", "here"), node("n2", "far"), pod("hog", "n2", cpu="2", priority=2000001000)]
    texts = [fix.text for fix in _suggested([*full, *objects], member)]

    assert "Add 1 node like n2 (4 cpu, 8Gi) in zone far" in texts
    assert not any("like n1" in text for text in texts)


def test_volumes_in_different_zones_suggest_only_deleting_the_pvcs():
    member, objects = _replica("far", "farther")
    texts = [fix.text for fix in _suggested([node("n1", "here"), *objects], member)]

    assert texts == ["Delete PVC data0-db-1 and delete PVC data1-db-1"]


def test_never_suggests_deleting_a_pvc_that_another_pod_uses():
    member, objects = _replica("far")
    user = pod("backup", "n1", volumes=member["spec"]["volumes"])
    texts = [fix.text for fix in _suggested([node("n1", "here"), user, *objects], member)]

    assert not any("Delete" in text for text in texts)


@pytest.mark.parametrize(
    ("storage_class", "helps"),
    [
        pytest.param("fast", True, id="a class that waits for the pod"),
        pytest.param("local", False, id="a class without provisioner"),
    ],
)
def test_pvc_deletion_is_suggested_only_if_the_template_can_provision(storage_class, helps):
    member, objects = _replica("far")
    template = _claim("data0", storage_class)
    local = _class("local", "kubernetes.io/no-provisioner")
    result = _suggested([node("n1", "here"), local, _stateful_set(template), *objects], member)

    assert any("data-loss" in fix.kinds for fix in result) is helps


@pytest.mark.parametrize(
    ("set_is_there", "expected"),
    [
        pytest.param(True, "Wait for PVC data0-db-1", id="of the template of the set"),
        pytest.param(False, "Create PVC data0-db-1 with StorageClass fast", id="by hand, where nobody knows the set"),
    ],
)
def test_missing_replica_pvc_suggests_waiting_or_creating_it(set_is_there, expected):
    member, _ = _replica("far")
    there = [_stateful_set(_claim("data0"))] if set_is_there else []
    result = _suggested([node("n1", "here"), _class(), _claim("free"), *there], member)

    assert result[0].text == expected
    assert not any("free" in fix.text or "emptyDir" in fix.text for fix in result)


def _fixes_for_selected_volume(**spec):
    claim = _claim()
    claim["spec"]["selector"] = {"matchLabels": {"use": "data"}}
    volume = _volume(**spec)
    volume["metadata"]["labels"] = {"use": "data"}
    static_class = _class(provisioner="kubernetes.io/no-provisioner")
    return _suggested([node("n1"), static_class, claim, volume], _mounting("data"))


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"size": "8Mi"}, '"8Gi"'),
        ({"size": "3Gi"}, '"5Gi"'),
        ({"accessModes": ["ReadWriteOncePod"]}, '["ReadWriteOnce"]'),
        ({"claimRef": {"namespace": "old", "name": "gone"}}, "claimRef"),
        ({"volumeMode": "Block"}, '"Retain"}}\' && saved='),
        ({"nodeAffinity": _in_zone("n1")}, "kubernetes.io/hostname"),
    ],
)
def test_pv_that_differs_in_one_field_is_corrected_on_a_condition(spec, expected):
    first = _fixes_for_selected_volume(**spec)[0]
    (command,) = fix_commands(first, PatchTarget(Reference("Pod", "default", "new")))
    assert first.text.startswith("If ")
    assert command.startswith("kubectl patch pv pv ")
    assert expected in command


def test_request_is_lowered_before_a_disk_is_enlarged_many_times():
    first, *others = _fixes_for_selected_volume(size="1Gi")

    assert first.text.startswith("Lower the size of PVC data to 1Gi, if")
    assert any("raise the PV's capacity" in fix.text for fix in others)


def test_decimal_capacity_is_not_taken_for_a_wrong_unit():
    assert _fixes_for_selected_volume(size="5G")[0].text == "Lower the size of PVC data to 5G"


_STATIC_CLASS = _class(provisioner="kubernetes.io/no-provisioner")


def test_bound_volumes_do_not_hide_the_size_of_a_free_one():
    objects = [node("n1"), _STATIC_CLASS, _claim(), _volume("free", size="2Gi")]
    for name, size in (("first", "4Gi"), ("second", "3Gi")):
        objects.append(_volume(name, size=size, phase="Bound", claimRef={"namespace": "default", "name": name}))
        objects.append(_claim(name, volume=name))

    assert "Lower the size of PVC data to 2Gi" in [fix.text for fix in _suggested(objects, _mounting("data"))]


def test_volume_may_name_its_class_in_the_annotation():
    volume = _volume(storage_class="", size="4Gi")
    volume["metadata"]["annotations"] = {"volume.beta.kubernetes.io/storage-class": "fast"}

    fixes = _suggested([node("n1"), _STATIC_CLASS, _claim(), volume], _mounting("data"))

    assert "Lower the size of PVC data to 4Gi" in [fix.text for fix in fixes]


@pytest.mark.parametrize("is_in_use", [True, False])
def test_terminating_pvc_is_recreated_only_if_no_running_pod_keeps_it(is_in_use):
    claim = _claim(metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    other = pod("old", "n1", volumes=volumes if is_in_use else [])
    fixes = _suggested([node("n1"), _class(), claim, other], _mounting("data"))

    assert any("claim" in fix.kinds for fix in fixes) is not is_in_use


@pytest.mark.parametrize(("existing_class", "is_recreated"), [("fast", True), ("other", False)])
def test_pvc_of_an_ephemeral_volume_is_recreated_only_with_the_class_of_its_template(existing_class, is_recreated):
    candidate = pod("new", volumes=[_ephemeral()])
    candidate["metadata"]["uid"] = "u"
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "new", "uid": "u", "controller": True}
    claim = _claim("new-scratch", volume="gone", status={"phase": "Lost"}, metadata={"ownerReferences": [owner]})

    fixes = _suggested([node("n1"), _class(existing_class), claim], candidate)

    assert (
        f"Recreate PVC new-scratch with StorageClass {existing_class}" in [fix.text for fix in fixes]
    ) is is_recreated
