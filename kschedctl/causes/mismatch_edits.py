"""Derive edits from the two sides of a failed comparison: restore the side that changed, or adapt one to the other."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter
from typing import Any, Final

import msgspec
from msgspec import UNSET, Struct, convert
from msgspec.structs import replace

from kschedctl.causes.base import named
from kschedctl.causes.comparisons.nodes import allocatable_amount
from kschedctl.causes.near_misses import Vocabulary
from kschedctl.causes.nodes.managed_labels import is_maintenance_taint
from kschedctl.causes.owners import in_workload
from kschedctl.causes.resources.lost_devices import lost_devices
from kschedctl.causes.spellings import Spellings
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.suspect import WITNESSES, Suspect, SuspectField, Tokens, field_label, naming_owner, value_text
from kschedctl.causes.witnessed_changes import nodes_text
from kschedctl.objects.dra import ResourceClaim, ResourceSlice
from kschedctl.objects.json_patch import (
    Operation,
    add_op,
    add_with_parents,
    pointer,
    pointer_tokens,
    remove_op,
    replace_op,
    value_at,
)
from kschedctl.objects.mismatch import Distance, Mismatch
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.report_object import Setting
from kschedctl.objects.similar_names import closest_name, is_similar
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.scheduler.volumes.claims import claim_uses
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.pod_template import template_path

_SET_BY_USERS: Final = ("Namespace", "Node", "NodePool", "PersistentVolume", "ResourceFlavor")
"""The kinds whose names and labels a user may correct. A driver would overwrite an edit to what it publishes."""
_ADAPTABLE: Final = {
    ("NodePool", "labels"): (FixKind.SETTING, "Karpenter replaces the pool's nodes, which have then drifted"),
    ("NodePool", "taints"): (
        FixKind.SETTING,
        "First find out why the NodePool has that setting. Karpenter then replaces the pool's nodes",
    ),
    ("NodePool", "requirements"): (FixKind.SETTING, "the pool's other pods may then get such nodes too"),
    ("ClusterQueue", "stopPolicy"): (FixKind.SETTING, ""),
    ("LocalQueue", "stopPolicy"): (FixKind.SETTING, ""),
    ("ClusterQueue", "borrowingLimit"): (FixKind.QUOTA, ""),
    ("ClusterQueue", "nominalQuota"): (FixKind.QUOTA, ""),
}
"""The fields that may give way to a workload without any sign of a slip, with the kind of fix and its consequence."""
_RESERVABLE: Final = ("cpu", "memory", "ephemeral-storage")
_RESERVED_PART: Final = 5
"""A reservation looks wrong if it leaves less than a fifth of a node, and the fix reserves a fifth."""
_STAND_INS: Final = {
    "ClusterQueue": "the pods use that queue's quota",
    "LocalQueue": "the pods use that queue's quota",
    "DeviceClass": "it is the only class, so check that its devices are the right ones",
}
"""The kinds whose only object may stand in for a missing one, with the consequence."""
_CEL_STRING: Final = re.compile(r"""(?<=["'])[^"'\s]+(?=["'])""")
_MAX_MISMATCHES: Final = 8


class MismatchEdits(Struct, frozen=True):
    """Finds suspects among the sides of mismatches. `document` returns what a patch of an object applies to."""

    cluster: Store
    document: Callable[[WorkloadKey], Any]
    vocabulary: Vocabulary
    spellings: Spellings

    def corrections(self, mismatches: Sequence[Mismatch], running: Sequence[Pod]) -> Iterator[Suspect]:
        """Yield the edits of what is compared with, where the `running` pods or the spelling show it at fault."""
        for mismatch in _lasting(mismatches):
            owner = _owner(mismatch.has)
            if owner is None or owner.kind not in _SET_BY_USERS:
                continue
            if not isinstance(mismatch.required, str):
                yield from self._smaller_reservation(mismatch, owner)
            elif self._has_changed(mismatch, owner, running):
                yield from self._edit(mismatch, owner, WITNESSES)
            elif self._is_typo(mismatch, owner) or self._lacks_hostname(mismatch, owner):
                yield from self._edit(mismatch, owner, WITNESSES if mismatch.distance == Distance.CHANGED else "")

    def _lacks_hostname(self, mismatch: Mismatch, owner: WorkloadKey) -> bool:
        is_own_name = (mismatch.key, mismatch.required) == (HOSTNAME, owner.name)
        return is_own_name and mismatch.has is not None and self._value(mismatch.has) is None

    def typos(self, mismatches: Sequence[Mismatch]) -> Iterator[str]:
        """Yield the names that are misspelled on the side which is compared with."""
        for mismatch in _lasting(mismatches):
            if mismatch.distance <= Distance.NEAR and (owner := _owner(mismatch.has)):
                name, needed = self._names(mismatch, owner)
                if is_similar(name, needed) and (
                    mismatch.distance == Distance.CHANGED or self._is_typo(mismatch, owner)
                ):
                    yield name

    def _is_typo(self, mismatch: Mismatch, owner: WorkloadKey) -> bool:
        if mismatch.distance > Distance.NEAR:
            return False
        names = self._names(mismatch, owner)
        return is_similar(*names) and self.spellings.is_misspelled(
            *names, in_doubt=mismatch.distance == Distance.CHANGED
        )

    def _smaller_reservation(self, mismatch: Mismatch, owner: WorkloadKey) -> Iterator[Suspect]:
        """Free a resource of which a kubelet reserves nearly all."""
        resource = mismatch.key
        node = self.cluster.find(Node, owner.name) if owner.kind == "Node" and resource in _RESERVABLE else None
        if node is None or mismatch.has is None or resource not in node.status.capacity:
            return
        capacity = to_resource_units(resource, parse_quantity(node.status.capacity[resource]))
        if not 0 < allocatable_amount(node, resource) < capacity // _RESERVED_PART:
            return
        amount = capacity - capacity // _RESERVED_PART
        value = f"{amount}m" if resource == "cpu" else str(parse_quantity(f"{amount // 2**20}Mi"))
        path = mismatch.has.path
        same_size = self._alike(owner, f"/status/capacity/{resource}")
        owners = [key for key in self._alike(owner, path) if key in same_size]
        yield Suspect(
            f"Lower kubeReserved and systemReserved on {format_names([key.name for key in owners], 1)}, "
            f"so that {value} "
            f"of {node.status.capacity[resource]} {resource} is allocatable",
            tuple(SuspectField(key, path, now=value_text(self._value(mismatch.has))) for key in owners),
            changes=tuple(JsonPatch(f"Node/{key.name}", (add_op(value, *pointer_tokens(path)),)) for key in owners),
            kind=FixKind.RESERVATION,
        )

    def _fewer_devices(self, needs: Setting, holder: WorkloadKey) -> Iterator[Suspect]:
        """Lower a template's count to the devices that exist, unless a claim shows that one has gone missing."""
        template = _owner(needs)
        source = self.cluster.find(ResourceSlice, holder.name)
        if source is None or template is None or template.kind != "ResourceClaimTemplate":
            return
        count = self._value(needs)
        available = len(source.spec.devices)
        if not (isinstance(count, int) and 0 < available < count):
            return
        if not lost_devices(source, self.cluster.all(ResourceSlice), self.cluster.all(ResourceClaim)):
            yield Suspect(
                f"Lower the device count from {count} to {available}",
                (SuspectField(template, needs.path, now=str(count)),),
                (add_op(available, *pointer_tokens(needs.path)),),
                looks_meant=True,
                kind=FixKind.SETTING,
                note="First check that no device has failed.",
            )

    def adaptations(self, mismatches: Sequence[Mismatch], workload: WorkloadKey) -> Iterator[Suspect]:
        """Yield the edits that make one side match the other, where neither is known to be at fault."""
        for mismatch in sorted(_lasting(mismatches), key=_adds_quota):
            if (owner := _owner(mismatch.has)) is None or mismatch.has is None:
                continue
            with_owner = naming_owner if _owner(mismatch.needs) != workload else lambda suspect: suspect
            if mismatch.needs and not mismatch.has.path and mismatch.needs.path.endswith("/claimName"):
                yield from self._claim_named_as_volume(
                    in_workload(mismatch.needs, named(workload)) or mismatch.needs, owner
                )
            elif not mismatch.has.path:
                yield from map(with_owner, self._other_name(mismatch, owner))
            elif mismatch.needs and mismatch.needs.path.endswith("/cel/expression"):
                yield from map(with_owner, self._other_literal(mismatch.needs, self._value(mismatch.has)))
            elif mismatch.needs and (owner.kind, mismatch.has.path) == ("PersistentVolume", "/spec/storageClassName"):
                yield from map(naming_owner, self._same_class(mismatch.needs, mismatch.has))
            elif mismatch.needs and (owner.kind, mismatch.has.path) == ("ResourceSlice", "/spec/devices"):
                yield from map(naming_owner, self._fewer_devices(mismatch.needs, owner))
            elif owner.kind == "ResourceFlavor" and "/nodeTaints/" in mismatch.has.path:
                yield from self._toleration(mismatch.has, workload)
            elif mismatch.has.path.endswith("/coveredResources"):
                yield from self._covered_resource(mismatch, owner)
            elif owner.kind == "Node" and (number := self._number_in_label(mismatch, workload)):
                note = "Gt and Lt match only integers. Also correct the label in the node pool's configuration."
                edits = self._edit(replace(mismatch, required=number), owner)
                yield from (replace(edit, kind=FixKind.SETTING, note=note) for edit in edits)
            elif "/labels/" in mismatch.has.path and self._value(mismatch.has) is not None:
                continue  # other pods may select that value
            elif mismatch.required is not UNSET and (rule := _adaptation(owner, mismatch.has)):
                edits = self._edit(mismatch, owner)
                yield from (replace(edit, looks_meant=True, kind=rule[0], note=rule[1]) for edit in edits)
        yield from self._lower_parallelism(mismatches, workload)

    def _lower_parallelism(self, mismatches: Sequence[Mismatch], workload: WorkloadKey) -> Iterator[Suspect]:
        """Run only as many pods of a Job at once as its queue can ever admit."""
        path = "/spec/parallelism"
        now = value_at(self.document(workload), path) if workload.kind == "Job" else None
        counts = {mismatch.fitting_pods for mismatch in mismatches if mismatch.fitting_pods}
        for count in sorted(counts, reverse=True) if now else ():
            yield Suspect(
                f"Lower parallelism from {now} to {count}",
                (SuspectField(workload, path, "parallelism", str(now)),),
                (replace_op(count, *pointer_tokens(path)),),
                looks_meant=True,
                kind=FixKind.SETTING,
                note="First check that the Job works with fewer pods at once. If not, it needs a higher nominalQuota.",
            )

    def _number_in_label(self, mismatch: Mismatch, workload: WorkloadKey) -> str:
        """Return a label without its unit, if pods that compare it as an integer show that it had none."""
        needs = mismatch.needs and (in_workload(mismatch.needs, named(workload)) or mismatch.needs)
        rule = self._value(needs) if needs and mismatch.distance == Distance.CHANGED else None
        if not (mismatch.has and isinstance(rule, dict) and rule.get("operator") in ("Gt", "Lt")):
            return ""
        match = re.fullmatch(r"(\d+)[A-Za-z]+", str(self._value(mismatch.has)))
        return match[1] if match else ""

    def _covered_resource(self, mismatch: Mismatch, queue: WorkloadKey) -> Iterator[Suspect]:
        """Give a queue just the quota that a workload needs. Kueue wants it listed in every flavor of the group."""
        assert mismatch.has is not None
        resource = mismatch.key
        path = pointer_tokens(mismatch.has.path)[:-1]
        group = value_at(self.document(queue), pointer(*path))
        if not group or any(is_similar(resource, covered) for covered in group["coveredResources"]):
            return
        quota = {"name": resource, "nominalQuota": mismatch.demand}
        in_flavors = (
            add_op(quota, *path, "flavors", index, "resources", "-") for index in range(len(group["flavors"]))
        )
        yield Suspect(
            f"Add {resource} to the coveredResources of {queue.in_words}, with a nominalQuota of {mismatch.demand}",
            (SuspectField(queue, mismatch.has.path),),
            (add_op(resource, *path, "coveredResources", "-"), *in_flavors),
            looks_meant=True,
            kind=FixKind.QUOTA,
            note="that is enough for this workload alone, so ask the queue's owner for the right amount",
        )

    def _value(self, setting: Setting) -> Any:
        owner = _owner(setting)
        value = owner and value_at(self.document(owner), setting.path)
        return value["string"] if isinstance(value, dict) and "string" in value else value  # a device's attribute

    def _has_changed(self, mismatch: Mismatch, owner: WorkloadKey, running: Sequence[Pod]) -> bool:
        """A node has witnesses of its own. A namespace had a label if pods ran beside those in it by that label."""
        if owner.kind != "Namespace" or mismatch.needs is None:
            return owner.kind != "Node" and mismatch.distance == Distance.CHANGED
        documents = (self.document(WorkloadKey("Pod", pod.namespace, pod.name)) for pod in running[:1])
        was_selected = any(value_at(document, mismatch.needs.path) == mismatch.required for document in documents)
        return was_selected and mismatch.required not in self.vocabulary.other_labels.get(mismatch.key, ())

    def _names(self, mismatch: Mismatch, owner: WorkloadKey) -> tuple[str, str]:
        """Return the name that an object has and the one that is needed: two keys, or else two values."""
        assert mismatch.has is not None
        if other_key := _other_key(mismatch):
            return str(pointer_tokens(other_key.path)[-1]), mismatch.key
        return str(self._value(mismatch.has) or ""), str(mismatch.required)

    def _edit(self, mismatch: Mismatch, owner: WorkloadKey, source: str = "") -> Iterator[Suspect]:
        """Set the required value, on a node also on the others that have the same fault."""
        assert mismatch.has is not None
        if (document := self.document(owner)) is None:
            return
        tokens = pointer_tokens(mismatch.has.path)
        now = value_text(value_at(document, mismatch.has.path))
        value = value_text(mismatch.required)
        other_key = _other_key(mismatch)
        label = _label(tokens)
        text = f"Change {label} from {now} to {value}" if now else f"Set {label} to {value}"
        operations: tuple[Operation, ...] = (add_with_parents(document, mismatch.required, *tokens),)
        if mismatch.required is None:
            text = f"Remove {now} from {label}"
            if tokens[-2:-1] == ("taints",):
                text = f"Remove taint {msgspec.convert(value_at(document, mismatch.has.path), Taint)}"
            operations = (remove_op(*tokens),)
        elif tokens[-2:-1] == ("requirements",):
            text = f"Allow {mismatch.key}={mismatch.required['values'][-1]}"
            operations = (replace_op(mismatch.required, *tokens),)
        elif other_key:
            text = f'Change the label key "{self._names(mismatch, owner)[0]}" to "{mismatch.key}"'
            operations = (remove_op(*pointer_tokens(other_key.path)), *operations)
        patches = dict.fromkeys(self._alike(owner, (other_key or mismatch.has).path), operations)
        if other_key and owner.kind == "Node":  # each node keeps its own value
            old_key = self._names(mismatch, owner)[0]
            patches = {
                WorkloadKey("Node", "", node.name): (operations[0], add_op(labels[old_key], *tokens))
                for node in sorted(self.cluster.nodes, key=attrgetter("name"))
                if old_key in (labels := node.metadata.labels) and mismatch.key not in labels
            } or patches
        evidence = tuple(SuspectField(key, mismatch.has.path, label, now, value, source) for key in patches)
        if owner.kind == "Node":
            changes = tuple(JsonPatch(f"Node/{key.name}", patch) for key, patch in patches.items())
            yield Suspect(f"{text} on {nodes_text([key.name for key in patches])}", evidence, changes=changes)
        else:
            yield Suspect(f"{text} in {owner.in_words}", evidence, operations)

    def _alike(self, owner: WorkloadKey, path: str) -> list[WorkloadKey]:
        if owner.kind != "Node" or pointer_tokens(path)[-1] == HOSTNAME:
            return [owner]
        value = value_at(self.document(owner), path)
        nodes = sorted(WorkloadKey("Node", "", node.name) for node in self.cluster.nodes)
        return [key for key in nodes if value_at(self.document(key), path) == value]

    def _other_name(self, mismatch: Mismatch, missing: WorkloadKey) -> Iterator[Suspect]:
        """Name a similar object instead of a missing one, or the only one of its kind."""
        names = self.vocabulary.names(f"{missing.kind}Name", missing.namespace) or set()
        if mismatch.needs is None or self._value(mismatch.needs) != missing.name:
            return
        if name := closest_name(missing.name, names):
            yield self._replacement(mismatch.needs, name, missing.name, name)
        elif missing.kind in _STAND_INS and len(names) == 1:
            suspect = self._replacement(mismatch.needs, min(names), missing.name, min(names))
            yield replace(suspect, looks_meant=True, kind=FixKind.SETTING, note=_STAND_INS[missing.kind])

    def _claim_named_as_volume(self, needs: Setting, missing: WorkloadKey) -> Iterator[Suspect]:
        """A volume is often named after its PVC. One that a pod uses holds the data of another workload."""
        name = self._value(replace(needs, path=needs.path.replace("/persistentVolumeClaim/claimName", "/name")))
        pods = (pod for pod in self.cluster.pods if pod.namespace == missing.namespace)
        is_used = any(use.key.name == name for pod in pods for use in claim_uses(pod))
        if not is_used and name in (self.vocabulary.names("claimName", missing.namespace) or ()):
            note = "no pod uses that PVC, but check that its data is meant for this workload"
            yield replace(self._replacement(needs, name, missing.name, name), kind=FixKind.SETTING, note=note)

    def _same_class(self, in_claim: Setting, in_volume: Setting) -> Iterator[Suspect]:
        """Give a PV without an existing StorageClass that of the PVC which selects it by label."""
        classes = self.vocabulary.names("storageClassName", "") or set()
        old = self._value(in_volume)
        name = self._value(in_claim)
        if old not in classes and name in classes and self._value(replace(in_claim, path="/spec/selector")):
            suspect = self._replacement(in_volume, name, old or '""', name)
            yield replace(suspect, note="the PVC binds to the PV that it selects, and gets its data")

    def _toleration(self, has: Setting, workload: WorkloadKey) -> Iterator[Suspect]:
        """Tolerate a taint of a flavor, if nodes have it too. The pod search sees no pod that Kueue holds."""
        fields = self._value(replace(has, path=pointer(*pointer_tokens(has.path)[:3])))
        taint = convert(fields or {}, Taint)
        if is_maintenance_taint(taint):
            return
        document = self.document(workload)
        spec = (*template_path(workload.kind), "spec")
        if value_at(document, pointer(*spec)) and any(taint in node.spec.taints for node in self.cluster.nodes):
            evidence = SuspectField(workload, pointer(*spec, "tolerations"))
            operation = add_with_parents(document, fields, *spec, "tolerations", "-")
            yield Suspect(f"Tolerate {taint}", (evidence,), (operation,), kind=FixKind.TOLERATION)

    def _other_literal(self, needs: Setting, value: Any) -> Iterator[Suspect]:
        expression = self._value(needs)
        if not (isinstance(expression, str) and isinstance(value, str)) or re.search(r"""["'\\]""", value):
            return
        for literal in dict.fromkeys(_CEL_STRING.findall(expression)):
            if is_similar(literal, value) and not self.spellings.is_misspelled(value, literal):
                corrected = re.sub(rf"""(?<=["']){re.escape(literal)}(?=["'])""", value, expression)
                yield self._replacement(needs, corrected, literal, value)
            elif self._is_renamed_driver(needs, literal, value):
                suspect = self._replacement(needs, expression.replace(literal, value), literal, value)
                text = f"If {value} is the right driver, select it"
                note = f"Otherwise, install or repair driver {literal}."
                yield replace(suspect, text=text, looks_meant=True, kind=FixKind.SETTING, note=note)

    def _is_renamed_driver(self, needs: Setting, wanted: str, present: str) -> bool:
        """Return whether a DeviceClass names a driver without devices, and one of the same family has some."""
        drivers = {resource_slice.spec.driver for resource_slice in self.cluster.all(ResourceSlice)}
        if needs.object is None or needs.object.kind != "DeviceClass" or wanted in drivers or present not in drivers:
            return False
        # The first two labels give the kind of device and its vendor, as in gpu.nvidia.com.
        is_same_family = wanted.split(".")[:2] == present.split(".")[:2]
        return is_same_family and not self.spellings.is_misspelled(present, wanted, in_doubt=True)

    def _replacement(self, needs: Setting, value: str, old_name: str, name: str) -> Suspect:
        owner = _owner(needs)
        assert owner is not None
        tokens = pointer_tokens(needs.path)
        label = _label(tokens)
        evidence = SuspectField(owner, needs.path, label, value_text(self._value(needs)), value)
        operation = add_with_parents(self.document(owner), value, *tokens)
        subject = label if value == name else f"a string in {label}"
        return Suspect(f"Change {subject} from {old_name} to {name}", (evidence,), (operation,))


def _lasting(mismatches: Sequence[Mismatch]) -> list[Mismatch]:
    return [mismatch for mismatch in mismatches if mismatch.distance != Distance.TRANSIENT][:_MAX_MISMATCHES]


def _adds_quota(mismatch: Mismatch) -> bool:
    """New quota may promise more than the nodes have, so a queue first borrows what exists."""
    return mismatch.has is not None and mismatch.has.path.endswith("/nominalQuota")


def _owner(setting: Setting | None) -> WorkloadKey | None:
    obj = setting.object if setting else None
    return None if obj is None else WorkloadKey(obj.kind, obj.namespace or "", obj.name)


def _label(tokens: Tokens) -> str:
    return f"label {tokens[-1]}" if tokens[-2:-1] == ("labels",) else field_label(tokens)


def _other_key(mismatch: Mismatch) -> Setting | None:
    """Return the label whose key is nearly the one that is missing."""
    if (has := mismatch.has) is None or "/labels/" not in has.path:
        return None
    return next((other for other in mismatch.via if other.object == has.object and "/labels/" in other.path), None)


def _adaptation(owner: WorkloadKey, has: Setting) -> tuple[FixKind, str] | None:
    return next(filter(None, (_ADAPTABLE.get((owner.kind, str(token))) for token in pointer_tokens(has.path))), None)
