"""A minimal model of Kubernetes objects for the checks, read from JSON. It imports nothing from kschedctl."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any

Data = Mapping[str, Any]

_SUFFIXES = {
    "m": Decimal("0.001"),
    "": Decimal(1),
    "k": Decimal(10**3),
    "M": Decimal(10**6),
    "G": Decimal(10**9),
    "Ki": Decimal(2**10),
    "Mi": Decimal(2**20),
    "Gi": Decimal(2**30),
    "Ti": Decimal(2**40),
}
HOST = "kubernetes.io/hostname"


def quantity(text: str | int) -> Decimal:
    """Parse a Kubernetes quantity."""
    text = str(text)
    number = text.rstrip("".join(set("".join(_SUFFIXES))))
    return Decimal(number) * _SUFFIXES[text[len(number) :]]


def matches(selector: Data | None, labels: Mapping[str, str]) -> bool:
    """Check labels against a label selector. A missing selector matches nothing, an empty one everything."""
    if selector is None:
        return False
    equal = all(labels.get(key) == value for key, value in (selector.get("matchLabels") or {}).items())
    return equal and all(requirement(expression, labels) for expression in selector.get("matchExpressions") or ())


def requirement(one: Data, labels: Mapping[str, str]) -> bool:
    """Check labels against one selector requirement."""
    value = labels.get(one["key"])
    wanted = one.get("values") or []
    match one["operator"]:
        case "In":
            return value in wanted
        case "NotIn":
            return value not in wanted
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
        case "Gt":
            return value is not None and int(value) > int(wanted[0])
        case "Lt":
            return value is not None and int(value) < int(wanted[0])
    raise ValueError(one["operator"])


@dataclass
class Node:
    name: str
    labels: dict[str, str]
    taints: list[Data]
    room: dict[str, Decimal]

    @classmethod
    def of(cls, data: Data, name: str = "") -> Node:
        spec = data.get("spec") or {}
        taints = [*(spec.get("taints") or ())]
        if spec.get("unschedulable"):
            taints.append({"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"})
        allocatable = {key: quantity(value) for key, value in data["status"]["allocatable"].items()}
        own = name or data["metadata"]["name"]
        labels = dict(data["metadata"].get("labels") or {})
        return cls(own, labels, taints, allocatable)


@dataclass
class Pod:
    """A pod, bound or pending."""

    namespace: str
    name: str
    labels: Mapping[str, str]
    spec: Data
    node: str | None = None
    workload: str = ""
    terminating: bool = False
    priority: int = 0
    asks: dict[str, Decimal] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.asks = dict(requests(self.spec))

    @property
    def full_name(self) -> str:
        return f"{self.namespace}/{self.name}"

    @property
    def ports(self) -> set[tuple[int, str]]:
        """Host ports with their protocols. The generated input never sets hostIP."""
        return {
            (port["hostPort"], port.get("protocol", "TCP"))
            for container in self.spec["containers"]
            for port in container.get("ports") or ()
            if port.get("hostPort")
        }

    @property
    def anti_affinity(self) -> Sequence[Data]:
        """The required terms."""
        return _required(self.spec, "podAntiAffinity")

    @property
    def affinity(self) -> Sequence[Data]:
        """The required terms."""
        return _required(self.spec, "podAffinity")

    @property
    def spread(self) -> list[Data]:
        """The DoNotSchedule topology spread constraints."""
        constraints = self.spec.get("topologySpreadConstraints") or ()
        return [constraint for constraint in constraints if constraint["whenUnsatisfiable"] == "DoNotSchedule"]


def _required(spec: Data, kind: str) -> Sequence[Data]:
    part = (spec.get("affinity") or {}).get(kind) or {}
    return part.get("requiredDuringSchedulingIgnoredDuringExecution") or ()


def requests(spec: Data) -> Iterator[tuple[str, Decimal]]:
    """Yield a pod's requests: the sum of its containers or its largest init container, whichever is greater."""
    sums: dict[str, Decimal] = {"pods": Decimal(1)}
    for container in spec["containers"]:
        for name, value in _requests(container):
            sums[name] = sums.get(name, Decimal(0)) + value
    for container in spec.get("initContainers") or ():
        for name, value in _requests(container):
            sums[name] = max(sums.get(name, Decimal(0)), value)
    yield from sums.items()


def _requests(container: Data) -> Iterator[tuple[str, Decimal]]:
    resources = container.get("resources") or {}
    asked = {**(resources.get("limits") or {}), **(resources.get("requests") or {})}
    return ((name, quantity(value)) for name, value in asked.items())


def tolerates(spec: Data, taint: Data) -> bool:
    return any(_bears(toleration, taint) for toleration in spec.get("tolerations") or ())


def _bears(toleration: Data, taint: Data) -> bool:
    if toleration.get("effect") and toleration["effect"] != taint["effect"]:
        return False
    if toleration.get("operator", "Equal") == "Exists":
        return not toleration.get("key") or toleration["key"] == taint["key"]
    return toleration.get("key") == taint["key"] and toleration.get("value", "") == taint.get("value", "")


def selects(spec: Data, node: Node) -> bool:
    """Check a node against a pod's node selector and required node affinity."""
    if any(node.labels.get(key) != value for key, value in (spec.get("nodeSelector") or {}).items()):
        return False
    part = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    required = part.get("requiredDuringSchedulingIgnoredDuringExecution")
    if not required:
        return True
    return any(_term(term, node) for term in required["nodeSelectorTerms"])


def _term(term: Data, node: Node) -> bool:
    labels = term.get("matchExpressions") or ()
    fields = term.get("matchFields") or ()
    return bool(labels or fields) and (
        all(requirement(expression, node.labels) for expression in labels)
        and all(requirement(expression, {"metadata.name": node.name}) for expression in fields)
    )
