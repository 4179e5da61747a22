"""The cluster that every pod group scenario builds up."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from tools.recorder.scenarios import api, constraints, draw
from tools.recorder.scenarios.api import (
    HOSTNAME,
    ZONE,
    Json,
    first_container,
    present,
    set_requests,
)
from tools.recorder.scenarios.draw import ZONES
from tools.recorder.scenarios.rng import Rng

TOPOLOGY_GATE = "TopologyAwareWorkloadScheduling"
PREEMPTION_GATE = "WorkloadAwarePreemption"


class GroupCluster:
    """A scenario under construction, with the alpha PodGroup API of 1.36 or the beta API of later versions."""

    def __init__(self, rng: Rng, *, alpha: bool = False) -> None:
        self.rng = rng
        self.alpha = alpha
        self.objects: list[Json] = []
        self.pending: list[Json] = []
        self.priorities: dict[str | None, int] = {None: 0}
        self.gates = {"GenericWorkload": True}
        if alpha:
            self.gates["GangScheduling"] = True

    @property
    def nodes(self) -> list[Json]:
        """The nodes added so far."""
        return api.of_kind(self.objects, "Node")

    @property
    def has_group_priority(self) -> bool:
        """Whether a PodGroup can have its own PriorityClass."""
        return not self.alpha or PREEMPTION_GATE in self.gates

    def scenario(self, config: Json | None = None) -> Json:
        """Return the finished scenario."""
        return api.scenario(self.objects, self.pending, config, self.gates)

    def enable(self, gate: str) -> None:
        """Enable a feature gate. Group preemption has its own gate only in the alpha API."""
        if self.alpha or gate != PREEMPTION_GATE:
            self.gates[gate] = True

    def random_node_name(self) -> str:
        """Draw the name of a node."""
        return draw.name_from(self.rng, self.nodes)

    def add_nodes(self, count: int, cpus: Sequence[str], *, tainted: float, racks: int = 0) -> None:
        """Add random nodes, nearly all of which have a zone label and, with `racks`, a rack label."""
        rng = self.rng
        for index in range(count):
            node = draw.node(rng, f"n{index}", tainted=tainted, cordoned=0.03, extended=0)
            labels = node["metadata"]["labels"]
            labels.pop(ZONE, None)
            if rng.chance(0.95):
                labels[ZONE] = rng.choice(ZONES)
            if racks and rng.chance(0.95):
                labels["rack"] = f"r{rng.randint(1, racks)}"
            capacity = {"cpu": rng.choice(cpus), "memory": rng.pick("8Gi", "8Gi", "16Gi"), "pods": "110"}
            node["status"] = {"capacity": capacity, "allocatable": dict(capacity)}
            self.objects.append(node)

    def add_priority_classes(self, values: dict[str, int], policy: str | None = None) -> None:
        """Add PriorityClasses from their values by name."""
        for name, value in values.items():
            self.objects.append(api.priority_class(name, value, policy))
            self.priorities[name] = value

    def group(
        self,
        name: str,
        min_count: int | None,
        class_name: str | None = None,
        *,
        namespace: str = "default",
        disruption: str | None = None,
        topology_key: str | None = None,
        parent: str | None = None,
    ) -> Json:
        """Build a PodGroup, which is a gang if it has a minimum count."""
        spec = self._group_spec(present(minCount=min_count), class_name, disruption, topology_key, parent)
        if parent:
            spec["workloadRef"] = {"workloadName": "w", "templateName": name}
        api_version = "scheduling.k8s.io/v1alpha2" if self.alpha else "scheduling.k8s.io/v1beta1"
        return api.manifest(api_version, "PodGroup", name, {"namespace": namespace}, spec=spec)

    def add_group(self, name: str, min_count: int | None, class_name: str | None = None, **options: Any) -> None:
        """Add a PodGroup, with the options of `group`."""
        self.objects.append(self.group(name, min_count, class_name, **options))

    def add_composite(
        self,
        name: str,
        min_groups: int | None,
        class_name: str | None,
        *,
        topology_key: str | None,
        disruption: str | None,
        parent: str | None = None,
    ) -> None:
        """Add a CompositePodGroup."""
        spec = self._group_spec(present(minGroupCount=min_groups), class_name, disruption, topology_key, parent)
        spec["workloadRef"] = {"workloadName": "w", "templateName": name}
        self.objects.append(
            api.manifest("scheduling.k8s.io/v1alpha3", "CompositePodGroup", name, {"namespace": "default"}, spec=spec)
        )

    def _group_spec(
        self, gang: Json, class_name: str | None, disruption: str | None, topology_key: str | None, parent: str | None
    ) -> Json:
        spec = present(
            schedulingPolicy={"gang": gang} if gang else {"basic": {}},
            priorityClassName=class_name,
            parentCompositePodGroupName=parent,
        )
        if disruption:
            spec["disruptionMode"] = (
                {"all": "PodGroup", "single": "Pod"}[disruption] if self.alpha else {disruption: {}}
            )
        if topology_key:
            spec["schedulingConstraints"] = {"topology": [{"key": topology_key}]}
        return spec

    def _pod(self, name: str, group: str | None, cpu: str, memory: str | None, namespace: str) -> Json:
        pod = draw.pod(self.rng, name, namespace=namespace, no_requests=0, init=0, two_containers=0)
        set_requests(pod, cpu=cpu, memory=memory)
        if group:
            pod["spec"]["schedulingGroup"] = {"podGroupName": group}
        return pod

    def add_pending(
        self,
        name: str,
        group: str | None,
        cpu: str,
        class_name: str | None = None,
        memory: str | None = None,
        namespace: str = "default",
    ) -> Json:
        """Add and return a pod to schedule."""
        pod = self._pod(name, group, cpu, memory, namespace)
        pod["spec"] |= present(priorityClassName=class_name)
        self.pending.append(pod)
        return pod

    def add_running(
        self, name: str, node_name: str, cpu: str, priority: int, group: str | None = None, namespace: str = "default"
    ) -> Json:
        """Add and return a running pod."""
        rng = self.rng
        pod = self._pod(name, group, cpu, None, namespace)
        pod["spec"].update(nodeName=node_name, priority=priority)
        started = f"{draw.date_and_hour(rng)}:{rng.randint(10, 59)}:{rng.randint(10, 59)}Z"
        pod["status"] = {"phase": "Running", "startTime": started}
        self.objects.append(pod)
        return pod

    def add_load(
        self, max_count: int, cpus: Sequence[str] = ("500m", "1", "2"), priorities: Sequence[int] = (0, 0, 2000)
    ) -> None:
        """Add running pods that belong to no group."""
        for index in self.rng.indexes(0, max_count):
            self.add_running(f"e{index}", self.random_node_name(), self.rng.choice(cpus), self.rng.choice(priorities))


def constrain_members(rng: Rng, members: list[Json]) -> None:
    """Give the pods of a group the same app label and at most one shared scheduling constraint."""
    app = rng.pick("web", "db")
    spec: Json = {}
    roll = rng.random()
    if roll < 0.15:
        spec["nodeSelector"] = {"disk": "ssd"}
    elif roll < 0.27:
        spec["tolerations"] = constraints.tolerations(rng)
    elif roll < 0.4:
        spec["topologySpreadConstraints"] = constraints.spread(rng, app, (ZONE, HOSTNAME))
    elif roll < 0.52:
        spec["affinity"] = api.required_pod_affinity(
            rng.pick("podAffinity", "podAntiAffinity"), rng.pick(ZONE, HOSTNAME), app
        )
    elif roll < 0.6:
        if affinity := constraints.node_affinity(rng):
            spec["affinity"] = {"nodeAffinity": affinity}
    elif roll < 0.66:
        for pod in members:
            constraints.host_ports(rng)  # unused, but the seeds of recorded cases depend on these draws
            first_container(pod)["ports"] = [{"containerPort": 80, "hostPort": 8080}]
    for pod in members:
        pod["metadata"]["labels"]["app"] = app
        pod["spec"] |= spec
