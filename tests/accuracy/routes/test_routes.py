"""Every way to ask gives the verdict that a real control plane implies, and the matrix covers every way."""

import inspect
from importlib import import_module
from pkgutil import walk_packages

import pytest

from kschedctl import whatif
from kschedctl.control_plane.apiserver.plugins.registry import PLUGINS
from kschedctl.whatif.changes.changes import Change
from tests.accuracy.inventory.lists import INVENTORY, entries
from tests.accuracy.routes import matrix, records, toy_plugin
from tests.accuracy.routes.columns import COLUMNS, WITHOUT_COLUMN, write_inputs
from tests.accuracy.routes.rows import KNOWN_GAPS, ROWS, WITHOUT_ROW, Need
from tests.accuracy.routes.workloads import KINDS

pytestmark = pytest.mark.usefixtures("without_fixes")

COVERED = {name for text in (*(row.covers for row in ROWS.values()), *WITHOUT_ROW) for name in text.split()}
GROUPS = [group for groups in INVENTORY.values() for group in groups]


def rows_and_kinds():
    for name, row in ROWS.items():
        marks = [] if name == "healthy" else [pytest.mark.rotates("kind", "half")]
        yield from (pytest.param(name, kind, half, marks=marks) for kind in row.kinds for half in range(2))


@pytest.mark.parametrize(("row", "kind", "half"), list(rows_and_kinds()))
def test_every_question_gets_the_real_verdict(tmp_path, row, kind, half):
    asked = [column for column in COLUMNS if matrix.expected_verdict(row, kind, column)]

    cells = matrix.replay(row, kind, tmp_path, asked[half::2])

    assert cells
    if row in KNOWN_GAPS:
        assert {cell.grade for cell in cells.values()} == {matrix.Grade.FALSE_PASS}
    else:
        assert {column: cell for column, cell in cells.items() if not cell.is_right} == {}


@pytest.fixture(params=[toy_plugin.NoNewPods, toy_plugin.NoWrites])
def plugin(request):
    PLUGINS.append(request.param)
    yield request.param
    PLUGINS.remove(request.param)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.rotates("kind")
def test_toy_plugin_stops_every_question(in_tmp_path, plugin, kind):
    stops = Need.POD if plugin is toy_plugin.NoNewPods else ~Need.NOTHING
    names = write_inputs("healthy", kind, in_tmp_path)
    asked = [name for name, column in COLUMNS.items() if stops & (column.needs_for(kind) or Need.NOTHING)]
    answers = {name: matrix.ask_column(name, names) for name in asked}

    assert [name for name, (verdict, _) in answers.items() if verdict != "no"] == []
    assert [name for name, (_, result) in answers.items() if toy_plugin.MESSAGE not in result.stdout] == []


def test_every_plugin_has_a_row():
    assert {plugin.name for plugin in PLUGINS} - COVERED == set()


def test_every_rule_of_the_inventory_has_a_row():
    """The entries of a group share one rule. Groups of the other classes stop no pod, or are not modeled."""
    modeled = [group["entries"] for group in GROUPS if group["class"] in ("simulated", "checked")]

    assert [text for text in modeled if COVERED.isdisjoint(entries(text))] == []


def test_rows_cover_only_what_exists():
    known = {entry for group in GROUPS for entry in entries(group["entries"])} | {plugin.name for plugin in PLUGINS}

    assert COVERED - known == set()


def public_subclasses(base):
    for subclass in base.__subclasses__():
        is_own = (
            subclass.__module__.startswith("kschedctl.") and "._" not in f"{subclass.__module__}.{subclass.__name__}"
        )
        if is_own and not inspect.isabstract(subclass):
            yield subclass.__name__
        yield from public_subclasses(subclass)


def test_every_change_has_a_column():
    for module in walk_packages(whatif.__path__, f"{whatif.__name__}."):
        import_module(module.name)
    covered = " ".join([*(column.change for column in COLUMNS.values()), *WITHOUT_COLUMN]).split()

    assert set(public_subclasses(Change)) == set(covered)


def test_control_plane_confirmed_what_needs_no_kubelet():
    for name, row in ROWS.items():
        confirmed = records.read()["rows"][name]["confirmed"]
        expected = {kind: bool(row.stops) and kind not in row.kubelet_stops for kind in row.kinds}

        assert {kind: bool(text) and row.evidence in text for kind, text in confirmed.items()} == expected, name
