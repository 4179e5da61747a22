"""Which kinds missing from a plain input are reported, and whether they could change the result."""

import json
import re

import pytest

from kschedctl import CapacityQuestion, DrainQuestion, SimulationQuestion, capacity, drain, simulate
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain, explain_pod
from kschedctl.operations.gate.api import gate
from kschedctl.operations.scheduler import scheduler_of
from kschedctl.sources.snapshots.snapshot import Header, Snapshot
from kschedctl.sources.snapshots.writer import save_snapshot
from kschedctl.whatif.changes.changes import AddNode, DrainNodes
from tests.support.builders import made, node, pod
from tests.support.input_files import write_list

SMALL = {"cpu": "1"}
BIG = {"cpu": "4"}
NODES = [node(name, memory="8148236Ki") for name in "ab"]
"""Only a kubelet reports memory in Ki, so these are no handwritten cluster."""
HOSTS = "kubernetes.io/hostname"


def manifest(kind, name="x", version="v1", namespace=None, **fields):
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def budget(name="x"):
    return manifest(
        "PodDisruptionBudget", name, "policy/v1", "default", spec={"selector": {"matchLabels": {"no": "no"}}}
    )


def replica_set(name="web-1", image="a"):
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "a", "image": image}]},
    }
    spec = {"replicas": 1, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    return manifest("ReplicaSet", name, "apps/v1", "default", spec=spec)


def owned(name, on="", kind="ReplicaSet", **more):
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": "web-1"}
    return pod(name, on, labels={"app": "web"}, owner=owner, **more)


def affinity(selector, kind="podAffinity", labels=None):
    term = {
        "topologyKey": HOSTS,
        "namespaceSelector": selector,
        "labelSelector": {"matchLabels": labels or {}},
    }
    return {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


def preferred(selector):
    term = {"topologyKey": HOSTS, "namespaceSelector": selector, "labelSelector": {}}
    return {
        "podAntiAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": term}]
        }
    }


CLAIM = manifest(
    "PersistentVolumeClaim",
    "data",
    namespace="default",
    spec={"volumeName": "pv", "accessModes": ["ReadWriteOnce"], "storageClassName": ""},
    status={"phase": "Bound"},
)
CLAIM["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
VOLUMES = [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]


def volume(**source):
    reference = {"kind": "PersistentVolumeClaim", "namespace": "default", "name": "data"}
    return manifest("PersistentVolume", "pv", spec={"claimRef": reference, "accessModes": ["ReadWriteOnce"], **source})


CSI = volume(csi={"driver": "csi.example.com", "volumeHandle": "h"})
TEAM = {"matchLabels": {"team": "red"}}


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Return a function that writes objects to a plain file and loads it."""
    monkeypatch.chdir(tmp_path)

    def load_objects(*objects, **options):
        write_list(tmp_path / "cluster.json", objects)
        return Cluster.load("cluster.json", **options)

    return load_objects


def absent_kinds(summary):
    """Map the kind of each `kind-absent` caveat to whether it may change the result."""
    result = [c for c in summary.caveats if c.code == "kind-absent"]
    return {re.match(r"the cluster input has no (\w+)", c.reason)[1]: c.may_change_answer for c in result}


FULL = [pod("low", "a", **BIG), pod("low-2", "b", **BIG)]

EXPLAINED = [
    pytest.param([], pod("p"), {}, id="nothing is read"),
    pytest.param([pod("q", labels={"app": "web"})], pod("p", labels={"app": "web"}), {}, id="labels alone"),
    pytest.param(FULL, pod("p", priority=9, **SMALL), {"PodDisruptionBudget": False}, id="victims"),
    pytest.param([*FULL, budget()], pod("p", priority=9, **SMALL), {}, id="victims, and some budget"),
    pytest.param(FULL, pod("p", **SMALL), {}, id="nobody to preempt"),
    pytest.param([], pod("p", affinity=affinity(TEAM)), {"Namespace": True}, id="affinity to namespaces"),
    pytest.param([], pod("p", affinity=preferred(TEAM)), {"Namespace": True}, id="preferred"),
    pytest.param([], pod("p", affinity=affinity({})), {}, id="affinity to every namespace"),
    pytest.param([], pod("p", affinity=affinity(None)), {}, id="affinity to the own namespace"),
    pytest.param([manifest("Namespace", "default")], pod("p", affinity=affinity(TEAM)), {}, id="some namespace"),
    pytest.param(
        [pod("q", "a", affinity=affinity(TEAM, "podAntiAffinity", {"app": "web"}))],
        pod("p", labels={"app": "web"}),
        {"Namespace": True},
        id="another pod keeps pods of namespaces away",
    ),
    pytest.param(
        [pod("q", "a", affinity=affinity(TEAM, "podAntiAffinity", {"app": "web"}))],
        pod("p", labels={"app": "other"}),
        {},
        id="another pod keeps others away",
    ),
    pytest.param([CLAIM, CSI], pod("p", volumes=VOLUMES), {"CSINode": True}, id="an attached volume"),
    pytest.param(
        [CLAIM, CSI, manifest("CSINode", "a", "storage.k8s.io/v1", spec={"drivers": []})],
        pod("p", volumes=VOLUMES),
        {},
        id="an attached volume, and some CSINode",
    ),
    pytest.param([CLAIM, volume(hostPath={"path": "/"})], pod("p", volumes=VOLUMES), {}, id="nothing is attached"),
    pytest.param([], pod("p", volumes=VOLUMES), {}, id="a claim that is refused by name"),
    pytest.param(
        [],
        pod("p", resourceClaims=[{"name": "gpu", "resourceClaimName": "gpu"}]),
        {"ResourceSlice": True},
        id="devices",
    ),
    pytest.param([], owned("p"), {"ReplicaSet": False}, id="spread along with a replica set"),
    pytest.param([], owned("p", kind="StatefulSet"), {"StatefulSet": False}, id="a stateful set"),
    pytest.param([], owned("p", kind="DaemonSet"), {}, id="spread by no daemon set"),
    pytest.param([replica_set("other")], owned("p"), {}, id="some replica set"),
    pytest.param(
        [],
        owned(
            "p",
            topologySpreadConstraints=[
                {
                    "maxSkew": 1,
                    "topologyKey": HOSTS,
                    "whenUnsatisfiable": "ScheduleAnyway",
                    "labelSelector": {},
                }
            ],
        ),
        {},
        id="constraints of its own",
    ),
]


class TestExplain:
    @pytest.mark.parametrize(("objects", "candidate", "expected"), EXPLAINED)
    def test_absent_kind_is_a_caveat_only_if_the_pod_depends_on_it(self, load, objects, candidate, expected):
        answer = explain_pod(load(*NODES, *objects), made(candidate))
        assert absent_kinds(answer.cluster) == expected

    @pytest.mark.parametrize(("objects", "candidate", "expected"), EXPLAINED)
    def test_cluster_built_in_python_has_no_absent_kind_caveats(self, objects, candidate, expected):
        cluster = Cluster([made(item) for item in [*NODES, *objects]], scheduler_of())
        assert absent_kinds(explain_pod(cluster, made(candidate)).cluster) == {}

    def test_caveat_includes_kubectl_command_and_assumption(self, load):
        (caveat,) = explain_pod(load(*NODES, *FULL), made(pod("p", priority=9, **SMALL))).cluster.caveats
        assert caveat.reason.endswith("assumes that no PDB protects any pod")
        assert caveat.commands[0].startswith("kubectl get poddisruptionbudgets,")

    @pytest.mark.parametrize(
        ("constraints", "expected"),
        [
            pytest.param([], {}, id="none"),
            pytest.param(["ScheduleAnyway"], {"ReplicaSet": False}, id="soft"),
            pytest.param(["ScheduleAnyway", "DoNotSchedule"], {"ReplicaSet": True}, id="hard"),
        ],
    )
    def test_default_spread_constraints_make_absent_replica_sets_matter(self, load, tmp_path, constraints, expected):
        defaults = [{"maxSkew": 1, "topologyKey": HOSTS, "whenUnsatisfiable": action} for action in constraints]
        args = {"defaultingType": "List", "defaultConstraints": defaults}
        config = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "profiles": [{"pluginConfig": [{"name": "PodTopologySpread", "args": args}]}],
        }
        (tmp_path / "scheduler.json").write_text(json.dumps(config))
        cluster = load(*NODES, scheduler=scheduler_of("scheduler.json"))
        assert absent_kinds(explain_pod(cluster, made(owned("p"))).cluster) == expected

    def test_pdb_in_manifests_does_not_clear_absent_pdb_caveat(self, load, tmp_path):
        cluster = load(*NODES, *FULL)
        items = [pod("p", priority=9, **SMALL), budget()]
        write_list(tmp_path / "manifests.json", items)
        (answer,) = explain(cluster, "manifests.json")
        assert absent_kinds(answer.cluster) == {"PodDisruptionBudget": False}

    @pytest.mark.parametrize(
        ("taken_at", "expected"), [("2026-03-01T10:00:00Z", {}), ("", {"PodDisruptionBudget": False})]
    )
    def test_only_a_live_snapshot_shows_that_a_kind_has_no_objects(self, tmp_path, taken_at, expected):
        path = str(tmp_path / "snapshot.json")
        save_snapshot(Snapshot(Header(taken_at=taken_at), [made(obj) for obj in [*NODES, *FULL]]), path)
        answer = explain_pod(Cluster.load(path), made(pod("p", priority=9, **SMALL)))
        assert answer.preemption is not None
        assert absent_kinds(answer.cluster) == expected

    def test_deployment_manifest_gets_no_absent_replica_set_caveat(self, load, tmp_path):
        deployment = replica_set("web") | {"kind": "Deployment"}
        (tmp_path / "web.json").write_text(json.dumps(deployment))
        assert absent_kinds(explain(load(*NODES), str(tmp_path / "web.json"))[0].cluster) == {}
        assert (
            absent_kinds(simulate(load(*NODES), SimulationQuestion(manifests=[str(tmp_path / "web.json")])).cluster)
            == {}
        )


class TestManyPods:
    def test_absent_kind_is_reported_once_for_many_pods(self, load):
        waiting = [owned(f"p{i}", cpu=f"{i}m") for i in range(1, 4)]
        assert absent_kinds(simulate(load(*NODES, *waiting)).cluster) == {"ReplicaSet": False}

    def test_absent_pdbs_are_a_caveat_only_if_simulation_preempts(self, load):
        cluster = load(*NODES, *FULL, pod("high", priority=9, **SMALL))
        assert absent_kinds(simulate(cluster).cluster) == {"PodDisruptionBudget": False}
        assert absent_kinds(simulate(cluster, SimulationQuestion(preemption=False)).cluster) == {}

    def test_displaced_pods_also_trigger_absent_kind_caveats(self, load):
        cluster = load(*NODES, owned("p", "a"))
        assert absent_kinds(simulate(cluster, SimulationQuestion(changes=[DrainNodes("a")])).cluster) == {
            "ReplicaSet": False
        }

    @pytest.mark.parametrize(
        ("objects", "expected"),
        [
            pytest.param([replica_set(), owned("p", "a")], {"PodDisruptionBudget": True}, id="pods go"),
            pytest.param([replica_set(), owned("p", "a"), budget()], {}, id="some budget"),
            pytest.param([replica_set(), owned("p", "b")], {}, id="the node is empty"),
        ],
    )
    def test_absent_pdbs_are_a_caveat_if_drain_evicts_pods(self, load, objects, expected):
        assert absent_kinds(drain(load(*NODES, *objects), DrainQuestion(nodes=["a"])).cluster) == expected

    @pytest.mark.parametrize(
        ("change", "expected"),
        [
            pytest.param(AddNode(template=made(node("c"))), {"DaemonSet": True}, id="given"),
            pytest.param(AddNode(like="a"), {}, id="a copy, whose daemons are copied"),
        ],
    )
    def test_absent_daemonsets_are_a_caveat_for_nodes_from_templates(self, load, tmp_path, change, expected):
        cluster = load(*NODES, pod("p", **SMALL))
        assert absent_kinds(simulate(cluster, SimulationQuestion(changes=[change])).cluster) == expected
        shapes = [("shape", change)]
        (tmp_path / "pod.json").write_text(json.dumps(pod("q", **SMALL)))
        assert (
            absent_kinds(capacity(cluster, CapacityQuestion(manifests=["pod.json"], target=20, shapes=shapes)).cluster)
            == expected
        )

    def test_gate_reports_absent_kinds_for_each_scenario(self, load, tmp_path):
        cluster = load(*NODES, *FULL, pod("high", priority=9, **SMALL))
        scenario = {
            "apiVersion": "kschedctl.dev/v1alpha1",
            "kind": "Scenario",
            "expectations": {"maxPending": 9},
        }
        for name in ("one", "two"):
            (tmp_path / f"{name}.json").write_text(json.dumps(scenario | {"metadata": {"name": name}}))
        answer = gate(["one.json", "two.json"], lambda _: cluster)
        simulations = [result.simulation for result in answer.scenarios]
        assert [absent_kinds(s.cluster) for s in simulations if s] == [{"PodDisruptionBudget": False}] * 2

    def test_capacity_reports_absent_kinds_that_its_pods_depend_on(self, load, tmp_path):
        (tmp_path / "pod.json").write_text(json.dumps(pod("q", affinity=affinity(TEAM))))
        assert absent_kinds(capacity(load(*NODES), CapacityQuestion(manifests=["pod.json"], limit=3)).cluster) == {
            "Namespace": True
        }
