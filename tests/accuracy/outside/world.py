"""A command's input as a cluster state, with the requested changes applied."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from tests.accuracy.outside.objects import Data, Node, Pod, selects, tolerates
from tests.accuracy.outside.state import State

_WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet", "Job")


class World:
    """A command's input, with the requested changes applied.

    Attributes:
        state: The initial cluster state.
        templates: Pod template of each workload.
        wanted: Desired pod count of each workload. A bare pod counts as a workload with one replica.
        displaced: Pods that the changes evict and that controllers recreate.
        lost: Pods that the changes delete permanently.
        waiting: Pods that are initially pending.
    """

    def __init__(
        self, objects: Sequence[Data], release: Sequence[Data] = (), changes: Iterable[tuple[str, str]] = ()
    ) -> None:
        self._classes = {o["metadata"]["name"]: o["value"] for o in objects if o["kind"] == "PriorityClass"}
        self._owners = {
            o["metadata"]["name"]: f"Deployment/{o['metadata']['ownerReferences'][0]['name']}"
            for o in objects
            if o["kind"] == "ReplicaSet"
        }
        self.budgets = [o for o in objects if o["kind"] == "PodDisruptionBudget"]
        replaced = {_key(o) for o in release if o["kind"] in _WORKLOADS}
        now = {_key(o): o for o in [*objects, *release] if o["kind"] in _WORKLOADS}
        self.templates: dict[str, Data] = {key: obj["spec"]["template"] for key, obj in now.items()}
        self.wanted: dict[str, int] = {
            key: obj["spec"].get("replicas", obj["spec"].get("parallelism", 0)) for key, obj in now.items()
        }
        self.displaced: list[Pod] = []
        self.lost: list[Pod] = []
        self.waiting: dict[str, Pod] = {}
        nodes = {o["metadata"]["name"]: Node.of(o) for o in objects if o["kind"] == "Node"}
        emptied, gone = self._changed(nodes, changes)
        self.state = State(node for name, node in nodes.items() if name not in gone)
        for pod in (self._pod(o) for o in objects if o["kind"] == "Pod"):
            if pod.workload not in replaced or pod.workload.startswith("DaemonSet/"):
                self._put(pod, emptied, gone)
        self._count_daemons()

    def _changed(self, nodes: dict[str, Node], changes: Iterable[tuple[str, str]]) -> tuple[set[str], set[str]]:
        """Apply the changes and return the drained nodes and the removed nodes."""
        emptied = set()
        gone = set()
        for kind, what in changes:
            match kind:
                case "drain":
                    emptied.add(what)
                    nodes[what].taints.append(_CORDON)
                case "remove-node":
                    gone.add(what)
                case "cordon":
                    nodes[what].taints.append(_CORDON)
                case "taint":
                    name, _, taint = what.partition(" ")
                    pair, _, effect = taint.partition(":")
                    key, _, value = pair.partition("=")
                    nodes[name].taints.append({"key": key, "value": value, "effect": effect})
                case "scale":
                    workload, _, count = what.partition("=")
                    kind_, _, name = workload.partition("/")
                    self.wanted[f"{_named(kind_)}/{name}"] = int(count)
                case "add-node":
                    like, _, count = what.removeprefix("like=").partition("=")
                    for copy in _copies(nodes[like], int(count)):
                        assert copy.name not in nodes
                        nodes[copy.name] = copy
        return emptied, gone

    def _put(self, pod: Pod, emptied: set[str], gone: set[str]) -> None:
        """Add an input pod to its node, or record that the changes displace or delete it."""
        daemon = pod.workload.startswith("DaemonSet/")
        bare = pod.workload.startswith("Pod/")
        if pod.node in gone or (pod.node in emptied and not daemon):
            if pod.workload in self.templates and not daemon:
                self.displaced.append(pod)
            elif not daemon:
                self.lost.append(pod)
            if pod.node not in gone:
                self.state.put(pod.full_name, replace(pod, terminating=True))
        elif pod.node is None:
            self.waiting[pod.full_name] = pod
        else:
            self.state.put(pod.full_name, pod)
        if bare and pod not in self.lost:
            self.wanted[pod.workload] = 1

    def _count_daemons(self) -> None:
        """Compute the desired pod count of each DaemonSet. A running pod stays unless a taint evicts it."""
        for key, template in self.templates.items():
            if key.startswith("DaemonSet/"):
                there = {pod.node for pod in self.state.pods.values() if pod.workload == key}
                self.wanted[key] = sum(
                    name in there or _takes_daemon(template["spec"], node) for name, node in self.state.nodes.items()
                )

    def _pod(self, data: Data) -> Pod:
        meta = data["metadata"]
        owners = meta.get("ownerReferences") or [{"kind": "Pod", "name": meta["name"]}]
        owner = self.top(f"{owners[0]['kind']}/{owners[0]['name']}")
        spec = data["spec"]
        priority = spec.get("priority", 0)
        return Pod(
            meta["namespace"],
            meta["name"],
            meta.get("labels") or {},
            spec,
            spec.get("nodeName"),
            owner,
            priority=priority,
        )

    def top(self, owner: str) -> str:
        """Resolve an owner to its top-level workload."""
        own = owner.removeprefix("default/")
        kind, _, name = own.partition("/")
        return self._owners[name] if kind == "ReplicaSet" else own

    def made(self, full_name: str, workload: str, node: str | None = None) -> Pod:
        """Build a pod from a workload's template, as its controller would."""
        template = self.templates[workload]
        spec = template["spec"]
        if workload.startswith("DaemonSet/"):
            spec = {**spec, "tolerations": [*(spec.get("tolerations") or ()), _ANYTHING]}
        namespace, _, name = full_name.partition("/")
        priority = self._classes.get(spec.get("priorityClassName", ""), 0)
        return Pod(namespace, name, template["metadata"]["labels"], spec, node, workload, priority=priority)


_CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
_ANYTHING = {"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}


def _key(data: Data) -> str:
    return f"{data['kind']}/{data['metadata']['name']}"


def _named(kind: str) -> str:
    return next(workload_kind for workload_kind in _WORKLOADS if workload_kind.lower() == kind)


def _copies(model: Node, count: int) -> Iterator[Node]:
    """Yield copies named NAME-new-1 and so on, without the cordon taint that the changes added."""
    for number in range(1, count + 1):
        name = f"{model.name}-new-{number}"
        labels = model.labels | {"kubernetes.io/hostname": name}
        taints = [taint for taint in model.taints if taint is not _CORDON]
        yield Node(name, labels, taints, model.room)


def _takes_daemon(spec: Data, node: Node) -> bool:
    hard = (taint for taint in node.taints if taint["effect"] in ("NoSchedule", "NoExecute"))
    bears = {**spec, "tolerations": [*(spec.get("tolerations") or ()), _ANYTHING]}
    return selects(spec, node) and all(tolerates(bears, taint) for taint in hard)
