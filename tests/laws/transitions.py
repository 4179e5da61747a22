"""For each kind of change, a cluster before it and after it. Both are built without kschedctl.

Every pod of `web` needs a node of its own, so a cluster either has a spare node or is full. Each change turns one
into the other, and leaves the scheduler no choice. Every question depends on that spare node.
"""

from dataclasses import dataclass, field, replace

from tests.laws.changes import Change, cpu_patches
from tests.laws.clusters import WEB, hpa
from tests.laws.files import write_objects
from tests.support import manifests as m
from tests.support.autoscaled_nodes import cluster_autoscaler, node_group_name
from tests.support.recommendations import scan, vpa
from tests.support.running_workloads import on_nodes

LARGE_CPU = 3000
_SMALL_CPU = 100
_SSD = {"disk": "ssd"}


def large_deployment(name: str, replicas: int = 1) -> dict:
    # With a surge, `replace-pool` and `plan --shrink` would keep the spare node for the next rollout.
    strategy = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
    return m.deployment(name, replicas, m.pod_spec(LARGE_CPU, nodeSelector=_SSD), strategy=strategy)


def write_release(manifest: dict) -> None:
    """Replace the manifests of every question."""
    write_objects("new.json", [manifest])
    write_objects("release.json", [manifest])


@dataclass(frozen=True)
class State:
    """A cluster in which `web` runs on the first nodes, and `on_n3` has the objects of another workload."""

    nodes: int = 3
    replicas: int = 2
    n3_spec: dict = field(default_factory=dict)
    n3_labels: dict = field(default_factory=dict)
    on_n3: list[dict] = field(default_factory=list)
    surges: bool = False
    max_replicas: int | None = None
    max_new_nodes: int | None = None
    options: str = ""

    def objects(self) -> list[dict]:
        names = [f"n{number}" for number in range(1, self.nodes + 1)]
        nodes = [self._node(name) for name in names]
        web = large_deployment("web", self.replicas)
        if self.surges:
            del web["spec"]["strategy"]
        objects = [*nodes, *on_nodes(web, *names[: self.replicas]), *self.on_n3]
        objects += [m.manifest("v1", "Namespace", name) for name in (m.NAMESPACE, "default", "kube-system")]
        objects += [m.pdb("web", maxUnavailable=1), vpa("web", "900m")]
        objects += [m.priority_class("low", -5), m.priority_class("high", 1000)]
        if self.max_replicas:
            objects.append(hpa(self.max_replicas))
        if self.max_new_nodes is not None:
            objects += cluster_autoscaler(nodes, self.max_new_nodes)
        return objects

    def _node(self, name: str) -> dict:
        node = m.node(name)
        node["metadata"]["labels"] |= _SSD
        if name == "n3":
            node["metadata"]["labels"] |= self.n3_labels
            node["spec"] |= self.n3_spec
        return node

    def write(self, name: str = "cluster.json") -> str:
        """Write the cluster, and a release that needs the spare node."""
        write_release(large_deployment("new"))
        return write_objects(name, self.objects())


@dataclass(frozen=True)
class Transition:
    before: State
    change: Change
    after: State


def _with_filler(cpu: int, **fields) -> State:
    return State(on_n3=on_nodes(m.deployment("filler", 1, m.pod_spec(cpu, **fields)), "n3"))


SPARE = State()
FULL = State(nodes=2)
_CORDONED = State(n3_spec={"unschedulable": True})
_SCALED = State(replicas=3)
_FILLED = _with_filler(LARGE_CPU)
_PREFERS_N3 = {
    "nodeAffinity": {
        "preferredDuringSchedulingIgnoredDuringExecution": [
            {
                "weight": 100,
                "preference": {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": ["n3"]}]},
            }
        ]
    }
}
_OVERSIZED = _with_filler(LARGE_CPU, affinity=_PREFERS_N3)
_RESIZED = _with_filler(_SMALL_CPU, affinity=_PREFERS_N3)
_BARE_POD = m.pod("filler", m.pod_spec(LARGE_CPU, nodeName="n3")) | {"status": {"phase": "Running"}}
_AUTOSCALED = State(nodes=2, max_new_nodes=1, options="--autoscale")

_TRANSITIONS = [
    Transition(SPARE, Change("cordon", "n3"), _CORDONED),
    Transition(_CORDONED, Change("uncordon", "n3"), SPARE),
    Transition(SPARE, Change("drain", "n3"), _CORDONED),
    Transition(SPARE, Change("taint", "n3 dedicated=batch:NoSchedule"), State(n3_spec={"taints": [m.POOL_TAINT]})),
    Transition(SPARE, Change("label", "n3 disk=hdd"), State(n3_labels={"disk": "hdd"})),
    Transition(SPARE, Change("remove-node", "n3"), FULL),
    Transition(State(n3_labels={"rack": "r2"}), Change("fail-domain", "rack=r2"), FULL),
    Transition(FULL, Change("add-node", "like=n1"), SPARE),
    Transition(SPARE, Change("replace-pool", "general=2"), FULL),
    Transition(SPARE, Change("scale", f"{WEB}=3"), _SCALED),
    Transition(SPARE, Change("grow", "50%"), _SCALED),
    Transition(State(max_replicas=3), Change("replicas", "max"), State(replicas=3, max_replicas=3)),
    Transition(SPARE, Change("add-object", m.deployment("filler", 1, m.pod_spec(LARGE_CPU))), _FILLED),
    Transition(_FILLED, Change("delete", "shop/deployment/filler"), SPARE),
    Transition(State(on_n3=[_BARE_POD]), Change("evict", "shop/pod/filler"), SPARE),
    Transition(
        _FILLED, Change("priority", "shop/deployment/filler=low"), _with_filler(LARGE_CPU, priorityClassName="low")
    ),
    Transition(_OVERSIZED, Change("right-size", {"scans": [scan("filler", _SMALL_CPU / 1000)]}), _RESIZED),
    *(Transition(_OVERSIZED, patch, _RESIZED) for patch in cpu_patches("filler", _SMALL_CPU).values()),
    Transition(replace(_AUTOSCALED, options="--no-autoscale"), Change("autoscale", True), _AUTOSCALED),
    Transition(
        replace(_AUTOSCALED, max_new_nodes=0),
        Change("pool-limit", {"nodeGroup": node_group_name("general-a"), "maxSize": 3}),
        _AUTOSCALED,
    ),
]
TRANSITIONS = {transition.change.kind: transition for transition in _TRANSITIONS}
