"""Build the kubectl command lines that reports print. Nothing here runs a command.

For example, `kubectl("scale", Reference("Deployment", "shop", "web"), "--replicas=3")` returns
`kubectl scale deployment web -n shop --replicas=3`. Users paste these lines into a shell, so every argument is quoted,
and an object that no controller would recreate is saved to a file before it is deleted.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Final
from urllib.parse import quote

from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.volumes.static_binding import retain_command
from kschedctl.objects.patches.json_patch import Operation

_NODE_COMMAND: Final = re.compile(
    r"kubectl (?P<verb>(?:un)?cordon|(?:label|taint) nodes?) (?P<node>[\w.-]+)(?P<arguments>| .*)"
)
_MAX_BACKUP_PREFIX_LENGTH: Final = 200  # File names have at most 255 bytes.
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
    """Return the command that creates an object: `kubectl create KIND NAME` if that is enough, or else with `-f -`."""
    has_only_metadata = manifest.keys() <= {"apiVersion", "kind", "metadata"}
    has_only_name = has_only_metadata and manifest["metadata"].keys() <= {"name", "namespace"}
    if has_only_name and target.kind in ("Namespace", "ServiceAccount"):
        return kubectl("create", target)
    return with_stdin(manifest, "create")


def for_all_nodes(commands: Sequence[str]) -> list[str]:
    """Join the cordon, uncordon, label and taint commands that differ only in their node.

    `kubectl uncordon n1` and `kubectl uncordon n2` become `kubectl uncordon n1 n2`. Joining makes the second command
    run earlier, so it never passes another command for the same node, or a command of any other sort.
    """
    joined: list[str] = []
    index_by_action: dict[tuple[str, str], int] = {}
    last_index_by_node: dict[str, int] = {}
    for command in commands:
        match = _NODE_COMMAND.fullmatch(command)
        if match is None:
            joined.append(command)
            index_by_action.clear()
            continue
        verb, node, arguments = match.group("verb", "node", "arguments")
        index = index_by_action.get((verb, arguments), -1)
        can_join = index > last_index_by_node.get(node, -1)
        if can_join:
            joined[index] = f"{joined[index].removesuffix(arguments)} {node}{arguments}"
        else:
            index = len(joined)
            index_by_action[verb, arguments] = index
            joined.append(command)
        last_index_by_node[node] = index
    return joined


def patch(target: Reference, operations: Sequence[Operation]) -> str:
    """Return the command that applies a JSON Patch to an object in the cluster."""
    return kubectl("patch", target, "--type=json", "-p", compact_json(operations))


def patch_file(file: str, operations: Sequence[Operation]) -> str:
    """Return the command that prints a manifest with a JSON Patch applied. It leaves the file as it is."""
    return kubectl("patch", "--local", "-f", file, "--type=json", "-p", compact_json(operations), "-o", "yaml")


def with_stdin(document: object, *arguments: str) -> str:
    """Return a pipeline that passes a document to `kubectl ARGUMENTS -f -`."""
    return f"printf %s {shlex.quote(compact_json(document))} | {kubectl(*arguments, '-f', '-')}"


def after_backup(target: Reference, command: str, *get_flags: str) -> str:
    """Return a command line that saves an object to a new file, `$saved`, and runs `command` only if that worked."""
    kind = _SHORT_NAMES.get(target.kind, target.kind.lower())
    file_prefix = re.sub(r"[^\w.-]", "_", f"{kind}-{target.name}")[:_MAX_BACKUP_PREFIX_LENGTH]
    get_command = kubectl("get", target, *get_flags, "-o", "yaml")
    return f'saved=$(mktemp {file_prefix}.backup.XXXXXX) && {get_command} > "$saved" && {command}'


def recreate(target: Reference, operations: Sequence[Operation]) -> str:
    """Return a command line that changes immutable fields: it saves an object, deletes it and creates a patched copy.

    The pods and PVCs of a StatefulSet stay. A PV is first set to Retain, so that deleting it keeps the disk.
    """
    flags = shlex.join(["-o", "yaml", "--type=json", "-p", compact_json(operations)])
    manifest_command = f'kubectl patch --local -f "$saved" {flags}' if operations else 'cat "$saved"'
    replacement = kubectl("replace", "--force", *_REPLACE_FLAGS.get(target.kind, ()), "-f", "-")
    command = after_backup(target, f"{manifest_command} | {replacement}")
    return f"{retain_command(target.name)} && {command}" if target.kind == "PersistentVolume" else command


def delete_pending(pod: Reference) -> str:
    """Return a command that deletes a pod only if it still has no node. Deleting a running pod would bypass PDBs."""
    # Waiting can hang if a controller recreates the object under the same name.
    selector = f"--field-selector=metadata.name={pod.name},spec.nodeName="
    return kubectl("delete", "pod", "-n", pod.namespace, "--wait=false", selector)


def evict(pod: Reference) -> str:
    """Return a command that evicts a pod through the Eviction API, which enforces PDBs."""
    eviction_path = f"/api/v1/namespaces/{quote(pod.namespace, '')}/pods/{quote(pod.name, '')}/eviction"
    eviction_body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}}
    return with_stdin(eviction_body, "create", "--raw", eviction_path)
