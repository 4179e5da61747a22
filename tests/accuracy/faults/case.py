"""The change that a kind of fault makes, and its ground truth."""

import copy
import random
from dataclasses import dataclass, field

from tests.accuracy.faults import builders as b
from tests.accuracy.faults.names import create_path, key, object_path

_SHIPPED_APPS = {"shop": ["web", "api", "cart"], "payments": ["gateway", "ledger"]}


@dataclass
class Fault:
    """The ground truth of one injected change."""

    victim: str  # the workload that suffers, as NAMESPACE/KIND/NAME
    objects: list[str]  # the objects at fault; naming one is enough
    field: str  # a pattern for the JSON pointer of the faulty field
    words: str  # a pattern for the field or its value in a sentence
    kind: str = ""


def own_fault(victim: dict, field: str, words: str) -> Fault:
    """Return a fault in the victim's own manifest."""
    return fault_in([victim], victim, field, words)


def fault_in(culprits: list[dict], victim: dict, field: str, words: str) -> Fault:
    return Fault(key(victim), [key(item) for item in culprits], field, words)


@dataclass
class Case:
    """The running cluster, and the steps that faults add to it. The steps run in the order of these fields."""

    rng: random.Random
    objects: list[dict]
    pods: list[dict]
    namespace: str = "shop"  # in which a fault picks its workload; a second fault gets another one
    setup: list[dict] = field(default_factory=list)  # objects that belong to the healthy state
    edits: list[dict] = field(default_factory=list)  # API calls that are not checked beforehand
    release: list[dict] = field(default_factory=list)  # objects for kubectl apply
    drain: list[str] = field(default_factory=list)  # nodes for kubectl drain, instead of a release
    afterwards: list[dict] = field(default_factory=list)  # API calls

    def get(self, name: str) -> dict:
        """Return a copy of a workload."""
        workloads = (item for item in self.objects + self.setup if item["kind"] in b.WORKLOAD_KINDS)
        return copy.deepcopy(next(item for item in workloads if item["metadata"]["name"] == name))

    def ship(self, *names: str) -> dict:
        """Release a new image of one of these workloads, by default of one in `namespace`. Return it for editing."""
        item = self.get(self.rng.choice(names or _SHIPPED_APPS[self.namespace]))
        b.set_image(item, "1.1")
        self.release.append(item)
        return item

    def add_to_setup(self, item: dict) -> dict:
        """Add an object to the healthy state, and return a copy for editing."""
        self.setup.append(item)
        return copy.deepcopy(item)

    def ship_new(self, item: dict) -> dict:
        """Add a workload to the healthy state, and release a new image of it. Return it for editing."""
        item = self.add_to_setup(item)
        b.set_image(item, "1.1")
        self.release.append(item)
        return item

    def patch(self, item: dict, body: dict, subresource: str = "") -> None:
        self.edits.append({"method": "PATCH", "path": object_path(item) + subresource, "body": body})

    def create(self, item: dict) -> None:
        self.edits.append({"method": "POST", "path": create_path(item), "body": item})

    def all_nodes(self) -> list[dict]:
        return [item for item in self.objects if item["kind"] == "Node"]

    def nodes(self, value: str, label: str = b.POOL) -> list[dict]:
        return [node for node in self.all_nodes() if node["metadata"]["labels"].get(label) == value]

    def pods_on(self, node: dict) -> list[dict]:
        return [pod for pod in self.pods if pod["spec"]["nodeName"] == node["metadata"]["name"]]

    def apps_on(self, node: dict) -> list[str]:
        return sorted(pod["metadata"]["labels"]["app"] for pod in self.pods_on(node))

    def free_cpu(self, node: dict) -> int:
        allocatable = int(node["status"]["allocatable"]["cpu"].removesuffix("m"))
        return allocatable - sum(b.cpu_request(self.get(app)) for app in self.apps_on(node))
