"""Scenarios for preemption over time, while victims terminate and the cluster changes."""

from __future__ import annotations

from tools.recorder.scenarios import api, draw, draw_small
from tools.recorder.scenarios.api import (
    HOSTNAME,
    ZONE,
    Json,
    name_of,
)
from tools.recorder.scenarios.draw import APPS, ZONES
from tools.recorder.scenarios.rng import Rng
from tools.recorder.scenarios.timeline import Timeline


def in_flight(rng: Rng) -> Json:
    """Cover competing preemptors, termination grace periods, and replacement pods."""
    cpus = [rng.pick("2", "4", "4", "4", "8") for _ in rng.indexes(1, 7)]
    zoned = rng.chance(0.4)
    nodes = [
        api.node(
            f"n{index}",
            cpu,
            labels={ZONE: ZONES[index % 3]} if zoned else None,
            **rng.optional(0.12, taints=[api.taint("dedicated", "a")]),
        )
        for index, cpu in enumerate(cpus)
    ]
    owned = rng.chance(0.5)
    victims: list[Json] = []
    for node in nodes:
        for cpu in draw_small.fitting_cpu_requests(rng, node, rng.randint(1, 6), [500, 1000, 1000, 1500, 2000, 700]):
            victims.append(_victim(rng, len(victims), name_of(node), cpu, owned))
    pdbs = [
        api.max_unavailable_pdb(f"b-{app}", api.match_app(app), rng.pick(0, 0, 1, 2)) for app in rng.subset(APPS, 0, 3)
    ]
    timeline = Timeline()
    preemptor_count = rng.randint(2, 9)
    burst = rng.chance(0.5)
    for index in range(preemptor_count):
        timeline.create(_preemptor(rng, f"p{index:02d}", zoned))
        if not burst and rng.chance(0.6):
            timeline.now += rng.pick(0.2, 1, 1, 3, 7, 20, 35)
    _add_disturbances(rng, timeline, nodes, victims, zoned)
    return timeline.scenario(
        nodes + victims + pdbs,
        world=api.nonempty(replace=owned, exitAfter=rng.pick(0.5, 2, 3) if rng.chance(0.2) else None),
        until=rng.pick(20, 45, 90, 120) if rng.chance(0.25) else None,
        gates=rng.optional(0.15, SchedulerAsyncPreemption=False),
    )


def _victim(rng: Rng, index: int, node_name: str, cpu: str, owned: bool) -> Json:
    app = rng.choice(APPS)
    grace = rng.pick(None, None, 0, 5, 10, 30, 60)
    pod = api.pod(
        f"v{index:02d}", cpu, node_name=node_name, app=app, grace=grace, started=api.start_time(index * 7 % 90)
    )
    if owned and rng.chance(0.8):
        kind = rng.pick("ReplicaSet", "ReplicaSet", "StatefulSet", "Job")
        pod["metadata"]["ownerReferences"] = api.owned_by("batch/v1" if kind == "Job" else "apps/v1", kind, app, app)
    pod["spec"]["priority"] = rng.pick(0, 0, 1, 5, 10, -10)
    return pod


def _preemptor(rng: Rng, name: str, zoned: bool) -> Json:
    spec = rng.optional(0.12, preemptionPolicy="Never") | rng.optional(0.12, tolerations=api.tolerate("dedicated"))
    if zoned and rng.chance(0.15):
        spec["nodeSelector"] = {ZONE: rng.choice(ZONES)}
    if rng.chance(0.12):
        spec["affinity"] = api.required_pod_affinity("podAntiAffinity", HOSTNAME, rng.pick(*APPS, "hi"))
    elif rng.chance(0.08):
        spec["topologySpreadConstraints"] = [api.spread(1, HOSTNAME, app="hi")]
    cpu = rng.pick("500m", "1", "1500m", "2", "2500m", "3", "4")
    priority = rng.pick(20, 50, 100, 100, 1000, 3)
    return api.pod(name, cpu, priority=priority, app="hi", grace=rng.pick(None, 0, 10), **spec)


def _add_disturbances(rng: Rng, timeline: Timeline, nodes: list[Json], victims: list[Json], zoned: bool) -> None:
    roll = rng.random()
    if roll < 0.15:
        at = timeline.now + rng.pick(1, 4, 12)
        timeline.delete("Pod", draw.name_from(rng, timeline.created("Pod")), at)
    elif roll < 0.3:
        at = rng.pick(1, 4, 12)
        timeline.delete("Pod", draw.name_from(rng, victims), at, grace=0 if rng.chance(0.5) else None)
    elif roll < 0.45:
        at = timeline.now + rng.pick(1, 4, 12)
        timeline.create(api.node("nx", rng.pick("2", "4", "8"), labels={ZONE: "z1"} if zoned else None), at)
    elif roll < 0.53:
        at = timeline.now + rng.pick(2, 5)
        timeline.delete("Node", draw.name_from(rng, nodes), at)
    if rng.chance(0.2):
        at = timeline.now + rng.pick(1, 3, 15)
        timeline.create(api.pod("late", "1", priority=rng.pick(0, 2000), app="web"), at)


def deferred_resizes(rng: Rng) -> Json:
    """Cover running pods that preempt others because the kubelet deferred their resize."""
    nodes = draw_small.two_zone_nodes(rng, 1, 3, cpus=["4"])
    timeline = Timeline()
    bound: list[Json] = []
    for node in nodes:
        pod_count = rng.randint(2, 4)
        _restrict_node(rng, timeline, node, pod_count)
        for index in range(pod_count):
            pod = api.pod(
                f"{name_of(node)}-{index}",
                "1",
                node_name=name_of(node),
                priority=rng.pick(0, 10, 100) + len(bound),
                grace=rng.pick(0, 5, 30),
                started=api.start_time(len(bound)),
                **rng.optional(0.1, preemptionPolicy="Never"),
            )
            pod["metadata"]["generation"] = 1
            pod["status"]["containerStatuses"] = [api.container_status("c", {"cpu": "1"}, state={"running": {}})]
            bound.append(pod)
    for index, pod in enumerate(rng.subset(bound, 1, 3)):
        _resize(rng, timeline, pod, index)
    at = rng.pick(2, 20)
    timeline.create(api.pod("new", rng.pick("500m", "1"), priority=rng.pick(-1, -1, 50)), at)
    if rng.chance(0.4):
        at = rng.pick(3, 25)
        timeline.delete("Pod", draw.name_from(rng, bound), at, grace=0)
    config = None
    if rng.chance(0.06):
        config = api.plugin_config({rng.pick("multiPoint", "bind"): api.disable("DeferredPodScheduling")})
    pdbs = [api.max_unavailable_pdb("b", api.match_app("x"), rng.pick(0, 1))] if rng.chance(0.2) else []
    timeline.sort()
    return timeline.scenario(nodes + bound + pdbs, config=config, until=100)


def _restrict_node(rng: Rng, timeline: Timeline, node: Json, pod_count: int) -> None:
    if rng.chance(0.2):
        node["spec"]["podPreemptionPolicy"] = {"disableResizePreemption": ["example.com/owner"]}
        if rng.chance(0.6):
            timeline.patch("Node", name_of(node), at=rng.pick(13, 43), spec={"podPreemptionPolicy": None})
    if rng.chance(0.15):
        node["spec"]["unschedulable"] = True
    if rng.chance(0.15):
        node["status"]["allocatable"]["pods"] = str(pod_count)


def _resize_patch(cpu: str, reason: str = "Deferred", generation: int = 2) -> Json:
    return {
        "metadata": {"generation": generation},
        "spec": {"containers": [api.container("c", cpu=cpu)]},
        "status": {"conditions": [api.condition("PodResizePending", reason, observedGeneration=generation)]},
    }


def _resize(rng: Rng, timeline: Timeline, pod: Json, index: int) -> None:
    """Request more cpu, either before the scheduler starts or while it runs."""
    patch = _resize_patch(
        rng.pick("1500m", "2", "2", "3", "3", "4", "5"), "Deferred" if rng.chance(0.9) else "Infeasible"
    )
    if rng.chance(0.4):
        for section, fields in patch.items():
            pod[section].update(fields)
        if rng.chance(0.25):
            pod["status"]["conditions"].append(
                api.condition("SchedulerEvaluationCompleted", "DeferredPodResize", observedGeneration=rng.pick(1, 2))
            )
    else:
        timeline.patch("Pod", name_of(pod), at=1 + 3 * index, **patch)
    if rng.chance(0.2):
        timeline.patch("Pod", name_of(pod), at=50 + index, **_resize_patch(rng.pick("1200m", "3500m"), generation=3))
