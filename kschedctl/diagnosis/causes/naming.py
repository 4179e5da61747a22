"""The phrases with which causes name objects, nodes and topology domains.

All causes share these phrases, so that a report names one thing in one way and stays short on a large cluster. For
example, `NamedNodes(["a", "b", "c"], "in pool gpu")` prints as "all 3 nodes in pool gpu", and its `lack("that label")`
gives "no node in pool gpu has that label".
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import format_names, join_with_or, nodes_phrase, plural
from kschedctl.objects.well_known import DOMAIN_NOUNS, ZONE

_SHORT_KINDS: Final = {"PersistentVolumeClaim": "PVC", "PersistentVolume": "PV", "Pod": "pod", "Node": "node"}
_MAX_VALUES: Final = 3
_MAX_REPEATED_KEY_LENGTH: Final = 16
USABLE: Final = "it can use"
"""The scope of a pod's nodes if neither a pool nor a label describes them."""


def title(obj: NamedObject | WorkloadKey) -> str:
    """Name an object with its kind, as in `Deployment shop/web`."""
    name = f"{obj.namespace}/{obj.name}" if obj.namespace else obj.name
    return f"{_SHORT_KINDS.get(obj.kind, obj.kind)} {name}"


def titles(objects: Iterable[NamedObject | WorkloadKey]) -> str:
    """Name the first two objects, and count the rest."""
    return listed([title(obj) for obj in objects], 2)


def listed(names: Sequence[str], max_names: int = _MAX_VALUES) -> str:
    """Join names as in `a, b and c`, and count those beyond `max_names`."""
    if 1 < len(names) <= max_names:
        return f"{', '.join(names[:-1])} and {names[-1]}"
    return format_names(names, max_names)


def alternatives(values: Sequence[str]) -> str:
    """Join values as in `a, b or 4 others`. An empty value is shown as a pair of quotes."""
    if len(values) > _MAX_VALUES:
        shown = values[: _MAX_VALUES - 1]
        values = [*shown, f"{len(values) - len(shown)} others"]
    return join_with_or([value or '""' for value in values])


def pools_scope(nodes: Iterable[Node]) -> str:
    """Return a phrase such as `in pool gpu`. It is empty unless one or two pools cover all of the nodes."""
    pools = sorted({node_pool(node) or "" for node in nodes})
    if "" in pools or len(pools) not in (1, 2):
        return ""
    return f"in pool {pools[0]}" if len(pools) == 1 else f"in pools {listed(pools)}"


def domain_noun(topology_key: str) -> str:
    """Return what a topology key divides the cluster into, such as `zone`."""
    return DOMAIN_NOUNS.get(topology_key, f"{topology_key} value")


def requirement_text(key: str, operator: str, values: Sequence[str]) -> str:
    """Word a requirement on a label, as in `disk=ssd` or `zone a or b`."""
    if operator == "In" and values:
        noun = {"metadata.name": "node", ZONE: "zone"}.get(key)
        return f"{noun} {alternatives(values)}" if noun else f"{key}={alternatives(values)}"
    if operator in ("Exists", "DoesNotExist"):
        return f"label {key}" if operator == "Exists" else f"no label {key}"
    if operator in ("Gt", "Lt") and len(values) == 1:
        return f"{key} {'>' if operator == 'Gt' else '<'} {values[0]}"
    if operator == "NotIn" and values:
        return f"{key} other than {alternatives(values)}"
    return f"{key} {operator} [{format_names(values, _MAX_VALUES)}]"


def found_label(key: str, values: Sequence[str]) -> str:
    """Word the values that nodes have for a label, as in `disk=ssd`.

    The sentence has already named the key, so a long key gives `the value ssd` instead.
    """
    is_short = len(key) <= _MAX_REPEATED_KEY_LENGTH or key == ZONE
    return requirement_text(key, "In", values) if is_short else f"the value {alternatives(values)}"


def kubectl_command(*arguments: str, namespace: str | None = None) -> str:
    """Return a command line that is quoted for the shell."""
    return shlex.join(["kubectl", *arguments, *(["-n", namespace] if namespace else [])])


class NamedNodes(Struct, frozen=True):
    """Some nodes as the subject or object of a sentence.

    Attributes:
        names: The names of the nodes.
        scope: What sets the nodes apart, such as `in pool gpu`. An empty scope means all nodes of the cluster. None
            means that no phrase describes the nodes, so a sentence lists their names.
    """

    names: Sequence[str]
    scope: str | None = None

    def __str__(self) -> str:
        """Name a single node, list nodes without a scope, or count a group, as in `both nodes in pool gpu`."""
        count = len(self.names)
        if count == 1:
            name = self.names[0]
            return name if "node" in name else f"node {name}"  # This avoids "node node-1".
        if self.scope is None:
            return nodes_phrase(self.names)
        all_nodes = "both nodes" if count == 2 else f"all {plural(count, 'node')}"
        return f"{all_nodes} {self.scope}".rstrip()

    @property
    def is_group(self) -> bool:
        """Whether there are several nodes and the scope describes them, so a sentence can say `no node in ...`."""
        return self.scope is not None and len(self.names) > 1

    @property
    def none(self) -> str:
        """The subject of a negative statement, such as `no node in pool gpu`."""
        return f"no node {self.scope}".rstrip()

    @property
    def have(self) -> str:
        """The nodes, followed by `have` or `has`."""
        return f"{self} {'have' if len(self.names) > 1 else 'has'}"

    @property
    def are(self) -> str:
        """The nodes, followed by `are` or `is`."""
        return f"{self} {'are' if len(self.names) > 1 else 'is'}"

    def lack(self, noun: str) -> str:
        """Say that the nodes lack something, as in `no node has that label` or `node n1 does not have that label`."""
        if self.is_group:
            return f"{self.none} has {noun}"
        return f"{self} {'do' if len(self.names) > 1 else 'does'} not have {noun}"

    def have_at_most(self, amount: str) -> str:
        """Say how much the best node has, as in `no node has more than 1Gi free` or `node n1 has only 1Gi free`."""
        if self.is_group:
            return f"{self.none} has more than {amount}"
        return f"{self.have} {'at most' if len(self.names) > 1 else 'only'} {amount}"
