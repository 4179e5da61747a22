"""Kinds that a snapshot could not read are reported if they matter. An unknown result is not a failure."""

import json

import pytest

from kschedctl import CapacityQuestion, DrainQuestion, SimulationQuestion, capacity, drain, simulate
from kschedctl.objects.apps import Deployment
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.dra import DeviceClass, DeviceTaintRule, ResourceSlice
from kschedctl.objects.kinds import KIND_BY_TYPE, KINDS
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import CsiNode, PersistentVolume, PersistentVolumeClaim
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain_pod
from kschedctl.operations.preempt.api import preempt_pod
from kschedctl.operations.scheduler import scheduler_of
from kschedctl.reports.explain.sentences import verdict
from kschedctl.reports.preempt.sentences import verdict as preempt_verdict
from kschedctl.reports.simulate.sentences import verdict as simulation_verdict
from kschedctl.sources.snapshots import missing_kinds
from kschedctl.sources.snapshots.snapshot import Header, Snapshot
from kschedctl.sources.snapshots.writer import save_snapshot
from kschedctl.whatif.changes.changes import Scale
from tests.support.builders import made, node, pod

NODES = (node("a"), node("b"))
VOLUMES = [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]
CLAIMS = [{"name": "c", "resourceClaimName": "c"}]
EVERYTHING = tuple(kind.type for kind in KINDS if kind.type not in (Node, Pod))
UNREAD = "persistentvolumeclaims could not be read (Forbidden)"


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Return a function that loads a snapshot in which some kinds were forbidden."""
    monkeypatch.chdir(tmp_path)

    def load_snapshot(missing, *objects):
        entries = tuple(missing_kinds.forbidden(KIND_BY_TYPE[type_], "no") for type_ in missing)
        save_snapshot(Snapshot(Header(missing=entries), [made(obj) for obj in objects]), "s.json")
        return Cluster.load("s.json")

    return load_snapshot


def missing_kind_caveats(report):
    """Return the caveats about kinds that could not be read."""
    return [(c.message, c.may_change_answer) for c in report.cluster.caveats if c.code == "kind-missing"]


def explained(cluster, candidate):
    return explain_pod(cluster, made(candidate))


class TestCaveats:
    @pytest.mark.parametrize(
        ("kind", "fields"),
        [
            pytest.param(PersistentVolumeClaim, {"volumes": VOLUMES}, id="claims"),
            pytest.param(CsiNode, {"volumes": VOLUMES}, id="nodes of drivers, where claims are unknown too"),
            pytest.param(ResourceSlice, {"resourceClaims": CLAIMS}, id="devices"),
            pytest.param(DeviceClass, {"more": {"example.com/gpu": "1"}}, id="extended resources"),
        ],
    )
    def test_unreadable_kind_is_reported_only_for_pods_that_need_it(self, load, kind, fields):
        cluster = load((PersistentVolumeClaim, CsiNode, ResourceSlice, DeviceClass), *NODES)
        resource = KIND_BY_TYPE[kind].resource
        messages = [
            message for message, grave in missing_kind_caveats(explained(cluster, pod("p", **fields))) if grave
        ]
        assert len(messages) == 1
        assert resource in messages[0]
        assert missing_kind_caveats(explained(cluster, pod("p", cpu="1"))) == []

    def test_several_forbidden_kinds_share_one_caveat(self, load):
        cluster = load(EVERYTHING, *NODES)
        caveats = missing_kind_caveats(explained(cluster, pod("p", volumes=VOLUMES, resourceClaims=CLAIMS)))
        assert len(caveats) == 1
        message, grave = caveats[0]
        assert grave
        assert "more could not be read (Forbidden). " in message
        assert "persistentvolumeclaims, pods that use PVCs appear unschedulable" in message
        assert message.count("pods with volumes may be wrong") == 1

    def test_forbidden_and_unavailable_kinds_get_separate_caveats(self, load):
        cluster = load((PersistentVolumeClaim,), *NODES)
        other = missing_kinds.unavailable(KIND_BY_TYPE[PersistentVolume], "503")
        header = cluster.headers[0]
        save_snapshot(Snapshot(Header(missing=(*header.missing, other)), [made(n) for n in NODES]), "s.json")
        messages = [
            message
            for message, _ in missing_kind_caveats(explained(Cluster.load("s.json"), pod("p", volumes=VOLUMES)))
        ]
        assert [("Forbidden" in m, "Unavailable" in m) for m in messages] == [(False, True), (True, False)]

    def test_unreadable_device_taint_rules_matter_only_with_feature_gate(self, load):
        candidate = made(pod("p", resourceClaims=CLAIMS))
        load((DeviceTaintRule,), *NODES)
        for on in (True, False):
            scheduler = scheduler_of(version="1.36", gates={"DRADeviceTaintRules": on})
            cluster = Cluster.load("s.json", scheduler=scheduler)
            assert bool(missing_kind_caveats(explain_pod(cluster, candidate))) is on

    def test_unreadable_workloads_matter_only_if_one_is_changed(self, load):
        deployment = {
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "metadata": {"name": "web", "namespace": "default"},
            "spec": {"replicas": 1, "selector": {"matchLabels": {"app": "web"}}, "template": {}},
        }
        cluster = load((Deployment,), *NODES, deployment, pod("p", cpu="1"))
        assert missing_kind_caveats(simulate(cluster)) == []
        changed = simulate(cluster, SimulationQuestion(changes=[Scale("replicaset/web", 0)]))
        assert [grave for _, grave in missing_kind_caveats(changed)] == [True]


class TestNotEvaluated:
    def test_pod_with_unreadable_pvc_is_reported_as_not_evaluated(self, load):
        report = explained(load(EVERYTHING, *NODES), pod("p", volumes=VOLUMES))
        assert report.outcome == "Unschedulable"
        (message,) = report.cluster.unevaluated
        assert message == (
            "persistentvolumeclaims, persistentvolumes, storageclasses.storage.k8s.io "
            "and 5 more could not be read (Forbidden). So default/p cannot be evaluated."
        )
        assert verdict(report) == "default/p cannot be evaluated: objects that it depends on could not be read"

    @pytest.mark.parametrize(
        ("missing", "fields"),
        [
            pytest.param((PersistentVolumeClaim,), {"cpu": "99"}, id="too big"),
            pytest.param(
                (DeviceClass,),
                {"cpu": "99", "more": {"example.com/gpu": "1"}},
                id="too big, whatever devices",
            ),
            pytest.param((DeviceClass,), {"volumes": VOLUMES}, id="for what can be read"),
        ],
    )
    def test_pod_unschedulable_for_known_reasons_is_evaluated(self, load, missing, fields):
        report = explained(load(missing, *NODES), pod("p", **fields))
        assert report.outcome == "Unschedulable"
        assert report.cluster.unevaluated == []

    def test_gpu_pod_is_not_evaluated_if_device_classes_are_unreadable(self, load):
        report = explained(load((DeviceClass,), *NODES), pod("p", more={"example.com/gpu": "1"}))
        assert len(report.cluster.unevaluated) == 1

    def test_schedulable_pod_is_evaluated_despite_unreadable_kinds(self, load):
        report = explained(load(EVERYTHING, *NODES), pod("p", cpu="1"))
        assert report.scheduled
        assert report.cluster.unevaluated == []

    def test_pod_with_unreadable_priority_class_is_not_evaluated(self, load):
        report = explained(load((PriorityClass,), *NODES), pod("p", priorityClassName="high"))
        assert report.outcome == "Invalid"
        assert report.cluster.unevaluated == [
            "priorityclasses.scheduling.k8s.io could not be read (Forbidden). So default/p cannot be evaluated."
        ]

    def test_preempt_does_not_evaluate_pod_with_unreadable_pvc(self, load):
        report = preempt_pod(load((PersistentVolumeClaim,), *NODES), made(pod("p", volumes=VOLUMES)))
        assert report.cluster.unevaluated == [f"{UNREAD}. So default/p cannot be evaluated."]
        assert "cannot be evaluated" in preempt_verdict(report)

    def test_simulate_counts_pods_with_unreadable_pvcs_as_not_evaluated(self, load):
        pods = [pod(f"p{i}", volumes=VOLUMES) for i in range(3)]
        report = simulate(load((PersistentVolumeClaim,), *NODES, *pods, pod("q", cpu="1")))
        assert report.not_judged == ["default/p0", "default/p1", "default/p2"]
        assert report.undecided
        assert simulation_verdict(report) == "1 of 4 pods scheduled, 3 not evaluated"
        assert report.cluster.unevaluated == [f"{UNREAD}. So default/p0, default/p1, default/p2 cannot be evaluated."]

    def test_unschedulable_pod_fails_simulation_despite_unevaluated_pods(self, load):
        pods = [pod("p", volumes=VOLUMES), pod("q", cpu="99")]
        report = simulate(load((PersistentVolumeClaim,), *NODES, *pods))
        assert not report.undecided
        assert simulation_verdict(report) == "0 of 2 pods scheduled, 1 pending, 1 not evaluated"

    def test_drain_is_undecided_if_evicted_pod_has_unreadable_pvc(self, load):
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web"}
        cluster = load((PersistentVolumeClaim,), *NODES, pod("p", "a", volumes=VOLUMES, owner=owner))
        report = drain(cluster, DrainQuestion(nodes=["a"]))
        assert len(report.not_judged) == 1
        assert report.undecided

    def test_capacity_does_not_evaluate_pod_with_unreadable_pvc(self, load, tmp_path):
        cluster = load((PersistentVolumeClaim,), *NODES)
        (tmp_path / "p.json").write_text(json.dumps(pod("p", volumes=VOLUMES)))
        report = capacity(cluster, CapacityQuestion(manifests=["p.json"]))
        assert report.sets == 0
        assert len(report.cluster.unevaluated) == 1
