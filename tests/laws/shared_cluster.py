"""A small, full cluster that a repository shares with other teams, and one pull request against it.

Add every new excuse or estimate of the gate here, as a change, a decoy or a bystander that would trigger it.
"""

import copy
from dataclasses import dataclass, field
from random import Random

from tests.support import manifests as m
from tests.support.cases import annotated, labeled, patched
from tests.support.check_clusters import running
from tests.support.crowded_clusters import csi_node

NODE_CPU = 4000
POOLS = {"general-1": "general", "general-2": "general", "fast-1": "fast", "side-1": "side"}
ZONES = dict.fromkeys(POOLS, "a")
PRIORITIES = {"filler": -10, "usual": 0, "urgent": 1000}
NAMESPACES = ("shop", "tools", "models")
SIDE_TAINT = {"key": "side", "effect": "NoSchedule"}
PREFERS_FAST = {
    "nodeAffinity": {
        "preferredDuringSchedulingIgnoredDuringExecution": [
            {
                "weight": 100,
                "preference": {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["fast"]}]},
            }
        ]
    }
}
AWAITED_CLASS = patched(m.storage_class(), metadata={"name": "awaited"})
AWAITED_CLAIM = m.manifest("v1", "PersistentVolumeClaim", "awaited", "models", spec=m.CLAIM_SPEC)
CHANGES = ("add-claim", "add-class", "grow", "shrink", "restart", "remove-workload", "remove-namespace")
DECOYS = ("more", "less", "removal")
"""They edit only `spare`, whose pool no other pod can use. Its new pods prefer another pool, so it frees nothing."""


def key_of(obj):
    return obj["kind"], obj["metadata"].get("namespace", ""), obj["metadata"]["name"]


@dataclass
class PullRequest:
    """The manifests after a change, and those that it removes."""

    head: list[dict]
    removed: list[dict] = field(default_factory=list)

    def named(self, name):
        return next(obj for obj in self.head if obj["kind"] == "Deployment" and obj["metadata"]["name"] == name)

    def resize(self, name, cpu):
        spec = self.named(name)["spec"]["template"]["spec"]
        spec["containers"][0]["resources"]["requests"]["cpu"] = f"{m.cpu_request(spec) + cpu}m"

    def remove(self, objects):
        self.removed += objects
        self.head = [obj for obj in self.head if obj not in objects]


class SharedCluster:
    """The `live` objects, of which the repository declares `base`."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._free = dict.fromkeys(POOLS, NODE_CPU)
        self.base = [m.manifest("v1", "Namespace", name) for name in NAMESPACES]
        self.live = [*self.base, m.storage_class(), m.pdb("nothing", maxUnavailable=1), *map(_node, POOLS)]
        self.live += [m.priority_class(name, value) for name, value in PRIORITIES.items()]
        self.live += [csi_node(name, 20) for name in POOLS]
        self._add_own_workloads()
        self._add_bystanders()
        self._add_pending_pods()

    def pull_request(self, change: str, decoy: str = "") -> PullRequest:
        request = PullRequest(copy.deepcopy(self.base))
        match change:
            case "add-claim":
                request.head.append(AWAITED_CLAIM)
            case "add-class":
                request.head.append(AWAITED_CLASS)
            case "grow":
                request.resize("api", self._growth)
            case "shrink":
                request.resize("web", -300)
            case "restart":
                request.named("api")["spec"]["template"]["spec"]["containers"][0]["image"] = "example.com/app:2"
            case "remove-workload":
                request.remove([request.named("web")])
            case "remove-namespace":
                request.remove([obj for obj in request.head if "tools" in key_of(obj)[1:]])
        if decoy == "removal":
            request.remove([request.named("spare")])
        elif decoy:
            request.resize("spare", 10 if decoy == "more" else -10)
        return request

    def _add_own_workloads(self) -> None:
        rng = self._rng
        self._growth = rng.choice([10, 10, 400])
        general = ["general-1", "general-2"]
        self.base += [
            self._run("shop", "web", rng.choice([600, 900]), general),
            self._run("shop", "api", rng.choice([150, 300]), general, affinity=PREFERS_FAST),
            self._run("shop", "spare", 500, ["side-1"], affinity=PREFERS_FAST, tolerations=[SIDE_TAINT]),
            self._bound_claim("tools", "wiki"),
            self._run("tools", "wiki", 200, ["general-1"], volumes=_volumes("wiki")),
        ]

    def _add_bystanders(self) -> None:
        rng = self._rng
        for namespace in NAMESPACES:
            if rng.random() < 0.4:
                self._bound_claim(namespace, "ledger")
            if rng.random() < 0.5:
                self._run(namespace, "ledger", 200, [rng.choice(["general-1", "general-2"])])
        for node in ("general-1", "general-2", "fast-1"):
            left = rng.choice([320, 400, 700, 780])
            halves = [rng.choice(["usual", "usual", "filler"]) for _ in range(2)]
            cpu = (self._free[node] - left) // 2
            for index, priority in enumerate(halves):
                self._run("models", f"{priority}-{node}-{index}", cpu, [node], priority=priority)

    def _add_pending_pods(self) -> None:
        rng = self._rng
        unbound = patched(AWAITED_CLAIM, metadata={"name": "unbound"}, spec={"storageClassName": "awaited"})
        self.live.append(unbound | {"status": {"phase": "Pending"}})
        for awaited, volumes in {"claim": _volumes("awaited"), "class": _volumes("unbound"), "room": []}.items():
            if volumes or rng.random() < 0.5:
                priority = rng.choice([*PRIORITIES, "urgent"])
                self._run("models", f"needs-{awaited}", rng.choice([300, 900, 1500]), [""], priority, volumes=volumes)

    def _run(self, namespace, name, cpu, nodes, priority="usual", **fields):
        spec = m.pod_spec(cpu, priorityClassName=priority, **fields)
        workload = m.workload("Deployment", name, spec, namespace, replicas=len(nodes))
        for obj in running(workload, *nodes, zones=ZONES):
            self.live.append(patched(obj, spec={"priority": PRIORITIES[priority]}) if obj["kind"] == "Pod" else obj)
        for node in filter(None, nodes):
            self._free[node] -= cpu
        return workload

    def _bound_claim(self, namespace, name):
        claim = m.manifest("v1", "PersistentVolumeClaim", name, namespace, spec=m.CLAIM_SPEC)
        uid = f"{namespace}-{name}"
        live = patched(claim, metadata={"uid": uid}, spec={"volumeName": f"pvc-{uid}"}, status={"phase": "Bound"})
        volume = patched(m.zonal_volume(live, "a"), spec={"persistentVolumeReclaimPolicy": "Delete"})
        self.live += [annotated(live, {"pv.kubernetes.io/bind-completed": "yes"}), volume]
        return claim


def _node(name):
    node = labeled(m.node(name, "a", NODE_CPU), {"pool": POOLS[name]})
    return node | {"spec": {"taints": [SIDE_TAINT] if POOLS[name] == "side" else []}}


def _volumes(claim_name):
    return [{"name": "data", "persistentVolumeClaim": {"claimName": claim_name}}]
