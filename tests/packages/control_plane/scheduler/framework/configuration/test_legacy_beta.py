"""Converting KubeSchedulerConfiguration v1beta1 through v1beta3 to v1."""

import pytest

from kschedctl.control_plane.scheduler.framework.configuration import NodeAffinityArgs, PodTopologySpreadArgs
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import NodeResourcesFitArgs
from kschedctl.errors import ConfigurationError
from tests.support.configurations import plugin_set
from tests.support.legacy_configurations import beta, filters, loaded, profile_of, scores, translated

BETAS = ("v1beta1", "v1beta2", "v1beta3")
OLD = {"InterPodAffinity": 1, "NodeAffinity": 1, "TaintToleration": 1}
NEW = {"InterPodAffinity": 2, "NodeAffinity": 2, "TaintToleration": 3}


def with_scores(*enabled, off="", **config):
    """Build a profile with these Score plugins and plugin arguments."""
    entries = [{"name": name, "args": args} for name, args in config.items()]
    return {"plugins": {"score": plugin_set(*enabled, off=off)}, "pluginConfig": entries}


@pytest.mark.parametrize(("version", "weights"), [("v1beta1", OLD), ("v1beta2", OLD), ("v1beta3", NEW)])
def test_default_score_weights_depend_on_the_beta_api_version(version, weights):
    result = scores(beta(version))
    assert {name: result[name] for name in weights} == weights


@pytest.mark.parametrize(
    ("enabled", "off", "weights"),
    [
        pytest.param(("TaintToleration=9",), "", OLD | {"TaintToleration": 9}, id="of one's own"),
        pytest.param((), "NodeAffinity", {"InterPodAffinity": 1, "TaintToleration": 1}, id="disabled"),
        pytest.param((), "*", {}, id="all disabled"),
    ],
)
def test_explicit_score_config_overrides_legacy_default_weights(enabled, off, weights):
    result = scores(beta("v1beta2", with_scores(*enabled, off=off)))
    assert {name: weight for name, weight in result.items() if name in OLD} == weights


@pytest.mark.parametrize(
    ("profile", "strategy", "weight"),
    [
        pytest.param({}, "LeastAllocated", 1, id="default"),
        pytest.param(with_scores("NodeResourcesLeastAllocated=4"), "LeastAllocated", 4, id="another weight"),
        pytest.param(
            with_scores("NodeResourcesMostAllocated=5", off="NodeResourcesLeastAllocated"),
            "MostAllocated",
            5,
            id="most in the place of least",
        ),
        pytest.param(with_scores("NodeResourcesMostAllocated=5", off="*"), "MostAllocated", 5, id="most alone"),
        pytest.param(
            with_scores(
                "RequestedToCapacityRatio=3",
                off="NodeResourcesLeastAllocated",
                RequestedToCapacityRatio={"shape": [{"utilization": 0, "score": 10}]},
            ),
            "RequestedToCapacityRatio",
            3,
            id="ratio",
        ),
    ],
)
def test_legacy_resource_score_plugins_become_a_scoring_strategy(profile, strategy, weight):
    data = beta("v1beta1", profile)
    assert scores(data)["NodeResourcesFit"] == weight
    assert profile_of(data).args_by_type(NodeResourcesFitArgs).scoring_strategy.type == strategy
    assert translated(data).lost == ()


def test_strategy_resources_merge_with_other_node_resources_fit_args():
    args = {"apiVersion": "kubescheduler.config.k8s.io/v1beta1", "resources": [{"name": "cpu", "weight": 3}]}
    fit = {"ignoredResources": ["x.example/a"]}
    profile = with_scores(
        "NodeResourcesMostAllocated=1",
        off="NodeResourcesLeastAllocated",
        NodeResourcesMostAllocated=args,
        NodeResourcesFit=fit,
    )
    result = profile_of(beta("v1beta1", profile)).args_by_type(NodeResourcesFitArgs)
    assert [(r.name, r.weight) for r in result.scoring_strategy.resources] == [("cpu", 3)]
    assert result.ignored_resources == ("x.example/a",)


def test_disabling_least_allocated_disables_node_resources_fit_scoring():
    assert "NodeResourcesFit" not in scores(beta("v1beta1", with_scores(off="NodeResourcesLeastAllocated")))


def test_second_resource_scoring_strategy_is_reported_as_lost():
    result = translated(beta("v1beta1", with_scores("NodeResourcesMostAllocated=1")))
    assert result.lost == (
        "profiles[0].plugins.score: NodeResourcesMostAllocated: NodeResourcesFit allows one strategy per profile; "
        "kept NodeResourcesLeastAllocated",
    )


@pytest.mark.parametrize("version", BETAS)
def test_removed_selector_spread_plugin_is_reported_as_lost(version):
    result = translated(beta(version, with_scores("SelectorSpread=1", off="NodePreferAvoidPods")))
    assert result.lost == (
        "profiles[0].plugins.score: SelectorSpread was removed: "
        "PodTopologySpread spreads pods by its default constraints",
    )


def test_removed_volume_limit_plugins_are_dropped_with_a_note():
    data = beta("v1beta3", {"plugins": {"filter": plugin_set("EBSLimits", "GCEPDLimits", off="*")}})
    assert filters(data) == set()
    assert translated(data).lost == ()
    assert [note.split(":")[1] for note in translated(data).notes] == [
        " EBSLimits was removed",
        " GCEPDLimits was removed",
    ]


def test_node_label_plugin_becomes_added_affinity():
    profile = {
        "plugins": {"filter": plugin_set("NodeLabel")},
        "pluginConfig": [{"name": "NodeLabel", "args": {"presentLabels": ["rack"], "absentLabels": ["old"]}}],
    }
    (term,) = (
        profile_of(beta("v1beta2", profile)).args_by_type(NodeAffinityArgs).added_affinity.required.node_selector_terms
    )
    assert [(e.key, e.operator) for e in term.match_expressions] == [
        ("rack", "Exists"),
        ("old", "DoesNotExist"),
    ]


def test_default_constraints_set_defaulting_type_to_list():
    constraint = {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}
    profile = {"pluginConfig": [{"name": "PodTopologySpread", "args": {"defaultConstraints": [constraint]}}]}
    args = profile_of(beta("v1beta1", profile)).args_by_type(PodTopologySpreadArgs)
    assert (args.defaulting_type, len(args.default_constraints)) == ("List", 1)


def test_removed_top_level_fields_are_dropped_with_a_note():
    result = translated(
        beta(
            "v1beta2",
            healthzBindAddress="",
            metricsBindAddress=":1",
            leaderElection={"resourceLock": "endpoints"},
        )
    )
    assert result.configuration.keys() & {"healthzBindAddress", "metricsBindAddress"} == set()
    assert result.configuration["leaderElection"] == {"resourceLock": "leases"}
    assert [note.split()[0] for note in result.notes[:2]] == [
        "metricsBindAddress",
        "leaderElection.resourceLock:",
    ]


def test_fields_still_valid_in_v1_are_preserved():
    data = beta(
        "v1beta3",
        {"schedulerName": "a", "percentageOfNodesToScore": 3},
        {"schedulerName": "b", "plugins": {"multiPoint": plugin_set("ImageLocality=5")}},
        parallelism=2,
        podMaxBackoffSeconds=60,
    )
    result = loaded(data)
    assert (result.parallelism, result.pod_max_backoff_seconds) == (2, 60)
    assert [p.percentage_of_nodes_to_score for p in result.profiles] == [3, None]
    assert result.profiles[1].weight("ImageLocality") == 5
    assert translated(data).notes == ()


@pytest.mark.parametrize(
    ("data", "message"),
    [
        pytest.param(
            beta("v1"),
            "nothing to translate: this is already KubeSchedulerConfiguration kubescheduler.config.k8s.io/v1",
            id="v1",
        ),
        pytest.param(
            beta("v1alpha1"),
            "cannot translate kind KubeSchedulerConfiguration of kubescheduler.config.k8s.io/v1alpha1 to "
            "kubescheduler.config.k8s.io/v1",
            id="alpha",
        ),
        pytest.param(
            beta("v1beta2", {"plugins": []}),
            "profiles[0].plugins: expected a mapping",
            id="a list of plugins",
        ),
        pytest.param(beta("v1beta2", profiles={}), "profiles: expected a list", id="a mapping of profiles"),
    ],
)
def test_v1_alpha_or_malformed_config_cannot_be_translated(data, message):
    with pytest.raises(ConfigurationError) as caught:
        translated(data)
    assert caught.value.message == message


@pytest.mark.parametrize("key", ["kind", "apiVersion"])
@pytest.mark.parametrize("value", [[], {}, [{}], 1, None, True], ids=str)
def test_non_string_kind_or_api_version_is_rejected(key, value):
    with pytest.raises(ConfigurationError):
        translated({"kind": "KubeSchedulerConfiguration", "apiVersion": "v1"} | {key: value})
