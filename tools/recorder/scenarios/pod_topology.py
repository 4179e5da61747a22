"""Scenarios for topology spread constraints and inter-pod affinity."""

from __future__ import annotations

from tools.recorder.scenarios import api, constraints, draw, draw_small
from tools.recorder.scenarios.api import (
    HOSTNAME,
    ZONE,
    Json,
    present,
)
from tools.recorder.scenarios.rng import Rng


def topology_spread(rng: Rng) -> Json:
    """Cover explicit spread constraints, and the default ones of pods that a Service or controller selects."""
    nodes = draw.nodes(rng, 4, 10, tainted=0.2)
    bound = draw.bound_pods(rng, nodes, 3, 20, no_requests=0.7)
    for pod in bound:
        if rng.chance(0.06):
            api.terminate(pod)
    objects = []
    pods = []
    for index in rng.indexes(1, 3):
        pod = draw.pod(rng, f"p{index}", no_requests=0.6)
        app = pod["metadata"]["labels"]["app"]
        roll = rng.random()
        if roll < 0.75:
            pod["spec"]["topologySpreadConstraints"] = constraints.spread(rng, app)
        elif roll < 0.9:
            kind = rng.pick("Service", "ReplicaSet", "StatefulSet")
            objects.append(
                api.service(f"s{index}", {"app": app}) if kind == "Service" else _adopt(pod, kind, f"w{index}")
            )
        if rng.chance(0.3):
            pod["spec"]["nodeSelector"] = {"disk": rng.pick("ssd", "hdd")}
        else:
            constraints.add_node_affinity(rng, pod, 0.2)
        constraints.add_tolerations(rng, pod, 0.3)
        pods.append(pod)
    return api.scenario(nodes + objects + bound, pods)


def _adopt(pod: Json, kind: str, name: str) -> Json:
    """Build a controller and make it the pod's owner."""
    app = pod["metadata"]["labels"]["app"]
    template = {"metadata": {"labels": {"app": app}}, "spec": {"containers": [{"name": "c", "image": "x"}]}}
    spec = present(selector=api.match_app(app), template=template, serviceName="x" if kind == "StatefulSet" else None)
    pod["metadata"]["ownerReferences"] = api.owned_by("apps/v1", kind, name, f"uid-{name}")
    return api.manifest("apps/v1", kind, name, {"namespace": "default", "uid": f"uid-{name}"}, spec=spec)


def empty_spread_selectors(rng: Rng) -> Json:
    """Cover spread constraints with an empty or missing selector."""
    nodes = draw_small.two_zone_nodes(rng, 2, 5)
    bound = [
        api.pod(
            f"e{index}",
            rng.pick("100m", "1"),
            node_name=draw.name_from(rng, nodes),
            app=rng.pick("web", "db"),
            namespace=rng.pick("default", "default", "default", "other"),
            started=api.start_time(index),
        )
        for index in rng.indexes(1, 10)
    ]
    pods = []
    for index in range(4):
        spread = [_broad_constraint(rng, key) for key in rng.subset([HOSTNAME, ZONE], 1)]
        pods.append(
            api.pod(
                f"p{index}",
                rng.pick("100m", "2"),
                priority=rng.pick(0, 10),
                app="web",
                topologySpreadConstraints=spread,
            )
        )
    return api.scenario(nodes + bound, pods, simulate=rng.chance(0.5))


def _broad_constraint(rng: Rng, topology_key: str) -> Json:
    constraint = api.spread(rng.pick(1, 1, 2), topology_key, rng.pick("DoNotSchedule", "ScheduleAnyway"))
    if rng.chance(0.85):
        constraint["labelSelector"] = rng.pick({}, {}, {"matchLabels": {}}, api.match_app("web"))
        if rng.chance(0.2) and not constraint["labelSelector"]:
            constraint["matchLabelKeys"] = [rng.pick("app", "absent")]
    if constraint["whenUnsatisfiable"] == "DoNotSchedule" and rng.chance(0.2):
        constraint["minDomains"] = 4
    return constraint


def pod_affinity(rng: Rng) -> Json:
    """Cover the affinity and anti-affinity of pending and bound pods across namespaces."""
    nodes = draw.nodes(rng, 4, 9, tainted=0.1)
    bound = draw.bound_pods(rng, nodes, 2, 14, no_requests=0.7)
    for pod in bound:
        constraints.add_pod_affinity(rng, pod, 0.4)
    pods = []
    for index in rng.indexes(1, 3):
        pod = draw.pod(rng, f"p{index}", namespace=None, no_requests=0.6)
        constraints.add_pod_affinity(rng, pod, 0.85)
        pods.append(pod)
    return api.scenario(draw.namespaces(rng) + nodes + bound, pods)
