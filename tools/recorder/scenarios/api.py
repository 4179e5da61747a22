"""Builders for scenarios, core API objects, and scheduler configurations. Nothing here is random."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

Json = dict[str, Any]

HOSTNAME = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
REGION = "topology.kubernetes.io/region"
BETA_ZONE = "failure-domain.beta.kubernetes.io/zone"
BETA_REGION = "failure-domain.beta.kubernetes.io/region"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
JANUARY = "2026-01-01T00:00:00Z"
FEBRUARY = "2026-02-01T00:00:00Z"
IMAGE = "registry.example/app:1"
CONFIG_API = "kubescheduler.config.k8s.io/v1"


def present(**fields: Any) -> Json:
    """Return the fields that are not None."""
    return {key: value for key, value in fields.items() if value is not None}


def nonempty(**fields: Any) -> Json:
    """Return the fields that are neither empty nor false."""
    return {key: value for key, value in fields.items() if value}


def scenario(
    objects: list[Json],
    pods: list[Json],
    config: Json | None = None,
    gates: Json | None = None,
    *,
    simulate: bool = False,
    **fields: Any,
) -> Json:
    """Build a scenario that schedules `pods` in a cluster. With `simulate`, a placement affects the later pods."""
    return {
        "objects": objects,
        "pods": pods,
        **nonempty(config=config, featureGates=gates, simulate=simulate),
        **fields,
    }


def manifest(api_version: str, kind: str, name: str, metadata: Json | None = None, **fields: Any) -> Json:
    """Build an API object of any kind."""
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **(metadata or {})}, **fields}


def name_of(api_object: Json) -> str:
    """Return the name of an API object."""
    return str(api_object["metadata"]["name"])


def names_of(objects: Iterable[Json]) -> list[str]:
    """Return the names of API objects."""
    return [name_of(api_object) for api_object in objects]


def of_kind(objects: Iterable[Json], kind: str) -> list[Json]:
    """Return the API objects of one kind."""
    return [api_object for api_object in objects if api_object["kind"] == kind]


def named(*names: str) -> list[Json]:
    """Build list entries that have only a name, such as plugins or scheduling gates."""
    return [{"name": name} for name in names]


def owned_by(api_version: str, kind: str, name: str, uid: str) -> list[Json]:
    """Build the ownerReferences of a controlled object."""
    return [{"apiVersion": api_version, "kind": kind, "name": name, "uid": uid, "controller": True}]


def node(
    name: str, cpu: str = "4", memory: str = "8Gi", pods: str = "20", labels: Json | None = None, **spec: Any
) -> Json:
    """Build a node whose whole capacity is allocatable."""
    capacity = {"cpu": cpu, "memory": memory, "pods": pods}
    status = {"capacity": capacity, "allocatable": dict(capacity)}
    return manifest(
        "v1", "Node", name, {"labels": {HOSTNAME: name, **(labels or {})}}, spec=nonempty(**spec), status=status
    )


def taint(key: str, value: str | None = None, effect: str = "NoSchedule") -> Json:
    """Build a node taint or device taint."""
    return present(key=key, value=value, effect=effect)


def tolerate(key: str) -> list[Json]:
    """Build tolerations for every taint with the key."""
    return [{"key": key, "operator": "Exists"}]


def pod(
    name: str,
    cpu: str | None = None,
    memory: str | None = None,
    *,
    node_name: str | None = None,
    app: str = "x",
    namespace: str = "default",
    grace: int | None = None,
    started: str = "2025-12-31T00:00:00Z",
    **spec: Any,
) -> Json:
    """Build a pod with one container. The pod is running if it has a node."""
    containers = [nonempty(**container("c", cpu=cpu, memory=memory))]
    spec = present(containers=containers, nodeName=node_name, terminationGracePeriodSeconds=grace, **spec)
    status = {"phase": "Running", "startTime": started} if node_name else None
    return manifest(
        "v1", "Pod", name, {"namespace": namespace, "labels": {"app": app}}, **present(spec=spec, status=status)
    )


def container(name: str, image: str = IMAGE, **requests: str | None) -> Json:
    """Build a container with the requests that are not None."""
    return {"name": name, "image": image, "resources": nonempty(requests=present(**requests))}


def container_status(name: str, requests: Json | None = None, **fields: Any) -> Json:
    """Build the status of a ready container to which the kubelet has allocated `requests`."""
    status = {"name": name, "image": "x", "imageID": "x", "ready": True, "restartCount": 0, **fields}
    if requests is not None:
        status["allocatedResources"] = dict(requests)
        status["resources"] = {"requests": dict(requests)}
    return status


def start_time(hours: int) -> str:
    """Return a timestamp about that many hours into December 2025."""
    return f"2025-12-{1 + hours // 24 % 28:02d}T{hours % 24:02d}:{hours // 60 % 60:02d}:00Z"


def first_container(pod: Json) -> Json:
    """Return the pod's first regular container."""
    containers: list[Json] = pod["spec"]["containers"]
    return containers[0]


def all_containers(pod: Json) -> list[Json]:
    """Return the pod's regular containers, then its init containers."""
    return [*pod["spec"]["containers"], *pod["spec"].get("initContainers", [])]


def set_requests(pod: Json, **requests: str | None) -> None:
    """Replace the resources of the pod's first container."""
    first_container(pod)["resources"] = {"requests": present(**requests)}


def set_pod_level_requests(pod: Json, **requests: str) -> None:
    """Replace the resources of all containers with pod-level requests."""
    pod["spec"]["resources"] = {"requests": requests}
    for pod_container in all_containers(pod):
        pod_container.pop("resources", None)


def guaranteed(amounts: Json) -> Json:
    """Build resources with equal requests and limits."""
    return {"requests": dict(amounts), "limits": dict(amounts)}


def set_restart_rule(pod: Json, action: str) -> None:
    """Give the pod's first container a restart rule."""
    rule = {"action": action, "exitCodes": {"operator": "In", "values": [42]}}
    first_container(pod).update(restartPolicy="Never", restartPolicyRules=[rule])


def terminate(pod: Json) -> None:
    """Mark the pod as terminating."""
    pod["metadata"].update(deletionTimestamp=FEBRUARY, deletionGracePeriodSeconds=30)


def condition(condition_type: str, reason: str, status: str = "True", **fields: Any) -> Json:
    """Build a status condition."""
    return {"type": condition_type, "status": status, "reason": reason, **fields}


def requirement(key: str, operator: str, values: list[str] | None = None) -> Json:
    """Build a selector requirement."""
    return present(key=key, operator=operator, values=values)


def match_expression(key: str, operator: str, values: list[str] | None = None) -> Json:
    """Build a label selector or node selector term with one requirement."""
    return {"matchExpressions": [requirement(key, operator, values)]}


def match_app(app: str) -> Json:
    """Build a label selector for an app."""
    return {"matchLabels": {"app": app}}


def match_node_name(name: str) -> Json:
    """Build a node selector term for one node."""
    return {"matchFields": [requirement("metadata.name", "In", [name])]}


def node_selector(key: str, values: list[str]) -> Json:
    """Build a NodeSelector for a label."""
    return {"nodeSelectorTerms": [match_expression(key, "In", values)]}


def required_node_affinity(*terms: Json) -> Json:
    """Build an affinity that requires any of the node selector terms."""
    return {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": list(terms)}}}


def preferred_node_affinity(weight: int, term: Json) -> Json:
    """Build an affinity that prefers a node selector term."""
    return {"nodeAffinity": {PREFERRED: [{"weight": weight, "preference": term}]}}


def required_pod_affinity(kind: str, topology_key: str, app: str, **term: Any) -> Json:
    """Build a required podAffinity or podAntiAffinity to an app."""
    return {kind: {REQUIRED: [{"topologyKey": topology_key, "labelSelector": match_app(app), **term}]}}


def spread(max_skew: int, topology_key: str, action: str = "DoNotSchedule", app: str | None = None) -> Json:
    """Build a topology spread constraint."""
    return present(
        maxSkew=max_skew,
        topologyKey=topology_key,
        whenUnsatisfiable=action,
        labelSelector=match_app(app) if app else None,
    )


def namespace(name: str, labels: Json) -> Json:
    """Build a Namespace."""
    return manifest("v1", "Namespace", name, {"labels": labels})


def service(name: str, selector: Json | None) -> Json:
    """Build a Service."""
    return manifest(
        "v1", "Service", name, {"namespace": "default"}, spec=present(selector=selector, ports=[{"port": 80}])
    )


def priority_class(name: str = "high", value: int = 1000, policy: str | None = None, **fields: Any) -> Json:
    """Build a PriorityClass."""
    return manifest(
        "scheduling.k8s.io/v1", "PriorityClass", name, **present(value=value, preemptionPolicy=policy, **fields)
    )


def pdb(name: str, selector: Json | None, allowed: int, namespace: str = "default", healthy: int = 1) -> Json:
    """Build a PodDisruptionBudget with minAvailable that allows the given number of disruptions."""
    spec = present(minAvailable=1, selector=selector)
    status = {"disruptionsAllowed": allowed, "currentHealthy": healthy, "desiredHealthy": 1, "expectedPods": healthy}
    return manifest("policy/v1", "PodDisruptionBudget", name, {"namespace": namespace}, spec=spec, status=status)


def max_unavailable_pdb(name: str, selector: Json | None, allowed: int) -> Json:
    """Build a PodDisruptionBudget with maxUnavailable for three replicas."""
    built = pdb(name, selector, allowed, healthy=3)
    built["spec"] = present(maxUnavailable=1, selector=selector)
    built["status"]["desiredHealthy"] = 2
    return built


def config(*profiles: Json, **fields: Any) -> Json:
    """Build a KubeSchedulerConfiguration."""
    return {
        "apiVersion": CONFIG_API,
        "kind": "KubeSchedulerConfiguration",
        **nonempty(profiles=list(profiles)),
        **fields,
    }


def profile(plugins: Json | None = None, args: Json | None = None, name: str | None = "default-scheduler") -> Json:
    """Build a scheduler profile. `args` holds the arguments by plugin name."""
    plugin_config = [{"name": plugin, "args": values} for plugin, values in (args or {}).items()]
    return nonempty(schedulerName=name, plugins=plugins, pluginConfig=plugin_config)


def plugin_config(plugins: Json | None = None, args: Json | None = None, **fields: Any) -> Json:
    """Build a configuration with one profile, which relies on the default scheduler name."""
    return config(profile(plugins, args, name=None), **fields)


def typed_args(args: Json) -> Json:
    """Add the optional apiVersion and kind to the arguments of every plugin."""
    return {plugin: {"apiVersion": CONFIG_API, "kind": f"{plugin}Args", **values} for plugin, values in args.items()}


def fit_args(strategy: str, resources: list[Json] | None = None, shape: list[Json] | None = None) -> Json:
    """Build plugin arguments that set the scoring strategy of NodeResourcesFit."""
    ratio = {"shape": shape} if shape else None
    return {
        "NodeResourcesFit": {
            "scoringStrategy": present(type=strategy, resources=resources, requestedToCapacityRatio=ratio)
        }
    }


def score_shape(scores: dict[int, int]) -> list[Json]:
    """Build a scoring function from scores by utilization."""
    return [{"utilization": utilization, "score": score} for utilization, score in scores.items()]


def enable(plugin: str, weight: int | None = None) -> Json:
    """Build a plugin set that enables a plugin."""
    return {"enabled": [present(name=plugin, weight=weight)]}


def disable(*plugins: str) -> Json:
    """Build a plugin set that disables plugins."""
    return {"disabled": named(*plugins)}
