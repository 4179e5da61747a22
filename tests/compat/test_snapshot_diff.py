"""`snapshot diff` compares only what the releases of both snapshots stored."""

from pathlib import Path

import pytest

from kschedctl.objects.kinds import STORED_KINDS
from kschedctl.sources.applied.kept_annotations import KEPT_ANNOTATIONS
from kschedctl.sources.parsing.field_types import field_types
from kschedctl.sources.snapshots.stored_fields import added_after
from tests.support import cli

RELEASES = Path(__file__).parent / "releases"
OLD = RELEASES / "upgrade/by-0.6.0.json"
NEW = RELEASES / "upgrade/by-0.7.0.json"


def diff(before, after):
    report = cli.run("snapshot", "diff", str(before), str(after), "-o", "json").report
    return report["same"], report["limitedToRelease"]


def test_upgrade_changes_nothing():
    assert diff(OLD, NEW) == diff(NEW, OLD) == (True, "0.6.0")


@pytest.mark.parametrize("release", ["41910a7", "e71f75c"])
def test_early_snapshot_equals_the_file_that_it_was_converted_from(release):
    assert diff(RELEASES / release / "snapshot.json.gz", RELEASES / release / "cluster.yaml") == (True, "0.1.0")


@pytest.mark.parametrize(("value", "was_stored"), [("general", True), ("plum-runner", False), ("zone-loss", False)])
def test_change_counts_if_both_releases_store_it(tmp_path, value, was_stored):
    changed = tmp_path / "changed.json"
    changed.write_text(NEW.read_text().replace(value, "other"))
    assert diff(OLD, changed) == (not was_stored, "0.6.0")
    assert diff(NEW, changed) == (False, None)


def test_every_stored_field_has_a_release():
    names = set(KEPT_ANNOTATIONS)
    types = [kind.type for kind in STORED_KINDS]
    for type_ in types:
        for field in field_types(type_):
            names.add(f"{type_.__name__}.{field.encode_name}")
            types += [field.struct] if field.struct and field.struct not in types else []
    assert added_after((0,)) <= names
    assert len(names - added_after((0, 7, 0))) == 1188, "list new fields and annotations in stored_fields.json"


def test_old_snapshot_equals_its_list(tmp_path):
    snapshot = RELEASES / "e71f75c/snapshot.json"
    for source in (OLD, snapshot):
        cli.run("snapshot", "convert", str(source), "-o", str(tmp_path / "list.json"))
        assert diff(source, tmp_path / "list.json") == (True, None)
