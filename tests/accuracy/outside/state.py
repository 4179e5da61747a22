"""The cluster state at one moment, and the rules that exclude a pod from a node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from decimal import Decimal

from tests.accuracy.outside.objects import Data, Node, Pod, matches, selects, tolerates


class State:
    """Nodes and the pods on them."""

    def __init__(self, nodes: Iterable[Node]) -> None:
        self.nodes = {node.name: node for node in nodes}
        self.pods: dict[str, Pod] = {}
        self._on: dict[str, dict[str, Pod]] = {name: {} for name in self.nodes}

    def add(self, node: Node) -> None:
        self.nodes[node.name] = node
        self._on[node.name] = {}

    def put(self, key: str, pod: Pod) -> None:
        """Add a bound or pending pod."""
        assert key not in self.pods, f"{key} already exists"
        self.pods[key] = pod
        if pod.node is not None:
            self._on[pod.node][key] = pod

    def bind(self, key: str, node: str) -> None:
        self.pods[key].node = node
        self._on[node][key] = self.pods[key]

    def take(self, key: str) -> Pod:
        """Remove a pod and return it."""
        pod = self.pods.pop(key)
        if pod.node is not None:
            del self._on[pod.node][key]
        return pod

    def on(self, node: str) -> Iterable[Pod]:
        """Return the pods on a node."""
        return self._on[node].values()

    def used(self, node: str) -> Mapping[str, Decimal]:
        """Sum the requests of the pods on a node."""
        sums: dict[str, Decimal] = {}
        for pod in self.on(node):
            for name, value in pod.asks.items():
                sums[name] = sums.get(name, Decimal(0)) + value
        return sums

    def overcommitted(self, node: str) -> list[str]:
        """Return the resources whose requests exceed the node's allocatable."""
        allocatable = self.nodes[node].room
        return [name for name, value in self.used(node).items() if value > allocatable.get(name, 0)]

    def forbids(self, pod: Pod, name: str, *, between_pods: bool = True) -> Iterator[str]:
        """Yield the reasons why a pod cannot be scheduled on a node now.

        Args:
            pod: An unbound pod.
            name: The node name.
            between_pods: Also check topology spread and inter-pod affinity, which later pods may violate.
        """
        node = self.nodes[name]
        used = self.used(name)
        for resource, asked in pod.asks.items():
            if asked and used.get(resource, 0) + asked > node.room.get(resource, 0):
                yield f"{resource}: {used.get(resource, 0)} + {asked} of {node.room.get(resource, 0)}"
        for taint in node.taints:
            if taint["effect"] in ("NoSchedule", "NoExecute") and not tolerates(pod.spec, taint):
                yield f"taint {taint['key']}"
        if not selects(pod.spec, node):
            yield "node selector or affinity"
        taken = {port for other in self.on(name) for port in other.ports}
        if taken & pod.ports:
            yield f"host ports {sorted(taken & pod.ports)}"
        if between_pods:
            yield from self._apart(pod, node)
            yield from self._together(pod, node)
            yield from self._spread(pod, node)

    def _apart(self, pod: Pod, node: Node) -> Iterator[str]:
        for other in self.pods.values():
            if other.node is None:
                continue
            there = self.nodes[other.node]
            for term, term_owner, whom in ((t, pod, other) for t in pod.anti_affinity):
                if _meets(term, term_owner, whom) and _same(term, node, there):
                    yield f"anti-affinity to {other.full_name}"
            for term, term_owner, whom in ((t, other, pod) for t in other.anti_affinity):
                if _meets(term, term_owner, whom) and _same(term, node, there):
                    yield f"anti-affinity of {other.full_name}"

    def _together(self, pod: Pod, node: Node) -> Iterator[str]:
        terms = pod.affinity
        if not terms:
            return
        placed = [other for other in self.pods.values() if other.node is not None]
        met = [other for other in placed if all(_meets(term, pod, other) for term in terms)]
        for term in terms:
            if not any(_same(term, node, self.nodes[other.node or ""]) for other in met):
                first = not met and all(_meets(term, pod, pod) for term in terms)
                if not first or term["topologyKey"] not in node.labels:
                    yield f"affinity by {term['topologyKey']}"

    def _spread(self, pod: Pod, node: Node) -> Iterator[str]:
        constraints = pod.spread
        keys = {constraint["topologyKey"] for constraint in constraints}
        for other_constraint in constraints:
            key = other_constraint["topologyKey"]
            if key not in node.labels:
                yield f"spread: no label {key}"
                continue
            counts: dict[str, int] = {}
            for other in self.nodes.values():
                if not keys <= other.labels.keys() or not _counts(other_constraint, pod, other):
                    continue
                domain = other.labels[key]
                counts[domain] = counts.get(domain, 0) + sum(
                    pod.namespace == there.namespace
                    and not there.terminating
                    and matches(other_constraint["labelSelector"], there.labels)
                    for there in self.on(other.name)
                )
            least = min(counts.values(), default=0)
            if len(counts) < other_constraint.get("minDomains", 1):
                least = 0
            own = matches(other_constraint["labelSelector"], pod.labels)
            skew = counts.get(node.labels[key], 0) + own - least
            if skew > other_constraint["maxSkew"]:
                yield f"spread over {key}: skew {skew} of {other_constraint['maxSkew']}"


def _counts(constraint: Data, pod: Pod, node: Node) -> bool:
    """Check whether a spread constraint's node inclusion policies include a node."""
    if constraint.get("nodeAffinityPolicy", "Honor") == "Honor" and not selects(pod.spec, node):
        return False
    if constraint.get("nodeTaintsPolicy", "Ignore") == "Ignore":
        return True
    hard = (taint for taint in node.taints if taint["effect"] in ("NoSchedule", "NoExecute"))
    return all(tolerates(pod.spec, taint) for taint in hard)


def _meets(term: Data, pod: Pod, other: Pod) -> bool:
    """Check whether an affinity term of `pod` matches `other`."""
    where = term.get("namespaces") or [pod.namespace]
    return other.namespace in where and matches(term.get("labelSelector"), other.labels)


def _same(term: Data, node: Node, other: Node) -> bool:
    key = term["topologyKey"]
    return key in node.labels and node.labels[key] == other.labels.get(key)
