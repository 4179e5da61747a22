"""A snapshot is no proof that a kind is absent if its writer did not store that kind."""

import json
from pathlib import Path

import pytest

from kschedctl._version import __version__
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.kinds import KIND_BY_TYPE, STORED_KINDS
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.sources.load import concat_loaded, load
from kschedctl.sources.redaction import redact_names
from kschedctl.sources.snapshot_conversion import to_snapshot
from kschedctl.sources.snapshots.list_writer import save_directory, save_list
from kschedctl.sources.snapshots.snapshot import API_VERSION, KIND
from kschedctl.sources.snapshots.writer import save_snapshot
from tests.support.sources import node

pytestmark = pytest.mark.usefixtures("in_tmp_path")

RELEASES = Path(__file__).parents[2] / "compat/releases"
ADDED_BY_E71F75C = {"ResourceQuota", "PodGroup", "CompositePodGroup", "Workload"}
ADDED_BY_0_2_0 = {
    *(
        "HorizontalPodAutoscaler",
        "ScaledObject",
        "VerticalPodAutoscaler",
        "Scheduler",
        "SchedulerConfiguration",
    ),
    *("NodePool", "NodeClaim", "NodeOverlay", "EC2NodeClass", "CapacityBuffer", "ConfigMap"),
}
QUOTA = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}}
HPA = {
    "apiVersion": "autoscaling/v2",
    "kind": "HorizontalPodAutoscaler",
    "metadata": {"name": "web"},
    "spec": {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "maxReplicas": 2},
}


def written(name, data):
    Path(name).write_text(json.dumps(data))
    return name


def snapshot(*items, name="old.json", **header):
    head = {"apiVersion": API_VERSION, "kind": KIND, "takenBy": "kschedctl 0.1.0"}
    return written(name, head | header | {"items": [node("a"), *items]})


def unstored(*paths):
    """Return the unstored kinds among those that 0.2.0 knows."""
    kinds = [KIND_BY_TYPE[type_] for type_ in load(paths).unstored]
    return {kind.kind for kind in kinds if kind.stored_since <= (0, 2, 0)}


def test_no_kind_claims_a_release_that_did_not_store_it():
    """If this fails for a new kind, set its `stored_since`, and raise the version if that was released."""
    assert sum(kind.stored_since <= (0, 2, 0) for kind in STORED_KINDS) == 43
    assert load([snapshot(takenBy=f"kschedctl {__version__}")]).unstored == frozenset()


def test_0_1_0_without_evidence_counts_as_its_first_release():
    assert unstored(snapshot()) == ADDED_BY_E71F75C | ADDED_BY_0_2_0


@pytest.mark.parametrize(
    "header",
    [
        {"resourceVersions": {"resourcequotas": "7"}},
        {"missing": [{"resource": "podgroups.scheduling.k8s.io", "reason": "NotServed"}]},
    ],
)
def test_header_that_names_a_later_kind_shows_the_second_release(header):
    assert unstored(snapshot(**header)) == ADDED_BY_0_2_0


def test_object_of_a_later_kind_shows_the_second_release():
    assert unstored(snapshot(QUOTA)) == ADDED_BY_0_2_0


def test_objects_of_another_input_supply_only_their_own_kind():
    supplied = written("quota.json", QUOTA), snapshot(), written("hpa.json", HPA)
    assert unstored(*supplied) == unstored(snapshot()) - {"ResourceQuota", "HorizontalPodAutoscaler"}
    assert ResourceQuota not in concat_loaded(load([snapshot()]), load(["quota.json"])).unstored


def test_object_that_was_added_to_a_snapshot_does_not_raise_its_version():
    assert unstored(snapshot(HPA)) == unstored(snapshot()) - {"HorizontalPodAutoscaler"}


@pytest.mark.parametrize("writer", ["kschedctl 0.2.0", "kschedctl 0.10.0", "other 0.1.0", "kschedctl dev", ""])
def test_other_writers_store_every_kind(writer):
    assert unstored(snapshot(takenBy=writer)) == set()


def test_new_snapshot_and_plain_files_lack_nothing():
    loaded = load([written("node.json", node("a"))])
    save_snapshot(to_snapshot(loaded, ["node.json"]), "new.json")
    assert loaded.unstored == load(["new.json"]).unstored == frozenset()
    assert "storedKinds" not in Path("new.json").read_text()


@pytest.mark.parametrize("path", ["41910a7/snapshot.json.gz", "e71f75c/snapshot.json.gz"])
def test_released_snapshots(path):
    assert HorizontalPodAutoscaler in load([str(RELEASES / path)]).unstored


@pytest.mark.parametrize(
    "save",
    [
        save_snapshot,
        lambda saved, path: save_snapshot(redact_names(saved).snapshot, path),
        lambda saved, path: save_list(saved.objects, path, saved.header),
        lambda saved, path: save_directory(saved.objects, path, saved.header),
    ],
    ids=["snapshot", "redacted", "list", "directory"],
)
@pytest.mark.parametrize("header", [{}, {"resourceVersions": {"resourcequotas": "7"}}])
@pytest.mark.parametrize("merged", [False, True])
def test_converting_keeps_the_unstored_kinds(save, header, merged):
    paths = [snapshot(**header), *[snapshot(name="new.json", takenBy=f"kschedctl {__version__}")] * merged]
    expected = load(paths).unstored
    save(to_snapshot(load(paths), paths), "once")
    save_snapshot(to_snapshot(load(["once"]), ["once"]), "twice.json")
    assert load(["once"]).unstored == load(["twice.json"]).unstored == expected != frozenset()
