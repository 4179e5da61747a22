"""Replicas loaded from a List share their common parts without changing their content."""

import json
import mmap

import msgspec
import pytest

from kschedctl.objects.pod import Pod
from kschedctl.sources.files.content import release_pages
from kschedctl.sources.load import load
from kschedctl.sources.loading import object_collector, shared_parts
from kschedctl.sources.loading.shared_parts import SharedParts
from tests.support.input_files import write_list


def replica(name, **more):
    spec = {
        "nodeName": more.get("node", "n1"),
        "containers": [{"name": "c", "resources": {"requests": {"cpu": more.get("cpu", "1")}}}],
        "tolerations": more.get("tolerations", [{"key": "a", "operator": "Exists"}]),
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "shop", "labels": {"app": more.get("app", "web")}},
        "spec": spec,
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    }


def loaded(tmp_path, *pods):
    path = tmp_path / "list.json"
    write_list(path, pods)
    return load([str(path)]).objects


def alone(data):
    return msgspec.json.decode(json.dumps(data), type=Pod)


def test_replicas_share_identical_fields_in_memory(tmp_path):
    first, two = loaded(tmp_path, replica("a"), replica("b", node="n2"))
    assert first.spec.containers is two.spec.containers
    assert first.metadata.labels is two.metadata.labels
    assert first.status.conditions is two.status.conditions
    assert (two.name, two.spec.node_name) == ("b", "n2")


@pytest.mark.parametrize(
    "other",
    [
        pytest.param({"cpu": "2"}, id="other requests"),
        pytest.param({"cpu": 1}, id="a number for a text"),
        pytest.param({"tolerations": []}, id="no tolerations"),
        pytest.param({"app": "db"}, id="other labels"),
    ],
)
def test_sharing_preserves_fields_that_differ(tmp_path, other):
    data = [replica("a"), replica("b", **other), replica("c")]
    assert loaded(tmp_path, *data) == [alone(item) for item in data]


def test_pods_are_unchanged_when_sharing_cache_overflows(monkeypatch):
    monkeypatch.setattr(shared_parts, "_MAX_CACHE_SIZE", 3)
    parts = SharedParts()
    data = [replica(f"p{i}", cpu=str(i % 5)) for i in range(20)]
    pods = [alone(item) for item in data]
    for pod in pods:
        parts.share(pod)
    assert pods == [alone(item) for item in data]


def test_released_mmap_pages_are_still_readable(tmp_path):
    path = tmp_path / "text"
    text = b"".join(b"%07d\n" % i for i in range(8192))
    path.write_bytes(text)
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped:
        release_pages(mapped, 100, 50_000)
        release_pages(mapped, 10, 20)
        assert mapped[:] == text
    release_pages(text, 0, len(text))


def test_list_larger_than_one_batch_is_read_completely(tmp_path, monkeypatch):
    monkeypatch.setattr(object_collector, "_ITEMS_PER_RELEASE", 16)
    data = [replica(f"p{i}", node=f"n{i % 7}") for i in range(300)]
    assert loaded(tmp_path, *data) == [alone(item) for item in data]


def test_input_buffer_is_released_before_items_are_decoded(tmp_path, monkeypatch):
    given_back = []
    monkeypatch.setattr(
        object_collector,
        "release_pages",
        lambda buffer, start, end: given_back.append((start, len(buffer) - end)),
    )
    loaded(tmp_path, replica("a"), replica("b"))
    assert given_back[0] == (0, 0)


@pytest.mark.parametrize("typo_in", [None, "spec", "metadata"])
def test_manifests_that_share_specs_equal_those_read_separately(tmp_path, monkeypatch, typo_in):
    pods = [replica(f"p{i}", cpu=["1", 1, 1.0][i % 3]) for i in range(12)]
    for pod in pods[4:] if typo_in else ():
        pod[typo_in]["typo"] = 1
    del pods[-1]["spec"], pods[-2]["spec"]
    path = tmp_path / "list.json"
    write_list(path, pods)
    shared = load([str(path)], check_fields=True)
    monkeypatch.setattr(shared_parts.SharedSpecs, "share", lambda *_: False)
    separate = load([str(path)], check_fields=True)
    assert shared.objects[0].spec.written["spec"] is shared.objects[3].spec.written["spec"]
    assert repr(shared.objects) == repr(separate.objects)
    assert shared.unknown == separate.unknown
    assert len(shared.unknown) == {None: 0, "spec": 6, "metadata": 8}[typo_in]
