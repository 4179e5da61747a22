"""Reading kubectl's JSON Lists item by item gives the same objects, lines and errors as the general reader."""

import json
import math
import random

import pytest

from kschedctl.errors import KschedError
from kschedctl.sources.load import load
from kschedctl.sources.parsing import document
from kschedctl.sources.parsing.json_lists import read_list
from tests.support.builders import node, pod

ITEMS = [
    node("a"),
    pod("p", "a", cpu="1"),
    pod("null", "a") | {"status": None},
    {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}},
    {"apiVersion": "v1", "kind": "List", "items": [node("b"), node("c")]},
    {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "d"},
        "spec": {"template": pod("t")},
    },
]
INSERTIONS = [
    *'{}[],"\\x\n',
    '"items": [],',
    '"kind": "Node",',
    '"apiVersion": "v2",',
    '"kind": 1,',
    "\udcff",
]


def text_of(items, indent=4, newline="\n"):
    data = {"apiVersion": "v1", "items": items, "kind": "List", "metadata": {"continue": "token"}}
    return json.dumps(data, indent=indent, sort_keys=True).replace("\n", newline) + newline


def outcome(path, monkeypatch, min_bytes):
    monkeypatch.setattr(document, "_MIN_ITEMWISE_BYTES", min_bytes)
    try:
        loaded = load([str(path)])
    except KschedError as error:
        return [(str(problem), problem.place) for problem in getattr(error, "errors", [error])]
    return (
        loaded.objects,
        loaded.skipped,
        loaded.snapshots,
        [loaded.place_of(i) for i in range(len(loaded.objects))],
    )


@pytest.mark.parametrize(("indent", "newline"), [(4, "\n"), (2, "\n"), (4, "\r\n")])
def test_kubectl_and_jq_output_is_read_item_by_item(indent, newline):
    envelope = read_list(text_of(ITEMS, indent, newline).encode(), lambda raw: raw)
    assert [json.loads(bytes(raw)) for raw in envelope.items] == ITEMS


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
def test_streaming_and_general_readers_agree_on_corrupt_lists(seed, tmp_path, monkeypatch):
    rng = random.Random(seed)
    path = tmp_path / "cluster.json"
    for _ in range(100):
        lines = text_of(rng.sample(ITEMS, rng.randint(1, 4))).splitlines(keepends=True)
        at = rng.randrange(len(lines))
        match rng.randrange(7):
            case 0:
                del lines[at]
            case 1:
                del lines[at:]
            case 2 | 3:
                lines.insert(rng.choice([at, -5, -4]), rng.choice(INSERTIONS))
            case 4:  # nested items line up with the outer ones
                lines = [line.replace(" " * 16, " " * 8, 1) for line in lines]
            case 5:
                lines.append(text_of([pod("appended", cpu=rng.choice(["1", "one"]))]))
        path.write_bytes("".join(lines).encode(errors="surrogateescape"))
        assert outcome(path, monkeypatch, 0) == outcome(path, monkeypatch, math.inf)
