"""Caching queueing hints for similar events gives the same runs as evaluating every pod class for each event."""

import random
from itertools import count

import pytest

from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Resource
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.queue.queueing_hints import PluginQueueingHints
from tests.support.builders import ZONE, enter, node, pod, session
from tests.support.builders import made as made_object
from tests.support.timed_runs import ScriptedRun

APPS = ("a", "b", "c")
HARD_DEFAULTS = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
    "profiles": [
        {
            "pluginConfig": [
                {
                    "name": "PodTopologySpread",
                    "args": {
                        "defaultingType": "List",
                        "defaultConstraints": [
                            {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
                        ],
                    },
                }
            ]
        }
    ],
}


def _selector(app):
    return {"matchLabels": {"app": app}}


def _service(app):
    spec = {"selector": {"app": app}, "ports": [{"port": 80}]}
    metadata = {"name": app, "namespace": "default"}
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


def _affinity(kind, app):
    terms = [{"topologyKey": ZONE, "labelSelector": _selector(app)}]
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": terms}}}


def _spread(app):
    constraint = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
    return {"topologySpreadConstraints": [constraint | {"labelSelector": _selector(app)}]}


def _ports(number):
    port = {"containerPort": number, "hostPort": number}
    return {"containers": [{"name": "c", "image": "i", "ports": [port]}]}


def _random_pod(draw, name):
    spec = draw.choice(
        [
            {"cpu": draw.choice(["1", "3"])},
            _spread(draw.choice(APPS)),
            _affinity("podAffinity", draw.choice(APPS)),
            _affinity("podAntiAffinity", draw.choice(APPS)),
            _ports(draw.choice([80, 81])),
        ]
    )
    namespace = draw.choice(["default", "default", "other"])
    return pod(name, labels={"app": draw.choice(APPS)}, namespace=namespace, **spec)


def random_story(seed):
    """Generate pod churn on four nodes in three zones, with label changes and new Services that enable spreading."""
    draw = random.Random(seed)
    names = count()
    nodes = [node(f"n{i}", cpu="4", labels={ZONE: f"z{i % 3}"}) for i in range(4)]
    script = ScriptedRun(*nodes, config=HARD_DEFAULTS if seed % 2 else None)
    for app in draw.sample(APPS, 2):
        script.create(draw.uniform(0, 60), _service(app))
    for _ in range(40):
        name = f"p{next(names)}"
        born = draw.uniform(0, 60)
        data = _random_pod(draw, name)
        script.create(born, data)
        if data["metadata"]["namespace"] == "default":
            if draw.random() < 0.5:
                script.delete(born + draw.uniform(1, 60), "Pod", name, grace=0)
            elif draw.random() < 0.5:
                relabelled = {"metadata.labels": {"app": draw.choice(APPS)}}
                script.change(born + draw.uniform(1, 60), "Pod", name, relabelled)
    return script


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(12))
def test_cached_hints_give_the_same_run_with_fewer_evaluations(seed, monkeypatch):
    asked = count()
    helps = PluginQueueingHints.is_pod_worth_requeuing
    monkeypatch.setattr(PluginQueueingHints, "is_pod_worth_requeuing", lambda *a: (next(asked), helps(*a))[1])
    kept = random_story(seed).play().event_lines
    times = next(asked)
    monkeypatch.setattr(PluginQueueingHints, "hint_cache_for", lambda self, event: None)
    assert random_story(seed).play().event_lines == kept
    assert times < next(asked) - times


class Bench:
    """The queueing hints of a cluster with a node and a Service."""

    def __init__(self, *plugins):
        self.session = session(node("n"), plugins=plugins)
        frameworks = self.session.scheduler.frameworks
        cluster = self.session.cluster
        self.wakes = PluginQueueingHints(frameworks, cluster, node_add_implies_taint_event=False)

    def answers(self, old=None, new=None, action=Action.ADD, resource=Resource.ASSIGNED_POD):
        old, new = (None if data is None else enter(self.session, data) for data in (old, new))
        return self.wakes.hint_cache_for(ClusterEvent(resource, action, old, new))


def on(name, **parts):
    return pod(name, on="n", **parts)


def test_add_events_of_equivalent_pods_share_cached_hints():
    made = Bench()
    assert made.answers(new=on("a")) is made.answers(new=on("b"))


@pytest.mark.parametrize(
    "event",
    [
        pytest.param({"new": on("b", labels={"app": "x"})}, id="other labels"),
        pytest.param({"new": on("b", namespace="other")}, id="another namespace"),
        pytest.param({"new": pod("b")}, id="nominated alone"),
        pytest.param({"old": on("b"), "action": Action.DELETE}, id="it goes"),
        pytest.param({"old": on("b"), "new": on("b")}, id="it changes"),
    ],
)
def test_different_pod_events_do_not_share_cached_hints(event):
    made = Bench()
    assert made.answers(new=on("a")) is not made.answers(**event)


def test_adding_a_service_invalidates_cached_hints():
    made = Bench()
    before = made.answers(new=on("a"))
    made.session.set_objects(made.session.cluster.objects.with_object(made_object(_service("a"))))
    assert made.answers(new=on("b")) is not before


def test_hints_for_node_events_are_not_cached():
    made = Bench()
    assert made.wakes.hint_cache_for(ClusterEvent(Resource.NODE, Action.ADD, new=node("m"))) is None


def test_out_of_tree_plugin_disables_hint_caching():
    class Own(Plugin[None, None]):
        spec = PluginSpec(name="Own", points=frozenset({ExtensionPoint.FILTER}))

    assert Bench(Own).answers(new=on("a")) is None
