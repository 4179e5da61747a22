"""Out-of-tree plugins that fail or violate the plugin contract."""

import numpy as np
import pytest

from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint as P
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PreFilterResult
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.errors import InputError, PluginError
from tests.support.builders import decide, node, pod, session

POINTS = frozenset({P.PRE_FILTER, P.FILTER, P.PRE_SCORE, P.SCORE})


def outside(**methods):
    """Build a plugin class with these methods."""
    return type("Outside", (Plugin,), {"spec": PluginSpec(name="Outside", points=POINTS), "score": zeros} | methods)


def zeros(self, state, rows):
    return np.zeros(len(rows), np.int64)


def fails(self, *args):
    raise LookupError("gone")


def gives(value):
    return lambda self, *args: value


@pytest.mark.parametrize(
    ("methods", "message"),
    [
        pytest.param({"filter": fails}, "plugin Outside failed in filter: LookupError: gone", id="filter"),
        pytest.param({"pre_score": fails}, "plugin Outside failed in pre_score: LookupError: gone", id="pre_score"),
        pytest.param({"__init__": fails}, "plugin Outside failed in __init__: LookupError: gone", id="init"),
        pytest.param(
            {"pre_filter": gives(None)},
            "pre_filter of plugin Outside returned None, expected PreFilterResult",
            id="no result",
        ),
        pytest.param(
            {"filter": gives([0, 0])},
            "filter of plugin Outside returned list, expected Verdicts",
            id="a list",
        ),
        pytest.param(
            {"filter": gives(Verdicts(np.zeros(3, np.uint8)))},
            "filter of plugin Outside returned codes of shape (3,) for 2 rows",
            id="too many rows",
        ),
        pytest.param(
            {
                "filter": gives(
                    Verdicts.reject(np.ones(2, bool), Code.UNSCHEDULABLE, "no").__class__(
                        np.zeros(2, np.uint8), ((np.ones(3, bool), "no"),)
                    )
                )
            },
            "filter of plugin Outside returned a reason mask of shape (3,) for 2 rows",
            id="a reason for too many rows",
        ),
        pytest.param(
            {"score": gives(np.zeros(2))},
            "score of plugin Outside returned float64 of shape (2,), expected int64 of shape (2,)",
            id="floats",
        ),
        pytest.param({"score": gives(7)}, "score of plugin Outside returned int, expected an array", id="a number"),
        pytest.param(
            {"normalize": gives(np.zeros(1, np.int64))},
            "normalize of plugin Outside returned int64 of shape (1,), expected int64 of shape (2,)",
            id="too few rows",
        ),
    ],
)
def test_plugin_exception_or_bad_return_value_names_plugin_and_method(methods, message):
    with pytest.raises(PluginError) as caught:
        decide(session(node("n1"), node("n2"), plugins=[outside(**methods)]), pod("a"))
    assert caught.value.message == message


def test_plugin_error_points_to_the_plugin_source_file():
    with pytest.raises(PluginError) as caught:
        decide(session(node("n1"), plugins=[outside(filter=fails)]), pod("a"))
    assert caught.value.place.file == __file__
    assert "lookup" not in str(caught.value.place).lower()


def test_input_error_raised_by_a_plugin_is_not_wrapped():
    def refuses(self, state, rows):
        raise InputError("the file of loads is missing")

    with pytest.raises(InputError, match="the file of loads is missing"):
        decide(session(node("n1"), plugins=[outside(filter=refuses)]), pod("a"))


def test_well_behaved_plugin_schedules_the_pod_normally():
    methods = {"pre_filter": gives(PreFilterResult(state=5)), "filter": gives(Verdicts(None))}
    assert decide(session(node("n1"), plugins=[outside(**methods)]), pod("a")).selected_node == "n1"
