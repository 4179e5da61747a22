"""Converting the legacy Policy API to a current configuration."""

import pytest

from kschedctl.control_plane.scheduler.framework.configuration import (
    NodeAffinityArgs,
    PodTopologySpreadArgs,
    inconsistencies,
)
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import (
    InterPodAffinityArgs,
    NodeResourcesFitArgs,
)
from kschedctl.errors import ConfigurationError
from tests.support.legacy_configurations import (
    filters,
    loaded,
    named,
    policy,
    profile_of,
    scores,
    translated,
    weighing,
)

NEWER = {"DynamicResources", "NodeDeclaredFeatures"}
"""Filters that are newer than the Policy API, which the conversion leaves unchanged."""
ALWAYS = {"NodeUnschedulable", "TaintToleration"} | NEWER
NEWER_SCORES = {"DynamicResources": 2, "VolumeBinding": 1}


def test_empty_policy_translates_to_the_legacy_default_plugins():
    assert filters(policy()) == ALWAYS | {
        "InterPodAffinity",
        "NodeAffinity",
        "NodeName",
        "NodePorts",
        "NodeResourcesFit",
        "NodeVolumeLimits",
        "PodTopologySpread",
        "VolumeBinding",
        "VolumeRestrictions",
        "VolumeZone",
    }
    assert scores(policy()) == NEWER_SCORES | {
        "ImageLocality": 1,
        "InterPodAffinity": 1,
        "NodeAffinity": 1,
        "NodeResourcesBalancedAllocation": 1,
        "NodeResourcesFit": 1,
        "PodTopologySpread": 2,
        "TaintToleration": 1,
    }


@pytest.mark.parametrize(
    ("name", "plugins"),
    [
        pytest.param("PodFitsPorts", {"NodePorts"}, id="an older name"),
        pytest.param("HostName", {"NodeName"}, id="one plugin"),
        pytest.param(
            "GeneralPredicates",
            {"NodeResourcesFit", "NodeName", "NodePorts", "NodeAffinity"},
            id="several plugins",
        ),
        pytest.param("MaxCinderVolumeCount", {"NodeVolumeLimits"}, id="done by another plugin"),
        pytest.param("CheckNodeCondition", set(), id="done by a filter that is always there"),
    ],
)
def test_predicates_translate_to_filter_plugins(name, plugins):
    assert filters(policy(predicates=named(name))) == ALWAYS | plugins


def test_unschedulable_and_taint_filters_remain_without_predicates():
    assert filters(policy(predicates=[])) == ALWAYS


def test_priorities_translate_to_score_plugins_with_their_weights():
    result = scores(policy(priorities=weighing(ImageLocalityPriority=7, LeastRequestedPriority=2)))
    assert result == NEWER_SCORES | {"ImageLocality": 7, "NodeResourcesFit": 2}


@pytest.mark.parametrize("priorities", [[], weighing(EqualPriority=1)])
def test_empty_priorities_disable_all_legacy_score_plugins(priorities):
    assert scores(policy(priorities=priorities)) == NEWER_SCORES


@pytest.mark.parametrize(
    ("priorities", "weight", "defaulting"),
    [
        pytest.param(weighing(SelectorSpreadPriority=3), 3, "System", id="by selector"),
        pytest.param(weighing(ServiceSpreadingPriority=3), 3, "System", id="by service"),
        pytest.param(weighing(EvenPodsSpreadPriority=4), 4, "List", id="by constraints"),
        pytest.param(weighing(SelectorSpreadPriority=3, EvenPodsSpreadPriority=4), 4, "System", id="by both"),
    ],
)
def test_spread_priorities_translate_to_pod_topology_spread(priorities, weight, defaulting):
    data = policy(priorities=priorities)
    assert scores(data)["PodTopologySpread"] == weight
    assert profile_of(data).args_by_type(PodTopologySpreadArgs).defaulting_type == defaulting


def test_most_requested_priority_translates_to_most_allocated():
    data = policy(priorities=weighing(MostRequestedPriority=5))
    assert scores(data)["NodeResourcesFit"] == 5
    assert profile_of(data).args_by_type(NodeResourcesFitArgs).scoring_strategy.type == "MostAllocated"
    assert translated(data).lost == ()


def test_requested_to_capacity_ratio_keeps_its_shape_and_resources():
    argument = {
        "requestedToCapacityRatioArguments": {
            "shape": [{"utilization": 0, "score": 0}, {"utilization": 100, "score": 10}],
            "resources": [{"name": "nvidia.com/gpu", "weight": 3}, {"name": "cpu"}],
        }
    }
    strategy = (
        profile_of(policy(priorities=[{"name": "Pack", "weight": 2, "argument": argument}]))
        .args_by_type(NodeResourcesFitArgs)
        .scoring_strategy
    )
    assert strategy.type == "RequestedToCapacityRatio"
    assert [(r.name, r.weight) for r in strategy.resources] == [("nvidia.com/gpu", 3), ("cpu", 1)]
    assert [(p.utilization, p.score) for p in strategy.requested_to_capacity_ratio.shape] == [
        (0, 0),
        (100, 10),
    ]


def test_second_resource_scoring_strategy_is_reported_as_lost():
    result = translated(policy(priorities=weighing(LeastRequestedPriority=1, MostRequestedPriority=1)))
    assert result.lost == ("priorities[1] MostRequestedPriority: NodeResourcesFit allows one strategy per profile",)


def test_symmetric_weight_translates_to_hard_pod_affinity_weight():
    result = profile_of(policy(hardPodAffinitySymmetricWeight=17)).args_by_type(InterPodAffinityArgs)
    assert result.hard_pod_affinity_weight == 17


def test_symmetric_weight_is_dropped_if_pod_affinity_is_not_scored():
    result = translated(policy(priorities=[], hardPodAffinitySymmetricWeight=17))
    assert "pluginConfig" not in result.configuration["profiles"][0]


def test_labels_presence_predicate_becomes_added_affinity():
    predicates = named(
        "MatchNodeSelector",
        InRack={"labelsPresence": {"labels": ["rack"], "presence": True}},
        NotOld={"labelsPresence": {"labels": ["old"]}},
    )
    data = policy(predicates=predicates)
    (term,) = profile_of(data).args_by_type(NodeAffinityArgs).added_affinity.required.node_selector_terms
    assert [(e.key, e.operator) for e in term.match_expressions] == [
        ("rack", "Exists"),
        ("old", "DoesNotExist"),
    ]


@pytest.mark.parametrize(
    ("fields", "lost"),
    [
        pytest.param(
            {"predicates": named(Same={"serviceAffinity": {"labels": ["zone"]}})},
            "predicates[0] Same: use pod affinity or topology spread constraints",
            id="service affinity",
        ),
        pytest.param(
            {"predicates": named(Rack={"labelsPresence": {"labels": ["rack"], "presence": True}})},
            "labelsPresence of rack: converting it requires NodeAffinity, which would also enforce the node selectors "
            "that this Policy ignores",
            id="labels where selectors do not count",
        ),
        pytest.param(
            {"priorities": weighing(NodePreferAvoidPodsPriority=10000)},
            "priorities[0] NodePreferAvoidPodsPriority: taint the node with the effect PreferNoSchedule",
            id="a plugin that is gone",
        ),
        pytest.param(
            {"priorities": [{"name": "R", "weight": 1, "argument": {"labelPreference": {"label": "rack"}}}]},
            "priorities[0] R: use NodeAffinityArgs.addedAffinity or node taints",
            id="label preference",
        ),
    ],
)
def test_policy_entry_without_a_v1_equivalent_is_reported_as_lost(fields, lost):
    result = translated(policy(**fields))
    assert result.lost == (lost,)
    assert loaded(policy(**fields))


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        pytest.param({"predicates": named("Fits")}, 'predicates[0].name: unknown predicate "Fits"', id="predicate"),
        pytest.param({"priorities": weighing(Best=1)}, 'priorities[0].name: unknown priority "Best"', id="priority"),
        pytest.param(
            {"priorities": weighing(ImageLocalityPriority=0)},
            'priorities[0].weight: "ImageLocalityPriority" should have a positive weight',
            id="weight",
        ),
        pytest.param(
            {"predicates": "all"},
            "invalid Policy: Expected `array | null`, got `str` - at `$.predicates`",
            id="type",
        ),
    ],
)
def test_invalid_policy_is_rejected(fields, message):
    with pytest.raises(ConfigurationError) as caught:
        translated(policy(**fields))
    assert caught.value.message == message


def test_policy_extenders_are_preserved():
    written = {
        "urlPrefix": "https://x.example/s",
        "filterVerb": "filter",
        "enableHttps": True,
        "httpTimeout": 2_500_000_000,
        "nodeCacheCapable": True,
        "managedResources": [{"name": "x.example/dev", "ignoredByScheduler": True}],
        "ignorable": True,
    }
    (result,) = loaded(policy(extenders=[written])).extenders
    assert (result.url_prefix, result.enable_https, str(result.http_timeout)) == (
        "https://x.example/s",
        True,
        "2.5s",
    )
    assert (result.node_cache_capable, result.ignorable) == (True, True)
    assert result.managed_resources[0].ignored_by_scheduler


def test_translated_plugins_keep_their_pre_filter_and_pre_score():
    data = policy(predicates=named("HostName"), priorities=weighing(NodeAffinityPriority=1))
    configuration = loaded(data)
    assert list(inconsistencies(configuration.profiles[0], configuration.registry)) == []
