"""Loading out-of-tree plugins from packages, modules and files."""

import sys
from importlib.metadata import EntryPoint

import pytest

from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint as P
from kschedctl.control_plane.scheduler.framework.plugin import Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.plugins.out_of_tree import (
    ENTRY_POINT_GROUP,
    config_with_plugins,
    load_plugin,
    with_installed_plugins,
)
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.errors import PluginError
from tests.support.builders import profile

SOURCE = """
from kschedctl.plugin_api import ExtensionPoint, NodePlugin, PluginSpec

class Mine(NodePlugin):
    spec = PluginSpec(name="Mine", points=frozenset({ExtensionPoint.FILTER}))

class Unspecified(NodePlugin):
    pass

NUMBER = 5
"""


class Sorts(Plugin):
    """Sorts the queue."""

    spec = PluginSpec(name="Sorts", points=frozenset({P.QUEUE_SORT}))


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    for name in ("mine", "broken"):
        monkeypatch.delitem(sys.modules, name, raising=False)
    (tmp_path / "mine.py").write_text(SOURCE)
    (tmp_path / "broken.py").write_text("1 / 0")
    return tmp_path


@pytest.mark.parametrize("reference", ["mine:Mine", "mine.py:Mine", "./mine.py:Mine"])
def test_plugin_loads_from_a_module_or_file_in_the_working_directory(folder, reference):
    assert load_plugin(reference).spec.name == "Mine"


@pytest.mark.parametrize(
    ("reference", "message"),
    [
        ("mine", "mine is not a valid plugin reference"),
        ("mine:Mine()", "mine:Mine() is not a valid plugin reference"),
        ("mine:Other", "mine:Other cannot be loaded: class not found"),
        ("mine:NUMBER", "mine:NUMBER is not a plugin"),
        ("mine:Unspecified", "mine:Unspecified has no spec"),
        ("other.py:Mine", "plugin file other.py not found"),
        (
            "nowhere_at_all:Mine",
            "nowhere_at_all cannot be loaded: ModuleNotFoundError: No module named 'nowhere_at_all'",
        ),
        ("broken:Mine", "broken cannot be loaded: ZeroDivisionError: division by zero"),
        ("broken.py:Mine", "broken.py cannot be loaded: ZeroDivisionError: division by zero"),
    ],
)
def test_invalid_plugin_reference_gives_a_specific_error(folder, reference, message):
    with pytest.raises(PluginError) as caught:
        load_plugin(reference)
    assert caught.value.message == message


@pytest.fixture
def announced(folder, monkeypatch):
    """Register Mine and Broken as entry points, and record which groups are looked up."""
    looked: list[str] = []

    def entry_points(group):
        looked.append(group)
        values = {"Mine": "mine:Mine", "Broken": "broken:Mine"}
        return [EntryPoint(name, value, group) for name, value in values.items()]

    monkeypatch.syspath_prepend(str(folder))
    monkeypatch.setattr("importlib.metadata.entry_points", entry_points)
    return looked


def configured(*names):
    return profile(plugins={"multiPoint": {"enabled": [{"name": name} for name in names]}})


def test_configured_plugin_is_loaded_from_a_package_entry_point(announced):
    result = with_installed_plugins(IN_TREE, configured("Mine", "Unheard"))
    assert set(result) - set(IN_TREE) == {"Mine"}
    assert announced == [ENTRY_POINT_GROUP]


@pytest.mark.parametrize("data", [configured("ImageLocality"), {"profiles": 3}, {"profiles": [{"plugins": []}]}, None])
def test_entry_points_are_not_scanned_without_unknown_plugins(announced, data):
    assert with_installed_plugins(IN_TREE, data) is IN_TREE
    assert announced == []


def test_broken_entry_point_plugin_error_names_the_entry_point(announced):
    with pytest.raises(
        PluginError, match=r"^broken:Mine \(entry point Broken of kschedctl.plugins\) cannot be loaded"
    ):
        with_installed_plugins(IN_TREE, configured("Broken"))


def test_enabling_a_custom_queue_sort_disables_priority_sort():
    assert config_with_plugins([Sorts])["profiles"][0]["plugins"]["multiPoint"] == {
        "enabled": [{"name": "Sorts"}],
        "disabled": [{"name": "PrioritySort"}],
    }
