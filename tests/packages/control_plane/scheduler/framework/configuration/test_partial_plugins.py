import pytest

from kschedctl.control_plane.scheduler.framework.configuration import inconsistencies
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from tests.support.configurations import Data, configuration, load, plugin_set, plugins


@pytest.mark.parametrize(
    ("points", "sentences"),
    [
        pytest.param({}, [], id="the default profile is whole"),
        pytest.param(
            {"preFilter": plugin_set(off="NodePorts")},
            ["NodePorts is enabled at filter but not at preFilter: a pod that reaches it fails with an error"],
            id="filter without its preparation",
        ),
        pytest.param(
            {"multiPoint": plugin_set(off="TaintToleration"), "score": plugin_set("TaintToleration")},
            ["TaintToleration is enabled at score but not at preScore: a pod that reaches it fails with an error"],
            id="score without its preparation",
        ),
        pytest.param(
            {
                "preFilter": plugin_set(off="NodeAffinity VolumeZone"),
                "preScore": plugin_set(off="NodeAffinity"),
            },
            [],
            id="plugins that work by halves",
        ),
        pytest.param(
            {"preFilter": plugin_set(off="NodePorts"), "filter": plugin_set(off="NodePorts")},
            [],
            id="both halves off",
        ),
        pytest.param({"score": plugin_set(off="TaintToleration")}, [], id="preparation alone does no harm"),
    ],
)
def test_plugin_missing_its_pre_filter_or_pre_score_is_reported(points: Data, sentences: list[str]) -> None:
    assert list(inconsistencies(load(configuration(plugins(**points))).profiles[0], IN_TREE)) == sentences
