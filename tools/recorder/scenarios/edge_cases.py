"""Scenarios for valid but rare pod and cluster states."""

from __future__ import annotations

from collections.abc import Iterator

from tools.recorder.scenarios import api, constraints, draw, node_filters, storage_api
from tools.recorder.scenarios.api import (
    BETA_REGION,
    BETA_ZONE,
    FEBRUARY,
    HOSTNAME,
    JANUARY,
    REGION,
    REQUIRED,
    ZONE,
    Json,
    first_container,
    names_of,
    set_requests,
)
from tools.recorder.scenarios.draw import APPS
from tools.recorder.scenarios.rng import Rng


def pod_states(rng: Rng) -> Json:
    """Cover scheduling gates, system priorities, nominated nodes, terminating victims, and empty clusters."""
    nodes = [] if rng.chance(0.04) else draw.nodes(rng, 1, 5, tainted=0.2)
    bound = draw.bound_pods(rng, nodes, 0, 8) if nodes else []
    for pod in bound:
        if rng.chance(0.2):
            api.terminate(pod)
            if rng.chance(0.7):
                pod["status"]["conditions"] = [
                    api.condition("DisruptionTarget", rng.pick("PreemptionByScheduler", "EvictionByEvictionAPI"))
                ]
    pods = [_special_pod(rng, f"p{index}", nodes) for index in rng.indexes(1, 4)]
    return api.scenario([*nodes, api.priority_class(), *bound], pods, simulate=rng.chance(0.3))


def _special_pod(rng: Rng, name: str, nodes: list[Json]) -> Json:
    pod = draw.pod(rng, name)
    spec = pod["spec"]
    roll = rng.random()
    if roll < 0.12:
        spec["schedulingGates"] = api.named(rng.pick("example.com/a", "example.com/b"))
    elif roll < 0.35:
        terms = [api.match_node_name(rng.pick("n0", "n1", "ghost")) for _ in range(rng.pick(1, 1, 2))]
        spec["affinity"] = api.required_node_affinity(*terms)
    elif roll < 0.5:
        spec["priorityClassName"] = rng.pick("high", "system-node-critical", "system-cluster-critical")
        if spec["priorityClassName"] != "high":
            pod["metadata"]["namespace"] = "kube-system"
    elif roll < 0.6:
        spec.update(priority=500, preemptionPolicy=rng.pick("Never", "PreemptLowerPriority"))
    elif roll < 0.72 and nodes:
        spec["priority"] = 500
        pod["status"] = {"nominatedNodeName": draw.name_from(rng, nodes) if rng.chance(0.8) else "ghost"}
    elif roll < 0.8:
        spec["hostNetwork"] = True
        port = rng.pick(80, 9100)
        first_container(pod)["ports"] = [{"containerPort": port, "hostPort": port}]
    if rng.chance(0.15):
        set_requests(pod, cpu="20")
    if rng.chance(0.15):
        spec["volumes"] = [{"name": "m", "image": {"reference": "registry.example/db:1"}}]
    return pod


def rare_paths(rng: Rng) -> Json:
    """Cover one code path that the general categories rarely reach."""
    topic = rng.pick(
        "field terms",
        "nominated",
        "disrupted",
        "volume region",
        "declared features",
        "equivalent victims",
        "namespace selector",
        "spread selector",
        "zero requests",
        "several spread keys",
        "huge requests",
        "self affinity",
    )
    nodes = draw.nodes(rng, 2, 6, tainted=0.1, cordoned=0.05)
    bound = draw.bound_pods(rng, nodes, 1, 8)
    pods = []
    for index in rng.indexes(1, 3):
        pod = draw.pod(rng, f"p{index}", no_requests=0.5)
        _set_rare_constraints(rng, topic, pod, nodes)
        _set_rare_container(rng, topic, pod)
        _set_rare_preemption(rng, topic, pod, nodes, bound)
        pods.append(pod)
    objects = [api.priority_class()]
    if topic == "disrupted":
        pdb = api.pdb("b", api.match_app(rng.choice(APPS)), rng.pick(0, 1))
        pdb["status"]["disruptedPods"] = {name: FEBRUARY for name in names_of(bound) if rng.chance(0.5)}
        objects.append(pdb)
    elif topic == "volume region":
        objects += _add_regional_volumes(rng, pods)
    elif topic == "declared features":
        for node in nodes:
            if rng.chance(0.5):
                node["status"]["declaredFeatures"] = sorted(rng.subset(node_filters.NODE_FEATURES, 1))
    elif topic == "equivalent victims":
        bound = list(_equivalent_victims(rng, nodes[:2]))
    return api.scenario(draw.namespaces(rng) + nodes + objects + bound, pods, simulate=rng.chance(0.25))


def _field_term(rng: Rng, nodes: list[Json]) -> Json:
    fields = [
        api.requirement("metadata.name", rng.pick("In", "In", "NotIn"), [rng.pick(*names_of(nodes), "ghost")])
        for _ in rng.indexes(1, 2)
    ]
    return {"matchFields": fields, **rng.optional(0.4, matchExpressions=[api.requirement("disk", "Exists")])}


def _set_rare_constraints(rng: Rng, topic: str, pod: Json, nodes: list[Json]) -> None:
    spec = pod["spec"]
    if topic == "field terms":
        spec["affinity"] = api.required_node_affinity(*(_field_term(rng, nodes) for _ in rng.indexes(1, 2)))
    elif topic == "namespace selector":
        operator = rng.pick("NotIn", "DoesNotExist", "In")
        selector = api.match_expression("team", operator, None if operator == "DoesNotExist" else ["x"])
        spec["affinity"] = api.required_pod_affinity(
            rng.pick("podAntiAffinity", "podAffinity"),
            rng.pick(HOSTNAME, ZONE),
            rng.choice(APPS),
            namespaceSelector=selector,
        )
    elif topic == "spread selector":
        constraint = api.spread(1, ZONE, rng.pick("DoNotSchedule", "ScheduleAnyway"))
        if rng.chance(0.8):
            constraint["labelSelector"] = rng.pick(
                {}, {"matchLabels": {"nobody": "x"}}, api.match_expression("app", "Exists")
            )
        spec["topologySpreadConstraints"] = [constraint]
    elif topic == "several spread keys":
        for key in rng.subset([ZONE, HOSTNAME, "disk"], 2, 3):
            constraint = api.spread(rng.pick(1, 2), key, app=rng.choice(APPS))
            if rng.chance(0.5):
                constraint["minDomains"] = rng.randint(2, 5)
            spec.setdefault("topologySpreadConstraints", []).append(constraint)
    elif topic == "self affinity":
        selector = api.match_app(pod["metadata"]["labels"]["app"])
        terms = [
            {"topologyKey": key, "labelSelector": selector} for key in rng.subset([HOSTNAME, ZONE, "absent"], 1, 2)
        ]
        spec["affinity"] = {"podAffinity": {REQUIRED: terms}}


def _set_rare_container(rng: Rng, topic: str, pod: Json) -> None:
    if topic == "declared features" and rng.chance(0.7):
        api.set_restart_rule(pod, rng.pick("RestartAllContainers", "Restart"))
    elif topic == "zero requests":
        first_container(pod)["resources"] = {
            "requests": {"cpu": "0", "memory": rng.pick("0", "1"), "nvidia.com/gpu": "0"},
            "limits": {"nvidia.com/gpu": "0"},
        }
    elif topic == "huge requests":
        requests = rng.pick(
            {"memory": "9Ei"},
            {"cpu": "1E"},
            {"memory": "1e19"},
            {"cpu": "9223372036854775"},
            {"ephemeral-storage": "1Pi"},
            {"memory": "0.0001"},
        )
        set_requests(pod, **requests)


def _set_rare_preemption(rng: Rng, topic: str, pod: Json, nodes: list[Json], victims: list[Json]) -> None:
    if topic not in ("nominated", "disrupted", "equivalent victims"):
        return
    pod["spec"]["priorityClassName"] = "high"
    if topic == "nominated":
        set_requests(pod, cpu="3500m")
        pod["status"] = {"nominatedNodeName": draw.name_from(rng, nodes)}
        for victim in victims:
            if rng.chance(0.6):
                api.terminate(victim)
                status = rng.pick("True", "True", "False")
                reason = rng.pick("PreemptionByScheduler", "PreemptionByScheduler", "DeletionByTaintManager")
                victim["status"]["conditions"] = [api.condition("DisruptionTarget", reason, status)]
            set_requests(victim, cpu=rng.pick("500m", "1", "2"))
    elif topic == "disrupted":
        set_requests(pod, cpu=rng.pick("1500m", "3"))
        for victim in victims:
            set_requests(victim, cpu=rng.pick("500m", "1", "1500m"))
    else:
        set_requests(pod, cpu=rng.pick("1", "2", "2500m"))


def _add_regional_volumes(rng: Rng, pods: list[Json]) -> list[Json]:
    """Give every pod a volume with a region or zone label, and return the storage objects."""
    objects = [storage_api.storage_class("sc")]
    for index, pod in enumerate(pods):
        pv = storage_api.pv(f"v{index}", "sc", csi=storage_api.csi_source(f"h{index}"))
        pv["metadata"]["labels"] = {
            rng.pick(REGION, BETA_REGION, BETA_ZONE, ZONE): rng.pick("r1", "r2", "z1", "z1__z3")
        }
        objects += [pv, storage_api.bind_new_pvc(pv, f"c{index}", uid=f"u{index}")]
        pod["spec"]["volumes"] = [storage_api.pvc_volume(f"c{index}")]
    return objects


def _equivalent_victims(rng: Rng, nodes: list[Json]) -> Iterator[Json]:
    for node_name in names_of(nodes):
        for index in range(rng.pick(6, 14, 20)):
            pod = draw.pod(
                rng,
                f"q{index}-{node_name}",
                node_name=node_name,
                priority=rng.pick(0, 0, 0, 5),
                no_requests=0,
                init=0,
                two_containers=0,
            )
            set_requests(pod, cpu="150m")
            pod["status"] = {"phase": "Running", "startTime": f"2026-01-0{rng.randint(1, 3)}T00:00:00Z"}
            yield pod


def missing_nodes(rng: Rng) -> Json:
    """Cover pods that refer to missing nodes, unusual phases, and names whose order depends on punctuation."""
    nodes = draw.nodes(rng, 2, 5, tainted=0.1)
    objects = [api.priority_class(), storage_api.storage_class("wffc")]
    for index in range(3):
        pv = storage_api.pv(f"v{index}", "wffc", modes=["ReadWriteOncePod"], csi=storage_api.csi_source(f"h{index}"))
        objects += [pv, storage_api.bind_new_pvc(pv, f"c{index}", uid=f"c{index}")]
    node_names = [*names_of(nodes), "ghost"]
    namespace_names = ["a", "a-b", "ab", "default"]
    bound = [_unusual_bound_pod(rng, index, [*node_names, "ghost2"], namespace_names) for index in rng.indexes(6, 40)]
    pods = []
    for index in rng.indexes(1, 4):
        pod = draw.pod(rng, f"p{index}", namespace=rng.pick("default", "default", "a", "a-b"), no_requests=0.3)
        if rng.chance(0.5):
            pod["spec"]["priorityClassName"] = "high"
            set_requests(pod, cpu=rng.pick("1", "2", "900m"))
        if rng.chance(0.15):
            pod["spec"]["nodeName"] = rng.choice(node_names)
        _add_contested_volume(rng, pod)
        constraints.add_pod_affinity(rng, pod, 0.3)
        constraints.add_spread(rng, pod, 0.2)
        if rng.chance(0.15):
            pod["status"] = {"nominatedNodeName": rng.choice(node_names)}
        pods.append(pod)
    namespaces = [draw.namespace(rng, name) for name in namespace_names if rng.chance(0.8)]
    return api.scenario(namespaces + nodes + objects + bound, pods, simulate=rng.chance(0.4))


def _add_contested_volume(rng: Rng, pod: Json) -> None:
    if pod["metadata"]["namespace"] == "default" and rng.chance(0.3):
        pod["spec"]["volumes"] = [storage_api.pvc_volume(f"c{rng.randint(0, 2)}")]


def _unusual_bound_pod(rng: Rng, index: int, node_names: list[str], namespaces: list[str]) -> Json:
    pod = draw.pod(
        rng,
        rng.pick("e", "e-", "e", "e.x") + str(index),
        node_name=rng.choice(node_names),
        namespace=rng.choice(namespaces),
        priority=rng.pick(0, 0, 0, 10),
        no_requests=0.2,
        init=0,
        two_containers=0,
    )
    if phase := rng.pick("Running", "Running", "Pending", "Unknown", None):
        pod["status"] = {"phase": phase}
        if rng.chance(0.5):
            pod["status"]["startTime"] = rng.pick(JANUARY, JANUARY, "2026-01-02T00:00:00Z")
    set_requests(pod, cpu=rng.pick("200m", "200m", "300m"))
    constraints.add_pod_affinity(rng, pod, 0.2)
    _add_contested_volume(rng, pod)
    constraints.add_host_ports(rng, pod, 0.1)
    return pod
