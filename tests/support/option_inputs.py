"""Input files on which one command-line option decides the result.

Each cluster has the cordoned node a1, which runs the only pod of `web`, and the node b1. A replacement for that pod,
or a pod of `new.json`, fits only if b1 takes it. So every command can ask the same question.
"""

import json
from copy import deepcopy
from pathlib import Path

from tests.support import cli, conformance
from tests.support import manifests as m
from tests.support.autoscaled_nodes import karpenter
from tests.support.check_clusters import annotated, app, running
from tests.support.cluster_autoscaler import groups_file
from tests.support.live.server import CERTIFICATE, TOKENS
from tests.support.mutated_workloads import hpa, vpa
from tests.support.own_formats import VERSION, catalogue, scenario
from tests.support.recommendations import scan

CORDONED = {"spec": {"unschedulable": True}}
SPEC = m.pod_spec(1000, nodeSelector={"pool": "general"})
NEW = m.deployment("new", 1, SPEC)
HUGE = m.deployment("huge", 1, m.pod_spec(9000))
FILLER = app("filler", "b1", cpu=3500)
CONFIG = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
PLUGIN = """
from kschedctl.plugin_api import ExtensionPoint, NodePlugin, PluginSpec

class Closed(NodePlugin):
    spec = PluginSpec(name="Closed", points=frozenset({ExtensionPoint.FILTER}))

    def filter_node(self, pod, node):
        return "node(s) were closed"
"""


def _cluster(*objects, b1=None, web=SPEC):
    nodes = [m.node("a1") | CORDONED, m.node("b1", "b") | (b1 or {})]
    return [*nodes, *running(m.deployment("web", 1, web), "a1"), m.pdb("nothing", maxUnavailable=1), *objects]


def _autoscaler_of(name, autoscaler, target_field):
    autoscaler["spec"][target_field] = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    return annotated(autoscaler, name=name, namespace=m.NAMESPACE)


def _clusters():
    autoscaled = _cluster(*FILLER)
    autoscaled += karpenter(autoscaled[1:2], spare=None)
    recommendation = vpa("9")
    recommendation["status"]["recommendation"]["containerRecommendations"][0]["containerName"] = "main"
    bare = m.pod("bare", m.pod_spec(100, nodeName="a1"))
    return {
        "free": _cluster(),
        "full": _cluster(*FILLER),
        "cordoned": _cluster(b1=CORDONED),
        "autoscaled": autoscaled,
        "hpa": _cluster(*app("filler", "b1", "b1", cpu=1800), _autoscaler_of("filler", hpa(1, 2), "scaleTargetRef")),
        "vpa": _cluster(*(_autoscaler_of(name, deepcopy(recommendation), "targetRef") for name in ("web", "new"))),
        "pending": _cluster(m.pod("waiting", m.pod_spec(3500))),
        "stuck": _cluster(m.pod("waiting", m.pod_spec(9000))),
        "bare": _cluster(bare),
        "terminating": [annotated(bare, deletionTimestamp="2020-01-01T00:00:00Z", finalizers=["example.com/hold"])],
        "pdb": _cluster(m.pdb("web", minAvailable=1)),
        "empty-dir": _cluster(web=SPEC | {"volumes": [{"name": "scratch", "emptyDir": {}}]}),
        "daemon-set": _cluster(*running(m.workload("DaemonSet", "agent", m.pod_spec(10)), "a1", "b1")),
        "database": [m.node("a1"), m.node("b1", "b"), *running(m.stateful_set("db", 2, SPEC), "a1", "a1")],
        "pinned": [
            m.node("a1"),
            m.node("b1", "b"),
            *running(m.deployment("db", 1, m.pod_spec(100, nodeSelector={m.HOSTNAME: "a1"})), "a1"),
        ],
        "displaced": [
            m.node("a1", cpu=4500),
            m.node("b1", "b"),
            m.node("c1", "c", 1500),
            *app("large", "a1", cpu=3500),
            *app("small", "a1", cpu=1000),
        ],
        "old-snapshot": {
            "apiVersion": VERSION["apiVersion"],
            "kind": "ClusterSnapshot",
            "takenAt": "2020-01-02T00:00:00Z",
            "items": _cluster(),
        },
        "stateful": _cluster(
            m.node("c1"),
            *running(m.stateful_set("db", 1, m.pod_spec(3500, priorityClassName="high", priority=9)), "c1"),
            m.priority_class("high", 9),
        ),
        "annotated": [annotated(m.node("a1"), annotations={"example.com/rack": "1"})],
        "other-kind": _cluster(m.manifest("rbac.authorization.k8s.io/v1", "ClusterRole", "reader")),
    }


def _manifests():
    return {
        "new": NEW,
        "pod": m.pod("new", SPEC),
        "huge": HUGE,
        "nested/new": NEW,
        "nested/more/huge": HUGE,
        "overlay/rendered": HUGE,
        "widget": HUGE | {"apiVersion": "example.com/v1", "kind": "Widget"},
        "node": m.node("c1", "c"),
        "follower": m.pod(
            "follower", m.pod_spec(100, affinity={"podAffinity": m.one_per_node("new")["affinity"]["podAntiAffinity"]})
        ),
        "cordon-patch": m.manifest("v1", "Node", "b1") | CORDONED,
        "filler-patch": m.deployment("filler", 1, m.pod_spec(1000)),
        # The small pod prefers b1, and then leaves too little for the large one.
        "racing": [m.deployment("large", 1, m.pod_spec(3500)), m.deployment("small", 1, m.pod_spec(1000))],
        "small-node": m.node("c1", cpu=1500),
    }


def _settings(extender_url):
    sweep = scenario({"schedulable": "all"}, kind="Sweep", manifests=["new.json"], axes=[{"seeds": [0]}])
    tiny = {"name": "tiny", "pricePerHour": 1, "node": {"status": m.node("tiny", cpu=100)["status"]}}
    widget = {"group": "example.com", "kind": "Widget", "pods": [{"template": "/spec/template"}]}
    return {
        "scenario": scenario({"schedulable": "all"}, manifests=["huge.json"]),
        "own-cluster": scenario({"schedulable": "all"}, cluster="free.json", manifests=["widget.json"]),
        "no-pending": scenario({"schedulable": "all"}),
        "sweep": sweep,
        "sweep-widget": sweep | {"manifests": ["new.json", "widget.json"]},
        "sweep-racing": sweep | {"manifests": ["racing.json"]},
        "sweep-grid": sweep | {"axes": [{"seeds": [0, 1]}, {"loseNodes": "a1", "baseline": True}]},
        "tiny-types": VERSION | {"kind": "Catalogue", "shapes": [tiny]},
        "types": catalogue("b1"),
        "groups": groups_file({"name": "general", "maxSize": 5, "nodeSelector": {m.ZONE: "b"}}),
        "templates": {"apiVersion": VERSION["apiVersion"], "kind": "PodTemplates", "kinds": [widget]},
        "changes": {"apiVersion": VERSION["apiVersion"], "kind": "Changes", "changes": [{"cordon": "b1"}]},
        "krr": {"scans": [scan("filler", 0.1)]},
        "costs": {"uncordon": 1000},
        "config": CONFIG,
        "config-no-fit": CONFIG
        | {"profiles": [{"plugins": {"multiPoint": {"disabled": [{"name": "NodeResourcesFit"}]}}}]},
        "config-plugin": CONFIG | {"profiles": [{"plugins": {"filter": {"enabled": [{"name": "Closed"}]}}}]},
        "config-extender": CONFIG
        | {"extenders": [{"urlPrefix": extender_url, "filterVerb": "filter", "nodeCacheCapable": True}]},
        "policy": {"apiVersion": "v1", "kind": "Policy"},
    }


def _kubeconfig(api_url, current):
    return {
        "clusters": [{"name": "mock", "cluster": {"server": api_url, "certificate-authority": str(CERTIFICATE)}}],
        "users": [{"name": user, "user": {"token": token}} for user, token in TOKENS.items()],
        "contexts": [{"name": user, "context": {"cluster": "mock", "user": user}} for user in TOKENS],
        "current-context": current,
    }


def write_inputs(api_url, extender_url):
    """Write all files to the working directory."""
    documents = _clusters() | _manifests() | _settings(extender_url)
    documents |= {f"kubeconfig-{user}": _kubeconfig(api_url, user) for user in TOKENS}
    for name, data in documents.items():
        path = Path(f"{name}.json")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(m.as_list(data) if isinstance(data, list) else data))
    Path("closed.py").write_text(PLUGIN)
    Path("arrivals.csv").write_text("at,name,duration,cpu\n0,early,60,1\n100,late,60,1\n")
    Path("kustomize").write_text('#!/bin/sh\ncat "$2/rendered.json"\n')
    Path("kustomize").chmod(0o755)
    conformance.write(
        Path("wrong.jsonl"), conformance.case(results=[{"pod": "default/p0", "outcome": "Unschedulable"}])
    )
    Path("report.json").write_text(cli.run("check", "-c", "full.json", "--no-fixes", "-o", "json").stdout)
    cli.run("sweep", "sweep.json", "-c", "free.json", "--no-fixes", "--results", "results.jsonl")
