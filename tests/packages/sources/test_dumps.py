"""Dumps written by kubectl, must-gather, troubleshoot and Velero, as directories and as archives."""

import gzip
import io
from pathlib import Path

import pytest

from kschedctl.errors import InputError
from kschedctl.sources.files import archive, content
from kschedctl.sources.load import load
from tests.support.dumps import BUNDLE, CLUSTER_INFO, MUST_GATHER, NODE, PODS, VELERO, codes, served, untyped, write

pytestmark = pytest.mark.usefixtures("in_tmp_path")


OLD_BUNDLE = {
    "cluster-resources/nodes.json": {"metadata": {}, "items": [untyped(NODE)]},
    **{f"cluster-resources/pods/{ns}.json": list(map(untyped, pods)) or None for ns, pods in PODS.items()},
}


@pytest.mark.parametrize("compression", [None, "", "gz", "bz2", "xz"])
@pytest.mark.parametrize(
    ("files", "is_partial"),
    [(CLUSTER_INFO, False), (BUNDLE, False), (OLD_BUNDLE, False), (MUST_GATHER, True), (VELERO, True)],
    ids=["cluster-info", "bundle", "old bundle", "must-gather", "velero"],
)
def test_every_layout_yields_each_object_once(files, is_partial, compression):
    loaded = load([write(files, compression)])

    assert sorted(f"{obj.kind}/{obj.name}" for obj in loaded.objects) == ["Node/n1", "Pod/db", "Pod/dns"]
    assert codes(loaded) == (["namespace-only"] if is_partial else [])


@pytest.mark.parametrize("path", ["dump/", "dump/**", "dump/cluster-resources", ".", "-"])
def test_dump_loads_from_directory_glob_or_stdin(path):
    packed = Path(write(BUNDLE, "gz")).read_bytes()

    assert len(load([path], stdin=io.BytesIO(packed)).objects) == 3


@pytest.mark.parametrize("files", [CLUSTER_INFO, BUNDLE])
def test_dump_without_a_built_in_namespace_is_partial(files):
    partial = {name: data for name, data in files.items() if "kube-public" not in name}

    assert codes(load([write(partial)])) == ["namespace-only"]


def test_support_bundle_records_version_errors_and_missing_namespaces():
    extra = {
        "cluster-resources/namespaces.json": [{"metadata": {"name": "billing"}}],
        "cluster-resources/pods-errors.json": {"billing": "forbidden"},
        "cluster-resources/pvs-errors.json": ["forbidden"],
    }
    loaded = load([write(BUNDLE | extra)])

    assert codes(loaded) == ["namespace-only", "collection-error"]
    assert [entry.resource for entry in loaded.headers[0].missing] == ["persistentvolumes"]
    assert loaded.headers[0].kubernetes_version == "v1.35.2"


def test_added_file_supplies_a_kind_that_the_dump_lacks():
    def missing(files):
        return {entry.resource for entry in load([write(files)]).headers[0].missing}

    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"}}

    assert missing(CLUSTER_INFO) - missing({"pv.yaml": volume}) == {"persistentvolumes"}


@pytest.mark.parametrize(("version", "node_name"), [("10", "n1"), ("6", "")])
def test_newer_resource_version_wins_within_a_dump(version, node_name):
    copy = {"a-sha256-1/namespaces/shop/pods/db/db.yaml": served("db", "shop", version, nodeName="n1")}
    loaded = load([write(MUST_GATHER | copy)])

    assert [obj.spec.node_name for obj in loaded.objects if obj.name == "db"] == [node_name]
    assert "kube-system" in loaded.place_of(loaded.objects[-1]).file


def test_two_dumps_are_not_merged():
    files = {f"{cluster}/{name}": data for cluster in ("prod", "test") for name, data in BUNDLE.items()}

    with pytest.raises(InputError, match="several cluster dumps"):
        load([write(files)])


def test_error_names_archive_member_and_line():
    files = BUNDLE | {"cluster-resources/pods/shop.json": [{"spec": {"priority": "x"}}]}

    with pytest.raises(InputError, match=r"dump\.tar:cluster-resources/pods/shop\.json, line 4"):
        load([write(files, "gz")])


def test_truncated_archive_is_refused_wherever_it_ends():
    whole = Path(write(CLUSTER_INFO, "")).read_bytes()
    cuts = [whole[:end] for end in range(512, len(whole.rstrip(b"\0")) + 512, 256)]

    for cut in [*cuts, gzip.compress(whole)[:-4]]:
        with pytest.raises(InputError, match="truncated"):
            load(["-"], stdin=io.BytesIO(cut))


def test_symlink_in_archive_is_an_error():
    write(CLUSTER_INFO)
    Path("dump/more.json").symlink_to("nodes.json")

    with pytest.raises(InputError, match=r"more\.json is a link"):
        load([write({}, "gz")])


@pytest.mark.parametrize(
    ("files", "message"),
    [
        ({"a.json": "x" * 2**20}, "more than 1 MiB of YAML and JSON"),
        ({"a.log": "x" * 2**22}, "unpacks to more than 4 MiB"),
        (CLUSTER_INFO, "more than 5 entries"),
    ],
)
def test_archive_over_size_or_entry_limit_is_rejected(monkeypatch, files, message):
    monkeypatch.setattr(content, "SMALL_UNPACKED_BYTES", 2**20)
    monkeypatch.setattr(archive, "MAX_MEMBERS", 5)

    with pytest.raises(InputError, match=message):
        load([write(files, "gz")])


@pytest.mark.parametrize("compression", [None, "gz"])
def test_helm_chart_is_rejected_with_helm_template_hint(compression):
    path = write({"Chart.yaml": {"name": "shop"}, "values.yaml": {}, "templates/a.yaml": "x"}, compression)

    with pytest.raises(InputError, match="Helm chart") as raised:
        load([path], check_fields=True)
    assert raised.value.hint == f"Pass it to gate, simulate or plan. Or run: helm template {path} > rendered.yaml"
