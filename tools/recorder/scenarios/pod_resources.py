"""Scenarios for the resources that a pod uses: sidecars, overhead, pod-level resources, and in-place resizes."""

from __future__ import annotations

from tools.recorder.scenarios import api, draw, draw_small
from tools.recorder.scenarios.api import (
    Json,
    all_containers,
    first_container,
    present,
    set_requests,
)
from tools.recorder.scenarios.rng import Rng


def request_arithmetic(rng: Rng) -> Json:
    """Cover sidecars, pod-level requests, and extended resources on nearly full nodes."""
    nodes = draw.nodes(rng, 3, 9, tainted=0.05, cordoned=0.02, extended=0.6)
    bound = draw.bound_pods(rng, nodes, 2, 18, extended=0.2, no_requests=0.15)
    pods = []
    for index in rng.indexes(1, 4):
        pod = draw.pod(rng, f"p{index}", init=0.5, two_containers=0.45, extended=0.25, no_requests=0.12)
        if rng.chance(0.12):
            api.set_pod_level_requests(pod, cpu=rng.pick("4", "6", "8"), memory=rng.pick("4Gi", "8Gi", "12Gi"))
        pods.append(pod)
    return api.scenario(nodes + bound, pods)


def resize(rng: Rng) -> Json:
    """Cover bound pods in the middle of an in-place resize, pod-level requests, and overhead."""
    nodes = draw.nodes(rng, 3, 6, tainted=0.03, cordoned=0, extended=0.2)
    bound = draw.bound_pods(rng, nodes, 4, 14, init=0.4, no_requests=0.1)
    for pod in bound:
        if rng.chance(0.6) and _requests(first_container(pod)):
            _add_resize_status(rng, pod)
        if rng.chance(0.2):
            pod["spec"]["resources"] = {"requests": {"cpu": rng.pick("1", "2"), "memory": rng.pick("1Gi", "3Gi")}}
            for container in all_containers(pod):
                _requests(container).pop("cpu", None)
                _requests(container).pop("memory", None)
    pods = []
    for index in rng.indexes(2, 4):
        pod = draw.pod(rng, f"p{index}", init=0.6, two_containers=0.5, no_requests=0.1)
        if rng.chance(0.3):
            api.set_pod_level_requests(pod, cpu=rng.pick("500m", "1", "2"), memory=rng.pick("512Mi", "2Gi"))
            if rng.chance(0.5):
                set_requests(pod, cpu="250m")
        if rng.chance(0.2):
            pod["spec"]["overhead"] = {"cpu": "250m", "memory": "120Mi"}
        pods.append(pod)
    return api.scenario(nodes + bound, pods)


def _requests(container: Json) -> Json:
    requests: Json = container.get("resources", {}).get("requests", {})
    return requests


def _resized(rng: Rng, container: Json, **options: list[str]) -> Json:
    return {
        resource: rng.choice(options[resource]) if resource in options else amount
        for resource, amount in _requests(container).items()
    }


def _add_resize_status(rng: Rng, pod: Json) -> None:
    container = first_container(pod)
    allocated = _resized(rng, container, cpu=["100m", "500m", "1", "2"], memory=["128Mi", "1Gi", "2Gi"])
    status = api.container_status(container["name"], image=container["image"], imageID="")
    if rng.chance(0.7):
        status["allocatedResources"] = allocated
    if rng.chance(0.7):
        status["resources"] = {
            "requests": _resized(rng, container, cpu=["100m", "700m", "1500m"], memory=["64Mi", "1Gi", "3Gi"])
        }
    pod["status"]["containerStatuses"] = [status]
    if rng.chance(0.5):
        pod["status"]["conditions"] = [
            api.condition(rng.pick("PodResizePending", "PodResizeInProgress"), rng.pick("Deferred", "Infeasible"))
        ]


def resize_statuses(rng: Rng) -> Json:
    """Cover resizes with init container statuses, pod-level statuses, and infeasible requests."""
    nodes = draw_small.untainted_nodes(rng, 2, 3, cpu=rng.pick("8", "16"))
    bound = []
    for index in rng.indexes(3, 8):
        containers = [draw_small.container(rng, f"c{number}") for number in rng.indexes(1, 3)]
        init = [
            draw_small.container(rng, f"i{number}") | rng.optional(0.4, restartPolicy="Always")
            for number in rng.indexes(0, 2)
        ]
        pod = draw_small.pod(
            rng,
            f"e{index}",
            draw.name_from(rng, nodes),
            priority=rng.pick(0, 0, 5),
            containers=containers,
            initContainers=init,
        )
        pod["status"] |= api.nonempty(
            containerStatuses=_statuses(rng, containers), initContainerStatuses=_statuses(rng, init)
        )
        if rng.chance(0.35):
            pod["status"]["conditions"] = [
                api.condition("PodResizePending", rng.pick("Infeasible", "Deferred", "Infeasible"))
            ]
        if rng.chance(0.5):
            _add_pod_level_resize(rng, pod)
        bound.append(pod)
    gates = rng.optional(0.2, InPlacePodLevelResourcesVerticalScaling=False)
    pods = [draw_small.pod(rng, f"p{index}", priority=rng.pick(0, 10)) for index in range(3)]
    return api.scenario(nodes + bound, pods, gates=gates)


def gated_resize_statuses(rng: Rng) -> Json:
    """Cover `resize_statuses` in a version that has pod-level resizes off by default."""
    scenario = resize_statuses(rng)
    scenario.pop("featureGates", None)
    gates = {"NodeDeclaredFeatures": True, "InPlacePodLevelResourcesVerticalScaling": True}
    return scenario | present(featureGates=rng.pick(None, gates, gates))


def _status_amounts(rng: Rng) -> Json:
    return present(
        cpu=rng.pick("100m", "700m", "1500m", "3"),
        memory=rng.pick("64Mi", "1536Mi", "3Gi") if rng.chance(0.7) else None,
    )


def _statuses(rng: Rng, containers: list[Json]) -> list[Json]:
    statuses = []
    for container in containers:
        if rng.chance(0.2):
            continue
        status = api.container_status(container["name"])
        if rng.chance(0.6):
            status["allocatedResources"] = _status_amounts(rng)
        if rng.chance(0.7):
            status["resources"] = {"requests": _status_amounts(rng)} if rng.chance(0.8) else {"limits": {"cpu": "4"}}
        statuses.append(status)
    return statuses


def _add_pod_level_resize(rng: Rng, pod: Json) -> None:
    if rng.chance(0.6):
        pod["spec"]["resources"] = {"requests": {"cpu": rng.pick("2", "4", "6"), **rng.optional(0.5, memory="6Gi")}}
    if rng.chance(0.7):
        if rng.chance(0.85):
            amounts = {
                "cpu": rng.pick("500m", "3", "5"),
                "memory": rng.pick("512Mi", "7Gi"),
                "ephemeral-storage": "1Gi",
            }
            pod["status"]["resources"] = {"requests": draw_small.some_fields(rng, 0.6, amounts)}
        else:
            pod["status"]["resources"] = {"limits": {"cpu": "8"}}
    if rng.chance(0.7):
        pod["status"]["allocatedResources"] = present(
            cpu=rng.pick("1", "4500m"), memory=rng.pick("1Gi", "5Gi") if rng.chance(0.6) else None
        )


def pod_level_defaults(rng: Rng) -> Json:
    """Cover the pod-level requests and limits that the API server fills in."""
    nodes = draw_small.nodes(rng, 2, 3)
    bound = [_partly_specified_pod(rng, f"e{index}", draw.name_from(rng, nodes)) for index in rng.indexes(0, 3)]
    all_gates = [
        "PodLevelResources",
        "PodLevelResourcesFixDefaulting",
        "PodLevelResourcesFixKubeletQOSClass",
        "InPlacePodLevelResourcesVerticalScaling",
    ]
    gates = rng.pick(None, None, None, {"PodLevelResourcesFixDefaulting": False}, dict.fromkeys(all_gates, False))
    return api.scenario(nodes + bound, [_partly_specified_pod(rng, f"p{index}") for index in range(3)], gates=gates)


def _partly_specified_pod(rng: Rng, name: str, node_name: str | None = None) -> Json:
    priority = rng.pick(0, 10)
    containers = [draw_small.container(rng, f"c{index}") for index in rng.indexes(1, 2)]
    init = [draw_small.container(rng, "i0", **rng.optional(0.4, restartPolicy="Always"))] if rng.chance(0.3) else None
    requests = {"cpu": rng.pick("2", "3"), **rng.optional(0.4, memory="3Gi")}
    limits = {"memory": "5Gi", **rng.optional(0.4, cpu="6")}
    resources = draw_small.some_fields(rng, 0.65, {"requests": requests, "limits": limits})
    return draw_small.pod(
        rng,
        name,
        node_name,
        priority,
        containers,
        initContainers=init,
        resources=resources or {"requests": {"cpu": "3"}},
    )


def pod_level_scores(rng: Rng) -> Json:
    """Cover pod-level requests in scores, overhead, statuses of removed containers, and init container limits."""
    nodes = draw_small.two_zone_nodes(rng)
    bound = [_pod_level_pod(rng, f"e{index}", draw.name_from(rng, nodes)) for index in rng.indexes(2, 6)]
    for pod in bound:
        _add_pod_level_status(rng, pod)
    pods = [_pod_level_pod(rng, f"p{index}") for index in range(3)]
    for pod in pods:
        if rng.chance(0.2):
            pod["spec"].setdefault("resources", {})["limits"] = {"cpu": "3"}
            init = api.container("init", image="x", cpu="100m")
            init["resources"]["limits"] = {"cpu": rng.pick("3", "4")}
            pod["spec"]["initContainers"] = [init | rng.optional(0.4, restartPolicy="Always")]
    return api.scenario(nodes + bound, pods, draw_small.scoring_config(rng), simulate=rng.chance(0.4))


def _pod_level_pod(rng: Rng, name: str, node_name: str | None = None) -> Json:
    pod = api.pod(name, node_name=node_name)
    spec = pod["spec"]
    spec["containers"] = [
        api.container(f"c{index}", cpu=rng.pick(None, None, "100m", "250m"), memory=rng.pick(None, None, "128Mi"))
        for index in rng.indexes(1, 3)
    ]
    if rng.chance(0.7):
        amounts = {"cpu": ["1", "1500m", "3"], "memory": ["1Gi", "3Gi"]}
        spec["resources"] = {
            "requests": {resource: rng.choice(amounts[resource]) for resource in rng.subset(list(amounts), 1)}
        }
    if rng.chance(0.4):
        spec["overhead"] = rng.pick({"cpu": "250m"}, {"memory": "256Mi"}, {"cpu": "500m", "memory": "512Mi"})
    return pod


def _add_pod_level_status(rng: Rng, pod: Json) -> None:
    status = pod["status"]
    total = {"cpu": rng.pick("200m", "1250m", "2"), "memory": rng.pick("1Gi", "1536Mi")}
    status["containerStatuses"] = [
        api.container_status(container["name"], _requests(container), state={"running": {}})
        for container in pod["spec"]["containers"]
    ]
    if rng.chance(0.6):
        status["allocatedResources"] = total
    if rng.chance(0.5):
        status["resources"] = {"requests": total}
    if rng.chance(0.2):
        state = rng.pick({"running": {}}, {"terminated": {"exitCode": 0}})
        status["containerStatuses"].append(api.container_status("removed", {"cpu": "1"}, state=state))
    if rng.chance(0.15):
        status["conditions"] = [api.condition("PodResizePending", "Infeasible")]
