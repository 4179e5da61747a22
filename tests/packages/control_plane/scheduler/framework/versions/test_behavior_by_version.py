"""Behavior that differs between versions, each with a minimal case."""

import pytest

from kschedctl.control_plane.scheduler.framework.versions.v1_34 import VERSION as V1_34
from kschedctl.control_plane.scheduler.framework.versions.v1_35 import VERSION as V1_35
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.framework.versions.v1_37 import VERSION as V1_37
from tests.support.builders import column, decide, feasible, format_status, node, pod, profile, session

DRIVER = "csi.example.com"


def image_volume(name):
    return {"name": name, "image": {"reference": "app:1"}}


@pytest.mark.parametrize(
    ("version", "volumes", "score"),
    [
        pytest.param(V1_35, 1, 0, id="1.35 does not see image volumes"),
        pytest.param(V1_36, 1, 50, id="1.36 adds their sizes"),
        pytest.param(V1_37, 1, 24, id="1.37 counts each like a container"),
    ],
)
def test_image_locality_scores_image_volumes_differently_by_version(version, volumes, score):
    images = [{"names": ["app:1"], "sizeBytes": 512 * 1024 * 1024}]
    loaded = session(node("n1", images=images), node("n2", images=images), version=version)
    candidate = pod("p")
    candidate["spec"]["volumes"] = [image_volume(f"v{i}") for i in range(volumes)]
    result = column(decide(loaded, candidate), "ImageLocality")
    assert result == {"n1": score, "n2": score}


@pytest.mark.parametrize(
    ("version", "last"),
    [
        pytest.param(V1_36, "Insufficient cpu.", id="1.36 ends after the filters"),
        pytest.param(
            V1_37,
            "Insufficient cpu. preemption: found a potential placement for pod on node n1, preempting 2 victims",
            id="1.37 names node and victims",
        ),
    ],
)
def test_preemption_event_names_node_and_victim_count_since_1_37(version, last):
    there = [pod(f"v{i}", "n1", cpu="2", priority=0) for i in range(2)]
    decision = decide(session(node("n1"), there, version=version), pod("p", cpu="4", priority=9))
    assert decision.event == f"0/1 nodes are available: 1 {last}"


@pytest.mark.parametrize(
    ("version", "middle"),
    [(V1_36, "no new claims to deallocate, preemption:"), (V1_37, "preemption:")],
    ids=str,
)
def test_event_omits_no_claims_to_deallocate_since_1_37(version, middle):
    decision = decide(session(node("n1"), version=version), pod("p", cpu="9"))
    assert f"1 Insufficient cpu. {middle} 0/1 nodes" in decision.event


@pytest.mark.parametrize(
    ("version", "refused"),
    [
        (V1_36, "UnschedulableAndUnresolvable NodeName: node(s) didn't match the requested node name"),
        (V1_37, "UnschedulableAndUnresolvable : node(s) didn't satisfy plugin(s) [NodeName]"),
    ],
    ids=str,
)
def test_node_name_mismatch_is_rejected_in_pre_filter_since_1_37(version, refused):
    candidate = pod("p")
    candidate["spec"]["nodeName"] = "n1"
    decision = decide(session(node("n1"), node("n2"), version=version), candidate)
    assert feasible(decision) == ["n1"]
    assert format_status(decision.row_status(decision.cluster.nodes.row_of["n2"])) == refused


@pytest.mark.parametrize(("version", "violations"), [(V1_36, 2), (V1_37, 1)], ids=str)
def test_pdb_violation_count_with_overlapping_pdbs_changes_in_1_37(version, violations):
    """PDB a selects all pods and allows no disruption. PDB b selects v1 and v2 and allows one."""

    def budget(name, allowed, **labels):
        return {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": name},
            "spec": {"selector": {"matchLabels": labels}},
            "status": {"disruptionsAllowed": allowed},
        }

    there = [
        pod("v1", "n1", cpu="2", priority=1, labels={"a": "x", "b": "x"}),
        pod("v2", "n1", cpu="2", priority=0, labels={"b": "x"}),
    ]
    budgets = [budget("a", 0, a="x"), budget("b", 1, b="x")]
    decision = decide(session(node("n1"), there, budgets, version=version), pod("p", cpu="4", priority=9))
    assert decision.preemption is not None
    [candidate] = decision.preemption.candidates.values()
    assert candidate.num_pdb_violations == violations


@pytest.mark.parametrize(
    ("version", "fits"),
    [
        (V1_35.at_patch(9), True),
        (V1_35.at_patch(10), False),
        (V1_36.at_patch(5), True),
        (V1_36.at_patch(6), False),
        (V1_36, False),
        (V1_37, False),
    ],
    ids=str,
)
def test_not_in_namespace_selector_bug_is_fixed_in_1_35_10_and_1_36_6(version, fits):
    """The only pod that matches the affinity is in a namespace that the selector excludes."""
    namespace = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": "far", "labels": {"env": "prod"}},
    }
    selector = {"matchExpressions": [{"key": "env", "operator": "NotIn", "values": ["prod"]}]}
    term = {
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": {"matchLabels": {"app": "db"}},
        "namespaceSelector": selector,
    }
    candidate = pod("p")
    candidate["spec"]["affinity"] = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    there = pod("db", "n1", namespace="far", labels={"app": "db"})
    decision = decide(session(node("n1"), namespace, there, version=version), candidate)
    assert bool(feasible(decision)) is fits


def resized(one, two):
    """Build a two-container pod. Each argument is a container's (spec request, status request)."""
    data = pod("old", "n1")
    data["spec"]["containers"] = [
        {"name": name, "image": "app", "resources": {"requests": {"cpu": wanted}}}
        for name, (wanted, _) in (("a", one), ("b", two))
    ]
    data["status"] = {
        "containerStatuses": [
            {"name": name, "resources": {"requests": {"cpu": has}}, "allocatedResources": {"cpu": has}}
            for name, (_, has) in (("a", one), ("b", two))
        ]
    }
    return data


@pytest.mark.parametrize(("version", "fits"), [(V1_36, False), (V1_37, True)], ids=str)
def test_opposite_container_resizes_cancel_out_since_1_37(version, fits):
    """Summing each container's larger value gives 3 + 3. Taking the larger of the two sums gives 4."""
    loaded = session(node("n1", cpu="6"), resized(("1", "3"), ("3", "1")), version=version)
    assert bool(feasible(decide(loaded, pod("p", cpu="2")))) is fits


@pytest.mark.parametrize(
    ("version", "insists", "fits"),
    [
        pytest.param(V1_35, False, False, id="1.35: any driver that exists"),
        pytest.param(V1_37, False, True, id="1.37: only one that insists"),
        pytest.param(V1_37, True, False, id="1.37: and does"),
    ],
)
def test_missing_csi_driver_blocks_scheduling_only_by_opt_in_in_1_37(version, insists, fits):
    gates = {} if version is V1_37 else {"VolumeLimitScaling": True}
    driver = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSIDriver",
        "metadata": {"name": DRIVER},
        "spec": {"preventPodSchedulingIfMissing": insists},
    }
    volume = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": "pv"},
        "spec": {
            "capacity": {"storage": "1Gi"},
            "accessModes": ["ReadWriteMany"],
            "claimRef": {"namespace": "default", "name": "c"},
            "csi": {"driver": DRIVER, "volumeHandle": "h"},
        },
        "status": {"phase": "Bound"},
    }
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "c", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
        "spec": {
            "volumeName": "pv",
            "accessModes": ["ReadWriteMany"],
            "resources": {"requests": {"storage": "1Gi"}},
        },
        "status": {"phase": "Bound"},
    }
    candidate = pod("p")
    candidate["spec"]["volumes"] = [{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]
    loaded = session(node("n1"), driver, volume, claim, version=version, gates=gates)
    assert bool(feasible(decide(loaded, candidate))) is fits


@pytest.mark.parametrize(("version", "column_is_there"), [(V1_36, False), (V1_37, True)], ids=str)
def test_volume_binding_is_scored_by_default_since_1_37(version, column_is_there):
    decision = decide(session(node("n1"), node("n2"), version=version), pod("p"))
    assert (column(decision, "VolumeBinding") is not None) is column_is_there


def test_volume_binding_without_its_pre_filter_fails_the_cycle_since_1_37():
    off = {"disabled": [{"name": "VolumeBinding"}]}
    config = profile(plugins={"preFilter": off, "filter": off})
    decision = decide(session(node("n1"), node("n2"), config=config, version=V1_37), pod("p"))
    assert decision.message == 'running PreScore plugin "VolumeBinding": not found'


def test_score_ties_are_random_only_in_1_34():
    assert [v.minor for v in (V1_34, V1_35, V1_36, V1_37) if v.facts.ties_are_random] == ["1.34"]
