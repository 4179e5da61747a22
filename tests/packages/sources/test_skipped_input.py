"""Whatever the loader leaves out is a caveat, a warning or a count for `-v`."""

import json
import os
from pathlib import Path

import pytest
import yaml

from kschedctl.errors import InputError
from kschedctl.observer import SilentObserver
from kschedctl.sources.load import load
from tests.support.dumps import BUNDLE, CLUSTER_INFO, CRD, DB, NODE, codes, event, write
from tests.support.sources import list_of

pytestmark = pytest.mark.usefixtures("in_tmp_path")
MALFORMED = "object-malformed"
LEASE = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "kube-scheduler"}}


class Messages(SilentObserver):
    def __init__(self, path, **options):
        self.notes = []
        self.warnings = []
        load([path], observer=self, **options)

    def note(self, text):
        self.notes.append(text)

    def warning(self, text):
        self.warnings.append(text)

    @property
    def counts(self):
        return sorted(int(note.split()[1]) for note in self.notes if note.startswith("skipped"))


@pytest.mark.parametrize("dump", [json.dumps, yaml.safe_dump])
@pytest.mark.parametrize(
    ("evidence", "is_reported"),
    [
        (event(count=4.5), True),
        (event(count="4"), True),
        (event(involvedObject=[]), True),
        (event(apiVersion="events.k8s.io/v1", series={"count": "4"}), True),
        (CRD | {"spec": []}, True),
        (LEASE | {"spec": {"renewTime": 1}}, True),
        (event(count=4, related=None, metadata={"name": "e", "labels": None}), False),
        (event(reason="Pulled", count="4"), False),
        (CRD, False),
    ],
)
def test_malformed_evidence_is_one_caveat(dump, evidence, is_reported):
    Path("cluster").write_text(dump(list_of(NODE, evidence, dict(evidence))))

    assert codes(load(["cluster"])) == [MALFORMED] * is_reported


@pytest.mark.parametrize(
    ("files", "path"), [(BUNDLE, "cluster-resources/events/shop.json"), (CLUSTER_INFO, "shop/events.json")]
)
def test_unreadable_events_of_a_dump_are_a_caveat(files, path):
    assert MALFORMED not in codes(load([write(files | {path: list_of(event())})]))
    Path("dump", path).write_text('{"items": [')

    assert MALFORMED in codes(load(["dump"]))


@pytest.mark.parametrize("compression", [None, "gz"])
def test_logs_of_a_dump_are_only_counted(compression):
    path = write(CLUSTER_INFO | {"shop/web/logs.txt": ""}, compression)

    assert (Messages(path).counts, Messages(path).warnings, codes(load([path]))) == ([2], [], [])


def test_empty_files_copies_and_routine_events_are_counted():
    events = [event(f"e{index}", reason="Pulled") for index in range(3)]
    write({"a.json": list_of(NODE, DB, event(), *events), "b.json": list_of(NODE, DB)})
    Path("dump/empty.yaml").touch()

    assert Messages("dump").counts == [1, 2, 3]


def test_manifest_of_a_kind_without_pods_is_counted():
    write({"a.json": {"apiVersion": "cert-manager.io/v1", "kind": "Certificate", "metadata": {"name": "a"}}})

    assert Messages("dump", check_fields=True).counts == [1]


@pytest.mark.parametrize("make", [os.mkfifo, lambda path: path.symlink_to(Path.cwd())], ids=["pipe", "directory"])
def test_entry_that_is_not_a_file_is_a_warning(make):
    write({"a.json": NODE})
    make(Path("dump/more.yaml"))

    assert ["more.yaml" in warning for warning in Messages("dump/**").warnings] == [True]


def test_broken_link_is_an_error_as_in_kubectl():
    write({"a.json": NODE})
    Path("dump/more.yaml").symlink_to("gone.yaml")

    with pytest.raises(InputError) as refused:
        load(["dump"])
    assert refused.value.place.file.endswith("more.yaml")
