"""A kind of another API group is not mistaken for the supported kind of the same name."""

import json

import pytest

from kschedctl.objects.meta import ObjectMeta, OwnerReference
from kschedctl.objects.pod import Pod
from kschedctl.sources.load import load
from kschedctl.sources.redaction import redact_names
from kschedctl.sources.snapshots.snapshot import Header, Snapshot


class Notes(list):
    note = warning = list.append


@pytest.mark.parametrize(
    ("api_version", "lists_versions"), [("queues.example.com/v1beta1", False), ("scheduling.k8s.io/v9", True)]
)
def test_skipped_object_lists_the_supported_versions_of_its_own_kind(tmp_path, api_version, lists_versions):
    path = tmp_path / "workload.json"
    notes = Notes()
    path.write_text(json.dumps({"apiVersion": api_version, "kind": "Workload", "metadata": {"name": "w"}}))
    load([str(path)], observer=notes)
    assert ["is read" in note for note in notes] == [lists_versions]


def test_owner_name_is_redacted_although_a_supported_kind_of_that_name_keeps_it():
    owner = OwnerReference(api_version="example.com/v1", kind="Scheduler", name="private")
    pod = Pod(api_version="v1", kind="Pod", metadata=ObjectMeta(name="p", owner_references=(owner,)))
    (redacted,) = redact_names(Snapshot(Header(), [pod])).snapshot.objects
    assert redacted.metadata.owner_references[0].name != "private"
