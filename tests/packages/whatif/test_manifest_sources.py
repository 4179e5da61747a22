"""Documents and line numbers stay with their objects when other objects are left out."""

import io
import itertools

import pytest
import yaml

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.whatif.base_revision import change_alone
from kschedctl.whatif.manifests import load_manifests


def manifest(name):
    spec = {"containers": [{"name": "main", "image": "app"}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def as_list(items):
    return yaml.safe_dump({"apiVersion": "v1", "kind": "List", "items": items})


def read(names, dump):
    skipped = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "skipped"}}
    text = dump([*map(manifest, names), skipped])
    return load_manifests(["-"], stdin=io.BytesIO(text.encode())), [line.strip() for line in text.splitlines()]


def assert_sources(release, lines, names):
    documents = release.documents_by_id()
    assert [obj.name for obj in release.objects] == names
    assert [documents[id(obj)]["metadata"]["name"] for obj in release.objects] == names
    assert [document.data["metadata"]["name"] for document in release.raw_input.documents] == [*names, "skipped"]
    for name in names:
        place = release.locate_field(WorkloadKey("Pod", "default", name), ("metadata", "name"))
        assert place.line == lines.index(f"name: {name}") + 1


@pytest.mark.parametrize("dump", [yaml.safe_dump_all, as_list])
@pytest.mark.parametrize("names", ["aa", "aab", "aba", "abb", "aaabc", "ababc", "aabbcc"])
def test_repeated_objects(names, dump):
    assert_sources(*read(names, dump), sorted(set(names)))


@pytest.mark.parametrize("dump", [yaml.safe_dump_all, as_list])
def test_unchanged_objects(dump):
    release, lines = read("abc", dump)
    for unchanged in itertools.combinations_with_replacement("abc", 2):
        changed = change_alone(release, {WorkloadKey("Pod", "default", name) for name in unchanged})
        assert_sources(changed, lines, [name for name in "abc" if name not in unchanged])
