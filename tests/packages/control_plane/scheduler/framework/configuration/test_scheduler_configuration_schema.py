import json
from importlib.resources import files
from typing import Any

import msgspec
import pytest
from jsonschema import Draft202012Validator

from kschedctl.control_plane.scheduler.framework.configuration import effective_configuration
from kschedctl.control_plane.scheduler.framework.configuration.types import (
    ClientConnection,
    Extender,
    KubeSchedulerConfiguration,
    KubeSchedulerProfile,
    LeaderElection,
    Plugins,
    TlsConfig,
)
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from tests.support.configurations import Data, configuration, error_message, load, plugin_set, plugins, with_args

SCHEMA: Data = json.loads(
    files("kschedctl.control_plane.scheduler.framework")
    .joinpath("scheduler-configuration.schema.json")
    .read_text("utf-8")
)
VALIDATOR = Draft202012Validator(SCHEMA)


def test_schema_is_valid_json_schema() -> None:
    Draft202012Validator.check_schema(SCHEMA)


VALID = [
    pytest.param(configuration(), id="empty"),
    pytest.param(configuration({}), id="one profile needs no name"),
    pytest.param(configuration({"schedulerName": "a"}, {"schedulerName": "b"}), id="two profiles"),
    pytest.param(configuration(plugins(score=plugin_set("ImageLocality=5", off="*"))), id="plugins"),
    pytest.param(configuration(with_args("Mine", anything=1)), id="arguments of another name"),
    pytest.param(configuration({"pluginConfig": [{"name": "NodeAffinity"}]}), id="no arguments"),
    pytest.param(
        configuration(with_args("NodeResourcesFit", scoringStrategy={"type": "MostAllocated"})), id="packing"
    ),
    pytest.param(configuration(with_args("PodTopologySpread", defaultingType="List")), id="no spreading"),
    pytest.param(configuration(with_args("DynamicResources", filterTimeout="1m30s")), id="duration"),
    pytest.param(
        configuration(extenders=[{"bindVerb": "b", "managedResources": [{"name": "a.b/c"}]}, {}]),
        id="extenders",
    ),
]


@pytest.mark.parametrize("data", VALID)
def test_accepted_config_passes_the_json_schema(data: Data) -> None:
    assert error_message(data) == ""
    assert problems(data) == []
    assert problems(effective_configuration(load(data))) == []


INVALID = [
    pytest.param(configuration() | {"apiVersion": "v1"}, id="another version"),
    pytest.param({"apiVersion": "kubescheduler.config.k8s.io/v1"}, id="no kind"),
    pytest.param(configuration(foo=1), id="unknown field"),
    pytest.param(configuration(parallelism=0), id="no workers"),
    pytest.param(configuration(percentageOfNodesToScore=101), id="percentage"),
    pytest.param(configuration({"schedulerName": "a"}, {}), id="no name"),
    pytest.param(configuration(plugins(score=plugin_set("NodeName"))), id="no score plugin"),
    pytest.param(configuration(plugins(multiPoint=plugin_set("Foo"))), id="unknown plugin"),
    pytest.param(configuration(plugins(postBind=plugin_set("DefaultBinder"))), id="point without plugins"),
    pytest.param(configuration(with_args("EBSLimits")), id="removed plugin"),
    pytest.param(configuration(with_args("NodeAffinity", foo=1)), id="unknown argument"),
    pytest.param(configuration(with_args("NodeAffinity", kind="InterPodAffinityArgs")), id="kind of arguments"),
    pytest.param(configuration(with_args("InterPodAffinity", hardPodAffinityWeight=101)), id="hard weight"),
    pytest.param(
        configuration(with_args("DefaultPreemption", minCandidateNodesPercentage=0, minCandidateNodesAbsolute=0)),
        id="no candidates",
    ),
    pytest.param(configuration(with_args("NodeResourcesFit", scoringStrategy={})), id="no type"),
    pytest.param(
        configuration(with_args("NodeResourcesFit", scoringStrategy={"type": "RequestedToCapacityRatio"})),
        id="no curve",
    ),
    pytest.param(
        configuration(
            with_args(
                "NodeResourcesFit",
                scoringStrategy={
                    "type": "MostAllocated",
                    "requestedToCapacityRatio": {"shape": [{"score": 1}]},
                },
            )
        ),
        id="curve of another type",
    ),
    pytest.param(configuration(with_args("NodeResourcesFit", ignoredResourceGroups=["a/b"])), id="group"),
    pytest.param(
        configuration(with_args("NodeResourcesBalancedAllocation", resources=[{"name": "cpu", "weight": 2}])),
        id="balance weight",
    ),
    pytest.param(
        configuration(
            with_args(
                "PodTopologySpread",
                defaultConstraints=[{"maxSkew": 1, "topologyKey": "a", "whenUnsatisfiable": "ScheduleAnyway"}],
            )
        ),
        id="constraints of the system",
    ),
    pytest.param(configuration(with_args("DynamicResources", filterTimeout="5")), id="no duration"),
    pytest.param(configuration(extenders=[{"prioritizeVerb": "p"}]), id="no weight"),
    pytest.param(configuration(extenders=[{"bindVerb": "b"}, {"bindVerb": "b"}]), id="two binders"),
    pytest.param(configuration(extenders=[{"managedResources": [{"name": "cpu"}]}]), id="no extended resource"),
    pytest.param(configuration(leaderElection={"resourceLock": "configmaps"}), id="lock"),
]


@pytest.mark.parametrize("data", INVALID)
def test_rejected_config_fails_the_json_schema(data: Data) -> None:
    assert error_message(data) != ""
    assert problems(data) != []


@pytest.mark.parametrize(
    ("path", "struct"),
    [
        ("", KubeSchedulerConfiguration),
        ("profile", KubeSchedulerProfile),
        ("plugins", Plugins),
        ("extender", Extender),
        ("tlsConfig", TlsConfig),
        ("leaderElection", LeaderElection),
        ("clientConnection", ClientConnection),
    ],
)
def test_schema_lists_exactly_the_decoded_fields(path: str, struct: type[msgspec.Struct]) -> None:
    schema = SCHEMA["$defs"][path] if path else SCHEMA
    assert schema["properties"].keys() == fields(struct)


@pytest.mark.parametrize("plugin", IN_TREE.args_types)
def test_schema_lists_exactly_the_decoded_plugin_args(plugin: str) -> None:
    expected = {"apiVersion", "kind"} | fields(IN_TREE.args_types[plugin])
    assert SCHEMA["$defs"][f"{plugin}Args"]["properties"].keys() == expected


@pytest.mark.parametrize("point", list(ExtensionPoint), ids=str)
def test_schema_lists_the_plugins_of_each_extension_point(point: ExtensionPoint) -> None:
    enabled = SCHEMA["$defs"][f"{point}Set"]["properties"]["enabled"]
    known = enabled["items"]["properties"]["name"]["enum"] if enabled.get("maxItems") != 0 else []
    assert set(known) == {name for name, points in IN_TREE.points.items() if point in points}


def fields(struct: type[msgspec.Struct]) -> set[str]:
    return {field.encode_name for field in msgspec.structs.fields(struct)}


def problems(data: Data) -> list[Any]:
    return [error.message for error in VALIDATOR.iter_errors(data)]
