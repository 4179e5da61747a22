"""Faults injected into a real control plane: the cause names the faulty setting, and the first fix changes it.

A record has the `change`, the `faults` (objects, field and victim), the `real` outcome, and the `snapshots`.
"""

import json
import lzma
import re
from functools import cache
from pathlib import Path

import pytest

from tests.consistency import cli
from tests.consistency import manifests as m

KINDS = [
    "cpu-unit",
    "node-label-removed",
    "pdb-overlap",
    "daemonset-grew",
    "pod-affinity-namespace",
    "priority-class",
    "quota-lowered",
    "storage-class",
    "toleration-dropped",
    "topology-key",
]


@cache
def records():
    with lzma.open(Path(__file__).with_name("records.jsonl.xz"), "rt") as lines:
        return {record["kind"]: record for record in map(json.loads, lines)}


def questions(record):
    """Write a record's inputs, and return the question before the change and, if it leaves pods pending, after it."""
    snapshots, change = record["snapshots"], record["change"]
    for name, data in {"before": snapshots["healthy"], **snapshots, "release": m.as_list(change["release"])}.items():
        Path(f"{name}.json").write_text(json.dumps(data))
    if change["drain"]:
        return [["drain", *change["drain"], "-c", "before.json"]]
    return [["gate", "-f", "release.json", "-c", "before.json"], ["explain", "-c", "after.json"]]


def key(reference):
    return f"{reference.get('namespace') or ''}/{reference['kind']}/{reference['name']}"


def leaf_paths(value, path):
    yield path
    children = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for name, child in children:
        yield from leaf_paths(child, f"{path}/{name}")


@pytest.mark.slow(keep=3)
@pytest.mark.parametrize("kind", KINDS)
def test_cause_and_first_fix_have_the_faulty_setting(in_tmp_path, kind):
    (fault,) = records()[kind]["faults"]

    def is_faulty(obj, path):
        return key(obj) in fault["objects"] and re.search(fault["field"], path)

    for arguments in questions(records()[kind]):
        report = cli.run(*arguments, "-o", "json").report
        (cause,) = (each["cause"] for each in report["blocked"] if key(each["workload"]) == fault["victim"])
        assert any(is_faulty(each["object"], each["path"]) for each in cause["settings"][:2])
        fix = next(each for each in report["fixes"] if fault["victim"] in map(key, each["helps"]))
        assert any(
            is_faulty(change["object"], path)
            for change in fix["changes"]
            for operation in change["patch"] or [{"path": ""}]
            for path in leaf_paths(operation.get("value"), operation["path"])
        )
