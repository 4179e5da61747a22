"""Generate a seeded cluster in three zones, with five DaemonSets and about 28 pods per node.

Deployments and DaemonSets appear only as owners, because kube-scheduler does not watch them.
"""

from __future__ import annotations

import random
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count
from typing import NamedTuple

from tests.benchmarks.kube_scheduler import templates
from tests.benchmarks.kube_scheduler.templates import Data, Template, Traits

ZONES = ("us-east-2a", "us-east-2b", "us-east-2c")
MIN_NODES = 2 * len(ZONES)
_INSTANCE_TYPES = (
    ("m7i.2xlarge", 7_910, 30_100),
    ("m7i.4xlarge", 15_890, 60_200),
    ("r7i.2xlarge", 7_910, 61_800),
)
"""Name, allocatable millicores and allocatable MiB."""
_DAEMON_SETS = ("aws-node", "kube-proxy", "ebs-csi-node", "fluent-bit", "node-exporter")
_DAEMON_CPU = 50
_DAEMON_MEMORY = 100
_CPU_SHARE = 0.65
"""The share of the remaining cpu that Deployments request, which just fits into two zones."""


class Item(NamedTuple):
    """An object: its template and the values of the placeholders."""

    template: Template
    traits: Traits
    values: Data


@dataclass(order=True)
class _FreeCapacity:
    cpu: int
    memory: int
    name: str
    zone: str


class ProductionCluster:
    """Generates the objects once. It keeps only the nodes in memory."""

    def __init__(self, node_count: int, seed: int) -> None:
        self._node_count = node_count
        self._rng = random.Random(seed)
        self._nodes: list[_FreeCapacity] = []

    def items(self) -> Iterator[Item]:
        yield from map(self._node, range(self._node_count))
        for name in _DAEMON_SETS:
            values = self._workload(name, "kube-system", _DAEMON_CPU, _DAEMON_MEMORY)
            owner = self._with_identity(values)
            traits = Traits(is_daemon_set=True)
            yield from (self._pod(traits, owner, node, _DAEMON_CPU, _DAEMON_MEMORY) for node in self._nodes)
        yield from self._deployments()

    def _node(self, index: int) -> Item:
        instance_type, cpu, memory = self._rng.choice(_INSTANCE_TYPES)
        name = f"ip-10-{index >> 8}-{index & 255}-{self._rng.randrange(4, 255)}.us-east-2.compute.internal"
        zone = ZONES[index % len(ZONES)]
        self._nodes.append(_FreeCapacity(cpu, memory, name, zone))
        values: Data = {"name": name, "zone": zone, "type": instance_type}
        values |= {"cpu": f"{cpu}m", "memory": f"{memory * 1024}Ki"}
        apps = self._rng.sample(range(3 * self._node_count + templates.IMAGE_COUNT), templates.IMAGE_COUNT)
        for i, app in enumerate(apps):
            values[f"image{i}"] = f"registry.example.com/app-{app}:v1"
            values[f"size{i}"] = (30 + app * 37 % 450) * 10**6
        return self._item(templates.node, Traits(), values)

    def _deployments(self) -> Iterator[Item]:
        rng = self._rng
        zones = [self._nodes[i :: len(ZONES)] for i in range(len(ZONES))]
        unassigned_cpu = _CPU_SHARE * sum(node.cpu for node in self._nodes)
        for index in count():
            cpu = 10 * rng.randint(5, 54)
            memory = 32 * rng.randint(4, 47)
            replicas = max(2, min(int(2 * rng.paretovariate(1.2)), self._node_count // 4))
            unassigned_cpu -= cpu * replicas
            if unassigned_cpu < 0:
                return
            traits = Traits(spread=index % 3 == 0, anti_affinity=index % 2 == 0)
            values = self._workload(f"app-{index}", f"team-{index % 40}", cpu, memory)
            values |= {"replicas": replicas, "desired": replicas - 1, "hash": self._suffix(10)}
            yield self._item(templates.service, traits, values)
            yield self._item(templates.disruption_budget, traits, values)
            deployment = self._with_identity(values)
            yield (replica_set := self._owned(templates.replica_set, traits, deployment, values["hash"]))
            first_zone = rng.randrange(len(zones))
            for replica in range(replicas):
                emptiest = max(rng.choices(zones[(first_zone + replica) % len(zones)], k=8))
                yield self._pod(traits, replica_set.values, emptiest, cpu, memory)

    def _workload(self, name: str, namespace: str, cpu: int, memory: int) -> Data:
        values = {f"env{i}": self._suffix(24) for i in range(templates.ENV_COUNT)}
        values |= {"cpu": f"{cpu}m", "memory": f"{memory}Mi"}
        return values | {"name": name, "app": name, "namespace": namespace, "tag": "v1"}

    def _pod(self, traits: Traits, owner: Data, node: _FreeCapacity, cpu: int, memory: int) -> Item:
        node.cpu -= cpu
        node.memory -= memory
        # Kubernetes uses five characters, but retries when a name is taken.
        pod = self._owned(templates.running_pod, traits, owner, self._suffix(9))
        container = self._rng.randbytes(32).hex()
        pod.values.update(node=node.name, zone=node.zone, token=self._suffix(5), container=container)
        return pod

    def _owned(self, template: Template, traits: Traits, owner: Data, suffix: str) -> Item:
        name = owner["name"]
        values = {"name": f"{name}-{suffix}", "owner": name, "owner_uid": owner["uid"]}
        return self._item(template, traits, owner | values)

    def _item(self, template: Template, traits: Traits, values: Data) -> Item:
        return Item(template, traits, self._with_identity(values))

    def _with_identity(self, values: Data) -> Data:
        created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(1_790_000_000 + self._rng.getrandbits(21)))
        uid = str(uuid.UUID(bytes=self._rng.randbytes(16)))
        return values | {"time": created, "uid": uid}

    def _suffix(self, length: int) -> str:
        return "".join(self._rng.choices("bcdfghjklmnpqrstvwxz", k=length))
