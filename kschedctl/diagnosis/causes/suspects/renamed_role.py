"""Update a workload that selects the control plane by its former name, which kubeadm stopped setting in 1.24."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.causes.steps.near_misses import Vocabulary
from kschedctl.diagnosis.causes.steps.suspect import Suspect, SuspectField, Tokens
from kschedctl.objects.patches.json_patch import Operation, add_op, pointer, remove_op, replace_op, value_at

_FORMER_ROLE: Final = "node-role.kubernetes.io/master"
_ROLE: Final = "node-role.kubernetes.io/control-plane"


def renamed_role(key: WorkloadKey, document: Any, vocabulary: Vocabulary) -> Iterator[Suspect]:
    """Yield one edit that renames the key in all of a workload's selectors and tolerations, since each needs it."""
    if _FORMER_ROLE in vocabulary.node_labels or _ROLE not in vocabulary.node_labels:
        return
    operations_by_field = {}
    for field in ("nodeSelector", "affinity", *(() if _FORMER_ROLE in vocabulary.taints else ["tolerations"])):
        path = (*template_path(key.kind), "spec", field)
        if operations := list(_renamings(value_at(document, pointer(*path)), path)):
            operations_by_field[field] = operations
    if operations_by_field.keys() - {"tolerations"}:  # A toleration alone does not show that the pod belongs there.
        yield Suspect(
            f"Change {_FORMER_ROLE} to {_ROLE} in the {' and '.join(operations_by_field)}",
            evidence=tuple(
                SuspectField(key, operations[0]["path"], field, now=_FORMER_ROLE, before=_ROLE)
                for field, operations in operations_by_field.items()
            ),
            operations=tuple(operation for operations in operations_by_field.values() for operation in operations),
            note="Kubernetes has renamed that role, and the control plane nodes have only the new label.",
        )


def _renamings(value: Any, path: Tokens) -> Iterator[Operation]:
    if value == _FORMER_ROLE:
        yield replace_op(_ROLE, *path)
    elif isinstance(value, dict) and _FORMER_ROLE in value:
        yield remove_op(*path, _FORMER_ROLE)
        yield add_op(value[_FORMER_ROLE], *path, _ROLE)
    elif isinstance(value, dict | list | tuple):
        for token, entry in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _renamings(entry, (*path, token))
