"""Each workload is complete, or blocked at a stage by a named object."""

import msgspec
import pytest

from kschedctl import Cluster, SimulationQuestion, simulate
from tests.support.own_formats import scenario
from tests.support.releases import helm_hook
from tests.support.whatif import node, pod, replica, workload


def obj(kind, name, api_version="v1", **spec):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def web(kind="Deployment", cpu="1", **spec):
    return workload(kind, "web", 2, cpu=cpu, pod=spec)


def blocked_by(report, name="web"):
    (reason,) = (entry["blockedBy"] for entry in report["workloads"] if entry["name"] == name)
    return reason and tuple(reason[key] for key in ("stage", "code", "kind", "name"))


QUOTA = obj("ResourceQuota", "compute", hard={"pods": "1"})
LIMITS = [
    obj("LimitRange", "a-loose", limits=[{"type": "Container", "min": {"cpu": "1m"}}]),
    obj("LimitRange", "b-strict", limits=[{"type": "Container", "min": {"cpu": "2"}}]),
]


@pytest.mark.parametrize(
    ("manifests", "expected"),
    [
        ([web()], None),
        ([web(), helm_hook("pre-install", "9")], ("apply", "helm-hook", "Job", "migrate")),
        ([web(nodeSelector={"a b": "c"})], ("apply", "invalid", "Deployment", "web")),
        ([web(), QUOTA], ("create", "quota-exceeded", "ResourceQuota", "compute")),
        ([web(), *LIMITS], ("create", "invalid", "LimitRange", "b-strict")),
        ([web(priorityClassName="gone")], ("create", "invalid", "PriorityClass", "gone")),
        (
            [web("StatefulSet", schedulingGates=[{"name": "kueue.x-k8s.io/topology"}])],
            ("hold", "scheduling-gate", "Pod", "web-0"),
        ),
        ([web("StatefulSet", cpu="9")], ("schedule", "unschedulable", None, None)),
        ([web(cpu="9", nodeName="a")], ("start", "kubelet-rejected", "Node", "a")),
    ],
)
def test_simulate_reports_the_stage_and_the_object(ask, manifests, expected):
    ask("simulate -c c.json", c=[node("a", cpu="4")], m=manifests)
    report = simulate(Cluster.load("c.json"), SimulationQuestion(manifests=["m.json"]))
    assert blocked_by(msgspec.to_builtins(report)) == expected


@pytest.mark.parametrize(
    ("more", "expected"),
    [
        ([node("b")], None),
        ([], ("schedule", "unschedulable", None, None)),
        (
            [node("b"), obj("PodDisruptionBudget", "all", "policy/v1", minAvailable=1, selector={})],
            ("evict", "disruption-budget", "PodDisruptionBudget", "all"),
        ),
    ],
)
def test_drain_reports_the_stage_and_the_object(ask, more, expected):
    report = ask("drain a -c c.json", c=[node("a"), replica("x", "a"), *more])[1]
    assert blocked_by(report, "web-abc") == expected


def test_drain_names_a_pod_without_a_controller(ask):
    report = ask("drain a -c c.json", c=[node("a"), node("b"), pod("bare", "a")])[1]
    assert blocked_by(report, "bare") == ("evict", "no-controller", "Pod", "bare")


def test_failure_finding_has_only_pods_with_the_same_reason(ask):
    cluster = [
        node("a", cpu="8", labels={"disk": "ssd"}),
        node("b", cpu="1"),
        replica("big", "a", owner="big", cpu="2"),
        replica("picky", "a", owner="picky", nodeSelector={"disk": "ssd"}),
    ]
    report = ask("gate gate.json -c c.json", c=cluster, gate=scenario({"survives": {"nodes": 1}}))[1]
    findings = report["scenarios"][0]["expectations"][0]["findings"]
    assert [finding["workload"] for finding in findings] == ["ReplicaSet/big", "ReplicaSet/picky"]
