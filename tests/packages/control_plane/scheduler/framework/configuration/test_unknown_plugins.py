"""Configurations that name unknown plugins."""

import pytest

from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint as P
from kschedctl.control_plane.scheduler.framework.versions import feature_gates, get_version
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.errors import ConfigurationError
from tests.support.configurations import configuration, error_message, load, plugin_set, plugins

VERSION = get_version("1.36")


def ignoring(*profiles):
    gates = feature_gates(VERSION, {})
    return load_configuration(configuration(*profiles), VERSION, gates, IN_TREE, ignore_unknown=True)


def test_unknown_plugin_error_explains_how_to_load_or_ignore_it():
    with pytest.raises(ConfigurationError) as caught:
        load(configuration(plugins(score=plugin_set("Mine"))))
    assert caught.value.message.endswith('ScorePlugin "Mine" does not exist')
    for way in ("kschedctl.plugins", "--plugin MODULE:CLASS", "--ignore-unknown-plugins"):
        assert way in caught.value.hint


@pytest.mark.parametrize(
    ("profile", "point", "left"),
    [
        pytest.param(
            plugins(score=plugin_set("Mine", "ImageLocality=3", off="*")),
            P.SCORE,
            ("ImageLocality",),
            id="a point",
        ),
        pytest.param(plugins(queueSort=plugin_set("Mine", off="*")), P.QUEUE_SORT, ("PrioritySort",), id="queue sort"),
        pytest.param(
            plugins(multiPoint=plugin_set("Mine"), queueSort=plugin_set(off="*")),
            P.QUEUE_SORT,
            ("PrioritySort",),
            id="queue sort by multiPoint",
        ),
        pytest.param(plugins(bind=plugin_set("Mine", off="*")), P.BIND, ("DefaultBinder",), id="bind"),
        pytest.param(plugins(permit=plugin_set("Mine")), P.PERMIT, (), id="permit"),
    ],
)
def test_ignore_unknown_drops_unknown_plugins_from_the_profile(profile, point, left):
    result = ignoring(profile)
    assert result.profiles[0].plugins(point) == left
    assert result.ignored_plugins == ("Mine",)


def test_each_ignored_plugin_is_listed_once():
    profiles = [
        plugins(score=plugin_set("B"), filter=plugin_set("A")) | {"schedulerName": "x"},
        plugins(multiPoint=plugin_set("A")) | {"schedulerName": "y"},
    ]
    assert sorted(ignoring(*profiles).ignored_plugins) == ["A", "B"]


def test_ignore_unknown_does_not_hide_a_missing_queue_sort_plugin():
    profile = plugins(score=plugin_set("ImageLocality=3"), queueSort=plugin_set(off="*"))
    assert "queue sort plugin required" in error_message(configuration(profile))
    with pytest.raises(ConfigurationError, match="queue sort plugin required"):
        ignoring(profile)
