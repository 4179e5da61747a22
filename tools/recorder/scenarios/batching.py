"""Scenarios for OpportunisticBatching, which reuses scores between equivalent pods."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from dataclasses import dataclass

from tools.recorder.scenarios import api, device_api, draw
from tools.recorder.scenarios.api import (
    HOSTNAME,
    ZONE,
    Json,
    first_container,
    names_of,
    set_requests,
)
from tools.recorder.scenarios.draw import APPS, ZONES
from tools.recorder.scenarios.rng import Rng
from tools.recorder.scenarios.timeline import Timeline


@dataclass(frozen=True)
class _Workload:
    template: Json
    variation: str | None
    """What can differ between the replicas."""


def equivalent_pods(rng: Rng) -> Json:
    """Cover runs of equivalent pods, and the differences and events that end a batch."""
    large = rng.chance(0.15)
    nodes = list(_nodes(rng, rng.randint(100, 180) if large else rng.randint(2, 14)))
    objects = nodes + _bound_pods(rng, nodes)
    workloads = [_workload(rng, f"k{index}") for index in range(rng.pick(1, 1, 1, 2, 3))]
    pod_count = rng.randint(20, 60) if large else rng.randint(4, 16)
    interleaved = rng.chance(0.3)
    timeline = Timeline()
    for index in range(pod_count):
        workload = rng.choice(workloads) if interleaved else workloads[index * len(workloads) // pod_count]
        timeline.create(_replica(rng, workload, index, nodes))
        if rng.chance(0.06):
            timeline.now += 1
    if rng.chance(0.2):
        timeline.delete("Node", draw.name_from(rng, nodes), at=0)
    pods = timeline.created("Pod")
    if any("resourceClaims" in pod["spec"] for pod in pods):
        objects += [
            device_api.device_class("dev", None),
            device_api.resource_slice("s", None, api.named("d0"), pool="p", driver="dev.example.com", allNodes=True),
            device_api.claim("cl", [device_api.request(deviceClassName="dev")]),
        ]
    profiles = [_profile(rng)]
    if rng.chance(0.1):
        profiles.append(profiles[0] | {"schedulerName": "second"})
        for pod in pods:
            pod["spec"] |= rng.optional(0.3, schedulerName="second")
    timeline.sort()
    gates = rng.optional(0.08, OpportunisticBatching=False)
    return timeline.scenario(objects, config=api.config(*profiles), gates=gates, native=large or None)


def _nodes(rng: Rng, count: int) -> Iterator[Json]:
    uniform = rng.chance(0.4)
    uniform_cpu = rng.pick("2", "4")
    for index in range(count):
        node = api.node(
            f"n{index:03d}",
            uniform_cpu if uniform else rng.pick("1", "2", "3", "4"),
            rng.pick("4Gi", "8Gi", "8Gi"),
            pods=rng.pick("20", "20", "1", "2"),
            labels={ZONE: ZONES[index % 3]},
        )
        if rng.chance(0.4):
            node["metadata"]["labels"]["disk"] = rng.pick("ssd", "hdd")
        if rng.chance(0.12):
            node["spec"]["taints"] = [api.taint("dedicated", "a", rng.pick("NoSchedule", "PreferNoSchedule"))]
        if rng.chance(0.2):
            node["status"]["images"] = [{"names": [api.IMAGE], "sizeBytes": rng.pick(100, 500, 900) * 2**20}]
        yield node


def _bound_pods(rng: Rng, nodes: list[Json]) -> list[Json]:
    pods: list[Json] = []
    for node_name in names_of(nodes):
        if rng.chance(0.3):
            pod = api.pod(
                f"e{len(pods):02d}",
                rng.pick("250m", "500m", "1"),
                priority=rng.pick(0, 0, 5),
                node_name=node_name,
                app=rng.choice(APPS),
                grace=rng.pick(None, 0, 5),
                started=api.start_time(len(pods) * 7 % 90),
            )
            pods.append(pod)
    return pods


def _workload(rng: Rng, app: str) -> _Workload:
    template = api.pod(app, app=app)
    spec = template["spec"]
    roll = rng.random()
    one_per_node = rng.chance(0.5)
    cpu = rng.pick("1500m", "2", "1") if one_per_node else rng.pick("250m", "500m", "1")
    if roll < 0.12:
        spec["affinity"] = api.required_pod_affinity("podAntiAffinity", HOSTNAME, app)
    elif roll < 0.2:
        spec["topologySpreadConstraints"] = [api.spread(1, HOSTNAME, rng.pick("DoNotSchedule", "ScheduleAnyway"), app)]
    elif roll < 0.3:
        spec["nodeSelector"] = {"disk": "ssd"}
    elif roll < 0.4:
        spec["affinity"] = api.preferred_node_affinity(rng.pick(1, 50), api.match_expression("disk", "In", ["ssd"]))
    elif roll < 0.5:
        spec["tolerations"] = api.tolerate("dedicated")
    if rng.chance(0.35):
        first_container(template)["ports"] = [{"containerPort": 80, "hostPort": 8080}]
    set_requests(template, cpu=cpu, memory=rng.pick(None, "512Mi", "1Gi"))
    return _Workload(template, rng.pick(None, None, "resourceClaims", "emptyDir", "labels", "configMap"))


def _replica(rng: Rng, workload: _Workload, index: int, nodes: list[Json]) -> Json:
    pod = copy.deepcopy(workload.template)
    pod["metadata"]["name"] = f"p{index:02d}"
    spec = pod["spec"]
    spec["priority"] = rng.pick(0, 0, 0, 0, 10) if rng.chance(0.3) else 0
    if workload.variation == "labels" and rng.chance(0.4):
        pod["metadata"]["labels"]["n"] = str(index)
    elif workload.variation == "configMap":
        spec["volumes"] = [{"name": "c", "configMap": {"name": f"c{index}"}}]
    elif workload.variation == "emptyDir" and rng.chance(0.4):
        spec["volumes"] = [{"name": "c", "emptyDir": {}}]
    elif workload.variation == "resourceClaims" and rng.chance(0.4):
        spec["resourceClaims"] = [device_api.reference("x", "cl")]
    if rng.chance(0.04):
        set_requests(pod, cpu="100")
    if rng.chance(0.03):
        spec["schedulingGates"] = api.named("example.com/a")
    if rng.chance(0.03):
        spec["priority"] = 1000
    if rng.chance(0.04):
        pod["status"] = {"nominatedNodeName": draw.name_from(rng, nodes)}
    return pod


def _profile(rng: Rng) -> Json:
    plugins = {}
    args: Json = {}
    # Default spread constraints prevent batching, so most profiles turn them off.
    roll = rng.random()
    if roll < 0.7:
        args["PodTopologySpread"] = {"defaultingType": "List"}
    elif roll < 0.9:
        plugins["multiPoint"] = api.disable("PodTopologySpread")
    roll = rng.random()
    if roll < 0.15:
        args["InterPodAffinity"] = {"ignorePreferredTermsOfExistingPods": True}
    elif roll < 0.3:
        args |= api.fit_args("MostAllocated", [{"name": "cpu", "weight": 1}])
    return api.profile(plugins, args)
