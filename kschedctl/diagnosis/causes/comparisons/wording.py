"""Put both sides of the likeliest mismatch into the headline, if they say more than the scheduler's reason.

The scheduler reports only that no node has suitable devices. The `Mismatch` knows that a selector `needs` the model
`a10O`, and that a device `has` `a100`. The headline then reads "... asks for model == 'a10O', but ResourceSlice n1 has
model a100".

The *holder* is the object on the `has` side. If `has.source` is set, that field is known to have changed. In the
sentences, "it" is the blocked pod. A function that has nothing useful to say returns an empty string.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

from msgspec import convert
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES, CauseCode
from kschedctl.diagnosis.causes.base import Remark, named
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.causes.naming import found_label, kubectl_command, listed, requirement_text, title
from kschedctl.diagnosis.causes.owners import SettingOwners
from kschedctl.diagnosis.causes.rejection import FilterRejection
from kschedctl.diagnosis.causes.resources.lost_devices import lost_devices
from kschedctl.diagnosis.causes.steps.suspect import value_text
from kschedctl.objects.dra import ResourceClaim, ResourceSlice
from kschedctl.objects.node import Taint
from kschedctl.objects.nodes.taint_roles import is_status_taint
from kschedctl.objects.patches.json_patch import pointer, pointer_tokens, to_document, value_at
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.reporting.mismatch import Distance, Mismatch
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.text.similar_names import is_similar
from kschedctl.objects.text.units import format_quantity

_RULE_NAMES: Final = {
    "namespaceSelector": "pod affinity's namespaceSelector",
    "nodeSelector": "nodeSelector",
    "nodeAffinity": "node affinity",
    "podAffinity": "pod affinity",
    "topologySpreadConstraints": "spread constraint",
    "volumeClaimTemplates": "volumeClaimTemplate",
}
_CEL_DOMAIN: Final = re.compile(r"device\.(attributes|capacity)\[[^]]*]\.")
_VAGUE_CODES: Final = (
    CauseCode.DEVICES,
    CauseCode.NO_MATCHING_VOLUME,
    CauseCode.VOLUME_NOT_FOUND,
    CauseCode.STORAGE_CAPACITY,
)
"""The reasons that name neither side."""


def compared_values(facts: PodFacts, remarks: Sequence[Remark]) -> Iterator[Remark]:
    """Offer a headline that words the symptom's first mismatch, if that says more than the filter does."""
    cause = facts.symptom
    if not (isinstance(cause, FilterRejection) and cause.mismatches and cause.is_comparison):
        return
    mismatch = cause.mismatches[0]
    if not _says_more(mismatch, cause):
        return
    wording = _MismatchWording(mismatch, facts)
    headline = wording.text()
    code = "PoolComparison" if _holder_kind(mismatch) == "NodePool" else "Comparison"
    if mismatch.has and mismatch.has.source:
        code = "ChangedValue"
        # The filter's words show a shrunken node, but those about a rollout strategy would hide it.
        if any(remark.code == "Strategy" and remark.reason for remark in remarks):
            headline = wording.reservation_text() or headline
    if headline:
        hint = wording.device_hint() if cause.main.cause.code == CauseCode.DEVICES else ""
        commands = _device_commands(mismatch) if hint else ()
        yield Remark(code, "", hint, commands=commands, reason=headline, is_aside=True)


def _device_commands(mismatch: Mismatch) -> tuple[str, ...]:
    """Return the commands that show both sides, leaving out an object that does not exist."""
    objects = (side.object for side in (mismatch.needs, mismatch.has) if side and side.object and side.path)
    return tuple(
        kubectl_command("get", obj.kind.lower(), obj.name, "-o", "yaml", namespace=obj.namespace) for obj in objects
    )


def _says_more(mismatch: Mismatch, cause: FilterRejection) -> bool:
    """Return whether a mismatch would tell the user something that the cause's own words do not.

    In general, that is so for a typo, a changed field or a NodePool, and if the filter's reason is vague.
    """
    if mismatch.distance == Distance.TRANSIENT or (is_status_taint(mismatch.key) and _is_taint(mismatch)):
        return False  # The node is only full or unhealthy, and no field is wrong.
    if any(remark.code == "MislabeledNodes" for remark in cause.surroundings):
        return False
    holder_kind = _holder_kind(mismatch)
    if holder_kind == "Node" and mismatch.distance == Distance.NEAR:
        has_similar_label_key = bool(mismatch.via)
        if cause.code == CauseCode.NODE_SELECTOR:
            # Unless other requirements narrow the nodes, the cause already lists all values of the label.
            return has_similar_label_key or bool(cause.limit_origins)
        if cause.code in SHORTAGES and mismatch.has is not None and "/labels/" in mismatch.has.path:
            # The pod's own nodes exist and are full, so a node with a similar value belongs to another pool.
            return has_similar_label_key
    if mismatch.distance <= Distance.NEAR:
        return True
    if holder_kind == "NodePool":  # The existing nodes would not matter if the pool added one.
        return True
    is_vague = cause.code in _VAGUE_CODES and not cause.origin.clause
    has_wrong_toleration = _is_taint(mismatch) and mismatch.distance < Distance.UNRELATED
    return is_vague and (has_wrong_toleration or not cause.lead)


def _holder_kind(mismatch: Mismatch) -> str:
    return mismatch.has.object.kind if mismatch.has and mismatch.has.object else ""


def _is_taint(mismatch: Mismatch) -> bool:
    return mismatch.has is not None and "/taint" in mismatch.has.path


class _MismatchWording:
    """Looks up the values of a mismatch, and words them."""

    def __init__(self, mismatch: Mismatch, facts: PodFacts) -> None:
        self._mismatch = mismatch
        self._facts = facts
        self._owners = SettingOwners(facts.session)

    def text(self) -> str:
        """Return the mismatch as a clause like `X asks for A, but Y has B`, in words that suit the kind of field.

        The result is empty if a side is unknown, or if the filter's own words are better.
        """
        needs = self._mismatch.needs
        has = self._mismatch.has
        if needs and has and needs.path == "/spec/storageCapacity":
            return f"{_subject(needs)} publishes no CSIStorageCapacity for the StorageClass of its volume"
        if needs is None or has is None or has.object is None:
            return self._one_sided_text(needs) if needs and has is None else ""
        holder = title(has.object)
        if not has.path:
            return f"{_subject(needs)} needs {holder}, which was not found"
        if _is_taint(self._mismatch):
            return self._taint_text(needs, has, holder)
        if has.path.startswith("/status/allocatable/"):
            return self._resource_text(has, holder)
        if "/resources/" in needs.path and has.object.kind == "NodePool":
            return ""
        if (wanted := self._value(needs)) is None:
            return ""
        if "/labels/" in has.path or "/requirements/" in has.path:
            return self._label_text(needs, wanted, has, holder)
        if needs.path.endswith("/count"):
            return self._device_count_text(needs, wanted, has, holder)
        if has.object.kind == "CSIStorageCapacity" and needs.path.endswith("/storage"):
            size = self._value(has)
            amount = f"a {_field_name(has)} of only {size}" if size else f"no {_field_name(has)}"
            return f"{_subject(needs)} requests {wanted}, but {holder} reports {amount}"
        if has.object.kind == "StorageClass" and has.path == "/provisioner":
            return f"{_subject(needs)} has no free PV to bind to, and {holder} does not provision volumes"
        if needs.path == "/spec/nodeName":
            return f"{_subject(needs)} has nodeName {wanted}, but the node is named {has.object.name}"
        demand = (
            _CEL_DOMAIN.sub("", wanted)
            if needs.path.endswith("/expression")
            else f"{_field_name(needs)} {value_text(wanted)}"
        )
        return f"{_subject(needs)} asks for {demand}, but {holder} has {self._field_text(has)}"

    def device_hint(self) -> str:
        """Return advice on which object to correct for a device mismatch, or an empty string if a side is unknown."""
        needs = self._mismatch.needs
        has = self._mismatch.has
        if not (needs and needs.object and has and has.object):
            return ""
        name = _field_name(needs)
        holder = title(has.object)
        if "/labels/" in has.path and needs.object.kind == "ResourceSlice":
            return (
                f"Correct the topology in the driver that publishes {title(needs.object)}, since it would undo an "
                f"edit. If the label of {holder} is the wrong one, correct that"
            )
        if "/labels/" in has.path:
            return f"Make {title(needs.object)} and {holder} use the same label, by correcting the one that is wrong"
        field = f"{name} of {title(needs.object)}"
        if not has.path:
            return f"Create {holder}, or correct the {field}"
        if name == "count" and (lost := self._lost_devices(has.object.name)):
            return f'Check device "{lost[0]}" and its driver, because a claim has it but {holder} no longer lists it'
        if name == "count" and isinstance(devices := self._value(has), list | tuple) and devices:
            return f"Add a node with more such devices, unless the {field} is too high"
        if name == "count":
            return f"Repair the driver that publishes {holder}, unless that device is really of another kind"
        if has.object.kind == "Node":
            return f"Check that the driver which publishes {title(needs.object)} runs, and has its node's right name"
        if has.path.endswith("/devices") and not self._value(has):
            return f"Repair the driver that publishes {holder}, which lists no devices"
        return f"Correct the {field}. If it is right, repair the driver that publishes {holder}"

    def _lost_devices(self, slice_name: str) -> list[str]:
        """Return the names of the devices that ResourceClaims still hold, but that a slice no longer lists."""
        objects = self._facts.session.cluster.objects
        if (resource_slice := objects.find(ResourceSlice, slice_name)) is None:
            return []
        return lost_devices(resource_slice, objects.all(ResourceSlice).values(), objects.all(ResourceClaim).values())

    def reservation_text(self) -> str:
        """Return a clause if less than half of a node's capacity is allocatable, or else an empty string."""
        has = self._mismatch.has
        resource = self._mismatch.key
        if not (has and has.object and has.path == pointer("status", "allocatable", resource)):
            return ""
        allocatable = self._value(has) or 0
        capacity = self._value(Setting(object=has.object, path=pointer("status", "capacity", resource))) or 0
        if not 0 < 2 * parse_quantity(allocatable).nano < parse_quantity(capacity).nano:
            return ""
        share = f"{format_quantity(resource, allocatable)} of its {format_quantity(resource, capacity)}"
        return f"{title(has.object)} has only {share} {resource} allocatable"

    def _one_sided_text(self, needs: Setting) -> str:
        """Word a requirement without a `has` side: a DeviceClass without devices, or an empty node affinity term."""
        if needs.path.endswith("/deviceClassName"):
            return (
                f"it claims a device of DeviceClass {self._value(needs)}, but no ResourceSlice offers one on its nodes"
            )
        if needs.object and _field_name(needs) == "nodeSelectorTerms":
            return f"the node affinity of {title(needs.object)} has an empty term, which matches no node"
        return ""

    def _device_count_text(self, needs: Setting, count: int, has: Setting, holder: str) -> str:
        """Word a request for more devices than match: the slice is too small, or one device has a wrong value."""
        demand = f"{_subject(needs)} asks for {count} matching devices"
        if _field_name(has) == "devices":
            listed_count = len(self._value(has) or ())
            if 0 < listed_count < count:
                return f"{demand}, but {holder} lists only {listed_count}"
        if _field_name(has) in ("devices", "attributes", "capacity"):
            return f"{demand}, but {holder} has fewer"
        return f"{demand}, but one in {holder} has {self._field_text(has)}"

    def _value(self, setting: Setting) -> Any:
        """Return a field's value, or None if it is unset. A field without an object is in the pod or its workload."""
        if setting.object:
            return value_at(self._owners.document(setting.object), setting.path)
        if setting.path.startswith("/spec/volumeClaimTemplates/"):
            return value_at(self._owners.document(named(self._facts.workload)), setting.path)
        return value_at({"spec": to_document(self._facts.pod.pod.spec)}, setting.path)

    def _field_text(self, has: Setting) -> str:
        """Return the words that follow `but HOLDER has`, such as `model a100` or `no volumeMode`."""
        value = self._value(has)
        name = _field_name(has)
        if name == "devices":
            return "too few matching devices"
        if name in ("attributes", "capacity") and not isinstance(value, str):
            return "no such device"
        if isinstance(value, dict) and len(value) == 1:  # A device wraps its values, as in {"string": "a100"}.
            (value,) = value.values()
        return f"no {name}" if value is None else f"{name} {value_text(value)}"

    def _label_text(self, needs: Setting, wanted: Any, has: Setting, holder: str) -> str:
        """Word a selector that fails on a label, as in `its nodeSelector asks for a=b, but node n1 lacks that label`.

        `wanted` is the selector's value or its match expression. `has` is a label or a NodePool's requirement.
        """
        key = self._mismatch.key
        if needs.path.endswith("/topologyKey"):
            demand = f"has topologyKey {key}"
        elif isinstance(wanted, str):
            demand = f"asks for {key}={wanted}"
        elif "key" in wanted:
            demand = f"asks for {_rule_text(wanted)}"
        else:
            return ""
        value = self._value(has)
        similar_label = next(
            (other for other in self._mismatch.via if other.object == has.object and "/labels/" in other.path), None
        )
        if isinstance(value, dict):
            actual = f"allows only {_rule_text(value)}"
        elif value is not None:
            actual = f"{'now has' if has.source else 'has'} {found_label(key, [value])}"
        elif similar_label:
            return f'{_subject(needs)} asks for the label "{key}", but {holder} has "{_field_name(similar_label)}"'
        else:
            actual = f"{'has lost' if has.source else 'lacks'} that label"
        return f"{_subject(needs)} {demand}, but {holder} {actual}"

    def _taint_text(self, needs: Setting, has: Setting, holder: str) -> str:
        """Word an untolerated taint, next to the toleration if one misses it only by its key, value or effect."""
        *parent_path, field = pointer_tokens(has.path)
        differs_in_one_field = field in ("key", "value", "effect")
        taint_fields = self._value(
            Setting(object=has.object, path=pointer(*parent_path)) if differs_in_one_field else has
        )
        if not isinstance(taint_fields, dict):
            return ""
        taint = convert(taint_fields, Taint)
        toleration = self._value(needs)
        if differs_in_one_field and isinstance(toleration, dict):
            subject = f"the toleration of {title(needs.object)}" if needs.object else "its toleration"
            return f"{subject} is for {_tolerated_text(toleration, str(field))}, but {holder} has the taint {taint}"
        subject = "it" if needs.object and needs.object.kind == "RuntimeClass" else _subject(needs)
        tainted_nodes = [node.name for node in self._facts.session.cluster.nodes.objects if taint in node.spec.taints]
        if has.object and has.object.name in tainted_nodes and len(tainted_nodes) > 1:
            others = [name for name in tainted_nodes if name != has.object.name]
            holder = f"nodes {listed([has.object.name, *others], 2)}"
        return f"{subject} does not tolerate the {'new taint' if has.source else 'taint'} {taint} on {holder}"

    def _resource_text(self, has: Setting, holder: str) -> str:
        """Word a resource that a node offers under a similar name, or no longer offers. Otherwise, say nothing."""
        # The filter words it well if the node has some of the resource, or is at its pod limit.
        if self._mismatch.amount or self._mismatch.key == "pods":
            return ""
        resource = self._mismatch.key
        allocatable = self._value(Setting(object=has.object, path="/status/allocatable")) or {}
        for offered in allocatable:
            if offered != resource and is_similar(offered, resource):
                return f"it requests {resource}, but {holder} offers {offered}"
        return f"it requests {resource}, which {holder} no longer offers" if has.source else ""


def _subject(needs: Setting) -> str:
    """Return the subject of a sentence about a requirement: its object, a rule like `its nodeSelector`, or `it`."""
    if needs.object:
        return title(replace(needs.object, namespace=None))
    tokens = pointer_tokens(needs.path)
    return next((f"its {name}" for token, name in _RULE_NAMES.items() if token in tokens), "it")


def _field_name(setting: Setting) -> str:
    """Return the last name in a field's path, skipping list indexes."""
    return next(token for token in reversed(pointer_tokens(setting.path)) if isinstance(token, str))


def _tolerated_text(toleration: dict[str, str], differing_field: str) -> str:
    """Write a toleration like a taint, such as `gpu=true`, and spell out the field in which the taint differs."""
    key = toleration.get("key")
    value = toleration.get("value")
    if key and not value:
        text = f'the key "{key}"'
    else:
        text = "=".join(filter(None, [toleration.get("key", "any key"), value]))
    if differing_field == "effect":
        return f"{text} with effect {toleration.get('effect')}"
    if differing_field == "value" and not value:
        return f"{text} with an empty value"
    return text


def _rule_text(rule: dict[str, Any]) -> str:
    return requirement_text(rule.get("key", ""), rule.get("operator", "In"), rule.get("values", ()))
