"""Build kubectl command lines. Every argument is quoted, and every deletion saves a copy first."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Sequence
from urllib.parse import quote

from kschedctl.causes.steps.edits import Reference
from kschedctl.objects.json_patch import Operation


def kubectl(*arguments: str | Reference) -> str:
    """Return a command line. A reference expands to its kind, name and namespace."""
    command_words = ["kubectl"]
    for argument in arguments:
        if isinstance(argument, str):
            command_words.append(argument)
        else:
            command_words += [f"{argument.kind}.{argument.group}".rstrip(".").lower(), argument.name]
            command_words += ["-n", argument.namespace] if argument.namespace else []
    return shlex.join(command_words)


def patch(target: Reference, operations: Sequence[Operation]) -> str:
    """Patch an object in the cluster."""
    return kubectl("patch", target, "--type=json", "-p", json.dumps(operations))


def patch_file(file: str, operations: Sequence[Operation]) -> str:
    """Print a patched manifest."""
    return kubectl("patch", "--local", "-f", file, "--type=json", "-p", json.dumps(operations), "-o", "yaml")


def with_stdin(document: object, *arguments: str) -> str:
    """Pass a document to kubectl on standard input."""
    return f"printf %s {shlex.quote(json.dumps(document))} | {kubectl(*arguments, '-f', '-')}"


def after_backup(target: Reference, command: str, *get_flags: str) -> str:
    """Run a command only if the object was saved. A second run does not overwrite the first copy."""
    backup_prefix = re.sub(r"[^\w.-]", "_", f"{target.kind.lower()}-{target.name}")[:200]
    get_command = kubectl("get", target, *get_flags, "-o", "yaml")
    return f'saved=$(mktemp {backup_prefix}.backup.XXXXXX) && {get_command} > "$saved" && {command}'


def recreate(target: Reference, operations: Sequence[Operation]) -> str:
    """Delete an immutable object and create a patched copy."""
    manifest_command = f'{patch_file("-", operations)} < "$saved"' if operations else 'cat "$saved"'
    return after_backup(target, f"{manifest_command} | kubectl replace --force -f -")


def delete_pending(pod: Reference) -> str:
    """Delete a pod only if it is still unscheduled, so that no PDB is bypassed."""
    # Waiting can hang if a controller recreates the object under the same name.
    selector = f"--field-selector=metadata.name={pod.name},spec.nodeName="
    return after_backup(
        pod, kubectl("delete", "pod", "-n", pod.namespace, selector, "--wait=false"), "--ignore-not-found"
    )


def evict(pod: Reference) -> str:
    """Evict a pod through the Eviction API, which enforces PDBs."""
    eviction_path = f"/api/v1/namespaces/{quote(pod.namespace, '')}/pods/{quote(pod.name, '')}/eviction"
    eviction_body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.name}}
    return after_backup(pod, with_stdin(eviction_body, "create", "--raw", eviction_path))
