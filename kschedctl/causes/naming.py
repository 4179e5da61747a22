"""How the sentences of a cause name objects, nodes and topology domains."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.objects.node import Node
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.phrases import format_names, join_with_or, nodes_phrase, plural
from kschedctl.objects.report_object import NamedObject
from kschedctl.objects.well_known import BETA_ZONE, HOSTNAME, REGION, ZONE
from kschedctl.workloads import WorkloadKey

_SHORT_KINDS: Final = {"PersistentVolumeClaim": "PVC", "PersistentVolume": "PV", "Pod": "pod", "Node": "node"}
_DOMAIN_NOUNS: Final = {HOSTNAME: "node", ZONE: "zone", BETA_ZONE: "zone", REGION: "region"}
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
    """Join values as in `a, b or 4 others`."""
    if len(values) > _MAX_VALUES:
        values = [*values[: _MAX_VALUES - 1], f"{len(values) - _MAX_VALUES + 1} others"]
    return join_with_or([value or '""' for value in values])


def pools_scope(nodes: Iterable[Node]) -> str:
    """Name the one or two pools of some nodes, as in `in pool gpu`. Otherwise, return an empty string."""
    pools = sorted({node_pool(node) or "" for node in nodes})
    if "" in pools or len(pools) not in (1, 2):
        return ""
    return f"in {'pools' if pools[1:] else 'pool'} {listed(pools)}"


def domain_noun(topology_key: str) -> str:
    """Return what a topology key divides the cluster into, such as `zone`."""
    return _DOMAIN_NOUNS.get(topology_key, f"{topology_key} value")


def requirement_text(key: str, operator: str, values: Sequence[str]) -> str:
    """Word a requirement on a label, as in `disk=ssd` or `zone a or b`."""
    if operator == "In" and values:
        noun = "node" if key == "metadata.name" else "zone" if key == ZONE else ""
        return f"{noun} {alternatives(values)}" if noun else f"{key}={alternatives(values)}"
    if operator in ("Exists", "DoesNotExist"):
        return f"label {key}" if operator == "Exists" else f"no label {key}"
    if operator in ("Gt", "Lt") and len(values) == 1:
        return f"{key} {'>' if operator == 'Gt' else '<'} {values[0]}"
    if operator == "NotIn" and values:
        return f"{key} other than {alternatives(values)}"
    return f"{key} {operator} [{format_names(values, _MAX_VALUES)}]"


def found_label(key: str, values: Sequence[str]) -> str:
    """Word the values of a label whose key is named elsewhere. A long key is not repeated."""
    is_short = len(key) <= _MAX_REPEATED_KEY_LENGTH or key == ZONE
    return requirement_text(key, "In", values) if is_short else f"the value {alternatives(values)}"


def kubectl_command(*arguments: str, namespace: str | None = None) -> str:
    """Return a command line that is quoted for the shell."""
    return shlex.join(["kubectl", *arguments, *(["-n", namespace] if namespace else [])])


class NamedNodes(Struct, frozen=True):
    """Some nodes in a sentence.

    Attributes:
        names: Their names.
        scope: What sets them apart, such as `in pool gpu`. It is empty if they are all nodes, and None if they are
            only some of those that the pod can use.
    """

    names: Sequence[str]
    scope: str | None = None

    def __str__(self) -> str:
        count = len(self.names)
        if count == 1:
            return self.names[0] if "node" in self.names[0] else f"node {self.names[0]}"
        if self.scope is None:
            return nodes_phrase(self.names)
        return f"{'both nodes' if count == 2 else 'all ' + plural(count, 'node')} {self.scope}".rstrip()

    @property
    def is_group(self) -> bool:
        """Whether `none` can stand for them."""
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
        """Say that none of them has something."""
        if self.is_group:
            return f"{self.none} has {noun}"
        return f"{self} {'do' if len(self.names) > 1 else 'does'} not have {noun}"

    def have_at_most(self, amount: str) -> str:
        """Say how much the best of them has."""
        if self.is_group:
            return f"{self.none} has more than {amount}"
        return f"{self.have} {'at most' if len(self.names) > 1 else 'only'} {amount}"
