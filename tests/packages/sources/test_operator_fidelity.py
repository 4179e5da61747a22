"""What an operator adds to its pods, or withholds from them, decides whether they run."""

import pytest

from tests.support import cli
from tests.support.builders import HOST, ZONE, node, pod
from tests.support.custom_resources import custom, totals

pytestmark = pytest.mark.usefixtures("in_tmp_path")
CLUSTER = [node("n0", "z0"), node("n1", "z1"), pod("dns", "n0")]
ES = "elasticsearch.k8s.elastic.co"


def gate(*release, cluster=CLUSTER):
    return cli.ask("gate --no-fixes", cluster, release, exit_codes=cli.ANY_VERDICT).exit_code


def strimzi(kind, version="v1beta2", labels=None, **spec):
    metadata = {"name": "x", "labels": {"strimzi.io/cluster": "x"} | (labels or {})}
    return {"apiVersion": f"kafka.strimzi.io/{version}", "kind": kind, "metadata": metadata, "spec": spec}


def pool(version="v1beta2", **spec):
    return strimzi("KafkaNodePool", version, **{"replicas": 1, "roles": ["broker"]} | spec)


def elasticsearch(count=1, pod_spec=None, **node_set):
    spec = {"volumes": [{"name": "elasticsearch-data", "emptyDir": {}}]} | (pod_spec or {})
    node_set |= {"name": "a", "count": count, "podTemplate": {"spec": spec}}
    return custom(ES, "Elasticsearch", version="9.0.0", nodeSets=[node_set])


def affinity(labels, kind="podAntiAffinity"):
    term = {"topologyKey": HOST, "labelSelector": {"matchLabels": labels}}
    return {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def core(kind, name, **metadata):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, **metadata}}


STRIMZI_PODS = {
    "pool": lambda part: [pool(**part), strimzi("Kafka", kafka={})],
    "brokers": lambda part: [strimzi("Kafka", kafka=part, zookeeper={"replicas": 1})],
    "zookeeper": lambda part: [strimzi("Kafka", kafka={"replicas": 1}, zookeeper=part)],
    "connect": lambda part: [strimzi("KafkaConnect", **part)],
    "mirror": lambda part: [strimzi("KafkaMirrorMaker2", **part)],
    "bridge": lambda part: [strimzi("KafkaBridge", **part)],
}


@pytest.mark.parametrize(
    ("name", "labels"),
    [
        *((name, {"app.kubernetes.io/name": "own"}) for name in STRIMZI_PODS),
        ("pool", {"strimzi.io/controller": "strimzipodset"}),
        ("brokers", {"strimzi.io/pool-name": "kafka", "strimzi.io/broker-role": "true"}),
        ("zookeeper", {"strimzi.io/controller-name": "x-zookeeper"}),
        ("connect", {"strimzi.io/controller-name": "x-connect"}),
    ],
)
def test_anti_affinity_selects_the_labels_of_strimzi_pods(name, labels):
    template = {"pod": affinity(labels) | {"metadata": {"labels": {"app.kubernetes.io/name": "own"}}}}
    assert [gate(*STRIMZI_PODS[name]({"replicas": count, "template": template})) for count in (2, 3)] == [0, 1]


def test_pool_does_not_inherit_the_labels_of_its_kafka():
    team = {"team": "a"}
    template = {"pod": affinity(team, "podAffinity")}
    kafka = strimzi("Kafka", labels=team, kafka={})
    assert [gate(pool(template=template, labels=labels), kafka) for labels in (team, {})] == [0, 1]


@pytest.mark.parametrize(
    ("version", "key", "code"), [("v1beta2", "rack", 1), ("v1beta2", ZONE, 0), ("v1", "rack", 2), ("v1", ZONE, 0)]
)
def test_controllers_need_the_rack_label_in_v1beta2(version, key, code):
    kafka = strimzi("Kafka", version, kafka={"rack": {"topologyKey": key}})
    assert gate(pool(version, roles=["controller"]), kafka) == code


@pytest.mark.parametrize(
    ("version", "template", "code"),
    [("v1beta2", {"podSet": {}}, 2), ("v1beta2", {"pod": {}}, 0), ("v1beta2", None, 0), ("v1", {"podSet": {}}, 0)],
)
def test_any_template_of_a_v1beta2_pool_may_hide_that_of_its_kafka(version, template, code):
    kafka = strimzi("Kafka", version, kafka={"template": {"pod": {"tolerations": [{"key": "kafka"}]}}})
    assert gate(pool(version, template=template), kafka) == code


@pytest.mark.usefixtures("certain_answers")
def test_obsolete_fields_of_a_kafka_add_nothing():
    old = {"tlsSidecar": {"resources": {"requests": {"cpu": "1"}}}}
    kafka = strimzi("Kafka", kafka={"replicas": 3}, cruiseControl=old, entityOperator=old | {"userOperator": {}})
    assert totals(cli.ask_json("simulate", CLUSTER, [pool(), kafka]).report) == (3, 0, 0)


@pytest.mark.parametrize("role", ["master", "data_hot", "data_frozen", "ml"])
def test_anti_affinity_selects_elasticsearch_roles(role):
    rule = affinity({f"{ES}/node-{role}": "true"})
    configs = [{"node.roles": [role]}, {}, {"node.roles": ["ingest"]}]
    assert [gate(elasticsearch(3, rule, config=config)) for config in configs] == [1, 1, 0]


@pytest.mark.parametrize(("cpu", "code"), [("4", 0), ("5", 1)])
def test_own_resources_replace_those_of_an_eck_init_container(cpu, code):
    container = {"name": "elastic-internal-init-filesystem", "resources": {"limits": {"cpu": cpu}}}
    assert gate(elasticsearch(1, {"initContainers": [container]})) == code


@pytest.mark.parametrize(("own_selector", "code"), [({"matchLabels": {f"{ES}/cluster-name": "x"}}, 1), (None, 0)])
def test_own_spread_selector_replaces_that_of_zone_awareness(own_selector, code):
    rule = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": own_selector}
    cluster = [*CLUSTER, pod("peer", "n0", labels={f"{ES}/cluster-name": "x"}), pod("full", "n1", memory="8Gi")]
    assert gate(elasticsearch(1, {"topologySpreadConstraints": [rule]}, zoneAwareness={}), cluster=cluster) == code


@pytest.mark.parametrize(
    "build",
    [
        lambda spec: elasticsearch(3, spec),
        lambda spec: custom("kibana.k8s.elastic.co", "Kibana", count=3, podTemplate={"spec": spec}),
        lambda spec: custom("postgresql.cnpg.io", "Pooler", instances=3, template={"spec": spec}),
        lambda spec: custom(
            "agent.k8s.elastic.co", "Agent", fleetServerEnabled=True, deployment={"podTemplate": {"spec": spec}}
        ),
        lambda spec: custom(
            "rabbitmq.com",
            "RabbitmqCluster",
            persistence={"storage": "0"},
            override={"statefulSet": {"spec": {"template": {"spec": spec}}}},
        ),
    ],
    ids=["elasticsearch", "kibana", "pooler", "fleet server", "rabbitmq"],
)
def test_ports_that_the_operator_adds_are_unknown_on_the_host_network(build):
    assert [gate(build({"hostNetwork": value})) for value in (False, True)] == [0, 2]


@pytest.mark.parametrize("kind", ["Beat", "Agent"])
def test_default_data_volume_is_a_host_path(kind):
    def shipper(**spec):
        return custom(
            f"{kind.lower()}.k8s.elastic.co", kind, type="filebeat", daemonSet={"podTemplate": {"spec": spec}}
        )

    baseline = [*CLUSTER, core("Namespace", "default", labels={"pod-security.kubernetes.io/enforce": "baseline"})]
    assert gate(shipper(hostNetwork=True)) == 0
    assert gate(shipper(volumes=[{"name": f"{kind.lower()}-data", "emptyDir": {}}]), cluster=baseline) == 0
    assert gate(shipper(), cluster=baseline) == 1


@pytest.mark.parametrize(
    ("group", "kind"),
    [
        ("monitoring.coreos.com", "Prometheus"),
        ("monitoring.coreos.com", "Alertmanager"),
        ("postgresql.cnpg.io", "Pooler"),
    ],
)
def test_service_account_must_exist(group, kind):
    cluster = [*CLUSTER, *(core("ServiceAccount", name, namespace="default") for name in ("default", "own"))]
    assert [gate(custom(group, kind, serviceAccountName=name), cluster=cluster) for name in ("own", "lost")] == [0, 1]
