"""Store what a real API server returned, and serve it to today's snapshot code.

`discovery` has responses by path. Each of `rows` has its `time`, the `objects` by the path of their list, and by kind
the message that `confirmed` the obstacle. The kinds ran side by side, each in a namespace of its own.
"""

import json
import lzma
import re
from datetime import datetime, timedelta
from functools import cache
from pathlib import Path

from commands.snapshot import RedactOptions, prepare_for_storage
from kschedctl.live import Connection, take_snapshot
from kschedctl.live.connection import Response
from kschedctl.sources.snapshots.writer import write_snapshot

BUNDLED = Path(__file__).with_name("records.json.xz")
_PATH = re.compile(r"(/api/v1|/apis/[^/]+/[^/]+)(?:/namespaces/([^/]+))?/([^/]+)(?:/([^/]+))?")


@cache
def read() -> dict:
    return json.loads(lzma.decompress(BUNDLED.read_bytes())) if BUNDLED.exists() else {"rows": {}}


def write(records: dict) -> None:
    BUNDLED.write_bytes(lzma.compress(json.dumps(records, separators=(",", ":")).encode()))


def namespace_of(row_name: str, kind: str) -> str:
    return f"{row_name}-{kind.lower()}"


def belongs_to(path: str, item: dict, namespaces) -> bool:
    """Return whether an object is in one of some namespaces, or is part of every cluster."""
    metadata = item.get("spec", {}).get("claimRef") or item["metadata"]
    namespace = metadata["name"] if path == "/api/v1/namespaces" else metadata.get("namespace")
    return namespace in (None, "default", *namespaces)


class RecordedCluster(Connection):
    """Answers GET requests from the record of one row and kind, without a socket."""

    server = "recorded"
    context = namespace = impersonated = ""

    def __init__(self, row_name: str, kind: str) -> None:
        self._record = read()["rows"][row_name]
        self._namespaces = [namespace_of(row_name, kind)]

    def items(self, path: str) -> list[dict]:
        items = [item for item in self._record["objects"].get(path, ()) if belongs_to(path, item, self._namespaces)]
        return [self._started_long_ago(job) for job in items] if path == "/apis/batch/v1/jobs" else items

    def _started_long_ago(self, job: dict) -> dict:
        """A Job that has just started may end before its pods are needed again, which makes any answer unknown."""
        start_time = datetime.fromisoformat(self._record["time"]) - timedelta(hours=1)
        return job | {"status": job["status"] | {"startTime": f"{start_time:%Y-%m-%dT%H:%M:%SZ}"}}

    def save(self, path: Path) -> None:
        with path.open("wb") as file:
            snapshot = take_snapshot(self, datetime.fromisoformat(self._record["time"]))
            write_snapshot(prepare_for_storage(snapshot, RedactOptions()), file)

    def get(self, path, query, timeout):
        body = read()["discovery"].get(path) or self._read(path, query)
        return Response(200 if body else 404, {}, json.dumps(body or {"kind": "Status", "code": 404}).encode())

    def _read(self, path, query):
        match = _PATH.fullmatch(path)
        if not match or not (group := read()["discovery"].get(match[1])):
            return None
        prefix, namespace, plural, name = match.groups()
        kind = next((resource["kind"] for resource in group["resources"] if resource["name"] == plural), None)
        if kind is None:
            return None
        items = [item for item in self.items(f"{prefix}/{plural}") if _is_selected(item["metadata"], namespace, query)]
        head = {"apiVersion": group["groupVersion"], "kind": kind}
        if name:
            return next((head | item for item in items if item["metadata"]["name"] == name), None)
        if "includeObject" in query:
            rows = [{"cells": [item["metadata"]["name"]], "object": {"metadata": item["metadata"]}} for item in items]
            has_metadata = query["includeObject"] != "None"
            return {
                "kind": "Table",
                "metadata": {},
                "rows": [r if has_metadata else r | {"object": None} for r in rows],
            }
        return head | {"kind": f"{kind}List", "metadata": {"resourceVersion": "1"}, "items": items}


def _is_selected(metadata, namespace, query):
    labels = map("=".join, metadata.get("labels", {}).items())
    return namespace in (None, metadata.get("namespace")) and query.get("labelSelector") in (None, *labels)
