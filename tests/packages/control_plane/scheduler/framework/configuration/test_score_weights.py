import pytest

from tests.support.configurations import Data, configuration, error_message, load, plugin_set, plugins

START = "initializing profiles: creating profile for scheduler name default-scheduler: "
OVERFLOW = "total score of Score plugins could overflow"


def weight(name: str, **points: Data) -> int:
    return load(configuration(plugins(**points))).profiles[0].weight(name)


@pytest.mark.parametrize(
    ("points", "expected"),
    [
        pytest.param({}, 3, id="default"),
        pytest.param({"multiPoint": plugin_set("TaintToleration")}, 1, id="listed again without a weight"),
        pytest.param({"multiPoint": plugin_set("TaintToleration=0")}, 1, id="listed again with 0"),
        pytest.param({"multiPoint": plugin_set("TaintToleration=7")}, 7, id="listed again with a weight"),
        pytest.param({"score": plugin_set("TaintToleration")}, 1, id="at score, which hides the other"),
        pytest.param(
            {"score": plugin_set("TaintToleration=4"), "multiPoint": plugin_set("TaintToleration=9")},
            4,
            id="at both: that of score",
        ),
        pytest.param({"filter": plugin_set("TaintToleration=9")}, 3, id="at another point it has no effect"),
        pytest.param({"score": plugin_set(off="TaintToleration")}, 3, id="disabled at score"),
    ],
)
def test_weight_comes_from_score_then_multipoint_then_default(points: Data, expected: int) -> None:
    assert weight("TaintToleration", **points) == expected


def test_a_plugin_without_score_has_no_weight() -> None:
    with pytest.raises(KeyError):
        weight("NodeName")


@pytest.mark.parametrize(
    "points",
    [
        pytest.param({"multiPoint": plugin_set("ImageLocality=-1")}, id="negative, and the last"),
        pytest.param({"score": plugin_set("NodeResourcesFit=5", "ImageLocality=-1")}, id="negative after enough"),
        pytest.param({"score": plugin_set("ImageLocality=2147483647")}, id="the highest"),
        pytest.param({"score": plugin_set("NodeResourcesFit=1", "ImageLocality=-1")}, id="a sum of zero"),
    ],
)
def test_extreme_weights_are_accepted_if_the_sum_is_never_negative(points: Data) -> None:
    assert error_message(configuration(plugins(**points))) == ""


@pytest.mark.parametrize(
    "points",
    [
        pytest.param({"score": plugin_set("ImageLocality=-1")}, id="negative, and the first"),
        pytest.param({"score": plugin_set("NodeResourcesFit=1", "ImageLocality=-2")}, id="a negative running sum"),
        pytest.param({"multiPoint": plugin_set("TaintToleration=-1")}, id="a default made negative"),
    ],
)
@pytest.mark.parametrize(("version", "prefix"), [("1.34", ""), ("1.36", "score plugins: ")])
def test_negative_running_weight_sum_is_rejected_as_overflow(points: Data, version: str, prefix: str) -> None:
    assert error_message(configuration(plugins(**points)), version) == START + prefix + OVERFLOW


def test_placement_score_weights_are_independent_of_score_weights() -> None:
    gates = {"GenericWorkload": True, "TopologyAwareWorkloadScheduling": True}
    points = plugins(placementScore=plugin_set("PodGroupPodsCount=3"))
    profile = load(configuration(points), gates=gates).profiles[0]
    assert profile.placement_weights == {"PodGroupPodsCount": 3, "NodeResourcesFit": 1}
    assert profile.weight("NodeResourcesFit") == 1


def test_negative_placement_score_weight_is_rejected_as_overflow() -> None:
    points = plugins(placementScore=plugin_set("PodGroupPodsCount=-3"))
    assert error_message(configuration(points)) == f"{START}placement score plugins: {OVERFLOW}"
