"""Rows describe an operator's pods, and a resource that runs already is updated as its operator does it."""

import io
import json
from importlib.resources import files

import pytest

from kschedctl import KschedError
from kschedctl.sources.operators.custom_workloads import load_pod_templates
from kschedctl.whatif.manifests import load_manifests
from tests.support import cli
from tests.support.builders import HOST, ZONE, node
from tests.support.custom_resources import custom, damaged, totals
from tests.support.operators import (
    PREDICTOR,
    RAW,
    eck,
    gate,
    model,
    nodes,
    pool,
    pooler,
    rabbit,
    running,
    size,
    sized,
    strimzi,
)

pytestmark = pytest.mark.usefixtures("in_tmp_path")
DISK = {"type": "persistent-claim", "size": "1Gi"}


def rows(*pods):
    kinds = [{"group": "example.com", "kind": "Fleet", "pods": list(pods)}]
    with open("rows.json", "w") as file:
        json.dump({"apiVersion": "kschedctl.dev/v1alpha1", "kind": "PodTemplates", "kinds": kinds}, file)
    return "rows.json"


HASH = {"pod-template-hash": "h"}
BROKERS = running("core.strimzi.io/StrimziPodSet/x-p", "x-p-3 x-p-7", "kafka", labels={"strimzi.io/name": "x-kafka"})
BOOTSTRAP = [{"name": "bootstrap-controller", "image": "operator"}]
POOLERS = running("apps/ReplicaSet/x-h", "x-h-a x-h-b", "pgbouncer", labels=HASH, initContainers=BOOTSTRAP)
PREDICTORS = running("apps/ReplicaSet/x-predictor-00001-h", "a b", "kserve-container", labels=PREDICTOR)
KIBANAS = running("apps/ReplicaSet/x-kb-h", "a b", "kibana", labels=HASH | {"kibana.k8s.elastic.co/version": "9.0.0"})
OPERATORS = {
    "elasticsearch": (
        lambda memory: [
            eck("Elasticsearch", nodeSets=[{"name": "a", "count": 2, "podTemplate": sized("elasticsearch", memory)}])
        ],
        running("apps/StatefulSet/x-es-a", "x-es-a-0 x-es-a-1", "elasticsearch"),
        False,
    ),
    "kibana image": (lambda memory: [eck("Kibana", count=2, image="app:2", resources=size(memory))], KIBANAS, True),
    "kibana version": (
        lambda memory: [eck("Kibana", count=2, version="10.0.0", resources=size(memory))],
        KIBANAS,
        False,
    ),
    "beat": (
        lambda memory: [eck("Beat", type="filebeat", daemonSet={"podTemplate": sized("filebeat", memory)})],
        running("apps/DaemonSet/x-beat-filebeat", "a b", "filebeat"),
        False,
    ),
    "kafka": (lambda memory: [pool(memory=memory, storage=DISK), strimzi("Kafka", kafka={})], BROKERS, False),
    "connect": (
        lambda memory: [strimzi("KafkaConnect", replicas=2, resources=size(memory))],
        running("core.strimzi.io/StrimziPodSet/x-connect", "x-connect-0 x-connect-1", "x-connect"),
        False,
    ),
    "rabbitmq": (
        lambda memory: [rabbit(replicas=2, image="app:2", resources=size(memory))],
        running("apps/StatefulSet/x-server", "x-server-0 x-server-1", "rabbitmq"),
        False,
    ),
    "kserve": (lambda memory: [model(image="app:2", resources=size(memory))], PREDICTORS, True),
    "pooler": (lambda memory: [pooler(memory, "app:2")], POOLERS, True),
}
"""A release with two pods of some size, its running pods of 4Gi, and whether its update needs room for another pod."""


@pytest.mark.parametrize("file", sorted(map(str, files("kschedctl.products").joinpath("operators").iterdir())))
def test_built_in_rows_are_valid_files_with_sources(file):
    definitions = [getattr(rules[0], "definition", None) for rules in load_pod_templates(file).values()]
    assert all(definition["source"] for definition in filter(None, definitions))


@pytest.mark.parametrize("name", OPERATORS)
@pytest.mark.usefixtures("without_fixes")
def test_installation_needs_room_for_its_pods(name):
    release = OPERATORS[name][0]("4Gi")
    assert [gate(nodes(memory), release).exit_code for memory in ("4Gi", "4095Mi")] == [0, 1]


@pytest.mark.parametrize("name", OPERATORS)
def test_update_needs_spare_room_only_if_it_surges(name):
    release, pods, surges = OPERATORS[name]
    assert gate([*nodes("5Gi"), *pods], release("4Gi")).exit_code == int(surges)
    assert gate([*nodes("13Gi"), *pods], release("4Gi")).exit_code == 0


@pytest.mark.parametrize("name", OPERATORS)
def test_oversized_update_is_set_back_to_its_running_pods(name):
    release, pods, _ = OPERATORS[name]
    result = gate([*nodes("13Gi"), *pods], release("40Gi"))
    changes = [change for fix in result.report["fixes"] for change in fix["changes"]]
    assert result.exit_code == 1
    assert "4Gi" in [operation.get("value") for change in changes for operation in change.get("patch") or ()]


def test_several_amounts_of_a_resource_are_set_back_together():
    release = rabbit(replicas=2, image="app:1", resources={"requests": {"cpu": "99", "memory": "40Gi"}})
    pods = running("apps/StatefulSet/x-server", "x-server-0 x-server-1", "rabbitmq")
    for member in pods:
        member["spec"]["containers"][0]["resources"] = {"requests": {"cpu": "1", "memory": "4Gi"}}

    first, *_ = gate([*nodes("13Gi"), *pods], [release]).report["fixes"]

    paths = {operation["path"] for change in first["changes"] for operation in change["patch"]}
    assert paths == {"/spec/resources/requests/cpu", "/spec/resources/requests/memory"}


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        ([eck("Elasticsearch", nodeSets=[{"name": "a", "count": 3}])], (3, 300, 6144)),
        ([eck("Elasticsearch", secureSettings=[{}], nodeSets=[{"name": "a", "count": 1}])], (1, 500, 2048)),
        ([eck("Logstash", count=1)], (1, 1000, 2048)),
        ([eck("Agent", mode="fleet", daemonSet={})], (2, 400, 2048)),
        ([rabbit()], (1, 1000, 2048)),
        ([rabbit(resources={})], (1, 20, 64)),
        ([rabbit(override={"statefulSet": {"spec": {"template": sized("rabbitmq", "1Gi")}}})], (1, 1000, 1024)),
        ([model(replicas=0)], (1, 1025, 2048)),
        ([model(RAW)], (2, 2000, 4096)),
        (
            [
                model(RAW, runtime="x"),
                custom("serving.kserve.io", "ServingRuntime", **sized("kserve-container", "3Gi")["spec"]),
            ],
            (2, 200, 6144),
        ),
        ([strimzi("Kafka", kafka={"replicas": 3}, zookeeper={"replicas": 1}, kafkaExporter={})], (5, 0, 0)),
        ([pool(resources=None), strimzi("Kafka", kafka={"resources": size("1Gi")})], (2, 0, 2048)),
    ],
)
def test_operator_defaults_and_sidecars_are_counted(release, expected):
    assert totals(cli.ask_json("simulate", nodes("30Gi"), release).report) == expected


@pytest.mark.parametrize(("key", "code"), [(ZONE, 0), ("example.com/rack", 1)])
def test_pool_inherits_the_rack_of_its_kafka(key, code):
    assert gate(nodes("9Gi"), [pool(), strimzi("Kafka", kafka={"rack": {"topologyKey": key}})]).exit_code == code


@pytest.mark.parametrize(
    ("release", "pods", "code"),
    [
        ([pool()], [], 2),
        ([pool()], BROKERS, 0),
        ([pool("other"), strimzi("Kafka", kafka={})], BROKERS, 2),
        ([model(runtime="own")], [], 2),
        ([rabbit(nodeSelector={"a": "b"})], [], 2),
        ([eck("Kibana", count=1, config={"resources": "all"})], [], 0),
    ],
)
def test_what_no_row_reads_is_unknown(release, pods, code):
    assert gate([*nodes("13Gi"), *pods], release).exit_code == code


def test_new_kafka_version_restarts_its_brokers():
    release = [pool(), strimzi("Kafka", kafka={"version": "2"})]
    assert totals(cli.ask_json("simulate", [*nodes("4Gi"), *BROKERS], release).report) == (2, 0, 8192)


def test_instances_restart_one_at_a_time():
    small = running("core.strimzi.io/StrimziPodSet/x-a", "x-a-0", "kafka", memory="1Gi", first_node=2)
    cluster = [*nodes("4Gi"), node("n2", memory="1Gi"), *BROKERS, *small]
    assert gate(cluster, [pool("a", "1Gi", replicas=1), pool(), strimzi("Kafka", kafka={})]).exit_code == 0


@pytest.mark.parametrize(("replicas", "expected"), [(3, (1, 0, 12288)), (1, (0, 0, 4096)), (0, (0, 0, 0))])
@pytest.mark.parametrize("name", ["pool", "pooler"])
def test_scaling_keeps_the_running_pods(name, replicas, expected):
    resource, pods = (pool(replicas=replicas), BROKERS) if name == "pool" else (pooler(instances=replicas), POOLERS)
    if name == "pool" and replicas < 2:  # Strimzi keeps the brokers that hold partitions
        expected = (0, 0, 8192)
    assert totals(cli.ask_json("simulate", [*nodes("9Gi"), *pods], [resource]).report) == expected


def test_sidecars_are_taken_from_running_pods():
    sidecar = {"name": "backup", "image": "backup", "resources": size("1Gi")}
    pods = running("postgresql.cnpg.io/Cluster/x", "x-2", "postgres", sidecars=[sidecar])
    release = [custom("postgresql.cnpg.io", "Cluster", resources=size("5Gi"))]
    assert [gate([*nodes(memory), *pods], release).exit_code for memory in ("6Gi", "5Gi")] == [0, 1]


@pytest.mark.parametrize(("resource", "code"), [(pooler(), 0), (pooler(type="ro"), 2), (pooler(image="app:2"), 1)])
def test_only_a_changed_resource_needs_room_to_surge(resource, code):
    assert gate([*nodes("5Gi"), *POOLERS], [resource], "--base", "base.json", base=[pooler()]).exit_code == code


@pytest.mark.parametrize(
    ("spec", "code"),
    [
        ({}, 0),
        ({"size": 3}, 1),
        ({"nodeSelector": {HOST: "n0"}}, 1),
        ({"class": "missing"}, 1),
        ({"backup": {"resources": size("1Gi")}}, 2),
    ],
)
@pytest.mark.usefixtures("without_fixes")
def test_own_row_reads_resources_replicas_placement_and_storage(spec, code):
    storage = [{"size": "/spec/disk", "storageClassName": "/spec/class"}]
    path = rows({"replicas": "/spec/size", "resources": "/spec/resources", "placement": "/spec", "storage": storage})
    fleet = custom("example.com", "Fleet", **{"size": 2, "resources": size("4Gi"), "disk": "1Gi"} | spec)
    assert gate(nodes("5Gi"), [fleet], "--pod-templates", path).exit_code == code


@pytest.mark.parametrize(
    "value", ["spec.resources", "$pods/x", {"$frist": []}, {"$first": 1}, {"$if": "/a", "matches": "("}]
)
def test_malformed_value_is_an_input_error(value):
    with pytest.raises(KschedError):
        load_pod_templates(rows({"resources": value}))


@pytest.mark.parametrize("name", OPERATORS)
def test_wrong_field_types_are_input_errors(name):
    rejected = 0
    for document in damaged(OPERATORS[name][0]("4Gi")[0]):
        try:
            load_manifests(["-"], stdin=io.BytesIO(json.dumps(document).encode()))
        except KschedError:
            rejected += 1
    assert rejected


def test_restart_loses_no_margin_that_the_running_pods_lacked():
    assert "safety margin" not in cli.ask("gate", [*nodes("5Gi"), *BROKERS], [pool()]).text


def test_reasons_name_their_pod_if_the_pending_pods_differ():
    node_sets = [{"name": name, "count": 1, "resources": size(name)} for name in ("6000000000", "7000000000")]
    report = gate(nodes("5Gi"), [eck("Elasticsearch", nodeSets=node_sets)]).report
    assert report["blocked"][0]["facts"]["nodesForPod"] == "x-es-6000000000-0"


@pytest.mark.parametrize(("image", "code"), [("app:1", 0), ("app:2", 1)])
def test_pods_that_differ_from_the_base_too_do_not_excuse_a_new_image(image, code):
    base, release = ([eck("Kibana", count=2, image=name, resources=size("4Gi"))] for name in ("app:1", image))
    assert gate([*nodes("5Gi"), *KIBANAS], release, "--base", "base.json", base=base).exit_code == code


def test_resource_without_pods_is_not_explained_as_one():
    assert "default/x " not in cli.ask("capacity", nodes("9Gi"), [pool(), strimzi("Kafka", kafka={})]).text
    assert len(cli.ask_json("explain", nodes("9Gi"), [pool(), strimzi("Kafka", kafka={})]).report["items"]) == 2
