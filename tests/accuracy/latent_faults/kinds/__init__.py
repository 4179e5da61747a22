"""The modules of kinds, and the healthy cluster that they start from.

A kind is a generator function. It adapts the healthy objects of a `LatentCase` and yields the workload that will
suffer. It resumes when the pods run, and adds the edits that inject the fault. A module lists its kinds in `KINDS`.
"""

import random
from collections.abc import Callable
from importlib import import_module

from tests.accuracy.faults import builders as b
from tests.accuracy.faults import healthy
from tests.accuracy.faults.case import Case
from tests.accuracy.faults.names import object_path

MODULES = ["basic", "further"]
"""The choices of `--kinds`, besides `tight`."""

_GENERAL_NODES = 6
_STRATEGIES = [b.rolling("25%", "25%"), b.rolling(1, 0), b.rolling(0, 1), {"type": "Recreate"}]


class LatentCase(Case):
    def workload(self, *names: str) -> dict:
        """Return one of these workloads for editing, by default a service. A Deployment gets a random strategy."""
        name = self.rng.choice(names or ("web", "api", "cart", "gateway", "ledger"))
        workloads = (item for item in self.objects if item["kind"] in b.WORKLOAD_KINDS)
        item = next(item for item in workloads if item["metadata"]["name"] == name)
        if item["kind"] == "Deployment":
            item["spec"]["strategy"] = self.rng.choice(_STRATEGIES)
        return item

    def add(self, item: dict) -> dict:
        """Add an object to the healthy cluster, before the workloads that may refer to it."""
        self.objects.insert(len(self.objects) if item["kind"] in b.WORKLOAD_KINDS else 0, item)
        return item

    def remove(self, kind: str, namespace: str, name: str | None = None) -> None:
        """Remove objects from the healthy cluster."""
        for item in list(self.objects):
            metadata = item["metadata"]
            if (item["kind"], metadata.get("namespace")) == (kind, namespace) and name in (None, metadata["name"]):
                self.objects.remove(item)

    def delete(self, item: dict) -> None:
        self.edits.append({"method": "DELETE", "path": object_path(item), "body": None})

    def hosts(self, workload: dict) -> list[dict]:
        """Return the nodes that run a workload's pods."""
        return [node for node in self.all_nodes() if workload["metadata"]["name"] in self.apps_on(node)]


def new_case(seed: int) -> LatentCase:
    """Return the healthy cluster of `tests.accuracy.faults`, with two general nodes per zone to survive failures."""
    case = LatentCase(random.Random(f"latent-{seed}"), healthy.objects(seed), [])
    case.remove("DaemonSet", "platform", "node-exporter")  # a second one on every node only costs CPU time
    for index in range(len(case.nodes("general")), _GENERAL_NODES):
        case.add(b.node(case.rng, "general", b.ZONES[index % len(b.ZONES)], len(case.all_nodes())))
    return case


def for_seed(module_name: str, seed: int) -> tuple[str, Callable]:
    """Return the name and the function of a seed's kind."""
    kinds = import_module(f"{__name__}.{module_name}").KINDS
    kind = kinds[seed % len(kinds)]
    return kind.__name__.replace("_", "-"), kind
