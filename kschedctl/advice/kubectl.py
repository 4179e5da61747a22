"""Build kubectl command lines. Every argument is quoted, and what no controller recreates is saved first."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import quote

from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.volumes.static_binding import retain_command
from kschedctl.objects.json_patch import Operation

_NODE_COMMAND: Final = re.compile(
    r"kubectl (?P<verb>(?:un)?cordon|(?:label|taint) nodes?)(?P<node> [\w.-]+)(?P<rest>| .*)"
)
_SHORT_NAMES: Final = {
    "HorizontalPodAutoscaler": "hpa",
    "PersistentVolume": "pv",
    "PersistentVolumeClaim": "pvc",
    "PodDisruptionBudget": "pdb",
}
_REPLACE_FLAGS: Final = {
    "StatefulSet": ("--cascade=orphan",),
    # kubectl waits until the name is free, which it never sees if a StatefulSet recreates the PVC first.
    "PersistentVolumeClaim": ("--timeout=30s",),
}


def kubectl(*arguments: str | Reference) -> str:
    """Return a command line. A reference expands to its kind, name and namespace."""
    command_words = ["kubectl"]
    for argument in arguments:
        if isinstance(argument, str):
            command_words.append(argument)
        else:
            kind = f"{argument.kind}.{argument.group}" if argument.group else argument.kind
            command_words += [_SHORT_NAMES.get(kind, kind.lower()), argument.name]
            command_words += ["-n", argument.namespace] if argument.namespace else []
    return shlex.join(command_words)


def compact_json(value: object) -> str:
    """Return JSON without spaces."""
    return json.dumps(value, separators=(",", ":"))


def create(target: Reference, manifest: Mapping[str, Any]) -> str:
    """Create an object."""
    is_only_name = manifest.keys() <= {"apiVersion", "kind", "metadata"} and manifest["metadata"].keys() <= {
        "name",
        "namespace",
    }
    if is_only_name and target.kind in ("Namespace", "ServiceAccount"):
        return kubectl("create", target)
    return with_stdin(manifest, "create")


def for_all_nodes(commands: Sequence[str]) -> list[str]:
    """Join the commands that differ only in their node. Those for any one node keep their order."""
    joined: list[str] = []
    index_by_action: dict[tuple[str, str], int] = {}
    last_index_by_node: dict[str, int] = {}
    for command in commands:
        if (match := _NODE_COMMAND.fullmatch(command)) is None:
            joined.append(command)
            index_by_action.clear()
            continue
        verb, node, rest = match.group("verb", "node", "rest")
        index = index_by_action.get((verb, rest), -1)
        if index > last_index_by_node.get(node, -1):
            joined[index] = joined[index].removesuffix(rest) + node + rest
        else:
            index = index_by_action[verb, rest] = len(joined)
            joined.append(command)
        last_index_by_node[node] = index
    return joined


def patch(target: Reference, operations: Sequence[Operation]) -> str:
    """Patch an object in the cluster."""
    return kubectl("patch", target, "--type=json", "-p", compact_json(operations))


def patch_file(file: str, operations: Sequence[Operation]) -> str:
    """Print a patched manifest."""
    return kubectl("patch", "--local", "-f", file, "--type=json", "-p", compact_json(operations), "-o", "yaml")


def with_stdin(document: object, *arguments: str) -> str:
    """Pass a document to kubectl on standard input."""
    return f"printf %s {shlex.quote(compact_json(document))} | {kubectl(*arguments, '-f', '-')}"


def after_backup(target: Reference, command: str, *get_flags: str) -> str:
    """Run a command only if the object was saved. A second run does not overwrite the first copy."""
    backup_prefix = re.sub(r"[^\w.-]", "_", f"{_SHORT_NAMES.get(target.kind, target.kind.lower())}-{target.name}")[
        :200
    ]
    get_command = kubectl("get", target, *get_flags, "-o", "yaml")
    return f'saved=$(mktemp {backup_prefix}.backup.XXXXXX) && {get_command} > "$saved" && {command}'


def recreate(target: Reference, operations: Sequence[Operation]) -> str:
    """Delete an immutable object and create a patched copy. The pods and PVCs of a StatefulSet stay."""
    flags = shlex.join(["-o", "yaml", "--type=json", "-p", compact_json(operations)])
    manifest_command = f'kubectl patch --local -f "$saved" {flags}' if operations else 'cat "$saved"'
    replacement = kubectl("replace", "--force", *_REPLACE_FLAGS.get(target.kind, ()), "-f", "-")
    command = after_backup(target, f"{manifest_command} | {replacement}")
    return f"{retain_command(target.name)} && {command}" if target.kind == "PersistentVolume" else command


def delete_pending(pod: Reference) -> str:
    """Delete a pod only if it is still unscheduled, so that no PDB is bypassed."""
    # Waiting can hang if a controller recreates the object under the same name.
    selector = f"--field-selector=metadata.name={pod.name},spec.nodeName="
    return kubectl("delete", "pod", "-n", pod.namespace, "--wait=false", selector)


def evict(pod: Reference) -> str:
    """Evict a pod through the Eviction API, which enforces PDBs."""
    eviction_path = f"/api/v1/namespaces/{quote(pod.namespace, '')}/pods/{quote(pod.name, '')}/eviction"
    eviction_body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}}
    return with_stdin(eviction_body, "create", "--raw", eviction_path)
