"""Redact in two passes: collect all names, then assign their replacements."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from enum import StrEnum
from typing import Final, Protocol

from msgspec import Struct, field

from kschedctl.objects.karpenter import CONTROLLER_IMAGE
from kschedctl.objects.name_validation import label_value_problems
from kschedctl.objects.platforms import PLATFORM_BY_SCHEDULER
from kschedctl.objects.sidecar_injectors import INJECTED_CONTAINERS
from kschedctl.objects.well_known import TOPOLOGY_LABELS, ZONE_SEPARATOR
from kschedctl.sources.redaction.cel_literals import (
    compared_literals,
    only_compares_strings,
    replace_literals,
)
from kschedctl.sources.redaction.derived_names import DerivedName, ordered_tokens

_FIRST_NAMESPACE_PREFIX: Final = "a"
_PREFIX_AFTER_NAMESPACE: Final = {
    "default": "group",
    "kube-node-lease": "kube-node-lease-",
    "kube-public": "kube-public-",
    "kube-system": "ns",
}
"""The built-in namespaces, each with a replacement prefix that sorts after it."""
_LATEST = "latest"
_LIST_SEPARATOR = "/"
_MIN_DIGITS = 4
_HANDLE_KEYWORDS: Final = frozenset(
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
_HANDLE_ZONE_KEYWORDS: Final = frozenset({"zones", "regions"})
_VOLUME_PREFIX: Final = "vol-"
"""The prefix that identifies an EBS volume ID."""
_KEPT_ADDRESSES: Final = frozenset({"", "0.0.0.0", "::", "127.0.0.1", "::1"})
_NUMBER = re.compile(r"-?[0-9]+")

_WELL_KNOWN: Final = frozenset({"*", *INJECTED_CONTAINERS, *PLATFORM_BY_SCHEDULER})
"""Public container and scheduler names that results depend on."""


class NameCategory(StrEnum):
    """Categories of cluster-wide names. The value is the prefix of their replacements."""

    NODE = "node"
    VOLUME = "pv"
    SLICE = "slice"
    POOL = "pool"
    OTHER = "object"


class NameMapper(Protocol):
    """Supplies the replacement for each name. An empty name stays empty."""

    def cluster_scoped(self, category: NameCategory, name: str) -> str:
        """Return the replacement for a cluster-scoped name."""

    def namespace(self, name: str) -> str:
        """Return the replacement for a namespace."""

    def local(self, namespace: str, name: str) -> str:
        """Return the replacement for the name of a namespaced object of any kind."""

    def derived(self, namespace: str, name: str, parts: DerivedName) -> None:
        """Record that `name` is derived from another local name: `prefix + inner + suffix`."""

    def record_numeric_label(self, key: str) -> None:
        """Record that a label's values are compared as numbers."""

    def value(self, key: str, value: str) -> str:
        """Return the replacement for a label value."""

    def image(self, image: str) -> str:
        """Return the replacement for an image name."""

    def text(self, text: str) -> str:
        """Replace an arbitrary string, preserving equality and order."""

    def volume_handle(self, handle: str) -> str:
        """Replace a volume handle part by part, because its structure affects scheduling."""

    def address(self, address: str) -> str:
        """Return the replacement for a node address."""

    def selector(self, expression: str) -> str:
        """Replace the compared literals in a device selector."""

    def device_text(self, text: str) -> str:
        """Return the replacement for a string that device selectors may compare with."""


class NameCollector(Struct):
    """The first pass, which records each name and returns it unchanged."""

    cluster_scoped_names: dict[NameCategory, set[str]] = field(default_factory=lambda: defaultdict(set))
    namespaces: set[str] = field(default_factory=set)
    namespaced_names: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    """The names of namespaced objects, by namespace."""
    derivations: dict[tuple[str, str], DerivedName] = field(default_factory=dict)
    """The parts of each derived name, by `(namespace, name)`."""
    numeric_labels: set[str] = field(default_factory=set)
    """Labels whose values are compared as numbers."""
    values: set[str] = field(default_factory=set)
    zones: set[str] = field(default_factory=set)
    """Topology label values, with multi-zone values split."""
    repositories: set[str] = field(default_factory=set)
    tags: set[str] = field(default_factory=set)
    texts: set[str] = field(default_factory=set)
    addresses: set[str] = field(default_factory=set)
    device_texts: set[str] = field(default_factory=set)
    inspects_strings: bool = False
    """Whether a device selector inspects strings, in which case they cannot be replaced."""

    def cluster_scoped(self, category: NameCategory, name: str) -> str:
        """Record a cluster-scoped name."""
        self.cluster_scoped_names[category].add(name)
        return name

    def namespace(self, name: str) -> str:
        """Record a namespace."""
        self.namespaces.add(name)
        return name

    def local(self, namespace: str, name: str) -> str:
        """Record the name of a namespaced object."""
        self.namespaced_names[namespace].add(name)
        return name

    def derived(self, namespace: str, name: str, parts: DerivedName) -> None:
        """Record a derived name, its parts, and the name that it is derived from."""
        self.namespaced_names[namespace] |= {name, parts.base_name}
        self.derivations.setdefault((namespace, name), parts.with_volume_name(self.text))

    def record_numeric_label(self, key: str) -> None:
        """Record a label whose values are compared as numbers."""
        self.numeric_labels.add(key)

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

    def volume_handle(self, handle: str) -> str:
        """Record the parts of a volume handle."""
        self.texts |= {_strip_volume_prefix(part) for part in handle.split(_LIST_SEPARATOR)}
        return handle

    def address(self, address: str) -> str:
        """Record an address."""
        self.addresses.add(address)
        return address

    def selector(self, expression: str) -> str:
        """Record the strings that a selector compares with, and whether it does more than compare them."""
        self.inspects_strings |= not only_compares_strings(expression)
        self.device_texts |= set(compared_literals(expression))
        return expression

    def device_text(self, text: str) -> str:
        """Record a string from a device."""
        self.device_texts.add(text)
        return text


class NameReplacer:
    """The replacements for the collected names.

    Attributes:
        originals: The original name for each replacement, for names that are replaced as a whole.
    """

    def __init__(self, collected: NameCollector) -> None:
        self.originals: dict[str, str] = {}
        self._cluster_scoped = {
            category: self._number_in_order(category, names)
            for category, names in collected.cluster_scoped_names.items()
        }
        self._namespaces = self._number_namespaces(collected.namespaces)
        self._texts = self._number_in_order("text", collected.texts - _HANDLE_KEYWORDS)
        self._namespaced = self._number_namespaced_names(collected)
        nodes = self._cluster_scoped.get(NameCategory.NODE, {})
        parts = {part for zone in collected.zones - nodes.keys() for part in zone.split("-")}
        # Rank zones and other label values together, since topology domains are processed in name order.
        self._domains = self._number_in_order("v", parts | collected.values - nodes.keys() - collected.zones)
        self._zones = collected.zones
        self._numeric_labels = collected.numeric_labels
        self._values = self._domains | nodes
        self._repositories = self._number_in_order("image", collected.repositories)
        self._tags = self._number_in_order("t", collected.tags - {_LATEST})
        self._addresses = self._assign_addresses(collected.addresses)
        device_texts = set() if collected.inspects_strings else collected.device_texts
        self._device_texts = self._number_in_order("w", device_texts - nodes.keys()) | nodes

    def cluster_scoped(self, category: NameCategory, name: str) -> str:
        """Return the replacement for a cluster-scoped name."""
        return self._cluster_scoped[category][name] if name else ""

    def namespace(self, name: str) -> str:
        """Return the replacement for a namespace."""
        return self._namespaces.get(name, name)

    def local(self, namespace: str, name: str) -> str:
        """Return the replacement for the name of a namespaced object."""
        return self._namespaced[namespace, name] if name else ""

    def derived(self, namespace: str, name: str, parts: DerivedName) -> None:
        """Do nothing; the first pass recorded this."""

    def record_numeric_label(self, key: str) -> None:
        """Do nothing; the first pass recorded this."""

    def value(self, key: str, value: str) -> str:
        """Replace a label value. An invalid one is kept, because being invalid affects the result."""
        if key in TOPOLOGY_LABELS:
            return ZONE_SEPARATOR.join(map(self._zone, value.split(ZONE_SEPARATOR)))
        if (
            not value
            or (key in self._numeric_labels and _NUMBER.fullmatch(value))
            or label_value_problems(value)
        ):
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

    def volume_handle(self, handle: str) -> str:
        """Replace a volume handle, keeping cloud keywords and mapping zones as in node labels."""
        parts = handle.split(_LIST_SEPARATOR)
        replaced_parts = []
        for before, part in zip(["", *parts], parts, strict=False):
            name = _strip_volume_prefix(part)
            replaced = self._zone(name) if before in _HANDLE_ZONE_KEYWORDS else self._texts.get(name, name)
            replaced_parts.append(f"{part[: len(part) - len(name)]}{replaced}")
        return _LIST_SEPARATOR.join(replaced_parts)

    def address(self, address: str) -> str:
        """Return the replacement for an address."""
        return self._addresses.get(address, address)

    def selector(self, expression: str) -> str:
        """Replace the compared literals in a device selector."""
        return replace_literals(expression, self.device_text)

    def device_text(self, text: str) -> str:
        """Return the replacement for a string from a device."""
        return self._device_texts.get(text, text)

    def _assign_addresses(self, addresses: set[str]) -> dict[str, str]:
        """Assign addresses from the benchmarking range 198.18.0.0/15."""
        ordered = sorted(addresses - _KEPT_ADDRESSES)
        replacements = {
            address: f"198.{18 + (i >> 16)}.{i >> 8 & 255}.{i & 255}"
            for i, address in enumerate(ordered, start=1)
        }
        self.originals |= {token: name for name, token in replacements.items()}
        return replacements

    def _zone(self, value: str) -> str:
        """Replace a zone or region name part by part, so that a region remains a prefix of its zones."""
        zone = value.strip()
        if label_value_problems(zone):
            return value
        node = self._cluster_scoped.get(NameCategory.NODE, {}).get(zone)
        return node or "-".join(self._domains.get(part, part) for part in zone.split("-"))

    def _number_in_order(self, prefix: str, names: Iterable[str], end: str = "") -> dict[str, str]:
        """Number the names in their sort order when followed by `end`."""
        ordered = sorted(set(names) - {""}, key=lambda name: name + end)
        width = max(_MIN_DIGITS, len(str(len(ordered))))
        ranked = {name: f"{prefix}{i:0{width}d}" for i, name in enumerate(ordered, start=1)}
        self.originals |= {token: name for name, token in ranked.items()}
        return ranked

    def _number_namespaces(self, namespaces: set[str]) -> dict[str, str]:
        """Return replacements that preserve the namespaces' sort order, including relative to unredacted ones."""
        groups: dict[str, list[str]] = defaultdict(list)
        for name in namespaces - {*_PREFIX_AFTER_NAMESPACE, ""}:
            preceding = [
                built_in for built_in in _PREFIX_AFTER_NAMESPACE if _list_key(built_in) < _list_key(name)
            ]
            groups[_PREFIX_AFTER_NAMESPACE[preceding[-1]] if preceding else _FIRST_NAMESPACE_PREFIX].append(
                name
            )
        replacements: dict[str, str] = {}
        for prefix, names in groups.items():
            replacements |= self._number_in_order(prefix, names, _LIST_SEPARATOR)
        return replacements

    def _number_namespaced_names(self, collected: NameCollector) -> dict[tuple[str, str], str]:
        count = sum(map(len, collected.namespaced_names.values()))
        width = max(_MIN_DIGITS, len(str(count)))
        replacements: dict[tuple[str, str], str] = {}
        first = 1
        for namespace in sorted(collected.namespaced_names, key=_list_key):
            names = sorted(collected.namespaced_names[namespace] - {""})
            derivations = {
                name: collected.derivations[namespace, name].with_volume_name(self.text)
                for name in names
                if (namespace, name) in collected.derivations
            }
            tokens = ordered_tokens(names, derivations, first, width)
            first += len(names)
            self.originals |= {token: name for name, token in tokens.items()}
            replacements |= {(namespace, name): token for name, token in tokens.items()}
        return replacements


def _list_key(namespace: str) -> str:
    """Return the storage key prefix, `NAMESPACE/`, by which the API server orders lists."""
    return namespace + _LIST_SEPARATOR


def _strip_volume_prefix(part: str) -> str:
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
