"""Check that leaving objects out of an export never turns a no into a yes, if the rest shows that they are missing.

Run `python -m tests.accuracy.consistency.removals [RECORDS]`, with records of `tests.accuracy.faults`.
The exit code is 1 if it does.
"""

import argparse
import contextlib
import json
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from kschedctl import Cluster
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.patches.json_patch import to_document
from tests.accuracy.faults import records
from tests.support import cli
from tests.support import manifests as m

REFERENCES = {
    "claimName": "PersistentVolumeClaim",
    "nodeName": "Node",
    "priorityClassName": "PriorityClass",
    "runtimeClassName": "RuntimeClass",
    "storageClassName": "StorageClass",
    "volumeName": "PersistentVolume",
}


def as_export(snapshot: dict) -> list[dict]:
    """Return the objects of a snapshot as `kubectl get` lists them."""
    Path("snapshot.json").write_text(json.dumps(snapshot))
    objects = Cluster.load("snapshot.json").objects
    names = ({"apiVersion": (kind := KIND_BY_TYPE[type(obj)]).api_versions[0], "kind": kind.kind} for obj in objects)
    items = [name | to_document(obj) for name, obj in zip(names, objects, strict=True)]
    # The recorded clusters run their control planes outside. Without this pod, the export would seem partial.
    items.append(m.pod("etcd", m.pod_spec(0), "kube-system") | {"status": {"phase": "Succeeded"}})
    return [obj | {"metadata": obj["metadata"] | {"resourceVersion": "1"}} for obj in items]


def removals(items: list[dict]) -> Iterator[tuple[str, list[dict]]]:
    """Yield what remains without one kind, one namespace, or the pods of one namespace."""
    for kind in sorted({item["kind"] for item in items}):
        yield f"kind {kind}", [item for item in items if item["kind"] != kind]
    for namespace in sorted({item["metadata"].get("namespace") for item in items} - {None}):
        others = [item for item in items if item["metadata"].get("namespace") != namespace]
        yield f"namespace {namespace}", others
        yield f"pods in {namespace}", [item for item in items if item in others or item["kind"] != "Pod"]


def _references(value, namespace) -> Iterator[tuple[str, str | None, str]]:
    if isinstance(value, dict):
        if "uid" in value and "kind" in value:  # an owner, or the PVC of a PV
            yield value["kind"], value.get("namespace", namespace), value["name"]
        for key, child in value.items():
            if key in REFERENCES and child:
                yield REFERENCES[key], namespace if key == "claimName" else None, child
            yield from _references(child, namespace)
    elif isinstance(value, list):
        for child in value:
            yield from _references(child, namespace)


def is_shown(items: list[dict], rest: list[dict]) -> bool:
    """Return whether a remaining object names a removed one, or reports pods of which none is left."""

    def keys(objects):
        return {(obj["kind"], obj["metadata"].get("namespace"), obj["metadata"]["name"]) for obj in objects}

    removed = keys(items) - keys(rest)
    objects = [obj for obj in rest if obj["kind"] != "Event"]
    named = {key for obj in objects for key in _references(obj, obj["metadata"].get("namespace"))}
    with_pods = {namespace for kind, namespace, _ in keys(rest) if kind == "Pod"}
    counting = (obj for obj in objects if {"replicas", "currentNumberScheduled"} & obj.get("status", {}).keys())
    return bool(removed & named) or any(obj["metadata"]["namespace"] not in with_pods for obj in counting)


def _passes(arguments: list[str], items: list[dict]) -> bool | None:
    Path("cluster.json").write_text(json.dumps(m.as_list(items)))
    with contextlib.suppress(cli.NoAnswerError):
        flags = ["--no-fixes", "--kubernetes-version", "1.34", "-q"]
        return cli.run(*arguments, "-c", "cluster.json", *flags, exit_codes=(0, 1)).passed
    return None


def check(record: dict, counts: Counter) -> Iterator[str]:
    """Ask a record's questions in the working directory, and describe each removal that gives an unearned yes."""
    snapshots = record["snapshots"]
    change = record["change"]
    Path("release.json").write_text(json.dumps(m.as_list(change["release"])))
    question = ["drain", *change["drain"]] if change["drain"] else ["gate", "-f", "release.json"]
    for arguments, state in (
        (question, snapshots.get("before", snapshots["healthy"])),
        (["explain"], snapshots["after"]),
    ):
        items = as_export(state)
        for name, rest in removals(items) if _passes(arguments, items) is False else ():
            if is_shown(items, rest):
                counts[passes := _passes(arguments, rest)] += 1
                if passes:
                    yield f"seed {record['seed']} ({record['kind']}): {arguments[0]} passes without {name}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("records", type=Path, nargs="?", default=records.BUNDLED)
    parser.add_argument("--count", type=int, help="use only the first records")
    options = parser.parse_args()
    counts = Counter()
    selected = records.read(options.records)[: options.count]
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        for problem in (problem for record in selected for problem in check(record, counts)):
            print(problem, flush=True)
    print(f"{counts.total()} removals: {counts[False]} no, {counts[None]} no answer, {counts[True]} yes")
    return int(counts[True] > 0)


if __name__ == "__main__":
    sys.exit(main())
