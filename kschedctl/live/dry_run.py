"""Create and update objects with `dryRun=All`, so that the API server runs admission but stores nothing."""

from __future__ import annotations

import json
import os
import re
import threading
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final
from urllib.parse import quote

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.dry_run import DryRunAnswer, DryRunOutcome, ObjectName, artifact_reason
from kschedctl.errors import ClusterError
from kschedctl.live.connection import Connection
from kschedctl.live.errors import IncompleteResponse, error_message

Document = Mapping[str, Any]

_REQUEST_SECONDS: Final = 40.0
"""A webhook may take 30."""
_RETRY_PAUSES: Final = (0.5, 2.0)
_TRANSIENT_STATUSES: Final = (429, 502, 503, 504)
_MAX_VALUE_LENGTH: Final = 120
_MAX_MESSAGE_LENGTH: Final = 1_500
_REPLACED_FIELDS: Final = ("template", "jobTemplate", "selector")
_REPLACED_KINDS: Final = ("CronJob", "DaemonSet", "Deployment", "ReplicaSet", "ReplicationController", "StatefulSet")


class Reply(Struct, frozen=True):
    """The API server's reply.

    Attributes:
        status: The HTTP status, or 0 if there was no reply.
        message: Why the request failed.
        stored: The object as the server has it or would store it, if the request succeeded.
        live: The object that an update would replace.
        unknown_fields: The paths of the fields that the server warned about and dropped.
    """

    status: int
    message: str = ""
    stored: Document | None = None
    live: Document | None = None
    unknown_fields: tuple[str, ...] = ()

    @property
    def is_answer(self) -> bool:
        """Whether the server evaluated the request. An unreachable webhook counts, as it fails a real one too."""
        return self.status not in (0, 401, 409) and (self.status < 429 or "failed calling webhook" in self.message)

    def answer(self, namespace: str, changed: Collection[ObjectName], *, is_pod: bool = False) -> DryRunAnswer:
        """Return what it says about the real request. See `artifact_reason` for the arguments."""
        if self.stored is not None:
            return DryRunAnswer(DryRunOutcome.ACCEPTED)
        if not self.is_answer:
            return DryRunAnswer(DryRunOutcome.FAILED, self.message)
        if reason := artifact_reason(self.message, namespace, changed, is_pod=is_pod):
            return DryRunAnswer(DryRunOutcome.SKIPPED, reason)
        is_namespace_missing = self.message == f'namespaces "{namespace}" not found'
        return DryRunAnswer(
            DryRunOutcome.NO_NAMESPACE if is_namespace_missing else DryRunOutcome.REJECTED, self.message
        )


class DryRunClient:
    """Sends dry runs from any thread, each distinct request once.

    Args:
        connection: The API server.
        timeout: The time limit for the requests of one release, in seconds.
    """

    def __init__(self, connection: Connection, timeout: float = 120.0) -> None:
        self._connection = connection
        self._timeout = timeout
        self._replies: dict[tuple[str, str, bytes], Reply] = {}
        self._process_id = os.getpid()
        self._unused_seconds = timeout
        self.restart_clock()

    def __reduce__(self) -> tuple[type[None], tuple[()]]:
        """Pickle as None. Workers get the answers with the manifests, and no credentials."""
        return type(None), ()

    def restart_clock(self) -> None:
        """Start the time limit again."""
        self._deadline = time.monotonic() + self._timeout

    @contextmanager
    def resumed(self) -> Iterator[None]:
        """Send requests in the middle of a simulation. They share one time limit, which runs only in such blocks."""
        if self._process_id != os.getpid():  # a fork must not use the sockets of its parent
            self._process_id = os.getpid()
            self._connection.drop_sockets()
        self._deadline = time.monotonic() + self._unused_seconds
        try:
            yield
        finally:
            self._unused_seconds = self._deadline - time.monotonic()

    def get(self, api_version: str, plural: str, namespace: str, name: str) -> Reply:
        """Read an object."""
        collection = _collection_path({"apiVersion": api_version, "metadata": {"namespace": namespace}}, plural)
        return self._send("GET", f"{collection}/{quote(name, safe='')}")

    def resource(self, api_version: str, kind: str) -> Document | Reply:
        """Return a kind's entry in API discovery, or the reply that explains why it has none."""
        reply = self._send("GET", _group_path(api_version))
        if reply.stored is None and reply.status != 404:
            return Reply(0, f"cannot discover {api_version}: {reply.message}")
        for resource in (reply.stored or {}).get("resources") or ():
            if resource.get("kind") == kind and "/" not in resource.get("name", "/"):
                return dict(resource)
        return Reply(404, f'no matches for kind "{kind}" in version "{api_version}"')

    def create(self, manifest: Document, plural: str) -> Reply:
        """Create an object. The status is 409 if it passes admission but its name is taken."""
        return self._send("POST", _collection_path(manifest, plural), manifest)

    def create_pod(self, pod: Document) -> Reply:
        """Create a pod, under another name if a running pod has its own."""
        reply = self.create(pod, "pods")
        metadata = dict(pod["metadata"])
        if "cannot set blockOwnerDeletion" in reply.message:  # controllers have a permission that the user lacks
            owners = metadata.get("ownerReferences", ())
            metadata["ownerReferences"] = [{**owner, "blockOwnerDeletion": False} for owner in owners]
            reply = self.create({**pod, "metadata": metadata}, "pods")
        if reply.status == 409:
            reply = self.create({**pod, "metadata": metadata | {"name": f"{metadata['name']}-x"}}, "pods")
        return reply

    def recreate(self, manifest: Document, plural: str) -> Reply:
        """Create an object as if the one with its name had been deleted."""
        reply = self.create(manifest, plural)
        return Reply(201, stored=manifest) if reply.status == 409 else reply

    def apply(self, manifest: Document, plural: str, *, may_recreate: bool = False) -> Reply:
        """Create an object or update it. `may_recreate` says that the deploy tool would delete it if it had to.

        Only the deploy tool knows which of the omitted fields it removes. So an update is rejected only if it fails
        both as a patch, which keeps them, and as a replacement.
        """
        if not (name := manifest["metadata"].get("name")):
            return self.create(manifest, plural)
        path = f"{_collection_path(manifest, plural)}/{quote(name, safe='')}"
        if (live := (reply := self._send("GET", path)).stored) is None:
            return self.create(manifest, plural) if reply.status == 404 else reply
        reply = self._send("PATCH", path, _merge_patch(live, manifest))
        if reply.stored is None and may_recreate:
            return self.recreate(manifest, plural)
        if reply.stored is None and reply.status in (400, 422):
            metadata = {**manifest["metadata"], "resourceVersion": live["metadata"].get("resourceVersion")}
            replacement = self._send("PUT", path, {**manifest, "metadata": metadata})
            reply = reply if replacement.stored is None else replacement
        return replace(reply, live=live)

    def _send(self, method: str, path: str, document: Document | None = None) -> Reply:
        body = b"" if document is None else json.dumps(document, default=str).encode()
        if (reply := self._replies.get(key := (method, path, body))) is None:
            reply = self._send_once(method, path, body)
            for pause in _RETRY_PAUSES:
                if reply.status in _TRANSIENT_STATUSES and time.monotonic() + pause < self._deadline:
                    threading.Event().wait(pause)
                    reply = self._send_once(method, path, body)
            self._replies[key] = reply
        return reply

    def _send_once(self, method: str, path: str, body: bytes) -> Reply:
        if (seconds := min(self._deadline - time.monotonic(), _REQUEST_SECONDS)) <= 0:
            return Reply(0, f"timed out after {self._timeout:g}s")
        try:
            if method == "GET":
                response = self._connection.get(path, {}, seconds)
            else:
                response = self._connection.dry_run(method, path, body, seconds)
            if response.status not in (200, 201):
                return Reply(response.status, _shortened(error_message(response.body)) or f"status {response.status}")
            stored = json.loads(response.body)
        except (ClusterError, IncompleteResponse) as error:
            return Reply(0, str(error))
        except (ValueError, RecursionError):
            stored = None
        is_object = isinstance(stored, dict) and ("resources" in stored or isinstance(stored.get("metadata"), dict))
        if not is_object:
            return Reply(0, "the response is not an API object")
        unknown_fields = re.findall(r'unknown field \\"([^"\\]+)', response.headers.get("Warning", ""))
        return Reply(response.status, stored=stored, unknown_fields=tuple(unknown_fields))


def _group_path(api_version: str) -> str:
    escaped = "/".join(quote(part, safe="") for part in api_version.split("/", 1))
    return f"/apis/{escaped}" if "/" in api_version else f"/api/{escaped}"


def _collection_path(manifest: Document, plural: str) -> str:
    namespace = manifest["metadata"].get("namespace")
    scope = f"/namespaces/{quote(namespace, safe='')}" if namespace else ""
    return f"{_group_path(manifest['apiVersion'])}{scope}/{quote(plural, safe='')}"


def _merge_patch(live: Document, manifest: Document) -> Document:
    """Return the manifest as a patch that replaces a workload's template and selector instead of adding to them."""
    spec = manifest.get("spec")
    if manifest["kind"] not in _REPLACED_KINDS or not isinstance(spec, dict):
        return manifest
    live_spec = live.get("spec") or {}
    replaced = {name: _replacing(live_spec.get(name), spec[name]) for name in _REPLACED_FIELDS if name in spec}
    return {**manifest, "spec": spec | replaced}


def _replacing(live_value: object, value: object) -> object:
    if not isinstance(live_value, dict) or not isinstance(value, dict):
        return value
    return dict.fromkeys(live_value) | {key: _replacing(live_value.get(key), item) for key, item in value.items()}


def _shortened(message: str) -> str:
    """Put a message on one line, without diffs and large values. Those can be a whole template with its env."""
    first_part, *parts = message.partition("\n@@ ")[0].split("Invalid value: ")
    for index, part in enumerate(parts):
        try:
            value_length = json.JSONDecoder().raw_decode(part)[1]
        except (ValueError, RecursionError):
            continue
        if value_length > _MAX_VALUE_LENGTH:
            parts[index] = f"...{part[value_length:]}"
    return " ".join("Invalid value: ".join((first_part, *parts)).split())[:_MAX_MESSAGE_LENGTH]
