"""An unforced server-side apply conflicts with a key that someone has edited in a ConfigMap."""

from pathlib import Path

import msgspec
import pytest

from kschedctl.live.decoders import TableRow
from kschedctl.objects.references import object_names
from tests.support import cli
from tests.support import manifests as m
from tests.support.applied_objects import deployed, edited, marked
from tests.support.findings import BASE
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")
WEB = m.deployment("web", 1, m.pod_spec(100))


def settings(**data):
    return m.manifest("v1", "ConfigMap", "settings", m.NAMESPACE, data=data)


def edited_by_hand(tool):
    return edited(deployed(settings(level="info", mode="a"), tool), {"data": {"level": "debug"}}, "kubectl-edit")


def gate(live, manifest, tool):
    write_list("cluster.json", [*BASE, deployed(WEB, tool), live])
    cli.run("snapshot", "convert", "cluster.json", "-o", "snapshot.json")
    assert "debug" not in Path("snapshot.json").read_text()
    write_list("head.json", [marked(WEB, tool), marked(manifest, tool)])
    line = "gate head.json -c snapshot.json --no-fixes -o json"
    report = cli.run(*line.split(), exit_codes=cli.ANY_VERDICT).report
    return [finding["weight"] for finding in report["findings"] if finding["code"] == "apply-conflict"]


@pytest.mark.parametrize(
    ("tool", "manifest", "expected"),
    [
        ("helm4", settings(level="info", mode="a"), ["blocker"]),
        ("server-side", settings(level="info", mode="a"), ["blocker"]),
        ("helm4", settings(level="debug", mode="b"), []),
        ("helm4", settings(mode="b"), []),
        ("helm3", settings(level="info", mode="a"), []),
        ("flux", settings(level="info", mode="a"), []),
    ],
)
def test_export_shows_the_conflict(tool, manifest, expected):
    assert gate(edited_by_hand(tool), manifest, tool) == expected


@pytest.mark.parametrize(("manifest", "expected"), [(settings(level="info"), ["unknown"]), (settings(mode="b"), [])])
def test_live_read_shows_the_key_but_not_its_value(manifest, expected):
    row = msgspec.convert({"cells": [], "object": {"metadata": edited_by_hand("helm4")["metadata"]}}, TableRow)
    record = object_names(m.NAMESPACE, {"ConfigMap/settings": True}, {}, {"ConfigMap/settings": row.foreign_keys})

    assert gate(msgspec.to_builtins(record), manifest, "helm4") == expected
