"""Redact in two passes: collect all names, then assign their replacements."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from enum import StrEnum
from typing import Final

from msgspec import Struct, field

from kschedctl.objects.karpenter import CONTROLLER_IMAGE
from kschedctl.objects.name_validation import label_value_problems
from kschedctl.objects.well_known import TOPOLOGY_LABELS, ZONE_SEPARATOR
from kschedctl.products.add_on_versions import ADD_ONS
from kschedctl.products.platforms import PLATFORM_BY_SCHEDULER
from kschedctl.products.sidecar_injectors import INJECTED_CONTAINERS
from kschedctl.sources.redaction.cel_literals import compared_literals, only_compares_strings, replace_literals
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
        *("", "aws:", "https:", "projects", "UNSPECIFIED", "zones", "regions", "disks", "subscriptions", "providers"),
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

    def __init__(self, collected_names: NameCollector) -> None:
        self.originals: dict[str, str] = {}
        self._cluster_scoped = {
            category: self._number_in_order(category, original_names)
            for category, original_names in collected_names.cluster_scoped_names.items()
        }
        self._namespaces = self._number_namespaces(collected_names.namespaces)
        self._text_replacements = self._number_in_order("text", collected_names.texts - _HANDLE_KEYWORDS)
        self._namespaced_replacements = self._number_namespaced_names(collected_names)
        node_replacements = self._cluster_scoped.get(NameCategory.NODE, {})
        zone_segments = {
            segment for zone in collected_names.zones - node_replacements.keys() for segment in zone.split("-")
        }
        # Rank zones and other label values together, since topology domains are processed in name order.
        self._segment_replacements = self._number_in_order(
            "v", zone_segments | collected_names.values - node_replacements.keys() - collected_names.zones
        )
        self._zones = collected_names.zones
        self._numeric_labels = collected_names.numeric_labels
        self._value_replacements = self._segment_replacements | node_replacements
        self._repositories = self._number_in_order("image", collected_names.repositories)
        self._tag_replacements = self._number_in_order("t", collected_names.tags - {_LATEST})
        self._address_replacements = self._assign_addresses(collected_names.addresses)
        device_texts = set() if collected_names.inspects_strings else collected_names.device_texts
        self._device_texts = self._number_in_order("w", device_texts - node_replacements.keys()) | node_replacements

    def cluster_scoped(self, category: NameCategory, name: str) -> str:
        """Return the replacement for a cluster-scoped name."""
        return self._cluster_scoped[category][name] if name else ""

    def namespace(self, name: str) -> str:
        """Return the replacement for a namespace."""
        return self._namespaces.get(name, name)

    def local(self, namespace: str, name: str) -> str:
        """Return the replacement for the name of a namespaced object."""
        return self._namespaced_replacements[namespace, name] if name else ""

    def derived(self, namespace: str, name: str, parts: DerivedName) -> None:
        """Do nothing; the first pass recorded this."""

    def record_numeric_label(self, key: str) -> None:
        """Do nothing; the first pass recorded this."""

    def value(self, key: str, value: str) -> str:
        """Replace a label value. An invalid one is kept, because being invalid affects the result."""
        if key in TOPOLOGY_LABELS:
            return ZONE_SEPARATOR.join(map(self._redact_zone, value.split(ZONE_SEPARATOR)))
        if not value or (key in self._numeric_labels and _NUMBER.fullmatch(value)) or label_value_problems(value):
            return value
        return self._redact_zone(value) if value in self._zones else self._value_replacements[value]

    def image(self, image: str) -> str:
        """Replace an image name, preserving defects such as surrounding spaces or an empty repository."""
        name = image.strip()
        if not name:
            return image
        leading_whitespace, _, trailing_whitespace = image.partition(name)
        repository, tag = split_image(name)
        separator = name[len(repository) : len(name) - len(tag)]
        redacted_repository = self._repositories[repository] if repository else ""
        if add_on := next((add_on for add_on in ADD_ONS if add_on.version_in(name)), None):  # its version has a say
            version = ".".join(map(str, add_on.version_in(name)))
            return f"{redacted_repository}/{add_on.repository}:{version}-{self._tag_replacements.get(tag, tag)}"
        if CONTROLLER_IMAGE in repository:  # identifies Karpenter's Deployment
            redacted_repository += f"/{CONTROLLER_IMAGE}"
        return (
            f"{leading_whitespace}{redacted_repository}{separator}"
            f"{self._tag_replacements.get(tag, tag)}{trailing_whitespace}"
        )

    def text(self, text: str) -> str:
        """Return the replacement for a free-form string."""
        return self._text_replacements.get(text, text)

    def volume_handle(self, handle: str) -> str:
        """Replace a volume handle, keeping cloud keywords and mapping zones as in node labels."""
        segments = handle.split(_LIST_SEPARATOR)
        replaced_parts = []
        for previous, segment in zip(["", *segments], segments, strict=False):
            name = _strip_volume_prefix(segment)
            is_zone = previous in _HANDLE_ZONE_KEYWORDS
            redacted = self._redact_zone(name) if is_zone else self._text_replacements.get(name, name)
            replaced_parts.append(f"{segment[: len(segment) - len(name)]}{redacted}")
        return _LIST_SEPARATOR.join(replaced_parts)

    def address(self, address: str) -> str:
        """Return the replacement for an address."""
        return self._address_replacements.get(address, address)

    def selector(self, expression: str) -> str:
        """Replace the compared literals in a device selector."""
        return replace_literals(expression, self.device_text)

    def device_text(self, text: str) -> str:
        """Return the replacement for a string from a device."""
        return self._device_texts.get(text, text)

    def _assign_addresses(self, addresses: set[str]) -> dict[str, str]:
        """Assign addresses from the benchmarking range 198.18.0.0/15."""
        originals = sorted(addresses - _KEPT_ADDRESSES)
        replacements = {
            address: f"198.{18 + (i >> 16)}.{i >> 8 & 255}.{i & 255}" for i, address in enumerate(originals, start=1)
        }
        self.originals |= {replacement: name for name, replacement in replacements.items()}
        return replacements

    def _redact_zone(self, value: str) -> str:
        """Replace a zone or region name part by part, so that a region remains a prefix of its zones."""
        zone = value.strip()
        if label_value_problems(zone):
            return value
        node = self._cluster_scoped.get(NameCategory.NODE, {}).get(zone)
        return node or "-".join(self._segment_replacements.get(part, part) for part in zone.split("-"))

    def _number_in_order(self, prefix: str, original_names: Iterable[str], sort_suffix: str = "") -> dict[str, str]:
        """Number the names in their sort order when followed by `sort_suffix`."""
        sorted_originals = sorted(set(original_names) - {""}, key=lambda name: name + sort_suffix)
        digit_count = max(_MIN_DIGITS, len(str(len(sorted_originals))))
        replacements = {name: f"{prefix}{i:0{digit_count}d}" for i, name in enumerate(sorted_originals, start=1)}
        self.originals |= {replacement: name for name, replacement in replacements.items()}
        return replacements

    def _number_namespaces(self, namespaces: set[str]) -> dict[str, str]:
        """Return replacements that preserve the namespaces' sort order, including relative to unredacted ones."""
        namespaces_by_prefix: dict[str, list[str]] = defaultdict(list)
        for name in namespaces - {*_PREFIX_AFTER_NAMESPACE, ""}:
            preceding = [built_in for built_in in _PREFIX_AFTER_NAMESPACE if _list_key(built_in) < _list_key(name)]
            prefix = _PREFIX_AFTER_NAMESPACE[preceding[-1]] if preceding else _FIRST_NAMESPACE_PREFIX
            namespaces_by_prefix[prefix].append(name)
        replacements: dict[str, str] = {}
        for prefix, original_names in namespaces_by_prefix.items():
            replacements |= self._number_in_order(prefix, original_names, _LIST_SEPARATOR)
        return replacements

    def _number_namespaced_names(self, collected_names: NameCollector) -> dict[tuple[str, str], str]:
        name_count = sum(map(len, collected_names.namespaced_names.values()))
        digit_count = max(_MIN_DIGITS, len(str(name_count)))
        replacements: dict[tuple[str, str], str] = {}
        first_number = 1
        for namespace in sorted(collected_names.namespaced_names, key=_list_key):
            original_names = sorted(collected_names.namespaced_names[namespace] - {""})
            derivations = {
                name: collected_names.derivations[namespace, name].with_volume_name(self.text)
                for name in original_names
                if (namespace, name) in collected_names.derivations
            }
            replacement_by_name = ordered_tokens(original_names, derivations, first_number, digit_count)
            first_number += len(original_names)
            self.originals |= {replacement: name for name, replacement in replacement_by_name.items()}
            replacements |= {(namespace, name): replacement for name, replacement in replacement_by_name.items()}
        return replacements


NameMapper = NameCollector | NameReplacer
"""Either pass. Both have the same methods, and an empty name stays empty."""


def _list_key(namespace: str) -> str:
    """Return the storage key prefix, `NAMESPACE/`, by which the API server orders lists."""
    return namespace + _LIST_SEPARATOR


def _strip_volume_prefix(part: str) -> str:
    """Return the part of a volume handle segment to replace."""
    return part.removeprefix(_VOLUME_PREFIX)


def split_image(image: str) -> tuple[str, str]:
    """Split an image name into repository and tag or digest. A colon before the last slash marks a port."""
    repository, digest_separator, digest = image.partition("@")
    if digest_separator:
        return repository, digest
    if image.rfind(":") > image.rfind("/"):
        repository, _, tag = image.rpartition(":")
        return repository, tag
    return image, ""
