"""Propose edits that make the two sides of a failed comparison agree.

A `Mismatch` names a field that `needs` something, such as a pod's nodeSelector `pool: batch`, and the field that `has`
something else, such as a node's label `pool: bach`. Its `required` is the value with which the `has` side would pass.
There are two kinds of edits:

- A correction repairs the `has` side, if running pods or the spelling show that this side is wrong.
- An adaptation changes a side without such evidence, for example by raising the quota of a Kueue queue.

Each edit is a `Suspect`, which the fix search tests by simulation. A method that yields edits yields nothing if its
case does not apply.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter
from typing import Any, Final

from msgspec import UNSET, Struct, convert
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.causes.base import key_of_named, named
from kschedctl.diagnosis.causes.comparisons.nodes import allocatable_amount
from kschedctl.diagnosis.causes.managed_labels import is_maintenance_taint
from kschedctl.diagnosis.causes.owners import in_workload
from kschedctl.diagnosis.causes.resources.lost_devices import lost_devices
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.near_misses import Vocabulary
from kschedctl.diagnosis.causes.steps.suspect import (
    WITNESSES,
    Suspect,
    SuspectField,
    Tokens,
    field_label,
    naming_owner,
    value_text,
)
from kschedctl.diagnosis.causes.suspects.spellings import Spellings
from kschedctl.diagnosis.causes.suspects.witnessed_changes import nodes_text
from kschedctl.objects.dra import ResourceClaim, ResourceSlice
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.patches.json_patch import (
    Operation,
    add_op,
    add_with_parents,
    pointer,
    pointer_tokens,
    remove_op,
    replace_op,
    value_at,
)
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.reporting.mismatch import Distance, Mismatch
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.text.similar_names import closest_name, is_similar
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.object_changes import JsonPatch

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
"""The fields that may be adapted to a workload without any sign of a mistake, with the fix's kind and consequence."""
_RESERVABLE: Final = ("cpu", "memory", "ephemeral-storage")
_RESERVATION_DIVISOR: Final = 5
"""A reservation looks wrong if it leaves less than a fifth of a node, and the fix reserves a fifth."""
_STAND_INS: Final = {
    "ClusterQueue": "the pods use that queue's quota",
    "LocalQueue": "the pods use that queue's quota",
    "DeviceClass": "it is the only class, so check that its devices are the right ones",
}
"""The kinds whose only object may stand in for a missing one, with the consequence."""
_CEL_STRING: Final = re.compile(r"""(?<=["'])[^"'\s]+(?=["'])""")
_MAX_MISMATCHES: Final = 8

_Patch = tuple[Operation, ...]


class MismatchEdits(Struct, frozen=True):
    """Proposes edits for the mismatches of a blocked workload.

    Attributes:
        cluster: The live objects.
        document: Returns the JSON that a patch of an object applies to, or None if the object does not exist.
        vocabulary: The labels and object names that exist.
        spellings: Decides which of two similar names is the typo.
    """

    cluster: Store
    document: Callable[[WorkloadKey], Any]
    vocabulary: Vocabulary
    spellings: Spellings

    def corrections(self, mismatches: Sequence[Mismatch], running: Sequence[Pod]) -> Iterator[Suspect]:
        """Yield an edit for each `has` side that is evidently wrong. `running` are the workload's bound pods."""
        for mismatch in _lasting(mismatches):
            owner = _owner(mismatch.has)
            if owner is None or owner.kind not in _SET_BY_USERS:
                continue
            if not isinstance(mismatch.required, str):
                yield from self._lower_kubelet_reservation(mismatch, owner)
            elif self._has_changed(mismatch, owner, running):
                yield from self._set_required_value(mismatch, owner, source=WITNESSES)
            elif self._is_typo(mismatch) or self._lacks_hostname(mismatch, owner):
                source = WITNESSES if mismatch.distance == Distance.CHANGED else ""
                yield from self._set_required_value(mismatch, owner, source)

    def _lacks_hostname(self, mismatch: Mismatch, owner: WorkloadKey) -> bool:
        """Return whether a selector asks for the node `owner` by its name, but the node has no hostname label."""
        is_own_name = (mismatch.key, mismatch.required) == (HOSTNAME, owner.name)
        return is_own_name and mismatch.has is not None and self._value(mismatch.has) is None

    def typos(self, mismatches: Sequence[Mismatch]) -> Iterator[str]:
        """Yield the misspelled names on the `has` sides, so that no fix copies one into the workload."""
        for mismatch in _lasting(mismatches):
            owner = _owner(mismatch.has)
            if owner is None or mismatch.distance > Distance.NEAR:
                continue
            actual, needed = self._actual_and_needed_name(mismatch)
            once_matched = mismatch.distance == Distance.CHANGED
            if is_similar(actual, needed) and (once_matched or self._is_typo(mismatch)):
                yield actual

    def _is_typo(self, mismatch: Mismatch) -> bool:
        """Return whether the `has` side misspells the needed name, judging by the spelling in the cluster."""
        if mismatch.distance > Distance.NEAR:
            return False
        actual, needed = self._actual_and_needed_name(mismatch)
        once_matched = mismatch.distance == Distance.CHANGED
        return is_similar(actual, needed) and self.spellings.is_misspelled(actual, needed, if_ambiguous=once_matched)

    def _lower_kubelet_reservation(self, mismatch: Mismatch, owner: WorkloadKey) -> Iterator[Suspect]:
        """If less than a fifth of a node's resource is allocatable, yield an edit that raises that to four fifths.

        The edit covers all nodes with the same capacity and allocatable amount, which probably share a kubelet
        configuration. The simulation patches their status in place of that configuration.
        """
        resource = mismatch.key
        if owner.kind != "Node" or resource not in _RESERVABLE or mismatch.has is None:
            return
        node = self.cluster.find(Node, owner.name)
        if node is None or resource not in node.status.capacity:
            return
        capacity = to_resource_units(resource, parse_quantity(node.status.capacity[resource]))
        fifth = capacity // _RESERVATION_DIVISOR
        if not 0 < allocatable_amount(node, resource) < fifth:
            return
        amount = capacity - fifth
        new_allocatable = f"{amount}m" if resource == "cpu" else str(parse_quantity(f"{amount // 2**20}Mi"))
        path = mismatch.has.path
        same_capacity = self._nodes_with_same_value(owner, f"/status/capacity/{resource}")
        node_keys = [key for key in self._nodes_with_same_value(owner, path) if key in same_capacity]
        operation = add_op(new_allocatable, *pointer_tokens(path))
        yield Suspect(
            f"Lower kubeReserved and systemReserved on {format_names([key.name for key in node_keys], 1)}, "
            f"so that {new_allocatable} of {node.status.capacity[resource]} {resource} is allocatable",
            evidence=tuple(SuspectField(key, path, now=value_text(self._value(mismatch.has))) for key in node_keys),
            changes=tuple(JsonPatch(f"Node/{key.name}", (operation,)) for key in node_keys),
            kind=FixKind.RESERVATION,
        )

    def _lower_device_count(self, needs: Setting, slice_key: WorkloadKey) -> Iterator[Suspect]:
        """Yield an edit that lowers a ResourceClaimTemplate's count to the number of devices in a ResourceSlice.

        If a ResourceClaim holds a device that the slice no longer lists, the hardware is at fault, and there is no
        edit.
        """
        template = _owner(needs)
        resource_slice = self.cluster.find(ResourceSlice, slice_key.name)
        if resource_slice is None or template is None or template.kind != "ResourceClaimTemplate":
            return
        count = self._value(needs)
        available = len(resource_slice.spec.devices)
        if not (isinstance(count, int) and 0 < available < count):
            return
        if not lost_devices(resource_slice, self.cluster.all(ResourceSlice), self.cluster.all(ResourceClaim)):
            yield Suspect(
                f"Lower the device count from {count} to {available}",
                (SuspectField(template, needs.path, now=str(count)),),
                (add_op(available, *pointer_tokens(needs.path)),),
                looks_meant=True,
                kind=FixKind.SETTING,
                note="First check that no device has failed.",
            )

    def adaptations(self, mismatches: Sequence[Mismatch], workload: WorkloadKey) -> Iterator[Suspect]:
        """Yield the edits that make one side match the other, although neither is known to be wrong."""
        # More quota may promise more than the nodes have, so it comes after other edits, such as borrowing.
        for mismatch in sorted(_lasting(mismatches), key=_is_about_nominal_quota):
            yield from self._adapt(mismatch, workload)
        yield from self._lower_parallelism(mismatches, workload)

    def _adapt(self, mismatch: Mismatch, workload: WorkloadKey) -> Iterator[Suspect]:
        """Yield the adaptations for one mismatch. The kind of field on each side decides which edit applies."""
        needs = mismatch.needs
        has = mismatch.has
        owner = _owner(has)
        if has is None or owner is None:
            return

        def naming_other_owner(suspect: Suspect) -> Suspect:
            """Name the edited object in the text, unless the requirement is in the blocked workload itself."""
            return suspect if _owner(needs) == workload else naming_owner(suspect)

        is_object_missing = not has.path
        if is_object_missing and needs and needs.path.endswith("/claimName"):
            yield from self._use_claim_named_like_volume(in_workload(needs, named(workload)) or needs, owner)
        elif is_object_missing:
            yield from map(naming_other_owner, self._refer_to_existing_object(mismatch, owner))
        elif needs and needs.path.endswith("/cel/expression"):
            yield from map(naming_other_owner, self._correct_cel_string(needs, self._value(has)))
        elif needs and owner.kind == "PersistentVolume" and has.path == "/spec/storageClassName":
            yield from map(naming_owner, self._copy_class_to_volume(needs, has))
        elif needs and owner.kind == "ResourceSlice" and has.path == "/spec/devices":
            yield from map(naming_owner, self._lower_device_count(needs, owner))
        elif owner.kind == "ResourceFlavor" and "/nodeTaints/" in has.path:
            yield from self._tolerate_flavor_taint(has, workload)
        elif has.path.endswith("/coveredResources"):
            yield from self._add_covered_resource(mismatch, owner)
        elif owner.kind == "Node":
            yield from self._drop_unit_from_label(mismatch, owner, workload)
        else:
            yield from self._adapt_pool_or_queue(mismatch, owner)

    def _adapt_pool_or_queue(self, mismatch: Mismatch, owner: WorkloadKey) -> Iterator[Suspect]:
        """Yield the edit that gives a NodePool or a queue the required value, if `_ADAPTABLE` lists the field."""
        has = mismatch.has
        if has is None or mismatch.required is UNSET:
            return
        if "/labels/" in has.path and self._value(has) is not None:
            return  # Other pods may select the label's current value.
        for token in pointer_tokens(has.path):
            if (owner.kind, str(token)) in _ADAPTABLE:
                fix_kind, consequence = _ADAPTABLE[owner.kind, str(token)]
                for suspect in self._set_required_value(mismatch, owner):
                    yield replace(suspect, looks_meant=True, kind=fix_kind, note=consequence)
                return

    def _lower_parallelism(self, mismatches: Sequence[Mismatch], workload: WorkloadKey) -> Iterator[Suspect]:
        """Yield edits that lower a Job's parallelism to as many pods as a quota can ever admit, the highest first."""
        path = "/spec/parallelism"
        parallelism = value_at(self.document(workload), path) if workload.kind == "Job" else None
        if not parallelism:
            return
        counts = {mismatch.fitting_pods for mismatch in mismatches if mismatch.fitting_pods}
        for count in sorted(counts, reverse=True):
            yield Suspect(
                f"Lower parallelism from {parallelism} to {count}",
                (SuspectField(workload, path, "parallelism", str(parallelism)),),
                (replace_op(count, *pointer_tokens(path)),),
                looks_meant=True,
                kind=FixKind.SETTING,
                note="First check that the Job works with fewer pods at once. If not, it needs a higher nominalQuota.",
            )

    def _drop_unit_from_label(self, mismatch: Mismatch, node: WorkloadKey, workload: WorkloadKey) -> Iterator[Suspect]:
        """Yield an edit that turns a node label such as `80GB` back into `80`.

        The operators Gt and Lt match only integers. If a pod with such a rule runs on the node, the label had no unit
        when that pod was scheduled.
        """
        if mismatch.needs is None or mismatch.has is None or mismatch.distance != Distance.CHANGED:
            return
        rule = self._value(in_workload(mismatch.needs, named(workload)) or mismatch.needs)
        if not isinstance(rule, dict) or rule.get("operator") not in ("Gt", "Lt"):
            return
        match = re.fullmatch(r"(\d+)[A-Za-z]+", str(self._value(mismatch.has)))
        if match is None:
            return
        note = "Gt and Lt match only integers. Also correct the label in the node pool's configuration."
        for suspect in self._set_required_value(replace(mismatch, required=match[1]), node):
            yield replace(suspect, kind=FixKind.SETTING, note=note)

    def _add_covered_resource(self, mismatch: Mismatch, queue: WorkloadKey) -> Iterator[Suspect]:
        """Yield an edit that adds a missing resource to a ClusterQueue, with just the quota that the workload needs.

        Kueue requires a quota in every flavor of the resource group. If the group covers a similar name, the fault is
        a typo, and there is no edit.
        """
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
        """Return the current value of a field, or None if the field is not set or names no object."""
        owner = _owner(setting)
        if owner is None:
            return None
        value = value_at(self.document(owner), setting.path)
        is_device_attribute = isinstance(value, dict) and "string" in value
        return value["string"] if is_device_attribute else value

    def _has_changed(self, mismatch: Mismatch, owner: WorkloadKey, running: Sequence[Pod]) -> bool:
        """Return whether running pods show that `owner`, the object on the `has` side, once had the required value.

        The answer for a Node is False, because `witnessed_changes` proposes the edits for changed nodes.
        """
        if owner.kind == "Node":
            return False
        if owner.kind != "Namespace" or mismatch.needs is None:
            return mismatch.distance == Distance.CHANGED
        if not running:
            return False
        # A Namespace has lost a label if a pod was scheduled with the same selector, and nothing has that label now.
        pod_document = self.document(WorkloadKey("Pod", running[0].namespace, running[0].name))
        was_selected = value_at(pod_document, mismatch.needs.path) == mismatch.required
        return was_selected and mismatch.required not in self.vocabulary.pod_and_namespace_labels.get(mismatch.key, ())

    def _actual_and_needed_name(self, mismatch: Mismatch) -> tuple[str, str]:
        """Return the two strings that should be equal: label keys if the keys are similar, or else the values."""
        assert mismatch.has is not None
        similar_label = _label_with_similar_key(mismatch)
        if similar_label:
            return str(pointer_tokens(similar_label.path)[-1]), mismatch.key
        return str(self._value(mismatch.has) or ""), str(mismatch.required)

    def _set_required_value(self, mismatch: Mismatch, owner: WorkloadKey, source: str = "") -> Iterator[Suspect]:
        """Yield the edit that gives the `has` side, a field of `owner`, the required value.

        An edit of a node also covers the other nodes with the same fault. `source` names the evidence that the field
        once had the required value, if there is any.
        """
        assert mismatch.has is not None
        document = self.document(owner)
        if document is None:
            return
        path = mismatch.has.path
        field = SuspectField(
            owner,
            path,
            _field_name(pointer_tokens(path)),
            now=value_text(value_at(document, path)),
            before=value_text(mismatch.required),
            source=source,
        )
        text, patch = self._instruction_and_patch(mismatch, field, document)
        if owner.kind != "Node":
            yield Suspect(f"{text} in {owner.in_words}", (field,), patch)
            return
        patches = self._patches_by_node(mismatch, owner, patch)
        yield Suspect(
            f"{text} on {nodes_text([node.name for node in patches])}",
            evidence=tuple(self._field_on_node(field, mismatch, node) for node in patches),
            changes=tuple(JsonPatch(f"Node/{node.name}", node_patch) for node, node_patch in patches.items()),
        )

    def _field_on_node(self, field: SuspectField, mismatch: Mismatch, node: WorkloadKey) -> SuspectField:
        """Return the same faulty field on another node. Under a misspelled label key, each node has its own value."""
        similar_label = _label_with_similar_key(mismatch)
        if similar_label is None:
            return replace(field, owner=node)
        return replace(field, owner=node, before=value_text(value_at(self.document(node), similar_label.path)))

    def _instruction_and_patch(self, mismatch: Mismatch, field: SuspectField, document: Any) -> tuple[str, _Patch]:
        """Return the words and the JSON Patch that give `field` the required value, or remove it if that is None."""
        tokens = pointer_tokens(field.path)
        parent_name = tokens[-2] if len(tokens) > 1 else None
        required = mismatch.required
        if required is None and parent_name == "taints":
            return f"Remove taint {convert(value_at(document, field.path), Taint)}", (remove_op(*tokens),)
        if required is None:
            return f"Remove {field.now} from {field.label}", (remove_op(*tokens),)
        if parent_name == "requirements":  # The required value is a NodePool's rule with one more value at its end.
            return f"Allow {mismatch.key}={required['values'][-1]}", (replace_op(required, *tokens),)
        write = add_with_parents(document, required, *tokens)
        similar_label = _label_with_similar_key(mismatch)
        if similar_label:
            wrong_key, right_key = self._actual_and_needed_name(mismatch)
            removal = remove_op(*pointer_tokens(similar_label.path))
            return f'Change the label key "{wrong_key}" to "{right_key}"', (removal, write)
        if field.now:
            return f"Change {field.label} from {field.now} to {value_text(required)}", (write,)
        return f"Set {field.label} to {value_text(required)}", (write,)

    def _patches_by_node(self, mismatch: Mismatch, owner: WorkloadKey, patch: _Patch) -> dict[WorkloadKey, _Patch]:
        """Extend the `patch` for the node `owner` to all nodes with the same wrong value or wrong label key."""
        assert mismatch.has is not None
        similar_label = _label_with_similar_key(mismatch)
        if similar_label is None:
            return dict.fromkeys(self._nodes_with_same_value(owner, mismatch.has.path), patch)
        wrong_key, right_key = self._actual_and_needed_name(mismatch)
        remove_wrong_key = patch[0]
        patches: dict[WorkloadKey, _Patch] = {}
        for node in sorted(self.cluster.nodes, key=attrgetter("name")):
            labels = node.metadata.labels
            if wrong_key in labels and right_key not in labels:
                # Each node keeps its own value under the corrected key.
                add_right_key = add_op(labels[wrong_key], *pointer_tokens(mismatch.has.path))
                patches[WorkloadKey("Node", "", node.name)] = (remove_wrong_key, add_right_key)
        return patches or dict.fromkeys(self._nodes_with_same_value(owner, similar_label.path), patch)

    def _nodes_with_same_value(self, node_key: WorkloadKey, path: str) -> list[WorkloadKey]:
        """Return the nodes, sorted, that have the same value at `path` as the given node, and need the same edit."""
        if pointer_tokens(path)[-1] == HOSTNAME:  # No two nodes should get the same hostname.
            return [node_key]
        value = value_at(self.document(node_key), path)
        all_keys = sorted(WorkloadKey("Node", "", node.name) for node in self.cluster.nodes)
        return [key for key in all_keys if value_at(self.document(key), path) == value]

    def _refer_to_existing_object(self, mismatch: Mismatch, missing: WorkloadKey) -> Iterator[Suspect]:
        """Yield an edit that points a dangling reference at an object with a similar name.

        For the kinds in `_STAND_INS`, the only object of the kind is proposed whatever its name.
        """
        existing_names = self.vocabulary.names(f"{missing.kind}Name", missing.namespace) or set()
        if mismatch.needs is None or self._value(mismatch.needs) != missing.name:
            return
        similar_name = closest_name(missing.name, existing_names)
        if similar_name:
            yield self._replacement(mismatch.needs, similar_name, missing.name, similar_name)
        elif missing.kind in _STAND_INS and len(existing_names) == 1:
            (only_name,) = existing_names
            suspect = self._replacement(mismatch.needs, only_name, missing.name, only_name)
            yield replace(suspect, looks_meant=True, kind=FixKind.SETTING, note=_STAND_INS[missing.kind])

    def _use_claim_named_like_volume(self, needs: Setting, missing: WorkloadKey) -> Iterator[Suspect]:
        """Yield an edit that replaces the claimName of a missing PVC with the name of the pod's volume.

        A volume is often named after its PVC. That PVC must exist and be unused, since a used PVC holds the data of
        another workload.
        """
        name = self._value(replace(needs, path=needs.path.replace("/persistentVolumeClaim/claimName", "/name")))
        pods = (pod for pod in self.cluster.pods if pod.namespace == missing.namespace)
        is_used = any(use.key.name == name for pod in pods for use in claim_uses(pod))
        if not is_used and name in (self.vocabulary.names("claimName", missing.namespace) or ()):
            note = "no pod uses that PVC, but check that its data is meant for this workload"
            yield replace(self._replacement(needs, name, missing.name, name), kind=FixKind.SETTING, note=note)

    def _copy_class_to_volume(self, claim_field: Setting, volume_field: Setting) -> Iterator[Suspect]:
        """Yield an edit that gives a PV the storageClassName of a PVC. The arguments are those two fields.

        The PV is taken to be wrong only if its class does not exist, the PVC's class does, and the PVC selects its PV
        by label.
        """
        existing_classes = self.vocabulary.names("storageClassName", "") or set()
        volume_class = self._value(volume_field)
        claim_class = self._value(claim_field)
        claim_selector = self._value(replace(claim_field, path="/spec/selector"))
        if volume_class not in existing_classes and claim_class in existing_classes and claim_selector:
            suspect = self._replacement(volume_field, claim_class, volume_class or '""', claim_class)
            yield replace(suspect, note="the PVC binds to the PV that it selects, and gets its data")

    def _tolerate_flavor_taint(self, has: Setting, workload: WorkloadKey) -> Iterator[Suspect]:
        """Yield an edit that makes a workload tolerate a ResourceFlavor's taint, if some node has the taint too.

        The usual toleration fix starts from a pod that the scheduler rejects, and Kueue holds this workload before
        that.
        """
        taint_path = pointer_tokens(has.path)[:3]  # The path may go on below /spec/nodeTaints/INDEX.
        taint_fields = self._value(replace(has, path=pointer(*taint_path)))
        taint = convert(taint_fields or {}, Taint)
        if is_maintenance_taint(taint):
            return
        document = self.document(workload)
        spec_path = (*template_path(workload.kind), "spec")
        if value_at(document, pointer(*spec_path)) and any(taint in node.spec.taints for node in self.cluster.nodes):
            evidence = SuspectField(workload, pointer(*spec_path, "tolerations"))
            operation = add_with_parents(document, taint_fields, *spec_path, "tolerations", "-")
            yield Suspect(f"Tolerate {taint}", (evidence,), (operation,), kind=FixKind.TOLERATION)

    def _correct_cel_string(self, needs: Setting, device_value: Any) -> Iterator[Suspect]:
        """Yield edits that replace a quoted string in a device selector with the value that a device has.

        The string must be a typo, such as `ampre` for `ampere`, or the name of a related driver. A value that would
        need escaping in CEL is not used.
        """
        expression = self._value(needs)
        if not (isinstance(expression, str) and isinstance(device_value, str)) or re.search(
            r"""["'\\]""", device_value
        ):
            return
        for literal in dict.fromkeys(_CEL_STRING.findall(expression)):
            if is_similar(literal, device_value) and not self.spellings.is_misspelled(device_value, literal):
                corrected = re.sub(rf"""(?<=["']){re.escape(literal)}(?=["'])""", device_value, expression)
                yield self._replacement(needs, corrected, literal, device_value)
            elif self._is_renamed_driver(needs, literal, device_value):
                suspect = self._replacement(needs, expression.replace(literal, device_value), literal, device_value)
                text = f"If {device_value} is the right driver, select it"
                note = f"Otherwise, install or repair driver {literal}."
                yield replace(suspect, text=text, looks_meant=True, kind=FixKind.SETTING, note=note)

    def _is_renamed_driver(self, needs: Setting, wanted: str, present: str) -> bool:
        """Return whether a DeviceClass names a driver without devices, and one of the same family has some."""
        drivers = {resource_slice.spec.driver for resource_slice in self.cluster.all(ResourceSlice)}
        if needs.object is None or needs.object.kind != "DeviceClass" or wanted in drivers or present not in drivers:
            return False
        # The first two labels give the kind of device and its vendor, as in gpu.nvidia.com.
        is_same_family = wanted.split(".")[:2] == present.split(".")[:2]
        return is_same_family and not self.spellings.is_misspelled(present, wanted, if_ambiguous=True)

    def _replacement(self, field: Setting, new_value: str, old_name: str, new_name: str) -> Suspect:
        """Return the edit that sets `field` to `new_value`, worded as a change from `old_name` to `new_name`.

        The value and the new name differ only if the name is a string inside a CEL expression.
        """
        owner = _owner(field)
        assert owner is not None
        tokens = pointer_tokens(field.path)
        label = _field_name(tokens)
        evidence = SuspectField(owner, field.path, label, now=value_text(self._value(field)), before=new_value)
        operation = add_with_parents(self.document(owner), new_value, *tokens)
        subject = label if new_value == new_name else f"a string in {label}"
        return Suspect(f"Change {subject} from {old_name} to {new_name}", (evidence,), (operation,))


def _lasting(mismatches: Sequence[Mismatch]) -> list[Mismatch]:
    """Return the first few mismatches that would remain even if all other pods were gone."""
    return [mismatch for mismatch in mismatches if mismatch.distance != Distance.TRANSIENT][:_MAX_MISMATCHES]


def _is_about_nominal_quota(mismatch: Mismatch) -> bool:
    return mismatch.has is not None and mismatch.has.path.endswith("/nominalQuota")


def _owner(setting: Setting | None) -> WorkloadKey | None:
    """Return the key of the object that has a field, or None if there is no field or it belongs to the pod."""
    obj = setting.object if setting else None
    return None if obj is None else key_of_named(obj)


def _field_name(tokens: Tokens) -> str:
    return f"label {tokens[-1]}" if tokens[-2:-1] == ("labels",) else field_label(tokens)


def _label_with_similar_key(mismatch: Mismatch) -> Setting | None:
    """If the `has` side is a missing label, return the same object's label with nearly that key, if there is one."""
    if (has := mismatch.has) is None or "/labels/" not in has.path:
        return None
    return next((other for other in mismatch.via if other.object == has.object and "/labels/" in other.path), None)
