"""An edit of a running custom resource passes only if it is of a known kind, and starts from the running pods."""

from copy import deepcopy

import pytest

from tests.support import cli
from tests.support.builders import HOST, pod
from tests.support.custom_resources import STORAGE, custom, totals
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
    strimzi,
)

pytestmark = pytest.mark.usefixtures("in_tmp_path")
CLAIM = {
    "accessModes": ["ReadWriteOnce"],
    "storageClassName": STORAGE["metadata"]["name"],
    "resources": {"requests": {"storage": "10Gi"}},
}
SIZED = {"resources": size("4Gi")}
IMAGE = "app:8.2.0"
TEMPLATE = {"spec": {"containers": [{"name": "main", "image": IMAGE, **SIZED}]}}


def core(kind, name, **fields):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}


def members(owner, names, container, claim_prefix=None, **options):
    objects = running(owner, names, container, **options)
    for member in list(objects):
        member["spec"]["containers"][0]["image"] = IMAGE
        if claim_prefix is not None:
            name = claim_prefix + member["metadata"]["name"]
            member["spec"]["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
            claim = core("PersistentVolumeClaim", name, spec=CLAIM | {"volumeName": name}, status={"phase": "Bound"})
            claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
            objects += [claim, core("PersistentVolume", name, spec={"capacity": {"storage": "10Gi"}})]
    return objects


DATA = [{"metadata": {"name": "data"}, "spec": CLAIM}]
RAY = {"ray.io/is-ray-node": "yes", "ray.io/cluster": "x"}
RESOURCES = {
    "rabbit": (
        rabbit(replicas=2, image=IMAGE, **SIZED),
        members("apps/StatefulSet/x-server", "x-server-0 x-server-1", "rabbitmq", "persistence-"),
    ),
    "search": (
        eck(
            "Elasticsearch",
            version="8.2.0",
            nodeSets=[{"name": "a", "count": 2, "volumeClaimTemplates": DATA, **SIZED}],
        ),
        members("apps/StatefulSet/x-es-a", "x-es-a-0 x-es-a-1", "elasticsearch", "data-"),
    ),
    "postgres": (
        custom("postgresql.cnpg.io", "Cluster", instances=2, imageName=IMAGE, storage={"size": "10Gi"}, **SIZED),
        members("postgresql.cnpg.io/Cluster/x", "x-1 x-2", "postgres", ""),
    ),
    "pool": (
        pool(roles=["broker", "controller"], storage={"type": "persistent-claim", "size": "10Gi"}),
        members(
            "core.strimzi.io/StrimziPodSet/x-p",
            "x-p-0 x-p-1",
            "kafka",
            "data-",
            labels={"strimzi.io/controller-role": "true"},
        ),
    ),
    "prometheus": (
        custom("monitoring.coreos.com", "Prometheus", replicas=2, storage={"volumeClaimTemplate": DATA[0]}, **SIZED),
        members(
            "apps/StatefulSet/prometheus-x",
            "prometheus-x-0 prometheus-x-1",
            "prometheus",
            "data-",
            sidecars=[{"name": "config-reloader", "image": "reloader"}],
        ),
    ),
    "model": (model(RAW), members("apps/ReplicaSet/x-predictor-h", "a b", "kserve-container", labels=PREDICTOR)),
    "leaders": (
        custom(
            "leaderworkerset.x-k8s.io",
            "LeaderWorkerSet",
            replicas=2,
            leaderWorkerTemplate={"workerTemplate": TEMPLATE},
        ),
        members("apps/StatefulSet/x", "x-0 x-1", "main"),
    ),
    "ray": (
        custom("ray.io", "RayCluster", headGroupSpec={"template": TEMPLATE}),
        members(
            "ray.io/RayCluster/x",
            "x-head-a",
            "main",
            labels=RAY | {"ray.io/node-type": "head", "ray.io/group": "headgroup"},
        ),
    ),
    "pooler": (
        pooler(image=IMAGE),
        members("apps/ReplicaSet/x", "a b", "pgbouncer"),
    ),
    "job": (
        custom("kubeflow.org", "PyTorchJob", pytorchReplicaSpecs={"Master": {"template": TEMPLATE}}),
        members("kubeflow.org/PyTorchJob/x", "x-master-0", "main"),
    ),
}


def edited(name, path, value):
    return with_field(RESOURCES[name][0], path, value)


def with_field(resource, path, value):
    resource = deepcopy(resource)
    *parents, last = path.split(".")
    section = resource["spec"]
    for key in parents:
        section = section[int(key)] if key.isdecimal() else section.setdefault(key, {})
    section[last] = value
    return resource


def apply(name, release, route, *, expands=False):
    old, objects = RESOURCES[name]
    cluster = [*nodes("13Gi", 3)[:-1], STORAGE | {"allowVolumeExpansion": expands}, *objects]
    if route == "base":
        return gate(cluster, release, "--base", "base.json", base=[old])
    return gate([*cluster, old] if route == "live" else cluster, release)


@pytest.mark.parametrize("route", ["base", "pods"])
@pytest.mark.parametrize(
    ("name", "path", "value", "code"),
    [
        ("rabbit", "image", "app:8.3.0", 0),
        ("rabbit", "image", "app:8.1.0", 2),
        ("rabbit", "replicas", 3, 0),
        ("rabbit", "replicas", 1, 1),
        ("rabbit", "replicas", 0, 0),
        ("rabbit", "persistence.storage", "5Gi", 1),
        ("rabbit", "persistence.storage", "0", 2),
        ("rabbit", "override.statefulSet.spec.volumeClaimTemplates", DATA, 1),
        ("search", "version", "8.9.0", 0),
        ("search", "version", "8.1.0", 2),
        ("search", "nodeSets.0.resources", size("5Gi"), 0),
        ("search", "nodeSets.0.count", 1, 2),
        ("search", "nodeSets.0.volumeClaimTemplates.0.spec.storageClassName", "other", 2),
        ("postgres", "imageName", "app:8.3", 0),
        ("postgres", "imageName", "app:7.3", 2),
        ("postgres", "imageName", "app:latest", 1),
        ("model", "predictor.model.storageUri", "ftp://m", 2),
        ("model", "predictor.model.storageUri", "gs://m", 0),
        ("postgres", "instances", 1, 0),
        ("postgres", "instances", 3, 0),
        ("postgres", "maxSyncReplicas", 2, 1),
        ("postgres", "postgresql.parameters.shared_buffers", "8GB", 1),
        ("postgres", "storage.storageClass", "other", 0),
        ("postgres", "storage", {"size": "20Gi", "resizeInUseVolumes": False}, 0),
        ("pool", "resources", size("5Gi"), 0),
        ("pool", "replicas", 3, 2),
        ("pool", "roles", ["broker"], 2),
        ("pool", "storage", {"type": "ephemeral"}, 2),
        ("prometheus", "retention", "9d", 0),
        ("prometheus", "replicas", 1, 0),
        ("prometheus", "storage.volumeClaimTemplate.spec.resources.requests.storage", "20Gi", 2),
        ("model", "predictor.minReplicas", 9, 0),
        ("model", "predictor.minReplicas", 10, 1),
        ("model", "predictor.maxReplicas", 1, 1),
        ("model", "predictor.model.runtime", "kserve-own", 2),
        ("model", "predictor.model.modelFormat.name", "own", 2),
        ("leaders", "leaderWorkerTemplate.workerTemplate.spec.containers.0.image", "app:2", 0),
        ("leaders", "replicas", 1, 2),
        ("ray", "headGroupSpec.template.spec.containers.0.image", "app:2", 2),
        ("job", "pytorchReplicaSpecs.Master.template.spec.containers.0.image", "app:2", 2),
    ],
)
@pytest.mark.rotates("route")
def test_edit_that_pods_show(name, path, value, code, route):
    assert apply(name, [edited(name, path, value)], route).exit_code == code


@pytest.mark.parametrize("route", ["base", "live"])
@pytest.mark.parametrize("name", RESOURCES)
@pytest.mark.rotates("route")
def test_unknown_field_is_named_without_its_value(name, route):
    result = apply(name, [edited(name, "novelty", "hunter2")], route)
    assert (result.exit_code, "spec.novelty" in result.stdout, "hunter2" in result.stdout) == (2, True, False)
    assert apply(name, [RESOURCES[name][0]], route).exit_code == 0


@pytest.mark.parametrize("name", RESOURCES)
def test_unchanged_resource_restarts_nothing(name):
    resource, objects = RESOURCES[name]
    assert totals(cli.ask_json("simulate", [*nodes("13Gi"), *objects], [resource]).report)[0] == 0


@pytest.mark.parametrize("route", ["base", "pods"])
@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("rabbit", "persistence.storage"),
        ("search", "nodeSets.0.volumeClaimTemplates.0.spec.resources.requests.storage"),
        ("postgres", "storage.size"),
        ("pool", "storage.size"),
    ],
)
@pytest.mark.rotates("route")
@pytest.mark.usefixtures("without_fixes")
def test_growth_needs_a_class_that_expands(name, path, route):
    release = [edited(name, path, "20Gi")]
    assert [apply(name, release, route, expands=expands).exit_code for expands in (True, False)] == [0, 1]


@pytest.mark.parametrize("route", ["base", "pods"])
@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("prometheus", "resources"),
        ("postgres", "resources"),
        ("ray", "headGroupSpec.template.spec.containers.0.resources"),
        ("leaders", "leaderWorkerTemplate.workerTemplate.spec.containers.0.resources"),
    ],
)
@pytest.mark.rotates("route")
def test_failing_edit_is_set_back(name, path, route):
    fixes = apply(name, [edited(name, path, size("40Gi"))], route).report["fixes"]
    assert "4Gi" in [operation.get("value") for change in fixes[0]["changes"] for operation in change["patch"]]


def test_doubtful_scale_down_frees_no_capacity():
    release = [edited("search", "nodeSets.0.count", 1), pod("large", memory="12Gi", nodeSelector={HOST: "n1"})]
    assert [entry["workload"]["name"] for entry in apply("search", release, "base").report["blocked"]] == ["large"]


@pytest.mark.parametrize(
    ("name", "path", "value"), [("rabbit", "tls.secretName", "s"), ("prometheus", "secrets", ["s"])]
)
def test_release_must_keep_a_mounted_secret(name, path, value):
    base = [edited(name, path, value), core("Secret", "s")]
    cluster = [*nodes("13Gi"), *RESOURCES[name][1]]
    assert [gate(cluster, release, "--base", "base.json", base=base).exit_code for release in (base, base[:1])] == [
        0,
        1,
    ]


@pytest.mark.parametrize(
    ("name", "context", "code"),
    [
        ("rabbit", None, 0),
        ("postgres", None, 0),
        ("search", None, 0),
        ("prometheus", None, 2),
        ("prometheus", {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}, 0),
        ("prometheus", {"runAsUser": 0}, 1),
    ],
)
def test_restricted_namespace_takes_nothing_on_trust(name, context, code):
    namespace = core("Namespace", "default")
    namespace["metadata"]["labels"] = {"pod-security.kubernetes.io/enforce": "restricted"}
    assert gate([*nodes("13Gi"), namespace], [edited(name, "securityContext", context)]).exit_code == code


@pytest.mark.parametrize(("label", "code"), [("app.kubernetes.io/component", 0), ("team", 1)])
def test_strimzi_drops_some_labels_of_its_resource(label, code):
    terms = [{"topologyKey": HOST, "labelSelector": {"matchLabels": {label: "a"}}}]
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
    resource = strimzi("KafkaConnect", template={"pod": {"affinity": affinity}})
    resource["metadata"]["labels"][label] = "a"
    assert gate(nodes("13Gi"), [resource]).exit_code == code


@pytest.mark.parametrize(("memory", "codes"), [("5Gi", [0, 0]), ("7Gi", [1, 1])])
def test_node_selector_of_a_running_pod_stays(memory, codes):
    cluster = [
        *nodes("9Gi"),
        pod("other", "n0", memory="3Gi"),
        *members("apps/StatefulSet/x-server", "x-server-0", "rabbitmq", nodeSelector={HOST: "n0"}),
    ]
    old, new = ([rabbit(image=IMAGE, resources=size(amount))] for amount in ("4Gi", memory))
    results = [gate(cluster, new, *flags, base=old) for flags in (["--base", "base.json"], [])]
    assert [result.exit_code for result in results] == codes
    # Only the base revision shows that the selector stays, so without it a caveat could reverse a failure.
    weights = [{finding["weight"] for finding in result.report["findings"]} for result in results]
    assert ["unknown" in each for each in weights] == [False, True]


def test_tls_sidecar_of_a_kafka_with_zookeeper_is_unknown():
    operators = {"userOperator": {}}, {"userOperator": {}, "tlsSidecar": SIZED}
    releases = (
        [strimzi("Kafka", kafka={"replicas": 1}, zookeeper={"replicas": 1}, entityOperator=entry)]
        for entry in operators
    )
    assert [gate(nodes("9Gi"), release).exit_code for release in releases] == [0, 2]


@pytest.mark.parametrize(("revision", "placement", "code"), [("x-2", {}, 0), ("x-1", {}, 2), ("x-2", {HOST: "n0"}, 2)])
def test_knative_may_refuse_a_revision(revision, placement, code):
    old = custom("serving.knative.dev", "Service", template=TEMPLATE | {"metadata": {"name": "x-1"}})
    spec = {"containers": [{"name": "main", "image": "app:2"}], "nodeSelector": placement or None}
    new = custom("serving.knative.dev", "Service", template={"metadata": {"name": revision}, "spec": spec})
    pods = members("apps/ReplicaSet/x-1-h", "a", "main", labels={"serving.knative.dev/service": "x"})
    assert gate([*nodes("9Gi"), *pods], [new], "--base", "base.json", base=[old]).exit_code == code


def test_init_container_shrinks_with_the_main_one():
    bootstrap = [{"name": "bootstrap-controller", "image": "operator", **SIZED}]
    pods = members("postgresql.cnpg.io/Cluster/x", "x-1", "postgres", initContainers=bootstrap)
    release = [custom("postgresql.cnpg.io", "Cluster", resources=size("1Gi"))]
    assert totals(cli.ask_json("simulate", [*nodes("9Gi"), *pods], release).report) == (1, 0, 1024)


def gate_edit(objects, old, new, route="base"):
    flags = ["--base", "base.json"] if route == "base" else []
    return gate([*nodes("13Gi", 3), *objects], new, *flags, base=old)


@pytest.mark.parametrize(
    ("route", "strategy", "replicas", "change", "code"),
    [
        ("pods", None, 1, {"image": "app:2"}, 2),
        ("pods", None, 2, {}, 0),
        ("base", None, 2, {}, 0),
        ("base", None, 1, {"args": ["-v"]}, 2),
        ("base", "None", 1, {"resources": size("1Gi")}, 2),
        ("base", "Recreate", 1, {"image": "app:2"}, 0),
        ("pods", "Recreate", 1, {"image": "app:2"}, 0),
    ],
)
def test_ray_replaces_pods_only_on_request(route, strategy, replicas, change, code):
    old = edited("ray", "workerGroupSpecs", [{"groupName": "w", "replicas": 1, "template": TEMPLATE}])
    old["spec"]["upgradeStrategy"] = strategy and {"type": strategy}
    new = deepcopy(old)
    [group] = new["spec"]["workerGroupSpecs"]
    group["replicas"] = replicas
    group["template"]["spec"]["containers"][0] |= change
    labels = RAY | {"ray.io/node-type": "worker", "ray.io/group": "w"}
    workers = members("ray.io/RayCluster/x", "x-w-worker-a", "main", labels=labels)
    assert gate_edit([*RESOURCES["ray"][1], *workers], [old], [new], route).exit_code == code


def annotated(resource, annotations):
    resource = deepcopy(resource)
    resource["metadata"]["annotations"] = (resource["metadata"].get("annotations") or {}) | annotations
    return resource


@pytest.mark.parametrize("route", ["base", "pods"])
@pytest.mark.parametrize(
    ("name", "annotations", "spec", "path", "value"),
    [
        ("search", {"common.k8s.elastic.co/pause": "true"}, {}, "version", "8.3.0"),
        ("pooler", {"cnpg.io/reconcilePodSpec": "disabled"}, {}, "pgbouncer.image", "app:9"),
        ("postgres", {"cnpg.io/reconciliationLoop": "disabled"}, {}, "instances", 1),
        ("model", {"serving.kserve.io/disable-auto-update": "true"}, {}, "predictor.model.resources", size("5Gi")),
        ("prometheus", {}, {"paused": True}, "replicas", 1),
        ("prometheus", {}, {"updateStrategy": {"type": "OnDelete"}}, "resources", size("5Gi")),
    ],
)
@pytest.mark.rotates("route")
def test_setting_holds_back_an_edit(name, annotations, spec, path, value, route):
    resource, objects = RESOURCES[name]
    plain = resource, edited(name, path, value)
    held = [annotated(version | {"spec": version["spec"] | spec}, annotations) for version in plain]
    assert [gate_edit(objects, [old], [new], route).exit_code for old, new in (plain, held)] == [0, 2]


@pytest.mark.parametrize(("paused", "code"), [("true", 2), ("false", 0)])
def test_paused_kafka_holds_back_its_pools(paused, code):
    kafka = annotated(strimzi("Kafka", kafka={}), {"strimzi.io/pause-reconciliation": paused})
    old, objects = RESOURCES["pool"]
    assert gate_edit(objects, [kafka, old], [kafka, edited("pool", "resources", size("5Gi"))]).exit_code == code


@pytest.mark.parametrize(("paused", "image", "code"), [(True, "app:2", 2), (True, IMAGE, 0), (False, "app:2", 0)])
def test_paused_rollout_holds_back_a_new_image(paused, image, code):
    labels = {"app": "x"}
    template = TEMPLATE | {"metadata": {"labels": labels}}
    spec = {"selector": {"matchLabels": labels}, "template": template, "strategy": {"canary": {}}}
    old = custom("argoproj.io", "Rollout", paused=paused, **spec)
    new = deepcopy(old)
    new["spec"]["template"]["spec"]["containers"][0]["image"] = image
    assert gate_edit(members("argoproj.io/Rollout/x", "a", "main", labels=labels), [old], [new]).exit_code == code


@pytest.mark.parametrize(("method", "code"), [("switchover", 1), ("restart", 0)])
def test_postgres_switchover_refuses_an_image_with_parameters(method, code):
    new = edited("postgres", "postgresql.parameters.work_mem", "8MB")
    new["spec"] |= {"imageName": "app:8.3", "primaryUpdateMethod": method}
    assert apply("postgres", [new], "base").exit_code == code


@pytest.mark.parametrize(("autoscaler", "code"), [("external", 2), ("hpa", 0)])
def test_model_with_an_external_autoscaler_keeps_its_replicas(autoscaler, code):
    new = model(RAW | {"serving.kserve.io/autoscalerClass": autoscaler}, 1)
    new["spec"]["predictor"]["maxReplicas"] = 1
    assert apply("model", [new], "pods").exit_code == code


@pytest.mark.parametrize(("image", "code"), [("app:1.0.1", 2), ("app:1.0.3", 0)])
def test_rabbitmq_supports_no_patch_downgrade(image, code):
    [server] = members("apps/StatefulSet/x-server", "x-server-0", "rabbitmq")
    server["spec"]["containers"][0]["image"] = "app:1.0.2"
    assert gate([*nodes("13Gi"), server], [rabbit(image=image, **SIZED)]).exit_code == code


def test_deleted_resource_counts_each_pod_once():
    resource, objects = RESOURCES["rabbit"]
    labels = {"app": "x"}
    template = TEMPLATE | {"metadata": {"labels": labels}}
    server = custom("apps", "StatefulSet", replicas=2, selector={"matchLabels": labels}, template=template)
    owner = {"apiVersion": resource["apiVersion"], "kind": resource["kind"], "name": "x", "controller": True}
    server["metadata"] = {"name": "x-server", "ownerReferences": [owner]}
    kept = core("ConfigMap", "kept")
    report = gate_edit([server, *objects], [resource, kept], [kept]).report
    assert len(report["scenarios"][0]["simulation"]["removed"]) == 2


def gate_model_on_full_nodes(replicas):
    return gate([*nodes("5Gi"), *RESOURCES["model"][1]], [model(RAW, replicas, **SIZED)])


def test_possible_restart_asks_for_the_base_revision():
    result = gate_model_on_full_nodes(2)
    assert (result.exit_code, "with --base" in result.stdout, "--redact" in result.stdout) == (2, True, False)


def test_possible_restart_does_not_weaken_a_failure():
    assert gate_model_on_full_nodes(3).exit_code == 1


def test_wrong_namespace_names_only_the_custom_resource():
    resource = deepcopy(RESOURCES["postgres"][0])
    resource["metadata"]["namespace"] = "written"
    errors = cli.ask("gate -n other", nodes("13Gi"), [resource], exit_codes=(2,)).stdout
    assert (errors.count("written/"), "Cluster written/x " in errors) == (1, True)


@pytest.mark.parametrize(
    ("name", "path", "value"), [("prometheus", "secrets", ["s"]), ("rabbit", "tls.secretName", "s")]
)
def test_further_secret_must_be_known_to_exist(name, path, value):
    old, pods = RESOURCES[name]
    releases = [edited(name, path, value)], [edited(name, path, value), core("Secret", "s")]
    results = (gate([*nodes("13Gi"), *pods], release, "--base", "base.json", base=[old]) for release in releases)
    assert [result.exit_code for result in results] == [2, 0]


@pytest.mark.parametrize(("is_paused", "code"), [("true", 2), ("false", 0)])
def test_paused_resource_gets_no_further_replica(is_paused, code):
    resource = edited("rabbit", "replicas", 3)
    resource["metadata"]["labels"] = {"rabbitmq.com/pauseReconciliation": is_paused}
    assert gate([*nodes("13Gi", 3), *RESOURCES["rabbit"][1]], [resource]).exit_code == code


def remote(**fields):
    return [{"url": "https://example.com"} | fields]


def objection_code(name, resource):
    """Return the exit code of a gate, which only an objection to the edit may raise."""
    old, objects = RESOURCES[name]
    result = gate([*nodes("13Gi", 3), *objects], [resource], "--no-fixes", "--base", "base.json", base=[old])
    assert ("custom-edit" in {finding["code"] for finding in result.report["findings"]}) == bool(result.exit_code)
    return result.exit_code


@pytest.mark.parametrize(
    ("name", "misplaced", "proper", "value"),
    [
        ("postgres", "nodeSelector", "affinity.nodeSelector", {HOST: "n0"}),
        ("postgres", "replicas", "instances", 3),
        ("postgres", "image", "imageName", "app:8.3"),
        ("postgres", "storage.storageClassName", "storage.storageClass", "other"),
        ("postgres", "podMetadata.labels", "inheritedMetadata.labels", {"team": "a"}),
        ("rabbit", "imageName", "image", "app:8.3.0"),
        ("rabbit", "persistence.size", "persistence.storage", "10Gi"),
        ("search", "nodeSets.0.version", "version", "8.3.0"),
        ("prometheus", "template.containers", "containers", [{"name": "prometheus", "args": ["-v"]}]),
        ("model", "maxReplicas", "predictor.maxReplicas", 2),
        ("model", "tolerations", "predictor.tolerations", [{"operator": "Exists"}]),
        ("model", "imagePullSecrets", "predictor.imagePullSecrets", [{"name": "registry"}]),
    ],
)
def test_familiar_field_is_simulated_only_where_it_is_read(name, misplaced, proper, value):
    assert [objection_code(name, edited(name, path, value)) for path in (misplaced, proper)] == [2, 0]


def test_misplaced_field_of_a_new_database_is_uncertain():
    assert gate(nodes("13Gi"), [edited("postgres", "nodeSelector", {HOST: "n0"})]).exit_code == 2


@pytest.mark.parametrize(
    ("name", "path", "healthy", "faulty", "code"),
    [
        ("postgres", "affinity.podAntiAffinityType", "required", "Required", 1),
        ("postgres", "logLevel", "warning", "warn", 1),
        ("postgres", "imageName", "host:5000/app:8.3@sha256:" + "a" * 64, "app@sha256:" + "1" * 64, 1),
        ("postgres", "imageName", "app:8-trixie", "host:5000/app", 1),
        ("postgres", "postgresql.parameters", {"log_statement": "ddl"}, {"log_destination": "stderr"}, 2),
        ("postgres", "postgresql.parameters.max_connections", "200", 200, 1),
        ("postgres", "postgresql.parameters.huge_pages", "off", "on", 2),
        ("postgres", "postgresql.parameters.wal_level", "replica", "minimal", 2),
        ("postgres", "postgresql.parameters.shared_buffers", "4096", "4097", 1),
        ("postgres", "postgresql.parameters.shared_buffers", "1 GB", "1Gi", 1),
        ("postgres", "postgresql.parameters.min_wal_size", "512MB", "1GB", 1),
        ("postgres", "postgresql.pg_hba", ["host all all all md5"], ["host all all ${podselector:a} md5"], 2),
        ("postgres", "managed.roles", [{"name": "reader", "login": True}], [{"name": "pg_reader"}], 1),
        ("postgres", "managed.roles", [{"name": "a"}, {"name": "b"}], [{"name": "a"}, {"name": "a"}], 1),
        ("pooler", "pgbouncer.parameters", {"max_client_conn": "500"}, {"listen_port": "1"}, 2),
        ("rabbit", "image", "app:8.2.1-management", "app:stable", 2),
        ("rabbit", "rabbitmq.additionalPlugins", ["rabbitmq_shovel"], ["rabbitmq-shovel"], 1),
        ("rabbit", "rabbitmq.additionalConfig", "log.console.level = debug", "disk_free_limit.absolute = 50GB", 2),
        ("rabbit", "rabbitmq.envConfig", "A=b", "A=$(b)", 1),
        (
            "rabbit",
            "override.statefulSet.spec.template.spec",
            {"terminationGracePeriodSeconds": 9},
            {"hostNetwork": True},
            2,
        ),
        ("search", "version", "8.3.0-SNAPSHOT", "8.3", 1),
        ("search", "nodeSets.0.config", {"logger.level": "debug"}, {"cluster": {"name": "other"}}, 2),
        ("pool", "template.pod.metadata.labels", {"team": "a"}, {"strimzi.io/team": "a"}, 2),
        ("pool", "template.podSet.metadata.annotations", {"team": "a"}, {"strimzi.io/team": "a"}, 2),
        ("prometheus", "logLevel", "warn", "warning", 1),
        ("prometheus", "imagePullPolicy", "Always", "always", 1),
        ("prometheus", "query.timeout", "1m30s", "1.5m", 1),
        ("prometheus", "query.maxConcurrency", 10, 0, 2),
        ("prometheus", "terminationGracePeriodSeconds", 9, -1, 2),
        ("prometheus", "enableFeatures", ["exemplar-storage"], ["st-storage"], 2),
        ("prometheus", "remoteRead", remote(), remote(url="example.com"), 1),
        ("prometheus", "remoteWrite", remote(messageVersion="V2.0"), remote(messageVersion="2"), 1),
        ("prometheus", "remoteWrite", remote(name="a"), remote(basicAuth={"password": {"name": "a", "key": "b"}}), 2),
        ("prometheus", "remoteWrite", remote(), remote(azureAd={"cloud": "AzurePublic"}), 2),
        ("prometheus", "remoteWrite", remote(), remote(proxyUrl="proxy"), 2),
        ("prometheus", "remoteWrite", remote(tlsConfig={"serverName": "a"}), remote(tlsConfig={"caFile": "/a"}), 2),
        (
            "prometheus",
            "remoteWrite",
            remote(writeRelabelConfigs=[{"action": "drop"}]),
            remote(writeRelabelConfigs=[{"action": "delete"}]),
            1,
        ),
    ],
)
def test_setting_passes_unless_it_may_be_refused_or_need_resources(name, path, healthy, faulty, code):
    assert [objection_code(name, edited(name, path, value)) for value in (healthy, faulty)] == [0, code]


@pytest.mark.parametrize(("huge_pages", "is_refused"), [("8Gi", False), ("6Gi", True)])
def test_huge_pages_must_hold_the_shared_buffers(huge_pages, is_refused):
    resource = edited("postgres", "postgresql.parameters.shared_buffers", "8GB")
    resource["spec"]["resources"]["limits"]["hugepages-2Mi"] = huge_pages
    findings = gate(nodes("13Gi"), [resource], "--no-fixes").report["findings"]
    assert ("custom-edit" in {finding["code"] for finding in findings}) == is_refused


def test_setting_does_not_pass_if_a_restart_would_get_stuck():
    old, pods = RESOURCES["pooler"]
    new = edited("pooler", "pgbouncer.parameters.max_client_conn", "500")
    assert gate([*nodes("5Gi"), *pods], [new], "--no-fixes", "--base", "base.json", base=[old]).exit_code == 2


KAFKA = strimzi("Kafka", kafka={"version": "4.1.0"}, cruiseControl={}, kafkaExporter={})
RUNTIME = custom("serving.kserve.io", "ServingRuntime", containers=[{"name": "kserve-container", "image": IMAGE}])
TOLERATIONS = {"tolerations": [{"operator": "Exists"}]}
PULL_SECRETS = {"imagePullSecrets": [{"name": "registry"}]}


@pytest.mark.parametrize(
    ("resource", "section", "healthy", "faulty"),
    [
        (KAFKA, "kafka.config.", {"a": "b"}, {"a": "${secrets:shop/db:b}"}),
        (KAFKA, "kafka.", {"config": {"broker.session.timeout.ms": 9000}}, {"config": {"broker.id": 1}}),
        (KAFKA, "kafka.", {"config": {"num.partitions": 9}}, {"config": {"default.replication.factor": 9}}),
        (
            KAFKA,
            "cruiseControl.",
            {"config": {"cpu.balance.threshold": 2}},
            {"config": {"self.healing.enabled": True}},
        ),
        (KAFKA, "", {"kafka.config.a": "b"}, {"config.a": "b"}),
        (KAFKA, "", {"cruiseControl.resources": size("1Gi")}, {"kafka.resources": size("1Gi")}),
        (KAFKA, "kafka.template.pod.", TOLERATIONS, SIZED),
        (KAFKA, "kafkaExporter.template.pod.metadata.", {"labels": {"a": "b"}}, {"labels": {"strimzi.io/a": "b"}}),
        (strimzi("KafkaConnect"), "", {"config": {"ssl.protocol": "TLSv1.3"}}, {"config": {"rest.port": 1}}),
        (strimzi("KafkaBridge"), "", {"config.a": "b"}, {"config": {"http.port": 1}}),
        (strimzi("KafkaMirrorMaker2"), "", {"template.pod": PULL_SECRETS}, {"config.a": "b"}),
        (custom("monitoring.coreos.com", "Alertmanager"), "", {"logLevel": "warn"}, {"enableFeatures": ["a"]}),
        (edited("prometheus", "thanos.version", "v0.38.0"), "thanos.", {"version": "v0.39.0"}, {"version": "latest"}),
        (model(), "predictor.", PULL_SECRETS, {"terminationGracePeriodSeconds": 9}),
        (RUNTIME, "", TOLERATIONS, {"terminationGracePeriodSeconds": 9}),
    ],
)
def test_setting_is_judged_by_the_kind_of_its_resource(resource, section, healthy, faulty):
    cluster = [*nodes("13Gi", 3), *RESOURCES["pool"][1], *RESOURCES["model"][1], resource]
    has_objection = []
    for path, value in (*healthy.items(), *faulty.items()):
        result = gate(cluster, [with_field(resource, section + path, value)], "--no-fixes")
        has_objection.append("custom-edit" in {finding["code"] for finding in result.report["findings"]})
    assert has_objection == [False, True]


@pytest.mark.parametrize("route", ["base", "live", "pods"])
def test_postgres_without_instances_is_rejected_for_its_count(route):
    result = apply("postgres", [edited("postgres", "instances", 0)], route)

    assert result.exit_code == 2
    assert "spec.instances: expected a count greater than 0" in result.stdout
    assert "would be deleted" not in result.stdout
