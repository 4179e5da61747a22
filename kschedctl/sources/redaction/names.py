"""Redact in two passes: collect all names, then assign their replacements."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from enum import StrEnum
from typing import Final, Protocol

from msgspec import Struct, field

from kschedctl.objects.injectors import INJECTED_CONTAINERS
from kschedctl.objects.karpenter import CONTROLLER_IMAGE
from kschedctl.objects.names import label_value_problems
from kschedctl.objects.platforms import PLATFORM_OF_SCHEDULER
from kschedctl.objects.well_known import TOPOLOGY_LABELS, ZONE_SEPARATOR
from kschedctl.sources.redaction.derived import Derived, ordered_tokens
from kschedctl.sources.redaction.expressions import compared_texts, compares_alone, with_texts

_FIRST_NAMESPACES: Final = "a"
_NAMESPACES_AFTER: Final = {
    "default": "group",
    "kube-node-lease": "kube-node-lease-",
    "kube-public": "kube-public-",
    "kube-system": "ns",
}
"""The built-in namespaces, each with a replacement prefix that sorts after it."""
_LATEST = "latest"
_LIST_SEPARATOR = "/"
_MIN_DIGITS = 4
_WORDS_OF_HANDLES: Final = frozenset(
    {
        *(
            "",
            "aws:",
            "https:",
            "projects",
            "UNSPECIFIED",
            "zones",
            "regions",
            "disks",
            "subscriptions",
            "providers",
        ),
        *("resourceGroups", "resourcegroups", "Microsoft.Compute", "microsoft.compute"),
    }
)
_ZONES_OF_HANDLES: Final = frozenset({"zones", "regions"})
_VOLUME_PREFIX: Final = "vol-"
"""The prefix that identifies an EBS volume ID."""
_EVERY_ADDRESS: Final = frozenset({"", "0.0.0.0", "::", "127.0.0.1", "::1"})
_NUMBER = re.compile(r"-?[0-9]+")

_WELL_KNOWN: Final = frozenset({"*", *INJECTED_CONTAINERS, *PLATFORM_OF_SCHEDULER})
"""Public container and scheduler names that results depend on."""


class Sort(StrEnum):
    """Categories of cluster-wide names. The value is the prefix of their replacements."""

    NODE = "node"
    VOLUME = "pv"
    SLICE = "slice"
    POOL = "pool"
    OTHER = "object"


class Names(Protocol):
    """Supplies the replacement for each name. An empty name stays empty."""

    def plain(self, sort: Sort, name: str) -> str:
        """Return the replacement for a cluster-scoped name."""

    def namespace(self, name: str) -> str:
        """Return the replacement for a namespace."""

    def local(self, namespace: str, name: str) -> str:
        """Return the replacement for the name of a namespaced object of any kind."""

    def derived(self, namespace: str, name: str, parts: Derived) -> None:
        """Record that `name` is derived from another local name: `prefix + inner + suffix`."""

    def compared(self, key: str) -> None:
        """Record that a label's values are compared as numbers."""

    def value(self, key: str, value: str) -> str:
        """Return the replacement for a label value."""

    def image(self, image: str) -> str:
        """Return the replacement for an image name."""

    def text(self, text: str) -> str:
        """Replace an arbitrary string, preserving equality and order."""

    def handle(self, handle: str) -> str:
        """Replace a volume handle part by part, because its structure affects scheduling."""

    def address(self, address: str) -> str:
        """Return the replacement for a node address."""

    def selector(self, expression: str) -> str:
        """Replace the compared literals in a device selector."""

    def device_text(self, text: str) -> str:
        """Return the replacement for a string that device selectors may compare with."""


class Collected(Struct):
    """The first pass, which records each name and returns it unchanged."""

    plains: dict[Sort, set[str]] = field(default_factory=lambda: defaultdict(set))
    namespaces: set[str] = field(default_factory=set)
    locals: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    """The names of namespaced objects, by namespace."""
    derivations: dict[tuple[str, str], Derived] = field(default_factory=dict)
    """The parts of each derived name, by `(namespace, name)`."""
    compared_keys: set[str] = field(default_factory=set)
    """Labels whose values are compared as numbers."""
    values: set[str] = field(default_factory=set)
    zones: set[str] = field(default_factory=set)
    """Topology label values, with multi-zone values split."""
    repositories: set[str] = field(default_factory=set)
    tags: set[str] = field(default_factory=set)
    texts: set[str] = field(default_factory=set)
    addresses: set[str] = field(default_factory=set)
    device_texts: set[str] = field(default_factory=set)
    looks_into_texts: bool = False
    """Whether a device selector inspects strings, in which case they cannot be replaced."""

    def plain(self, sort: Sort, name: str) -> str:
        """Record a cluster-scoped name."""
        self.plains[sort].add(name)
        return name

    def namespace(self, name: str) -> str:
        """Record a namespace."""
        self.namespaces.add(name)
        return name

    def local(self, namespace: str, name: str) -> str:
        """Record the name of a namespaced object."""
        self.locals[namespace].add(name)
        return name

    def derived(self, namespace: str, name: str, parts: Derived) -> None:
        """Record a derived name, its parts, and the name that it is derived from."""
        self.locals[namespace] |= {name, parts.inner}
        self.derivations.setdefault((namespace, name), parts.with_volume_name(self.text))

    def compared(self, key: str) -> None:
        """Record a label whose values are compared as numbers."""
        self.compared_keys.add(key)

    def value(self, key: str, value: str) -> str:
        """Record a label value."""
        if key in TOPOLOGY_LABELS:
            self.zones |= {zone.strip() for zone in value.split(ZONE_SEPARATOR)}
        else:
            self.values.add(value)
        return value

    def image(self, image: str) -> str:
        """Record an image name."""
        repository, tag = split_image(image.strip())
        self.repositories.add(repository)
        self.tags.add(tag)
        return image

    def text(self, text: str) -> str:
        """Record a free-form string."""
        if text not in _WELL_KNOWN:
            self.texts.add(text)
        return text

    def handle(self, handle: str) -> str:
        """Record the parts of a volume handle."""
        self.texts |= {_name_in(part) for part in handle.split(_LIST_SEPARATOR)}
        return handle

    def address(self, address: str) -> str:
        """Record an address."""
        self.addresses.add(address)
        return address

    def selector(self, expression: str) -> str:
        """Record the strings that a selector compares with, and whether it does more than compare them."""
        self.looks_into_texts |= not compares_alone(expression)
        self.device_texts |= set(compared_texts(expression))
        return expression

    def device_text(self, text: str) -> str:
        """Record a string from a device."""
        self.device_texts.add(text)
        return text


class Replacements:
    """The replacements for the collected names.

    Attributes:
        originals: The original name for each replacement, for names that are replaced as a whole.
    """

    def __init__(self, collected: Collected) -> None:
        self.originals: dict[str, str] = {}
        self._plains = {sort: self._ranked(sort, names) for sort, names in collected.plains.items()}
        self._namespaces = self._ranked_between(collected.namespaces)
        self._texts = self._ranked("text", collected.texts - _WORDS_OF_HANDLES)
        self._locals = self._local_names(collected)
        nodes = self._plains.get(Sort.NODE, {})
        parts = {part for zone in collected.zones - nodes.keys() for part in zone.split("-")}
        # Rank zones and other label values together, since topology domains are processed in name order.
        self._domains = self._ranked("v", parts | collected.values - nodes.keys() - collected.zones)
        self._zones = collected.zones
        self._compared = collected.compared_keys
        self._values = self._domains | nodes
        self._repositories = self._ranked("image", collected.repositories)
        self._tags = self._ranked("t", collected.tags - {_LATEST})
        self._addresses = self._counted_addresses(collected.addresses)
        device_texts = set() if collected.looks_into_texts else collected.device_texts
        self._device_texts = self._ranked("w", device_texts - nodes.keys()) | nodes

    def plain(self, sort: Sort, name: str) -> str:
        """Return the replacement for a cluster-scoped name."""
        return self._plains[sort][name] if name else ""

    def namespace(self, name: str) -> str:
        """Return the replacement for a namespace."""
        return self._namespaces.get(name, name)

    def local(self, namespace: str, name: str) -> str:
        """Return the replacement for the name of a namespaced object."""
        return self._locals[namespace, name] if name else ""

    def derived(self, namespace: str, name: str, parts: Derived) -> None:
        """Do nothing; the first pass recorded this."""

    def compared(self, key: str) -> None:
        """Do nothing; the first pass recorded this."""

    def value(self, key: str, value: str) -> str:
        """Replace a label value. An invalid one is kept, because being invalid affects the result."""
        if key in TOPOLOGY_LABELS:
            return ZONE_SEPARATOR.join(map(self._zone, value.split(ZONE_SEPARATOR)))
        if not value or (key in self._compared and _NUMBER.fullmatch(value)) or label_value_problems(value):
            return value
        return self._zone(value) if value in self._zones else self._values[value]

    def image(self, image: str) -> str:
        """Replace an image name, preserving defects such as surrounding spaces or an empty repository."""
        name = image.strip()
        if not name:
            return image
        before, _, after = image.partition(name)
        repository, tag = split_image(name)
        separator = name[len(repository) : len(name) - len(tag)]
        replaced = self._repositories[repository] if repository else ""
        if CONTROLLER_IMAGE in repository:  # identifies Karpenter's Deployment
            replaced += f"/{CONTROLLER_IMAGE}"
        return f"{before}{replaced}{separator}{self._tags.get(tag, tag)}{after}"

    def text(self, text: str) -> str:
        """Return the replacement for a free-form string."""
        return self._texts.get(text, text)

    def handle(self, handle: str) -> str:
        """Replace a volume handle, keeping cloud keywords and mapping zones as in node labels."""
        parts = handle.split(_LIST_SEPARATOR)
        found = []
        for before, part in zip(["", *parts], parts, strict=False):
            name = _name_in(part)
            replaced = self._zone(name) if before in _ZONES_OF_HANDLES else self._texts.get(name, name)
            found.append(f"{part[: len(part) - len(name)]}{replaced}")
        return _LIST_SEPARATOR.join(found)

    def address(self, address: str) -> str:
        """Return the replacement for an address."""
        return self._addresses.get(address, address)

    def selector(self, expression: str) -> str:
        """Replace the compared literals in a device selector."""
        return with_texts(expression, self.device_text)

    def device_text(self, text: str) -> str:
        """Return the replacement for a string from a device."""
        return self._device_texts.get(text, text)

    def _counted_addresses(self, addresses: set[str]) -> dict[str, str]:
        """Assign addresses from the benchmarking range 198.18.0.0/15."""
        ordered = sorted(addresses - _EVERY_ADDRESS)
        found = {
            one: f"198.{18 + (i >> 16)}.{i >> 8 & 255}.{i & 255}" for i, one in enumerate(ordered, start=1)
        }
        self.originals |= {token: name for name, token in found.items()}
        return found

    def _zone(self, value: str) -> str:
        """Replace a zone or region name part by part, so that a region remains a prefix of its zones."""
        zone = value.strip()
        if label_value_problems(zone):
            return value
        node = self._plains.get(Sort.NODE, {}).get(zone)
        return node or "-".join(self._domains.get(part, part) for part in zone.split("-"))

    def _ranked(self, prefix: str, names: Iterable[str], end: str = "") -> dict[str, str]:
        """Number the names in their sort order when followed by `end`."""
        ordered = sorted(set(names) - {""}, key=lambda name: name + end)
        width = max(_MIN_DIGITS, len(str(len(ordered))))
        ranked = {name: f"{prefix}{i:0{width}d}" for i, name in enumerate(ordered, start=1)}
        self.originals |= {token: name for name, token in ranked.items()}
        return ranked

    def _ranked_between(self, namespaces: set[str]) -> dict[str, str]:
        """Return replacements that preserve the namespaces' sort order, including relative to unredacted ones."""
        groups: dict[str, list[str]] = defaultdict(list)
        for name in namespaces - {*_NAMESPACES_AFTER, ""}:
            kept = [known for known in _NAMESPACES_AFTER if _list_key(known) < _list_key(name)]
            groups[_NAMESPACES_AFTER[kept[-1]] if kept else _FIRST_NAMESPACES].append(name)
        found: dict[str, str] = {}
        for prefix, names in groups.items():
            found |= self._ranked(prefix, names, _LIST_SEPARATOR)
        return found

    def _local_names(self, collected: Collected) -> dict[tuple[str, str], str]:
        count = sum(map(len, collected.locals.values()))
        width = max(_MIN_DIGITS, len(str(count)))
        found: dict[tuple[str, str], str] = {}
        first = 1
        for namespace in sorted(collected.locals, key=_list_key):
            names = sorted(collected.locals[namespace] - {""})
            derivations = {
                name: collected.derivations[namespace, name].with_volume_name(self.text)
                for name in names
                if (namespace, name) in collected.derivations
            }
            tokens = ordered_tokens(names, derivations, first, width)
            first += len(names)
            self.originals |= {token: name for name, token in tokens.items()}
            found |= {(namespace, name): token for name, token in tokens.items()}
        return found


def _list_key(namespace: str) -> str:
    """Return the storage key prefix, `NAMESPACE/`, by which the API server orders lists."""
    return namespace + _LIST_SEPARATOR


def _name_in(part: str) -> str:
    """Return the part of a volume handle segment to replace."""
    return part.removeprefix(_VOLUME_PREFIX)


def split_image(image: str) -> tuple[str, str]:
    """Split an image name into repository and tag or digest. A colon before the last slash marks a port."""
    repository, at, digest = image.partition("@")
    if at:
        return repository, digest
    if image.rfind(":") > image.rfind("/"):
        repository, _, tag = image.rpartition(":")
        return repository, tag
    return image, ""
