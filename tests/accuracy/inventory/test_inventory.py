"""The inventory covers the recorded lists, names what exists, and agrees with the manual."""

from collections import Counter
from pathlib import Path
from pkgutil import resolve_name

import pytest
import typer

from commands.drain import app
from kschedctl.control_plane.apiserver.plugins.registry import PLUGINS
from kschedctl.diagnosis.findings.registry import all_checks
from tests.accuracy.inventory.lists import INVENTORY, RECORDED, classified, entries, pod_fields

ROWS = [row for rows in INVENTORY.values() for row in rows]
LIMITATIONS = Path(__file__).parents[3] / "docs" / "limitations.md"


def rows_of(*classes):
    return [pytest.param(row, id=entries(row["entries"])[0]) for row in ROWS if row["class"] in classes]


@pytest.mark.parametrize("section", sorted({*RECORDED, *INVENTORY}))
def test_every_entry_is_classified_once(section):
    assert Counter(classified(section)) == Counter(entries(" ".join(RECORDED[section].values())))


def test_every_row_has_a_class_and_a_reason():
    assert {row["class"] for row in ROWS} == {"simulated", "checked", "no effect", "assumed"}
    assert all(row["reason"] for row in ROWS)
    assert all(row.get("by") for row in ROWS if row["class"] in ("simulated", "checked"))


@pytest.mark.parametrize("row", rows_of("checked", "assumed"))
def test_caveat_ids_are_registered(row):
    assert set(row.get("by", ())) - set(all_checks()) == set()


@pytest.mark.parametrize("row", rows_of("simulated"))
def test_simulating_code_exists(row):
    assert all(callable(resolve_name(f"kschedctl.{name}")) for name in row["by"])


def test_admission_has_every_plugin_that_is_simulated_or_checked():
    rows = (row for row in INVENTORY["admission plugins"] if row["class"] in ("simulated", "checked"))
    missing = {name for row in rows for name in entries(row["entries"])} - {plugin.name for plugin in PLUGINS}
    # NamespaceLifecycle covers the first. The others see bindings and kubelets, which send no simulated request.
    assert missing == {"NamespaceExists", "PodTopologyLabels", "NodeRestriction"}


def test_drain_accepts_every_flag_of_kubectl():
    flags = {flag for parameter in typer.main.get_command(app).params for flag in parameter.opts}

    assert set(classified("drain flags")) - flags == set()


def test_manual_lists_exactly_what_is_assumed():
    section = LIMITATIONS.read_text(encoding="utf-8").partition("## Assumptions")[2].partition("\n## ")[0]
    assumptions = {f"| {row['subject']} | {row['reason']} |" for row in ROWS if row["class"] == "assumed"}
    _header, *rows = (line for line in section.splitlines() if line.startswith("| "))

    assert sorted(rows) == sorted(assumptions)


def test_new_field_is_found_at_any_depth():
    def refers_to(name):
        return {"allOf": [{"$ref": f"#/components/schemas/v1.{name}"}]}

    schemas = {
        "io.k8s.api.core.v1.PodSpec": {"properties": {"volumes": {"items": refers_to("Volume")}}},
        "v1.Volume": {"properties": {"vault": {"type": "string"}, "keyRef": refers_to("LocalObjectReference")}},
        "v1.LocalObjectReference": {"properties": {"name": {"type": "string"}}},
    }

    assert list(pod_fields(schemas)) == ["Volume.vault", "Volume.keyRef"]
