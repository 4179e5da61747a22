"""Find the values in an object that name nothing in the cluster, but nearly do.

What a value may name follows from the conventions of the API, such as `key` beside `values`, or `...Name`.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import chain
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.causes.suspect import Suspect, SuspectField, Tokens, field_label
from kschedctl.objects.containers import ResourceRequirements
from kschedctl.objects.core import LimitRangeItem, Namespace, Overhead, PriorityClass
from kschedctl.objects.json_patch import add_op, pointer, remove_op, replace_op
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kueue import ClusterQueue
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.quantity import Quantity, parse_quantity
from kschedctl.objects.references import ObjectNames
from kschedctl.objects.similar_names import closest_name, is_similar
from kschedctl.objects.storage import PersistentVolume
from kschedctl.objects.well_known import HOSTNAME, INSTANCE_TYPE, REGION, ZONE
from kschedctl.products.accelerators import names_accelerator
from kschedctl.simulation.session import Session
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.workloads.workload import pod_template

_KIND_BY_NOUN: Final = {"claim": "PersistentVolumeClaim", "volume": "PersistentVolume"}
_LABEL_MAPS: Final = ("nodeSelector", "matchLabels", "nodeLabels")
_OTHER_SELECTORS: Final = ("labelSelector", "namespaceSelector", "selector")
_GO_ARCHITECTURES: Final = {"x86_64": "amd64", "aarch64": "arm64"}
"""What the kubelet calls the architectures that `uname -m` prints."""
_AMOUNT_MAPS: Final = ("requests", "limits", "defaultRequest", "default", "podFixed")
_LARGE_AMOUNT: Final = re.compile(r"(\d{3,9})(|G|Gi)")
_SMALLER_UNITS: Final = {"": "m", "G": "M", "Gi": "Mi"}
_UNIT_SLIP_FACTORS: Final = {"": 4, "G": 8, "Gi": 8}
"""An amount that exceeds the largest node by less may be meant. Too little memory kills a pod, so it takes more."""

_Values = Mapping[str, set[str]]


class Vocabulary:
    """The labels, taints, resources and names of a cluster and of some objects that are added to it."""

    def __init__(self, session: Session, added: Sequence[TopLevel] = ()) -> None:
        self._session = session
        self._added = added

    @cached_property
    def node_labels(self) -> _Values:
        """The values of each node label."""
        return _by_key(item for node in self._session.cluster.nodes.objects for item in node.metadata.labels.items())

    @cached_property
    def taints(self) -> _Values:
        """The values of each taint."""
        return _by_key(
            (taint.key, taint.value) for node in self._session.cluster.nodes.objects for taint in node.spec.taints
        )

    @cached_property
    def volume_labels(self) -> _Values:
        """The values of each label of PersistentVolumes."""
        volumes = (*self._session.cluster.objects.all(PersistentVolume).values(), *self._added)
        return _by_key(
            item
            for volume in volumes
            if isinstance(volume, PersistentVolume)
            for item in volume.metadata.labels.items()
        )

    @cached_property
    def other_labels(self) -> _Values:
        """The values of each label of pods, pod templates and namespaces."""
        cluster = self._session.cluster
        pods = (cluster.pods.classes[index].pod for index in range(len(cluster.pods.classes)))
        templates = (pod_template(obj) for obj in self._added if isinstance(obj, WORKLOAD_TYPES))
        objects = (*self._added, *cluster.objects.all(Namespace).values())
        metadata = [pod.metadata for pod in pods] + [template.metadata for template in templates]
        return _by_key(
            item
            for object_metadata in (*metadata, *(obj.metadata for obj in objects))
            for item in object_metadata.labels.items()
        )

    @cached_property
    def largest_amounts(self) -> Mapping[str, Quantity]:
        """The most that any node has of each resource."""
        amounts = _by_key(
            (name, str(amount))
            for node in self._session.cluster.nodes.objects
            for name, amount in node.status.allocatable.items()
        )
        return {name: max(map(parse_quantity, values)) for name, values in amounts.items()}

    def names(self, field: str, namespace: str, owner_name: str = "") -> set[str] | None:
        """Return what a field such as `priorityClassName` or `namespaces` may name, or None if it is no reference."""
        noun = (
            field.removesuffix("Name") if field.endswith("Name") else field.removesuffix("s") * (field == "namespaces")
        )
        if noun == "scheduler":
            return set(self._session.scheduler.frameworks)
        if noun == "cohort":  # it needs no object, and a name that only one queue has joins nothing
            queues = self._session.cluster.objects.all(ClusterQueue).values()
            return {queue.spec.cohort_name for queue in queues if queue.name != owner_name} - {""}
        if noun == "node":
            return set(self._session.cluster.nodes.names)
        if noun == "serviceAccount":
            return {
                name.partition("/")[2]
                for obj in (*self._session.cluster.objects.all(ObjectNames).values(), *self._added)
                if isinstance(obj, ObjectNames) and obj.metadata.namespace in ("", namespace)
                for name in obj.names
                if name.startswith("ServiceAccount/")
            }
        if (kind := find_kind(_KIND_BY_NOUN.get(noun, noun)) if noun else None) is None:
            return None
        objects = (*self._session.cluster.objects.all(kind.type).values(), *self._added)
        return {
            obj.name
            for obj in objects
            if isinstance(obj, kind.type) and (obj.namespace == namespace or not kind.namespaced)
            if not (isinstance(obj, PriorityClass) and obj.name.startswith("system-"))  # it preempts any other pod
        }

    def has(self, value: str) -> bool:
        """Return whether any node has a label, taint or resource with this key or value."""
        tables = (self.node_labels, self.taints)
        return value in self.largest_amounts or any(
            value == key or value in values for table in tables for key, values in table.items()
        )


def _by_key(items: Iterable[tuple[str, str]]) -> _Values:
    values: dict[str, set[str]] = {}
    for key, value in items:
        values.setdefault(key, set()).add(value)
    return values


def near_misses(owner: WorkloadKey, spec: Struct, prefix: Tokens, vocabulary: Vocabulary) -> list[Suspect]:
    """Return a correction for each value that is nearly right. `prefix` is the path of `spec` in its owner."""
    return list(_Walk(owner, vocabulary).struct(spec, prefix))


class _Walk(Struct, frozen=True):
    owner: WorkloadKey
    vocabulary: Vocabulary

    def struct(self, obj: Struct, path: Tokens) -> Iterator[Suspect]:
        if isinstance(obj, ResourceRequirements | LimitRangeItem | Overhead):
            yield from self._amounts(obj, path)
            return
        for attribute, field in zip(obj.__struct_fields__, obj.__struct_encode_fields__, strict=True):
            value = None if field in ("metadata", "status") else getattr(obj, attribute)
            if isinstance(value, dict) and field in _LABEL_MAPS:
                yield from self._label_map(value, (*path, field))
            items = enumerate(value) if isinstance(value, tuple) else [(None, value)]
            for index, item in items:
                item_path = (*path, field) if index is None else (*path, field, index)
                if isinstance(item, Struct):
                    yield from self.struct(item, item_path)
                elif isinstance(item, str) and item:
                    yield from self._text(item, obj, field, item_path)

    def _labels_for(self, path: Tokens) -> _Values:
        if "tolerations" in path:
            return self.vocabulary.taints
        if self.owner.kind == "PersistentVolumeClaim":
            return self.vocabulary.volume_labels
        selects_others = any(isinstance(token, str) and token in _OTHER_SELECTORS for token in path)
        return self.vocabulary.other_labels if selects_others else self.vocabulary.node_labels

    def _text(self, value: str, parent: Struct, field: str, path: Tokens) -> Iterator[Suspect]:
        key = getattr(parent, "key", "")
        if field.lower().endswith("key"):
            if right := _closest_key(value, self._labels_for(path)):
                label = f"{_section(path)} key" if field == "key" else f"{field} from"
                yield self._suspect(f"Change {label} {value} to {right}", path, value, right)
        elif field in ("value", "values") and key:
            known = self._labels_for(path).get(key, set())
            if not known.isdisjoint(getattr(parent, "values", ())):
                return
            if right := closest_value(value, known):
                yield self._suspect(f"Change {_section(path)} {key} from {value} to {right}", path, value, right)
            elif known and key != HOSTNAME and self.owner.kind == "StorageClass" and path[-1] == 0:
                # As it is, no node can use the class.
                evidence = SuspectField(self.owner, pointer(*path[:-1]))
                values = sorted(known)
                text = f"Set {key} in {_section(path)} to that of the nodes ({format_names(values)})"
                yield Suspect(text, (evidence,), (replace_op(values, *path[:-1]),))
        elif right := closest_value(value, self.vocabulary.names(field, self.owner.namespace, self.owner.name) or ()):
            yield self._suspect(f"Change {field} from {value} to {right}", path, value, right)

    def _label_map(self, labels: Mapping[str, str], path: Tokens) -> Iterator[Suspect]:
        known = self._labels_for(path)
        section = _section(path)
        for key, value in labels.items():
            if right := _closest_key(key, known):
                operations = (remove_op(*path, key), add_op(value, *path, right))
                evidence = SuspectField(self.owner, pointer(*path, key), section, key, right)
                yield Suspect(f"Change {section} key {key} to {right}", (evidence,), operations)
            elif right := closest_value(value, known.get(key, ())):
                yield self._suspect(f"Change {section} {key} from {value} to {right}", (*path, key), value, right)

    def _amounts(self, resources: Struct, path: Tokens) -> Iterator[Suspect]:
        """Correct a resource's name or unit in the requests and the limits together."""
        largest = self.vocabulary.largest_amounts
        fields = msgspec.to_builtins(resources)
        sides = {side: fields[side] for side in _AMOUNT_MAPS if fields.get(side)}
        for name in dict.fromkeys(chain(*sides.values())):
            amounts = {side: str(amount[name]) for side, amount in sides.items() if name in amount}
            first = SuspectField(self.owner, pointer(*path, next(iter(amounts)), name), name, name)
            if right := _closest_key(name, largest):
                edits = (
                    (remove_op(*path, side, name), add_op(amount, *path, side, right))
                    for side, amount in amounts.items()
                )
                yield Suspect(f"Change resource {name} to {right}", (replace(first, before=right),), sum(edits, ()))
            elif name in largest and (smaller := _in_smaller_unit(amounts, largest[name])):
                now = next(iter(amounts.values()))
                side = next(iter(amounts))
                operations = tuple(add_op(amount, *path, side, name) for side, amount in smaller.items())
                text = f"Change the {name} {side.removesuffix('s')} from {now} to {smaller[side]}"
                yield Suspect(text, (replace(first, now=now, before=smaller[side]),), operations)

    def _suspect(self, text: str, path: Tokens, now: str, right: str) -> Suspect:
        evidence = SuspectField(self.owner, pointer(*path), field_label(path), now, right)
        return Suspect(
            text, (evidence,), (replace_op(right, *path) if isinstance(path[-1], int) else add_op(right, *path),)
        )


def _section(path: Tokens) -> str:
    """Name the part of the spec that a path leads into."""
    tokens = path[len(path) - path[::-1].index("spec") :] if "spec" in path else path
    return str(tokens[1] if tokens[0] in ("affinity", "scheduling") else tokens[0])


def _in_smaller_unit(amounts: Mapping[str, str], largest: Quantity) -> dict[str, str]:
    """Return the amounts that make sense only in the next smaller unit, if the first one is among them."""
    corrected = {}
    for side, amount in amounts.items():
        match = _LARGE_AMOUNT.fullmatch(amount)
        if match and 0 < _UNIT_SLIP_FACTORS[match[2]] * largest.nano < parse_quantity(amount).nano:
            corrected[side] = match[1] + _SMALLER_UNITS[match[2]]
    return corrected if next(iter(amounts)) in corrected else {}


def closest_value(value: str, known: Collection[str]) -> str | None:
    """Like `closest_name`, and also ignore case, punctuation and a missing or surplus DNS domain."""
    if value in known:
        return None
    if (architecture := _GO_ARCHITECTURES.get(value)) in known:
        return architecture
    same = [
        known_name
        for known_name in known
        if _letters(known_name) == _letters(value) or _is_same_host(known_name, value)
    ]
    return same[0] if len(same) == 1 else closest_name(value, known)


def _is_same_host(*names: str) -> bool:
    short, full = sorted(names, key=len)
    return full.partition(".")[0] == short and full.count(".") > 1 and "/" not in full


def _closest_key(key: str, known: Collection[str]) -> str | None:
    """Like `closest_value`, and also accept another prefix if only one key has the name."""
    if key in known:
        return None
    prefix, _, name = key.rpartition("/")
    # A long prefix makes all of its keys look alike.
    siblings = [other for other in known if other.startswith(f"{prefix}/") and is_similar(key, other)]
    if len(siblings) == 1:
        return siblings[0]
    same_name = [known_name for known_name in known if "/" in known_name and known_name.rpartition("/")[2] == name]
    stable = [
        known_name for known_name in same_name if known_name in (HOSTNAME, ZONE, REGION, INSTANCE_TYPE)
    ] or same_name
    # Vendors use the same names for different hardware.
    is_other_vendor = "/" in key and names_accelerator(key)
    return closest_value(key, known) or (stable[0] if len(stable) == 1 and not is_other_vendor else None)


def _letters(text: str) -> str:
    return re.sub(r"[^a-z0-9]", "", text.lower())
